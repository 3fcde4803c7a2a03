/**
 * Top: the most frequent items, such as the busiest agents or the most called numbers. Each actor counts in a table of
 * its own (space-saving.ts, single-writer.ts). An item was counted at most `count` times and at least `count − error`
 * times. An item is always included if its count in some region exceeds (total count there) ÷ (items tracked there).
 *
 * A table tracks a fixed number of items. A new item replaces the item with the lowest count, and inherits that count
 * as its `error`. The last replaced item and its count are the table's *floor*. Example: a full table has `a` 5 and `b`
 * 3. Counting `c` replaces `b`: `c` has count 4 and error 3, and the floor is (3, `b`).
 *
 * The number of tracked items is a setting of each writer and not part of the replicated state. Users can delete the
 * sketch only as a whole (sketch.ts). To take a duplicate back, an actor counts its item in a second table of its part,
 * which queries subtract. So all counts only grow.
 * Cost: one table per actor; a query reads every tracked item, up to 0.3 µs each.
 *
 * A state is passed as `slots` and `head` (slots.ts). Writes also take an `actor` and a `dot`, and return the new head.
 */
import type { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_TOP_ITEM_BYTES, MAX_TOP_ITEMS } from '../../base/limits.js';
import { sortInSteps, type Steps } from '../../base/steps.js';
import { writeActor } from '../merge/chain-codec.js';
import { LARGE_SUM } from '../scalars/counter.js';
import type { Crdt, StateParts } from '../crdt.js';
import { markOf, recordWrite, writeLastWrites, writeMarks } from '../merge/deletion-marks.js';
import { singleWriter } from '../merge/single-writer.js';
import { addPart, ownersInOrder, type Parts, partsOf, singleWriterSketch, writeParts } from './sketch.js';
import type { Slots } from '../memory/slots.js';
import { type Estimate, itemBytes, largestOf, Table, TRACKED_BYTES, type TrackedItem } from './space-saving.js';
import type { VersionVector } from '../version-vector.js';
import { activeActors, ofTail, entriesFor } from '../merge/tails.js';
import { actorsFrom } from '../merge/chain.js';

export { clear } from '../merge/deletion-marks.js';

/** Identifies this data type in cells and messages. */
const TAG = 15;
/** An encoded item has at least its length, its count and its error. */
const MIN_ITEM_BYTES = 3;
/** `canonicalInSteps` yields each time it has encoded this many bytes of items, as measured by `itemBytes`. */
const BYTES_PER_STEP = 64 << 10;

/** In place of a total, it announces the undone counts of a part, and then its own. */
const HAS_UNDONE = LARGE_SUM + 1;

function writePart(part: Table, w: Writer, sinceDot: number): void {
  if (part.undone !== undefined) {
    w.uint(HAS_UNDONE);
    writeTable(part.undone, w, sinceDot);
  }
  writeTable(part, w, sinceDot);
}

function readPart(r: Reader, dot: number): Table {
  const first = r.uint();
  const undone = first === HAS_UNDONE ? readTable(r, dot, r.uint()) : undefined;
  const part = readTable(r, dot, undone === undefined ? first : r.uint());
  part.undone = undone;
  return part;
}

/** The table of a part, and perhaps that of its undone counts. */
function tablesIn(part: Table): Table[] {
  return part.undone === undefined ? [part] : [part, part.undone];
}

/** Encodes a table with the items that changed after `sinceDot`. */
function writeTable(table: Table, w: Writer, sinceDot: number): void {
  writeHeader(table, w);
  const changed = [...table.values()].filter(({ dot }) => dot > sinceDot);
  w.uint(changed.length);
  for (const tracked of changed) writeItem(tracked, w);
}

/** Encodes the total of all counts in a table, and its floor. */
function writeHeader(table: Table, w: Writer): void {
  w.uint(table.total);
  w.uint(table.floorCount);
  w.string(table.floorItem);
}

function writeItem({ item, count, error }: Estimate, w: Writer): void {
  w.string(item);
  w.uint(count);
  w.uint(error);
}

/** Decodes the output of `writeTable`, after the total. All items get `dot`, the table's last dot. Errors: MALFORMED_MESSAGE. */
function readTable(r: Reader, dot: number, total: number): Table {
  const table = new Table();
  table.dot = dot;
  table.total = total;
  table.raiseFloor(r.uint(), r.string(MAX_TOP_ITEM_BYTES));
  if (table.total > LARGE_SUM) throw new MerganserError('MALFORMED_MESSAGE', 'the total of a table is out of range');
  const items = r.count(MIN_ITEM_BYTES);
  if (items > MAX_TOP_ITEMS) throw new MerganserError('MALFORMED_MESSAGE', `${items} items are over the limit`);
  for (let i = 1; i <= items; i++) {
    const item = r.string(MAX_TOP_ITEM_BYTES);
    const count = r.uint();
    const error = r.uint();
    // `heapIndex` is a placeholder: only the writer of a table keeps its items in a heap.
    table.mergeItem({ item, count, error, dot, heapIndex: 0 });
    // The table has fewer than `i` items if an item is repeated, or is not above the floor.
    if (count > table.total || error >= count || table.size !== i) {
      throw new MerganserError('MALFORMED_MESSAGE', 'invalid count of an item');
    }
  }
  return table;
}

/** Tells sketch.ts how to encode and merge the data of one actor, which it calls a *part*. Here, a part is a table. */
const tableType = singleWriter<Table>({
  // At least one byte each: actor, dot, total, the floor's count, the floor's item, and the number of items.
  minBytes: 6,
  write: writePart,
  read: readPart,
  canonical(part, w) {
    for (const table of tablesIn(part)) {
      writeHeader(table, w);
      for (const tracked of [...table.values()].sort(byName)) writeItem(tracked, w);
    }
  },
});

function byName(a: Estimate, b: Estimate): number {
  return a.item < b.item ? -1 : 1;
}

/**
 * The size of all tables, in bytes.
 * @param overhead the bytes per item in addition to its text; by default, the overhead in memory
 */
function bytesOf(slots: Slots, head: number, overhead = TRACKED_BYTES): number {
  const tables = partsOf<Table>(slots, head);
  const settled = ofTail(slots, head, sizeOfSettled);
  const active = settled === undefined ? tables : entriesFor(tables, activeActors(slots, head));
  // `bytes` includes TRACKED_BYTES per item. Replace that overhead with the requested one.
  const { bytes, size } = sizeOfAll(active.values(), settled);
  return bytes + size * (overhead - TRACKED_BYTES);
}

type Size = Pick<Table, 'bytes' | 'size'>;

function sizeOfAll(tables: Iterable<Table>, others?: Size): Size {
  const sum = { bytes: others?.bytes ?? 0, size: others?.size ?? 0 };
  for (const { bytes, size, undone } of tables) {
    sum.bytes += bytes + (undone?.bytes ?? 0);
    sum.size += size + (undone?.size ?? 0);
  }
  return sum;
}

function sizeOfSettled(slots: Slots, first: number, head: number): Size {
  return sizeOfAll(entriesFor(partsOf<Table>(slots, head), actorsFrom(slots, first)).values());
}

/** The table of an actor at one moment. */
interface TableCopy {
  readonly actor: number;
  /** The table without its items. */
  readonly header: Table;
  /** Those of each of `tablesIn(header)`. */
  readonly items: readonly TrackedItem[][];
}

/** Copies the tables and items that changed after `since`, sorted by the names of their actors. */
function copyTables(slots: Slots, head: number, since?: VersionVector): TableCopy[] {
  const tables = partsOf<Table>(slots, head);
  return ownersInOrder(slots, tables).flatMap((actor) => {
    const table = tables.get(actor) as Table;
    const sinceDot = since?.get(actor) ?? 0;
    if (table.dot <= sinceDot) return [];
    const items = tablesIn(table).map((one) =>
      [...one.values()].filter(({ dot }) => dot > sinceDot).map((tracked) => ({ ...tracked })),
    );
    return { actor, header: table.withoutItems(), items };
  });
}

/**
 * Splits the changes after `since` into pieces of about `pieceBytes`, so that a large state can be encoded over several
 * steps. Writes may happen between the pieces. Returns undefined if the state fits into one piece.
 */
function divide(
  slots: Slots,
  head: number,
  since: VersionVector | undefined,
  pieceBytes: number,
): StateParts | undefined {
  if (bytesOf(slots, head, MIN_ITEM_BYTES) <= pieceBytes) return undefined;
  const tables = copyTables(slots, head, since);
  // An actor's mark is the dot up to which its writes are deleted, so it changes when the actor's table is deleted.
  const marksAtCopy = new Map(tables.map(({ actor }) => [actor, markOf(slots, head, actor)]));
  const pieces = piecesOf(tables, pieceBytes);
  return {
    writeNext(presentHead, w, vv) {
      const { done, value: piece } = pieces.next();
      // Leave out tables that were deleted since the copy. The receiver would merge their items into the actor's new
      // table.
      const remaining = [...piece].filter(([actor]) => markOf(slots, presentHead, actor) === marksAtCopy.get(actor));
      writeMarks(slots, presentHead, w, vv);
      writeParts(new Map(remaining), tableType, w, vv, undefined);
      return done !== true;
    },
  };
}

/** Splits the tables into pieces. The last piece is returned rather than yielded, so that it arrives with `done`. */
function* piecesOf(tables: readonly TableCopy[], pieceBytes: number): Generator<Parts<Table>, Parts<Table>> {
  let piece = new Map<number, Table>();
  let bytes = 0;
  for (const { actor, header, items } of tables) {
    piece.set(actor, header.copy());
    for (const [i, some] of items.entries())
      for (const tracked of some) {
        if (bytes >= pieceBytes) {
          yield piece;
          piece = new Map([[actor, header.copy()]]);
          bytes = 0;
        }
        (tablesIn(piece.get(actor) as Table)[i] as Table).mergeItem(tracked);
        bytes += itemBytes(tracked.item);
      }
  }
  return piece;
}

/** Encodes a large state for digests, over several steps. Returns undefined if one step is enough. */
function canonicalInSteps(slots: Slots, head: number, w: Writer): Steps<void> | undefined {
  return bytesOf(slots, head) <= BYTES_PER_STEP ? undefined : writeCanonical(slots, head, w);
}

function* writeCanonical(slots: Slots, head: number, w: Writer): Steps<void> {
  let bytes = 0;
  for (const { actor, header, items } of copyTables(slots, head)) {
    writeActor(slots, actor, w);
    for (const [i, table] of tablesIn(header).entries()) {
      writeHeader(table, w);
      for (const tracked of yield* sortInSteps(items[i] as TrackedItem[], byName)) {
        writeItem(tracked, w);
        bytes += itemBytes(tracked.item);
        if (bytes < BYTES_PER_STEP) continue;
        bytes = 0;
        yield;
      }
    }
  }
}

/**
 * Counts an item `n` times, `n` being a positive safe integer, and tracks at most `capacity` items from now on. Errors:
 * COUNTER_OVERFLOW; then nothing has changed.
 */
export function add(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  item: string,
  n: number,
  capacity: number,
): number {
  const existing = partsOf<Table>(slots, head).get(actor);
  if ((existing?.total ?? 0) + n > LARGE_SUM) {
    throw new MerganserError('COUNTER_OVERFLOW', `a region can count up to ${LARGE_SUM}`);
  }
  const table = existing ?? new Table();
  table.add(item, n, capacity, dot);
  const newHead = recordWrite(slots, head, actor, dot);
  return existing === undefined ? addPart(slots, newHead, actor, table) : newHead;
}

/**
 * Takes back an `add` of any actor. The table for that may have as many items as all others together, so it drops one
 * only if another table has. Errors: as `add`.
 */
export function undo(slots: Slots, head: number, actor: number, dot: number, item: string, n: number): number {
  const parts = partsOf<Table>(slots, head);
  const existing = parts.get(actor);
  if ((existing?.undone?.total ?? 0) + n > LARGE_SUM)
    throw new MerganserError('COUNTER_OVERFLOW', `a region can take back up to ${LARGE_SUM}`);
  const part = existing ?? new Table();
  const undone = (part.undone ??= new Table());
  const tracked = [...parts.values()].reduce((sum, { size }) => sum + size, 0);
  undone.add(item, n, Math.min(MAX_TOP_ITEMS, Math.max(1, undone.size, tracked)), dot);
  part.dot = dot;
  const newHead = recordWrite(slots, head, actor, dot);
  return existing === undefined ? addPart(slots, newHead, actor, part) : newHead;
}

/** Whether `add` would make the tables of all actors together grow beyond `maxBytes`. */
export function wouldExceed(
  slots: Slots,
  head: number,
  actor: number,
  item: string,
  capacity: number,
  maxBytes: number,
): boolean {
  const tables = partsOf<Table>(slots, head);
  if (tables.size === 0) return false;
  const bytes = bytesOf(slots, head);
  // Fast path: even the longest item fits, including its overhead.
  if (bytes + 2 * MAX_TOP_ITEM_BYTES <= maxBytes) return false;
  const growth = (tables.get(actor) ?? new Table()).growthBy(item, capacity);
  return growth > 0 && bytes + growth > maxBytes;
}

/** The `n` most frequent items. */
export function largest(slots: Slots, head: number, n: number): Estimate[] {
  return largestOf([...partsOf<Table>(slots, head).values()], n);
}

/** The total of all counts. */
export function total(slots: Slots, head: number): number {
  let sum = 0;
  for (const table of partsOf<Table>(slots, head).values()) sum += table.total - (table.undone?.total ?? 0);
  return Math.max(0, sum);
}

export const top: Crdt = {
  ...singleWriterSketch(TAG, 'top', tableType),
  divide,
  canonicalInSteps,
  // The version of a key is computed from the dot of each actor's last write.
  version: { canonical: writeLastWrites },
};
