/**
 * Completes the move (rename) of a key from a *source* to a *target*. A move takes many steps, during which clients can
 * write to both keys:
 *
 *   1. A snapshot is taken (`Move.copied`). Writes to the source after this moment are its *later writes*.
 *   2. The source is copied from the snapshot to the target, until the copy is complete (`Move.written`).
 *   3. The source is deleted. That would lose the later writes, so the deletion first applies them to the target: with
 *      `updateCopy` for each changed field or member, or with `addToCopy` for a log or window. A change that cannot be
 *      applied stays in the source.
 *
 * Example: the field `calls` is 100 when it is copied. Writers then add 1 under the old name, and 5 under the new one.
 * The target must get 106, and the source must lose the field.
 *
 * The writes here use `withReplicationMemoryLimit`: like replicated writes, they are still accepted when memory is too
 * short for new writes of clients.
 *
 * Invariant: a client's write to the target is never overwritten. The one exception is a write during phase 2 that
 * leaves a field or member with exactly its copied value, because `updateCopy` cannot tell it from the copy.
 */
import { MAX_TRANSACTION_WRITES } from '../base/limits.js';
import { finish, ITEMS_PER_STEP, listAll, type Steps } from '../base/steps.js';
import { sameValue, toStorable } from '../base/value.js';
import { actorsInOrder, hasDotsBeyond } from '../crdt/chain.js';
import type { TypeName } from '../crdt/crdt.js';
import { isInteger } from '../crdt/register-sums.js';
import { headerOf, shownSlot } from '../crdt/register-writes.js';
import { baseKindOf, NO_SLOT, type Slots } from '../crdt/slots.js';
import type { VersionVector } from '../crdt/version-vector.js';
import * as windows from '../crdt/window.js';
import type { Access } from './access.js';
import { LIVE, NO_CELL } from './cells.js';
import { dataTypeOf } from './data-type.js';
import { expiryTime, setExpiry } from './expiry/key-expiry.js';
import { windowFormat } from './export/formats.js';
import { fromJson, toLazyJson } from './export/json-value.js';
import { Log } from './handles/log.js';
import { MapHandle } from './handles/map.js';
import { Sorted } from './handles/sorted.js';
import type { Window } from './handles/window.js';
import { writeCursor } from './tokens/log-cursor.js';

export interface Move {
  readonly from: string;
  /** The key that has the copy. */
  readonly to: string;
  /** The snapshot from which the source was copied. */
  readonly snapshot: Access;
  /** The version vector of the snapshot. A write to the source beyond this vector is missing from the copy. */
  readonly copied: VersionVector;
  /**
   * The version vector when the copy was complete. A write to the target beyond this vector is not part of the copy.
   */
  readonly written: VersionVector;
}

/** Whether a cell has a write that the copy lacks. */
export function isNewerThanCopy({ replica: { cells, slots } }: Access, cell: number, { copied }: Move): boolean {
  return hasDotsBeyond(slots, cells.head(cell), copied);
}

// Fields and members.

/**
 * Applies the later writes of a map field or sorted-set member to the target. Returns true if `cell` can now be deleted
 * from the source. Returns false, and changes nothing, if the cell is another kind of element, was never copied, or has
 * changed under both names in ways that cannot be added up.
 */
export function updateCopy(access: Access, cell: number, move: Move): boolean {
  const { cells, slots } = access.replica;
  const { from, to, snapshot } = move;
  const keyCell = cells.parent(cell);
  // The element of a set inside a map has a field as its parent, not the key.
  const isNested = cells.isChild(keyCell);
  if (isNested || !cells.hasFlag(cell, LIVE)) return false;
  const type = access.replica.type(keyCell).name;
  const hasOneType = [snapshot.typeOf(from), access.typeOf(from), access.typeOf(to)].every((each) => each === type);
  if (!hasOneType || (type !== 'map' && type !== 'sorted')) return false;
  const name = cells.name(cell);
  const open = (where: Access, key: string): Element => elementOf(where, type, key, name, cells.tag(cell));
  // Three versions of the element: as it was copied, as the source has it now, and as the target has it now.
  const [original, source, target] = [open(snapshot, from), open(access, from), open(access, to)];
  // Give up if the element was created after the snapshot, or if a field of another type hides `cell`.
  if (original.cell === NO_CELL || source.cell !== cell) return false;
  const isTargetUnchanged =
    target.cell !== NO_CELL &&
    !hasDotsBeyond(slots, cells.head(target.cell), move.written) &&
    sameValue(toStorable(target.value), toStorable(original.value));
  if (isTargetUnchanged) {
    access.guard.withReplicationMemoryLimit(() => target.assign(source.value));
    return true;
  }
  // Both sides have changed. They can be combined only if the source was merely incremented: add its increase.
  const areNumbers = source.isNumber && (target.isNumber || target.value === undefined);
  if (!areNumbers || wasReplaced(access, cell, snapshot, original.cell)) return false;
  access.guard.withReplicationMemoryLimit(() => target.increment(difference(source.value, original.value)));
  return true;
}

/** A field of a map, or a member of a sorted set. */
interface Element {
  /** NO_CELL unless readers see the element, with the expected type. */
  readonly cell: number;
  readonly value: unknown;
  /** Whether increments can change the value. */
  readonly isNumber: boolean;
  assign(value: unknown): void;
  increment(n: number): void;
}

/** Wraps a field or member in the common interface. @param tag the expected type of the element's cell */
function elementOf(access: Access, type: TypeName, key: string, name: string, tag: number): Element {
  const parent = access.readableCell(dataTypeOf(type).crdt.tag, key);
  // Regions can create a field with different types concurrently. Readers see the first of these cells.
  const [shown = NO_CELL] = access.liveFields(parent, name);
  const cell = shown !== NO_CELL && access.replica.cells.tag(shown) === tag ? shown : NO_CELL;
  if (type === 'sorted') {
    const sorted = new Sorted(access, key);
    const assign = (score: unknown): void => sorted.set(name, score as number);
    return { cell, value: sorted.score(name), isNumber: true, assign, increment: (n) => sorted.increment(name, n) };
  }
  const map = new MapHandle(access, key);
  const value = map.get(name);
  const assign = (next: unknown): void => map.assign({ [name]: next });
  return {
    cell,
    value,
    isNumber: value !== undefined && isInteger(value),
    assign,
    increment: (n) => map.increment(name, n),
  };
}

/** Whether a write has set or reset a field or member since the snapshot, and so removed its copied value. */
function wasReplaced(
  { replica: now }: Access,
  cell: number,
  { replica: before }: Access,
  originalCell: number,
): boolean {
  const differs = (read: (slots: Slots, head: number) => number | undefined): boolean =>
    read(now.slots, now.cells.head(cell)) !== read(before.slots, before.cells.head(originalCell));
  // Setting a register gives it a new timestamp; incrementing it does not.
  if (now.type(cell).name === 'register') return differs((slots, head) => headerOf(slots, shownSlot(slots, head)).time);
  const actors = actorsInOrder(before.slots, before.cells.head(originalCell));
  return actors.some((actor) => differs((slots, head) => resetDotOf(slots, head, actor)));
}

/** The dot up to which an actor's sum in a counter or score was reset; 0 if never, undefined if the sum is gone. */
function resetDotOf(slots: Slots, head: number, actor: number): number | undefined {
  if (slots.find(head, actor) === NO_SLOT) return undefined;
  const base = slots.find(head, baseKindOf(actor));
  return base === NO_SLOT ? 0 : slots.dot(base);
}

/** Returns `a - b`. Integers stored as text can have 64 bits, so they are subtracted as bigints. */
function difference(a: unknown, b: unknown): number {
  return typeof a === 'string' ? Number(BigInt(a) - BigInt(b as string)) : (a as number) - (b as number);
}

// Logs and windows, which have no elements, but can be too large to copy again without a pause.

/** Whether `addToCopy` supports a type. */
export function canAddToCopy(type: TypeName): boolean {
  return type === 'log' || type === 'window';
}

/**
 * Adds the later writes of a log or window to its copy, and passes on a changed expiry. Returns true, in the same step
 * as the last addition, if the source can be deleted. Errors: those of the writes; the source then stays.
 */
export function* addToCopy(access: Access, move: Move): Steps<boolean> {
  const { from, to, snapshot } = move;
  const type = snapshot.typeOf(from);
  if (type === undefined || !canAddToCopy(type)) return false;
  const addLaterWrites = type === 'log' ? addLaterEntries : addLaterSums;
  const isAdded = yield* addLaterWrites(access, move);
  if (!isAdded) return false;
  // Transfer the expiry only if it has changed at the source, and not at the target.
  const [originalExpiry, sourceExpiry] = [expiryTime(snapshot, type, from), expiryTime(access, type, from)];
  if (sourceExpiry !== originalExpiry && expiryTime(access, type, to) === originalExpiry)
    setExpiry(access, to, dataTypeOf(type).crdt.tag, sourceExpiry);
  return true;
}

/**
 * Appends the later entries of a log to the target, in rounds: each round copies the entries that arrived during the
 * previous one. Returns false if either key ceases to be a log. Cost: proportional to the number of later entries.
 */
function* addLaterEntries(access: Access, { from, to, copied }: Move): Steps<boolean> {
  const [source, target] = [new Log(access, from, {}), new Log(access, to, {})];
  const areLogs = (): boolean => access.typeOf(from) === 'log' && access.typeOf(to) === 'log';
  // A log cursor encodes the writes that a reader has seen. This one selects the entries that the snapshot lacks.
  let cursor = writeCursor({ covered: copied, foreign: [] }, from, access.replica.actors);
  let previousCount = Number.POSITIVE_INFINITY;
  while (areLogs()) {
    const maxBytes = Infinity;
    const page = finish(source.sinceInSteps(cursor, maxBytes));
    const entries = listAll(page.entries);
    // The last round runs without a pause, so that no new entry can arrive. A round is the last if it is short, or if
    // the rounds have stopped shrinking because clients append too fast.
    const isLast = entries.length <= MAX_TRANSACTION_WRITES || entries.length >= previousCount;
    for (const [i, { at, value }] of entries.entries()) {
      // The value is converted as in an export followed by an import. The entry keeps its time, `at`.
      access.guard.withReplicationMemoryLimit(() => target.append(fromJson(toLazyJson(value)), { at }));
      if (isLast || i % ITEMS_PER_STEP !== 0) continue;
      yield;
      if (!areLogs()) return false;
    }
    if (isLast) return true;
    cursor = page.cursor;
    previousCount = entries.length;
  }
  return false;
}

/** Adds to each time bucket of the target window the amount by which the source's bucket has changed since the copy. */
function* addLaterSums(access: Access, { from, to, snapshot }: Move): Steps<boolean> {
  const originalSums = yield* bucketsOf(snapshot, from);
  if (access.typeOf(from) !== 'window' || access.typeOf(to) !== 'window') return false;
  const increases: [start: number, n: number][] = [];
  // `finish` runs the steps without a pause, so the source cannot change again before it is deleted.
  for (const [start, n] of finish(bucketsOf(access, from)))
    if (n !== originalSums.get(start)) increases.push([start, n - (originalSums.get(start) ?? 0)]);
  // Reuse the import code for windows, which adds each amount to the bucket with that start time.
  const target = dataTypeOf('window').open(access, to, {}) as Window;
  access.guard.withReplicationMemoryLimit(() =>
    windowFormat.write?.(target, { key: to, type: 'window', value: increases }, access),
  );
  return true;
}

/** The buckets of a window: start time → sum. */
function bucketsOf(access: Access, key: string): Steps<Map<number, number>> {
  const { cells, slots } = access.replica;
  const head = cells.head(access.readableCell(windows.window.tag, key));
  return windows.bucketsInSteps(slots, head, Number.NEGATIVE_INFINITY, Number.POSITIVE_INFINITY);
}
