import { expect, it } from 'vitest';
import { Writer } from '../../src/base/bytes.js';
import { EncodedValue } from '../../src/base/encoded-value.js';
import { spanOf } from '../../src/base/span.js';
import { decodeLog, encodeLog } from '../../src/crdt/register/bit-edits.js';
import { MAX_LOGGED_EDITS, SHORT_LOG } from '../../src/crdt/register/register-bits.js';
import { register } from '../../src/crdt/register/register.js';
import { headerOf } from '../../src/crdt/register/register-writes.js';
import { setBit, writtenRanges } from '../../src/node/frontends/redis/strings/bits.js';
import { bytesOf } from '../../src/testing/models/bits.js';
import { code } from '../error-code.js';
import { EPOCH_MS, type Lab, type LabNode, pair } from '../sync/lab.js';

function bytesAt({ store }: LabNode): Uint8Array {
  return bytesOf(store.register<string | Uint8Array>('k').get() ?? '');
}

/** Writes `n` to the fields of `size` bits with these numbers, as BITFIELD does. */
function write(node: LabNode, size: number, fields: readonly number[], n: number): boolean {
  const before = bytesAt(node);
  const bytes = new Uint8Array(Math.max(before.length, Math.ceil((size * (Math.max(...fields) + 1)) / 8)));
  bytes.set(before);
  for (const field of fields)
    for (let bit = 0; bit < size; bit++) setBit(bytes, size * field + bit, (n >> (size - 1 - bit)) & 1);
  const w = new Writer();
  w.any(bytes);
  const ranges = fields.flatMap((field) => writtenRanges(size * field, size, true, n === 0));
  return node.store.byteKeys.editBits(spanOf('k'), new EncodedValue(w.finish()), ranges);
}

function loggedAt({ store: { replica } }: LabNode): number {
  const { cells, slots, self } = replica;
  const own = slots.find(cells.head(cells.findKey(register.tag, 'k')), self);
  return decodeLog(headerOf(slots, own).extension?.edits as Uint8Array).edits.length;
}

function numbers(count: number, from = 0): number[] {
  return Array.from({ length: count }, (_, i) => from + i);
}

function concurrently(lab: Lab, a: LabNode, b: LabNode, work: () => void): void {
  lab.run(2000);
  lab.cut(a, b);
  work();
  lab.link(a, b);
  lab.run(2000);
}

it('of two writes of one field the later wins as a whole', () => {
  const { lab, a, b } = pair();
  concurrently(lab, a, b, () => {
    write(b, 8, [0, 1], 0b1010);
    lab.run(10);
    write(a, 8, [0], 0b0101);
  });
  expect([a, b].map((node) => [...bytesAt(node)])).toEqual([
    [0b0101, 0b1010],
    [0b0101, 0b1010],
  ]);
});

it('a log keeps a cleared bit until all members have it, and the bit then stays clear', () => {
  const { lab, a, b } = pair();
  write(a, 1, numbers(8), 1);
  concurrently(lab, a, b, () => {
    for (const bit of [0, 1, 2]) write(a, 1, [bit], 0);
    write(b, 1, [8], 1);
    expect(loggedAt(a)).toBe(3);
  });
  concurrently(lab, a, b, () => {
    write(a, 1, [9], 1);
    write(b, 1, [1], 1);
    expect([loggedAt(a), loggedAt(b)]).toEqual([1, 1]);
  });
  for (const node of [a, b]) expect([...bytesAt(node)]).toEqual([0b01011111, 0b11000000]);
});

it('any number of set bits stay through an outage, also one that is set after it was cleared', () => {
  const { lab, a, b } = pair();
  const count = 2 * MAX_LOGGED_EDITS;
  write(a, 1, [0], 1);
  lab.run(2000);
  write(a, 1, [0], 0);
  lab.deliver();
  lab.cut(a, b);
  write(a, 1, numbers(count), 1);
  write(b, 1, numbers(count, count), 1);
  expect(loggedAt(a)).toBeLessThanOrEqual(SHORT_LOG);
  lab.link(a, b);
  lab.run(2000);
  for (const node of [a, b]) expect(bytesAt(node)).toEqual(new Uint8Array(count / 4).fill(255));
});

it('an edit beyond the limit of the log is left to the caller', () => {
  const { lab, a, b } = pair();
  concurrently(lab, a, b, () => {
    expect(write(a, 8, numbers(MAX_LOGGED_EDITS), 7)).toBe(true);
    expect(write(a, 8, [MAX_LOGGED_EDITS], 7)).toBe(false);
  });
  expect(write(a, 8, [MAX_LOGGED_EDITS], 7)).toBe(true);
});

it('the bits of an expired period do not return with a region that was away', () => {
  const { lab, a, b } = pair();
  write(a, 1, [0], 1);
  a.store.expireAt('k', EPOCH_MS + 3000);
  concurrently(lab, a, b, () => {
    write(b, 1, [1], 1);
    lab.run(2000);
    write(a, 1, [2], 1);
  });
  for (const node of [a, b]) expect([[...bytesAt(node)], node.store.ttl('k')]).toEqual([[0b00100000], Infinity]);
});

it('a damaged log is refused', () => {
  const editor = { node: 'a', incarnation: 1, first: 1, last: 1 };
  const logOf = (size: number): Uint8Array =>
    encodeLog({ latest: 20, editors: [editor], edits: [{ editor, dot: 1, time: 20, start: 0, size }] });
  expect(decodeLog(logOf(64)).edits).toHaveLength(1);
  for (const damaged of [logOf(65), logOf(1).subarray(0, -1), encodeLog({ latest: 0, editors: [], edits: [] })])
    expect(code(() => decodeLog(damaged))).toBe('MALFORMED_MESSAGE');
});
