/**
 * Records the state that a session must resend after a reconnect, because the node may lack it:
 *
 *   shares     the parts of gauges and presences that belong to the session. They end with the node's process
 *   sums       with `exactlyOnce`, the sum of the session's increments of each counter
 *   policies   the policies that the session has declared for collections
 *
 * Shares and sums belong to this session alone. Other programs may have changed a policy since, so a node applies a
 * resent policy only if it knows no other policy (store/features/collections/policy.ts). Expiries are not resent, because that
 * would override the changes of other programs in all regions.
 *
 * Example: the client sets the gauge `calls` to 3 at node A. A crashes, and the share of 3 ends with it. The client
 * connects to node B and sets its share there to 3 again.
 *
 * Invariant: the recorded state reflects exactly the writes that a node has executed. The session numbers its writes
 * (`id`), and nodes execute them in that order. So once write 7 is executed, so are all earlier ones that were not
 * refused.
 */
import { assert } from '../base/assert.js';
import { IN_PAGE } from '../base/in-page.js';
import type { EncodedValue } from '../base/encoded-value.js';
import type { CollectionOperand } from '../protocol/collections.js';
import { Op } from '../protocol/methods.js';
import type { Operation } from '../protocol/operands.js';
import type { Call } from './pending.js';
import type { Target } from './target.js';

/** An operation that restores one share, sum or policy after a reconnect. A `join` has the time of its call. */
export type Repetition = readonly [target: Target, operation: Operation, calledAt?: number];
/** The map keys identify a share, sum or policy. Repetitions are sent in the insertion order of the map. */
type Repetitions = Map<string, Repetition>;

/** Accumulates one kind of state. A write enters with `noteCalled`, and takes effect with `noteExecuted`. */
export class ReplayState {
  readonly repetitions: Repetitions = new Map();
  /** The writes that may not be executed yet, by number, oldest first. */
  readonly #waiting = new Map<number, Call>();
  readonly #apply: (repetitions: Repetitions, write: Call) => void;
  #lastApplied = 0;

  /** @param apply folds an executed write into the repetitions: `applyShare`, `applySum` or `applyPolicy` */
  constructor(apply: (repetitions: Repetitions, write: Call) => void) {
    this.#apply = apply;
  }

  get isEmpty(): boolean {
    return this.repetitions.size === 0 && this.#waiting.size === 0;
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
    if (this.#waiting.size === 0) return;
    for (const write of this.#waiting.values()) {
      if (write.id > id) break;
      if (!IN_PAGE) assert(write.id > this.#lastApplied, 'a record applies each write once, in order');
      if (!IN_PAGE) this.#lastApplied = write.id;
      this.#apply(this.repetitions, write);
      this.#waiting.delete(write.id);
    }
  }

  /** The recorded share of a gauge. */
  amountOf(target: Target): number {
    return this.repetitions.get(shareKeyOf(target, ''))?.[1].n ?? 0;
  }

  all(): Repetition[] {
    return [...this.repetitions.values()];
  }
}

/**
 * Records a write to a gauge or presence. A gauge has one entry, and a presence has one per joined member.
 *
 *   gauge.set        records a `set` with the operation's number `n`
 *   gauge.add        records a `set` with the recorded number plus `n`
 *   presence.join    records the `join` itself
 *   presence.leave   deletes the member's entry
 */
export function applyShare(shares: Repetitions, { target, operation, calledAt }: Call): void {
  const { code, value } = operation;
  // The name of a member is in `value` for `leave`, and in `operation.name` for `join`.
  const entryKey = shareKeyOf(target, code === Op.presence.leave ? value : operation.name);
  const n = operation.n + (code === Op.gauge.set ? 0 : (shares.get(entryKey)?.[1].n ?? 0));
  if (code === Op.presence.join) shares.set(entryKey, [target, operation, calledAt]);
  // `n` is 0 after `leave`, or if the share of a gauge is back at 0. In both cases there is nothing to restore.
  else if (n === 0) shares.delete(entryKey);
  else shares.set(entryKey, [target, { ...operation, code: Op.gauge.set, n }]);
}

function shareKeyOf({ type, key }: Target, member: unknown): string {
  return JSON.stringify([type, key, member]);
}

/** The writes that `applySum` needs. */
export const SUM_CODES: readonly number[] = [
  Op.counter.increment,
  Op.counter.reset,
  Op.counter.take,
  Op.counter.delete,
  Op.store.delete,
];

/**
 * Records an increment, reset or deletion of a counter. The entry is a `stateSum` operation, which tells the node the
 * session's total. It reuses three general fields of `Operation`:
 *
 *   n      the sum of all increments of this session
 *   at     the write number of the last increment
 *   step   1 if the session has reset or deleted the counter since that increment, otherwise 0
 *
 * A reset does not restart the sum at 0, because nodes merge the sum with its earlier versions. Instead, the sum at the
 * last reset stays as a second entry. That entry is sent first, and the node subtracts it.
 *
 * Example: write 1 adds 1,000, write 2 resets the counter, and write 3 adds 1. The record is "1,000 at write 1, reset"
 * and "1,001 at write 3".
 */
export function applySum(sums: Repetitions, { id, target, operation }: Call): void {
  const { key } = target;
  const recorded = sums.get(key);
  if (operation.code !== Op.counter.increment) {
    // A reset or deletion: mark the recorded operation, which is `recorded[1]`.
    if (recorded) recorded[1].step = 1;
    return;
  }
  // On the first increment after a reset, move the old sum to an entry of its own. The prefix U+0000 cannot collide
  // with a real key. Deleting `key` makes the new sum come later in the map, so that it is sent after the old sum.
  if (recorded?.[1].step === 1) sums.set(`\u0000${key}`, recorded).delete(key);
  const n = operation.n + (recorded?.[1].n ?? 0);
  sums.set(key, [target, { ...operation, expiry: undefined, code: Op.store.stateSum, n, at: id, step: 0 }]);
}

/**
 * Records the declaration of a collection's policy. The map key is the policy as JSON, so duplicates are recorded once.
 * A policy from `configure` has the flag `replaces`, and first deletes all earlier policies of its collection.
 */
export function applyPolicy(policies: Repetitions, { target, operation }: Call): void {
  const policy = (operation.value as EncodedValue).decode() as CollectionOperand;
  const { name } = policy;
  if (policy.replaces) for (const [text, [, earlier]] of policies) if (earlier.name === name) policies.delete(text);
  policies.set(JSON.stringify(policy), [target, { ...operation, name }]);
}
