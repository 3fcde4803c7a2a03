import { expect, it, onTestFinished, vi } from 'vitest';
import type { MerganserNode } from '../../../../src/node/index.js';
import { StreamGroup } from '../../../../src/store/data-types/handles/stream-group.js';
import { itAtSize } from '../../../at-size.js';
import { aNode, urlOf } from '../../nodes.js';
import { RawClient, type Reply, requestOf } from './raw-client.js';
import { twoRegions } from './regions.js';

async function aNodeWithClient() {
  const node = await aNode();
  return { store: node.store, client: await RawClient.open(urlOf(node)) };
}

async function regionsWithClients() {
  const regions = await twoRegions();
  const [inUs, inEu] = await Promise.all([RawClient.open(urlOf(regions.us)), RawClient.open(urlOf(regions.eu))]);
  return { ...regions, inUs, inEu };
}

/** The identifiers of the entries of one stream in the reply to XREAD or XREADGROUP. */
function idsIn(reply: Reply): unknown {
  const [[, entries]] = reply as unknown as [[string, [string, unknown][]]];
  return entries.map(([id]) => id);
}

it('XREADGROUP replies in the order of its request, also if that names a stream twice', async () => {
  const { client } = await aNodeWithClient();
  await client.call('XGROUP', 'CREATE', 's', 'g', '0', 'MKSTREAM');
  await client.call('XADD', 's', '1-0', 'n', '1');
  const reply = await client.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 's', 's', '>', '1-0');
  expect(reply).toEqual([
    ['s', [['1-0', ['n', '1']]]],
    ['s', []],
  ]);
});

it('a stream is the same for Redis clients and the store', async () => {
  const { store, client } = await aNodeWithClient();
  await client.call('XADD', 's', '1-0', 'name', 'Ann', 'photo', Uint8Array.of(0xff));
  await client.call('XADD', 's', '2-0', 'b', '1', '7', '2', 'b', '3');
  store.stream('s').add({ n: 5, tags: ['x'] }, { id: '3-0' });
  store.stream('s').add('text', { id: '4-0' });
  expect(
    store
      .stream('s')
      .last(4)
      .map(({ value }) => value),
  ).toEqual([
    { name: 'Ann', photo: Uint8Array.of(0xff) },
    [['b', '1'], ['7', '2'], ['b', '3']], // prettier-ignore
    { n: 5, tags: ['x'] },
    'text',
  ]);
  expect(await client.call('XRANGE', 's', '2', '+')).toEqual([
    ['2-0', ['b', '1', '7', '2', 'b', '3']],
    ['3-0', ['n', '5', 'tags', '["x"]']],
    ['4-0', ['value', 'text']],
  ]);
  expect(await client.call('TYPE', 's')).toBe('stream');
});

it('the oldest entries are removed exactly, or by the hundred as in Redis', async () => {
  const { store, client } = await aNodeWithClient();
  const add = (...options: string[]): Promise<Reply> => client.call('XADD', 's', ...options, '*', 'a', 'b');
  for (let i = 0; i < 250; i++) await add('MAXLEN', '~', '120');
  expect(store.stream('s').size()).toBe(150);
  await add('MAXLEN', '100');
  expect(await client.call('XTRIM', 's', 'MAXLEN', '~', '50')).toBe(49);
  expect(await client.call('XTRIM', 's', 'MAXLEN', '=', '1', 'LIMIT', '5')).toBeInstanceOf(Error);
  const [third] = store.stream('s').last(3);
  expect(await client.call('XTRIM', 's', 'MINID', third?.id ?? '')).toBe(48);
});

it('pending entries of a consumer that has failed go to another one', async () => {
  const { client } = await aNodeWithClient();
  for (const id of ['1-0', '2-0', '3-0']) await client.call('XADD', 's', id, 'a', 'b');
  await client.call('XGROUP', 'CREATE', 's', 'g', '0');
  await client.call('XREADGROUP', 'GROUP', 'g', 'ann', 'STREAMS', 's', '>');
  await client.call('XDEL', 's', '2-0');
  expect(await client.call('XCLAIM', 's', 'g', 'bob', '3600000', '1-0')).toEqual([]);
  expect(await client.call('XAUTOCLAIM', 's', 'g', 'bob', '0', '0', 'COUNT', '2')).toEqual([
    '3-0',
    [['1-0', ['a', 'b']]],
    ['2-0'],
  ]);
  expect(await client.call('XPENDING', 's', 'g')).toEqual([2, '1-0', '3-0', [['ann', '1'], ['bob', '1']]]); // prettier-ignore
  expect(idsIn(await client.call('XREADGROUP', 'GROUP', 'g', 'bob', 'STREAMS', 's', '0'))).toEqual(['1-0']);
  expect(await client.call('XACK', 's', 'g', '1-0', '2-0', '3-0')).toBe(2);
  expect(await client.call('XGROUP', 'DELCONSUMER', 's', 'g', 'ann')).toBe(0);
  expect(String(await client.call('XREADGROUP', 'GROUP', 'none', 'ann', 'STREAMS', 's', '>'))).toMatch('NOGROUP');
});

it('a copied or restored group keeps the times of its consumers', async () => {
  const { store, client } = await aNodeWithClient();
  await client.call('XADD', 'jobs', '1', 'n', '1');
  await client.call('XGROUP', 'CREATE', 'jobs', 'workers', '$');
  const group = (key: string) => store.stream(key).group('workers');
  group('jobs').setConsumer('ann', 2000, 1000);
  await client.call('COPY', 'jobs', 'copy');
  expect(group('copy').consumers()).toEqual([{ name: 'ann', seenAt: 2000, activeAt: 1000 }]);
  await client.call('EVAL', `redis.call('RESTORE', 'restored', 0, redis.call('DUMP', 'jobs'))`, '0');
  // The format of DUMP has one time for each consumer, and no number of read entries.
  expect(group('restored').consumers()).toEqual([{ name: 'ann', seenAt: 2000, activeAt: 2000 }]);
  expect(group('restored').progress()?.read).toBe(1);
});

it('INFO counts the keys for which clients wait', async () => {
  const url = urlOf(await aNode());
  const [client, popper, reader] = [await RawClient.open(url), await RawClient.open(url), await RawClient.open(url)];
  const info = async (): Promise<string> => String(await client.call('INFO', 'clients'));
  await client.call('XGROUP', 'CREATE', 'jobs', 'workers', '$', 'MKSTREAM');
  popper.send(requestOf(['BLPOP', 'a', 'b', '0']));
  const reading = reader.call('XREADGROUP', 'GROUP', 'workers', 'ann', 'BLOCK', '0', 'STREAMS', 'jobs', '>');
  while (!(await info()).includes('blocked_clients:2'));
  expect(await info()).toMatch('total_blocking_keys:3\r\ntotal_blocking_keys_on_nokey:1');
  await client.call('DEL', 'jobs');
  await reading;
  expect(await info()).toMatch('total_blocking_keys:2\r\ntotal_blocking_keys_on_nokey:0');
});

it('a deleted stream keeps the entries that the DEL had not seen', async () => {
  const { link, synchronised, inUs, inEu } = await regionsWithClients();
  await inUs.call('XADD', 's', '*', 'from', 'us');
  await synchronised();
  link.cut();
  expect(await inUs.call('DEL', 's')).toBe(1);
  const id = (await inEu.call('XADD', 's', '*', 'from', 'eu')) as string;
  link.heal();
  await synchronised();
  for (const client of [inUs, inEu]) expect(await client.call('XRANGE', 's', '-', '+')).toEqual([[id, ['from', 'eu']]]);
});

it('XREAD returns entries that arrive late from another region', async () => {
  const { link, synchronised, inUs, inEu } = await regionsWithClients();
  await inUs.call('XADD', 's', '1-0', 'a', 'b');
  await synchronised();
  link.cut();
  await inEu.call('XADD', 's', '2-0', 'from', 'eu');
  await inUs.call('XADD', 's', '3-0', 'from', 'us');
  expect(idsIn(await inUs.call('XREAD', 'STREAMS', 's', '0'))).toEqual(['1-0', '3-0']);
  const waiting = inUs.call('XREAD', 'BLOCK', '0', 'STREAMS', 's', '3-0');
  link.heal();
  expect(idsIn(await waiting)).toEqual(['2-0']);
  await inEu.call('XADD', 's', '4-0', 'from', 'eu');
  expect(idsIn(await inUs.call('XREAD', 'BLOCK', '0', 'STREAMS', 's', '2-0'))).toEqual(['4-0']);
});

it('a consumer group delivers the entries of both regions, and continues in the other one', async () => {
  const { eu, link, synchronised, inUs, inEu } = await regionsWithClients();
  const read = (client: RawClient, consumer: string): Promise<Reply> =>
    client.call('XREADGROUP', 'GROUP', 'g', consumer, 'BLOCK', '0', 'STREAMS', 's', '>');
  await inUs.call('XGROUP', 'CREATE', 's', 'g', '$', 'MKSTREAM');
  await synchronised();
  link.cut();
  await inEu.call('XADD', 's', '1-0', 'from', 'eu');
  await inUs.call('XADD', 's', '2-0', 'from', 'us');
  expect(idsIn(await read(inUs, 'ann'))).toEqual(['2-0']);
  link.heal();
  await synchronised();
  expect(idsIn(await read(inUs, 'ann'))).toEqual(['1-0']);
  await inUs.call('XACK', 's', 'g', '2-0');
  await synchronised();
  expect(groupOf(eu)).toEqual([{ id: '1-0', consumer: 'ann', deliveries: 1 }]);
  expect(await inEu.call('XCLAIM', 's', 'g', 'bob', '0', '1-0', 'JUSTID')).toEqual(['1-0']);
});

function groupOf(node: MerganserNode): unknown {
  const pending = node.store.stream('s').group('g').pending();
  return pending.map(({ id, consumer, deliveries }) => ({ id, consumer, deliveries }));
}

it('an entry can be claimed although the clock was far ahead when it was delivered', async () => {
  const node = await aNode();
  const client = await RawClient.open(urlOf(node));
  const stream = node.store.stream('jobs');
  const [lost, recent] = [stream.add('lost'), stream.add('recent')];
  stream.group('workers').startAfter();
  stream.group('workers').assign(lost, 'ann', Date.now() + 365 * 86_400_000);
  stream.group('workers').assign(recent, 'ann', Date.now() + 10_000);
  expect(await client.call('XAUTOCLAIM', 'jobs', 'workers', 'bob', '600000', '0', 'JUSTID')).toEqual([
    '0-0',
    [lost],
    [],
  ]);
});

itAtSize('XREADGROUP delivers a large backlog in several replies', async () => {
  const { store, client } = await aNodeWithClient();
  for (const key of ['a', 'b']) {
    await client.call('XGROUP', 'CREATE', key, 'g', '0', 'MKSTREAM');
    for (let i = 0; i < 5; i++) store.stream(key).add({ data: new Uint8Array(1_000_000) });
  }
  const read = async (): Promise<number[]> => {
    const reply = await client.call(...'XREADGROUP GROUP g ann NOACK STREAMS a b > >'.split(' '));
    return (reply as [string, Reply[]][]).map(([, entries]) => entries.length);
  };
  expect([await read(), await read()]).toEqual([[5, 4], [1]]);
});

it('XREAD of more than 1,000 streams returns late entries', async () => {
  const { us, eu, link, inUs, synchronised } = await regionsWithClients();
  link.cut();
  eu.store.stream('s0').add({ a: 'late' }, { id: '1-1' });
  const keys = Array.from({ length: 1001 }, (_, i) => `s${i}`);
  for (const key of keys) us.store.stream(key).add({ a: 'first' }, { id: '2-1' });
  const read = (id: string): Promise<Reply> => inUs.call('XREAD', 'STREAMS', ...keys, ...keys.map(() => id));
  expect(idsIn(await read('0-0'))).toEqual(['2-1']);
  link.heal();
  await synchronised();
  expect(idsIn(await read('2-1'))).toEqual(['1-1']);
});

/** A node with a stream `s`, of which Ann has received both entries in the group `g`. */
async function twoPendingEntries() {
  const { store, client } = await aNodeWithClient();
  const call = (command: string): Promise<Reply> => client.call(...command.split(' '));
  for (const command of ['XADD s 1-0 n 1', 'XADD s 2-0 n 2', 'XGROUP CREATE s g 0']) await call(command);
  await call('XREADGROUP GROUP g ann STREAMS s >');
  return { group: store.stream('s').group('g'), call };
}

it('reading pending entries again counts as a delivery, unless they were removed', async () => {
  const { group, call } = await twoPendingEntries();
  for (const id of ['1-0', '2-0']) group.assign(id, 'ann', 5);
  await call('XDEL s 2-0');
  expect(idsIn(await call('XREADGROUP GROUP g ann STREAMS s 0'))).toEqual(['1-0', '2-0']);
  expect(group.pending().map(({ deliveries }) => deliveries)).toEqual([2, 1]);
  expect(await call('XCLAIM s g bob 3600000 1-0 JUSTID')).toEqual([]);
});

it('an entry with the largest number of deliveries can be read and claimed', async () => {
  const { group, call } = await twoPendingEntries();
  group.assign('1-0', 'ann', 5, Number.MAX_SAFE_INTEGER);
  expect(idsIn(await call('XREADGROUP GROUP g ann STREAMS s 0'))).toEqual(['1-0', '2-0']);
  expect(await call('XCLAIM s g bob 0 1-0')).toEqual([['1-0', ['n', '1']]]);
});

it('only ranges and XGROUP SETID accept - and + as IDs', async () => {
  const { call } = await twoPendingEntries();
  const refused = [
    'XSETID s +',
    'XGROUP CREATE s h +',
    'XDEL s -',
    'XACK s g +',
    'XREAD STREAMS s -',
    'XTRIM s MINID +',
  ];
  for (const command of refused) expect.soft(String(await call(command)), command).toContain('Invalid stream ID');
  expect(await call('XGROUP SETID s g -')).toBe('OK');
  expect(await call('XADD s 3-0 n 3')).toBe('3-0');
});

it('XREADGROUP creates no consumer if one of its streams lacks the group', async () => {
  const { group, call } = await twoPendingEntries();
  expect(String(await call('XREADGROUP GROUP g bob STREAMS s other > >'))).toContain('NOGROUP');
  expect(group.consumers().map(({ name }) => name)).toEqual(['ann']);
});

it('XGROUP CREATE accepts its options in any order', async () => {
  const { call } = await twoPendingEntries();
  expect(await call('XGROUP CREATE a g $ MKSTREAM ENTRIESREAD 0')).toBe('OK');
  expect(await call('XGROUP CREATE b g $ ENTRIESREAD 0 MKSTREAM')).toBe('OK');
});

it('creating a consumer and reading for it does not list the others, also with keyspace notifications', async () => {
  const { call } = await twoPendingEntries();
  await call('CONFIG SET notify-keyspace-events KA');
  const lists = (['consumers', 'listConsumers'] as const).map((name) => vi.spyOn(StreamGroup.prototype, name));
  onTestFinished(() => lists.forEach((list) => list.mockRestore()));
  expect([await call('XGROUP CREATECONSUMER s g bob'), await call('XGROUP CREATECONSUMER s g bob')]).toEqual([1, 0]);
  await call('XREADGROUP GROUP g eve STREAMS s >');
  for (const list of lists) expect(list).not.toHaveBeenCalled();
});
