/** `merganser import` from a running cluster. */
import { Readable } from 'node:stream';
import { expect, it } from 'vitest';
import { Doc, encodeStateAsUpdate } from 'yjs';
import { markOf } from '../../src/base/databases.js';
import type { MerganserNode } from '../../src/node/index.js';
import { aClosedNode, aToken } from '../node/access/credentials.js';
import { aCluster, aNode, urlOf, aClient } from '../node/nodes.js';
import { aRegion } from '../node/partitions/region.js';
import { following, run } from './run.js';

function writeAllTypes({ store }: MerganserNode, n: number): void {
  store.counter('counter', { scale: 2 }).increment(n / 4);
  store.register('register').set({ n, bytes: Uint8Array.of(n) }, { ttl: '1h' });
  for (let i = 0; i < 700; i++) store.set('set').add(`${n} ${i}`);
  store.map('map').increment('n', n);
  store.map('map').expireAt('n', 4e12 + n);
  store.sorted('sorted').set(`${n}`, n);
  store.list('list').append(n);
  store.stream('stream').add({ n });
  store.log('log', { cap: 5 }).append(n);
  store.window('window').add(n);
  store.flag('flag').enable();
  store.unique('unique').add(`${n}`);
  store.quantiles('quantiles').add(n);
  store.top('top').add(`${n}`);
  store.bounded('seats', { min: 0, initial: 10 }).decrement(n);
  const doc = new Doc();
  doc.getText('text').insert(0, `${n}`);
  store.doc('doc').apply(encodeStateAsUpdate(doc));
}

const read = async (node: MerganserNode, path: string): Promise<string> =>
  (await fetch(`${urlOf(node)}/v1/${path}`)).text();
const linesOf = async (node: MerganserNode): Promise<string[]> => (await read(node, 'export')).split('\n').sort();

it('a cluster with partitions receives all types, and their later changes', async () => {
  const [source, [target]] = [await aNode(), await aRegion(['a', 'b'])];
  for (const node of [source, target]) node.bootstrap();
  await source.acquire((store) => store.bounded('returned', { min: 0, initial: 1 }).decrement());
  source.store.bounded('returned').increment();
  writeAllTypes(source, 1);
  source.store.collection('calls', { indexes: ['state'] }).set('c1', { state: 'up' });
  source.store.register(`${markOf(2)}other`).set(1);
  const stop = await following([urlOf(source).replace('http', 'redis'), '--at', urlOf(target)]);
  writeAllTypes(source, 2);
  source.store.delete('calls:c1');
  source.store.expire('returned', '1h');
  const { code, err } = await stop();
  expect(err).toMatch(/^1 keys are copied, but Redis clients cannot reach them:\n {2}other \(database 2\).*\n$/);
  expect(code).toBe(0);
  expect(await linesOf(target)).toEqual(await linesOf(source));
  expect(await read(target, 'collections/calls?policy')).toContain('state');
});

it('a copy names the keys that are refused or differ, and uses a token of its own for the source', async () => {
  const [source, target] = [await aClosedNode(), await aNode()];
  source.store.log('a', { cap: 5 }).append(1);
  source.store.register('b').set(1);
  target.store.log('a', { cap: 6 }).append(1);
  target.store.register('own').set(1);
  const token = await aToken(source, 'mover', ['admin']);
  const words = ['import', urlOf(source), '--once', '--at', urlOf(target)];
  expect((await run(words, { MERGANSER_TOKEN: token })).err).toContain('MERGANSER_SOURCE_TOKEN');
  const { code, err } = await run(words, { MERGANSER_SOURCE_TOKEN: token });
  expect(err).toMatch(/a: "a" has or had another cap.*own: only the target has it/s);
  expect([code, target.store.keys()]).toEqual([1, ['a', 'b', 'own']]);
});

it('a source with partitions is copied once, with its policies', async () => {
  const [[source], target] = [await aRegion(['a']), await aNode()];
  await fetch(`${urlOf(source)}/v1/collections/calls?policy`, { method: 'PUT', body: '{"ttl":"1h"}' });
  await fetch(`${urlOf(source)}/v1/collections/calls/c1`, { method: 'PUT', body: '{"n":1}' });
  const { code } = await run(['import', urlOf(source), '--at', urlOf(target)]);
  const calls = target.store.collection('calls');
  expect([code, calls.get('c1'), calls.policy().ttl]).toEqual([0, { n: 1 }, 3_600_000]);
});

it.each([
  [1, 4],
  [4, 1],
])('bounded counters and leased members go from %i partitions to %i', async (from, to) => {
  const [source, target] = [await aNode({ partitions: from }), await aNode({ partitions: to })];
  for (const node of [source, target]) node.bootstrap();
  const [before, after] = [await aClient(urlOf(source)), await aClient(urlOf(target))];
  const meta = { bytes: Uint8Array.of(1) };
  await before.bounded('balance', { min: 0 }).increment(50);
  await before.collection('empty').configure({ indexes: ['state'] });
  await before.lease('pbx/1', '10m');
  for (const call of ['a/1', 'ended']) await before.presence('up').join(call, meta, { lease: 'pbx/1' });
  await before.presence('up').leave('ended');
  await before.presence('up').join('without a lease');
  expect(await run(['import', urlOf(source), '--once', '--at', urlOf(target)])).toMatchObject({ code: 0 });
  expect(await after.presence('up').members()).toMatchObject([{ member: 'a/1', meta }]);
  expect(await after.bounded('balance', { min: 0 }).value()).toBe(50);
  expect(await read(target, 'collections/empty?policy')).toContain('state');
  await after.lease('pbx/1', 0);
  expect(await after.presence('up').count()).toBe(0);
});

it('a durableOnly counter keeps its setting, and its later debits arrive', async () => {
  const [[source], [target]] = [await aCluster('us', 'eu'), await aCluster('us', 'eu')];
  source!.store.bounded('balance', { min: 0, durableOnly: true }).increment(50);
  const stop = await following([urlOf(source!), '--at', urlOf(target!)]);
  await expect.poll(() => target!.store.settings('balance')?.durableOnly).toBe(true);
  await source!.acquire((store) => store.bounded('balance').decrement(7), { durable: 1, timeoutMs: 60_000 });
  expect(await stop()).toMatchObject({ code: 0 });
  expect(target!.store.bounded('balance').value()).toBe(43);
});

it('a copy fails if the source has objects', async () => {
  const [source, target] = [await aNode(), await aNode()];
  await source.objects.buckets.create('sounds');
  await source.objects.put('sounds', 'a', Readable.from([Uint8Array.of(1)]), {
    headers: {},
    signal: new AbortController().signal,
  });
  const { code, out, err } = await run(['import', urlOf(source), '--once', '--at', urlOf(target)]);
  expect([code, out.includes('equal'), err]).toEqual([1, false, expect.stringContaining('objects: copy them')]);
});

it('a copy into its own source is refused', async () => {
  const node = await aNode();
  const peer = await aNode({ region: 'other', join: [urlOf(node)] });
  expect((await run(['import', urlOf(node), '--at', urlOf(peer)])).err).toContain('are one cluster');
});

it('a source can stop while it is followed, and the copy then fails', async () => {
  const source = await aNode();
  const stop = await following([urlOf(source), '--at', urlOf(await aNode())]);
  await source.close();
  expect((await stop()).code).not.toBe(0);
});
