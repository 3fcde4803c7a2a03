/**
 * A backoff for long searches that find nothing. `take` hands a worker the next document of a queue (a collection).
 * Only one node, the document's *home*, may hand it out. If the home of all queued documents is down, `take` reads the
 * whole queue in vain, and would do so again at each retry of each worker.
 *
 * take.ts calls `note` after a vain search, and checks `isRecent` before it reads the whole queue again.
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
  /** The key of a query (`keyOf`) → the time from which its search may be repeated. */
  readonly #pausedUntil = new Map<string, number>();
  /** The time of the last `advance`. */
  #now = 0;

  /**
   * Sets the current time, and removes the pauses that have ended. Called by the store's background work (homes.ts).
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
  return JSON.stringify([collection, filters.map(({ field, values, not }) => [field.name, values, not?.values])]);
}
