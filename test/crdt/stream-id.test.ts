import { expect, it } from 'vitest';
import { decodeSpan, spanOf, viewOf } from '../../src/base/span.js';
import { idBytesOf, LAST_ID, newSortKey, sortKeyOf } from '../../src/crdt/containers/stream-id.js';

it.each([
  ['0-0', '1700000000000-70'],
  ['1699999999999-18446744073709551615', '1700000000000-70'],
  ['1700000000000-99999929', '1700000000000-100000000'],
  ['1700000000001-9007199199999928', '1700000000001-9007199199999999'],
  ['1700000000001-9007199254740922', '1700000000001-9007199254740993'],
  ['9007199254740993-0', '9007199254740993-71'],
  ['1700000000000-18446744073709551615', '1700000000001-0'],
  [LAST_ID, undefined],
])('the new identifier after %s is %s', (last, expected) => {
  const span = spanOf(sortKeyOf(last));
  for (const view of [undefined, viewOf(span.bytes)]) {
    const key = newSortKey({ ...span, view }, 1_700_000_000_000, 70);
    expect(key && decodeSpan(key)).toBe(expected && sortKeyOf(expected));
    expect(key && decodeSpan(idBytesOf(key))).toBe(expected);
  }
});

it('writes every group of four digits', () => {
  const marks = Array.from({ length: 10_000 }, (_, n) => n * 10_001);
  const written = marks.map((mark) => decodeSpan(newSortKey(spanOf(sortKeyOf('0-0')), 1, mark)!));
  expect(written).toEqual(marks.map((mark) => sortKeyOf(`1-${mark}`)));
});
