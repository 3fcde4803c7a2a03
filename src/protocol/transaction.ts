/**
 * The encoding of a client's transaction: its conditions, followed by its writes. The whole transaction travels as the
 * argument of one operation (`Op.store.transaction`), so it has one sequence number and one answer, and is never split.
 *
 *   transaction = number of conditions, (key, version)…, (target, write, [OUTER])…
 *
 * A condition names the version that a key must still have. A *target* is the key of a write, with its data type and
 * the options of its handle.
 */
import { joinBytes } from '../base/byte-array.js';
import { Reader, Writer } from '../base/bytes.js';
import { MerganserError } from '../base/error.js';
import { MAX_CLIENT_MESSAGE_BYTES, MAX_TRANSACTION_WRITES } from '../base/limits.js';
import { longWork } from '../base/long-work.js';
import { ITEMS_PER_STEP } from '../base/steps.js';
import type { VersionCondition } from '../base/transaction-conditions.js';
import { type KeyTarget, readTarget, writeTarget } from './key-target.js';
import { isLeaseWrite, isShare, isWrite, Op, typeOf } from './methods.js';
import { decodeWrite, encodeWrite } from './operation-codec.js';
import { blankOperation, type Operation } from './operands.js';

/**
 * Marks a write that a handle from outside has added. The id of the transaction does not refer to its key, unless all
 * writes are marked. If such writes miss their keys, the result of the transaction lists their indexes.
 *
 * No type has this tag.
 */
const OUTER = 63;

/** Reading pauses after this many bytes, even if they contain only a few large writes. */
const STEP_BYTES = 16 << 10;
/** Only limits the memory for decoding. The store enforces a lower limit later, with an error that names it. */
const MAX_CONDITIONS = 100_000;

export interface TransactionWrite {
  readonly target: KeyTarget;
  readonly operation: Operation;
  readonly isOuter: boolean;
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
  if (code === Op.store.requestRights) refuse('a request for rights cannot be part of a transaction');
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
    checkWrite(operation.code, ++this.#count);
    writeTarget(this.#writer, target);
    encodeWrite(this.#writer, operation);
    if (isOuter) this.#writer.byte(OUTER);
  }

  finish(): Uint8Array {
    return this.#writer.finish();
  }
}

/** Decodes a transaction part by part, so that a large one does not block the node. */
export class TransactionReader {
  readonly conditions: readonly VersionCondition[];
  /** The writes that are decoded so far. */
  readonly writes: TransactionWrite[] = [];
  readonly #reader: Reader;
  /** The start of the next write. After an error it stays there, so a further call fails in the same way. */
  #position: number;

  /** Errors: BAD_ARGUMENT, MALFORMED_MESSAGE. */
  constructor(bytes: Uint8Array) {
    this.#reader = new Reader(bytes);
    this.conditions = readConditions(this.#reader);
    this.#position = this.#reader.position;
  }

  get bytes(): Uint8Array {
    return this.#reader.source;
  }

  /** The same writes, as a transaction without conditions. */
  withoutConditions(): TransactionReader {
    const reader = new Reader(this.bytes);
    readConditions(reader);
    return new TransactionReader(joinBytes([new TransactionWriter([]).finish(), this.bytes.subarray(reader.position)]));
  }

  /** Decodes the next writes, and returns whether any are left. Errors: BAD_ARGUMENT, MALFORMED_MESSAGE, UNKNOWN_TYPE. */
  readPart(): boolean {
    const reader = this.#reader;
    const pauseAt = (reader.position = this.#position) + STEP_BYTES;
    for (let left = ITEMS_PER_STEP; !reader.done; left--) {
      if (left === 0 || reader.position >= pauseAt) return true;
      const target = readTarget(reader);
      const operation = blankOperation();
      decodeWrite(reader, reader.byte(), operation);
      checkWrite(operation.code, this.writes.length + 1);
      const isOuter = !reader.done && reader.source[reader.position] === OUTER;
      if (isOuter) reader.byte();
      this.writes.push({ target, operation, isOuter });
      this.#position = reader.position;
    }
    return false;
  }

  /** Decodes all writes that are left. Errors: as `readPart`. */
  readAll(): this {
    while (this.readPart()) longWork.noteProgress();
    return this;
  }
}

/**
 * The reader of an `Op.store.transaction`. It replaces the bytes in `operation.value`, so the check of permissions, the
 * loading of documents and the execution share one decoding. Errors: BAD_ARGUMENT, MALFORMED_MESSAGE.
 */
export function transactionOf(operation: Pick<Operation, 'value'>): TransactionReader {
  const { value } = operation;
  if (value instanceof TransactionReader) return value;
  return (operation.value = new TransactionReader((value as Uint8Array | undefined) ?? new Uint8Array()));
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
