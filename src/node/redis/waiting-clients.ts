/**
 * Clients whose commands wait for elements, such as BLPOP. The clients of a key are served in the order in which they
 * began to wait. When a Redis client of this node adds elements, that happens before the next command of any client.
 * Changes by other regions, by SDK clients and over HTTP reach them in a later turn, through a watcher of the key. That
 * also holds for the remaining clients if very many wait, because an attempt takes time for each key of its command.
 *
 * Cost: nothing while no client waits; then a lookup for each key that a command changes. A pushed element costs one
 * attempt, however many clients wait for it. A stream stays when it is read, so each of its clients makes an attempt.
 */
import { MerganserError } from '../../base/error.js';
import type { BuiltIn } from '../../crdt/crdt.js';
import type { Engine } from '../../store/engine.js';
import { type Cleanup, CleanupQueue } from '../clients/cleanup-queue.js';
import { runInTurns, type TurnQueue } from '../clients/turn-queue.js';
import type { InternalErrors } from '../internal-errors.js';

/** No further client is served at once if those before it wait for so many keys together. */
const KEYS_AT_ONCE = 5000;
/** Measured memory of the queue and the watcher of a key, besides its name. */
const KEY_BYTES = 1000;

/** A command waits until one of the keys has elements of the type. */
export interface Wait {
  readonly type: BuiltIn;
  readonly keys: readonly string[];
  /** Whether the wait ends with an error if one of the keys is removed. */
  readonly endsWithKey?: boolean;
}

/** Approximate memory of a wait, if no other client waits for its keys. */
export function waitBytes(wait: Wait | undefined): number {
  return wait?.keys.reduce((sum, key) => sum + keyBytes(key), 0) ?? 0;
}

function keyBytes(key: string): number {
  return KEY_BYTES + 2 * key.length;
}

interface Waiter {
  readonly wait: Wait;
  /** Tries to complete the waiting command. Undefined after the end of the wait, while it leaves its queues. */
  attempt: (() => void) | undefined;
}

/** The clients that wait for one key. */
interface Queue {
  readonly waiters: Set<Waiter>;
  /** For each type that they expect, the function that removes the watcher of the key. */
  readonly unwatchers: Map<BuiltIn, () => void>;
}

export class WaitingClients {
  readonly #store: Engine;
  readonly #turns: TurnQueue;
  readonly #cleanups: CleanupQueue;
  /** By key. */
  readonly #queues = new Map<string, Queue>();
  /** By key, the number of waits that end if it is removed. */
  readonly #neededKeys = new Map<string, number>();
  /** The keys with clients that commands have changed since the last `serve`. */
  readonly #changed = new Set<string>();
  /** The keys whose watchers were called, and whose clients are served in later turns. */
  readonly #reported = new Set<string>();
  #isServingReported = false;
  /** Number of waiting clients. */
  count = 0;

  constructor(store: Engine, turns: TurnQueue, internalErrors: InternalErrors) {
    this.#store = store;
    this.#turns = turns;
    this.#cleanups = new CleanupQueue(turns, internalErrors);
  }

  /** Whether a changed key may complete a command. */
  get isAnyReady(): boolean {
    return this.#changed.size > 0;
  }

  /** Number of keys for which clients wait. */
  get keyCount(): number {
    return this.#queues.size;
  }

  /** Number of keys whose removal would end a wait. */
  get neededKeyCount(): number {
    return this.#neededKeys.size;
  }

  /**
   * Adds a waiting client. Returns a function that ends the wait. Errors: those of `watch`; then nothing has changed.
   * @param wait undefined if the client waits for no key, and only counts
   */
  add(wait: Wait | undefined, attempt: () => void): () => void {
    const waiter: Waiter | undefined = wait && { wait, attempt };
    const remove = (): void => {
      this.count--;
      if (waiter === undefined) return;
      waiter.attempt = undefined;
      this.#cleanups.add(this.#dequeue(waiter));
    };
    this.#cleanups.free(waitBytes(wait));
    this.count++;
    try {
      if (waiter !== undefined) this.#enqueue(waiter);
    } catch (error) {
      remove();
      throw error;
    }
    return remove;
  }

  #enqueue(waiter: Waiter): void {
    const { type, keys, endsWithKey } = waiter.wait;
    if (endsWithKey === true) for (const key of keys) this.#countNeeded(key, 1);
    for (const key of keys) {
      const queue: Queue = this.#queues.get(key) ?? { waiters: new Set(), unwatchers: new Map() };
      const unwatch = queue.unwatchers.get(type) ?? this.#store.watch(type, key, () => this.#report(key));
      queue.unwatchers.set(type, unwatch);
      queue.waiters.add(waiter);
      this.#queues.set(key, queue);
    }
  }

  *#dequeue(waiter: Waiter): Cleanup {
    const { keys, endsWithKey } = waiter.wait;
    for (const key of keys) {
      if (endsWithKey === true) this.#countNeeded(key, -1);
      const queue = this.#queues.get(key);
      queue?.waiters.delete(waiter);
      if (queue?.waiters.size === 0) {
        this.#queues.delete(key);
        for (const unwatch of queue.unwatchers.values()) unwatch();
      }
      yield keyBytes(key);
    }
  }

  #countNeeded(key: string, change: 1 | -1): void {
    const count = (this.#neededKeys.get(key) ?? 0) + change;
    if (count === 0) this.#neededKeys.delete(key);
    else this.#neededKeys.set(key, count);
  }

  /** Records that a command has changed a key. */
  noteChange(key: string): void {
    if (this.#queues.has(key)) this.#changed.add(key);
  }

  /** Serves the clients of the changed keys. An attempt such as BLMOVE can change further ones, which follow. */
  serve(): void {
    let keysLeft = KEYS_AT_ONCE;
    for (const key of this.#changed) {
      this.#changed.delete(key);
      for (const keyCount of this.#attempts(key)) {
        keysLeft -= keyCount;
        // The watchers report the keys of the remaining clients.
        if (keysLeft <= 0) return this.#changed.clear();
      }
    }
  }

  /** Lets the present clients of a key try in their order, until the key is gone. Yields the number of keys of each. */
  *#attempts(key: string): Generator<number, void> {
    const waiters = this.#queues.get(key)?.waiters ?? new Set();
    // Clients that begin to wait during a pause could otherwise prolong the loop for ever.
    let left = waiters.size;
    for (const { wait, attempt } of waiters) {
      const type = this.#typeOf(key);
      if (left-- === 0 || (type === undefined && !this.#neededKeys.has(key))) return;
      if (attempt === undefined) continue;
      if (type === wait.type || wait.endsWithKey === true) attempt();
      // The pop of a client is of no use to those before it.
      this.#changed.delete(key);
      yield wait.keys.length;
    }
  }

  /** Undefined also if the store refuses reads, because the node was evicted. */
  #typeOf(key: string): string | undefined {
    try {
      return this.#store.type(key);
    } catch (error) {
      if (error instanceof MerganserError) return undefined;
      throw error;
    }
  }

  #report(key: string): void {
    this.#reported.add(key);
    if (this.#isServingReported) return;
    this.#isServingReported = true;
    runInTurns(this.#turns, this.#serveReported());
  }

  *#serveReported(): Generator<void, void> {
    try {
      for (const key of this.#reported) {
        this.#reported.delete(key);
        for (const _ of this.#attempts(key)) yield this.serve();
      }
    } finally {
      this.#isServingReported = false;
    }
  }
}
