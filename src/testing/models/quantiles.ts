/**
 * Model of the type `quantiles`. It sorts the values that no clear has removed (sketch.ts), and picks
 * the exact quantile. It then rounds that value as the sketch does, to the representative of its bucket
 * (crdt/ddsketch.ts).
 */
import { keyOf, valueOf } from '../../crdt/ddsketch.js';
import * as type from '../../crdt/quantiles.js';
import type { OnStore, Subject } from '../subject.js';
import type { ActorOrder, Event } from './event.js';
import { byActor } from './generation.js';
import { remainingWrites, sketchReference } from './sketch.js';

export type QuantilesOp =
  /** Adds a value `n` times. */
  { readonly kind: 'measure'; readonly value: number; readonly n: number } | { readonly kind: 'clear' };

/** The quantiles that are compared. */
const SHARES = [0, 0.25, 0.5, 0.9, 1];

export interface QuantilesValue extends Partial<type.Summary> {
  /** The value at each of SHARES; empty if nothing was added. */
  readonly shown: readonly number[];
}

function quantilesOf(
  writes: readonly Event<Extract<QuantilesOp, { kind: 'measure' }>>[],
  order: ActorOrder,
): QuantilesValue {
  const added = byActor(writes, order);
  const values = added
    .flat()
    .flatMap(({ op }) => Array.from({ length: op.n }, () => op.value))
    .sort((a, b) => a - b);
  const [min, max] = [values[0], values.at(-1)];
  if (min === undefined || max === undefined) return { shown: [] };
  // Adds in the order of the real type, actor by actor, because floating-point sums depend on the order.
  const sums = added.map((own) => own.reduce((sum, { op }) => sum + op.value * op.n, 0));
  const shown = SHARES.map((share) => {
    const rank = Math.floor(share * (values.length - 1));
    const exact = values[rank] as number;
    // The sketch knows its minimum and maximum exactly.
    if (rank === 0 || rank === values.length - 1) return exact;
    return Math.min(max, Math.max(min, valueOf(keyOf(exact))));
  });
  return { count: values.length, sum: sums.reduce((sum, own) => sum + own, 0), min, max, shown };
}

/** Operations through the handles of a store, for simulated clusters. */
const onStore: OnStore<QuantilesOp> = {
  perform(store, key, op) {
    if (op.kind === 'clear') store.quantiles(key).clear();
    else store.quantiles(key).add(op.value, op.n);
  },
  value: (store, key): QuantilesValue => ({
    ...store.quantiles(key).summary(),
    shown: store.quantiles(key).quantiles(SHARES) ?? [],
  }),
  deletionOps: () => [{ op: { kind: 'clear' } }],
  exists: (value) => (value as QuantilesValue).shown.length > 0,
  kinds: ['measure', 'clear'],
};

/** Describes the type to the tests (subject.ts). `draw` and `perform` work on a bare state, for the laws. */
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
    return type.quantiles.isLive(slots, head) ? type.clear(slots, head, self, dot) : undefined;
  },
  value: (slots, head): QuantilesValue => ({
    ...type.summary(slots, head),
    shown: type.valuesAt(slots, head, SHARES) ?? [],
  }),
  model: (events, order) => quantilesOf(remainingWrites(events, order, 'own'), order),
  onStore,
  reference: sketchReference<QuantilesOp>(quantilesOf, 'own'),
};
