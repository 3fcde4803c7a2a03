/**
 * The writes of one connection that wait for a decision of the cluster, and the later ones to the same keys. They are
 * *parked*: the connection goes on with other requests, and each is answered by itself.
 *
 * A decided write need not wait for the client's earlier decided ones, because the decider keeps their order.
 */
import { type Claim, HeldClaims } from '../../../base/claims.js';
import { MerganserError } from '../../../base/error.js';
import { withoutStack } from '../../../base/shared-error.js';

/** Beyond this many, the connection itself waits. */
const MAX_PARKED = 500;
const CLOSED = withoutStack(new MerganserError('DISCONNECTED', 'the client has closed its connection'));

export interface ParkedWrite {
  readonly claims: readonly Claim[];
  readonly isDecided: boolean;
  readonly bytes: number;
  /** Makes the write, and answers it. Never rejects. */
  run(signal: AbortSignal): Promise<void>;
}

export class ParkedWrites {
  /** The memory of the writes. */
  bytes = 0;
  /** In the client's order, with whether each has begun. */
  readonly #writes = new Map<ParkedWrite, boolean>();
  readonly #closed = new AbortController();
  #all = new HeldClaims<true>();
  #unbegun = new HeldClaims<true>();
  #isUpdateDue = false;

  get isEmpty(): boolean {
    return this.#writes.size === 0;
  }

  get isClosed(): boolean {
    return this.#closed.signal.aborted;
  }

  get isFull(): boolean {
    return this.#writes.size >= MAX_PARKED;
  }

  /** Whether a plain write with these claims must be parked. */
  holds(claims: readonly Claim[]): boolean {
    return this.#all.blockerOf(claims) !== undefined;
  }

  add(write: ParkedWrite): void {
    this.bytes += write.bytes;
    this.#writes.set(write, false);
    this.#enter(write);
  }

  /** Gives all writes up. Their session has recorded that their outcome is unknown. */
  close(): void {
    this.#closed.abort(CLOSED);
    this.#writes.clear();
  }

  #enter(write: ParkedWrite): void {
    const { claims, isDecided } = write;
    const hasBegun = this.#writes.get(write) === true;
    const mayBegin = (isDecided ? this.#unbegun : this.#all).blockerOf(claims) === undefined;
    this.#all.add(claims, true);
    if (!isDecided || !(hasBegun || mayBegin)) this.#unbegun.add(claims, true);
    if (hasBegun || !mayBegin) return;
    this.#writes.set(write, true);
    void write.run(this.#closed.signal).then(() => this.#remove(write));
  }

  #remove(write: ParkedWrite): void {
    this.bytes -= write.bytes;
    this.#writes.delete(write);
    if (this.#isUpdateDue) return;
    // Many writes end in one step of the driver.
    this.#isUpdateDue = true;
    queueMicrotask(() => {
      this.#isUpdateDue = false;
      [this.#all, this.#unbegun] = [new HeldClaims(), new HeldClaims()];
      for (const waiting of this.#writes.keys()) this.#enter(waiting);
    });
  }
}
