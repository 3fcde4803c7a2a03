import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import * as full from '../../src/base/bytes.js';
import * as small from '../../src/base/small-bytes.js';
import { runs } from '../../property-tests/runs.js';

const text = fc.string({ unit: 'grapheme' });
const values = fc.anything({
  key: fc.oneof(text, fc.constant('__proto__')),
  values: [text, fc.double(), fc.float(), fc.maxSafeInteger(), fc.integer(), fc.boolean(), fc.uint8Array()],
});
const borders = fc.constantFrom(null, undefined, 0, -0, 63, 64, 2 ** 31 - 1, 2 ** 31, -(2 ** 31), '\uFEFFa');

it('the small writer and reader agree with the full ones', () => {
  fc.assert(
    fc.property(fc.oneof(values, borders), fc.maxSafeNat(), fc.maxSafeInteger(), (value, uint, int) => {
      const [expected, bytes] = [new full.Writer(), new small.Writer()].map((writer) => {
        writer.any(value);
        writer.uint(uint);
        writer.int(int);
        return writer.finish();
      }) as [Uint8Array, Uint8Array];
      expect(bytes).toEqual(expected);
      const reader = new small.Reader(bytes);
      expect([reader.any(), reader.uint()]).toEqual([value, uint]);
      expect(new full.Reader(bytes).any()).toEqual(value);
    }),
    runs(300),
  );
});

it('the small reader refuses a value that ends early', () => {
  const writer = new full.Writer();
  writer.any({ text: 'ä', numbers: [300, 0.5, 0.1], bytes: Uint8Array.of(1, 2) });
  const bytes = writer.finish();
  for (let length = 0; length < bytes.length; length++)
    expect(() => new small.Reader(bytes.subarray(0, length)).any()).toThrow('cannot be read');
});
