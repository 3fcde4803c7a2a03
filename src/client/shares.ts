/**
 * Records the shares of this session. A share is the part of a gauge or presence that belongs to one session. The node
 * that serves the session holds the shares only until its process ends. After a reconnect to another process, the
 * client therefore sends its shares again from this record. With `exactlyOnce`, a second instance does the same for the
 * sums of the session's increments of counters.
 *
 * Example: the client sets the gauge `calls` to 3 at node A. A crashes, and the share of 3 ends with it. The client
 * connects to node B and sets its share there to 3 again.
 *
 * Invariant: the record is the effect of exactly those writes that a node has executed. Writes are executed in the
 * order of their numbers, so these are all writes up to the highest executed number, except the refused ones.
 */
import { Op } from '../protocol/methods.js';
import type { Operation } from '../protocol/operands.js';
import type { Call } from './pending.js';
import type { Target } from './target.js';

/** A key, and the operation that creates the share there at a node which has lost it. */
type Share = readonly [target: Target, operation: Operation];

export class Shares {
  /**
   * By type, key and member. A presence has a share for each member that the session has announced. A gauge or a
   * counter has a single share.
   */
  readonly #shares = new Map<string, Share>();
  /** Writes of shares that may not be executed yet, by number, oldest first. */
  readonly #waiting = new Map<number, Call>();

  get isEmpty(): boolean {
    return this.#shares.size === 0 && this.#waiting.size === 0;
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
      this.#apply(write);
      this.#waiting.delete(write.id);
    }
  }

  /** The operations for a node that does not know the session, each with its key. */
  all(): Iterable<Share> {
    return this.#shares.values();
  }

  #apply({ id, target, operation }: Call): void {
    const { code, value } = operation;
    // The operand of `leave` is the name of the member.
    const member = code === Op.presence.leave ? value : operation.name;
    const name = JSON.stringify([target.type, target.key, member]);
    // `n` is the number in an operation. `gauge.set` replaces the recorded number; other writes add to it.
    const before = code === Op.gauge.set ? 0 : (this.#shares.get(name)?.[1].n ?? 0);
    // A sum has no expiry, unlike an increment.
    const sum = { ...operation, expiry: undefined, n: before + operation.n };
    if (code === Op.presence.join) this.#shares.set(name, [target, operation]);
    // `at` is the number of the last write that the sum includes.
    else if (code === Op.counter.increment)
      this.#shares.set(name, [target, { ...sum, code: Op.store.stateSum, at: id }]);
    // A member has left, or the share of a gauge is back at 0.
    else if (sum.n === 0) this.#shares.delete(name);
    else this.#shares.set(name, [target, { ...sum, code: Op.gauge.set }]);
  }
}
