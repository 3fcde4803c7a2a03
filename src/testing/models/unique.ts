/**
 * Model of the type `unique`, a HyperLogLog sketch. The hash of an element selects one of its registers and a rank.
 * Each register has the highest rank among the elements that no clear has removed (sketch.ts). Adding an
 * element that raises no register is not an operation.
 */
import { indexOf, entryOf, entryWith, rankOf, Registers } from '../../crdt/hyperloglog.js';
import * as type from '../../crdt/unique.js';
import type { Random } from '../random.js';
import type { OnStore, Subject } from '../subject.js';
import type { Event } from './event.js';
import { remainingWrites, sketchReference } from './sketch.js';

export type UniqueOp =
  | {
      readonly kind: 'note';
      /** Number of elements to add, with consecutive numbers from `first` on. */
      readonly first: number;
      readonly count: number;
    }
  | { readonly kind: 'clear' };

export function elementNamed(n: number): string {
  return `caller ${n}`;
}

/** Caches the register and rank of each element, in one number, by the number of the element. */
const ENTRIES: number[] = [];

function estimateOf(writes: readonly Event<Extract<UniqueOp, { kind: 'note' }>>[]): number {
  const ranks = new Map<number, number>();
  for (const { op } of writes) {
    for (let n = op.first; n < op.first + op.count; n++) {
      const entry = (ENTRIES[n] ??= entryOf(elementNamed(n)));
      ranks.set(indexOf(entry), Math.max(ranks.get(indexOf(entry)) ?? 0, rankOf(entry)));
    }
  }
  const registers = new Registers();
  for (const [index, rank] of ranks) registers.raise(entryWith(index, rank));
  return registers.estimate();
}

/** Usually a few elements. Sometimes enough for the dense form of the sketch, or for more changes than it remembers. */
function drawCount(random: Random): number {
  if (random.chance(2)) return 2600;
  return random.chance(3) ? 600 : random.between(1, 3);
}

/** Operations through the handles of a store, for simulated clusters. */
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

/** Describes the type to the tests (subject.ts). `draw` and `perform` work on a bare state, for the laws. */
export const uniqueSubject: Subject<UniqueOp> = {
  crdt: type.unique,
  draw(random) {
    if (random.chance(12)) return { kind: 'clear' };
    const count = drawCount(random);
    // The ranges of different operations overlap.
    const spacing = count > 3 ? 100 : 1;
    return { kind: 'note', first: random.below(12) * spacing, count };
  },
  perform(slots, head, self, dot, op) {
    if (op.kind === 'clear') return type.unique.isLive(slots, head) ? type.clear(slots, head, self, dot) : undefined;
    const elements = Array.from({ length: op.count }, (_, i) => elementNamed(op.first + i));
    if (!elements.some((element) => type.wouldRaiseRegister(slots, head, element))) return undefined;
    return elements.reduce((newHead, element) => type.add(slots, newHead, self, dot, element), head);
  },
  value: (slots, head) => type.count(slots, head),
  model: (events, order) => estimateOf(remainingWrites(events, order, 'shared')),
  onStore,
  reference: sketchReference<UniqueOp>(estimateOf, 'shared'),
};
