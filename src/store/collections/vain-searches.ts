/**
 * Limits how often `take` reads a long queue without finding a document that this node may hand out. That happens while
 * the region that has filled the queue is down, and all workers of this region repeat their calls.
 *
 * Example: a search has read 100,000 documents in vain. For one second, `take` with the same query reads only the first
 * documents of the queue.
 */
import type { CheckedQuery } from './query.js';

/** A search that has read fewer documents is cheap, and is never throttled. */
const MIN_DOCUMENTS = 1000;
/** The backoff per document read. It makes the pause several times as long as the search took. */
const PAUSE_MS_PER_DOCUMENT = 0.01;

export class VainSearches {
  /** By `keyOf`: the time from which the search may be repeated. */
  readonly #pausedUntil = new Map<string, number>();
  #now = 0;

  /**
   * Sets the current time, and removes the pauses that have ended.
   * @param now milliseconds of a monotonic clock
   */
  advance(now: number): void {
    this.#now = now;
    for (const [key, until] of this.#pausedUntil) if (now >= until) this.#pausedUntil.delete(key);
  }

  /** Starts a pause for a query that has read this many documents, none of which this node may hand out. */
  note(collection: string, query: CheckedQuery, documents: number): void {
    if (documents < MIN_DOCUMENTS) return;
    this.#pausedUntil.set(keyOf(collection, query), this.#now + documents * PAUSE_MS_PER_DOCUMENT);
  }

  /** Whether the query is still paused, so that `take` must not read the whole queue. */
  isRecent(collection: string, query: CheckedQuery): boolean {
    return this.#pausedUntil.has(keyOf(collection, query));
  }
}

/** Identifies a query across retries. Range bounds are left out, because they often contain the current time. */
function keyOf(collection: string, { filters }: CheckedQuery): string {
  return JSON.stringify([collection, filters.map(({ field, values }) => [field.name, values])]);
}
