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
 * An *initial* write creates a number only because there is none, as SET NX does. Concurrent initial writes mean the
 * same number, so the increments of all of them count.
 *
 * A deletion takes what it has seen of a *run* of increments (register-runs.ts). Increments without a run, as in
 * caches and in some stored data, survive a concurrent deletion together with their copy of the write and their earlier sum.
 *
 * A state is a linked list of slots in `slots`, which begins at `head`. Each slot refers to one encoded write: a
 * *header* (`time`, `added`, `isCopy`, …) and the written value. The *shown* slot has the write that wins. A change
 * encodes a write with `storeWrite`, and puts it into the actor's slot under the new sequence number `dot`.
 * `replaceOwn` keeps the writes of other actors, and `takeAll` removes them.
 */
import { Reader } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { addExactly, clamp, type ExactSum } from '../../base/exact-sum.js';
import { NEVER } from '../../base/expiry-time.js';
import { FIRST_TIMESTAMP } from '../../base/hlc.js';
import { readCheckedValue, type Value } from '../../base/value.js';
import { BYTES, replaceOwn } from '../merge/observed-remove.js';
import {
  hasValue,
  headerOf,
  holdsWrite,
  isLater,
  runOf,
  shownSlot,
  storeWrite,
  writtenValue,
} from './register-writes.js';
import { NO_SLOT, type Slots } from '../memory/slots.js';
import { type Counted, NO_VALUE, OF_NEW_KEY, type Run, unlessEmpty } from './register-extension.js';
import { withEdits } from './register-bits.js';
import { addsUp, continuation, countsFor } from './register-lineage.js';
import type { WriteHeader } from './register-codec.js';
import { FIXED_ONE, formatFixed, parseFixed } from '../../base/fixed-point.js';
import { valueDotOf } from './register-expiry.js';
import { takeAll } from './register-runs.js';

/** A text that counts as a number: an integer in its shortest form. */
const INTEGER = /^(?:0|-?[1-9]\d{0,18})$/;

/** Makes an initial write. @param counted the parts of a counter that are added to the value */
export function initialize(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  write: Pick<WriteHeader, 'time' | 'until' | 'isCached' | 'extension'>,
  value: number | string,
  counted: readonly Counted[] = [],
): number {
  const header = { ...write, added: 0, isCopy: false, extension: { ...write.extension, initial: counted } };
  return takeAll(slots, head, actor, dot, () => storeWrite(slots, header, value));
}

/** Adds to the decimal number that the register shows. @param n in fixed point */
export function addDecimal(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  n: bigint,
  mayRun = false,
  mayCarry = false,
): number {
  return addToWrite(slots, head, shownSlot(slots, head), actor, dot, n, mayRun, mayCarry);
}

/**
 * Adds to the integer that the register shows, or to 0 if it has no value. Returns the new head. Errors:
 * COUNTER_OVERFLOW; then nothing has changed.
 * @param until if the register has no value: when the new one expires
 * @param isCached if the register has no value: whether replicas may evict the new one
 * @param mayRun false in a cache, whose sums have no runs
 * @param mayCarry whether the increment carries the expiry of its key; false for a field
 */
export function increment(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  n: number,
  until: number = NEVER,
  isCached = false,
  mayRun = false,
  mayCarry = false,
): number {
  const shown = shownSlot(slots, head);
  if (shown !== NO_SLOT) return addToWrite(slots, head, shown, actor, dot, n, mayRun, mayCarry);
  // The register has no value. Every actor then acts as if it copied the same write, 0 at the earliest possible time,
  // so that concurrent increments add up.
  const written = 0;
  checkOverflow(written, n, n);
  const run = mayRun && !isCached ? { firstDot: dot, lastDot: dot, writeDot: NO_VALUE } : undefined;
  const extension = unlessEmpty({ run, carried: mayCarry ? OF_NEW_KEY : undefined });
  const header = { time: FIRST_TIMESTAMP, until, isCached, added: n, isCopy: true, extension };
  // Remove all other writes. A write whose value a cache has evicted keeps its time, and would win over this write.
  return takeAll(slots, head, actor, dot, () => storeWrite(slots, header, written));
}

/** Adds to the actor's sum for the write in the slot `shown`. @param n an integer, or a bigint in fixed point */
function addToWrite(
  slots: Slots,
  head: number,
  shown: number,
  actor: number,
  dot: number,
  n: number | bigint,
  mayRun: boolean,
  mayCarry: boolean,
): number {
  const { source, header: before } = continuation(slots, head, shown, actor, dot, mayCarry);
  let { added } = before;
  let decimal = before.extension?.decimal;
  if (typeof n === 'bigint') decimal = (decimal ?? 0n) + n;
  else {
    added += n;
    checkOverflow(valueWithSums(slots, head, shown) as number | string, n, added);
  }
  let run: Run | undefined = before.extension?.run;
  if (run !== undefined) run = { ...run, lastDot: dot };
  // A merge could not tell an evicted write from a deleted one.
  else if (!before.isCached && (mayRun || runOf(slots, shown) !== undefined))
    run = {
      firstDot: dot,
      lastDot: dot,
      writeDot: slots.actor(source) === actor ? valueDotOf(slots, source) : NO_VALUE,
    };
  const header = { ...before, added, extension: unlessEmpty({ ...before.extension, decimal, run }) };
  const written = slots.actor(source) === actor ? writtenValue(slots, source) : editedValue(slots, head, source);
  return replaceOwn(slots, head, actor, dot, storeWrite(slots, header, written as number | string), BYTES);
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

/** The value of the write in a slot, with the edits and increments of all actors. */
export function valueWithSums(slots: Slots, head: number, slot: number): Value {
  const written = editedValue(slots, head, slot);
  return mayHaveSums(written) ? withSums(slots, head, headerOf(slots, slot), written) : written;
}

function editedValue(slots: Slots, head: number, slot: number): Value {
  const edited = withEdits(slots, head, slot);
  return typeof edited === 'number' ? writtenValue(slots, edited) : readCheckedValue(new Reader(edited.encoded));
}

/** Whether a value of this type can have increments. Texts can, because a number may be written as a text. */
export function mayHaveSums(written: Value): written is number | string {
  return typeof written === 'number' || typeof written === 'string';
}

/** By actor, the parts of a former counter that the shown number includes. */
export function countedParts(slots: Slots, head: number): Map<string, Counted> {
  const [parts, shown] = [new Map<string, Counted>(), shownSlot(slots, head)];
  if (shown !== NO_SLOT) withSums(slots, head, headerOf(slots, shown), 0, parts);
  return parts;
}

/** Adds all increments of a write to its value. @param parts receives the result of `countedParts` */
export function withSums(
  slots: Slots,
  head: number,
  write: WriteHeader,
  written: number | string,
  parts?: Map<string, Counted>,
): number | string {
  let counted = parts;
  let sum: ExactSum = 0;
  let decimal: bigint | undefined;

  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    if (!hasValue(slots, slot)) continue;
    const header = headerOf(slots, slot);
    if (!countsFor(slots, head, header, write)) continue;
    sum = addExactly(sum, header.added);
    const { extension } = header;
    if (extension === undefined) continue;
    if (extension.decimal !== undefined) decimal = (decimal ?? 0n) + extension.decimal;
    const taken = extension.run?.taken;
    if (taken !== undefined) sum = addExactly(sum, -taken.added);
    if (taken !== undefined && decimal !== undefined) decimal -= taken.decimal;
    if (!holdsWrite(header)) continue;
    for (const part of extension.initial ?? []) keepLatest((counted ??= new Map<string, Counted>()), part);
  }
  if (counted !== undefined) for (const [, , n] of counted.values()) sum = addExactly(sum, n);
  const start = holdsWrite(write) ? written : (heldNumber(slots, head, write) ?? zeroLike(written));
  return decimal === undefined ? plus(start, sum) : plusDecimal(start, decimal + BigInt(sum) * FIXED_ONE);
}

/** Increments belong to a text that is no number only by a tie of times, so they do not take its type. */
function zeroLike(written: number | string): number | string {
  return typeof written === 'string' && parseFixed(written) !== undefined ? '0' : 0;
}

/** The latest written number that counts for a write, and that no deletion has taken. */
function heldNumber(slots: Slots, head: number, write: WriteHeader): number | string | undefined {
  let latest = NO_SLOT;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    if (!hasValue(slots, slot)) continue;
    const header = headerOf(slots, slot);
    if (!holdsWrite(header) || header.extension?.edits !== undefined || !countsFor(slots, head, header, write))
      continue;
    if (latest === NO_SLOT || isLater(slots, slot, latest)) latest = slot;
  }
  const written = latest === NO_SLOT ? null : writtenValue(slots, latest);
  return mayHaveSums(written) ? written : undefined;
}

/** Regions may replace the same counter at once. Each part of it must count once. */
function keepLatest(counted: Map<string, Counted>, part: Counted): void {
  const [actor, dot, sum] = part;
  const [, knownDot, knownSum] = counted.get(actor) ?? part;
  if (dot > knownDot || (dot === knownDot && sum >= knownSum)) counted.set(actor, part);
}

/** Like `plus`, for a sum in fixed point. A number becomes a text if it would be rounded. */
export function plusDecimal(written: number | string, sum: bigint): number | string {
  const before = parseFixed(`${written}`);
  if (before === undefined) return written;
  const text = formatFixed(before + sum);
  return typeof written === 'number' && `${Number(text)}` === text ? Number(text) : text;
}

/** Whether the value of a write may differ from the one that was written. */
export function isIncremented(slots: Slots, head: number, write: WriteHeader): boolean {
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    if (!hasValue(slots, slot)) continue;
    const { time, added, isCopy, extension } = headerOf(slots, slot);
    if (
      time === write.time &&
      (added !== 0 ||
        isCopy ||
        (extension?.decimal ?? extension?.initial ?? extension?.edits ?? extension?.run) !== undefined)
    )
      return true;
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
  return INTEGER.test(written) ? `${BigInt(written) + BigInt(sum)}` : plusDecimal(written, BigInt(sum) * FIXED_ONE);
}

/** Whether the register shows an initial write, or increments that have survived a deletion. */
export function isInitial(slots: Slots, head: number): boolean {
  const shown = shownSlot(slots, head);
  return shown !== NO_SLOT && addsUp(slots, head, headerOf(slots, shown));
}

/** Whether the shown number includes the actor's increment with this dot. */
export function showsIncrement(slots: Slots, head: number, actor: number, dot: number): boolean {
  const [shown, slot] = [shownSlot(slots, head), slots.find(head, actor)];
  if (shown === NO_SLOT || slot === NO_SLOT || !hasValue(slots, slot)) return false;
  const header = headerOf(slots, slot);
  if (!countsFor(slots, head, header, headerOf(slots, shown))) return false;
  const run = header.extension?.run;
  if (run === undefined) return header.added !== 0 || header.extension?.decimal !== undefined;
  return run.firstDot <= dot && (run.taken?.dot ?? 0) < dot;
}

/** The dot of the actor's own overwrite to which its increments belong; 0 if they belong to another kind of write. */
export function overwriteDotOf(slots: Slots, head: number, actor: number): number {
  const { extension } = headerOf(slots, slots.find(head, actor));
  return extension?.initial === undefined ? (extension?.run?.writeDot ?? 0) : 0;
}

/** Whether other actors have increments, and the shown write has overridden them all. */
export function hidesOtherIncrements(slots: Slots, head: number, actor: number): boolean {
  const shown = headerOf(slots, shownSlot(slots, head));
  let hidesAny = false;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    if (slots.actor(slot) === actor || !hasValue(slots, slot) || runOf(slots, slot) === undefined) continue;
    if (countsFor(slots, head, headerOf(slots, slot), shown)) return false;
    hidesAny = true;
  }
  return hidesAny;
}
