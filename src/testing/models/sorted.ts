/**
 * Model of one member of a sorted set. A `set` or `remove` cancels all operations that its author had seen. Of the
 * remaining `set` operations, the one with the largest (time, actor) gives the score, unless its bound refuses it.
 * The remaining increments are added. The member exists if any `set` or increment remains.
 *
 * Example: `us` sets the score to 10 while `eu` increments it by 2. The score is 12.
 */
import { spanOf } from '../../base/span.js';
import { NO_SLOT } from '../../crdt/memory/slots.js';
import * as type from '../../crdt/containers/sorted.js';
import type { Engine } from '../../store/engine.js';
import { observedRemoveReference } from '../reference-type.js';
import type { OnStore, RecordedOp, Scene, Subject } from '../subject.js';
import { INCONSISTENT_READS, liveElements } from './containers.js';
import { type ActorOrder, type Event, unobserved } from './event.js';

export type SortedOp =
  | { readonly kind: 'set'; readonly time: number; readonly score: number; readonly bound?: type.Bound | undefined }
  | { readonly kind: 'increment'; readonly n: number }
  | { readonly kind: 'remove' };

/** The member's score; undefined if it does not exist. */
export function memberModel(events: readonly Event<SortedOp>[], order: ActorOrder): number | undefined {
  const cancelling = events.filter(({ op }) => op.kind !== 'increment');
  // `unobserved` keeps the events that no author of a cancelling event had seen.
  const surviving = unobserved(events, cancelling).filter(({ op }) => op.kind !== 'remove');
  if (surviving.length === 0) return undefined;
  const sets = surviving.flatMap(({ actor, op }) => (op.kind === 'set' ? [{ actor, ...op }] : []));
  const added = surviving.reduce((sum, { op }) => sum + (op.kind === 'increment' ? op.n : 0), 0);
  return scoreAfter(sets, order) + added;
}

/** Applies concurrent `set` operations one after the other, as a single server would. */
function scoreAfter(sets: (Extract<SortedOp, { kind: 'set' }> & { actor: number })[], order: ActorOrder): number {
  let result: number | undefined;
  for (const { score, bound } of sets.sort((a, b) => a.time - b.time || order(a.actor, b.actor)))
    result = bound === undefined ? score : (bound === 'highest' ? Math.max : Math.min)(result ?? score, score);
  return result ?? 0;
}

/** The timestamp that a write gets at this time of the clock. One with a bound may get the next tick. */
function timestampOf(time: number, bound: type.Bound | undefined): number {
  return Math.abs(type.boundedTime(time, bound));
}

const BOUNDS = [undefined, 'highest', 'lowest'] as const;

/** How the cluster simulator writes and reads this type through the public API of a store. */
const onStore: OnStore<SortedOp> = {
  // An operation does not name a member, so apply it to the fixed member "m".
  perform(store, key, op) {
    const sorted = store.sorted(key);
    if (op.kind === 'set') sorted.set('m', op.score);
    else if (op.kind === 'increment') sorted.increment('m', op.n);
    else sorted.delete('m');
  },
  // Returns all [member, score] pairs, after checking that the different read methods agree with each other.
  value(store, key) {
    const sorted = store.sorted(key);
    const all = sorted.range(0, Number.MAX_SAFE_INTEGER);
    const isRanked = all.every(({ member, score }, i) => sorted.rank(member) === i && sorted.score(member) === score);
    const isLastOnTop = sorted.top(1)[0]?.member === all.at(-1)?.member;
    const isConsistent = isRanked && isLastOnTop && sorted.size() === all.length;
    return isConsistent ? all.map(({ member, score }) => [member, score]) : INCONSISTENT_READS;
  },
  deletionOps: removalsOfClear,
  exists: (members) => (members as unknown[]).length > 0,
  // The existing members, sorted by score and then by name.
  combineElements: (members) =>
    [...members]
      .filter((entry): entry is [string, number] => entry[1] !== undefined)
      .sort(([nameA, scoreA], [nameB, scoreB]) => scoreA - scoreB || (nameA < nameB ? -1 : 1)),
  kinds: ['set', 'increment', 'remove', 'clear'],
  performRandom,
};

/**
 * The adapter for the test harness. The property tests (laws.ts) `draw` random operations, `perform` them directly on a
 * CRDT state (`slots` and `head`), and compare its `value` with the result of `model`.
 */
export const sortedSubject: Subject<SortedOp> = {
  crdt: type.sorted,
  draw(random) {
    const dice = random.below(100);
    if (dice < 50) return { kind: 'increment', n: random.pick([1, 2, 5, -3, 0, 0.5]) };
    if (dice >= 80) return { kind: 'remove' };
    const [time, score, bound] = [random.between(2, 6), random.pick([10, 20, 0, -7, 2.5]), random.pick(BOUNDS)];
    return { kind: 'set', time: timestampOf(time, bound), score, bound };
  },
  perform(slots, head, self, dot, op) {
    // As in the real handle, `hasDroppedSums` tells `add` that a tombstone of this member may have been dropped.
    if (op.kind === 'increment') return type.add(slots, head, self, dot, op.n, slots.hasDroppedSums);
    if (op.kind === 'set') return type.assign(slots, head, self, dot, type.boundedTime(op.time, op.bound), op.score);
    return head === NO_SLOT ? undefined : type.remove(slots, head, self, dot);
  },
  value: (slots, head) => (type.sorted.isLive(slots, head) ? type.score(slots, head) : undefined),
  model: memberModel,
  onStore,
  // A second, simple implementation, with which the simulator compares replicas. Its state is the list of surviving
  // operations. The first callback applies an operation to that list, and the second computes the score from it.
  reference: observedRemoveReference<SortedOp, SortedOp>(
    (survivors, op, id) => {
      if (op.kind === 'increment') return [...survivors, { ...id, value: op }];
      return op.kind === 'set' ? [{ ...id, value: op }] : [];
    },
    (survivors, order) => {
      if (survivors.length === 0) return undefined;
      const sets = survivors.flatMap(({ process, value }) =>
        value.kind === 'set' ? [{ actor: process, ...value }] : [],
      );
      const added = survivors.reduce((sum, { value }) => sum + (value.kind === 'increment' ? value.n : 0), 0);
      return scoreAfter(sets, order) + added;
    },
  ),
};

/**
 * Calls a random method of the sorted set, and returns its operations for the model. `dice` selects the method. If this
 * simulation has disabled that method, control falls through to the next method.
 */
function performRandom({ store, random, elements, allows }: Scene, key: string): readonly RecordedOp<SortedOp>[] {
  const sorted = store.sorted(key);
  const element = `m${random.below(elements)}`;
  const dice = random.below(100);
  if (dice < 7 && allows('clear')) {
    const removed = removalsOfClear(store, key);
    sorted.clear();
    return removed;
  }
  if (dice < 25 && allows('remove')) {
    sorted.delete(element);
    return [{ op: { kind: 'remove' }, element }];
  }
  if (dice < 50 && allows('set')) {
    const score = random.between(-3, 9) * 1.5;
    const bound = random.pick(BOUNDS);
    if (bound === undefined) sorted.set(element, score);
    else store.elements(type.sorted.tag, spanOf(key)).setScore(spanOf(element), score, bound);
    return [{ op: { kind: 'set', time: timestampOf(store.replica.clock.last, bound), score, bound }, element }];
  }
  if (!allows('increment')) return [];
  const n = random.pick([0, 1, 2, -3, 0.5]);
  sorted.increment(element, n);
  return [{ op: { kind: 'increment', n }, element }];
}

/** The operations that a clear will perform: one removal per member. Call it before the clear. */
function removalsOfClear(store: Engine, key: string): RecordedOp<SortedOp>[] {
  return liveElements(store, type.sorted, key).map((element) => ({ op: { kind: 'remove' }, element }));
}
