/**
 * Model of the window, a counter with one sum for each interval of time (*bucket*). Each actor has a sum of its own in
 * each bucket, and readers see the total.
 *
 * A clear removes buckets, and so does an add that finds them expired. A removal affects the sum of an actor only if it
 * had seen the actor's last add to that bucket. After an actor has learnt of a removal, its next add starts from 0.
 *
 * Example: an actor adds 5 and then 3 to a bucket, while another one clears the window and has seen only the 5. The
 * last add was not seen, so the bucket shows 8.
 *
 * An *event* is an operation with its author (`actor`), its sequence number (`dot`), and the version vector of the
 * operations that its author had seen (`context`).
 */
import { NO_SLOT } from '../../crdt/memory/slots.js';
import * as windows from '../../crdt/window/window.js';
import type { WindowOptions } from '../../store/data-types/handles/window.js';
import { checkedSetting } from '../declared-setting.js';
import type { ReferenceType } from '../reference-type.js';
import type { OnStore, Subject } from '../subject.js';
import { type ActorOrder, type Event, seenBy } from './event.js';

/** Width of a bucket in simulated worlds. */
const BUCKET_MS = 10;

export type WindowOp =
  | {
      readonly kind: 'add';
      /** The time at which the bucket begins. */
      readonly start: number;
      readonly n: number;
      /** How long buckets are kept; undefined to use the window's setting. */
      readonly keep: number | undefined;
      /**
       * The add expires the buckets that begin before `limits.own` (for its actor) or `limits.others` (for the rest).
       */
      readonly limits: windows.ExpiryLimits;
    }
  | { readonly kind: 'clear' };

/** The sum of one actor in one bucket, after its add with the number `dot`. */
interface ActorSum {
  readonly actor: number;
  readonly start: number;
  readonly dot: number;
  readonly sum: number;
}

/**
 * Returns the cutoff of an operation: it removes the sums in buckets that begin before this time.
 * @param isOwn whether the sums belong to the author of the operation
 */
function removesBefore(op: WindowOp, isOwn: boolean): number {
  if (op.kind === 'clear') return Infinity;
  return isOwn ? op.limits.own : op.limits.others;
}

/** Whether an event has removed the sum: the bucket is before the event's cutoff, and the event had seen the sum. */
function isRemoved({ actor, start, dot }: ActorSum, events: readonly Event<WindowOp>[], order: ActorOrder): boolean {
  // Compare actors with `order`, not `===`: a node that continues its actor after a restart has a new `event.actor`.
  return events.some(
    (event) => start < removesBefore(event.op, order(event.actor, actor) === 0) && (event.context[actor] ?? 0) >= dot,
  );
}

/** The start and the total of each bucket, in ascending order. */
function totalsOf(sums: readonly ActorSum[]): [number, number][] {
  const totals = new Map<number, number>();
  for (const { start, sum } of sums) totals.set(start, (totals.get(start) ?? 0) + sum);
  return [...totals].sort((a, b) => a[0] - b[0]);
}

/** Returns the start time and the sum of each bucket, in ascending order. */
export function windowModel(events: readonly Event<WindowOp>[], order: ActorOrder): [number, number][] {
  // Replay the adds, to compute the latest sum for each actor and bucket.
  const sums = new Map<string, ActorSum>();
  for (const event of events.toSorted((a, b) => a.dot - b.dot)) {
    const { actor, dot, op } = event;
    if (op.kind !== 'add') continue;
    const id = `${actor} ${op.start}`;
    const previous = sums.get(id);
    // The sum restarts from 0 if this add, or an operation that its author had seen, has removed the previous sum.
    const continues = previous !== undefined && !isRemoved(previous, [event, ...seenBy(event, events)], order);
    sums.set(id, { actor, start: op.start, dot, sum: op.n + (continues ? previous.sum : 0) });
  }
  return totalsOf([...sums.values()].filter((sum) => !isRemoved(sum, events, order)));
}

// The reference implementation: a simple state-based CRDT, with which the simulator also compares the real window. It
// never deletes a sum. It records each removal instead, and filters the sums when they are read.

/** The sums of an actor are removed if their bucket begins before `before`, and their dot is at most `dot`. */
interface Removal {
  readonly actor: number;
  readonly before: number;
  readonly dot: number;
}

interface WindowState {
  readonly sums: readonly ActorSum[];
  readonly removals: readonly Removal[];
}

function isKept({ actor, start, dot }: ActorSum, removals: readonly Removal[]): boolean {
  return !removals.some((removal) => removal.actor === actor && start < removal.before && dot <= removal.dot);
}

/**
 * Deduplicates removals: for each actor and dot, keeps the removal with the latest `before`, which implies the rest.
 */
function widestRemovals(removals: readonly Removal[]): Removal[] {
  const widest = new Map<string, Removal>();
  for (const removal of removals) {
    const id = `${removal.actor} ${removal.dot}`;
    if (removal.before > (widest.get(id)?.before ?? -Infinity)) widest.set(id, removal);
  }
  return [...widest.values()];
}

/** Keeps the sum with the latest dot for each actor and bucket. */
function newestSums(sums: readonly ActorSum[]): ActorSum[] {
  const newest = new Map<string, ActorSum>();
  for (const sum of sums) {
    const id = `${sum.actor} ${sum.start}`;
    if (sum.dot > (newest.get(id)?.dot ?? 0)) newest.set(id, sum);
  }
  return [...newest.values()];
}

const reference: ReferenceType<WindowOp, WindowState> = {
  nothing: { sums: [], removals: [] },
  perform(state, op, { process: author, n: newDot }, order) {
    // The author has seen exactly the sums in its state, so record a removal for each of them.
    const newRemovals = state.sums.map(({ actor, dot }) => ({
      actor,
      dot,
      before: removesBefore(op, order(author, actor) === 0),
    }));
    const removals = widestRemovals([...state.removals, ...newRemovals]);
    if (op.kind === 'clear') return { sums: state.sums, removals };
    const previous = state.sums.find(({ actor, start }) => actor === author && start === op.start);
    const sum = op.n + (previous !== undefined && isKept(previous, removals) ? previous.sum : 0);
    const others = state.sums.filter((other) => other !== previous);
    return { sums: [...others, { actor: author, start: op.start, dot: newDot, sum }], removals };
  },
  merge: (one, two) => ({
    sums: newestSums([...one.sums, ...two.sums]),
    removals: widestRemovals([...one.removals, ...two.removals]),
  }),
  shown: ({ sums, removals }) => totalsOf(sums.filter((sum) => isKept(sum, removals))),
};

/** How the cluster simulator writes and reads this type through the public API of a store. */
const onStore: OnStore<WindowOp> = {
  perform(store, key, op) {
    if (op.kind === 'add') store.window(key, windowOptions(op.keep)).add(op.n, op.start);
    else store.window(key, windowOptions()).clear();
  },
  value(store, key, expected) {
    const window = store.window(key, windowOptions());
    // A late addition can lie among dropped buckets, which only a sum from the beginning may reach.
    const sumBefore = (time: number): number => window.sum(Number.MIN_SAFE_INTEGER, time);
    return (expected as [number, number][]).map(([start]) => [start, sumBefore(start + BUCKET_MS) - sumBefore(start)]);
  },
  deletionOps: () => [{ op: { kind: 'clear' } }],
  exists: (buckets) => (buckets as unknown[]).length > 0,
  // The names by which a simulation can switch operations off. 'sum' stands for the adds.
  kinds: ['sum', 'clear'],
  // `inspector` reads internals of the store, such as its clock, which are needed to record the operation.
  performRandom({ store, random, inspector, now, allows }, key) {
    if (random.chance(10) && allows('clear')) {
      store.window(key).clear();
      return [{ op: { kind: 'clear' } }];
    }
    if (!allows('sum')) return [];
    const n = random.between(-3, 9);
    // Limit the time by the store's own clock, which may be wrong: the store refuses times far in its future.
    const at = Math.min(now + random.between(-80, 20), inspector.wall(store) + 20);
    const keep = random.chance(85) ? 60 : random.pick([30, 90]);
    const existingKeep = inspector.keep(store, key);
    const start = Math.floor(at / BUCKET_MS) * BUCKET_MS;
    // The store chooses when it drops old buckets, but the manual promises to keep those of the retention.
    const { own, others } = inspector.expiryLimits(store, key, start);
    const oldestKept = inspector.wall(store) - (existingKeep ?? keep);
    const limits = { own: Math.min(own, oldestKept), others: Math.min(others, oldestKept) };
    const add = (declared: number | undefined): void => store.window(key, windowOptions(declared)).add(n, at);
    // Normally `declared` is `keep`. If the window already has another retention, `checkedSetting` verifies that
    // `add(keep)` is refused, and returns undefined, so that the real add uses the window's retention.
    const declared = checkedSetting(keep, existingKeep, add);
    add(declared);
    return [{ op: { kind: 'add', start, n, keep: declared, limits } }];
  },
};

/**
 * The adapter for the test harness. The property tests (laws.ts) `draw` random operations, `perform` them directly on a
 * CRDT state (`slots` and `head`), and compare its `value` with the result of `model`.
 */
export const windowSubject: Subject<WindowOp> = {
  crdt: windows.window,
  draw(random) {
    if (random.chance(15)) return { kind: 'clear' };
    const limits = random.chance(60) ? { own: 0, others: 0 } : { own: random.below(8), others: random.below(8) };
    const keep = random.chance(80) ? 6 : random.pick([3, 9]);
    return { kind: 'add', start: random.below(8), n: random.between(-2, 9), keep, limits };
  },
  perform(slots, head, self, dot, op) {
    if (op.kind === 'add') {
      const { start, n, keep = 6, limits } = op;
      return windows.add(slots, head, self, dot, {
        start,
        n,
        keep,
        isRaised: keep === 9,
        bucket: 1 + (start % 3),
        limits,
      });
    }
    return head === NO_SLOT ? undefined : windows.clear(slots, head, self, dot);
  },
  value: (slots, head) => [...windows.buckets(slots, head, -Infinity, Infinity)].sort((a, b) => a[0] - b[0]),
  model: windowModel,
  onStore,
  reference,
};

function windowOptions(keep?: number): WindowOptions {
  return keep === undefined ? { bucket: BUCKET_MS } : { bucket: BUCKET_MS, keep };
}
