/** The commands of containers work on bytes. They must agree with the handles, which work on strings and values. */
import { expect, it } from 'vitest';
import { aNode, urlOf } from '../../nodes.js';
import { RawClient } from './raw-client.js';
import { twoRegions } from './regions.js';

async function expectReplies(client: RawClient, cases: readonly (readonly [string, unknown])[]): Promise<void> {
  for (const [command, reply] of cases) expect.soft(await client.call(...command.split(' ')), command).toEqual(reply);
}

it.each(['a', '', '__proto__', '\u0000é', '\u{10ff01}', 'n'.repeat(29), 'n'.repeat(253)])(
  'names and values come back unchanged from another database (%#)',
  async (text) => {
    const client = await RawClient.open(urlOf(await aNode()));
    await client.call('SELECT', '3');
    await expectReplies(client, [
      [`HSET ${text} ${text} 1 ${text} ${text}`, 1],
      [`HGETALL ${text}`, [text, text]],
      [`SADD s ${text} ${text}`, 1],
      ['SPOP s', text],
      [`ZADD z 007 ${text}`, 1],
      ['ZPOPMAX z', [text, '7']],
      [`RPUSH l ${text} b`, 2],
      ['LMOVE l l LEFT RIGHT', text],
      ['LRANGE l 0 -1', ['b', text]],
      [`XADD x 1-1 ${text} ${text}`, '1-1'],
      ['XRANGE x - +', [['1-1', [text, text]]]],
    ]);
    expect(await client.call('EXISTS', text, 'l', 'x')).toBe(3);
  },
);

it('values keep their types between Redis clients and handles', async () => {
  const node = await aNode();
  const { store } = node;
  const client = await RawClient.open(urlOf(node));
  const [binary, ascii] = [Uint8Array.of(0xff, 0), Uint8Array.of(0x61)];
  await client.call('HSET', 'h', 'text', 'é', 'binary', binary);
  await client.call('XADD', 'x', '1-1', 'text', 'é', 'binary', binary);
  for (const value of [store.map('h').value(), store.stream('x').get('1-1')])
    expect(value).toEqual({ text: 'é', binary });
  store.stream('x').add({ a: 'b', n: 1 }, { id: '2-0' });
  for (const value of [5, ascii]) store.list('l').append(value);
  store.map('h').enable('flag');
  for (const tag of ['b', 'a']) store.map('h').add('set', tag);
  await expectReplies(client, [
    ['XADD x 3-0 a 1 a 2', '3-0'],
    ['XADD x 4-0 a 1 7 2', '4-0'],
    ['XRANGE x 2 2', [['2-0', ['a', 'b', 'n', '1']]]],
    ['LPOS l 5', 0],
    ['RPOPLPUSH l m', 'a'],
    ['RPOPLPUSH l m', '5'],
    ['HMGET h flag set', ['true', '["a","b"]']],
    ['HSET h flag 1 set 2 new 3', 1],
    ['HINCRBY h set 1', 3],
  ]);
  expect(store.list('m').values()).toEqual([5, ascii]);
  expect(
    store
      .stream('x')
      .last(2)
      .map(({ value }) => JSON.stringify(value)),
  ).toEqual(['[["a","1"],["a","2"]]', '[["a","1"],["7","2"]]']);
});

it('a field that regions created as two types is listed once, and deleted as both', async () => {
  const { us, eu, synchronised } = await twoRegions();
  us.store.map('h').increment('f', 2);
  eu.store.map('h').set('f', 'text');
  await synchronised();
  const client = await RawClient.open(urlOf(us));
  await expectReplies(client, [
    ['HGETALL h', ['f', 'text']],
    ['HLEN h', 1],
    ['HDEL h f f', 1],
  ]);
  expect(us.store.type('h')).toBeUndefined();
});
