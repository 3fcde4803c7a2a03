/**
 * The encoding of a client's transaction: its conditions, followed by its writes. The whole transaction travels as the
 * argument of one operation (`Op.store.transaction`), so it has one sequence number and one answer, and is never split.
 *
 *   transaction = number of conditions, (key, version)…, (target, write, [OUTER])…
 *
 * A condition names the version that a key must still have. A *target* is the key of a write, with its data type and
 * the options of its handle.
 */
import { Reader, Writer } from '../base/bytes.js';
import { MerganserError } from '../base/error.js';
import { IN_PAGE } from '../base/in-page.js';
import { MAX_CLIENT_MESSAGE_BYTES, MAX_TRANSACTION_WRITES } from '../base/limits.js';
import { ITEMS_PER_STEP, type Steps } from '../base/steps.js';
import type { VersionCondition } from '../base/transaction-conditions.js';
import { type KeyTarget, readTarget, writeTarget } from './key-target.js';
import { isLeaseWrite, isShare, isWrite, Op, typeOf } from './methods.js';
import { decodeWrite, encodeWrite } from './operation-codec.js';
import { blankOperation, type Operation } from './operands.js';

/**
 * Marks a write that a handle from outside has added. The id of the transaction does not refer to its key, unless all
 * writes are marked. If such writes miss their keys, the result of the transaction lists their indexes.
 *
 * No type has this tag, so a node before 0.7 refuses the whole transaction with UNKNOWN_TYPE.
 */
const OUTER = 63;

/** Reading pauses after this many bytes, even if they contain only a few large writes. */
const STEP_BYTES = 16 << 10;
/** Only limits the memory for decoding. The store enforces a lower limit later, with an error that names it. */
const MAX_CONDITIONS = 100_000;

export interface TransactionWrite {
  readonly target: KeyTarget;
  readonly operation: Operation;
  readonly isOuter?: boolean;
}

export interface Transaction {
  readonly conditions: readonly VersionCondition[];
  readonly writes: readonly TransactionWrite[];
}

/**
 * Throws BAD_ARGUMENT for too many writes, and for an operation that cannot be part of a transaction:
 * - a read, or a nested transaction;
 * - `take`, because a transaction cannot return its result;
 * - a *share* (a write to a gauge or presence), because it belongs to the session and not to the store;
 * - a change of a doc (shared text), because it is merged in several steps.
 * @param count the number of writes, including this one
 */
export function checkWrite(code: number, count: number): void {
  if (count > MAX_TRANSACTION_WRITES) refuse(`a transaction has at most ${MAX_TRANSACTION_WRITES} writes`);
  if (!isWrite(code) || code === Op.store.transaction) refuse('a transaction contains writes only');
  if (code === Op.store.take || code === Op.counter.take) refuse('take cannot be part of a transaction');
  if (isLeaseWrite(code)) refuse('a lease cannot be part of a transaction');
  if (isShare(code) || typeOf(code) === 'doc') refuse(`a ${typeOf(code) ?? 'share'} cannot be part of a transaction`);
}

/** Whether `checkWrite` accepts this kind of write. */
export function fitsTransaction({ type }: KeyTarget, code: number): boolean {
  const isExcluded = [Op.store.transaction, Op.store.take, Op.counter.take].includes(code);
  return !(isExcluded || isLeaseWrite(code) || isShare(code) || type === 'doc');
}

/** Whether the answer to a write shows that its key or document was missing. */
export function reportsExistence(code: number): boolean {
  return code === Op.store.delete || code === Op.store.updateDocument;
}

function refuse(reason: string): never {
  throw new MerganserError('BAD_ARGUMENT', reason);
}

/** Encodes a transaction write by write. */
export class TransactionWriter {
  readonly #writer = new Writer();
  #count = 0;

  constructor(conditions: readonly VersionCondition[]) {
    this.#writer.uint(conditions.length);
    for (const [key, version] of conditions) {
      this.#writer.string(key);
      this.#writer.string(version);
    }
  }

  /** Errors: BAD_ARGUMENT if the operation cannot be part of a transaction, or if there are too many. */
  add(target: KeyTarget, operation: Operation, isOuter?: boolean): void {
    // The browser build omits the check to stay small. The node repeats it in `readTransaction`.
    if (!IN_PAGE) checkWrite(operation.code, ++this.#count);
    writeTarget(this.#writer, target);
    encodeWrite(this.#writer, operation);
    if (isOuter) this.#writer.byte(OUTER);
  }

  finish(): Uint8Array {
    return this.#writer.finish();
  }
}

/**
 * Decodes a transaction. Yields regularly, so that a large transaction does not block the node. Errors: BAD_ARGUMENT,
 * MALFORMED_MESSAGE, UNKNOWN_TYPE.
 */
export function* readTransaction(bytes: Uint8Array): Steps<Transaction> {
  const reader = new Reader(bytes);
  const conditions = readConditions(reader);
  const writes: TransactionWrite[] = [];
  let pausedAt = 0;
  while (!reader.done) {
    const target = readTarget(reader);
    const operation = blankOperation();
    decodeWrite(reader, reader.byte(), operation);
    checkWrite(operation.code, writes.length + 1);
    const isOuter = bytes[reader.position] === OUTER;
    if (isOuter) reader.byte();
    writes.push({ target, operation, ...(isOuter && { isOuter }) });
    if (writes.length % ITEMS_PER_STEP === 0 || reader.position - pausedAt >= STEP_BYTES) {
      pausedAt = reader.position;
      yield;
    }
  }
  return { conditions, writes };
}

function readConditions(reader: Reader): VersionCondition[] {
  const count = reader.uint();
  if (count === 0) return [];
  if (count > MAX_CONDITIONS)
    throw new MerganserError('BAD_ARGUMENT', `a transaction has ${count} conditions; name fewer keys in "if"`);
  return Array.from({ length: count }, () => {
    const key = reader.string(MAX_CLIENT_MESSAGE_BYTES);
    const version = reader.string(MAX_CLIENT_MESSAGE_BYTES);
    return [key, version];
  });
}
