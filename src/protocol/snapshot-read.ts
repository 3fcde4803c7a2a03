/**
 * Decodes a read from a snapshot, a point-in-time view that the client has opened earlier. The bytes are the operand
 * of `Op.store.snapshotRead`. They hold the snapshot's id, the target (type, key and options), and the code and
 * operands of the read. snapshot-read-writer.ts encodes them.
 */
import { Reader } from '../base/bytes.js';
import { MerganserError } from '../base/error.js';
import { MAX_TOKEN_CHARACTERS } from '../base/limits.js';
import { type KeyTarget, readTarget } from './key-target.js';
import { isRead, Op, typeOf } from './methods.js';
import { decodeOperands } from './operand-reader.js';
import { blankOperation, type Operation } from './operands.js';

export interface SnapshotRead {
  readonly id: string;
  readonly target: KeyTarget;
  readonly operation: Operation;
}

/** The methods of the store itself that a snapshot supports, besides the reads of all data types. */
export const STORE_READS: readonly number[] = [Op.store.keys, Op.store.version, Op.store.ttl];

/** The methods of collections that a snapshot supports. */
export const COLLECTION_READS: readonly number[] = [Op.store.find, Op.store.findUnique, Op.store.count, Op.store.ids];

/** Errors: MALFORMED_MESSAGE, UNKNOWN_TYPE. */
export function readSnapshotRead(bytes: Uint8Array): SnapshotRead {
  const reader = new Reader(bytes);
  const id = reader.string(MAX_TOKEN_CHARACTERS);
  const target = readTarget(reader);
  const operation = { ...blankOperation(), code: reader.byte() };
  const { code } = operation;
  const isSupported =
    isRead(code) && (typeOf(code) === target.type || STORE_READS.includes(code) || COLLECTION_READS.includes(code));
  if (!isSupported)
    throw new MerganserError('MALFORMED_MESSAGE', `a snapshot has no operation ${code} for a ${target.type}`);
  decodeOperands(reader, operation);
  return { id, target, operation };
}
