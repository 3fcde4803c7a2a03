/**
 * Encodes the state of a doc, a shared Yjs document (doc-state.ts), for messages. The functions implement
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
import type { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { addObject, cellObject } from '../memory/cell-object.js';
import { readDot, writeDot } from '../merge/chain-codec.js';
import type { StateParts, WireContext } from '../crdt.js';
import { markOf, readMarks, writeMarks, presentWriters } from '../merge/deletion-marks.js';
import type { Slots } from '../memory/slots.js';
import type { VersionVector } from '../version-vector.js';
import { repairUpdate } from './doc-checks.js';
import { addUpdate, bytesOf, type DocLogs, type DocState, founderOf, type UpdateRange } from './doc-state.js';
import { entriesFor } from '../merge/tails.js';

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
  const logs: DocLogs = cellObject<DocState>(slots, head) ?? new Map();
  const listed = presentWriters(slots, head, since);
  writeMarks(slots, head, w, top, listed);
  writeLogs(newerThan(listed === undefined ? logs : entriesFor(logs, listed), since), w, top);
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
