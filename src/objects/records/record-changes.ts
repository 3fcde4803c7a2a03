/**
 * Queues the names of changed records (records.ts), and reports them over several turns of the event loop, so that
 * clients are served in between.
 *
 * Reports pause while a large frame (batch of changes) from a peer is being merged, because the work that they cause
 * would make the merge many times longer. The merge is urgent: until it ends, the node replicates no writes, and so
 * cannot acknowledge writes of objects.
 */
import { hashText } from '../../base/hash.js';
import type { Engine } from '../../store/engine.js';
import { SplitMap } from '../slices/split-map.js';
import { Turn } from '../../system/turn.js';

/** The most names in one batch of `#unreported`. Rehashing a single huge `Set` would block the event loop. */
const BATCH_NAMES = 4096;

export class RecordChanges {
  readonly #store: Engine;
  /** Batches of names, oldest first. */
  readonly #unreported: Set<string>[] = [];

  constructor(store: Engine) {
    this.#store = store;
  }

  /** Reports the changes of reserved names under `root`, until the signal is aborted. `changed` must not throw. */
  watch(root: string, changed: (name: string) => void, signal: AbortSignal): void {
    const batches = this.#unreported;
    // The union of all batches, so that a name is queued only once. `SplitMap` shards the names over 256 maps by one
    // byte of their hash, which keeps each rehash short.
    const waiting = new SplitMap<true>((name) => hashText(name) & 0xff);
    const report = (): void => {
      const turn = new Turn();
      for (let names = batches[0]; names !== undefined; names = batches[0]) {
        for (const name of names) {
          if (signal.aborted) {
            batches.splice(0);
            return;
          }
          const isMergingLargeFrame = this.#store.replica.overlay !== undefined;
          if (turn.isOver || isMergingLargeFrame) {
            setImmediate(report);
            return;
          }
          changed(name);
          names.delete(name);
          waiting.delete(name);
        }
        batches.shift();
      }
    };
    this.#store.watchReservedNames(root, (name) => {
      if (signal.aborted || waiting.has(name)) return;
      waiting.set(name, true);
      const last = batches.at(-1);
      // The first name in an empty queue schedules `report`. It cannot run now, because this callback runs in the
      // middle of a change, when the database must not be used. The microtask lets the node schedule the replication
      // and acknowledgement of the change first, so that `report` does not delay a waiting client.
      if (last === undefined) queueMicrotask(() => setImmediate(report));
      if (last === undefined || last.size >= BATCH_NAMES) batches.push(new Set([name]));
      else last.add(name);
    });
  }

  /** Returns a function that tells whether all changes up to now have been reported. */
  barrier(): () => boolean {
    // Batches are reported in order, so the batch that is now the newest leaves the queue last.
    const last = this.#unreported.at(-1);
    return () => last === undefined || !this.#unreported.includes(last);
  }
}
