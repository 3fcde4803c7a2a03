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
 * A *touch* changes only the expiry, so the model of the value ignores it.
 */
import { NEVER } from '../../base/expiry-time.js';
import { FIRST_TIMESTAMP } from '../../base/hlc.js';
import { toStorable, type Value } from '../../base/value.js';
import * as type from '../../crdt/register/register.js';
import { type Dotted, has, observedRemoveReference } from '../reference-type.js';
import { lastOwnDot, type OnStore, type RecordedOp, type Scene, type Subject } from '../subject.js';
import { LONGEST_MS } from './expiry.js';
import { type ActorOrder, type Event, observed, seenBy, unobserved } from './event.js';
import { addDecimal } from '../../crdt/register/register-sums.js';
import { FIXED_ONE } from '../../base/fixed-point.js';
import { spanOf } from '../../base/span.js';
import { createBits, editBits, logBefore } from '../../crdt/register/register-bits.js';
import { VersionVector } from '../../crdt/version-vector.js';
import { NO_SLOT, type Slots } from '../../crdt/memory/slots.js';
import * as bits from './bits.js';
import { entriesOf, headerOf } from '../../crdt/register/register-writes.js';
import { Engine } from '../../store/engine.js';

export type RegisterOp =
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
interface Entry {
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
function replacesRuns(op: RegisterOp): boolean {
  return op.kind === 'set' && (op.isInitial !== true || op.bits !== undefined);
}

/** What remains of an entry. @param remains whether no write or deletion has seen this dot of its actor */
function remainderOf(entry: Entry, remains: (dot: number) => boolean, runRemains: (dot: number) => boolean): Entry[] {
  const { run } = entry;
  if (run === undefined) return [entry];
  if (!runRemains(run.firstDot)) return [];
  const amounts = run.amounts.filter(([dot]) => remains(dot));
  const writeDot = run.writeDot !== undefined && remains(run.writeDot) ? run.writeDot : undefined;
  return [{ ...entry, sum: amounts.reduce((sum, [, n]) => sum + n, 0), run: { ...run, writeDot, amounts } }];
}

function remainderAfter(entry: Entry, events: readonly Event<RegisterOp>[]): Entry[] {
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

function isChange(op: RegisterOp): op is Change {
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

function entryOfWrite(op: Extract<RegisterOp, { kind: 'set' }>, actor: number, dot: number): Entry {
  const { time, value, isInitial, isCached } = op;
  const edited = op.bits && { written: new Uint8Array(0), ops: [{ ...op.bits, time, actor, dot }] };
  return { actor, dot, time, value, isInitial, isCached, isCopy: false, sum: 0, edited };
}

function entryAfter(before: readonly Entry[], op: Change, actor: number, dot: number, order: ActorOrder): Entry {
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
function shownValues(entries: readonly Entry[], order: ActorOrder): Value[] {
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

/** The expiry that an actor's last event has left. */
interface Lease {
  /** The lease ends with a write or deletion that has seen this event. */
  readonly anchor: Event<RegisterOp>;
  /** The time of the actor's value, if it has one. */
  readonly time: number | undefined;
  readonly until: number;
  readonly touch?: { readonly stamp: number; readonly replaces: readonly number[] };
}

const LEASES = new WeakMap<Event<RegisterOp>, Lease>();

/** The entry that an increment has left. The model of the value runs first, and knows the order of the actors. */
function entryOf(event: Event<RegisterOp>, events: readonly Event<RegisterOp>[]): Entry {
  if (!ENTRY_OF_INCREMENT.has(event)) survivingEntries([...seenBy(event, events), event], () => 0);
  return ENTRY_OF_INCREMENT.get(event) as Entry;
}

function survivingLeases(events: readonly Event<RegisterOp>[]): Lease[] {
  const removals = events.filter((event) =>
    isChange(event.op) ? entryOf(event, events).source === undefined : event.op.kind !== 'touch',
  );
  return events.flatMap((event) => {
    if (event.op.kind === 'delete' || events.some(({ actor, dot }) => actor === event.actor && dot > event.dot))
      return [];
    const lease = LEASES.get(event) ?? leaseAfter(event, events);
    LEASES.set(event, lease);
    if (isChange(lease.anchor.op) && remainderAfter(entryOf(lease.anchor, events), events).length === 0) return [];
    return unobserved([lease.anchor], removals).map(() => lease);
  });
}

function leaseAfter(anchor: Event<RegisterOp>, events: readonly Event<RegisterOp>[]): Lease {
  const { actor, op } = anchor;
  if (op.kind === 'set') return { anchor, time: op.time, until: op.until ?? NEVER };
  const before = survivingLeases(seenBy(anchor, events));
  const own = before.find((lease) => lease.anchor.actor === actor);
  if (op.kind === 'touch') {
    const replaces = before.flatMap((lease) => [lease.time ?? 0, lease === own ? 0 : (lease.touch?.stamp ?? 0)]);
    const touch = { stamp: Math.max(op.time, Math.max(...replaces) + 1), replaces };
    return { anchor: own?.time === undefined ? anchor : own.anchor, time: own?.time, until: op.until, touch };
  }
  const { time, source } = entryOf(anchor, events);
  if (source !== undefined && (source === actor || own?.touch?.replaces.includes(time) === true))
    return { ...(own as Lease), anchor, time };
  return { anchor, time, until: before.find((lease) => lease.anchor.actor === source)?.until ?? NEVER };
}

/** When the register expires: at the latest of the expiries that no touch has replaced. */
function expiryTimeOf(events: readonly Event<RegisterOp>[]): number {
  const leases = survivingLeases(events);
  const attached = leases.filter(
    ({ time, touch }) =>
      time !== undefined || leases.some((other) => touch?.replaces.includes(other.time ?? -1) === true),
  );
  const replaced = new Set(attached.flatMap(({ touch }) => touch?.replaces ?? []));
  return Math.max(
    0,
    ...attached.filter(({ time, touch }) => !replaced.has(touch?.stamp ?? time ?? 0)).map(({ until }) => until),
  );
}

/** Edits bits, touches, initializes or adds a fraction, if the state allows it. */
function performExtended({ store, random, allows }: Scene, key: string): RegisterOp | undefined {
  const { cells, clock, expiryIndex, slots } = store.replica;
  const shown = store.register(key).get();
  // The model has no periods (`hasEndedBefore`), so increments that expire must not meet an initial write.
  if (shown === undefined && allows('expire') && allows('increment')) return undefined;
  // The store of another build does not recognise this build's `EncodedValue`, so it only receives edits.
  const mayEdit = allows('assign') && store instanceof Engine;
  if (mayEdit && random.chance(50) && (shown === undefined || bits.isString(shown as Value))) {
    const op = bits.drawBits(random);
    const { value, ranges } = bits.editOf((shown as string | undefined) ?? '', op);
    if (!store.byteKeys.editBits(spanOf(key), value, ranges)) return undefined;
    const time = clock.last;
    return shown === undefined
      ? { kind: 'set', time, value: '', isInitial: true, bits: op }
      : { kind: 'edit', time, bits: op };
  }
  if (shown === undefined) {
    if (!allows('assign') || random.chance(50)) return undefined;
    store.numbers.initialize(key, 0);
    return { kind: 'set', time: clock.last, value: 0, isInitial: true };
  }
  if (typeof shown === 'number' && allows('increment') && random.chance(40)) {
    store.numbers.add(key, undefined, (BigInt(shown * 2) * FIXED_ONE) / 2n, FIXED_ONE / 2n);
    return { kind: 'increment', n: 0.5, mayRun: true };
  }
  const entries = entriesOf(slots, cells.head(cells.findKey(type.register.tag, key)));
  if (!allows('expire') || entries.some((slot) => headerOf(slots, slot).extension?.initial !== undefined))
    return undefined;
  const until = random.chance(20) ? NEVER : expiryIndex.clock.now() + random.between(1, LONGEST_MS);
  store.expireAt(key, until);
  return { kind: 'touch', time: clock.last, until };
}

/** Deletes, increments or sets the register, at random. Returns the operations for the model. */
function performRandom(scene: Scene, key: string): RecordedOp<RegisterOp>[] {
  const { store, random, allows } = scene;
  const register = store.register<Value>(key);
  if (random.chance(20) && allows('remove')) {
    register.delete();
    return [{ op: { kind: 'delete' } }];
  }
  const op = scene.isUpgraded === true && random.chance(60) ? performExtended(scene, key) : undefined;
  if (op !== undefined) return [{ op }];
  const canIncrement = Number.isInteger(register.get() ?? 0);
  if (canIncrement && random.chance(60) && allows('increment')) return incrementAtRandom(scene, key);
  return allows('assign') ? [{ op: setAtRandom(scene, key) }] : [];
}

function incrementAtRandom({ store, random, isUpgraded }: Scene, key: string): RecordedOp<RegisterOp>[] {
  const op = { kind: 'increment', n: random.between(-2, 5), mayRun: isUpgraded === true } as const;
  const dotBefore = store.dot;
  store.register<Value>(key).increment(op.n);
  // `store.dot` counts the local operations. An extra operation means that the store first deleted an expired value.
  const hadExpired = store.dot - dotBefore !== 1;
  return hadExpired ? [{ op: { kind: 'delete' } }, { op }] : [{ op }];
}

/** Sets a value, sometimes with an expiry. After the write, `clock.last` is the timestamp that the store gave it. */
function setAtRandom({ store, random, allows, unique }: Scene, key: string): RegisterOp {
  const { clock, expiryIndex } = store.replica;
  const register = store.register<Value>(key);
  const value = random.chance(30) ? random.below(1000) : unique();
  if (!allows('expire') || random.chance(60)) {
    register.set(value);
    return { kind: 'set', time: clock.last, value };
  }
  const until = expiryIndex.clock.now() + random.between(1, LONGEST_MS);
  register.set(value, { expireAt: until });
  return { kind: 'set', time: clock.last, value, until };
}

/**
 * An entry of the reference implementation, a simple state-based CRDT with which the simulator also compares the real
 * register. It ignores expiry, and takes the actor from the `Dotted` wrapper of the entry.
 */
type ReferenceEntry = Entry | 'value' | 'run';

/** Each operation also leaves marks just below its dot: that its value remains, and the run that it may have begun. */
const MARK_OFFSETS = { value: 1 / 4, run: 1 / 2 } as const;

function asEntries(dots: readonly Dotted<ReferenceEntry>[]): Entry[] {
  return dots.flatMap(({ process, value }) => {
    const isMarked = (offset: number) => (dot: number) => has(dots, { process, n: dot - offset });
    return typeof value === 'string'
      ? []
      : remainderOf(value, isMarked(MARK_OFFSETS.value), isMarked(MARK_OFFSETS.run));
  });
}

const reference = observedRemoveReference<RegisterOp, ReferenceEntry>(
  // Returns the entries after an operation. `id` names the operation's author (`process`) and sequence number.
  (dots, op, id, order) => {
    const mark = (value: 'value' | 'run'): Dotted<ReferenceEntry> => ({ ...id, n: id.n - MARK_OFFSETS[value], value });
    const runs = replacesRuns(op) ? [] : dots.filter(({ value }) => value === 'run');
    if (op.kind === 'delete') return runs;
    if (op.kind === 'touch') return dots;
    if (op.kind === 'set') return [...runs, mark('value'), { ...id, value: entryOfWrite(op, id.process, id.n) }];
    const kept = dots.filter(({ process, value }) => process !== id.process || typeof value === 'string');
    return [
      ...kept,
      mark('value'),
      mark('run'),
      { ...id, value: entryAfter(asEntries(dots), op, id.process, id.n, order) },
    ];
  },
  // Returns the values that readers see.
  (dots, order) => shownValues(asEntries(dots), order),
);

/** How the cluster simulator writes and reads this type through the public API of a store. */
const onStore: OnStore<RegisterOp> = {
  perform(store, key, op) {
    if (op.kind === 'set') store.register(key).set(op.value);
    else if (op.kind === 'increment') store.register<number>(key).increment(Math.ceil(op.n));
    else if (op.kind === 'touch') store.expireAt(key, op.until);
    else if (op.kind === 'delete') store.register(key).delete();
  },
  value: (store, key) => store.register(key).values(),
  deletionOps: () => [{ op: { kind: 'delete' } }],
  exists: (values) => (values as unknown[]).length > 0,
  expiresAt: expiryTimeOf,
  kinds: ['assign', 'remove', 'expire', 'increment'],
  performRandom,
  /** If the store's background work has written to this key at `dot`, it has deleted an expired value. */
  describeBackgroundOp: (store, key) => (dot) =>
    lastOwnDot(store, type.register.tag, key) === dot ? { op: { kind: 'delete' } } : undefined,
};

/** Returns undefined if the register shows no string that can be edited. */
function performEdit(
  slots: Slots,
  head: number,
  self: number,
  dot: number,
  op: RegisterOp & { time: number },
  edit: bits.BitsOp,
): number | undefined {
  const isFirst = op.kind === 'set';
  const shown = isFirst ? '' : type.value(slots, head);
  if (!bits.isString(shown)) return undefined;
  const change = bits.editOf(shown, edit);
  const log = logBefore(slots, isFirst ? NO_SLOT : head, change, new VersionVector());
  if (log === undefined) return undefined;
  return isFirst
    ? createBits(slots, head, self, dot, { time: op.time, until: NEVER, isCached: false }, { ...change, log })
    : editBits(slots, head, self, dot, op.time, { ...change, log });
}

/**
 * The adapter for the test harness. The property tests (laws.ts) `draw` random operations, `perform` them directly on a
 * CRDT state (`slots` and `head`), and compare its `value` with the result of `model`.
 */
export const registerSubject: Subject<RegisterOp> = {
  crdt: type.register,
  draw(random) {
    if (random.chance(30)) {
      const edit = { time: FIRST_TIMESTAMP + random.below(5), bits: bits.drawBits(random) };
      return random.chance(25) ? { kind: 'set', value: '', isInitial: true, ...edit } : { kind: 'edit', ...edit };
    }
    if (random.chance(25)) return { kind: 'delete' };
    if (random.chance(40))
      return { kind: 'increment', n: random.chance(20) ? 0.5 : random.between(-2, 3), mayRun: random.chance(75) };
    const time = FIRST_TIMESTAMP + random.below(5);
    if (random.chance(35)) return { kind: 'touch', time, until: NEVER - 1000 * random.below(3) };
    if (random.chance(25)) return { kind: 'set', time, value: 0, isInitial: true };
    return {
      kind: 'set',
      time,
      value: random.pick(['a', 'b', 7, null, 'é', 9]),
      ...(random.chance(30) && { until: NEVER - random.between(1, 3) }),
      isCached: random.chance(30),
    };
  },
  perform(slots, head, self, dot, op) {
    if ((op.kind === 'edit' || op.kind === 'set') && op.bits !== undefined)
      return performEdit(slots, head, self, dot, op, op.bits);
    if (op.kind === 'touch')
      return type.isCleared(slots, head) ? undefined : type.touch(slots, head, self, dot, op.until, op.time);
    if (op.kind === 'increment' && op.n === 0.5)
      return typeof type.value(slots, head) === 'number'
        ? addDecimal(slots, head, self, dot, FIXED_ONE / 2n, op.mayRun)
        : undefined;
    if (op.kind === 'set' && op.isInitial === true)
      return type.initialize(slots, head, self, dot, { time: op.time, until: NEVER, isCached: false }, 0);
    if (op.kind === 'increment')
      return type.isIncrementable(slots, head)
        ? type.increment(slots, head, self, dot, op.n, NEVER, false, op.mayRun)
        : undefined;
    if (op.kind === 'set')
      return type.assign(slots, head, self, dot, op.time, toStorable(op.value), op.until, op.isCached);
    return head === NO_SLOT ? undefined : type.clear(slots, head, self, dot);
  },
  value: (slots, head) => type.values(slots, head),
  model: registerModel,
  onStore,
  reference,
};
