/**
 * Delays new attempts to read a Yjs document after a read has failed with OUT_OF_MEMORY. Subscribers and editors retry
 * every few seconds, and each attempt fills the node's memory again. While one node is full, all regions refuse writes
 * for a moment.
 *
 * One failure causes no delay, because other work may have taken the memory. The delay after the second failure doubles
 * with each further one (exponential backoff). It ends early if the document has shrunk.
 */
import { MerganserError } from '../../../base/error.js';
import type { Steps } from '../../../base/steps.js';

const FIRST_DELAY_MS = 10_000;
const MAX_DELAY_MS = 600_000;
/** Beyond this number of failed reads, the oldest one is forgotten. */
const MAX_FAILURES = 1000;

interface Failure {
  /** Only the message is kept, because the stack of an error would keep the document in memory. */
  readonly message: string;
  /** The stored size of the document at the time of the failure. */
  readonly bytes: number;
  /** The time of the failure. Reads are refused until `at + delayMs`. */
  readonly at: number;
  readonly delayMs: number;
}

/**
 * Thrown instead of running a read during its delay. Calls of `run` can be nested: a conversion to JSON first builds
 * the document. By this error type, the outer call recognises that the inner read was skipped, and records no failure.
 */
class RepeatedError extends MerganserError {}

export class DocBackoff {
  readonly #now: () => number;
  readonly #isMemoryFull: () => boolean;
  /** The last failure of each read, oldest first. */
  readonly #failures = new Map<string, Failure>();

  /** @param now milliseconds, never backwards */
  constructor(now: () => number, isMemoryFull: () => boolean) {
    this.#now = now;
    this.#isMemoryFull = isMemoryFull;
  }

  /** Creates a backoff with the same clock and memory check, but no recorded failures. Used for snapshots. */
  withoutFailures(): DocBackoff {
    return new DocBackoff(this.#now, this.#isMemoryFull);
  }

  /**
   * Runs a read, or repeats its last error during the delay. Errors: those of the read.
   * @param id names the document and the kind of read
   * @param sizeOf returns the stored size of the document
   * @param read a generator that performs the read, and yields wherever it can pause
   */
  *run<T>(id: string, sizeOf: () => number, read: Steps<T>): Steps<T> {
    const known = this.#failures.get(id);
    // Ignore the last failure if the document has shrunk since, because it may fit now.
    const last = known !== undefined && sizeOf() >= known.bytes ? known : undefined;
    if (last !== undefined && this.#now() < last.at + last.delayMs)
      throw new RepeatedError('OUT_OF_MEMORY', last.message);
    // If the node is full before the retry, a failure is not this document's fault. Do not extend the delay in that
    // case, so that the document is readable as soon as memory is free.
    const wasFull = last !== undefined && this.#isMemoryFull();
    try {
      const result = yield* read;
      this.#failures.delete(id);
      return result;
    } catch (error) {
      if (error instanceof RepeatedError) throw error;
      if (error instanceof MerganserError && error.code === 'OUT_OF_MEMORY' && !wasFull) {
        const delayMs = nextDelayMs(last);
        this.#remember(id, { message: error.message, bytes: sizeOf(), at: this.#now(), delayMs });
      }
      throw error;
    }
  }

  #remember(id: string, failure: Failure): void {
    // Delete first, so that the entry moves to the end of the map's insertion order.
    this.#failures.delete(id);
    this.#failures.set(id, failure);
    const [oldest = id] = this.#failures.keys();
    if (this.#failures.size > MAX_FAILURES) this.#failures.delete(oldest);
  }
}

/** The delays after consecutive failures are 0, 10 s, 20 s, 40 s, and so on up to `MAX_DELAY_MS`. */
function nextDelayMs(previous: Failure | undefined): number {
  if (previous === undefined) return 0;
  return Math.min(Math.max(2 * previous.delayMs, FIRST_DELAY_MS), MAX_DELAY_MS);
}
