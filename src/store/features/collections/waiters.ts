/**
 * `take` removes and returns the first document that matches a query, as in a work queue. Only one node, the document's
 * *home*, may hand a document out (homes.ts). If the home is another node, it must first pass the document to this
 * node. This class decides whether the caller waits for that handover, or takes a later document.
 *
 * A caller waits by retrying, so this class remembers it between attempts. In each attempt, take.ts checks `hasTime`,
 * may call `waitFor`, and reports the outcome with `noteServed` or `noteRefused`.
 *
 * Waiting keeps the order of a queue, but costs a round trip for each document. Callers that compete would only delay
 * each other, so they take any document that is available. A caller competes
 *
 *   - if another caller of this node waits for the same document;
 *   - for COMPETE_MS after a caller of this node has lost MAX_LOSSES documents of the same collection to others.
 *
 * This affects only the order. Homes alone ensure that no two callers get the same document.
 */

/** A caller that retries `take` as long as it fails with INSUFFICIENT_RIGHTS. */
export interface Waiter {
  /** The same in all attempts of one call. */
  readonly id: unknown;
  /** How long the caller keeps retrying. */
  readonly timeoutMs: number;
}

/** A caller waits for the first document at most this long, and at most for half of its timeout. */
const MAX_WAIT_MS = 1000;
/**
 * After this many losses, callers count as competing. One loss is not enough: the document may have been taken before
 * the wait began, without this node knowing yet.
 */
const MAX_LOSSES = 2;
const COMPETE_MS = 500;
/** A caller that has made no attempt for this time is forgotten. */
const FORGET_MS = 1000;

interface Wait {
  /** The times of the caller's first and of its latest refused attempt. */
  readonly since: number;
  attemptedAt: number;
  /** The number of documents that the caller has waited for and not received. */
  losses: number;
  /** The document for which the caller waits. */
  key?: string | undefined;
}

export class Waiters {
  /**
   * The caller of the running `node.acquire` attempt, through which an embedding application retries `take`.
   * `Engine.asWaiter` sets this field, and `Collection.take` reads it.
   */
  current: Waiter | undefined;
  /** By the id of the waiter. */
  readonly #waits = new Map<unknown, Wait>();
  /** The keys of the documents for which a caller is waiting. */
  readonly #awaitedKeys = new Set<string>();
  /** The names of collections, with the time until which their callers compete. */
  readonly #competingUntil = new Map<string, number>();
  #now = 0;

  /**
   * Sets the current time, and forgets expired competition and callers that no longer retry.
   * @param now milliseconds of a monotonic clock
   */
  advance(now: number): void {
    this.#now = now;
    for (const [collection, until] of this.#competingUntil) if (now >= until) this.#competingUntil.delete(collection);
    for (const [id, wait] of this.#waits) {
      if (now - wait.attemptedAt < FORGET_MS) continue;
      this.#stopWaiting(wait);
      this.#waits.delete(id);
    }
  }

  /** The time since the first attempt that was refused. */
  waitedMs({ id }: Waiter): number {
    return this.#now - (this.#waits.get(id)?.since ?? this.#now);
  }

  /** Whether a caller has time to wait for another node. */
  hasTime(waiter: Waiter | undefined): waiter is Waiter {
    return waiter !== undefined && this.waitedMs(waiter) < Math.min(MAX_WAIT_MS, waiter.timeoutMs / 2);
  }

  /** Lets a caller wait for the first document of its query. Returns false if the caller competes with others. */
  waitFor(waiter: Waiter, collection: string, key: string): boolean {
    const wait = this.#waits.get(waiter.id);
    if (wait?.key === key) return true;
    if (wait?.key !== undefined) {
      // The caller was waiting for another document, which is no longer the first: that counts as a loss.
      wait.losses++;
      if (wait.losses >= MAX_LOSSES) this.#competingUntil.set(collection, this.#now + COMPETE_MS);
      this.#stopWaiting(wait);
    }
    if (this.#competingUntil.has(collection) || this.#awaitedKeys.has(key)) return false;
    this.#noteAttempt(waiter).key = key;
    this.#awaitedKeys.add(key);
    return true;
  }

  /** Records a refused attempt. That starts the caller's waiting time, or keeps the caller from being forgotten. */
  noteRefused(waiter: Waiter): void {
    this.#noteAttempt(waiter);
  }

  /**
   * Ends the wait for a document. The waiting time keeps running, because the same transaction may call `take` again.
   */
  noteServed({ id }: Waiter): void {
    const wait = this.#waits.get(id);
    if (wait !== undefined) this.#stopWaiting(wait);
  }

  /** Records an attempt. Returns the caller's entry, which the first attempt creates. */
  #noteAttempt({ id }: Waiter): Wait {
    const wait = this.#waits.get(id) ?? { since: this.#now, attemptedAt: this.#now, losses: 0 };
    wait.attemptedAt = this.#now;
    this.#waits.set(id, wait);
    return wait;
  }

  #stopWaiting(wait: Wait): void {
    if (wait.key !== undefined) this.#awaitedKeys.delete(wait.key);
    wait.key = undefined;
  }
}
