/**
 * Schedules the work on a store that no client waits for. A busy node runs hundreds of steps per second (driver.ts), so
 * only one step in INTERVAL_MS *keeps house*, and runs the periodic tasks and checks. Of expired keys and tombstones, a
 * step removes one portion, and leaves the rest to the short slices of runtime/background.ts.
 *
 * Example: a node runs a step every 5 ms, and every tenth one measures its memory. When 10,000 keys expire at once, the
 * next step removes the first of them. The others go in slices between the requests of clients.
 */
import { type HasTime, NO_TIME } from '../../base/steps.js';
import { VersionVector } from '../../crdt/version-vector.js';
import type { Engine } from '../../store/engine.js';
import type { Replicator } from '../../sync/replicator.js';
import { background, type BackgroundTask } from '../runtime/background.js';
import type { Journal } from '../storage/journal.js';
import { IDLE_MS } from './step-pace.js';

/** Less than IDLE_MS, so that each step of an idle node keeps house, even if its timer is early. */
const INTERVAL_MS = IDLE_MS / 2;

export interface HousekeepingOptions {
  readonly store: Engine;
  readonly replicator: Replicator;
  /** Receives errors of the store's background work. Other nodes can cause them, so they must not end the process. */
  readonly onError: (error: unknown) => void;
}

export class Housekeeping implements BackgroundTask {
  /** Undefined if the node keeps its data only in memory. */
  journal: Journal | undefined;
  readonly #options: HousekeepingOptions;
  readonly #now: () => number;
  #dueAt = Number.NEGATIVE_INFINITY;
  /** Tombstones may be dropped only up to here, because watchers and the journal learn of a removal from them. */
  #droppableUpTo = new VersionVector();
  #isStopped = false;

  /** @param now a monotonic clock */
  constructor(options: HousekeepingOptions, now: () => number) {
    this.#now = now;
    this.#options = options;
  }

  /** Makes the next step keep house, because a task of the store has work left. */
  request(): void {
    this.#dueAt = Number.NEGATIVE_INFINITY;
  }

  /** Runs the store's tasks, whose writes the step then sends. Returns whether this step keeps house. */
  beginStep(): boolean {
    const now = this.#now();
    const isDue = now >= this.#dueAt;
    if (isDue) this.#dueAt = now + INTERVAL_MS;
    this.reportErrors(() => this.#options.store.runBackgroundWork(now, NO_TIME, isDue));
    return isDue;
  }

  /**
   * Inspects as many tombstones as are new, so that writers cannot outrun their removal.
   * @param notified the watchers know all writes up to here
   */
  afterNotification(notified: VersionVector): void {
    this.#droppableUpTo = notified;
    this.#dropTombstones(NO_TIME);
    if (this.#hasWork) background.add(this);
  }

  run(hasTime: HasTime): boolean {
    const { store } = this.#options;
    if (store.hasDueKeys) this.reportErrors(() => store.removeExpiredKeys(this.#now(), hasTime));
    this.#dropTombstones(hasTime);
    return this.#hasWork;
  }

  isOutrun(): boolean {
    return this.#options.store.hasExpiryBacklog || this.#options.replicator.hasGhostBacklog;
  }

  stop(): void {
    this.#isStopped = true;
    background.delete(this);
  }

  /** Runs background work of the store, and passes its error to `onError`. */
  reportErrors(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#options.onError(error);
    }
  }

  get #hasWork(): boolean {
    return !this.#isStopped && (this.#options.store.hasDueKeys || this.#options.replicator.isInspectingGhosts);
  }

  #dropTombstones(hasTime: HasTime): void {
    // `meet` lowers the vector in place, to the minimum of both vectors.
    if (this.journal !== undefined) this.#droppableUpTo.meet(this.journal.encodedRemovals);
    this.#options.replicator.collectGhosts(this.#now(), this.#droppableUpTo, hasTime);
  }
}
