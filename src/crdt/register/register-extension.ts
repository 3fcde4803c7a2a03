/**
 * The optional parts of a register's write (register-codec.ts):
 *
 *   flags, [count, (actor, dot, sum) …] [decimal sum as a text] [stamp, value dot, count, replaced stamp …]
 *   [origin, since, write dot] [log] [first dot, last dot, write dot, taken dot, [taken sum, taken decimal sum]]
 */
import type { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { formatFixed, MAX_DECIMAL_CHARACTERS, parseFixed } from '../../base/fixed-point.js';
import { MAX_NAME_BYTES } from '../../base/limits.js';

/** What an actor had added to a counter up to a dot. The actor has a name, because its number is local. */
export type Counted = readonly [actor: string, dot: number, sum: number];

/** A change of the expiry (register-expiry.ts). */
export interface Touch {
  /** A hybrid timestamp that identifies the touch, and exceeds all that it replaces. */
  readonly stamp: number;
  /** The dot with which the actor last changed the value in its slot, or NO_VALUE. */
  readonly valueDot: number;
  /** The times of the writes, and the stamps of the touches, whose expiries no longer apply. */
  readonly replaces: readonly number[];
  /** Whether it becomes bare when another actor removes its value, instead of going too. Every new touch does. */
  readonly outlivesValue?: boolean | undefined;
}

/** The `valueDot` of a *bare* touch, whose slot has no value. */
export const NO_VALUE: number = 0;

/** Marks an edit, which only carries its expiry (register-carried.ts). */
export interface Carried {
  /** The time of the write that was edited first, by which touches refer to it; or OWN_TIME. */
  readonly origin: number;
  /** The hybrid timestamp at which the expiry was set, or one of the three codes below. */
  readonly since: number;
  /** The dot of the actor's own write that has set the expiry; NO_VALUE without one, and once another has replaced it. */
  readonly writeDot: number;
}

/** Stands for the time of the write itself, in one byte. */
export const OWN_TIME: number = 0;
/** The edit has created the key, or has replaced one of another type. Both are earlier than any timestamp. */
export const CREATED: number = 1;
export const REPLACED: number = 2;

export const OF_NEW_KEY: Carried = { origin: OWN_TIME, since: CREATED, writeDot: NO_VALUE };
export const OF_REPLACED_KEY: Carried = { origin: OWN_TIME, since: REPLACED, writeDot: NO_VALUE };

/** An actor's increments of a number (register-runs.ts). All dots are those of that actor. */
export interface Run {
  readonly firstDot: number;
  readonly lastDot: number;
  /** The dot of the written number in this slot; NO_VALUE for a copy, and once a deletion has taken it. */
  readonly writeDot: number;
  /** The sums as the latest deletion has seen them. */
  readonly taken?: { readonly dot: number; readonly added: number; readonly decimal: bigint } | undefined;
}

export function isSpent(run: Run | undefined): boolean {
  return run?.taken !== undefined && run.taken.dot >= run.lastDot;
}

export interface Extension {
  /** Set for an initial write (register-sums.ts). Lists the parts of the counter that it has replaced, if any. */
  readonly initial?: readonly Counted[] | undefined;
  /** The sum of the actor's increments with fractions or beyond ±2^53, in fixed point. */
  readonly decimal?: bigint | undefined;
  readonly touch?: Touch | undefined;
  readonly carried?: Carried | undefined;
  /** The encoded log of a string whose bits were edited (bit-edits.ts). */
  readonly edits?: Uint8Array | undefined;
  readonly run?: Run | undefined;
}

const [INITIAL, DECIMAL, EDITS] = [1, 2, 8];
export const TOUCH = 4;
export const RUN = 16;
export const CARRIED = 32;
export const OUTLIVES_VALUE = 64;

/** Undefined if no part is present, so that the write keeps its plain form. */
export function unlessEmpty(extension: Extension): Extension | undefined {
  return flagsOf(extension) === 0 ? undefined : extension;
}

function flagsOf({ initial, decimal, touch, carried, edits, run }: Extension): number {
  return (
    (initial === undefined ? 0 : INITIAL) |
    (decimal === undefined ? 0 : DECIMAL) |
    (touch === undefined ? 0 : TOUCH) |
    (touch?.outlivesValue === true ? OUTLIVES_VALUE : 0) |
    (carried === undefined ? 0 : CARRIED) |
    (edits === undefined ? 0 : EDITS) |
    (run === undefined ? 0 : RUN)
  );
}

export function writeExtension(w: Writer, extension: Extension): void {
  const { initial, decimal, touch, carried, edits, run } = extension;
  w.uint(flagsOf(extension));
  if (initial !== undefined) w.uint(initial.length);
  for (const [actor, dot, sum] of initial ?? []) {
    w.string(actor);
    w.uint(dot);
    w.int(sum);
  }
  if (decimal !== undefined) w.string(formatFixed(decimal));
  if (touch !== undefined) writeTouch(w, touch);
  if (carried !== undefined) {
    w.uint(carried.origin);
    w.uint(carried.since);
    w.uint(carried.writeDot);
  }
  if (edits !== undefined) w.bytes(edits);
  if (run !== undefined) writeRun(w, run);
}

function writeRun(w: Writer, { firstDot, lastDot, writeDot, taken }: Run): void {
  w.uint(firstDot);
  w.uint(lastDot);
  w.uint(writeDot);
  w.uint(taken?.dot ?? 0);
  if (taken === undefined) return;
  w.int(taken.added);
  w.string(formatFixed(taken.decimal));
}

function readRun(r: Reader): Run {
  const [firstDot, lastDot, writeDot, dot] = [r.uint(), r.uint(), r.uint(), r.uint()];
  if (writeDot >= firstDot || firstDot > lastDot || dot > lastDot) throw malformed('increments out of order');
  const taken = dot === 0 ? undefined : { dot, added: r.int(), decimal: readDecimal(r) };
  return { firstDot, lastDot, writeDot, taken };
}

function writeTouch(w: Writer, touch: Touch): void {
  w.uint(touch.stamp);
  w.uint(touch.valueDot);
  w.uint(touch.replaces.length);
  for (const stamp of touch.replaces) w.uint(stamp);
}

/** Errors: MALFORMED_MESSAGE. */
export function readExtension(r: Reader): Extension {
  const flags = r.uint();
  if (flags === 0 || flags >= 2 * OUTLIVES_VALUE || (flags & (OUTLIVES_VALUE | TOUCH)) === OUTLIVES_VALUE)
    throw malformed('unknown flags');
  return {
    initial: (flags & INITIAL) === 0 ? undefined : readCounted(r),
    decimal: (flags & DECIMAL) === 0 ? undefined : readDecimal(r),
    touch: (flags & TOUCH) === 0 ? undefined : readTouch(r, (flags & OUTLIVES_VALUE) !== 0),
    carried: (flags & CARRIED) === 0 ? undefined : { origin: r.uint(), since: r.uint(), writeDot: r.uint() },
    // A copy, because a header can outlive the block of its write.
    edits: (flags & EDITS) === 0 ? undefined : new Uint8Array(r.view(r.left)),
    run: (flags & RUN) === 0 ? undefined : readRun(r),
  };
}

function readCounted(r: Reader): Counted[] {
  const parts: Counted[] = [];
  for (let left = r.count(3); left > 0; left--) parts.push([r.string(2 * MAX_NAME_BYTES), r.uint(), r.int()]);
  return parts;
}

function readDecimal(r: Reader): bigint {
  const text = r.string(MAX_DECIMAL_CHARACTERS);
  const decimal = parseFixed(text);
  if (decimal === undefined || formatFixed(decimal) !== text) throw malformed('a sum that is no number');
  return decimal;
}

function readTouch(r: Reader, outlivesValue: boolean): Touch {
  const stamp = r.uint();
  const valueDot = r.uint();
  const replaces: number[] = [];
  for (let left = r.count(1); left > 0; left--) replaces.push(r.uint());
  if (replaces.some((other) => other >= stamp)) throw malformed('an expiry that replaces a later one');
  return { stamp, valueDot, replaces, outlivesValue };
}

function malformed(what: string): MerganserError {
  return new MerganserError('MALFORMED_MESSAGE', `a write has ${what}`);
}
