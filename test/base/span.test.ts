import { expect, it } from 'vitest';
import { copyShort, isAsciiSpan, viewOf } from '../../src/base/span.js';
import { NameBuffer } from '../../src/store/replica/cells/name-buffer.js';

it('reading by words equals reading by bytes, at every length and position', () => {
  const bytes = Buffer.from('abcdefgéhijklmno');
  const names = new NameBuffer();
  const encoded = (length: number) => [names.hash, ...names.words.subarray(0, Math.ceil(length / 4))];
  for (let start = 0; start <= bytes.length; start++)
    for (let end = start; end <= bytes.length; end++) {
      const span = { bytes, start, end, view: viewOf(bytes) };
      const part = bytes.subarray(start, end);
      const isAscii = part.every((byte) => byte < 128);
      const copy = new Uint8Array(part.length + 2);
      expect([copyShort(span, viewOf(copy), 1), isAsciiSpan(span), ...copy]).toEqual([isAscii, isAscii, 0, ...part, 0]);
      for (const parent of [0, 7])
        expect(encoded(names.encodeSpan(span, parent))).toEqual(encoded(names.encodeBytes(part, parent)));
    }
});
