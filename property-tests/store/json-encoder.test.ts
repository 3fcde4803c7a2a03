/** Compares the encoder of JSON texts with `JSON.parse`, for valid texts and damaged ones. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { PROTO } from '../../src/base/storable.js';
import { Writer } from '../../src/base/bytes.js';
import { EncodedValue } from '../../src/base/encoded-value.js';
import { MerganserError } from '../../src/base/error.js';
import { finish } from '../../src/base/steps.js';
import { strictText, utf8 } from '../../src/base/text.js';
import { toValue } from '../../src/base/value.js';
import { parseJsonInSteps } from '../../src/base/json/json-encoder.js';
import { jsonPieces } from '../../src/base/json/json-text.js';
import { BYTES, fromJson, OBJECT, toJson } from '../../src/base/json/json-value.js';
import { extent, runs } from '../runs.js';

const SPACES = ['', ' ', '\n', '\t\r '];

/** A valid JSON text with spaces at any place. Bytes, and objects that look like bytes, have a form of their own. */
function jsonTexts(): fc.Arbitrary<string> {
  const scalars = [fc.constant(null), fc.boolean(), fc.integer(), fc.double({ noNaN: true, noDefaultInfinity: true })];
  const key = fc.oneof(
    fc.constantFrom(BYTES, OBJECT),
    fc.string().filter((name) => name !== PROTO),
  );
  const values = fc
    .anything({ key, values: [...scalars, fc.string(), fc.uint8Array()], maxDepth: 4 })
    .map((value) => toJson(value));
  const spaces = fc.array(fc.constantFrom(...SPACES), { minLength: 1 });
  return fc.tuple(values, spaces).map(([value, gaps]) => {
    let count = 0;
    const gap = (): string => gaps[count++ % gaps.length] as string;
    return JSON.stringify(value).replaceAll(
      /"(?:[^"\\]|\\.)*"|[^"[\]{}:,]+|[[\]{}:,]/g,
      (token) => gap() + token + gap(),
    );
  });
}

/** The value that a function returns; undefined if it throws an error with a code, or one of `JSON.parse`. */
function resultOf(read: () => unknown): unknown {
  try {
    return read();
  } catch (error) {
    if (error instanceof MerganserError || error instanceof SyntaxError) return undefined;
    throw error;
  }
}

test('an encoded value becomes the JSON text that JSON.stringify returns', async () => {
  const long = ['é"\n🦆'.repeat(2000), new Uint8Array(10_000).map((_, i) => i), { [OBJECT]: Array(5000).fill(0.1) }];
  const examples = long.map((value): [string] => [JSON.stringify(toJson(value))]);
  await fc.assert(
    fc.property(jsonTexts(), (text) => {
      const pieces = [...jsonPieces(finish(parseJsonInSteps(utf8(text))))];
      expect(Buffer.concat(pieces).toString()).toBe(JSON.stringify(JSON.parse(text)));
    }),
    { ...runs(100), examples },
  );
});

test('pairs become the object with these fields, whatever the lengths of their texts', async () => {
  const length = fc.constantFrom(1, 170, 1023, 1024, 6143, 6144, 70_000);
  const text = fc.tuple(fc.constantFrom('a', '\0', 'é"🦆'), length).map(([part, count]) => part.repeat(count));
  const value = fc.oneof(text, fc.constantFrom(1.5, Infinity, null, new Uint8Array(2), [{ [BYTES]: 1 }]));
  const pair = fc.tuple(fc.oneof(text, fc.constantFrom(BYTES, OBJECT, '$é')), value);
  await fc.assert(
    fc.property(fc.uniqueArray(pair, { selector: ([name]) => name, maxLength: 4 }), (pairs) => {
      const writer = new Writer();
      writer.any(pairs);
      const pieces = [...jsonPieces(new EncodedValue(writer.finish()), /* isMap */ true)];
      expect(pieces.map(strictText).join('') === JSON.stringify(toJson(Object.fromEntries(pairs)))).toBe(true);
    }),
    { ...runs(60), examples: [[[[BYTES, 1]]], [[]]] },
  );
});

test('a text of digits and signs is the number that JSON.parse returns, or is refused as there', async () => {
  const number = fc.stringMatching(/^-?\d{0,9}\.?\d{0,9}(?:[eE.-]\d?)?$/).filter((text) => !/\d{16}/.test(text));
  await fc.assert(
    fc.property(number, (text) => {
      expect(resultOf(() => finish(parseJsonInSteps(utf8(text))).decode())).toBe(resultOf(() => JSON.parse(text)));
    }),
    { ...runs(1000), examples: [['-0'], ['-0.0'], ['00'], ['0.1234567890123'], ['0.12345678901234'], ['1.2.3']] },
  );
});

test('a JSON text is encoded as the value that JSON.parse returns', async () => {
  await fc.assert(
    fc.property(jsonTexts(), (text) => {
      expect(finish(parseJsonInSteps(utf8(text))).decode()).toEqual(fromJson(JSON.parse(text)));
    }),
    runs(100),
  );
});

test('a damaged JSON text is refused if JSON.parse refuses it', async () => {
  const marks = [...Array.from('[]{}",:0-.e+\\ntu'), '"a":', '\u0001'];
  const damage = fc.tuple(fc.nat(), fc.nat(3), fc.constantFrom('', ...marks));
  await fc.assert(
    fc.property(jsonTexts(), damage, (text, [place, removed, added]) => {
      const at = place % (text.length + 1);
      const damaged = text.slice(0, at) + added + text.slice(at + removed);
      // `JSON.parse` rounds long integers, which the encoder refuses.
      fc.pre(!/\d{16}/.test(damaged));
      const expected = resultOf(() => toValue(fromJson(JSON.parse(damaged))));
      expect(resultOf(() => finish(parseJsonInSteps(utf8(damaged))).decode())).toEqual(expected);
    }),
    runs(extent(500, 3000)),
  );
});

test.each([
  ['["é🦆", x]', 'unexpected "x]" at position 8'],
  [`[1 ${'中'.repeat(19)}🦆🦆]`, `unexpected "${'中'.repeat(19)}\\ud83e" at position 3`],
  ['["é", "\\ud800"]', 'the text at position 6 must not contain a lone surrogate'],
  ['{"\\u005f_proto__": 1}', 'a field called __proto__ cannot be stored'],
  ['{"a": 1, "__proto__": 1}', 'a field called __proto__ cannot be stored'],
])('%s is refused, and positions count characters', (text, message) => {
  expect(() => finish(parseJsonInSteps(utf8(text)))).toThrow(message);
});
