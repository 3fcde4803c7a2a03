/**
 * Increments of the number in a register (register.ts). Concurrent increments add up. An increment belongs to the write
 * that it changes: if another write wins, it has no effect.
 *
 * Each actor keeps the sum of its increments in its own slot, together with the write. To increment another actor's
 * write, it first stores a *copy* of that write with the same time. The register shows the written number plus all
 * sums with this time.
 *
 * Example: `us` writes 10 at the time 7, and then both regions increment it:
 *
 *   slot of `us`   time 7, value 10, added 1
 *   slot of `eu`   time 7, value 10, added 1, a copy
 *
 * All replicas show 12. If `eu` writes 50 instead of its increment, they show 50.
 *
 * An increment survives a concurrent deletion, together with its copy of the write. The deletion still removes the
 * writes of other actors that it has seen, and so their sums.
 *
 * A state is a linked list of slots in `slots`, which begins at `head`. Each slot refers to one encoded write: a
 * *header* (`time`, `added`, `isCopy`, …) and the written value. The *shown* slot has the write that wins. A change
 * encodes a write with `storeWrite`, and puts it into the actor's slot under the new sequence number `dot`.
 * `replaceOwn` keeps the writes of other actors, and `overwrite` removes them. Their argument BYTES tells them how to
 * free a write.
 */
import { MerganserError } from '../base/error.js';
import { addExactly, clamp, type ExactSum } from '../base/exact-sum.js';
import { NEVER } from '../base/expiry-time.js';
import { FIRST_TIMESTAMP } from '../base/hlc.js';
import type { Value } from '../base/value.js';
import { BYTES, overwrite, replaceOwn } from './observed-remove.js';
import { hasValue, headerOf, shownSlot, storeWrite, writtenValue } from './register-writes.js';
import { NO_SLOT, type Slots } from './slots.js';

/** A text that counts as a number: an integer in its shortest form. */
const INTEGER = /^(?:0|-?[1-9]\d{0,18})$/;

/**
 * Adds to the integer that the register shows, or to 0 if it has no value. Returns the new head. Errors:
 * COUNTER_OVERFLOW; then nothing has changed.
 * @param until if the register has no value: when the new one expires
 * @param isCached if the register has no value: whether replicas may evict the new one
 */
export function increment(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  n: number,
  until: number = NEVER,
  isCached = false,
): number {
  const shown = shownSlot(slots, head);
  if (shown !== NO_SLOT) return addToWrite(slots, head, shown, actor, dot, n);
  // The register has no value. Every actor then acts as if it copied the same write, 0 at the earliest possible time,
  // so that concurrent increments add up.
  const written = 0;
  checkOverflow(written, n, n);
  const header = { time: FIRST_TIMESTAMP, until, isCached, added: n, isCopy: true };
  // Remove all other writes. A write whose value a cache has evicted keeps its time, and would win over this write.
  return overwrite(slots, head, actor, dot, storeWrite(slots, header, written), BYTES);
}

/** Adds to the actor's sum for the write in the slot `shown`. */
function addToWrite(slots: Slots, head: number, shown: number, actor: number, dot: number, n: number): number {
  const shownHeader = headerOf(slots, shown);
  // Continue the actor's sum if its slot already holds the shown write. Otherwise start a copy, with the sum 0.
  const own = slots.find(head, actor);
  const hasWriteOrCopy = own !== NO_SLOT && hasValue(slots, own) && headerOf(slots, own).time === shownHeader.time;
  const header = hasWriteOrCopy ? headerOf(slots, own) : { ...shownHeader, added: 0, isCopy: true };
  const added = header.added + n;
  checkOverflow(valueWithSums(slots, head, shown) as number | string, n, added);
  const written = writtenValue(slots, hasWriteOrCopy ? own : shown) as number | string;
  return replaceOwn(slots, head, actor, dot, storeWrite(slots, { ...header, added }, written), BYTES);
}

/**
 * Errors: COUNTER_OVERFLOW if `shown` + `n`, or the actor's own sum, is out of range.
 * @param added the sum of the actor's increments, including `n`
 */
function checkOverflow(shown: number | string, n: number, added: number): void {
  if (!Number.isSafeInteger(added) || !isInteger(typeof shown === 'number' ? shown + n : plus(shown, n)))
    throw new MerganserError('COUNTER_OVERFLOW', `adding ${n} would leave the safe integers`);
}

export function isInteger(value: Value): boolean {
  return typeof value === 'string' ? INTEGER.test(value) : Number.isSafeInteger(value);
}

/** The value of the write in a slot, with the increments of all actors. */
export function valueWithSums(slots: Slots, head: number, slot: number): Value {
  const written = writtenValue(slots, slot);
  if (!mayHaveSums(written)) return written;
  return plus(written, sumOfIncrements(slots, head, headerOf(slots, slot).time));
}

/** Whether a value of this type can have increments. Texts can, because an integer may be written as a text. */
export function mayHaveSums(written: Value): written is number | string {
  return typeof written === 'number' || typeof written === 'string';
}

/** The sum of all increments of the write with this time. */
export function sumOfIncrements(slots: Slots, head: number, time: number): ExactSum {
  let sum: ExactSum = 0;
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
    if (!hasValue(slots, slot)) continue;
    const header = headerOf(slots, slot);
    if (header.time === time) sum = addExactly(sum, header.added);
  }
  return sum;
}

/** Whether an actor has incremented the write with this time. */
export function isIncremented(slots: Slots, head: number, time: number): boolean {
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
    if (!hasValue(slots, slot)) continue;
    const header = headerOf(slots, slot);
    if (header.time === time && (header.added !== 0 || header.isCopy)) return true;
  }
  return false;
}

/**
 * Adds increments to a written number; the result is clamped to the safe integers. A number that was written as a text
 * stays a text, and may have 64 bits. Any other text stays as it is: the increments then belong to a different write
 * that happens to have the same time.
 */
export function plus(written: number | string, sum: ExactSum): number | string {
  if (sum === 0) return written;
  if (typeof written === 'number')
    return Number.isSafeInteger(written) ? clamp(addExactly(written, sum)) : written + Number(sum);
  return INTEGER.test(written) ? `${BigInt(written) + BigInt(sum)}` : written;
}
