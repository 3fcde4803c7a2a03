/**
 * Model of the register: computes its correct value from the operations (*events*) that a replica has received. A write
 * or delete replaces all writes that its author (*actor*) had seen. Among the remaining, concurrent writes, the write
 * with the largest (time, actor) wins.
 *
 * An increment applies to the winning write that its author saw. The author keeps a *copy* of that write, with the sum
 * of its own increments. A write and its copies have the same `time`. Example: `us` writes 10, and then `eu` adds 2 and
 * `ap` adds 3. The register has the write and two copies, and shows 15. Concurrent *initial* writes count as one.
 *
 * Of a *run* of increments, a deletion removes those that it has seen, and the written number if it has seen that. A
 * write that has seen the first increment removes them all.
 *
 * An *edit* of bits applies to the winning write in the same way (bits.ts).
 *
 * A *touch* changes only the expiry, so the model of the value ignores it (register-expiry.ts).
 */
import { FIRST_TIMESTAMP } from '../../base/hlc.js';
import type { Value } from '../../base/value.js';
import * as bits from './bits.js';
import { type ActorOrder, type Event, observed, seenBy, unobserved } from './event.js';

export type RegisterOp = RegisterChange & {
  /** Whether an edit carries its expiry. */
  readonly mayCarry?: boolean;
};

type RegisterChange =
  | {
      readonly kind: 'set';
      readonly time: number;
      readonly value: Value;
      /** When the value expires. */
      readonly until?: number;
      /** Whether a node may evict the value. The model ignores that. */
      readonly isCached?: boolean;
      /** The model has no initial writes that expire. */
      readonly isInitial?: boolean;
      /** The first edit of an absent string, as the initial write of an empty one. */
      readonly bits?: bits.BitsOp;
    }
  | { readonly kind: 'edit'; readonly time: number; readonly bits: bits.BitsOp }
  | { readonly kind: 'touch'; readonly time: number; readonly until: number }
  | { readonly kind: 'delete' }
  | { readonly kind: 'increment'; readonly n: number; readonly mayRun?: boolean };

/** The state of one actor: its own write, or its copy of another actor's write that it has incremented. */
export interface Entry {
  readonly actor: number;
  readonly time: number;
  readonly value: Value;
  readonly isInitial?: boolean | undefined;
  /** The actor whose entry an increment has continued or copied. */
  readonly source?: number | undefined;
  readonly isCopy: boolean;
  /** The sum of this actor's increments. */
  readonly sum: number;
  readonly edited?: bits.EditedString | undefined;
  readonly isCached?: boolean | undefined;
  /** The dot of the operation that has left this entry. */
  readonly dot: number;
  readonly run?: Run | undefined;
}

interface Run {
  readonly firstDot: number;
  /** Undefined if the written number does not count. */
  readonly writeDot: number | undefined;
  readonly amounts: readonly (readonly [dot: number, n: number])[];
}

/** Whether the operation removes whole runs. */
export function replacesRuns(op: RegisterOp): boolean {
  return op.kind === 'set' && (op.isInitial !== true || op.bits !== undefined);
}

/** What remains of an entry. @param remains whether no write or deletion has seen this dot of its actor */
export function remainderOf(
  entry: Entry,
  remains: (dot: number) => boolean,
  runRemains: (dot: number) => boolean,
): Entry[] {
  const { run } = entry;
  if (run === undefined) return [entry];
  if (!runRemains(run.firstDot)) return [];
  const amounts = run.amounts.filter(([dot]) => remains(dot));
  const writeDot = run.writeDot !== undefined && remains(run.writeDot) ? run.writeDot : undefined;
  return [{ ...entry, sum: amounts.reduce((sum, [, n]) => sum + n, 0), run: { ...run, writeDot, amounts } }];
}

export function remainderAfter(entry: Entry, events: readonly Event<RegisterOp>[]): Entry[] {
  if (entry.run === undefined) return [entry];
  const unseenBy = (isRemoval: (op: RegisterOp) => boolean): ((dot: number) => boolean) => {
    const seen = observed(events.filter(({ op }) => isRemoval(op)))[entry.actor] ?? 0;
    return (dot) => dot > seen;
  };
  return remainderOf(
    entry,
    unseenBy(({ kind }) => kind === 'set' || kind === 'delete'),
    unseenBy(replacesRuns),
  );
}

function holdsWrite({ run }: Entry): boolean {
  return run === undefined || run.writeDot !== undefined;
}

/** An operation that belongs to the write that its author saw. */
type Change = Extract<RegisterOp, { kind: 'increment' | 'edit' }>;

export function isChange(op: RegisterOp): op is Change {
  return op.kind === 'increment' || op.kind === 'edit';
}

/**
 * Caches the entry that each increment produced. This is safe because it depends only on the increment's causal past.
 */
const ENTRY_OF_INCREMENT = new WeakMap<Event<RegisterOp>, Entry>();

/** All concurrent values, starting with the shown one. */
export function registerModel(events: readonly Event<RegisterOp>[], order: ActorOrder): Value[] {
  return shownValues(survivingEntries(events, order), order);
}

/**
 * Returns the surviving entries, at most one per actor. An event survives if no write or delete has seen it, and if it
 * is the last event of its actor.
 */
function survivingEntries(all: readonly Event<RegisterOp>[], order: ActorOrder): Entry[] {
  const events = all.filter(({ op }) => op.kind !== 'touch');
  const writesAndDeletes = events.filter(({ op }) => !isChange(op));
  const isLastOfActor = ({ actor, dot }: Event<RegisterOp>): boolean =>
    !events.some((other) => other.actor === actor && other.dot > dot);
  const surviving = unobserved(events, writesAndDeletes).filter(isLastOfActor);
  return surviving.flatMap((event) => {
    const { actor, dot, op } = event;
    if (op.kind === 'delete' || op.kind === 'touch') return [];
    if (op.kind === 'set') return [entryOfWrite(op, actor, dot)];
    // A change: reconstruct the entries that its author saw, and apply it to them.
    const entry =
      ENTRY_OF_INCREMENT.get(event) ??
      entryAfter(survivingEntries(seenBy(event, events), order), op, actor, dot, order);
    ENTRY_OF_INCREMENT.set(event, entry);
    return remainderAfter(entry, events);
  });
}

export function entryOfWrite(op: Extract<RegisterOp, { kind: 'set' }>, actor: number, dot: number): Entry {
  const { time, value, isInitial, isCached } = op;
  const edited = op.bits && { written: new Uint8Array(0), ops: [{ ...op.bits, time, actor, dot }] };
  return { actor, dot, time, value, isInitial, isCached, isCopy: false, sum: 0, edited };
}

export function entryAfter(before: readonly Entry[], op: Change, actor: number, dot: number, order: ActorOrder): Entry {
  if (op.kind === 'increment') return entryAfterIncrement(before, actor, dot, op, order);
  const winner = winnerFirst(before, order)[0] as Entry;
  const string = editedString(before, winner) ?? { written: bits.bytesOf(winner.value as string), ops: [] };
  const edited = bits.withOp(string, { ...op.bits, time: op.time, actor, dot });
  return { ...entryAfterIncrement(before, actor, dot, { n: 0 }, order), value: '', edited };
}

/** The string of a write with the edits of all entries; undefined if it has none. */
function editedString(entries: readonly Entry[], write: Entry): bits.EditedString | undefined {
  const edited = entries.filter((entry) => entry.edited !== undefined && countsFor(entries, entry, write));
  if (!bits.isString(write.value) || !edited.some(({ time }) => time === write.time)) return undefined;
  return bits.joinStrings(edited.map((entry) => entry.edited as bits.EditedString));
}

/** Adds `n` to the actor's entry for the winning write in `before`. If the actor has none, it copies that write. */
function entryAfterIncrement(
  before: readonly Entry[],
  actor: number,
  dot: number,
  { n, mayRun }: { readonly n: number; readonly mayRun?: boolean },
  order: ActorOrder,
): Entry {
  const [winner] = winnerFirst(before, order);
  const own = winner && before.find((entry) => entry.actor === actor && countsFor(before, entry, winner));
  const sum = (own?.sum ?? 0) + n;
  const isCached = (own ?? winner)?.isCached;
  let run: Run | undefined;
  if (own?.run !== undefined) run = { ...own.run, amounts: [...own.run.amounts, [dot, n]] };
  else if (isCached !== true && (mayRun === true || winner?.run !== undefined))
    run = { firstDot: dot, writeDot: own?.dot, amounts: [[dot, sum]] };
  if (own !== undefined && (holdsWrite(own) || own.time === winner?.time))
    return { ...own, dot, source: actor, sum, run };
  // Increments of an empty register are added to an imaginary write of 0.
  const write = winner ?? { time: FIRST_TIMESTAMP, value: 0 };
  return { ...write, actor, dot, isCached, isCopy: true, sum, run, source: winner?.actor };
}

function countsFor(entries: readonly Entry[], entry: Entry, write: Entry): boolean {
  const addsUp = ({ isInitial, time }: Entry): boolean =>
    isInitial === true || !entries.some((other) => other.time === time && holdsWrite(other));
  return entry.time === write.time || (entry.time < write.time && addsUp(entry) && addsUp(write));
}

/** Sorts the winner first: the latest time, then a write before its copies, then the largest actor. */
function winnerFirst(entries: readonly Entry[], order: ActorOrder): Entry[] {
  return entries.toSorted((a, b) => b.time - a.time || Number(a.isCopy) - Number(b.isCopy) || order(b.actor, a.actor));
}

/**
 * Returns one value per write, winner first, with the increments of all its copies added. Copies sort directly after
 * their write and are skipped. If the write itself was deleted, its first copy takes its place.
 */
export function shownValues(entries: readonly Entry[], order: ActorOrder): Value[] {
  const sumOf = (write: Entry): number =>
    entries.reduce((sum, entry) => sum + (countsFor(entries, entry, write) ? entry.sum : 0), 0);
  const sorted = winnerFirst(entries, order);
  const isPartOfPrevious = (entry: Entry, i: number): boolean =>
    (entry.isCopy || entry.isInitial === true || (entry.edited ?? entry.run) !== undefined) &&
    sorted.slice(0, i).some((other) => countsFor(entries, entry, other));
  return sorted
    .filter((entry, i) => !isPartOfPrevious(entry, i))
    .map((entry) => {
      const edited = editedString(entries, entry);
      if (edited !== undefined) return bits.valueOfString(edited, order);
      const isHeld = (other: Entry): boolean =>
        holdsWrite(other) && other.edited === undefined && countsFor(entries, other, entry);
      const value = holdsWrite(entry) ? entry.value : (sorted.find(isHeld)?.value ?? 0);
      return typeof value === 'number' ? value + sumOf(entry) : value;
    });
}
