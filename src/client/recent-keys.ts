/**
 * The keys of a session's latest writes. After a failover, the session names those that its new node lacks, so that the
 * node does not deny that they exist (store/features/ids/sessions/session-order.ts).
 */
import { MAX_UNRECEIVED_CHARACTERS } from '../base/limits.js';

const WRITES = 8192;

export class RecentKeys {
  /** By the number of the write, in a ring. */
  readonly #keys: (string | readonly string[])[] = [];
  #last = 0;

  note(write: number, keys: string | readonly string[]): void {
    this.#keys[(write - 1) % WRITES] = keys;
    this.#last = write;
  }

  /** The keys of the writes after `from` and up to `to`; undefined if they are too many to tell. */
  between(from: number, to: number): string[] | undefined {
    if (from < this.#last - WRITES) return undefined;
    const written = Array.from({ length: to - from }, (_, i) => this.#keys[(from + i) % WRITES] ?? []);
    const keys = [...new Set(written.flat())];
    return keys.join().length > MAX_UNRECEIVED_CHARACTERS ? undefined : keys;
  }
}
