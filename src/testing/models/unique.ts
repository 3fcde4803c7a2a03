/**
 * Model of the type `unique`, a HyperLogLog sketch that counts distinct elements. The hash of an element selects one
 * register of the sketch, and yields a *rank*. Each register keeps the highest rank among the elements that no clear
 * has removed. Adding an element that raises no register is a no-op, and is not recorded as an operation.
 *
 * The hash and the estimate are the product's, so the model accepts their result only near the true number.
 */
import { indexOf, entryOf, entryWith, rankOf, Registers } from '../../crdt/sketches/hyperloglog.js';
import * as type from '../../crdt/sketches/unique.js';
import type { Random } from '../random.js';
import type { OnStore, Subject } from '../subject.js';
import type { Event } from './event.js';
import { remainingWrites, sketchReference } from './sketch.js';

export type UniqueOp =
  | {
      /** Adds elements. */
      readonly kind: 'note';
      /** The operation adds `count` elements, numbered consecutively from `first` (see `elementNamed`). */
      readonly first: number;
      readonly count: number;
    }
  | { readonly kind: 'clear' };

export function elementNamed(n: number): string {
  return `caller ${n}`;
}

/** Twice the error that the manual promises for 95 of 100 estimates. */
const MAX_ERROR = 0.032;

/** Caches `entryOf` by element number. An *entry* packs the element's register index and rank into one number. */
const ENTRIES: number[] = [];

function estimateOf(writes: readonly Event<Extract<UniqueOp, { kind: 'note' }>>[]): number {
  const ranks = new Map<number, number>();
  const distinct = new Set<number>();
  for (const { op } of writes) {
    for (let n = op.first; n < op.first + op.count; n++) {
      distinct.add(n);
      const entry = (ENTRIES[n] ??= entryOf(elementNamed(n)));
      ranks.set(indexOf(entry), Math.max(ranks.get(indexOf(entry)) ?? 0, rankOf(entry)));
    }
  }
  const registers = new Registers();
  for (const [index, rank] of ranks) registers.raise(entryWith(index, rank));
  const estimate = registers.estimate();
  return Math.abs(estimate - distinct.size) <= Math.ceil(distinct.size * MAX_ERROR) ? estimate : distinct.size;
}

/**
 * Draws how many elements an operation adds: usually 1 to 3. Two rare sizes exercise special cases. 2,600 elements
 * switch the sketch to its dense representation. 600 elements overflow its list of 512 recent changes, so that it must
 * send its whole state instead of a delta.
 */
function drawCount(random: Random): number {
  if (random.chance(2)) return 2600;
  return random.chance(3) ? 600 : random.between(1, 3);
}

/** How the cluster simulator writes and reads this type through the public API of a store. */
const onStore: OnStore<UniqueOp> = {
  perform(store, key, op) {
    if (op.kind === 'clear') store.unique(key).clear();
    else for (let n = op.first; n < op.first + op.count; n++) store.unique(key).add(elementNamed(n));
  },
  value: (store, key) => store.unique(key).count(),
  deletionOps: () => [{ op: { kind: 'clear' } }],
  exists: (count) => (count as number) > 0,
  kinds: ['note', 'clear'],
  performRandom({ store, random, allows }, key) {
    const unique = store.unique(key);
    if (random.chance(10) && allows('clear')) {
      unique.clear();
      return [{ op: { kind: 'clear' } }];
    }
    if (!allows('note')) return [];
    const n = random.below(50);
    unique.add(elementNamed(n));
    return [{ op: { kind: 'note', first: n, count: 1 } }];
  },
};

/**
 * The adapter for the test harness. The property tests (laws.ts) `draw` random operations, `perform` them directly on a
 * CRDT state (`slots` and `head`), and compare its `value` with the result of `model`.
 */
export const uniqueSubject: Subject<UniqueOp> = {
  crdt: type.unique,
  draw(random) {
    if (random.chance(12)) return { kind: 'clear' };
    const count = drawCount(random);
    // Choose `first` so that operations often add some of the same elements.
    const spacing = count > 3 ? 100 : 1;
    return { kind: 'note', first: random.below(12) * spacing, count };
  },
  perform(slots, head, self, dot, op) {
    if (op.kind === 'clear') return type.unique.isLive(slots, head) ? type.clear(slots, head, self, dot) : undefined;
    const elements = Array.from({ length: op.count }, (_, i) => elementNamed(op.first + i));
    // Undefined reports a no-op to the harness.
    if (!elements.some((element) => type.wouldRaiseRegister(slots, head, element))) return undefined;
    return elements.reduce((newHead, element) => type.add(slots, newHead, self, dot, element), head);
  },
  value: (slots, head) => type.count(slots, head),
  // A sketch cannot remove single writes, so a clear removes whole groups of writes, even with concurrent additions to
  // them (sketch.ts). 'shared' means that several actors add to the same group.
  model: (events, order) => estimateOf(remainingWrites(events, order, 'shared')),
  onStore,
  reference: sketchReference<UniqueOp>(estimateOf, 'shared'),
};
