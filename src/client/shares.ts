/**
 * Records what a session must repeat after a reconnect, because the node may lack it:
 *
 *   shares     the parts of gauges and presences that belong to the session. They end with the node's process
 *   sums       with `exactlyOnce`, the sum of the session's increments of each counter
 *   policies   the policies that the session has declared for collections
 *
 * Shares and sums belong to this session alone. Other programs may have changed a policy since, so a node applies a
 * repeated one only while it knows no other (store/collections/policy.ts). Expiries are not repeated, because a
 * repetition would override the changes of other programs in all regions.
 *
 * Example: the client sets the gauge `calls` to 3 at node A. A crashes, and the share of 3 ends with it. The client
 * connects to node B and sets its share there to 3 again.
 *
 * Invariant: a record is the effect of exactly those writes that a node has executed. Writes are executed in the order
 * of their numbers, so these are all writes up to the highest executed number, except the refused ones.
 */
import type { EncodedValue } from '../base/encoded-value.js';
import type { CollectionOperand } from '../protocol/collections.js';
import { Op } from '../protocol/methods.js';
import type { Operation } from '../protocol/operands.js';
import type { Call } from './pending.js';
import type { Target } from './target.js';

/** A key, and the operation that restores something there. */
export type Repetition = readonly [target: Target, operation: Operation];
type Repetitions = Map<string, Repetition>;

export class WriteRecord {
  readonly #repetitions: Repetitions = new Map();
  /** The writes that may not be executed yet, by number, oldest first. */
  readonly #waiting = new Map<number, Call>();
  readonly #apply: (repetitions: Repetitions, write: Call) => void;

  /** @param apply `applyShare`, `applySum` or `applyPolicy` */
  constructor(apply: (repetitions: Repetitions, write: Call) => void) {
    this.#apply = apply;
  }

  get isEmpty(): boolean {
    return this.#repetitions.size === 0 && this.#waiting.size === 0;
  }

  /** Records a write of the caller that no node has executed yet. */
  noteCalled(write: Call): void {
    this.#waiting.set(write.id, write);
  }

  /** Drops a write that was refused or cancelled, and so has no effect. */
  forget(id: number): void {
    this.#waiting.delete(id);
  }

  /** Applies all writes up to `id`, which have been executed. */
  noteExecuted(id: number): void {
    for (const write of this.#waiting.values()) {
      if (write.id > id) break;
      this.#apply(this.#repetitions, write);
      this.#waiting.delete(write.id);
    }
  }

  all(): Repetition[] {
    return [...this.#repetitions.values()];
  }
}

/** A gauge has a single share. A presence has one for each member that the session has announced. */
export function applyShare(shares: Repetitions, { target, operation }: Call): void {
  const { code, value } = operation;
  // The operand of `leave` is the name of the member.
  const name = JSON.stringify([target.type, target.key, code === Op.presence.leave ? value : operation.name]);
  // `gauge.set` replaces the recorded number, and `add` adds to it.
  const n = operation.n + (code === Op.gauge.set ? 0 : (shares.get(name)?.[1].n ?? 0));
  if (code === Op.presence.join) shares.set(name, [target, operation]);
  // A member has left, or the share of a gauge is back at 0.
  else if (n === 0) shares.delete(name);
  else shares.set(name, [target, { ...operation, code: Op.gauge.set, n }]);
}

/** The writes that `applySum` needs. */
export const SUM_CODES: readonly number[] = [
  Op.counter.increment,
  Op.counter.reset,
  Op.counter.delete,
  Op.store.delete,
];

/**
 * In a recorded sum, `at` is the number of the last increment, and `step` is 1 if the session has reset or deleted the
 * counter since. The sum never starts again from 0, because nodes merge it with earlier versions. Instead, the last sum
 * that was reset is repeated before it, and the node subtracts that one.
 *
 * Example: write 1 adds 1,000, write 2 resets the counter, and write 3 adds 1. The record is "1,000 at write 1, reset"
 * and "1,001 at write 3".
 */
export function applySum(sums: Repetitions, { id, target, operation }: Call): void {
  const { key } = target;
  const recorded = sums.get(key);
  if (operation.code !== Op.counter.increment) {
    if (recorded) recorded[1].step = 1;
    return;
  }
  // No key begins with U+0000. The deletion puts the new sum behind the one that was reset.
  if (recorded?.[1].step === 1) sums.set(`\u0000${key}`, recorded).delete(key);
  const n = operation.n + (recorded?.[1].n ?? 0);
  sums.set(key, [target, { ...operation, expiry: undefined, code: Op.store.stateSum, n, at: id, step: 0 }]);
}

/** Records each distinct policy once. `configure` ends the earlier policies of its collection. */
export function applyPolicy(policies: Repetitions, { target, operation }: Call): void {
  const policy = (operation.value as EncodedValue).decode() as CollectionOperand;
  const { name } = policy;
  if (policy.replaces) for (const [text, [, earlier]] of policies) if (earlier.name === name) policies.delete(text);
  policies.set(JSON.stringify(policy), [target, { ...operation, name }]);
}
