/**
 * Decodes Yjs updates in steps, because Yjs blocks for up to a second on an update of several megabytes. The operations
 * of an update are divided into *batches*, and a long text or array into *pieces*. Each step decodes one of them.
 *
 * Each batch is read twice. First the `skip…` functions find its end without decoding it; `skipOperation` and
 * `skipPiece` also return the memory that the decoded form will take. Then Yjs decodes exactly those bytes.
 *
 * In the terms of Yjs, a *client* is one editor, a *struct* one operation, and a *clock* the position of an operation
 * among those of its client. `ds` is the set of deleted ranges. A *flaw* is data that Yjs can decode but not reliably
 * encode again (doc-flaws.ts).
 *
 * Source: version 1 of the encoding of Yjs 13. For each client: the number of its operations, the client's number, the
 * clock of the first operation, the operations. Then the deletions.
 */
import * as decoding from 'lib0/decoding';
import * as Y from 'yjs';
import { joinBytes } from '../../base/byte-array.js';
import { CONTAINER_BYTES } from '../../base/limited-decoding.js';
import type { Steps } from '../../base/steps.js';
import { encodeNumbers } from './doc-update-writer.js';
import { UpdateReader } from './doc-flaws.js';
import { openSequence, type Position, type Sequence, skipOperation, skipPiece } from './doc-operations.js';

export type DecodedUpdate = ReturnType<typeof Y.decodeUpdate>;

/** The budget of one step. A single value cannot be divided, so it may exceed `BYTES_PER_STEP`. */
const OPERATIONS_PER_STEP = 128;
const BYTES_PER_STEP = 8192;
const DELETIONS_PER_STEP = 4096;
const CLIENTS_PER_STEP = 1024;
/** Merely skipping this many bytes counts as a whole step. Only a batch with a huge single value is that long. */
const LONG_SKIP_BYTES = 4 * BYTES_PER_STEP;
/**
 * An update up to this length is decoded in one call of Yjs. Its memory is not estimated: only its length is reserved,
 * although the decoded form can be a hundred times as large.
 */
const AT_ONCE_BYTES = 1024;

/** Measured memory of a deleted range. */
const DELETION_BYTES = 48;

/** Called with the estimated memory for a part of an update, before the part is decoded. May throw to abort. */
export type Reserve = (bytes: number) => void;

type Struct = DecodedUpdate['structs'][number];

/** Callbacks that validate each decoded operation and each deleted range. They throw to refuse the update. */
export interface UpdateChecks {
  readonly operation: (struct: Struct) => void;
  readonly deletion: (clock: number, length: number) => void;
}

/**
 * Decodes an update of Yjs, as `Y.decodeUpdate` does, but cuts a long text or array into several operations. The result
 * has no references into `bytes`. Errors: those of `checks` and `reserve`, and those of Yjs for invalid bytes;
 * BAD_VALUE for a flaw, unless `isDecodedAtOnce`.
 */
export function* decodeInSteps(
  bytes: Uint8Array,
  checks: UpdateChecks,
  reserve: Reserve = () => undefined,
): Steps<DecodedUpdate> {
  if (isDecodedAtOnce(bytes)) {
    reserve(bytes.length);
    // Copy the bytes, because the result of Yjs keeps references into its input.
    return decodeAtOnce(new Uint8Array(bytes), checks);
  }
  const reader = new UpdateReader(bytes);
  const structs: Struct[] = [];
  const add = (struct: Struct): void => {
    checks.operation(struct);
    structs.push(struct);
  };
  for (let clients = decoding.readVarUint(reader); clients > 0; clients--) {
    let remaining = decoding.readVarUint(reader);
    const position = { client: reader.client(), clock: decoding.readVarUint(reader) };
    // Yield here too, because the loop below never yields for clients without operations.
    if (clients % CLIENTS_PER_STEP === 0) yield;
    while (remaining > 0) {
      // Remember where the batch begins, because `skipBatch` advances both `reader` and `position`.
      const from = reader.pos;
      const firstPosition = { ...position };
      const count = skipBatch(reader, position, remaining, reserve);
      if (reader.pos - from > LONG_SKIP_BYTES) yield;
      if (count > 0) {
        decodeOperations(firstPosition, count, bytes.subarray(from, reader.pos)).forEach(add);
        remaining -= count;
      } else {
        // The batch is empty, because the next operation is a long text or array.
        yield* decodePieces(reader, position, reserve, add);
        remaining--;
      }
      yield;
    }
  }
  return { structs, ds: yield* decodeDeletions(reader, checks, reserve) };
}

/** Whether `decodeInSteps` passes the whole update to Yjs. It then does not look for flaws (doc-flaws.ts). */
export function isDecodedAtOnce(bytes: Uint8Array): boolean {
  return bytes.length <= AT_ONCE_BYTES;
}

/** Like `Y.decodeUpdate`. Errors: those of `checks`, and those of Yjs for invalid bytes. */
export function decodeAtOnce(bytes: Uint8Array, checks: UpdateChecks): DecodedUpdate {
  const decoded = Y.decodeUpdate(bytes);
  decoded.structs.forEach(checks.operation);
  for (const ranges of decoded.ds.clients.values()) for (const { clock, len } of ranges) checks.deletion(clock, len);
  return decoded;
}

/**
 * Finds the end of the next batch: skips as many of the `remaining` operations as one step can decode, and reserves
 * their memory. Stops before a long text or array. Returns the number of skipped operations.
 */
function skipBatch(reader: UpdateReader, position: Position, remaining: number, reserve: Reserve): number {
  const maxCount = Math.min(remaining, OPERATIONS_PER_STEP);
  const end = reader.pos + BYTES_PER_STEP;
  let count = 0;
  for (; count < maxCount && reader.pos < end && !isLongSequence(reader, position); count++)
    reserve(skipOperation(reader, position));
  return count;
}

/** Whether the next operation is a text or array that takes more than one step. */
function isLongSequence(reader: UpdateReader, position: Position): boolean {
  const start = reader.pos;
  // Undefined unless the operation is a text or an array. `sequence.left` counts its unread bytes or values.
  const sequence = openSequence(reader, position);
  // A single value or character cannot be cut.
  const isDivisible = sequence !== undefined && sequence.left > 1;
  // Skip one step's worth as a trial, and rewind. `sequence.left` then tells how much did not fit.
  if (isDivisible) skipPiece(reader, sequence, reader.pos + BYTES_PER_STEP);
  reader.pos = start;
  return isDivisible && sequence.left > 0;
}

/** Decodes a long text or array as several operations, each inserted after the one before it, as Yjs splits them. */
function* decodePieces(
  reader: UpdateReader,
  position: Position,
  reserve: Reserve,
  add: (struct: Struct) => void,
): Steps<void> {
  const sequence = openSequence(reader, position) as Sequence;
  for (let previous: Y.Item | undefined; sequence.left > 0;) {
    const [from, left] = [reader.pos, sequence.left];
    reserve(skipPiece(reader, sequence, from + BYTES_PER_STEP));
    // Encode the piece as an operation: the original flags and place (`head`), the piece's size, and its content.
    const content = [encodeNumbers(left - sequence.left), reader.arr.subarray(from, reader.pos)];
    const piece = decodeOperations(position, 1, sequence.head, ...content)[0] as Y.Item;
    // In Yjs, `origin` is the left neighbour of an insertion. The one in `head` is right only for the first piece.
    if (previous !== undefined) piece.origin = previous.lastId;
    add(piece);
    position.clock += piece.length;
    previous = piece;
    yield;
  }
}

function* decodeDeletions(reader: UpdateReader, checks: UpdateChecks, reserve: Reserve): Steps<DecodedUpdate['ds']> {
  const ds = Y.createDeleteSet();
  for (let clients = decoding.readVarUint(reader), read = 0; clients > 0; clients--) {
    const client = reader.client();
    const count = decoding.readVarUint(reader);
    if (clients % CLIENTS_PER_STEP === 0) yield;
    if (count === 0) continue;
    const ranges = ds.clients.get(client) ?? [];
    ds.clients.set(client, ranges);
    // The memory of the array `ranges`.
    reserve(CONTAINER_BYTES);
    for (let left = count; left > 0; left--) {
      const range = { clock: decoding.readVarUint(reader), len: decoding.readVarUint(reader) };
      reserve(DELETION_BYTES);
      checks.deletion(range.clock, range.len);
      ranges.push(range);
      if (++read % DELETIONS_PER_STEP === 0) yield;
    }
  }
  return ds;
}

const NO_DELETIONS = Uint8Array.of(0);

/**
 * Decodes `count` consecutive operations by wrapping them in an update with one client and no deletions. This copies
 * `bytes`, so the result has no references into them.
 */
function decodeOperations({ client, clock }: Position, count: number, ...bytes: readonly Uint8Array[]): Struct[] {
  const clientCount = 1;
  const header = encodeNumbers(clientCount, count, client, clock);
  return Y.decodeUpdate(joinBytes([header, ...bytes, NO_DELETIONS])).structs;
}
