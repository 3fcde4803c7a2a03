/**
 * The keys of a session's latest writes. After a failover, the session names those that its new node lacks, so that the
 * node does not deny that they exist (store/features/ids/sessions/unreceived-keys.ts).
 */
import { MAX_UNRECEIVED_KEYS } from '../base/limits.js';

/** A longer list would delay the failover. */
const MAX_CHARACTERS = 262_144;

export class RecentKeys {
  /** A ring of keys, and the number of each one's write. */
  readonly #keys: string[] = [];
  readonly #writes: number[] = [];
  #next = 0;
  /** The last write that has lost a key. */
  #forgotten = 0;

  note(write: number, key: string): void {
    this.#forgotten = this.#writes[this.#next] ?? 0;
    this.#keys[this.#next] = key;
    this.#writes[this.#next] = write;
    this.#next = (this.#next + 1) % MAX_UNRECEIVED_KEYS;
  }

  /** The keys of the writes after `from` and up to `to`; undefined if they are too many to tell. */
  between(from: number, to: number): string[] | undefined {
    if (from < this.#forgotten) return undefined;
    const isBetween = (write = 0): boolean => from < write && write <= to;
    const keys = [...new Set(this.#keys.filter((_, i) => isBetween(this.#writes[i])))];
    return keys.join().length > MAX_CHARACTERS ? undefined : keys;
  }
}
