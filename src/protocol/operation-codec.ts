/**
 * The encoding of operations in messages from clients.
 *
 * An operation is `code, target, operands`. The target is the number of a (type, key) pair that the connection defined
 * earlier, so a key is sent once and then takes one or two bytes. A write with an expiry is preceded by
 * `ItemCode.expiringWrite` and the expiry.
 *
 * The code selects a method in the method table (`entryOf`). The method's `takes` selects its list of operands in
 * `SHAPES`. Each operand in that list names a `field` of `Operation`, and has functions to `check` and `write` it.
 *
 * Example: with `calls` as target 3, `increment(5)` is encoded as the code 1, the target 3 and the number 5.
 */
import type { Reader, Writer } from '../base/bytes.js';
import { MerganserError } from '../base/error.js';
import { checkTtl, type ExpiryOptions } from '../base/expiry-time.js';
import { hasFlag, withFlag, withoutFlag } from '../base/flagged-number.js';
import { entryOf, isShare, isWrite, ItemCode } from './methods.js';
import { decodeOperands } from './operand-reader.js';
import { blankOperation, type Operand, type Operation, SHAPES } from './operands.js';

/** Returns an operation with the caller's arguments, which are validated and copied. Errors: those of the operands. */
export function operationOf(code: number, given: readonly unknown[]): Operation {
  const { takes = 'none', operandNames, defaultOperand } = entryOf(code).method;
  const operands = SHAPES[takes];
  const operation = blankOperation();
  operation.code = code;
  // The last validated operand. If a map field has an invalid value, `check` takes the field's name from here.
  let previous: unknown;
  for (let i = 0; i < operands.length; i += 1) {
    const { field, label, check } = operands[i] as Operand;
    const isLast = i === operands.length - 1;
    const operand = given[i] === undefined && isLast ? defaultOperand : given[i];
    previous = check(operand, operandNames?.[i] ?? label, previous);
    operation[field] = previous as never;
  }
  return operation;
}

/** Encodes a write, with its expiry if it has one. */
export function encodeWrite(writer: Writer, operation: Operation): void {
  if (operation.expiry !== undefined) writeExpiry(writer, operation.expiry);
  writer.byte(operation.code);
  encodeOperands(writer, operation);
}

/**
 * Reads the rest of a write whose first byte was `code`. Mirrors `encodeWrite`. Errors: MALFORMED_MESSAGE, also if a
 * write to a gauge or presence (a share) has an expiry.
 */
export function decodeWrite(reader: Reader, code: number, operation: Operation): void {
  if (code !== ItemCode.expiringWrite) {
    operation.code = code;
    return decodeOperands(reader, operation);
  }
  const expiry = readExpiry(reader);
  operation.code = reader.byte();
  if (!isWrite(operation.code) || isShare(operation.code))
    throw new MerganserError('MALFORMED_MESSAGE', `operation ${operation.code} cannot have an expiry`);
  decodeOperands(reader, operation);
  operation.expiry = expiry;
}

/** The longest time that fits into a safe integer together with a flag bit. Longer times are sent as NEVER_EXPIRES. */
const LONGEST_EXPIRY_MS: number = 2 ** 52 - 1;

/** The encoding of an infinite time. */
const NEVER_EXPIRES = 0;

/** Writes the expiry prefix. The lowest bit of its number is 1 for an absolute `expireAt`, and 0 for a `ttl`. */
function writeExpiry(writer: Writer, { ttl, expireAt }: ExpiryOptions): void {
  const ms = Math.ceil(typeof ttl === 'string' ? checkTtl(ttl) : (ttl ?? expireAt ?? 0));
  writer.byte(ItemCode.expiringWrite);
  writer.uint(ms > LONGEST_EXPIRY_MS ? NEVER_EXPIRES : withFlag(ms, ttl === undefined));
}

function readExpiry(reader: Reader): ExpiryOptions {
  const encoded = reader.uint();
  if (encoded === NEVER_EXPIRES) return { ttl: Number.POSITIVE_INFINITY };
  const ms = withoutFlag(encoded);
  return hasFlag(encoded) ? { expireAt: ms } : { ttl: ms };
}

/** Writes the number of the target and the operands. The caller has written the code. */
export function encodeOperands(writer: Writer, operation: Operation): void {
  writer.uint(operation.targetNumber);
  for (const { field, write } of SHAPES[entryOf(operation.code).method.takes ?? 'none'])
    write(writer, operation[field]);
}
