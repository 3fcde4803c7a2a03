/**
 * Top: the most frequent items, such as the busiest agents or the most called numbers. Each actor counts in a table of
 * its own (space-saving.ts, single-writer.ts). An item was counted at most `count` times and at least `count − error`
 * times. Every item whose count in some region exceeds (total count there) ÷ (items tracked there) is included.
 *
 * The number of tracked items is a setting of each writer and not part of the replicated state. The sketch can only be
 * deleted as a whole (generation.ts).
 * Not guaranteed: removing single items and counting down.
 * Cost: one table per actor; a query reads every tracked item, about 0.3 µs each.
 *
 * A state is passed as `slots` and `head` (slots.ts). Writes also take an `actor` and a `dot`, and return the new head.
 */
import type { Reader, Writer } from '../base/bytes.js';
import { MerganserError } from '../base/error.js';
import { MAX_ELEMENT_BYTES, MAX_TOP_ITEMS } from '../base/limits.js';
import { LARGE_SUM } from './counter.js';
import type { Crdt } from './crdt.js';
import { contentOf, startNextGeneration, generational, prepareChange } from './generation.js';
import { type PartsByActor, singleWriter } from './single-writer.js';
import type { Slots } from './slots.js';
import { type Estimate, largestOf, Table } from './space-saving.js';

/** Encodes a table with the items that changed after the dot `since`. */
function writeTable(table: Table, w: Writer, since: number): void {
  writeStart(table, w);
  const changed = [...table.values()].filter(({ dot }) => dot > since);
  w.uint(changed.length);
  for (const tracked of changed) writeItem(tracked, w);
}

/** Writes everything except the items. */
function writeStart(table: Table, w: Writer): void {
  w.uint(table.total);
  w.uint(table.floorCount);
  w.string(table.floorItem);
}

function writeItem({ item, count, error }: Estimate, w: Writer): void {
  w.string(item);
  w.uint(count);
  w.uint(error);
}

function readTable(r: Reader, dot: number): Table {
  const table = new Table();
  table.dot = dot;
  table.total = r.uint();
  table.raiseFloor(r.uint(), r.string(MAX_ELEMENT_BYTES));
  if (table.total > LARGE_SUM) throw new MerganserError('MALFORMED_MESSAGE', 'the total of a table is out of range');
  const items = r.count(3);
  if (items > MAX_TOP_ITEMS) throw new MerganserError('MALFORMED_MESSAGE', `${items} items are over the limit`);
  for (let i = 1; i <= items; i++) {
    const item = r.string(MAX_ELEMENT_BYTES);
    const count = r.uint();
    const error = r.uint();
    table.mergeItem({ item, count, error, dot, at: 0 });
    // The table has fewer than `i` items if an item is repeated, or is not above the floor.
    if (count > table.total || error >= count || table.size !== i) {
      throw new MerganserError('MALFORMED_MESSAGE', 'invalid count of an item');
    }
  }
  return table;
}

const content = singleWriter<Table>({
  // Actor, dot, total, count and item of the floor, and the number of items.
  minBytes: 6,
  write: writeTable,
  read: readTable,
  canonical(table, w) {
    writeStart(table, w);
    for (const tracked of [...table.values()].sort((a, b) => (a.item < b.item ? -1 : 1))) writeItem(tracked, w);
  },
});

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
  const existing = contentOf<PartsByActor<Table>>(slots, head)?.get(actor);
  if ((existing?.total ?? 0) + n > LARGE_SUM) {
    throw new MerganserError('COUNTER_OVERFLOW', `a region can count up to ${LARGE_SUM}`);
  }
  const newHead = prepareChange(slots, head, actor, dot, content);
  let table = existing;
  if (table === undefined) {
    table = new Table();
    (contentOf<PartsByActor<Table>>(slots, newHead) as PartsByActor<Table>).set(actor, table);
  }
  table.add(item, n, capacity, dot);
  return newHead;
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
  const tables = contentOf<PartsByActor<Table>>(slots, head);
  if (tables === undefined) return false;
  let bytes = 0;
  for (const table of tables.values()) bytes += table.bytes;
  if (bytes + 2 * MAX_ELEMENT_BYTES <= maxBytes) return false;
  const growth = (tables.get(actor) ?? new Table()).growthBy(item, capacity);
  return growth > 0 && bytes + growth > maxBytes;
}

/** Deletes the content of this generation. */
export function clear(slots: Slots, head: number, actor: number, dot: number): number {
  return startNextGeneration(slots, head, actor, dot, content);
}

/** The `n` most frequent items. */
export function largest(slots: Slots, head: number, n: number): Estimate[] {
  return largestOf([...(contentOf<PartsByActor<Table>>(slots, head)?.values() ?? [])], n);
}

/** The total of all counts. */
export function total(slots: Slots, head: number): number {
  let sum = 0;
  for (const table of contentOf<PartsByActor<Table>>(slots, head)?.values() ?? []) sum += table.total;
  return sum;
}

export const top: Crdt = generational(15, 'top', content);
