import { expect, it } from 'vitest';
import { extent } from '../../../../property-tests/runs.js';
import { urlOf } from '../../nodes.js';
import { RawClient, type Reply } from './raw-client.js';
import { twoRegions } from './regions.js';
import { Random } from '../../../../src/testing/random.js';

const [T1, T2, T3] = [4e9, 4e9 + 1, 4e9 + 2];
const BIG = 2n ** 60n;

/** What both regions have seen, what each does during a cut, and a read afterwards. */
const CASES: readonly (readonly [before: string, one: string, other: string, read: string, expected: Reply])[] = [
  ['SET k v EX 100', 'EXPIRE k 200', 'DEL k', 'EXISTS k', 0],
  ['SET k v EX 100; EXPIRE k 150', 'PERSIST k', 'DEL k', 'EXISTS k', 0],
  ['SET k v', `EXPIREAT k ${T3}`, `SET k w EXAT ${T1}`, 'EXPIRETIME k', T1],
  [`SET k v EXAT ${T2}`, `EXPIREAT k ${T1}`, `EXPIREAT k ${T3}`, 'EXPIRETIME k', T3],
  ['SET k 1; INCR k', 'INCR k; EXPIRE k 100', 'INCR k; EXPIRE k 100; INCR k', 'GET k', '5'],
  ['SET k 1', `EXPIREAT k ${T1}`, 'INCR k', 'EXPIRETIME k', T1],
  [`SET k 0 EXAT ${T3} NX; INCR k`, 'INCR k', `SET k 6 EXAT ${T1}`, 'EXPIRETIME k', T1],
  [`SET k v EXAT ${T1}`, `EXPIREAT k ${T3}`, 'SET k w KEEPTTL', 'EXPIRETIME k', T3],
  [`SET k v EXAT ${T3}`, `EXPIREAT k ${T1}`, 'SETRANGE k 1 w', 'EXPIRETIME k', T1],
  [`SET k v EXAT ${T1}`, 'PERSIST k', 'APPEND k w', 'TTL k', -1],
  [
    `HSETEX k EXAT ${T3} FIELDS 1 f v`,
    `HEXPIREAT k ${T1} FIELDS 1 f`,
    'HSETEX k KEEPTTL FIELDS 1 f w',
    'HEXPIRETIME k FIELDS 1 f',
    [T1],
  ],
  ['DEL k', 'SET k 0 EX 100 NX; INCRBY k 50', 'SETNX k 0; INCRBY k 3', 'GET k', '53'],
  ['DEL k', 'INCRBYFLOAT k 0.1', 'INCRBYFLOAT k 0.2', 'GET k', '0.3'],
  ['SET k 1.5e1', 'INCRBYFLOAT k 0.25', 'INCRBYFLOAT k -1', 'GET k', '14.25'],
  ['INCRBY k 10', 'INCR k; INCRBYFLOAT k 0.5', 'INCRBY k 2; INCRBYFLOAT k 0.25', 'GET k', '13.75'],
  ['INCRBY k 10', `INCRBY k ${BIG}`, 'INCR k', 'GET k', `${BIG + 11n}`],
  [`SET k ${BIG}`, 'INCR k', `INCRBY k ${BIG}`, 'GET k', `${2n * BIG + 1n}`],
  ['DEL k', 'INCRBY k 9000000000000000', `INCRBY k ${9e15 + 1}`, 'GET k', '18000000000000001'],
  ['DEL k', 'HINCRBYFLOAT k f 0.25', 'HINCRBYFLOAT k f 0.25', 'HGET k f', '0.5'],
  ['HINCRBY k f 1', 'HINCRBYFLOAT k f 0.5', 'HINCRBY k f 1', 'HGETALL k', ['f', '2.5']],
  ['HSET k f v', 'HEXPIRE k 100 FIELDS 1 f', 'HDEL k f', 'EXISTS k', 0],
  ['HSETEX k EX 100 FIELDS 1 f v', 'HEXPIRE k 200 FIELDS 1 f', 'HSET k f w', 'HTTL k FIELDS 1 f', [-1]],
  ['DEL k', 'HINCRBY k f 2; HEXPIRE k 100 FIELDS 1 f', 'HINCRBY k f 3; HEXPIRE k 100 FIELDS 1 f', 'HGET k f', '5'],
  ['DEL k', 'ZADD k GT 900 m', 'ZADD k GT CH 50 m', 'ZSCORE k m', '900'],
  ['ZADD k 100 m', 'ZADD k XX LT 7 m', 'ZADD k LT 50 m', 'ZSCORE k m', '7'],
  ['ZADD k 1 m', 'ZADD k GT inf m', 'ZADD k GT 50 m', 'ZSCORE k m', 'inf'],
  ['ZADD k 1 m', 'ZADD k GT INCR 5 m', 'ZADD k GT INCR 3 m', 'ZSCORE k m', '9'],
  ['ZADD k 1 m', 'ZADD k GT 900 m; ZINCRBY k 1 m', 'ZADD k GT 50 m', 'ZSCORE k m', '901'],
  ['ZADD k GT 900 m', 'ZADD k 0 m; ZADD k GT 5 m', 'ZADD k GT 50 m', 'ZSCORE k m', '5'],
  ['DEL k', 'SETBIT k 1 1', 'SETBIT k 7 1', 'GET k', 'A'],
  ['DEL k', 'SETBIT k 100000 1; SETBIT k 5 1', 'SETBIT k 7 1; SETBIT k 5 0', 'BITCOUNT k', 3],
  ['SET k c', 'SETBIT k 7 0', 'SETBIT k 5 1; SETBIT k 9 1', 'GET k', 'f@'],
  ['SETBIT k 80000 1; SETBIT k 1 1', 'SETBIT k 80000 0', 'SETBIT k 1 0; SETBIT k 2 1', 'BITCOUNT k', 1],
  ['SET k cc', 'BITFIELD k SET u8 0 100', 'BITFIELD k INCRBY u8 8 5', 'GET k', 'dh'],
  ['SETBIT k 1 1', 'SETBIT k 2 1', 'SET k v', 'GET k', 'v'],
  ['SETBIT k 1 1', 'SETBIT k 2 1; DEL k', 'EXPIRE k 100', 'EXISTS k', 0],
  ['SET k a', `EXPIREAT k ${T1}`, 'SETBIT k 6 1', 'EXPIRETIME k', T1],
  [`SET k a EXAT ${T1}`, 'SETBIT k 5 1', 'SETBIT k 6 1', 'EXPIRETIME k', T1],
  ['DEL k', `SETBIT k 1 1; EXPIREAT k ${T1}`, 'SETBIT k 2 1', 'EXPIRETIME k', T1],
  ['DEL k', 'SETBIT k 1 1; EXPIRE k 100; SETBIT k 3 1', 'SETBIT k 2 1; EXPIRE k 100', 'BITCOUNT k', 3],
  ['SET k 0; SETBIT k 7 1', 'INCRBY k 2', 'INCR k', 'GET k', '4'],
  ['SET k 0; INCR k', 'SETBIT k 6 1', 'GET k', 'GET k', '3'],
  ['INCRBYFLOAT k 49.25', 'GETDEL k', 'INCRBYFLOAT k 0.25', 'GET k', '0.25'],
  ['INCRBYFLOAT k 49.25', 'GETDEL k; INCRBYFLOAT k 1.5', 'INCRBYFLOAT k 0.25', 'GET k', '1.75'],
  ['INCR k; INCRBYFLOAT k 0.5', 'DEL k', 'INCRBYFLOAT k 0.25', 'GET k', '0.25'],
  ['SET k 100', 'DEL k', 'DECRBY k 7', 'GET k', '-7'],
  ['SET k 100; INCR k', 'DEL k; INCRBY k 2', 'INCRBY k 7', 'GET k', '9'],
  ['SET k 100; INCR k', 'RENAME k yesterday', 'INCRBY k 7', 'GET k', '7'],
  ['SET k 100; INCR k', 'GETSET k 0; INCR k; GETSET k 0', 'INCRBY k 7', 'GET k', '7'],
  ['SET k 100; INCR k', 'SET k 0.5 GET', 'INCRBY k 7', 'GET k', '7.5'],
  ['INCRBY k 100', 'GETSET k 0', 'INCRBY k 7', 'GET k', '7'],
  ['INCRBY k 100', 'GETSET k 50', 'INCRBY k 7', 'GET k', '57'],
  ['INCRBY k 100', 'GETSET k 50', 'GETSET k 50', 'GET k', '50'],
  ['SET k 100; INCR k', 'GETSET k none', 'INCRBY k 7', 'GET k', 'none'],
  ['SET k 100; INCR k', 'SET k 0', 'INCRBY k 7', 'GET k', '7'],
  ['SET k 100; INCR k', 'SET k 5', 'INCRBY k 7', 'GET k', '5'],
  ['SET k 100; INCR k', 'DEL k', 'EXPIRE k 100', 'EXISTS k', 0],
  [`SET k 0 EXAT ${T1}; INCR k`, 'DEL k', 'INCR k', 'EXPIRETIME k', T1],
  ['HSET k f 10; HINCRBY k f 1', 'HDEL k f', 'HINCRBY k f 2', 'HGET k f', '2'],
  ['HSET k f 10; HINCRBY k f 1', 'HDEL k f; HINCRBY k f 4', 'HINCRBY k f 2', 'HGETALL k', ['f', '6']],
  ['HINCRBYFLOAT k f 1.5', 'RENAME k last', 'HINCRBYFLOAT k f 0.25', 'HGETALL k', ['f', '0.25']],
];

it('concurrent commands merge as the program means them, whichever region wrote the key', async () => {
  const { us, eu, link, synchronised } = await twoRegions();
  const clients = await Promise.all([us, eu].map((node) => RawClient.open(urlOf(node))));
  const cases = CASES.flatMap((each) => [each, each]);
  const run = async (region: number, commands: string, i: number): Promise<Reply> => {
    let reply: Reply = null;
    for (const command of commands.split('; ')) {
      reply = await (clients[region % 2] as RawClient).call(...command.split(' ').with(1, `k${i}`));
      expect(reply).not.toBeInstanceOf(Error);
    }
    return reply;
  };
  for (const [i, [before]] of cases.entries()) await run(0, before, i);
  await synchronised();
  link.cut();
  for (const [i, [, one, other]] of cases.entries()) await Promise.all([run(i, one, i), run(i + 1, other, i)]);
  link.heal();
  await synchronised();
  for (const [i, [, one, other, read, expected]] of cases.entries())
    expect.soft([await run(0, read, i), await run(1, read, i)], `${one} | ${other}`).toEqual([expected, expected]);
});

it('one region collects exactly what both have added, however their messages cross', async () => {
  const { us, eu, link, synchronised } = await twoRegions();
  const [collector, other] = [await RawClient.open(urlOf(us)), await RawClient.open(urlOf(eu))];
  const random = Random.seeded(1);
  const keys = Array.from({ length: extent(10, 40, 40) }, (_, i) => `k${i}`);
  const owed = keys.map(() => 10);
  for (const key of keys) await random.pick([collector, other]).call('SET', key, '10');
  for (let round = 0; round < 4; round++) {
    await synchronised();
    link.cut();
    for (const [i, key] of keys.entries())
      for (let step = 0; step < 5; step++) {
        const [command, n] = i % 2 === 0 ? ['INCRBY', 7] : ['INCRBYFLOAT', 0.25];
        const takes = random.chance(35);
        const words = takes
          ? random.pick([
              ['GETDEL', key],
              ['GETSET', key, '0'],
            ])
          : [command, key, `${n}`];
        const reply = await (takes || random.chance(30) ? collector : other).call(...words);
        owed[i] = (owed[i] as number) + (takes ? -Number(reply) : n);
      }
    link.heal();
  }
  await synchronised();
  for (const client of [collector, other])
    expect(((await client.call('MGET', ...keys)) as Reply[]).map(Number)).toEqual(owed);
});

it('GETSET does not return a total twice in a cache', async () => {
  const { us, eu, link, synchronised } = await twoRegions({ cache: ['c:'] });
  const [collector, other] = [await RawClient.open(urlOf(us)), await RawClient.open(urlOf(eu))];
  await other.call('SET', 'c:k', '100');
  await synchronised();
  link.cut();
  await other.call('INCRBY', 'c:k', '7');
  expect(await collector.call('GETSET', 'c:k', '0')).toBe('100');
  link.heal();
  await synchronised();
  expect([await collector.call('GET', 'c:k'), await other.call('GET', 'c:k')]).toEqual(['0', '0']);
});
