/**
 * Removes deleted content from the stored updates of a Yjs document. Exports use this as a fallback if Yjs itself fails
 * on the document, so the updates are parsed here without Yjs.
 *
 * Deleted letters become spaces, and deleted values null. Each operation keeps its place and its length, so all updates
 * together still give the same document.
 *
 * It finds only the deletions that an update lists, and not content that a concurrent edit has made invisible.
 *
 * In the terms of Yjs, a *client* is one editor, and a *clock* the position of a letter or value among all that this
 * client has written. An update lists operations by client, and then the deleted ranges of clocks (doc-update.ts).
 * Cost: two scans of the updates, and the memory of their deleted ranges.
 */
import * as decoding from 'lib0/decoding';
import * as encoding from 'lib0/encoding';
import { ANY_NULL } from '../../base/bytes.js';
import { ITEMS_PER_STEP, sortInSteps, type Steps } from '../../base/steps.js';
import { fromUtf8, utf8 } from '../../base/text.js';
import { scanInSteps } from './doc-checks.js';
import { addRange, disjoint } from './doc-encoder.js';
import type { Range } from './doc-update-writer.js';
import { UpdateReader } from './doc-flaws.js';
import { asDeleted, openSequence, type Position, type Sequence, skipOperation, skipPiece } from './doc-operations.js';

/** Bytes of memory needed per byte of input in the worst case, in which the updates consist only of deleted ranges. */
const MEMORY_FACTOR = 50;

/**
 * Returns copies of the updates in which the deleted content is blanked.
 * @param checkRoom called in each step with the worst-case memory of the whole work; may throw to abort it
 */
export function* blankDeleted(updates: readonly Uint8Array[], checkRoom: (bytes: number) => void): Steps<Uint8Array[]> {
  const bytes = MEMORY_FACTOR * updates.reduce((sum, { length }) => sum + length, 0);
  const blanked: Uint8Array[] = [];
  function* blankAll(): Steps<void> {
    const deletions = yield* deletionsIn(updates);
    for (const update of updates) blanked.push(yield* blankUpdate(update, deletions));
  }
  for (const step of blankAll()) {
    checkRoom(bytes);
    yield step;
  }
  return blanked;
}

/** Client → its deleted ranges, ascending and disjoint. */
function* deletionsIn(updates: readonly Uint8Array[]): Steps<Map<number, Range[]>> {
  const deletions = new Map<number, Range[]>();
  for (const update of updates) {
    yield* scanInSteps(
      update,
      /* onOperations */ () => undefined,
      (client, clock, end) => addRange(deletions, client, clock, end),
    );
    yield;
  }
  for (const [client, ranges] of deletions) {
    deletions.set(client, yield* disjoint(yield* sortInSteps(ranges, (a, b) => a.clock - b.clock)));
    yield;
  }
  return deletions;
}

/**
 * Copies one update operation by operation, and blanks the content that `deletions` covers. The layout is:
 *
 *   update = number of clients, (number of operations, client, first clock, operation…)…, deleted ranges
 */
function* blankUpdate(update: Uint8Array, deletions: ReadonlyMap<number, readonly Range[]>): Steps<Uint8Array> {
  const reader = new UpdateReader(update);
  const out = encoding.createEncoder();
  const copyNumber = (): number => {
    const number = decoding.readVarUint(reader);
    encoding.writeVarUint(out, number);
    return number;
  };
  for (let clients = copyNumber(); clients > 0; clients--) {
    const count = copyNumber();
    const position = { client: copyNumber(), clock: copyNumber() };
    const deleted = deletions.get(position.client) ?? [];
    for (let i = 0; i < count; i++) {
      if (i % ITEMS_PER_STEP === 0) yield;
      const start = reader.pos;
      const first = { ...position };
      // A sequence (a text or an array of values) can be partly deleted, so it is blanked piece by piece.
      const sequence = openSequence(reader, position);
      if (sequence !== undefined) {
        // Copy the operation's header unchanged. The reader now stands at the content.
        encoding.writeUint8Array(out, sequence.head);
        yield* (sequence.isText ? blankText : blankValues)({ reader, out, position, deleted }, sequence);
        continue;
      }
      // Any other operation loses its content only if it is deleted entirely. Skipping it advances `position`, so the
      // operation spans the clocks from `first` to `position`.
      skipOperation(reader, position);
      const operation = update.subarray(start, reader.pos);
      const range = rangeAtOrAfter(deleted, first.clock);
      const isDeleted = range.clock <= first.clock && position.clock <= range.end;
      encoding.writeUint8Array(out, isDeleted ? asDeleted(operation, first, position.clock - first.clock) : operation);
    }
  }
  // The rest of the update is its list of deleted ranges, which stays unchanged.
  encoding.writeUint8Array(out, update.subarray(reader.pos));
  return encoding.toUint8Array(out);
}

/** The state while the operations of one client are copied. */
interface Copying {
  readonly reader: UpdateReader;
  readonly out: encoding.Encoder;
  /** The clock of the next letter or value. `blankText` and `blankValues` advance it. */
  readonly position: Position;
  readonly deleted: readonly Range[];
}

/** Copies the text at the reader's position, with spaces in place of deleted letters. */
function* blankText({ reader, out, position, deleted }: Copying, { left: textBytes }: Sequence): Steps<void> {
  const start = reader.pos;
  reader.pos += textBytes;
  const text = fromUtf8(reader.arr, start, reader.pos);
  const parts: string[] = [];
  // Each iteration handles one run of letters that are all deleted or all kept.
  for (let at = 0; at < text.length;) {
    const range = rangeAtOrAfter(deleted, position.clock + at);
    const isDeleted = range.clock <= position.clock + at;
    const end = Math.min(text.length, (isDeleted ? range.end : range.clock) - position.clock);
    parts.push(isDeleted ? ' '.repeat(end - at) : text.slice(at, end));
    if (parts.length % ITEMS_PER_STEP === 0) yield;
    at = end;
  }
  position.clock += text.length;
  encoding.writeVarUint8Array(out, utf8(parts.join('')));
}

/** Copies the array at the reader's position, with null in place of deleted values. */
function* blankValues({ reader, out, position, deleted }: Copying, sequence: Sequence): Steps<void> {
  // `sequence.left` is the number of unread values, which at this point is the length of the array.
  encoding.writeVarUint(out, sequence.left);
  for (; sequence.left > 0; position.clock++) {
    if (sequence.left % ITEMS_PER_STEP === 0) yield;
    const start = reader.pos;
    // `skipPiece` skips whole values, so a limit of one byte skips exactly one. It also decrements `sequence.left`.
    skipPiece(reader, sequence, start + 1);
    const isDeleted = rangeAtOrAfter(deleted, position.clock).clock <= position.clock;
    if (isDeleted) encoding.writeUint8(out, ANY_NULL);
    else encoding.writeUint8Array(out, reader.arr.subarray(start, reader.pos));
  }
}

/** The range that contains the clock, or else the next range. After the last range, returns one at Infinity. */
function rangeAtOrAfter(ranges: readonly Range[], clock: number): Range {
  let [low, high] = [0, ranges.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((ranges[middle] as Range).end <= clock) low = middle + 1;
    else high = middle;
  }
  return ranges[low] ?? { clock: Infinity, end: Infinity };
}
