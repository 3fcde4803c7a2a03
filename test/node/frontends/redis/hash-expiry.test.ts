import { expect, it } from 'vitest';
import { aClient, aNode, urlOf } from '../../nodes.js';
import { RawClient, type Reply } from './raw-client.js';

const STEPS: readonly (readonly [string, Reply])[] = [
  ['HSET h a 1 b 2 c 3', 3],
  ['HEXPIRE h 1000 NX FIELDS 2 a x', [1, -2]],
  ['HEXPIRE h 500 GT FIELDS 2 a b', [0, 0]],
  ['HEXPIRE h 500 LT FIELDS 2 a b', [1, 1]],
  ['HPERSIST h FIELDS 2 b c', [1, -1]],
  ['HEXPIRE h 0 FIELDS 2 b b', [2, -2]],
  ['HEXPIRE h 0 FIELDS 2 a', new Error('ERR wrong number of arguments')],
  ['HPEXPIREAT h 4000000000400 FIELDS 1 a', [1]],
  ['HSETEX h FXX KEEPTTL FIELDS 1 a 9', 1],
  ['HINCRBYFLOAT h a 0.5', '9.5'],
  ['HEXPIRETIME h FIELDS 2 a c', [4_000_000_001, -1]],
  ['HSETEX h FNX FIELDS 2 z 1 a 2', 0],
  ['HGETEX h PERSIST FIELDS 2 a z', ['9.5', null]],
  ['HTTL h FIELDS 1 a', [-1]],
  ['HGETDEL h FIELDS 3 a c c', ['9.5', '3', null]],
  ['EXISTS h', 0],
];

it('the commands for expiring fields reply as Redis does', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  for (const [command, reply] of STEPS)
    expect([command, await client.call(...command.split(' '))]).toEqual([command, reply]);
});

it('the SDK sets the expiry of a field, and its subscribers see the end', async () => {
  const map = (await aClient(urlOf(await aNode()))).map('h');
  await map.assign({ a: 1, b: 2 });
  await map.expireAt('a', 4e12);
  expect([await map.expiryTime('a'), await map.ttl('b')]).toEqual([4e12, Infinity]);
  const seen: unknown[] = [];
  map.subscribeField((value) => seen.push(value), 'b');
  await expect.poll(() => seen, { timeout: 60_000 }).toEqual([2]);
  await map.expire('b', 20);
  await expect.poll(() => seen, { timeout: 60_000 }).toEqual([2, undefined]);
});
