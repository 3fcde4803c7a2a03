import { array, assert, constantFrom, oneof, property, uint8Array } from 'fast-check';
import { expect, it } from 'vitest';
import { checkKey } from '../../../../src/base/key.js';
import { bytesOfName, nameOf } from '../../../../src/node/frontends/redis/keys/names.js';
import { runs } from '../../../../property-tests/runs.js';

const nameOfBytes = (bytes: Uint8Array): string => nameOf(Buffer.from(bytes), 0, bytes.length);

it('a key in UTF-8 has the same name in the store', () => {
  for (const key of ['cart:7', 'é', '鴨', '🦆', '\ufeffa']) expect(nameOfBytes(Buffer.from(key))).toBe(key);
});

it('bytes that are no text become characters of a private range', () => {
  expect(nameOfBytes(Uint8Array.of(97, 255))).toBe('a\u{10feff}');
  expect(nameOfBytes(Uint8Array.of(0, 97))).toBe('\u{10fe00}a');
  expect(nameOfBytes(new Uint8Array())).toBe('\u{10ff00}');
});

it('every key is a valid name in the store, and has its bytes back', async () => {
  const special = constantFrom('__proto__', '\u{10feff}', '\u{10ff00}', '\0', 'a').map((text) => Buffer.from(text));
  const bytes = oneof(uint8Array({ maxLength: 12 }), special);
  await assert(
    property(array(bytes, { maxLength: 4 }), (parts) => {
      const key = Buffer.concat(parts);
      const name = checkKey(nameOfBytes(key));
      expect(Buffer.from(bytesOfName(name) as string)).toEqual(key);
    }),
    runs(100),
  );
});
