import { hash } from 'node:crypto';
import { expect, it } from 'vitest';
import { expectChecksum, MIN_PART_BYTES } from '../../src/objects/blobs/expected-checksum.js';

const COUNT = 600;
const digestOf = (bytes: Buffer): Buffer => hash('md5', bytes, 'buffer');
const parts = Array.from({ length: COUNT }, (_, i) => Buffer.alloc(1 + (i % 7), i));
const value = `${digestOf(Buffer.concat(parts.map(digestOf))).toString('base64')}-${COUNT}`;
const size = COUNT * MIN_PART_BYTES;
// Gigabytes would take seconds, so the last part claims the bytes that the tiny ones lack.
const sizes = parts.map(({ length }, i) => (i < COUNT - 1 ? length : size - Buffer.concat(parts).length + length));

it.each([
  ['correct bytes', parts, sizes, true],
  ['a wrong byte in a late part', parts.with(511, Buffer.alloc(1)), sizes, false],
  ['a store that stops telling the sizes', parts, sizes.slice(0, 512), undefined],
  ['sizes that do not add up', parts, sizes.with(300, 99), undefined],
])('requests the sizes of hundreds of parts as their bytes arrive: %s', async (_, received, reported, result) => {
  const requested: number[] = [];
  const expected = await expectChecksum(
    { size, checksum: { algorithm: 'md5', value } },
    async (first, count) => {
      requested.push(first);
      return first > reported.length ? undefined : reported.slice(first - 1, first - 1 + count);
    },
    async () => size,
  );
  const bytes = Buffer.concat(received);
  await expected!.update(bytes.subarray(0, 100));
  expect(requested).toEqual([1]);
  for (let at = 100; at < bytes.length; at += 100) await expected!.update(bytes.subarray(at, at + 100));
  expect(await expected!.matches()).toBe(result);
  expect(requested).toEqual([1, 257, 513]);
});

it.each([
  ['is too small for so many parts', size / 2, sizes, size],
  ['does not fit the last parts', size + 2, sizes, size],
  ['does not fit the parts, and is not confirmed', size + 2, sizes, undefined],
  ['differs from that in a store which tells no parts', size + 2, undefined, size],
])('refuses an object whose size %s', async (_, received, reported, stored) => {
  const expected = await expectChecksum(
    { size: received, checksum: { algorithm: 'md5', value } },
    async (first, count) => reported?.slice(first - 1, first - 1 + count),
    async () => stored ?? Promise.reject(new Error('down')),
  );
  await expected?.update(Buffer.concat(parts));
  expect(await expected?.matches()).toBe(false);
});
