import { expect, it } from 'vitest';
import { Reader, Writer } from '../../src/base/bytes.js';
import { fieldsOf, itemsOf, openValue, readEncoded, skipEncoded } from '../../src/base/encoded-items.js';
import { EncodedValue } from '../../src/base/encoded-value.js';

function encoded(value: unknown): Uint8Array {
  const w = new Writer();
  w.any(value);
  return w.finish();
}

function nested(depth: number): unknown {
  let value: unknown = [];
  for (let i = 0; i < depth; i++) value = [value];
  return value;
}

const VALUES: readonly unknown[] = [
  null,
  true,
  false,
  0,
  -64,
  2 ** 31,
  0.5,
  -1e300,
  '',
  'é€😀',
  'x'.repeat(5000),
  new Uint8Array(300),
  [],
  {},
  [1, [{ a: { '': 'b' } }, null], 'c'],
  nested(64),
];

it('a value is skipped to its end, and refused at each earlier one', () => {
  for (const value of VALUES) {
    const bytes = encoded(value);
    const r = new Reader(Uint8Array.of(...bytes, 7));
    expect([skipEncoded(r), r.position]).toEqual([true, bytes.length]);
    for (let end = 0; end < bytes.length; end++) {
      // A shorter message in the same buffer: the bytes after it do not belong to it.
      const short = new Reader(bytes.subarray(0, end));
      expect([skipEncoded(short), short.position]).toEqual([false, 0]);
    }
  }
});

it('values that must not be stored are refused', () => {
  const proto = encoded({ __prot0__: 1 });
  proto[proto.indexOf('0'.charCodeAt(0))] = 'o'.charCodeAt(0);
  const brokenText = encoded('é').fill(0xff, 2);
  const refused = [undefined, Number.NaN, Number.POSITIVE_INFINITY, 5n, [undefined], { a: Number.NaN }, nested(65)];
  for (const bytes of [...refused.map(encoded), proto, brokenText]) expect(skipEncoded(new Reader(bytes))).toBe(false);
});

it('a value that stays encoded can be decoded as a whole or part by part', () => {
  for (const value of VALUES) {
    const read = readEncoded(new Reader(encoded(value)));
    expect(EncodedValue.is(read) ? read.decode() : read).toEqual(value);
  }
  const list = readEncoded(new Reader(encoded([1, 'a', [2]]))) as EncodedValue;
  expect([...(itemsOf(list) ?? [])].map((item) => (EncodedValue.is(item) ? item.decode() : item))).toEqual([
    1,
    'a',
    [2],
  ]);
  const object = readEncoded(new Reader(encoded({ a: 1, b: 'c' }))) as EncodedValue;
  expect([fieldsOf(list), itemsOf(object), [...(fieldsOf(object) ?? [])]]).toEqual([
    undefined,
    undefined,
    [
      ['a', 1],
      ['b', 'c'],
    ],
  ]);
});

it('opens objects with the right names, however many it has seen before', () => {
  // `Aa` and `BB` have the same hash, and `é` has the bytes of the character codes in `Ã©`.
  const names = ['Aa', 'BB', 'é', 'Ã©', '', 'x'.repeat(40), ...Array.from({ length: 2000 }, (_, i) => `field ${i}`)];
  const object = Object.fromEntries(names.map((name, i) => [name, i]));
  for (let round = 0; round < 2; round++) expect(openValue(new EncodedValue(encoded(object)))).toEqual(object);
});
