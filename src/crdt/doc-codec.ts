/**
 * Encodes the state of a doc (doc-state.ts) for messages and digests. In a message:
 *
 *   mods         the last dot of each actor (cell-object.ts)
 *   byte         HAS_STATE, or NO_STATE, after which nothing follows
 *   generation
 *   count        of the actors, and for each of them its number, and a count of the updates that the receiver lacks:
 *     last dot   as the distance below `top`, the sender's version vector
 *     first dot  as the distance below the last one
 *     bytes      the Yjs update
 */
import type { Reader, Writer } from '../base/bytes.js';
import { MerganserError } from '../base/error.js';
import { addObject, cellObject, readMods, writeMods } from './cell-object.js';
import { readDot, writeDot } from './chain-codec.js';
import type { WireContext } from './crdt.js';
import { checkGeneration } from './generation.js';
import type { Slots } from './slots.js';
import type { VersionVector } from './version-vector.js';
import { scanUpdate } from './doc-checks.js';
import { type DocState, type UpdateRange } from './doc-state.js';

const NO_STATE = 0;
const HAS_STATE = 1;
const MIN_ACTOR_BYTES = 2;
const MIN_UPDATE_BYTES = 4;

/** @param since the dots that the receiver has; undefined for the whole state */
export function write(
  slots: Slots,
  head: number,
  w: Writer,
  top: VersionVector,
  since: VersionVector | undefined,
): void {
  writeMods(slots, head, w, top);
  const state = cellObject<DocState>(slots, head);
  w.byte(state === undefined ? NO_STATE : HAS_STATE);
  if (state === undefined) return;
  w.uint(state.generation);
  w.uint(state.logs.size);
  for (const [actor, log] of state.logs) {
    const sinceDot = since?.get(actor) ?? 0;
    const first = log.findIndex(({ dot }) => dot > sinceDot);
    const ranges = first < 0 ? [] : log.slice(first);
    w.uint(actor);
    w.uint(ranges.length);
    for (const { from, dot, bytes } of ranges) {
      writeDot(w, actor, dot, top);
      w.uint(dot - from);
      w.bytes(bytes);
    }
  }
}

/** Returns the first slot of the decoded state. Errors: MALFORMED_MESSAGE. */
export function read(slots: Slots, r: Reader, context: WireContext): number {
  const head = readMods(slots, r, context);
  if (r.byte() === NO_STATE) return head;
  const state: DocState = { generation: checkGeneration(r.uint()), logs: new Map() };
  for (let left = r.count(MIN_ACTOR_BYTES); left > 0; left--) {
    const actor = context.actor(r.uint());
    const log: UpdateRange[] = [];
    for (let ranges = r.count(MIN_UPDATE_BYTES); ranges > 0; ranges--)
      log.push(readUpdateRange(r, actor, context, log.at(-1)?.dot ?? 0));
    if (state.logs.has(actor)) throw new MerganserError('MALFORMED_MESSAGE', 'duplicate actor in a document');
    if (log.length > 0) state.logs.set(actor, log);
  }
  return addObject(slots, head, state);
}

/** @param previousDot the last dot of the range before this one; 0 if there is none */
function readUpdateRange(r: Reader, actor: number, context: WireContext, previousDot: number): UpdateRange {
  const dot = readDot(r, actor, context);
  const from = dot - r.uint();
  if (dot <= previousDot || from <= 0)
    throw new MerganserError('MALFORMED_MESSAGE', 'the updates of a document are out of order');
  const bytes = r.bytes(r.left);
  try {
    scanUpdate(bytes, ignore, ignore);
  } catch (error) {
    throw new MerganserError('MALFORMED_MESSAGE', (error as Error).message);
  }
  return { from, dot, bytes };
}

function ignore(): void {}

/** Encodes the operations per client and the deletions, regardless of how they are divided into updates. */
export function canonical(slots: Slots, head: number, w: Writer): void {
  const state = cellObject<DocState>(slots, head);
  if (state === undefined) return;
  w.uint(state.generation);
  if (state.logs.size === 0) return;
  const [operations, deletions] = [new ClockRanges(), new ClockRanges()];
  for (const log of state.logs.values()) for (const { bytes } of log) scanUpdate(bytes, operations.add, deletions.add);
  operations.write(w);
  deletions.write(w);
}

/** Consecutive operations of one Yjs client (editor), which numbers them by its clock. */
interface Range {
  readonly start: number;
  end: number;
}

/** Collects ranges of operations by client. */
class ClockRanges {
  readonly #byClient = new Map<number, Range[]>();

  readonly add = (client: number, start: number, end: number): void => {
    const ranges = this.#byClient.get(client);
    if (ranges === undefined) this.#byClient.set(client, [{ start, end }]);
    else append(ranges, start, end);
  };

  /** Encodes the ranges in order. Example: the operations 0 to 4, 5 to 7, and 9 give [0, 8) and [9, 10). */
  write(w: Writer): void {
    w.uint(this.#byClient.size);
    for (const client of Float64Array.from(this.#byClient.keys()).sort()) {
      w.uint(client);
      const joined: Range[] = [];
      for (const { start, end } of (this.#byClient.get(client) as Range[]).sort((a, b) => a.start - b.start))
        append(joined, start, end);
      for (const { start, end } of joined) {
        w.uint(start);
        w.uint(end - start);
      }
    }
  }
}

/** Adds a range, or extends the last one if the new one begins within it or at its end. */
function append(ranges: Range[], start: number, end: number): void {
  const last = ranges.at(-1);
  if (last !== undefined && start >= last.start && start <= last.end) last.end = Math.max(last.end, end);
  else ranges.push({ start, end });
}
