/**
 * Model of the expiry of a key. Each change of the expiry replaces the times that its author knew. After concurrent
 * changes, several times can be left: the key expires at the latest one. Without any, it never expires.
 *
 * Example: two nodes change the expiry 5 at the same time, one to 3 and the other to 4. The key expires at 4.
 *
 * Tests compare the real type (crdt/scalars/expiry.ts) with two oracles: `expiryModel` computes the result from the history of
 * all operations, and `expiryReference` is a naive CRDT that simulations run alongside.
 */
import { NEVER } from '../../base/expiry-time.js';
import * as type from '../../crdt/scalars/expiry.js';
import { isActorKind, NO_SLOT } from '../../crdt/memory/slots.js';
import { NO_PARENT } from '../../store/replica/cells/cells.js';
import type { Engine } from '../../store/engine.js';
import { observedRemoveReference } from '../reference-type.js';
import { lastOwnDot, type OnStore, type RecordedOp, type Subject } from '../subject.js';
import { type Event, sees, unobserved } from './event.js';

export interface ExpiryOp {
  /** Milliseconds since 1970, NEVER, or REMOVED. Negative if a deletion has kept it. */
  readonly time: number;
  /** Set if it replaces only kept times, and its author's own. */
  readonly dropsKept?: true;
}

/** A special `time` that removes the expiry, as deleting or overwriting the key does. */
const REMOVED = 0;
export const REMOVE_EXPIRY: RecordedOp<ExpiryOp> = { op: { time: REMOVED } };

/** The store's own last change of the expiry of a key. */
export function lastExpiryOp({ replica: { cells, self, slots } }: Engine, key: string): RecordedOp<ExpiryOp> {
  const head = cells.head(cells.find(type.expiry.tag, cells.encode(key, NO_PARENT), NO_PARENT));
  const own = slots.find(head, self);
  if (own === NO_SLOT) return REMOVE_EXPIRY;
  const time = type.isKept(slots, own) ? -type.timeIn(slots, own) : type.timeIn(slots, own);
  // Any other change leaves no time of another actor.
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot))
    if (slot !== own && isActorKind(slots.actor(slot)) && slots.value(slot) !== REMOVED)
      return { op: { time, dropsKept: true } };
  return { op: { time } };
}

/** The expected expiry: the latest time among the changes that no later change has replaced. */
export function expiryModel(events: readonly Event<ExpiryOp>[]): number {
  // A change survives unless the author of another change had observed it.
  const drops = events.filter(({ op }) => op.dropsKept === true);
  const overwrites = events.filter(({ op }) => op.dropsKept !== true);
  const surviving = unobserved(events, overwrites).filter(
    (event) => !drops.some((drop) => drop.actor === event.actor && sees(drop, event)),
  );
  return latest(surviving.map(({ op }) => op.time));
}

/** The state is a list of times, each tagged with the id of its operation. */
const expiryReference = observedRemoveReference<ExpiryOp, number>(
  (entries, { time, dropsKept }, id) => [
    ...entries.filter(({ process, value }) => dropsKept === true && value > REMOVED && process !== id.process),
    ...(time === REMOVED ? [] : [{ ...id, value: time }]),
  ],
  // Readers see the latest time in the list.
  (entries) => latest(entries.map(({ value }) => value)),
);

/** The longest time to live that the workload sets. A simulation lasts a second or two, so keys expire during it. */
export const LONGEST_MS = 400;

/**
 * Sets expiries through the public API of a store, in simulated clusters. The simulator treats an expiry as a second
 * key with the same name. Readers never see that key, so it has no `value` and never `exists`.
 */
const onStore: OnStore<ExpiryOp> = {
  perform: (store, key, { time }) => void store.expireAt(key, time),
  value: () => undefined,
  deletionOps: () => [REMOVE_EXPIRY],
  exists: () => false,
  allowedDeadlines: (events) => [expiryModel(events)],
  kinds: ['expire'],
  /** Sets a random expiry, and returns the operations to add to the history. */
  performRandom({ store, random }, key) {
    const neverExpires = random.chance(/* percent */ 10);
    const time = neverExpires ? Infinity : store.replica.expiryIndex.clock.now() + random.between(1, LONGEST_MS);
    const isApplied = store.expireAt(key, time);
    // The API takes Infinity for "never", which the state stores as the finite number NEVER.
    return isApplied ? [{ op: { time: Math.min(time, NEVER) } }] : [];
  },
  /**
   * Identifies the store's background writes, so that the history includes them. If `dot` is the store's last write to
   * this expiry, the store has removed it, or restored a kept one. Other dots do not concern this expiry.
   */
  describeBackgroundOp: (store, key) => (dot) =>
    lastOwnDot(store, type.expiry.tag, key) === dot ? lastExpiryOp(store, key) : undefined,
};

/**
 * The adapter for the test harness. The property tests (laws.ts) `draw` random operations, `perform` them directly on a
 * CRDT state (`slots` and `head`), and compare its `value` with the result of `model`.
 */
export const expirySubject: Subject<ExpiryOp> = {
  crdt: type.expiry,
  draw: (random) => ({ time: random.pick([REMOVED, 1, 2, 3, NEVER]) }),
  perform(slots, head, self, dot, { time }) {
    if (time !== REMOVED) return type.expireAt(slots, head, self, dot, time);
    // An empty state (NO_SLOT) has nothing to remove. Returning undefined reports that nothing has changed.
    return head === NO_SLOT ? undefined : type.clear(slots, head, self, dot);
  },
  value: (slots, head) => (head === NO_SLOT ? NEVER : type.expiry.expiry?.time(slots, head)),
  model: expiryModel,
  onStore,
  reference: expiryReference,
};

/** The latest of the times; NEVER if there is none, or if all are removals or kept. */
function latest(times: readonly number[]): number {
  const set = times.filter((time) => time > REMOVED);
  return set.length === 0 ? NEVER : Math.max(...set);
}
