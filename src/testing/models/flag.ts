/**
 * Model of the enable-wins flag. Each operation replaces the operations that its author had seen. The flag is on if an
 * `enable` remains. Example: `us` disables the flag while `eu` concurrently enables it. The flag ends up enabled.
 */
import * as type from '../../crdt/scalars/flag.js';
import { NO_SLOT } from '../../crdt/memory/slots.js';
import { observedRemoveReference } from '../reference-type.js';
import type { OnStore, Subject } from '../subject.js';
import { unobserved } from './event.js';

interface FlagOp {
  readonly kind: 'enable' | 'disable';
}

/** How the cluster simulator writes and reads this type through the public API of a store. */
const onStore: OnStore<FlagOp> = {
  perform: (store, key, op) => store.flag(key)[op.kind](),
  value: (store, key) => store.flag(key).enabled(),
  deletionOps: () => [{ op: { kind: 'disable' } }],
  exists: (on) => on === true,
  kinds: ['enable', 'disable'],
};

/**
 * The adapter for the test harness. The property tests (laws.ts) `draw` random operations, `perform` them directly on a
 * CRDT state (`slots` and `head`), and compare its `value` with the result of `model`.
 */
export const flagSubject: Subject<FlagOp> = {
  crdt: type.flag,
  draw: (random) => ({ kind: random.chance(60) ? 'enable' : 'disable' }),
  perform(slots, head, self, dot, op) {
    if (op.kind === 'enable') return type.enable(slots, head, self, dot);
    // Disabling a flag without any state (NO_SLOT) is a no-op, which `perform` reports as undefined.
    return head === NO_SLOT ? undefined : type.disable(slots, head, self, dot);
  },
  value: (slots, head) => type.flag.isLive(slots, head),
  // `unobserved(events, events)` returns the operations that no other operation has seen, and so replaced.
  model: (events) => unobserved(events, events).some(({ op }) => op.kind === 'enable'),
  onStore,
  // The reference implementation keeps a list of the surviving enables. Each operation replaces the whole list.
  reference: observedRemoveReference<FlagOp, true>(
    (_dots, op, id) => (op.kind === 'enable' ? [{ ...id, value: true }] : []),
    (dots) => dots.length > 0,
  ),
};
