/** A folder that has lost its journal says so, until its data is back or the loss is accepted. */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { expect, it, vi } from 'vitest';
import { silentLog } from '../../../src/node/runtime/log.js';
import { aFolder, aNode, urlOf } from '../nodes.js';

const reportsLoss = (node) => node.status().problems.some((problem) => /journal of .* is gone/.test(problem));

async function loseJournals(node, within = '') {
  const data = node.storage.folder;
  await node.close();
  for (const name of await readdir(join(data, within), { recursive: true }))
    if (name.endsWith('.journal')) await rm(join(data, within, name));
  return data;
}

async function aNodeWithCalls(options = {}) {
  const node = await aNode({ data: await aFolder(), ...options });
  node.storeOf('calls').increment('calls', 500);
  expect(reportsLoss(node)).toBe(false);
  return node;
}

it.each([1, 2])('is reported at each start until it is accepted, with %i partitions', async (partitions) => {
  const data = await loseJournals(await aNodeWithCalls({ partitions }));
  for (const [acceptDamage, isLogged, isReported] of [
    [false, true, true],
    [false, true, true],
    [true, true, false],
    [false, false, false],
  ]) {
    const error = vi.fn();
    const node = await aNode({ data, partitions, acceptDamage, log: { ...silentLog, error } });
    await vi.waitFor(() => node.storeOf('calls').increment('calls'));
    await node.durable('disk');
    expect([/is gone/.test(error.mock.calls.join()), reportsLoss(node)]).toEqual([isLogged, isReported]);
    await node.close();
  }
});

it('of a partition is reported until the partition is reset', async () => {
  const first = await aNodeWithCalls({ partitions: 2 });
  const node = await aNode({ data: await loseJournals(first, 'partitions/1'), partitions: 2 });
  await expect.poll(() => reportsLoss(node)).toBe(true);
  expect(node.resetPartitions()).toEqual([1]);
  await expect.poll(() => reportsLoss(node)).toBe(false);
});

it('is reported until a peer has refilled the folder', async () => {
  const us = await aNodeWithCalls({ region: 'us', advertise: [] });
  const data = await loseJournals(await aNodeWithCalls({ region: 'eu', join: [urlOf(us)] }));
  const eu = await aNode({ region: 'eu', data });
  expect(reportsLoss(eu)).toBe(true);
  await eu.join(urlOf(us));
  await expect.poll(() => reportsLoss(eu)).toBe(false);
  await Promise.all([eu.close(), us.close()]);
  const again = await aNode({ region: 'eu', data });
  expect([reportsLoss(again), again.store.counter('calls').value()]).toEqual([false, 1000]);
});

it('is not refilled by a peer that has lost its journal too, but by a backup', async () => {
  const first = await aNodeWithCalls({ region: 'us' });
  const second = await aNodeWithCalls({ region: 'eu', join: [urlOf(first)] });
  const backup = await buffer(second.backup());
  const folders = [await loseJournals(first), await loseJournals(second)];
  const us = await aNode({ region: 'us', data: folders[0] });
  const eu = await aNode({ region: 'eu', data: folders[1], join: [urlOf(us)] });
  for (const node of [us, eu]) {
    node.store.increment('calls');
    await node.durable(1);
    await node.durable('disk');
  }
  expect([us, eu].map(reportsLoss)).toEqual([true, true]);
  await us.restore(Readable.from([backup]));
  await expect.poll(() => [us, eu].map(reportsLoss)).toEqual([false, false]);
});
