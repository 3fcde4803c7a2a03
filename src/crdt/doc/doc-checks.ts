/**
 * Validates Yjs updates and state vectors before they are stored or used (doc.ts). Yjs decodes some updates that it
 * later cannot merge or pass on. Such an update would reach every replica, so it must be refused when it arrives.
 *
 * In the terms of Yjs, a *client* is one editor, a *struct* one operation, and a *clock* the position of an operation
 * among those of its client. A *flaw* is a part of an update that Yjs can decode but not reliably encode again, such as
 * a value that is nested too deeply (doc-flaws.ts).
 *
 * The entry points for updates:
 *
 *   function                result                   a flaw is     pauses for other work
 *   `checkUpdate`           none                     refused       no
 *   `scanInSteps`           reports clock ranges     refused       yes
 *   `repairUpdate`          the repaired bytes       replaced      no
 *   `decodeUpdate`          the decoded operations   not noticed   no
 *   `decodeUpdateInSteps`   the decoded operations   refused       yes
 *
 * The first three only *scan*: they walk over the bytes without creating Yjs objects, which is much faster. They
 * build no values either, so they can check an update whose content would not fit into the heap.
 */
import * as decoding from 'lib0/decoding';
import * as Y from 'yjs';
import { isBytes } from '../../base/byte-array.js';
import { MerganserError } from '../../base/error.js';
import { finish, type Steps } from '../../base/steps.js';
import { notAStateVector } from './doc-encoder.js';
import { FlawError, RepairingReader, UpdateReader } from './doc-flaws.js';
import { isGap, skipOperation } from './doc-operations.js';
import { checkJson } from './doc-plain-values.js';
import {
  decodeAtOnce,
  type DecodedUpdate,
  decodeInSteps,
  isDecodedAtOnce,
  type Reserve,
  type UpdateChecks,
} from './doc-update.js';

/** Bytes that a scan reads in one step. */
export const SCANNED_PER_STEP: number = 4096;

/**
 * The decoder calls these checks for each operation and deletion. Empty deletions are refused, because Yjs accepts them
 * but throws when it passes them on.
 */
const CHECKS: UpdateChecks = { operation: checkOperation, deletion: checkRange };

/** Decodes an update, without looking for flaws (doc-flaws.ts): `checkUpdate` does that. Errors: BAD_VALUE. */
export function decodeUpdate(bytes: Uint8Array): DecodedUpdate {
  try {
    return decodeAtOnce(bytes, CHECKS);
  } catch (error) {
    throw notAnUpdate(error);
  }
}

/**
 * Decodes an update, and checks that every replica can apply and forward it. Errors: BAD_VALUE.
 * @param reserve called with the estimated memory of each part before it is decoded; may throw to abort
 */
export function* decodeUpdateInSteps(bytes: Uint8Array, reserve?: Reserve): Steps<DecodedUpdate> {
  // `decodeInSteps` passes a short update straight to Yjs, which does not detect flaws. So check for them here.
  if (isDecodedAtOnce(bytes)) checkUpdate(bytes);
  try {
    return yield* decodeInSteps(bytes, CHECKS, reserve);
  } catch (error) {
    throw notAnUpdate(error);
  }
}

/** Receives the clocks of a client from `start` to `end` (exclusive). */
export type OnRange = (client: number, start: number, end: number) => void;

/** Checks an update like `decodeUpdate`, but much faster, and also refuses flaws. Errors: BAD_VALUE. */
export function checkUpdate(bytes: Uint8Array): void {
  finish(scanInSteps(bytes, ignore, ignore));
}

/**
 * Like `checkUpdate`, but replaces flaws instead of refusing them, and returns the repaired update. Used for updates
 * from peers and from disk, which were already accepted. Errors: BAD_VALUE.
 */
export function repairUpdate(bytes: Uint8Array): Uint8Array {
  const reader = new RepairingReader(bytes);
  finish(scan(reader, ignore, ignore));
  return reader.repaired();
}

/**
 * Whether a checked update is sorted by descending client id, and within each client by ascending clock. Yjs writes
 * this order, and can apply any order. But `Y.mergeUpdates` silently drops operations that are out of order.
 */
export function isInMergeOrder(bytes: Uint8Array): boolean {
  let lastClient = Number.POSITIVE_INFINITY;
  let lastEnd = 0;
  let isInOrder = true;
  const note: OnRange = (client, start, end) => {
    if (client > lastClient || (client === lastClient && start < lastEnd)) isInOrder = false;
    lastClient = client;
    lastEnd = end;
  };
  finish(scanOperations(new UpdateReader(bytes), note));
  return isInOrder;
}

function ignore(): void {}

/**
 * Like `checkUpdate`, but yields regularly, and passes the clock ranges of the operations and of the deletions to the
 * callbacks. The same range can be reported twice.
 */
export function scanInSteps(bytes: Uint8Array, onOperations: OnRange, onDeletion: OnRange): Steps<void> {
  return scan(new UpdateReader(bytes), onOperations, onDeletion);
}

function* scan(reader: UpdateReader, onOperations: OnRange, onDeletion: OnRange): Steps<void> {
  try {
    yield* scanOperations(reader, onOperations);
    yield* scanDeletions(reader, onDeletion);
  } catch (error) {
    throw notAnUpdate(error);
  }
}

/** Scans the first half of an update: the number of clients, then for each: count, id, first clock, operations. */
function* scanOperations(reader: UpdateReader, onOperations: OnRange): Steps<void> {
  const pace = new Pace(reader);
  for (let clients = decoding.readVarUint(reader); clients > 0; clients--) {
    const count = decoding.readVarUint(reader);
    const position = { client: reader.client(), clock: decoding.readVarUint(reader) };
    for (let left = count; left > 0; left--) {
      const { clock } = position;
      // A gap is a placeholder for operations that the update does not contain.
      const isMissing = isGap(reader);
      // Advances `position.clock`.
      skipOperation(reader, position, checkJson);
      checkRange(clock, position.clock - clock);
      if (!isMissing) onOperations(position.client, clock, position.clock);
      if (pace.endStepIfDue()) yield;
    }
    if (pace.endStepIfDue()) yield;
  }
}

/** Scans the second half of an update: the number of clients, then for each: id, count, pairs of clock and length. */
function* scanDeletions(reader: UpdateReader, onDeletion: OnRange): Steps<void> {
  const pace = new Pace(reader);
  for (let clients = decoding.readVarUint(reader); clients > 0; clients--) {
    const client = reader.client();
    for (let left = decoding.readVarUint(reader); left > 0; left--) {
      const clock = decoding.readVarUint(reader);
      const length = decoding.readVarUint(reader);
      checkRange(clock, length);
      onDeletion(client, clock, clock + length);
      if (pace.endStepIfDue()) yield;
    }
    if (pace.endStepIfDue()) yield;
  }
}

/** Ends a step whenever a reader has advanced by `SCANNED_PER_STEP`. */
class Pace {
  readonly #reader: UpdateReader;
  #start: number;

  constructor(reader: UpdateReader) {
    this.#reader = reader;
    this.#start = reader.pos;
  }

  /** Returns true if the caller must pause now, and then begins to count the bytes of the next step. */
  endStepIfDue(): boolean {
    if (this.#reader.pos - this.#start < SCANNED_PER_STEP) return false;
    this.#start = this.#reader.pos;
    return true;
  }
}

/** Wraps a decoding error as BAD_VALUE. Flaws pass unchanged, as do errors with other codes, such as from `reserve`. */
function notAnUpdate(error: unknown): MerganserError {
  if (error instanceof FlawError) return error;
  if (error instanceof MerganserError && error.code !== 'BAD_VALUE') return error;
  return new MerganserError('BAD_VALUE', `not an update of a Yjs document: ${(error as Error).message}`);
}

function checkOperation(struct: DecodedUpdate['structs'][number]): void {
  checkRange(struct.id.clock, struct.length);
  if (struct instanceof Y.Item) checkReferences(struct);
}

/** Errors: BAD_ARGUMENT if the bytes are not the state vector of a Yjs client: a map from client ids to clocks. */
export function checkStateVector(bytes: Uint8Array): void {
  if (!isBytes(bytes)) throw notAStateVector(bytes);
  try {
    Y.decodeStateVector(bytes);
  } catch {
    throw notAStateVector(bytes);
  }
}

/**
 * Checks that an operation does not refer to itself or to a later operation of its own client. Yjs waits for missing
 * operations of other clients, but assumes without checking that those of the same client exist.
 */
function checkReferences({ id, origin, rightOrigin, parent }: Y.Item): void {
  // An insertion refers to its left and right neighbours, or to the structure that contains it.
  for (const reference of [origin, rightOrigin, parent])
    if (reference instanceof Y.ID && reference.client === id.client && reference.clock >= id.clock)
      throw new MerganserError('BAD_VALUE', `operation ${id.clock} refers to the later operation ${reference.clock}`);
}

/** Errors: BAD_VALUE if the range is empty, or ends beyond the safe integers. */
function checkRange(clock: number, length: number): void {
  if (length > 0 && Number.isSafeInteger(clock + length)) return;
  throw new MerganserError('BAD_VALUE', `invalid range of ${length} operations from ${clock} on`);
}
