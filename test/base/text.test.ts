import { isUtf8 as isUtf8InNode } from 'node:buffer';
import { expect, it } from 'vitest';
import { isUtf8 } from '../../src/base/is-utf8.js';

it('isUtf8 agrees with Node.js at the bounds of each kind of byte, and ignores bytes outside its range', () => {
  const seconds = [0x7f, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbf, 0xc0];
  const leads = [0x7f, 0x80, 0xc1, 0xc2, 0xdf, 0xe0, 0xe1, 0xed, 0xef, 0xf0, 0xf1, 0xf4, 0xf5];
  const rests = [[], [0x80], [0x41], [0xbf, 0x80], [0x80, 0xc0]];
  const texts = leads.flatMap((lead) => seconds.flatMap((second) => rests.map((rest) => [lead, second, ...rest])));
  const wrong = texts.filter((text) =>
    [0, 300].some((padding) => {
      const bytes = Buffer.concat([
        Buffer.of(0xff),
        Buffer.alloc(31),
        Buffer.from(text),
        Buffer.alloc(padding),
        Buffer.of(0x80),
      ]);
      return isUtf8(bytes, 1, bytes.length - 1) !== isUtf8InNode(bytes.subarray(1, -1));
    }),
  );
  expect(wrong).toEqual([]);
});

it('isUtf8 agrees with Node.js where it cuts a long text into pieces', () => {
  const middles = [Buffer.from('😀é€'), Buffer.from('😀').subarray(0, 3), Buffer.of(0xf0, 0x9f, 0x98, 0x80, 0x80)];
  for (const middle of middles)
    for (let before = 99_990; before <= 100_001; before++) {
      const bytes = Buffer.concat([Buffer.alloc(before), middle, Buffer.alloc(9)]);
      expect(isUtf8(bytes), `${before}`).toBe(isUtf8InNode(bytes));
    }
});
