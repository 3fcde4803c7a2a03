import { expect, it } from 'vitest';
import { ANY_INTEGER, Reader, Writer } from '../../src/base/bytes.js';
import { EncodedPrimitive } from '../../src/base/encoded-primitive.js';
import { skipValue } from '../../src/base/value.js';

const LONG = 'é'.repeat(10_000);
const PRIMITIVES = ['', 'a', 'é😀', 'x'.repeat(127), 'x'.repeat(128), LONG, true, false, null];
const NUMBERS = [0, -0, 1, -1, 63, 64, -64, 8191, 8192, 2 ** 31 - 1, 1 - 2 ** 31, 2 ** 31, 0.5, 0.1, -1e300, 2 ** 53];

it('has the same value as one that is decoded', () => {
  const read = new EncodedPrimitive();
  for (const value of [...PRIMITIVES, ...NUMBERS]) {
    const w = new Writer();
    w.byte(7);
    w.any(value);
    w.string('what follows');
    const bytes = w.finish();
    expect(read.read(bytes, 1)).toBe(true);
    expect(read.value).toBe(value);
    expect(read.value).toBe(new Reader(bytes.subarray(1)).any());
  }
});

it.each([2 ** 31, 2 ** 32 + 5, -1_700_000_000_000, 2 ** 48 - 1])(
  'is %d if a client has encoded it as an integer',
  (n) => {
    const w = new Writer();
    w.byte(ANY_INTEGER);
    w.int(n);
    const bytes = w.finish();
    // Nodes store such a value as it arrives.
    skipValue(new Reader(bytes));
    const read = new EncodedPrimitive();
    read.read(bytes, 0);
    expect(read.value).toBe(n);
  },
);

it('is no object, array or bytes', () => {
  for (const value of [{ a: 1 }, [1], new Uint8Array(1)]) {
    const w = new Writer();
    w.any(value);
    expect(new EncodedPrimitive().read(w.finish(), 0)).toBe(false);
  }
});
