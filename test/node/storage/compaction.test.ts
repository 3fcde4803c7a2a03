import { cp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { expect, it, vi } from 'vitest';
import { finish } from '../../../src/base/steps.js';
import { SpilledBytes } from '../../../src/crdt/memory/spilled-bytes.js';
import { startForTest } from '../../../src/node/create-node.js';
import type { MerganserNode } from '../../../src/node/index.js';
import { SYSTEM_CLOCK } from '../../../src/node/runtime/wall-clock.js';
import { run } from '../../cli/run.js';
import { RawClient } from '../frontends/redis/raw-client.js';
import { aClient, aFolder, aNode, atTheEnd, urlOf } from '../nodes.js';
import { aRegion } from '../partitions/region.js';
import { ADDRESS, backupOf, countsAfter, countsOf, filesWith, placesOf, post, record } from './tenants.js';

const TEXTS = [ADDRESS, 't/acme/'];
const compact = (node: MerganserNode) => post(node, 'admin/compact', '{}');

async function twoRegions() {
  const folders = [await aFolder(), await aFolder()];
  const us = await aNode({ region: 'us', node: 'us-1', data: folders[0] });
  const startEu = async (data = folders[1]) => {
    const node = await aNode({ region: 'eu', node: 'eu-1', data, join: [urlOf(us)] });
    await node.ready();
    return node;
  };
  return { folders, us, eu: await startEu(), startEu, db: await aClient(urlOf(us)) };
}

it('removes an erased tenant from the files of all members, and its ids still count once', async () => {
  const { folders, us, eu, db } = await twoRegions();
  await record(db, 't/acme/', 2, 'a');
  await record(await aClient(urlOf(eu)), 't/acme/', 1, 'b');
  await db.deletePrefix('t/acme/');
  expect(await filesWith(folders, ...TEXTS)).not.toEqual([]);
  expect(await run(['compact', '--at', urlOf(us)])).toMatchObject({ code: 0 });
  expect(await filesWith(folders, ...TEXTS)).toEqual([]);
  await record(db, 't/acme/', 1, 'b');
  expect(await db.keys()).toEqual(['t/acme/doc']);
  expect(await us.verify()).toMatchObject([{ state: 'equal' }]);
});

it('a backup lacks the keys that all members have deleted one by one, also in the records of another node', async () => {
  const { us, eu, db } = await twoRegions();
  await record(db, 't/acme/', 2, 'a');
  await Promise.all((await db.keys()).map((key) => db.delete(key)));
  await eu.settled();
  expect(placesOf(await backupOf(eu), ...TEXTS)).toEqual([]);
  expect(placesOf(await backupOf(us), ...TEXTS)).toEqual([]);
});

it('says what waits for a member that is down, which compacts when it returns', async () => {
  const { folders, us, eu, startEu, db } = await twoRegions();
  await db.register('t/acme/mail').set(ADDRESS, { durable: 1 });
  await eu.close();
  await expect.poll(() => us.parts.engine.replica.cluster.absent()).toEqual(['eu-1']);
  await db.delete('t/acme/mail');
  expect(await (await RawClient.open(urlOf(us))).call('BGREWRITEAOF')).toMatch(/started; deleted data waits for eu-1/);
  const { code, out } = await run(['compact', '--at', urlOf(us)]);
  expect([code, out]).toEqual([1, expect.stringMatching(/us-1: 1 traces .* wait for eu-1\n {2}eu-1: it has not/)]);
  await startEu();
  await expect.poll(() => filesWith([folders[1]], ...TEXTS)).toEqual([]);
});

it('a backup in an outage lacks what all members have deleted, and says for whom the rest waits', async () => {
  const { us, eu, db } = await twoRegions();
  await db.set('t/acme/users').add(ADDRESS, { id: 'a' });
  await db.register('t/later/mail').set('bob', { durable: 1 });
  await db.delete('t/acme/users', { durable: 1 });
  await Promise.all([us.settled(), eu.settled()]);
  await eu.close();
  await expect.poll(() => us.parts.engine.replica.cluster.absent()).toEqual(['eu-1']);
  await db.delete('t/later/mail');
  const file = join(await aFolder(), 'backup');
  const { code, err } = await run(['backup', file, '--at', urlOf(us)]);
  expect([code, err]).toEqual([0, expect.stringContaining('deleted keys, which wait for eu-1')]);
  expect(await filesWith([join(file, '..')], ...TEXTS)).toEqual([]);
});

it('erases the expiry of a taken counter and the replies to HTTP requests, which still count once', async () => {
  const { folders, us, eu, db } = await twoRegions();
  const request = async (node: MerganserNode, path: string, body?: string) => {
    const headers = { 'idempotency-key': path, 'content-type': 'application/json' };
    const answer = await fetch(`${urlOf(node)}/v1/collections/${path}`, { method: 'POST', headers, body });
    return answer.status === 204 ? undefined : answer.json();
  };
  const [erased, other] = ['t%2Facme%2Fjobs', 't%2Fother%2Fjobs'];
  const job = JSON.stringify({ to: ADDRESS, text: 'long'.repeat(200_000) });
  await db.counter('t/acme/calls').increment(1, { ttl: '1d' });
  await db.counter('t/acme/calls').take();
  await request(us, erased, job);
  await request(us, other, '{"to":"bob"}');
  const [, kept] = [await request(us, `${erased}?take`), await request(us, `${other}?take`)];
  await db.deletePrefix('t/acme/');
  expect(placesOf(await backupOf(us), ADDRESS, 'acme')).toEqual([]);
  expect(await compact(us)).toEqual({ waiting: [] });
  expect(await filesWith(folders, ADDRESS, 'acme')).toEqual([]);
  await db.collection('t/acme/jobs').set('new', { to: 'cy' });
  expect(await request(eu, `${erased}?take`)).toBeUndefined();
  for (const node of [us, eu]) {
    await request(node, `${erased}?take`);
    expect(await request(node, erased, job)).toMatchObject({ code: 'ID_REUSED' });
    expect(await request(node, `${other}?take`)).toEqual(kept);
  }
  expect(await db.keys()).toEqual(['t/acme/jobs:new']);
  await post(us, 'admin/compact', '{}');
  expect(await filesWith(folders, ADDRESS)).toEqual([]);
});

it('names the files that are set aside, but does not compact again for them', async () => {
  const data = await aFolder();
  const timing = { clock: SYSTEM_CLOCK, downAfterMs: 60_000, compaction: { firstMs: 0, everyMs: 0, staggerMs: 0 } };
  const node = await startForTest({ data, listen: '127.0.0.1:0' }, timing);
  atTheEnd(() => node.close());
  await writeFile(join(data, '000001.journal.1700000000000.reset'), '');
  node.bootstrap();
  expect(await compact(node)).toEqual({ waiting: [expect.stringContaining('.reset in')] });
  const rewrite = vi.spyOn(node.parts.dataFolder, 'rewrite');
  node.store.increment('calls');
  await vi.waitFor(() => expect(rewrite).toHaveBeenCalled());
  const steps = vi.spyOn(node.parts.compaction, 'step');
  await vi.waitFor(() => expect(steps.mock.calls.length).toBeGreaterThan(30));
  expect(rewrite.mock.calls.length).toBeLessThan(3);
});

it('says that a subscription holds the name of a deleted key', async () => {
  const node = await aNode({ data: await aFolder() });
  node.store.increment('t/acme/calls');
  node.store.watch('counter', 't/acme/calls', () => undefined);
  node.store.delete('t/acme/calls');
  expect(await compact(node)).toEqual({ waiting: [expect.stringContaining('1 deleted keys stay for a subscription')] });
});

it('erases the name of a refused debit, and the former members of a key that a late write has created again', async () => {
  const { folders, us, db } = await twoRegions();
  for (const key of ['t/acme/credit', 't/other/credit'])
    await expect(db.bounded(key, { min: 0, initial: 10 }).decrement(11, { timeoutMs: 200 })).rejects.toThrow('11');
  await db.set('t/acme/users').add(ADDRESS, { id: 'a' });
  await db.deletePrefix('t/acme/');
  us.store.set('t/acme/users').add('late');
  expect(await compact(us)).toEqual({ waiting: [] });
  expect(await filesWith(folders, ADDRESS, 't/acme/credit')).toEqual([]);
});

it('compacts by itself', async () => {
  const data = await aFolder();
  const timing = { clock: SYSTEM_CLOCK, downAfterMs: 60_000, compaction: { firstMs: 0, everyMs: 100, staggerMs: 0 } };
  const node = await startForTest({ data, listen: '127.0.0.1:0' }, timing);
  atTheEnd(() => node.close());
  node.bootstrap();
  const db = await aClient(urlOf(node));
  await record(db, 't/acme/', 1, 'a');
  await Promise.all((await db.keys()).map((key) => db.delete(key)));
  await expect.poll(() => filesWith([data], ...TEXTS)).toEqual([]);
});

it('compacts every partition, and the objects', async () => {
  const data = await aFolder();
  const [node] = await aRegion(['a'], { data });
  const db = await aClient(urlOf(node));
  await record(db, 't/acme/', 1, 'a');
  const { id } = await post(node, 'blobs', ADDRESS.repeat(50_000));
  expect((await filesWith([data], ADDRESS)).join()).toContain('objects');
  await fetch(`${urlOf(node)}/v1/blobs/${id as string}`, { method: 'DELETE' });
  await db.deletePrefix('t/acme/');
  expect(await compact(node)).toEqual({ waiting: [] });
  expect(await filesWith([data], ...TEXTS)).toEqual([]);
});

it('a bounded counter without its name stays deleted against an old backup and an old disk, and can begin anew', async () => {
  const { folders, us, eu, startEu, db } = await twoRegions();
  for (const node of [us, eu])
    for (const key of ['t/acme/a', 't/acme/b']) node.store.bounded(key, { min: 0 }).increment(50);
  await Promise.all([us.settled(), eu.settled()]);
  const [backup, oldDisk] = [await backupOf(us), await aFolder()];
  await eu.close();
  await cp(folders[1], oldDisk, { recursive: true });
  const returned = await startEu();
  await expect.poll(() => us.parts.engine.replica.cluster.absent()).toEqual([]);
  await db.deletePrefix('t/acme/');
  expect(await compact(us)).toEqual({ waiting: [] });
  expect(await filesWith(folders, 't/acme/')).toEqual([]);
  await us.restore(Readable.from(backup));
  expect(us.store.keys()).toEqual([]);
  await compact(us);
  await returned.close();
  // The old disk first runs alone, and takes a deposit into the deleted generation.
  const alone = await aNode({ region: 'eu', node: 'eu-1', data: oldDisk, listen: undefined, join: [] });
  alone.store.bounded('t/acme/a', { min: 0 }).increment(7);
  await alone.join(urlOf(us));
  await expect.poll(() => alone.store.keys()).toEqual([]);
  await us.waitFor(alone.store.token(), { timeoutMs: 60_000 });
  expect(us.store.keys()).toEqual([]);
  us.store.bounded('t/acme/b', { min: 0 }).increment(3);
  await expect.poll(() => alone.store.bounded('t/acme/b').value()).toBe(3);
  await expect.poll(() => us.verify()).toMatchObject([{ state: 'equal' }]);
});

it('keeps the other tenants, also across a restart', async () => {
  const data = await aFolder();
  const node = await aNode({ data, node: 'us-1' });
  const db = await aClient(urlOf(node));
  for (const prefix of ['t/acme/', 't/other/']) await record(db, prefix, 2, 'a');
  await db.deletePrefix('t/acme/');
  await compact(node);
  await Promise.all([db.close(), node.close()]);
  const again = await aClient(urlOf(await aNode({ data, node: 'us-1' })));
  await record(again, 't/acme/', 1, 'b');
  expect([await countsOf(again, 't/acme/'), await countsOf(again, 't/other/')]).toEqual([1, 2].map(countsAfter));
});

it.each([undefined, 4096])('the scrub of a spill file leaves only the values in use (buffer: %s)', (bufferBytes) => {
  const file = Buffer.alloc(16 << 20);
  const write = (bytes: Uint8Array, at: number) => (file.set(bytes, at), true);
  const spill = new SpilledBytes(
    { write, read: (into, at) => into.set(file.subarray(at, at + into.length)) },
    bufferBytes,
  );
  const add = (text: string) => [text, spill.add(Buffer.from(text.repeat(50)), 1)] as const;
  for (const [, reference] of Array.from({ length: 5000 }, () => add(ADDRESS))) spill.release(reference);
  const mixed = Array.from({ length: 4000 }, (_, i) => add(i % 2 === 0 ? ADDRESS : `kept value ${i}`));
  for (const [text, reference] of mixed) if (text === ADDRESS) spill.release(reference);
  expect([file.includes(ADDRESS), finish(spill.scrub())]).toEqual([true, true]);
  // This writes the page that was still in memory.
  for (let i = 0; i < 5000; i++) add('later value');
  expect(file.includes(ADDRESS)).toBe(false);
  for (const [text, reference] of mixed.filter(([one]) => one !== ADDRESS))
    expect(Buffer.from(spill.read(reference)).toString()).toBe(text.repeat(50));
});
