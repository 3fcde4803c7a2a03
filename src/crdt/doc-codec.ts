/**
 * Encodes the state of a doc, a shared Yjs document (doc-state.ts), for messages and digests. The functions implement
 * the `Crdt` interface, which passes a state as `slots` and `head`; `cellObject` returns its logs.
 *
 *   dot       the sequence number of an actor's write
 *   log       the Yjs updates of one actor. An update can combine several writes, and so has a range of dots
 *   founder   the actor that created the document. Deleting the founder's writes deletes the log (doc.ts)
 *   mark      the dot up to which an actor's writes are deleted (deletion-marks.ts)
 *
 * Layout in a message:
 *
 *   the last dot and the mark of each actor
 *   the number of logs with updates that the receiver lacks, and for each log:
 *     its actor, its founder, the number of updates, and for each update:
 *       last dot    as the distance below `top`, the sender's version vector
 *       first dot   as the distance below the last dot
 *       bytes       the Yjs update
 *
 * A part of a large doc has the same form, with some of the updates (`divide`).
 */
import type { Reader, Writer } from '../base/bytes.js';
import { MerganserError } from '../base/error.js';
import { finish, ITEMS_PER_STEP, sortInSteps, type Steps } from '../base/steps.js';
import { addObject, cellObject } from './cell-object.js';
import { readDot, writeActor, writeDot } from './chain-codec.js';
import type { StateParts, WireContext } from './crdt.js';
import { markOf, readMarks, writeMarks } from './deletion-marks.js';
import type { Slots } from './slots.js';
import type { VersionVector } from './version-vector.js';
import { repairUpdate, SCANNED_PER_STEP, scanInSteps } from './doc-checks.js';
import {
  addUpdate,
  bytesOf,
  copyState,
  type DocLogs,
  type DocState,
  founderOf,
  type UpdateRange,
} from './doc-state.js';

/** The smallest encoded sizes, with which `Reader.count` refuses a count that cannot fit into the message. */
const MIN_LOG_BYTES = 3;
const MIN_UPDATE_BYTES = 4;

/** @param since the dots that the receiver has; undefined for the whole state */
export function write(
  slots: Slots,
  head: number,
  w: Writer,
  top: VersionVector,
  since: VersionVector | undefined,
): void {
  writeMarks(slots, head, w, top);
  writeLogs(newerThan(cellObject<DocState>(slots, head) ?? new Map(), since), w, top);
}

/** A copy of the state with only the updates that a replica covering `since` can lack. */
function newerThan(logs: DocLogs, since: VersionVector | undefined): DocState {
  const newer: DocState = new Map();
  for (const [actor, log] of logs) {
    const sinceDot = since?.get(actor) ?? 0;
    const ranges = log.slice(log.findLastIndex(({ dot }) => dot <= sinceDot) + 1);
    if (ranges.length > 0) newer.set(actor, ranges);
  }
  return newer;
}

function writeLogs(logs: DocLogs, w: Writer, top: VersionVector): void {
  w.uint(logs.size);
  for (const [actor, ranges] of logs) {
    w.uint(actor);
    w.uint(founderOf(ranges));
    w.uint(ranges.length);
    for (const { from, dot, bytes } of ranges) {
      writeDot(w, actor, dot, top);
      w.uint(dot - from);
      w.bytes(bytes);
    }
  }
}

/** Divides a large doc into parts that are encoded one by one (`Crdt.divide`). A single update is never divided. */
export function divide(
  slots: Slots,
  head: number,
  since: VersionVector | undefined,
  partBytes: number,
): StateParts | undefined {
  const state = cellObject<DocState>(slots, head);
  if (state === undefined || bytesOf(state) <= partBytes) return undefined;
  const marksAtStart = new Map([...state].map(([actor, log]) => [actor, markOf(slots, head, founderOf(log))]));
  const parts = partsOf(newerThan(state, since), partBytes);
  return {
    writeNext(presentHead, w, top) {
      const { done, value: part } = parts.next();
      // Leave out the logs that were deleted since `divide` was called, which has changed their founder's mark. The
      // part carries the current marks, so the receiver would add these logs to the founder's next document.
      const remaining = [...part].filter(
        ([actor, log]) => markOf(slots, presentHead, founderOf(log)) === marksAtStart.get(actor),
      );
      writeMarks(slots, presentHead, w, top);
      writeLogs(new Map(remaining), w, top);
      return done !== true;
    },
  };
}

/**
 * Groups the updates into parts of about `partBytes`. The last part is returned instead of yielded, so that `done`
 * identifies it.
 *
 * The first part never exceeds `partBytes`, even if that leaves it empty. An ordinary frame is abandoned for a bulk
 * transfer as soon as a cell has further parts, so encoding a huge first part would be wasted.
 */
function* partsOf(logs: DocLogs, partBytes: number): Generator<DocState, DocState> {
  let part: DocState = new Map();
  let bytes = 0;
  for (const [actor, log] of logs)
    for (const range of log) {
      bytes += range.bytes.length;
      if (bytes > partBytes) {
        yield part;
        part = new Map();
        bytes = range.bytes.length;
      }
      addUpdate(part, actor, range);
    }
  return part;
}

/** Returns the first slot of the decoded state. Errors: MALFORMED_MESSAGE. */
export function read(slots: Slots, r: Reader, context: WireContext): number {
  const head = readMarks(slots, r, context);
  const state: DocState = new Map();
  for (let left = r.count(MIN_LOG_BYTES); left > 0; left--) {
    // `context.actor` translates the sender's number of an actor into the local number.
    const actor = context.actor(r.uint());
    const founder = context.actor(r.uint());
    const log: UpdateRange[] = [];
    for (let ranges = r.count(MIN_UPDATE_BYTES); ranges > 0; ranges--)
      log.push(readUpdateRange(r, actor, founder, context, log.at(-1)?.dot ?? 0));
    if (state.has(actor)) throw new MerganserError('MALFORMED_MESSAGE', 'duplicate actor in a document');
    if (log.length > 0) state.set(actor, log);
  }
  return state.size === 0 ? head : addObject(slots, head, state);
}

/** @param previousDot the last dot of the range before this one; 0 if there is none */
function readUpdateRange(
  r: Reader,
  actor: number,
  founder: number,
  context: WireContext,
  previousDot: number,
): UpdateRange {
  const dot = readDot(r, actor, context);
  const from = dot - r.uint();
  if (dot <= previousDot || from <= 0)
    throw new MerganserError('MALFORMED_MESSAGE', 'the updates of a document are out of order');
  const bytes = r.bytes(/* maximum length */ r.left);
  try {
    // Repair flaws of the Yjs update instead of refusing it, because a node has already accepted the update.
    return { from, dot, founder, bytes: repairUpdate(bytes) };
  } catch (error) {
    throw new MerganserError('MALFORMED_MESSAGE', (error as Error).message);
  }
}

/**
 * Encodes the last dot of each log, from which the version of the key is computed. It reads the logs and not the slots,
 * because replicas may or may not have dropped the slots of actors without a log.
 */
export function canonicalVersion(slots: Slots, head: number, w: Writer): void {
  const logs = [...(cellObject<DocState>(slots, head) ?? [])];
  for (const [actor, log] of logs.sort(([a], [b]) => slots.actors.compare(a, b))) {
    writeActor(slots, actor, w);
    w.uint((log.at(-1) as UpdateRange).dot);
  }
}

/**
 * Encodes the doc for a digest: which operations of each Yjs client it contains, and which are deleted. The bytes are
 * equal on all replicas with the same writes, even if the replicas have combined the updates differently.
 */
export function canonical(slots: Slots, head: number, w: Writer): void {
  finish(canonicalInSteps(slots, head, w));
}

/** Like `canonical`, but yields regularly, so that a large doc does not block the node. */
export function* canonicalInSteps(slots: Slots, head: number, w: Writer): Steps<void> {
  const state = cellObject<DocState>(slots, head);
  if (state === undefined) return;
  // Work on a copy, because the doc can change between steps.
  const logs = copyState(state);
  const [operations, deletions] = [new ClockRanges(), new ClockRanges()];
  let scanned = 0;
  for (const log of logs.values())
    for (const { bytes } of log) {
      yield* scanInSteps(bytes, operations.add, deletions.add);
      scanned += bytes.length;
      if (scanned < SCANNED_PER_STEP) continue;
      scanned = 0;
      yield;
    }
  yield* operations.write(w);
  yield* deletions.write(w);
}

/** Collects ranges of operations for each Yjs client (editor). A *clock* is the sequence number of an operation. */
class ClockRanges {
  /** For each client, range `i` covers the clocks from `starts[i]` up to, but excluding, `ends[i]`. */
  readonly #byClient = new Map<number, { readonly starts: number[]; readonly ends: number[] }>();
  /** Caches the entry of `#byClient` that `add` used last. */
  #client = -1;
  #starts: number[] = [];
  #ends: number[] = [];

  /** Adds a range, or extends the last one if the new one begins within it or at its end. */
  readonly add = (client: number, start: number, end: number): void => {
    if (client !== this.#client) {
      const ranges = this.#byClient.get(client) ?? { starts: [], ends: [] };
      this.#byClient.set(client, ranges);
      [this.#client, this.#starts, this.#ends] = [client, ranges.starts, ranges.ends];
    }
    const [starts, ends] = [this.#starts, this.#ends];
    const last = starts.length - 1;
    const touchesLast = last >= 0 && start >= (starts[last] as number) && start <= (ends[last] as number);
    if (touchesLast) ends[last] = Math.max(ends[last] as number, end);
    else {
      starts.push(start);
      ends.push(end);
    }
  };

  /** Encodes the union of the ranges. Example: the operations 0 to 4, 5 to 7, and 9 give [0, 8) and [9, 10). */
  *write(w: Writer): Steps<void> {
    w.uint(this.#byClient.size);
    let written = 0;
    for (const client of yield* ascending([...this.#byClient.keys()])) {
      w.uint(client);
      const ranges = this.#byClient.get(client)!;
      // Starts and ends can be sorted separately: a gap follows the nth end if the next start lies beyond it.
      const [starts, ends] = [yield* ascending(ranges.starts), yield* ascending(ranges.ends)];
      for (let first = 0, last = 0; last < ends.length; last++) {
        if (++written % NUMBERS_PER_STEP === 0) yield;
        const touchesNext = last + 1 < ends.length && (starts[last + 1] as number) <= (ends[last] as number);
        if (touchesNext) continue;
        w.uint(starts[first] as number);
        w.uint((ends[last] as number) - (starts[first] as number));
        first = last + 1;
      }
    }
  }
}

const NUMBERS_PER_STEP = 8 * ITEMS_PER_STEP;

/** Sorts in place. Most lists are sorted already. */
function* ascending(numbers: number[]): Steps<number[]> {
  for (let i = 1; i < numbers.length; i++) {
    if ((numbers[i - 1] as number) > (numbers[i] as number)) return yield* sortInSteps(numbers, (a, b) => a - b);
    if (i % NUMBERS_PER_STEP === 0) yield;
  }
  return numbers;
}
