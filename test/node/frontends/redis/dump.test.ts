/** Values in the format of DUMP and RESTORE. The payloads come from Redis 7.0. */
import { expect, it } from 'vitest';
import { entryWith, MAX_RANK, REGISTERS, Registers } from '../../../../src/crdt/sketches/hyperloglog.js';
import { crc64 } from '../../../../src/node/frontends/redis/dump/crc64.js';
import { registersIn, stringOf } from '../../../../src/node/frontends/redis/dump/hyperloglog-string.js';
import { scoreOf } from '../../../../src/node/frontends/redis/dump/payload-reader.js';
import { contentIn, payloadOf } from '../../../../src/node/frontends/redis/dump/payload.js';
import type { StreamContent } from '../../../../src/node/frontends/redis/dump/stream-payload.js';
import { itAtSize } from '../../../at-size.js';
import { aNode, urlOf } from '../../nodes.js';
import { RawClient } from './raw-client.js';

/** A payload with a valid end. @param content the type and the value, in hexadecimal digits */
function payloadWith(content: string): Buffer {
  const bytes = Buffer.concat([Buffer.from(content, 'hex'), Buffer.of(8, 0)]);
  return Buffer.concat([bytes, crc64(bytes)]);
}

const unlimited = (): void => undefined;

function inBase64(text: string): Buffer {
  return Buffer.from(text, 'base64');
}

it('the checksum is that of the literature', () => {
  expect(crc64(Buffer.from('123456789')).readBigUInt64LE()).toBe(0xe9c6d914c4b8d9can);
});

const STREAM = inBase64(
  'EwEQAAAAAAAAAAEAAAAAAAAAAUBLSwAAABkAAgEBAQIBhG5hbWUFgW4CAAECAQABAAGDYW5uBAUBBQEDAQABAQGDYm9iBAYBBQEAAQEB3/8CAQGFb3Ro' +
    'ZXIGgXgCBgH/AgIAAQEBAgMBAWcBAgICAAAAAAAAAAEAAAAAAAAAAeogOKmiAQAAAQAAAAAAAAABAAAAAAAAAALqIDipogEAAAEBA2FubuogOKmi' +
    'AQAAAgAAAAAAAAABAAAAAAAAAAEAAAAAAAAAAQAAAAAAAAACCgBg5tcf4pTc3g==',
);
const LIST = ['a', '1', '-5', '70000', '-3000000000', '300', '123456789012', 'x'.repeat(70)];

it.each([
  ['a compressed text', inBase64('AMMLHgNhYmNh4A8CAWJjCgCIdL5tZ+WdKg=='), 'GET k', 'abc'.repeat(10)],
  ['a HyperLogLog', inBase64('ABtIWUxMAQAAAAAAAAAAAACARSWAeC+EQPSEQbEKAEcoBcChbbB2'), 'PFCOUNT k', 3],
  ['an integer', inBase64('AMKQ7v7/CgAodd57E+soAA=='), 'GET k', '-70000'],
  [
    'a list',
    inBase64('EgECwzRAdBh0AAAACACBYQIBAd/7AvJwEQEE9ACiL03/IAAJCcEsAvQUGpm+HCAkAwngRnjgPAABSP8KAKaNhZbsc8iN'),
    'LRANGE k 0 -1',
    LIST,
  ],
  ['a set of integers', inBase64('CxQEAAAAAwAAAAEAAAACAAAAcBEBAAoAhdXBBlsd0FU='), 'SMEMBERS k', ['1', '2', '70000']],
  ['a hash', inBase64('EBISAAAABACBZgKBdgKBbgIFAf8KAISQk59XtPPC'), 'HGETALL k', ['f', 'v', 'n', '5']],
  [
    'a sorted set',
    inBase64('ERwcAAAABgCBYQIBAYFiAoMyLjUEgWMCg2luZgT/CgBrHd7c6OLDmQ=='),
    'ZRANGE k 0 -1 WITHSCORES',
    ['a', '1', 'b', '2.5', 'c', 'inf'],
  ],
  [
    'a stream',
    STREAM,
    'XRANGE k - +',
    [
      ['1-1', ['name', 'ann', 'n', '5']],
      ['2-0', ['other', 'x']],
    ],
  ],
  ['a consumer group', STREAM, 'XPENDING k g', [2, '1-1', '1-2', [['ann', '2']]]],
  [
    'a hash of an old version',
    payloadWith('0d1b1b00000016000000040000026631040276310402663204027632ff'),
    'HGETALL k',
    ['f1', 'v1', 'f2', 'v2'],
  ],
  [
    'a sorted set of an old version',
    payloadWith('0c191900000016000000040000036f6e6505f2020374776f05f3ff'),
    'ZRANGE k 0 -1 WITHSCORES',
    ['one', '1', 'two', '2'],
  ],
  ['a list of an old version', payloadWith('0e010d0d0000000a000000010000f8ff'), 'LRANGE k 0 -1', ['7']],
])('%s is restored, and has the same content after another copy', async (_, payload, command, content) => {
  const client = await RawClient.open(urlOf(await aNode()));
  expect(await client.call('RESTORE', 'k', '0', payload)).toBe('OK');
  expect(await client.call(...command.split(' '))).toEqual(content);
  // A reply as a text would lose bytes, so that a script copies the payload.
  const copy = "redis.call('restore', KEYS[1], 5000000, redis.call('dump', KEYS[1]), 'REPLACE')";
  await client.call('EVAL', copy, '1', 'k');
  expect(await client.call(...command.split(' '))).toEqual(content);
  expect(await client.call('TTL', 'k')).toBeGreaterThan(4000);
});

it('a large HyperLogLog has the dense form of Redis, and a string that only begins like one stays a string', () => {
  const registers = new Registers();
  for (let index = 0; index < REGISTERS; index++) registers.raise(entryWith(index, 1 + (index % MAX_RANK)));
  const dense = stringOf(registers);
  // The ranks 1, 2, 3 and 4, with six bits each and the lowest bit first.
  expect(dense.toString('hex', 16, 19)).toBe('813010');
  expect(stringOf(registersIn(dense) as Registers).equals(dense)).toBe(true);
  const sparse = stringOf(new Registers());
  const tooLong = Buffer.concat([sparse, Buffer.of(0x80)]);
  for (const text of [dense.subarray(0, -1), Buffer.from(dense).fill(0xff, 16), sparse.subarray(0, -1), tooLong])
    expect(registersIn(text)).toBeUndefined();
});

it('a damaged payload is refused', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  const changed = inBase64('EBISAAAABACBZgKBdgKBbgIFAf8KAISQk59XtPPC');
  changed[9] = 0x84;
  const wrongSum = new Error('ERR DUMP payload version or checksum are wrong');
  expect(await client.call('RESTORE', 'k', '0', changed)).toEqual(wrongSum);
  const wrongContent = new Error('ERR Bad data format');
  for (const content of ['0005616263', '0d0a0a000000', '00c30205ff00', '0003616263ff', '10080000000100f1ff'])
    expect([content, await client.call('RESTORE', 'k', '0', payloadWith(content))]).toEqual([content, wrongContent]);
  expect(await client.call('EXISTS', 'k')).toBe(0);
});

itAtSize('a stream with more pending entries than a function can have arguments is serialized', () => {
  const pending = Array.from({ length: 40_000 }, (_, i) => ({ id: `${i + 1}-0`, deliveredAt: 5, deliveries: 1 }));
  const groups = [
    { name: Buffer.from('g'), after: '0-0', consumers: [{ name: Buffer.from('c'), seenAt: 5, pending }] },
  ];
  const payload = payloadOf(
    { type: 'stream', entries: [], last: '0-0', deleted: '0-0', removed: 0, groups },
    () => undefined,
  );
  expect((contentIn(payload, unlimited) as StreamContent).groups[0]?.consumers[0]?.pending.length).toBe(pending.length);
});

it('a group keeps its number of read entries when it is restored, and when it is exported and imported', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  const entriesRead = async (key: string): Promise<unknown[]> => {
    const groups = (await client.call('XINFO', 'GROUPS', key)) as unknown[][];
    return groups.map((fields) => fields[fields.indexOf('entries-read') + 1]);
  };
  await client.call('RESTORE', 'k', '0', STREAM);
  await client.call('XGROUP', 'CREATE', 'k', 'h', '0');
  await client.call('XGROUP', 'CREATE', 'k', 'i', '0');
  await client.call('XREADGROUP', 'GROUP', 'h', 'ann', 'STREAMS', 'k', '>');
  // COPY exports and imports the key.
  await client.call('COPY', 'k', 'copy');
  expect(await entriesRead('k')).toEqual([2, 3, null]);
  expect(await entriesRead('copy')).toEqual([2, 3, null]);
});

it.each(['constructor', '__proto__'])('refuses the score %s', (text) => {
  expect(() => scoreOf(text)).toThrow(RangeError);
});
