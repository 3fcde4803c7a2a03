/**
 * Opens the object storage of a node (src/objects), and runs its background work.
 *
 * The node keeps the bytes of objects in pieces called *slices*, in memory and on disk. A bucket can also have a
 * *backing store*: an S3 bucket or a folder. The node uploads changes to the backing store, and caches objects from it.
 *
 * By default, objects may use only an eighth of the memory limit, so that the node does not have to refuse writes
 * because of them.
 */
import { join } from 'node:path';
import { type BackedBucketOptions, DiskTier, type Objects, Slices } from '../../objects/index.js';
import { openBackingStores } from './backing-address.js';
import type { InternalErrors } from '../runtime/internal-errors.js';
import type { ResolvedOptions } from './node-options.js';
import { realTimers } from '../runtime/timers.js';

/** The folder for objects, within the data folder. */
const FOLDER = 'objects';
const MEMORY_SHARE = 1 / 8;
/**
 * The node caches one object of a backing store for every 16 KiB of its memory limit: 65,536 objects for 1 GiB. The
 * metadata of a full cache then takes about a tenth of the memory limit.
 */
const MEMORY_PER_CACHED_OBJECT = 16_384;
/**
 * The disk cache may hold this many slices per cached object, on average. A large object has many slices, and the entry
 * for a slice takes little memory.
 */
const SLICES_PER_CACHED_OBJECT = 4;
/** The pause between two rounds of maintenance, which fetch missing contents of objects and remove unused ones. */
const MAINTENANCE_MS = 60_000;
/** The pause between calls of `Objects.tick`, which takes over lost nodes' uploads and saves changed documents. */
const TICK_MS = 1_000;

export interface OpenedStorage {
  /** Keeps the bytes of objects, divided into slices, in memory and on disk. */
  readonly slices: Slices;
  /** The buckets that have a backing store: an S3 bucket or a folder. */
  readonly backed: readonly BackedBucketOptions[];
  /** The number of objects of backing stores that the node keeps cached. */
  readonly maxCached: number;
}

/** Opens the backing stores, and the local storage for the bytes of objects. Errors: BAD_CONFIG, DISK_FAILED. */
export async function openObjectStorage(options: ResolvedOptions): Promise<OpenedStorage> {
  const { data, maxMemory, objectsMemory = maxMemory * MEMORY_SHARE, objectsDisk = Number.POSITIVE_INFINITY } = options;
  const backed = await openBackingStores(options);
  const maxCached = Math.ceil(maxMemory / MEMORY_PER_CACHED_OBJECT);
  const onFailure = (error: unknown): void =>
    options.log.error({ code: 'DISK_FAILED', error: String(error) }, 'cannot sync the bytes of objects');
  const disk =
    data === undefined
      ? undefined
      : await DiskTier.open(join(data, FOLDER), objectsDisk, SLICES_PER_CACHED_OBJECT * maxCached, {
          fsync: options.fsync,
          onFailure,
        });
  return { slices: new Slices({ disk, memoryBytes: objectsMemory, maxCached }), backed, maxCached };
}

/**
 * Starts the background work of the object storage. Returns a function that ends it.
 * @param isReady whether the node has the data of its cluster
 */
export function runObjectStorage(objects: Objects, errors: InternalErrors, isReady: () => boolean): () => void {
  errors.reportRejection(objects.start());
  const stopTicking = repeat(TICK_MS, errors, async () => {
    if (isReady()) await objects.tick();
  });
  const stopMaintaining = repeat(MAINTENANCE_MS, errors, async () => {
    if (isReady()) await objects.maintain(performance.now());
  });
  return () => {
    stopTicking();
    stopMaintaining();
    objects.stop();
  };
}

/** Runs `task` repeatedly, with a pause before each run, and continues after errors. Returns a stop function. */
function repeat(pauseMs: number, errors: InternalErrors, task: () => Promise<void>): () => void {
  let isStopped = false;
  let cancelPause = realTimers.after(pauseMs, run);
  function run(): void {
    errors.reportRejection(task().finally(pause));
  }
  function pause(): void {
    if (!isStopped) cancelPause = realTimers.after(pauseMs, run);
  }
  return () => {
    isStopped = true;
    cancelPause();
  };
}
