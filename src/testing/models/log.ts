/**
 * Model of the capped log, and the subject with which the tests use it (subject.ts). Entries are sorted by their id:
 * (time, actor, dot). The log shows the N entries with the largest ids, where N is the smallest cap that any append has
 * declared.
 *
 * A clear removes the entries up to an id, its *floor*: the id of the newest entry that its author could see. The
 * highest floor counts. An entry stays if its id is above that floor, or if its author knew that floor, because the
 * entry was then appended after the clear. To remove such a late entry, the next clear sets a slightly higher floor.
 *
 * Example: appends have the times 1, 5, 7 and 9, a clear has the floor 5, and the smallest cap is 1. The log shows the
 * entry with the time 9.
 */
import { toMilliseconds } from '../../base/hlc.js';
import { DEFAULT_LOG_CAP } from '../../base/limits.js';
import type { Value } from '../../base/value.js';
import * as type from '../../crdt/log.js';
import { checkedSetting } from '../declared-setting.js';
import type { Random } from '../random.js';
import { type Dotted, has, type ReferenceType } from '../reference-type.js';
import type { OnStore, RecordedOp, Scene, Subject } from '../subject.js';
import { type ActorOrder, type Event, seenBy } from './event.js';

export type LogOp =
  | {
      readonly kind: 'append';
      /** The time by which the entry is sorted. Readers see `time - lift`. */
      readonly time: number;
      /** How far the store has moved the entry, to place it after entries from a clock that is ahead (crdt/log.ts). */
      readonly lift: number;
      readonly value: Value;
      /** Undefined to use the log's cap. */
      readonly cap: number | undefined;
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

/** The smallest floating-point number above a positive one. A number has 52 bits after its leading one. */
function justAfter(time: number): number {
  return time + 2 ** (Math.floor(Math.log2(time)) - 52);
}

// The model.

interface Id {
  readonly time: number;
  readonly actor: number;
  readonly dot: number;
}

type Events = readonly Event<LogOp>[];

export function logModel(events: Events, order: ActorOrder): [number, Value][] {
  const caps = events.map(({ op }) => (op.kind === 'append' ? (op.cap ?? Infinity) : Infinity));
  return shownEntries(new UncappedLog(events, order).entries(events), Math.min(...caps));
}

/** The log without its cap. Floors are the same as with it, because no cap removes the newest entry. */
class UncappedLog {
  readonly #events: Events;
  readonly #order: ActorOrder;
  /** Caches the results of `#floorOf`. */
  readonly #floors = new Map<Event<LogOp>, Id | undefined>();

  constructor(events: Events, order: ActorOrder) {
    this.#events = events;
    this.#order = order;
  }

  /** The entries of a replica that has exactly these events, sorted. */
  entries(visible: Events): (Id & Content)[] {
    const floor = this.#highestFloor(visible);
    const entries = visible.flatMap((event) => {
      const { actor, dot, op } = event;
      if (op.kind !== 'append') return [];
      const entry = { ...op, actor, dot };
      const stays = floor === undefined || this.#compare(entry, floor) > 0 || this.#knewFloor(event, floor);
      return stays ? [entry] : [];
    });
    return entries.sort((a, b) => this.#compare(a, b));
  }

  #knewFloor(append: Event<LogOp>, floor: Id): boolean {
    const known = this.#highestFloor(seenBy(append, this.#events));
    return known !== undefined && this.#compare(known, floor) === 0;
  }

  /** Undefined if none of the events is a clear. */
  #highestFloor(visible: Events): Id | undefined {
    const floors = visible.flatMap((event) => (event.op.kind === 'clear' ? (this.#floorOf(event) ?? []) : []));
    return floors.sort((a, b) => this.#compare(a, b)).at(-1);
  }

  #floorOf(clear: Event<LogOp>): Id | undefined {
    if (!this.#floors.has(clear)) this.#floors.set(clear, this.#computeFloor(clear));
    return this.#floors.get(clear);
  }

  #computeFloor(clear: Event<LogOp>): Id | undefined {
    const seen = seenBy(clear, this.#events);
    const previous = this.#highestFloor(seen);
    const newest = this.entries(seen).at(-1);
    if (newest === undefined) return previous;
    if (previous === undefined || this.#compare(newest, previous) >= 0) return newest;
    // All entries came after the previous clear, and lie below its floor.
    return { time: justAfter(previous.time), actor: clear.actor, dot: clear.dot };
  }

  #compare(a: Id, b: Id): number {
    return a.time - b.time || this.#order(a.actor, b.actor) || a.dot - b.dot;
  }
}

// The reference implementation (reference-type.ts).

type Entry = Dotted<Value> & Content;

interface LogState {
  readonly entries: readonly Entry[];
  /** The highest floor of all clears. */
  readonly floor: Entry | undefined;
  /** The smallest declared cap. */
  readonly cap: number;
}

function compareEntries(a: Entry, b: Entry, order: ActorOrder): number {
  return a.time - b.time || order(a.process, b.process) || a.n - b.n;
}

/** The entry with the largest id. */
function highest(entries: readonly (Entry | undefined)[], order: ActorOrder): Entry | undefined {
  const defined = entries.filter((entry) => entry !== undefined);
  return defined.sort((a, b) => compareEntries(a, b, order)).at(-1);
}

/** The entries of one side that survive a merge. A side that has the winning floor has only entries that stay. */
function entriesThatStay(side: LogState, floor: Entry | undefined, order: ActorOrder): readonly Entry[] {
  if (floor === undefined) return side.entries;
  const hasFloor = side.floor !== undefined && compareEntries(side.floor, floor, order) === 0;
  return hasFloor ? side.entries : side.entries.filter((entry) => compareEntries(entry, floor, order) > 0);
}

const reference: ReferenceType<LogOp, LogState> = {
  nothing: { entries: [], floor: undefined, cap: Infinity },
  perform({ entries, floor, cap }, op, id, order) {
    if (op.kind === 'append') {
      const entry = { ...id, time: op.time, lift: op.lift, value: op.value };
      return { entries: [...entries, entry], floor, cap: Math.min(cap, op.cap ?? Infinity) };
    }
    const newest = highest(entries, order);
    const areAllBelowFloor = floor !== undefined && newest !== undefined && compareEntries(newest, floor, order) <= 0;
    const raised = areAllBelowFloor ? { ...floor, ...id, time: justAfter(floor.time) } : (newest ?? floor);
    return { entries: [], floor: raised, cap };
  },
  merge(one, two, _seenByOne, _seenByTwo, order) {
    const floor = highest([one.floor, two.floor], order);
    const ofOne = entriesThatStay(one, floor, order);
    const onlyOfTwo = entriesThatStay(two, floor, order).filter((entry) => !has(ofOne, entry));
    return { entries: [...ofOne, ...onlyOfTwo], floor, cap: Math.min(one.cap, two.cap) };
  },
  shown({ entries, cap }, order) {
    const sorted = entries.toSorted((a, b) => compareEntries(a, b, order));
    return shownEntries(sorted, cap);
  },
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
  const lift = inspector.lift(store, key);
  const append = (cap: number | undefined): void => store.log(key, logOptions(cap)).append(value, { at });
  const declaredCap = checkedSetting(wantedCap, existingCap, append);
  append(declaredCap);
  const time = (at ?? toMilliseconds(store.replica.clock.last)) + lift;
  // The first append to a log declares the default if it has no cap of its own.
  const cap = declaredCap ?? (existingCap === undefined ? DEFAULT_LOG_CAP : undefined);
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
    const { time, lift, value, cap = USUAL_CAP } = op;
    return type.append(slots, head, self, dot, { time: time - lift, lift, value, bytes: 1, cap });
  },
  value: (slots, head) => shownEntries(type.newest(slots, head, Infinity).flat(), Infinity),
  model: logModel,
  onStore,
  reference,
};
