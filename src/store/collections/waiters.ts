/**
 * Decides whether a caller of `take` waits for the first document of its query, while another node passes that document
 * on (homes.ts). The caller waits by repeating its call, so this node remembers it from one attempt to the next.
 *
 * Waiting keeps the order of a queue, but costs a round trip for each document. Callers that compete would only delay
 * each other, so they take any document that is available. A caller competes
 *
 *   - if another caller of this node waits for the same document;
 *   - for CONTESTED_MS after a caller of this node has lost MAX_LOSSES documents of the same collection to others.
 *
 * This affects only the order. Homes alone ensure that no two callers get the same document.
 */

/** A caller that repeats `take` while it fails with INSUFFICIENT_RIGHTS. */
export interface Waiter {
  /** The same in all attempts of one call. */
  readonly id: unknown;
  /** How long the caller repeats its call. */
  readonly timeoutMs: number;
}

/** A caller waits for the first document at most this long, and at most for half of its timeout. */
const MAX_WAIT_MS = 1000;
/** A single loss is no competition: this node may not have known yet that the document was taken. */
const MAX_LOSSES = 2;
const CONTESTED_MS = 500;
/** A caller that has made no attempt for this time is forgotten. */
const FORGET_MS = 1000;

interface Wait {
  readonly since: number;
  attemptedAt: number;
  /** The number of documents for which the caller has waited in vain. */
  losses: number;
  /** The document for which the caller waits. */
  key?: string | undefined;
}

export class Waiters {
  /** The waiter of a `take` that names none, because it runs within `node.acquire`. */
  current: Waiter | undefined;
  /** By the id of the waiter. */
  readonly #waits = new Map<unknown, Wait>();
  /** The keys of all `#waits`. */
  readonly #awaited = new Set<string>();
  /** The names of collections, with the time until which their callers compete. */
  readonly #contested = new Map<string, number>();
  #now = 0;

  /** @param now milliseconds of a monotonic clock */
  advance(now: number): void {
    this.#now = now;
    for (const [collection, until] of this.#contested) if (now >= until) this.#contested.delete(collection);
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
      if (++wait.losses >= MAX_LOSSES) this.#contested.set(collection, this.#now + CONTESTED_MS);
      this.#stopWaiting(wait);
    }
    if (this.#contested.has(collection) || this.#awaited.has(key)) return false;
    this.#attempt(waiter).key = key;
    this.#awaited.add(key);
    return true;
  }

  noteRefused(waiter: Waiter): void {
    this.#attempt(waiter);
  }

  /** Keeps the time that the caller has waited, because its transaction may still wait for a further document. */
  noteServed({ id }: Waiter): void {
    const wait = this.#waits.get(id);
    if (wait !== undefined) this.#stopWaiting(wait);
  }

  #attempt({ id }: Waiter): Wait {
    const wait = this.#waits.get(id) ?? { since: this.#now, attemptedAt: this.#now, losses: 0 };
    wait.attemptedAt = this.#now;
    this.#waits.set(id, wait);
    return wait;
  }

  #stopWaiting(wait: Wait): void {
    if (wait.key !== undefined) this.#awaited.delete(wait.key);
    wait.key = undefined;
  }
}
