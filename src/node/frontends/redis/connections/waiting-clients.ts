/**
 * Wakes the clients that are blocked in a command such as BLPOP or XREAD. Each key has a FIFO queue of *waiters*. When
 * the key changes, its queue is *served*: one waiter after the other attempts its command again.
 *
 * A change reaches the queue on two paths:
 *
 * - Immediate: after a command of a Redis client of this node, execution.ts calls `noteChange` for each key, and
 *   connection.ts calls `serve`. The waiters thus get a pushed element before any later command can take it.
 * - Deferred: the store has a watcher on each key with a queue. The watcher fires for every change, including changes
 *   by other regions, SDK clients and HTTP requests. The queue is then served in a later turn of the event loop.
 *
 * Cost: nothing while no client waits; otherwise a lookup for each key that a command changes. A pushed element costs
 * one attempt, however many clients wait for it. Reading a stream removes nothing, so all its waiters make an attempt.
 */
import { MerganserError } from '../../../../base/error.js';
import type { BuiltIn } from '../../../../crdt/crdt.js';
import type { FrontendStore } from '../../../../store/api/frontend-store.js';
import { type Cleanup, CleanupQueue } from '../../../runtime/cleanup-queue.js';
import { runInTurns, type TurnQueue } from '../../../runtime/turn-queue.js';
import type { InternalErrors } from '../../../runtime/internal-errors.js';

/**
 * Limits how long one call of `serve` blocks the event loop. The *cost* of a waiter is the number of keys in its
 * command, because an attempt examines all of them.
 */
const MAX_SERVE_COST = 5000;
/** The memory of one key's queue and watcher, as measured, without the name of the key. */
const KEY_BYTES = 1000;

/** The condition for which a command waits: one of `keys` has the type `type`, and has elements. */
export interface Wait {
  readonly type: BuiltIn;
  readonly keys: readonly string[];
  /** True for XREADGROUP, which needs its keys to exist: it must also wake up if one is removed, to report an error. */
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
  /**
   * Retries the blocked command. Set to undefined when the wait ends. A waiter with many keys leaves its queues only
   * gradually, and must be skipped meanwhile.
   */
  attempt: (() => void) | undefined;
}

/** The clients that wait for one key. */
interface Queue {
  /** Oldest first. */
  readonly waiters: Set<Waiter>;
  /** The functions that remove the watchers of the key. There is one watcher for each type that waiters expect. */
  readonly unwatchers: Map<BuiltIn, () => void>;
}

export class WaitingClients {
  readonly #store: FrontendStore;
  /** Runs work in later turns of the event loop. */
  readonly #turns: TurnQueue;
  /** Removes ended waiters from their queues, spread over several turns if they have many keys. */
  readonly #cleanups: CleanupQueue;
  /** The queue of each key that has waiters. */
  readonly #queues = new Map<string, Queue>();
  /** For each key, the number of waiters that need it to exist (`Wait.endsWithKey`). Has no entries with 0. */
  readonly #neededKeys = new Map<string, number>();
  /** Immediate path: the changed keys that the next call of `serve` handles. */
  readonly #readyKeys = new Set<string>();
  /** Deferred path: the changed keys that `#serveDeferred` handles. */
  readonly #deferredKeys = new Set<string>();
  /** Whether `#serveDeferred` is scheduled or running. */
  #isDeferredScheduled = false;
  /** Number of waiting clients. */
  count = 0;

  constructor(store: FrontendStore, turns: TurnQueue, internalErrors: InternalErrors) {
    this.#store = store;
    this.#turns = turns;
    this.#cleanups = new CleanupQueue(internalErrors);
  }

  /** Whether `serve` has work to do. */
  get isAnyReady(): boolean {
    return this.#readyKeys.size > 0;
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
   * Adds a waiting client. Returns a function that ends the wait; the caller must call it exactly once, also after a
   * successful attempt. Errors: as `FrontendStore.watch`; the client is then not added.
   * @param wait undefined for a command that waits for no key, such as WAIT. The client is then only added to `count`
   * @param attempt retries the command; called when one of its keys has changed
   */
  add(wait: Wait | undefined, attempt: () => void): () => void {
    const waiter: Waiter | undefined = wait && { wait, attempt };
    // Free as much memory of ended waits as the new wait takes, so that the cleanup backlog stays bounded.
    this.#cleanups.free(waitBytes(wait));
    this.count++;
    try {
      if (waiter !== undefined) this.#enqueue(waiter);
    } catch (error) {
      this.#remove(waiter);
      throw error;
    }
    return () => this.#remove(waiter);
  }

  #remove(waiter: Waiter | undefined): void {
    this.count--;
    if (waiter === undefined) return;
    waiter.attempt = undefined;
    this.#cleanups.add(this.#dequeue(waiter));
  }

  /** Appends a waiter to the queue of each of its keys. Creates missing queues and watchers. */
  #enqueue(waiter: Waiter): void {
    const { type, keys, endsWithKey } = waiter.wait;
    if (endsWithKey === true) for (const key of keys) this.#changeNeededCount(key, 1);
    for (const key of keys) {
      const queue: Queue = this.#queues.get(key) ?? { waiters: new Set(), unwatchers: new Map() };
      if (!queue.unwatchers.has(type)) {
        const unwatch = this.#store.watch(type, key, () => this.#serveLater(key));
        queue.unwatchers.set(type, unwatch);
      }
      queue.waiters.add(waiter);
      this.#queues.set(key, queue);
    }
  }

  /** Undoes `#enqueue`, one key at a time. Yields the freed bytes after each key, for `#cleanups`. */
  *#dequeue(waiter: Waiter): Cleanup {
    const { keys, endsWithKey } = waiter.wait;
    for (const key of keys) {
      if (endsWithKey === true) this.#changeNeededCount(key, -1);
      const queue = this.#queues.get(key);
      queue?.waiters.delete(waiter);
      if (queue?.waiters.size === 0) {
        this.#queues.delete(key);
        for (const unwatch of queue.unwatchers.values()) unwatch();
      }
      yield keyBytes(key);
    }
  }

  #changeNeededCount(key: string, change: 1 | -1): void {
    const count = (this.#neededKeys.get(key) ?? 0) + change;
    if (count === 0) this.#neededKeys.delete(key);
    else this.#neededKeys.set(key, count);
  }

  /** Records that a command has changed a key, so that the next call of `serve` serves its queue. */
  noteChange(key: string): void {
    if (this.#queues.has(key)) this.#readyKeys.add(key);
  }

  /**
   * Serves the queues of all ready keys. A woken command can make further keys ready, as BLMOVE does by pushing to its
   * target. The loop visits these keys too.
   */
  serve(): void {
    let costLeft = MAX_SERVE_COST;
    for (const key of this.#readyKeys) {
      this.#readyKeys.delete(key);
      for (const cost of this.#serveQueue(key)) {
        costLeft -= cost;
        // Leave the remaining waiters to the deferred path. No wake-up is lost: the watchers fire for the same changes.
        if (costLeft <= 0) {
          this.#readyKeys.clear();
          return;
        }
      }
    }
  }

  /**
   * Lets the waiters of a key attempt their commands, oldest first. Yields the cost of each waiter, so that the caller
   * can stop or pause.
   */
  *#serveQueue(key: string): Generator<number, void> {
    const waiters = this.#queues.get(key)?.waiters ?? new Set();
    // Visit only as many waiters as the queue has now. New ones can join during each pause, and the loop must end.
    let visitsLeft = waiters.size;
    for (const { wait, attempt } of waiters) {
      const type = this.#typeOf(key);
      if (visitsLeft === 0) return;
      visitsLeft--;
      // A key vanishes when its last element is popped. After that, only waiters with `endsWithKey` have to wake up.
      const isKeyGone = type === undefined;
      if (isKeyGone && !this.#neededKeys.has(key)) return;
      if (attempt === undefined) continue;
      if (type === wait.type || wait.endsWithKey === true) attempt();
      // A successful pop has changed the key, and so marked it as ready again. Remove that mark: the pop cannot help
      // the earlier waiters, and this loop reaches the later ones anyway.
      this.#readyKeys.delete(key);
      yield wait.keys.length;
    }
  }

  /** The type of a key. Undefined if the key does not exist, or if the node was evicted and so refuses reads. */
  #typeOf(key: string): string | undefined {
    try {
      return this.#store.type(key);
    } catch (error) {
      if (error instanceof MerganserError) return undefined;
      throw error;
    }
  }

  /** The callback of the watchers: schedules the queue of a changed key to be served in a later turn. */
  #serveLater(key: string): void {
    this.#deferredKeys.add(key);
    if (this.#isDeferredScheduled) return;
    this.#isDeferredScheduled = true;
    runInTurns(this.#turns, this.#serveDeferred());
  }

  /** Serves the queues of the deferred keys. `runInTurns` can pause this after each waiter. */
  *#serveDeferred(): Generator<void, void> {
    try {
      for (const key of this.#deferredKeys) {
        this.#deferredKeys.delete(key);
        for (const _ of this.#serveQueue(key)) {
          // A woken BLMOVE may have made its target ready. Serve that key before other commands can run.
          this.serve();
          yield;
        }
      }
    } finally {
      this.#isDeferredScheduled = false;
    }
  }
}
