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

interface Waiter {
  readonly keys: readonly string[];
  /** Tries to complete the waiting command. */
  readonly attempt: () => void;
}

export class WaitingClients {
  /** By key. */
  readonly #waiters = new Map<string, Set<Waiter>>();
  /** Those whose keys have changed since the last `serve`, and the number of all their keys. */
  readonly #ready = new Set<Waiter>();
  #readyKeys = 0;
  /** Number of waiting clients. */
  count = 0;

  /** Whether a changed key may complete a command. */
  get isAnyReady(): boolean {
    return this.#readyKeys > 0;
  }

  /** Adds a client that waits for any of these keys. Returns a function that ends the wait. */
  add(keys: readonly string[], attempt: () => void): () => void {
    this.count++;
    const waiter = { keys, attempt };
    for (const key of keys) this.#waiters.set(key, (this.#waiters.get(key) ?? new Set()).add(waiter));
    return () => {
      this.count--;
      this.#ready.delete(waiter);
      for (const key of keys) {
        const waiters = this.#waiters.get(key);
        waiters?.delete(waiter);
        if (waiters?.size === 0) this.#waiters.delete(key);
      }
    };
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
