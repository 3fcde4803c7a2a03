/**
 * Limits how often `take` reads a long queue without finding a document that this node may hand out. That happens while
 * the region that has filled the queue is down, and all workers of this region repeat their calls.
 *
 * Example: a search has read 100,000 documents in vain. For one second, `take` with the same query reads only the first
 * documents of the queue.
 */
import type { CheckedQuery } from './query.js';

/** Shorter searches may always be repeated. */
const MIN_DOCUMENTS = 1000;
/** The pause is several times as long as the search. */
const PAUSE_MS_PER_DOCUMENT = 0.01;

export class VainSearches {
  /** By `keyOf`: the time from which the search may be repeated. */
  readonly #pausedUntil = new Map<string, number>();
  #now = 0;

  /** @param now milliseconds of a monotonic clock */
  advance(now: number): void {
    this.#now = now;
    for (const [key, until] of this.#pausedUntil) if (now >= until) this.#pausedUntil.delete(key);
  }

  note(collection: string, query: CheckedQuery, documents: number): void {
    if (documents < MIN_DOCUMENTS) return;
    this.#pausedUntil.set(keyOf(collection, query), this.#now + documents * PAUSE_MS_PER_DOCUMENT);
  }

  isRecent(collection: string, query: CheckedQuery): boolean {
    return this.#pausedUntil.has(keyOf(collection, query));
  }
}

/** Omits the limits of ranges, because they often contain the present time. */
function keyOf(collection: string, { filters }: CheckedQuery): string {
  return JSON.stringify([collection, filters.map(({ field, values }) => [field.name, values])]);
}
