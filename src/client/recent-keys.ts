/**
 * The keys of a session's latest writes. After a failover, the session names those that its new node lacks, so that the
 * node does not deny that they exist (store/features/ids/sessions/unreceived-keys.ts).
 */
import { MAX_UNRECEIVED_KEYS } from '../base/limits.js';
import { addsContent, Op } from '../protocol/methods.js';

/** A longer list would delay the failover. */
const MAX_CHARACTERS = 262_144;

export class RecentKeys {
  /** A ring of keys, with the code and the number of each one's write. */
  readonly #keys: string[] = [];
  readonly #codes: number[] = [];
  readonly #writes: number[] = [];
  #next = 0;
  /** The last write that has lost a key. */
  #forgotten = 0;

  note(write: number, key: string, code: number): void {
    this.#forgotten = this.#writes[this.#next] ?? 0;
    this.#keys[this.#next] = key;
    this.#codes[this.#next] = code;
    this.#writes[this.#next] = write;
    this.#next = (this.#next + 1) % MAX_UNRECEIVED_KEYS;
  }

  /** The keys that the writes after `from` and up to `to` have left with content; undefined if they are too many to tell. */
  between(from: number, to: number): string[] | undefined {
    if (from < this.#forgotten) return undefined;
    const keys = new Set<string>();
    for (let i = 0; i < this.#keys.length; i++) {
      const at = (this.#next + i) % this.#keys.length;
      const [key, code, write] = [this.#keys[at] as string, this.#codes[at] as number, this.#writes[at] as number];
      if (write <= from || write > to) continue;
      if (code === Op.store.delete) keys.delete(key);
      else if (code !== Op.store.expire && addsContent(code)) keys.add(key);
    }
    return [...keys].join().length > MAX_CHARACTERS ? undefined : [...keys];
  }
}
