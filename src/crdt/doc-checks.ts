/**
 * Validates Yjs updates and state vectors before they are stored or used (doc.ts). Yjs decodes some updates that it
 * later cannot merge or pass on. Such an update would reach every replica, so it must be refused when it arrives.
 *
 * In the terms of Yjs, a *client* is one editor, a *struct* one operation, and a *clock* the position of an operation
 * among those of its client. `ds` is the set of deleted ranges.
 */
import * as decoding from 'lib0/decoding';
import * as Y from 'yjs';
import { isBytes } from '../base/byte-array.js';
import { MerganserError } from '../base/error.js';
import { finish, type Steps } from '../base/steps.js';
import { notAStateVector } from './doc-encoder.js';
import { isGap, skipOperation } from './doc-operations.js';
import { decodeAtOnce, type DecodedUpdate, decodeInSteps, type Reserve, type UpdateChecks } from './doc-update.js';

/** Bytes that a scan reads in one step. */
export const SCANNED_PER_STEP: number = 4096;

/** Empty deletions are refused: Yjs accepts them, but throws when it passes them on. */
const CHECKS: UpdateChecks = { operation: checkOperation, deletion: checkRange };

/** Decodes an update that every replica can merge and apply. Errors: BAD_VALUE. */
export function decodeUpdate(bytes: Uint8Array): DecodedUpdate {
  try {
    return decodeAtOnce(bytes, CHECKS);
  } catch (error) {
    throw notAnUpdate(error);
  }
}

/** Like `decodeUpdate`, with pauses. Errors: also those of `reserve`. */
export function* decodeUpdateInSteps(bytes: Uint8Array, reserve?: Reserve): Steps<DecodedUpdate> {
  try {
    return yield* decodeInSteps(bytes, CHECKS, reserve);
  } catch (error) {
    throw notAnUpdate(error);
  }
}

/** Receives the clocks of a client from `start` to `end` (exclusive). */
export type OnRange = (client: number, start: number, end: number) => void;

/**
 * Checks an update like `decodeUpdate`, but much faster, and reports the ranges of its operations and of its deletions.
 * It can report a range twice. Errors: BAD_VALUE.
 */
export function scanUpdate(bytes: Uint8Array, onOperations: OnRange, onDeletion: OnRange): void {
  finish(scanInSteps(bytes, onOperations, onDeletion));
}

/** Like `scanUpdate`, with pauses. */
export function* scanInSteps(bytes: Uint8Array, onOperations: OnRange, onDeletion: OnRange): Steps<void> {
  try {
    const reader = decoding.createDecoder(bytes);
    yield* scanOperations(reader, onOperations);
    yield* scanDeletions(reader, onDeletion);
  } catch {
    // The scan refuses some oddities that Yjs accepts, and that may be stored already. So Yjs decides.
    const { structs, ds } = decodeUpdate(bytes);
    for (const struct of structs)
      if (!(struct instanceof Y.Skip)) onOperations(struct.id.client, struct.id.clock, struct.id.clock + struct.length);
    for (const [client, ranges] of ds.clients)
      for (const { clock, len } of ranges) onDeletion(client, clock, clock + len);
  }
}

function* scanOperations(reader: decoding.Decoder, onOperations: OnRange): Steps<void> {
  const pace = new Pace(reader);
  for (let clients = decoding.readVarUint(reader); clients > 0; clients--) {
    const count = decoding.readVarUint(reader);
    const position = { client: decoding.readVarUint(reader), clock: decoding.readVarUint(reader) };
    for (let left = count; left > 0; left--) {
      const { clock } = position;
      const isMissing = isGap(reader);
      skipOperation(reader, position, JSON.parse);
      checkRange(clock, position.clock - clock);
      if (!isMissing) onOperations(position.client, clock, position.clock);
      if (pace.isStepOver()) yield;
    }
    if (pace.isStepOver()) yield;
  }
}

function* scanDeletions(reader: decoding.Decoder, onDeletion: OnRange): Steps<void> {
  const pace = new Pace(reader);
  for (let clients = decoding.readVarUint(reader); clients > 0; clients--) {
    const client = decoding.readVarUint(reader);
    for (let left = decoding.readVarUint(reader); left > 0; left--) {
      const clock = decoding.readVarUint(reader);
      const length = decoding.readVarUint(reader);
      checkRange(clock, length);
      onDeletion(client, clock, clock + length);
      if (pace.isStepOver()) yield;
    }
    if (pace.isStepOver()) yield;
  }
}

/** Ends a step whenever a reader has advanced by `SCANNED_PER_STEP`. */
class Pace {
  readonly #reader: decoding.Decoder;
  #start: number;

  constructor(reader: decoding.Decoder) {
    this.#reader = reader;
    this.#start = reader.pos;
  }

  isStepOver(): boolean {
    if (this.#reader.pos - this.#start < SCANNED_PER_STEP) return false;
    this.#start = this.#reader.pos;
    return true;
  }
}

function notAnUpdate(error: unknown): MerganserError {
  if (error instanceof MerganserError && error.code !== 'BAD_VALUE') return error;
  return new MerganserError('BAD_VALUE', `not an update of a Yjs document: ${(error as Error).message}`);
}

function checkOperation(struct: DecodedUpdate['structs'][number]): void {
  checkRange(struct.id.clock, struct.length);
  if (struct instanceof Y.Item) checkOrder(struct);
}

/** Errors: BAD_ARGUMENT if the bytes are not the state vector of a Yjs client. */
export function checkStateVector(bytes: Uint8Array): void {
  try {
    if (isBytes(bytes)) return void Y.decodeStateVector(bytes);
  } catch {
    // Reported below, like a value that is not a byte array.
  }
  throw notAStateVector(bytes);
}

/**
 * Checks that an operation refers only to earlier ones of the same client. Yjs assumes this without checking; for
 * operations of other clients it waits.
 */
function checkOrder({ id, origin, rightOrigin, parent }: Y.Item): void {
  for (const reference of [origin, rightOrigin, parent])
    if (reference instanceof Y.ID && reference.client === id.client && reference.clock >= id.clock)
      throw new MerganserError('BAD_VALUE', `operation ${id.clock} refers to the later operation ${reference.clock}`);
}

/** Errors: BAD_VALUE for an empty or endless range. */
function checkRange(clock: number, length: number): void {
  if (length > 0 && Number.isSafeInteger(clock + length)) return;
  throw new MerganserError('BAD_VALUE', `invalid range of ${length} operations from ${clock} on`);
}
