/** When the copies of a node work: at once for a client that waits, and rarely while nothing is due. */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { DriverGroup } from '../../../src/node/cluster/driver-group.js';
import { Folder } from '../../../src/node/storage/disk.js';
import { LOCK_NAME } from '../../../src/node/storage/folder-lock.js';
import { aClient, aFolder, atTheEnd, urlOf } from '../nodes.js';
import { aHolder, partitionsOf, settled, storesOf } from './region.js';

it('confirms a durable write without a step of any copy, and asks for no confirmation of other writes', async () => {
  const us = await aHolder('us', undefined, { region: 'us' });
  const eu = await aHolder('eu', us, { region: 'eu' });
  await settled([eu]);
  const db = await aClient(urlOf(us));
  await db.counter('calls').increment(1, { durable: 1 });
  const drivers = [us, eu].map((node) => partitionsOf(node).local(partitionsOf(node).of('calls'))!.parts.driver);
  // A step takes the place of a notification, so that part must stay.
  const steps = drivers.map((driver) => vi.spyOn(driver, 'step').mockImplementation(() => driver.notify()));
  const sendings = vi.spyOn(DriverGroup.prototype, 'requestSending');
  onTestFinished(() => sendings.mockRestore());
  atTheEnd(() => steps.forEach((step) => step.mockRestore()));
  await db.counter('calls').increment();
  expect(sendings).not.toHaveBeenCalled();
  await db.counter('calls').increment(1, { durable: 1 });
  expect(storesOf([eu], 'calls')[0]!.counter('calls').value()).toBe(3);
});

it('lets a copy rest until a key is about to expire', async () => {
  const node = await aHolder('a');
  await settled([node]);
  const { driver, engine } = partitionsOf(node).local(partitionsOf(node).of('call'))!.parts;
  const rests = (): boolean => Array.from({ length: 30 }, () => driver.pollRest()).at(-1)!;
  engine.register('call').set('ended', { ttl: '2d' });
  expect(rests()).toBe(true);
  engine.register('{call}:soon').set('ringing', { ttl: 500 });
  expect(rests()).toBe(false);
  await vi.waitFor(() => expect([engine.replica.expiryIndex.expired, rests()]).toEqual([1, true]));
});

it("relies on the node's check of its lock for routine checks of a copy's folder, but not for a sync", async () => {
  const path = await aFolder();
  const folder = await Folder.open(path);
  atTheEnd(() => folder.close());
  const own = await Folder.open(join(path, 'copy'), folder);
  await folder.names();
  await rm(join(path, LOCK_NAME));
  await own.names(/* isRoutine */ true);
  expect(await readdir(path)).toEqual(['copy']);
  await own.names();
  expect(await readdir(path)).toContain(LOCK_NAME);
  await rm(own.path, { recursive: true });
  await expect(own.names(/* isRoutine */ true)).rejects.toThrow(/ENOENT|deleted/);
});
