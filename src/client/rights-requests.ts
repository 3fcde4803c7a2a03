/**
 * Asks the node to fetch the rights for debits that are held (held-writes.ts). Otherwise each would ask only in its
 * turn, and a queue would advance by one debit per round trip to another region.
 *
 * It asks only while the node refuses an earlier debit, because a queue is quick as long as the rights are there.
 * A request is a hint: if it fails, the debit fetches its rights in its turn.
 */
import { performance } from './real-time.js';
import { Op } from '../protocol/methods.js';
import type { Operation } from '../protocol/operands.js';
import { operationOf } from '../protocol/operation-codec.js';
import type { Session } from './session.js';
import type { Target } from './target.js';

/** A node forgets a request after five seconds. */
const RENEWAL_MS = 2_000;
/** Unanswered requests count towards `maxQueued`, so they get only a small part of it. */
const MAX_UNANSWERED = 256;
const SHARE_OF_QUEUE = 1 / 10;

/** A change of a bounded counter. */
export interface Debit {
  readonly target: Target;
  readonly operation: Operation;
}

type Sink = Pick<Session, 'write'> & Partial<Pick<Session, 'limits'>>;

export class RightsRequests {
  readonly #sink: Sink;
  readonly #unasked = new Set<Debit>();
  /** With the time of the last request, oldest first. */
  readonly #asked = new Map<Debit, number>();
  readonly #refused = new Set<Debit>();
  #unanswered = 0;

  constructor(sink: Sink) {
    this.#sink = sink;
  }

  noteHeld(debits: readonly Debit[]): void {
    for (const debit of debits) this.#unasked.add(debit);
    this.#ask();
  }

  /** Call it at each refusal, so that requests are renewed for as long as the queue stands. */
  noteRefused(debits: readonly Debit[]): void {
    for (const debit of debits) this.#refused.add(debit);
    this.#ask();
  }

  /** Call it when the debits are sent: a request that followed them would claim their rights a second time. */
  noteSent(debits: readonly Debit[]): void {
    for (const debit of debits) {
      this.#unasked.delete(debit);
      this.#asked.delete(debit);
    }
  }

  forget(debits: readonly Debit[]): void {
    this.noteSent(debits);
    for (const debit of debits) this.#refused.delete(debit);
  }

  #ask(): void {
    if (this.#refused.size === 0) return;
    const now = performance.now();
    const limit = Math.min(MAX_UNANSWERED, Math.floor(SHARE_OF_QUEUE * (this.#sink.limits?.maxQueued ?? Infinity)));
    // The debits with earlier requests are nearer to their turn.
    for (const [debit, askedAt] of this.#asked) {
      if (this.#unanswered >= limit || now - askedAt < RENEWAL_MS) break;
      void this.#send(debit, now);
    }
    for (const debit of this.#unasked) {
      if (this.#unanswered >= limit) break;
      void this.#send(debit, now);
    }
  }

  async #send(debit: Debit, now: number): Promise<void> {
    const { code, n } = debit.operation;
    this.noteSent([debit]);
    this.#asked.set(debit, now);
    this.#unanswered++;
    const request = operationOf(Op.store.requestRights, [code === Op.bounded.decrement ? -n : n]);
    const [answer] = await Promise.allSettled([this.#sink.write(debit.target, request, { durable: 0 })]);
    this.#unanswered--;
    if (answer.status === 'fulfilled') this.#ask();
  }
}
