/**
 * The snapshots of one client session: read-only views of the store at one moment. A snapshot ends when the client
 * closes it, when the session ends, or after a time limit. If the session takes too many, the oldest one ends.
 *
 * A snapshot exists only in the memory of this process. Its id includes the id of the process, so that after a failover
 * the id cannot match a snapshot at the new node.
 */
import { MerganserError } from '../../base/error.js';
import { refuseFinalStar } from '../../base/prefix.js';
import { MAX_CLIENT_SNAPSHOTS, MAX_SNAPSHOT_MS } from '../../base/limits.js';
import { isSteps } from '../../base/steps.js';
import { Op } from '../../protocol/methods.js';
import { perform } from '../../protocol/operand-reader.js';
import type { Operation } from '../../protocol/operands.js';
import { COLLECTION_READS, STORE_READS, readSnapshotRead } from '../../protocol/snapshot-read.js';
import { dataTypeOf } from '../../store/data-types/data-type.js';
import type { Access } from '../../store/writes/access.js';
import type { Engine } from '../../store/engine.js';
import { ELEMENT_READS } from '../../store/features/snapshots/lazy-handles.js';
import type { SnapshotView } from '../../store/features/snapshots/snapshot-view.js';
import type { Timers } from '../runtime/timers.js';
import { readSnapshotCollection } from './collections.js';
import { Target } from './target.js';
import { Listing } from '../../store/data-types/handles/listing.js';

/** The measured memory of a snapshot, excluding its copies of changed cells, which have a separate budget. */
const SNAPSHOT_BYTES = 6000;

const READS_OF_ONE_ELEMENT: ReadonlySet<number> = new Set([
  ...ELEMENT_READS.map.map((name) => Op.map[name]),
  ...ELEMENT_READS.set.map((name) => Op.set[name]),
  ...ELEMENT_READS.sorted.map((name) => Op.sorted[name]),
  ...ELEMENT_READS.list.map((name) => Op.list[name]),
]);

/** The number of snapshots that this process has taken; part of their ids. */
let snapshotCount = 0;

export class ClientSnapshots {
  /** By `performance.now`. */
  lastTakenAt = 0;
  readonly #store: Engine;
  readonly #timers: Timers;
  readonly #processId: string;
  /** Id → the snapshot, and a function that cancels its time limit. Oldest first. */
  readonly #open = new Map<string, { readonly view: SnapshotView; readonly cancelTimeout: () => void }>();

  /** @param processId identifies this process in the cluster */
  constructor(store: Engine, timers: Timers, processId: string) {
    this.#store = store;
    this.#timers = timers;
    this.#processId = processId;
  }

  /** Memory that counts towards the budget for connections. */
  get bytes(): number {
    return this.#open.size * SNAPSHOT_BYTES;
  }

  /**
   * Takes, reads or closes a snapshot. For a read, returns a generator, which the caller must run to get the result.
   * Errors: SNAPSHOT_CLOSED, OUT_OF_MEMORY, and the errors of the read.
   */
  perform({ code, value }: Operation): unknown {
    if (code === Op.store.snapshot) return this.#take();
    if (code === Op.store.snapshotRead) return this.#read(value as Uint8Array | undefined);
    if (code === Op.store.closeSnapshot) this.#close(value as string);
    return undefined;
  }

  /** Closes all snapshots. */
  end(): void {
    for (const id of this.#open.keys()) this.#close(id);
  }

  #take(): { readonly id: string; readonly time: number } {
    const [oldest] = this.#open.keys();
    if (oldest !== undefined && this.#open.size >= MAX_CLIENT_SNAPSHOTS) this.#close(oldest);
    const id = `${this.#processId}/${++snapshotCount}`;
    const view = this.#store.snapshotView();
    this.#open.set(id, { view, cancelTimeout: this.#timers.after(MAX_SNAPSHOT_MS, () => this.#close(id)) });
    this.lastTakenAt = performance.now();
    return { id, time: view.time };
  }

  /**
   * Executes a read in a snapshot. A long read yields between its steps, so that the caller can pause it.
   * @param bytes the id of the snapshot, the key and the operation, encoded
   */
  *#read(bytes: Uint8Array = new Uint8Array()): Generator<unknown, unknown, undefined> {
    const { id, target: key, operation } = readSnapshotRead(bytes);
    const view = this.#open.get(id)?.view;
    if (view === undefined) {
      const limits = `${MAX_CLIENT_SNAPSHOTS} snapshots for ${MAX_SNAPSHOT_MS / 60_000} minutes each`;
      const message = `this node does not have the snapshot any more. It keeps ${limits}, until the client closes them or moves to another node`;
      throw new MerganserError('SNAPSHOT_CLOSED', message);
    }
    if (operation.code === Op.store.keys) refuseFinalStar(operation.value as string);
    // The imported `perform` calls the method that the operation names, here on the snapshot as a whole.
    if (STORE_READS.includes(operation.code)) return perform(view, operation);
    if (COLLECTION_READS.includes(operation.code)) return yield* readSnapshotCollection(view, operation);
    // A read of one key runs on a copy of the key as it was when the snapshot was taken. `target.open` returns the
    // handle for that copy: the object with the methods of the key's type.
    const target = new Target(key.type, key.key, key.options);
    const read = function* (copyOfKey: Access): Generator<unknown, unknown, undefined> {
      const result = perform(target.open(copyOfKey), operation);
      if (result instanceof Listing) return yield* result.batches();
      return isSteps(result) ? yield* result : result;
    };
    if (!READS_OF_ONE_ELEMENT.has(operation.code)) return yield* view.readInSteps(target.name, read);
    return yield* view.readElementInSteps(target.name, dataTypeOf(key.type).crdt.tag, operation.value as string, read);
  }

  #close(id: string): void {
    const snapshot = this.#open.get(id);
    this.#open.delete(id);
    snapshot?.cancelTimeout();
    snapshot?.view.close();
  }
}
