/**
 * Model of the type `top`, which finds the most frequent items with the Space-Saving algorithm. Each actor (writing
 * node) has a list of at most `capacity` items. The model rebuilds each list by replaying the actor's operations that
 * no clear has removed. If the list is full, a new item evicts the item with the lowest count, and inherits that count
 * as its possible error. The lists of all actors are then added up.
 *
 * Example: a list for two items has ann 5 and bob 2. Counting cy once replaces bob by cy 3, with an error of 2.
 *
 * `unlistedMax` is then 2: an item that is not in the list, like bob, was counted at most twice.
 */
import { MAX_TOP_ITEMS } from '../../base/limits.js';
import type { Estimate } from '../../crdt/sketches/space-saving.js';
import * as type from '../../crdt/sketches/top.js';
import type { OnStore, Subject } from '../subject.js';
import type { ActorOrder, Event } from './event.js';
import { byActor } from './generation.js';
import { remainingWrites, sketchReference } from './sketch.js';

export type TopOp =
  | { readonly kind: 'count'; readonly item: string; readonly n: number; readonly capacity: number }
  | { readonly kind: 'clear' };

interface TopValue {
  readonly total: number;
  readonly items: readonly Estimate[];
}

interface List {
  /** Maximum count of an item that is not listed. */
  readonly unlistedMax: number;
  readonly items: readonly Estimate[];
}

const EMPTY_LIST: List = { unlistedMax: 0, items: [] };

/** Returns the list after adding `n` to the count of `item`. */
function listAfter({ unlistedMax, items }: List, { item, n, capacity }: Extract<TopOp, { kind: 'count' }>): List {
  const raised = items.map((other) => (other.item === item ? { ...other, count: other.count + n } : other));
  const isNew = !items.some((other) => other.item === item);
  const sorted = raised.toSorted((a, b) => a.count - b.count || (a.item < b.item ? -1 : 1));
  // More than one item is evicted if this operation declares a lower capacity than earlier operations did.
  const surplus = Math.max(0, sorted.length + (isNew ? 1 : 0) - capacity);
  const [evicted, kept] = [sorted.slice(0, surplus), sorted.slice(surplus)];
  // A new item may have been counted and evicted before, so it starts from the highest count of an evicted item.
  const inherited = evicted.at(-1)?.count ?? unlistedMax;
  return { unlistedMax: inherited, items: isNew ? [...kept, { item, count: inherited + n, error: inherited }] : kept };
}

/** Adds up the counts of an item. A list that lacks the item may have counted it up to `unlistedMax` times. */
function estimateOf(item: string, lists: readonly List[]): Estimate {
  let [count, error] = [0, 0];
  for (const { unlistedMax, items } of lists) {
    const entry = items.find((other) => other.item === item);
    count += entry?.count ?? unlistedMax;
    error += entry?.error ?? unlistedMax;
  }
  return { item, count, error };
}

/**
 * The expected value: replays each actor's writes into a list, and adds the lists up. The highest count comes first.
 */
function topOf(writes: readonly Event<Extract<TopOp, { kind: 'count' }>>[], order: ActorOrder): TopValue {
  const writesByActor = byActor(writes, order);
  const lists = writesByActor.map((own) => own.reduce((list, { op }) => listAfter(list, op), EMPTY_LIST));
  const total = writesByActor.flat().reduce((sum, { op }) => sum + op.n, 0);
  const names = new Set(lists.flatMap(({ items }) => items.map(({ item }) => item)));
  const items = [...names].map((item) => estimateOf(item, lists));
  return { total, items: items.sort((a, b) => b.count - a.count || a.error - b.error || (a.item < b.item ? -1 : 1)) };
}

/** How the cluster simulator writes and reads this type through the public API of a store. */
const onStore: OnStore<TopOp> = {
  perform(store, key, op) {
    if (op.kind === 'clear') store.top(key).clear();
    else store.top(key, { items: op.capacity }).add(op.item, op.n);
  },
  value: (store, key) => ({ total: store.top(key).total(), items: store.top(key).largest(MAX_TOP_ITEMS) }),
  deletionOps: () => [{ op: { kind: 'clear' } }],
  exists: (value) => (value as TopValue).total > 0,
  kinds: ['count', 'clear'],
};

/**
 * The adapter for the test harness. The property tests (laws.ts) `draw` random operations, `perform` them directly on a
 * CRDT state (`slots` and `head`), and compare its `value` with the result of `model`.
 */
export const topSubject: Subject<TopOp> = {
  crdt: type.top,
  // `chance` takes a percentage. There are more names than any list can hold, so evictions are frequent.
  draw: (random) =>
    random.chance(12)
      ? { kind: 'clear' }
      : {
          kind: 'count',
          item: random.pick(['ann', 'bob', 'cy', 'dee', 'eve', 'é']),
          n: random.chance(70) ? 1 : random.between(2, 5),
          capacity: random.chance(80) ? 3 : random.between(1, 5),
        },
  perform(slots, head, self, dot, op) {
    if (op.kind === 'count') return type.add(slots, head, self, dot, op.item, op.n, op.capacity);
    // Clearing an empty state changes nothing, which `perform` reports as undefined.
    return type.top.isLive(slots, head) ? type.clear(slots, head, self, dot) : undefined;
  },
  value: (slots, head) => ({ total: type.total(slots, head), items: type.largest(slots, head, MAX_TOP_ITEMS) }),
  // `remainingWrites` drops the cleared writes. With 'own', each actor writes to its own list, and a clear removes the
  // lists that it has seen, as a whole.
  model: (events, order) => topOf(remainingWrites(events, order, 'own'), order),
  onStore,
  // The simple implementation with which the cluster simulator compares real replicas.
  reference: sketchReference<TopOp>(topOf, 'own'),
};
