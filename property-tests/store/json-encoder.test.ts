/** Compares the encoder of JSON texts with `JSON.parse`, for valid texts and damaged ones. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { PROTO } from '../../src/base/storable.js';
import { MerganserError } from '../../src/base/error.js';
import { finish } from '../../src/base/steps.js';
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
      const pieces = [...jsonPieces(finish(parseJsonInSteps(text)))];
      expect(Buffer.concat(pieces).toString()).toBe(JSON.stringify(JSON.parse(text)));
    }),
    { ...runs(100), examples },
  );
});

test('a JSON text is encoded as the value that JSON.parse returns', async () => {
  await fc.assert(
    fc.property(jsonTexts(), (text) => {
      expect(finish(parseJsonInSteps(text)).decode()).toEqual(fromJson(JSON.parse(text)));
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
      expect(resultOf(() => finish(parseJsonInSteps(damaged)).decode())).toEqual(expected);
    }),
    runs(extent(500, 3000)),
  );
});
