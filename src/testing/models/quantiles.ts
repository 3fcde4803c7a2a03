/**
 * Model of the type `quantiles`, a DDSketch. The model sorts all values that no clear has removed, and picks the exact
 * quantile. The real sketch only counts values per bucket, so the model then rounds its result in the same way: `keyOf`
 * finds the bucket of a value, and `valueOf` returns the value that represents the bucket. Both are the product's, so
 * the model accepts their result only within the error that the manual promises.
 */
import { keyOf, valueOf } from '../../crdt/sketches/ddsketch.js';
import * as type from '../../crdt/sketches/quantiles.js';
import type { OnStore, Subject } from '../subject.js';
import type { ActorOrder, Event } from './event.js';
import { byActor } from './generation.js';
import { remainingWrites, sketchReference } from './sketch.js';

export type QuantilesOp =
  /** Adds a value `n` times. */
  { readonly kind: 'measure'; readonly value: number; readonly n: number } | { readonly kind: 'clear' };

/** From the manual: the relative error of an estimate, and the size below which a value counts as zero. */
const [MAX_ERROR, SMALLEST] = [0.01, 1e-9];

/** The quantiles that are compared. */
const QUANTILES = [0, 0.25, 0.5, 0.9, 1];

export interface QuantilesValue extends Partial<type.Summary> {
  /** The value at each of QUANTILES; empty if nothing was added. */
  readonly shown: readonly number[];
}

/** The value that readers must see, given the writes that no clear has removed. `order` sorts their actors. */
function quantilesOf(
  writes: readonly Event<Extract<QuantilesOp, { kind: 'measure' }>>[],
  order: ActorOrder,
): QuantilesValue {
  const writesByActor = byActor(writes, order);
  const values = writesByActor
    .flat()
    .flatMap(({ op }) => Array.from({ length: op.n }, () => op.value))
    .sort((a, b) => a - b);
  const [min, max] = [values[0], values.at(-1)];
  if (min === undefined || max === undefined) return { shown: [] };
  // Adds in the order of the real type, actor by actor, because floating-point sums depend on the order.
  const sums = writesByActor.map((own) => own.reduce((sum, { op }) => sum + op.value * op.n, 0));
  const shown = QUANTILES.map((quantile) => {
    const rank = values.findIndex((_, i) => (i + 1) / values.length >= quantile);
    const exact = values[rank] as number;
    // Do not round the minimum and the maximum, because the sketch stores them exactly.
    if (rank === 0 || rank === values.length - 1) return exact;
    const rounded = Math.min(max, Math.max(min, valueOf(keyOf(exact))));
    return Math.abs(rounded - exact) <= Math.abs(exact) * MAX_ERROR + SMALLEST ? rounded : exact;
  });
  return { count: values.length, sum: sums.reduce((sum, own) => sum + own, 0), min, max, shown };
}

/** How the cluster simulator writes and reads this type through the public API of a store. */
const onStore: OnStore<QuantilesOp> = {
  perform(store, key, op) {
    if (op.kind === 'clear') store.quantiles(key).clear();
    else store.quantiles(key).add(op.value, op.n);
  },
  value: (store, key): QuantilesValue => ({
    ...store.quantiles(key).summary(),
    shown: store.quantiles(key).quantiles(QUANTILES) ?? [],
  }),
  deletionOps: () => [{ op: { kind: 'clear' } }],
  exists: (value) => (value as QuantilesValue).shown.length > 0,
  kinds: ['measure', 'clear'],
};

/**
 * The adapter for the test harness. The property tests (laws.ts) `draw` random operations, `perform` them directly on a
 * CRDT state (`slots` and `head`), and compare its `value` with the result of `model`.
 */
export const quantilesSubject: Subject<QuantilesOp> = {
  crdt: type.quantiles,
  draw: (random) =>
    random.chance(12)
      ? { kind: 'clear' }
      : {
          kind: 'measure',
          value: random.pick([0, 0.1, 0.3, -0.7, 12.5, 12.6, -1e6, 3e-12, random.below(1e6) / 7]),
          n: random.chance(80) ? 1 : random.between(2, 9),
        },
  perform(slots, head, self, dot, op) {
    if (op.kind === 'measure') return type.add(slots, head, self, dot, op.value, op.n);
    // Clearing an empty sketch changes nothing, which is reported as undefined.
    return type.quantiles.isLive(slots, head) ? type.clear(slots, head, self, dot) : undefined;
  },
  value: (slots, head): QuantilesValue => ({
    ...type.summary(slots, head),
    shown: type.valuesAt(slots, head, QUANTILES) ?? [],
  }),
  // The rule 'own' groups the writes by actor, because a sketch cannot remove single values. A clear that has seen the
  // first write of a group removes the whole group, including concurrent writes.
  model: (events, order) => quantilesOf(remainingWrites(events, order, 'own'), order),
  onStore,
  // A simple state-based CRDT with the same rule, with which the simulator also compares the real type.
  reference: sketchReference<QuantilesOp>(quantilesOf, 'own'),
};
