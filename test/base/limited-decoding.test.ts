/** Tests that a node refuses operands whose decoded form would fill the heap, wherever a message can contain them. */
import { expect, it } from 'vitest';
import { Reader, Writer } from '../../src/base/bytes.js';
import { openValue, readEncoded } from '../../src/base/encoded-items.js';
import { EncodedValue } from '../../src/base/encoded-value.js';
import { decodeLimited, readLimited } from '../../src/base/limited-decoding.js';
import { readCollectionOperand } from '../../src/protocol/collections.js';
import { readTarget, writeTarget } from '../../src/protocol/key-target.js';
import { Op } from '../../src/protocol/methods.js';
import { readOperands } from '../../src/protocol/operand-reader.js';
import { blankOperation } from '../../src/protocol/operands.js';
import { TransactionReader } from '../../src/protocol/transaction.js';

const MALFORMED = expect.objectContaining({ code: 'MALFORMED_MESSAGE' }) as Error;
const TOO_LARGE = expect.objectContaining({ code: 'VALUE_TOO_LARGE' }) as Error;

function encode(value: unknown): Uint8Array {
  const writer = new Writer();
  writer.any(value);
  return writer.finish();
}

function many(length: number, item: unknown = []): unknown[] {
  return Array.from({ length }, () => item);
}

it('decodes usual values like the reader itself', () => {
  const value = { a: [1, 2.5, 'text', null, true, { b: Uint8Array.of(1) }], long: many(5000, 0) };
  const reader = new Reader(encode(value));
  expect([readLimited(reader), reader.done]).toEqual([value, true]);
  expect(decodeLimited(new EncodedValue(encode(value)))).toEqual(value);
});

it.each([
  ['arrays', many(300)],
  ['byte arrays', many(300, new Uint8Array())],
  ['fields', Object.fromEntries(many(300).map((_, i) => [i, null]))],
  ['bytes', 'x'.repeat(5000)],
])('refuses the options of a key with too many %s', (_, option) => {
  const writer = new Writer();
  writeTarget(writer, { type: 'register', key: 'k', options: { option } });
  expect(() => readTarget(new Reader(writer.finish()))).toThrow(MALFORMED);
});

it('refuses large operands that are decoded only to be refused', () => {
  expect(() => readEncoded(new Reader(encode([...many(300), Number.NaN])))).toThrow(MALFORMED);
  const operation = { ...blankOperation(), code: Op.quantiles.quantiles };
  expect(() => readOperands(new Reader(encode(many(300))), operation)).toThrow(MALFORMED);
});

it('refuses queries with too many parts, and operands with too many items', () => {
  const read = (operand: object) => (): unknown =>
    readCollectionOperand({ ...blankOperation(), value: new EncodedValue(encode({ name: 'calls', ...operand })) });
  expect(read({ query: many(20_000) })).toThrow(TOO_LARGE);
  expect(read(Object.fromEntries(many(20).entries()))).toThrow(MALFORMED);
  expect(() => openValue(new EncodedValue(encode(many(200_001, null))))).toThrow(TOO_LARGE);
});

it('refuses a transaction with a million conditions before it reads them', () => {
  const writer = new Writer();
  writer.uint(1e6);
  expect(() => new TransactionReader(writer.finish())).toThrow(/1000000 conditions/);
});
