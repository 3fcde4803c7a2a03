/** Code that handles four bytes at a time agrees with the obvious code, at every length and alignment. */
import { expect, it } from 'vitest';
import { Writer } from '../src/base/bytes.js';
import { EncodedValue } from '../src/base/encoded-value.js';
import { jsonPieces } from '../src/base/json/json-text.js';
import { entryWith, MAX_RANK, REGISTERS, Registers } from '../src/crdt/sketches/hyperloglog.js';
import { Glob } from '../src/node/frontends/redis/keys/glob.js';
import {
  BIT_OPERATIONS,
  combineInto,
  countOnes,
  positionOfBit,
} from '../src/node/frontends/redis/strings/bit-words.js';
import { bitAt } from '../src/node/frontends/redis/strings/bits.js';
import { Random } from '../src/testing/random.js';
import { seeds } from './runs.js';

const listOf = (length, item) => Array.from({ length }, item);

function bytesOf(random, length) {
  const [offset, usual] = [random.below(4), random.pick([0, 255])];
  return Uint8Array.from(listOf(offset + length, () => (random.chance(15) ? random.below(256) : usual))).subarray(
    offset,
  );
}

it('bits are counted, found and combined', () => {
  for (const random of seeds(1000).map((seed) => Random.seeded(seed))) {
    const bytes = bytesOf(random, 1 + random.below(random.pick([30, 100])));
    const [from, to] = [random.below(8 * bytes.length + 9), random.below(8 * bytes.length)];
    const bits = listOf(Math.max(0, to + 1 - from), (_, i) => bitAt(bytes, from + i));
    expect(countOnes(bytes, from, to)).toBe(bits.filter(Boolean).length);
    for (const bit of [0, 1])
      expect(positionOfBit(bytes, bit, from, to)).toBe(bits.includes(bit) ? from + bits.indexOf(bit) : -1);
    const operation = random.pick(BIT_OPERATIONS);
    const result = operation === 'not' ? new Uint8Array(bytes.length) : bytesOf(random, bytes.length + random.below(6));
    const expected = result.map(
      (a, i, _, b = bytes[i] ?? 0) => ({ and: a & b, or: a | b, xor: a ^ b, not: ~b })[operation],
    );
    combineInto(result, bytes, operation);
    expect(result).toEqual(expected);
  }
});

it('long strings are combined across the ends of their pieces', () => {
  const random = Random.seeded(1);
  const [result, source] = [bytesOf(random, 20_010), bytesOf(random, 20_001)];
  const expected = result.map((a, i) => a ^ (source[i] ?? 0));
  combineInto(result, source, 'xor');
  expect(Buffer.compare(result, expected)).toBe(0);
});

it('a text becomes the JSON that JSON.stringify makes', () => {
  for (const random of seeds(1000).map((seed) => Random.seeded(seed))) {
    const characters = ['"', '\\', '\n', '\0', '\x1f', ' ', '!', '#', '[', ']', '\x7f', 'é', '¢', '😀'];
    const text = listOf(random.below(40), () => (random.chance(20) ? random.pick(characters) : 'a')).join('');
    const value = [text.repeat(random.chance(1) ? 3000 : 1), { [text]: 1 }];
    const writer = new Writer();
    writer.any(value);
    expect(Buffer.concat([...jsonPieces(new EncodedValue(writer.finish()))]).toString()).toBe(JSON.stringify(value));
  }
});

it('joined sketches have the highest rank of each register', () => {
  for (const random of seeds(18).map((seed) => Random.seeded(seed))) {
    const [a, b, expected, above] = listOf(4, () => new Registers());
    for (const registers of [a, b])
      for (let left = random.pick([50, 3000, 40_000]); left > 0; left--) {
        const entry = entryWith(random.below(REGISTERS), 1 + random.below(MAX_RANK));
        for (const each of [registers, expected]) each.raise(entry);
      }
    above.join(a);
    const raised = new Set();
    b.forEachAbove(above, (entry) => void raised.add(above.raise(entry)));
    expect(raised.has(false)).toBe(false);
    a.estimate();
    a.join(b);
    const stateOf = (one) => [one.used, one.estimate(), listOf(REGISTERS, (_, i) => one.rank(i)).join()];
    expect([stateOf(a), stateOf(above), a.join(b)]).toEqual([stateOf(expected), stateOf(expected), false]);
  }
});

it('a pattern matches whole characters, like a regular expression', () => {
  const PARTS = {
    '*': '.*',
    '?': '.',
    a: 'a',
    b: 'b',
    '😀': '😀',
    '[^a]': '[^a]',
    '\\*': '\\*',
    '\ude00': '\\u{de00}',
  };
  for (const random of seeds(3000).map((seed) => Random.seeded(seed))) {
    const parts = listOf(random.below(5), () => random.pick(['*', ...Object.keys(PARTS)]));
    const text = listOf(random.below(6), () => random.pick(['a', 'a', 'b', '*', '😀', '\ude00'])).join('');
    const expected = new RegExp(`^${parts.map((part) => PARTS[part]).join('')}$`, 'u').test(text);
    expect(new Glob(parts.join('')).matches(text), `${parts.join('')} ${text}`).toBe(expected);
  }
});
