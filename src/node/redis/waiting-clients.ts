/**
 * Clients whose commands wait for elements, such as BLPOP. When a Redis client of this node adds elements, the waiting
 * clients are served before the next command of any client, in the order in which they began to wait. Changes by other
 * regions, by SDK clients and over HTTP reach them later, through `Blocked.watch`. That also holds for the
 * remaining clients if very many wait, because an attempt takes time for each key of its command.
 *
 * Cost: nothing while no client waits; then a lookup for each key that a command changes.
 */

/** No further client is served at once if those before it wait for so many keys together. */
const KEYS_AT_ONCE = 5000;

export interface Wait {
  readonly keys: readonly string[];
  /** Whether the wait ends with an error if one of the keys is removed. */
  readonly endsWithKey?: boolean;
}

interface Waiter {
  readonly keys: readonly string[];
  /** Tries to complete the waiting command. */
  readonly attempt: () => void;
}

export class WaitingClients {
  /** By key. */
  readonly #waiters = new Map<string, Set<Waiter>>();
  /** By key, the number of waits that end if it is removed. */
  readonly #neededKeys = new Map<string, number>();
  /** Those whose keys have changed since the last `serve`, and the number of all their keys. */
  readonly #ready = new Set<Waiter>();
  #readyKeys = 0;
  /** Number of waiting clients. */
  count = 0;

  /** Whether a changed key may complete a command. */
  get isAnyReady(): boolean {
    return this.#readyKeys > 0;
  }

  /** Number of keys for which clients wait. */
  get keyCount(): number {
    return this.#waiters.size;
  }

  /** Number of keys whose removal would end a wait. */
  get neededKeyCount(): number {
    return this.#neededKeys.size;
  }

  /** Adds a client that waits for any of the command's keys. Returns a function that ends the wait. */
  add({ keys, endsWithKey }: Wait, attempt: () => void): () => void {
    this.count++;
    const waiter = { keys, attempt };
    if (endsWithKey === true) this.#countNeeded(keys, 1);
    for (const key of keys) this.#waiters.set(key, (this.#waiters.get(key) ?? new Set()).add(waiter));
    return () => {
      this.count--;
      this.#ready.delete(waiter);
      if (endsWithKey === true) this.#countNeeded(keys, -1);
      for (const key of keys) {
        const waiters = this.#waiters.get(key);
        waiters?.delete(waiter);
        if (waiters?.size === 0) this.#waiters.delete(key);
      }
    };
  }

  #countNeeded(keys: readonly string[], change: 1 | -1): void {
    for (const key of keys) {
      const count = (this.#neededKeys.get(key) ?? 0) + change;
      if (count === 0) this.#neededKeys.delete(key);
      else this.#neededKeys.set(key, count);
    }
  }

  /** Records that a command has changed a key. */
  noteChange(key: string): void {
    for (const waiter of this.#waiters.get(key) ?? []) {
      if (this.#readyKeys >= KEYS_AT_ONCE) return;
      if (!this.#ready.has(waiter)) this.#readyKeys += waiter.keys.length;
      this.#ready.add(waiter);
    }
  }

  /** Runs the ready attempts. An attempt such as BLMOVE can make further ones ready; the same loop runs these too. */
  serve(): void {
    for (const waiter of this.#ready) {
      this.#ready.delete(waiter);
      waiter.attempt();
    }
    this.#readyKeys = 0;
  }
}
