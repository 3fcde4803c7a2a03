/**
 * Model of the capped log, and the subject with which the tests use it (subject.ts). Entries are sorted by their id:
 * (time, actor, dot). A clear removes the entries that its author has seen. An append removes those of them that are
 * beyond its cap, which can include its own entry. The log shows the N remaining entries with the largest
 * ids. N is the smallest cap among the last appends of the actors, except those that a clear has seen. An
 * append to a log without entries also counts as a clear.
 *
 * Example: with the cap 1, `us` appends at the times 5 and 9, and `eu` at 7. The log shows the entry with the time 9.
 * After a clear by `us` that has not seen the entry of `eu`, it shows that one.
 */
import { toMilliseconds } from '../../base/hlc.js';
import { DEFAULT_LOG_CAP } from '../../base/limits.js';
import type { Value } from '../../base/value.js';
import * as type from '../../crdt/log.js';
import { checkedSetting } from '../declared-setting.js';
import type { Random } from '../random.js';
import { type Dotted, mergeDotted, type ReferenceType } from '../reference-type.js';
import type { OnStore, RecordedOp, Scene, Subject } from '../subject.js';
import { type ActorOrder, type Event, seenBy, sees, unobserved } from './event.js';

export type LogOp =
  | {
      readonly kind: 'append';
      /** The time by which the entry is sorted. Readers see `time - lift`. */
      readonly time: number;
      /** How far the store has moved the entry, to place it after entries from a clock that is ahead (crdt/log.ts). */
      readonly lift: number;
      readonly value: Value;
      readonly cap: number;
    }
  | { readonly kind: 'clear' };

/** The fields of an entry that determine what readers see. */
interface Content<V = Value> {
  readonly time: number;
  readonly lift: number;
  readonly value: V;
}

/** The time and the value of the last `cap` entries. */
function shownEntries<V>(sorted: readonly Content<V>[], cap: number): [number, V][] {
  return sorted.slice(Math.max(0, sorted.length - cap)).map(({ time, lift, value }) => [time - lift, value]);
}

// The model.

type Append = Event<Extract<LogOp, { kind: 'append' }>>;
type Events = readonly Event<LogOp>[];

/** Caches the results of `foundBy` and `keptBy`. */
const FOUND = new WeakMap<Event<LogOp>, readonly Append[]>();
const KEPT = new WeakMap<Event<LogOp>, readonly Append[]>();

export function logModel(events: Events, order: ActorOrder): [number, Value][] {
  const sorted = inOrder(remaining(events, order), order).map(({ op }) => op);
  return shownEntries(sorted, capAfter(events, order));
}

function appendsIn(events: Events): Append[] {
  return events.filter((event): event is Append => event.op.kind === 'append');
}

function capAfter(events: Events, order: ActorOrder): number {
  const clears = events.filter((event) => event.op.kind === 'clear' || foundBy(event, events, order).length === 0);
  const uncleared = unobserved(appendsIn(events), clears).toSorted((a, b) => a.dot - b.dot);
  return Math.min(...new Map(uncleared.map(({ actor, op }) => [actor, op.cap])).values());
}

/** The appends whose entries no operation has removed. The latest operations include the removals of earlier ones. */
function remaining(events: Events, order: ActorOrder): Append[] {
  const latest = unobserved(events, events);
  return appendsIn(events).filter((append) =>
    latest.every(
      (event) => (event !== append && !sees(event, append)) || keptBy(event, events, order).includes(append),
    ),
  );
}

/** The appends whose entries the author of an operation had before it. */
function foundBy(event: Event<LogOp>, events: Events, order: ActorOrder): readonly Append[] {
  if (!FOUND.has(event)) FOUND.set(event, remaining(seenBy(event, events), order));
  return FOUND.get(event) as readonly Append[];
}

/** The appends whose entries the author of an operation had after it. */
function keptBy(event: Event<LogOp>, events: Events, order: ActorOrder): readonly Append[] {
  if (event.op.kind === 'clear') return [];
  if (!KEPT.has(event))
    KEPT.set(event, inOrder([...foundBy(event, events, order), event as Append], order).slice(-event.op.cap));
  return KEPT.get(event) as readonly Append[];
}

function inOrder(appends: readonly Append[], order: ActorOrder): Append[] {
  return appends.toSorted((a, b) => a.op.time - b.op.time || order(a.actor, b.actor) || a.dot - b.dot);
}

// The reference implementation (reference-type.ts).

interface LogState {
  readonly entries: readonly Dotted<Content>[];
  /** The cap of each process's last append. */
  readonly caps: readonly Dotted<number>[];
}

/** The newest `n` entries, sorted. */
function newestOf(entries: LogState['entries'], n: number, order: ActorOrder): Dotted<Content>[] {
  return entries.toSorted((a, b) => a.value.time - b.value.time || order(a.process, b.process) || a.n - b.n).slice(-n);
}

const reference: ReferenceType<LogOp, LogState> = {
  nothing: { entries: [], caps: [] },
  perform(state, op, id, order) {
    if (op.kind === 'clear') return reference.nothing;
    const otherCaps = state.entries.length === 0 ? [] : state.caps.filter(({ process }) => process !== id.process);
    return {
      entries: newestOf([...state.entries, { ...id, value: op }], op.cap, order),
      caps: [...otherCaps, { ...id, value: op.cap }],
    };
  },
  merge: (one, two, seenByOne, seenByTwo) => ({
    entries: mergeDotted(one.entries, two.entries, seenByOne, seenByTwo),
    caps: mergeDotted(one.caps, two.caps, seenByOne, seenByTwo),
  }),
  shown: ({ entries, caps }, order) =>
    shownEntries(
      newestOf(entries, Math.min(...caps.map(({ value }) => value)), order).map(({ value }) => value),
      Infinity,
    ),
};

// Operations through the handles of a store, for simulated clusters.

/** The cap that most appends declare. */
const USUAL_CAP = 3;

function logOptions(cap: number | undefined): { cap?: number } {
  return cap === undefined ? {} : { cap };
}

function performRandom(scene: Scene, key: string): RecordedOp<LogOp>[] {
  const { store, random, allows } = scene;
  if (random.chance(10) && allows('clear')) {
    store.log(key).clear();
    return [{ op: { kind: 'clear' } }];
  }
  return allows('append') ? [{ op: appendAtRandom(scene, key) }] : [];
}

function appendAtRandom({ store, random, inspector, now, unique }: Scene, key: string): LogOp {
  const value = unique();
  // The store's clock can be wrong, and it refuses times that are far ahead of it.
  const latest = inspector.wall(store) + 20;
  const at = random.chance(40) ? undefined : Math.min(now + random.between(-60, 20), latest);
  const wantedCap = random.chance(85) ? USUAL_CAP : random.pick([2, 5, undefined]);
  const existingCap = inspector.cap(store, key);
  const append = (cap: number | undefined): void => store.log(key, logOptions(cap)).append(value, { at });
  const declaredCap = checkedSetting(wantedCap, existingCap, append);
  append(declaredCap);
  const lift = inspector.lift(store, key);
  const time = (at ?? toMilliseconds(store.replica.clock.last)) + lift;
  const cap = existingCap ?? declaredCap ?? DEFAULT_LOG_CAP;
  return { kind: 'append', value, cap, time, lift };
}

const onStore: OnStore<LogOp> = {
  perform(store, key, op) {
    if (op.kind === 'append') store.log(key, logOptions(op.cap)).append(op.value, { at: op.time - op.lift });
    else store.log(key).clear();
  },
  value(store, key) {
    const entries = store.log(key).last(1000);
    return entries.map(({ at, value }) => [at, value]);
  },
  deletionOps: () => [{ op: { kind: 'clear' } }],
  exists: (entries) => (entries as unknown[]).length > 0,
  kinds: ['append', 'clear'],
  performRandom,
};

// Operations on a bare state, for the laws.

function draw(random: Random): LogOp {
  if (random.chance(20)) return { kind: 'clear' };
  return {
    kind: 'append',
    time: random.between(1, 6),
    lift: random.chance(80) ? 0 : random.below(4),
    value: random.below(100),
    cap: random.chance(80) ? USUAL_CAP : random.between(1, 5),
  };
}

export const logSubject: Subject<LogOp> = {
  crdt: type.log,
  draw,
  perform(slots, head, self, dot, op) {
    if (op.kind === 'clear') return type.size(slots, head) === 0 ? undefined : type.clear(slots, head, self, dot);
    const { time, lift, value, cap } = op;
    return type.append(slots, head, self, dot, { time: time - lift, lift, value, bytes: 1, cap });
  },
  value: (slots, head) => shownEntries(type.newest(slots, head, Infinity).flat(), Infinity),
  model: logModel,
  onStore,
  reference,
};
