/**
 * Keeps "not cached" apart from "absent" in collections with a backing store.
 *
 * Requests of the SDK and over HTTP wait for `load` (read-through). A synchronous write cannot wait, so the document
 * that it creates is marked as *partial*, and receives the content of its object before it is saved.
 */
import { readDocumentKey, checkCollectionName } from '../../base/collection-name.js';
import { toBackingError } from '../backing/failure.js';
import type { Documents } from './comparison.js';
import { hasWriteBeyond } from './document-dots.js';
import type { FolderCheck } from './folder-check.js';
import { isDeletionMarker } from './saved-records.js';
import { within } from '../../system/within.js';
import { mayBePartial } from './document-objects.js';

/** Bounds the time for which a silent backing store holds up a connection. */
const LOAD_TIMEOUT_MS = 5_000;
/** A document that is created so soon after its object was found missing needs no second look. */
const ABSENT_MS = 1_000;
const MAX_REMEMBERED = 10_000;

interface Storage extends Pick<Documents, 'store' | 'records' | 'saved' | 'backed'> {
  readonly folder: FolderCheck;
  load(key: string): Promise<unknown>;
  failed(error: unknown): void;
}

export class UnloadedDocuments {
  readonly #storage: Storage;
  /** By collection: its bucket, or '' if it has none at this node. */
  readonly #buckets = new Map<string, string>();
  readonly #loads = new Map<string, Promise<void>>();
  readonly #absentAt = new Map<string, number>();
  /** The keys that have appeared since `markCreated`, and a dot of this node that precedes them all. */
  readonly #created = new Set<string>();
  #dotBefore = 0;

  constructor(storage: Storage) {
    this.#storage = storage;
    if (storage.backed.size > 0) storage.store.keyWatches.onReplacement = (key) => this.#noteReplaced(key);
  }

  start(): void {
    const { store, backed } = this.#storage;
    if (backed.size > 0) store.keyWatches.watchCreations((cell) => this.#noteCreation(cell));
  }

  notePolicy(): void {
    this.#buckets.clear();
  }

  /** The key of the saved record of a document; undefined unless it is backed. */
  recordKeyOf(key: string): string | undefined {
    const bucket = this.#bucketOf(key);
    return bucket === '' ? undefined : this.#storage.records.saved(bucket, key).key;
  }

  /** Like `load`, before a replacement: only a partial or unchecked document would later receive its object. */
  settle(key: string): Promise<void> | undefined {
    return this.#storage.store.type(key) !== undefined || this.#storage.folder.has(key) ? this.load(key) : undefined;
  }

  /** The load in flight. A later write waits for it, so as not to overtake the reads that do. */
  loading(key: string): Promise<void> | undefined {
    return this.#loads.get(key);
  }

  /**
   * Loads a document that the cache lacks; undefined if there is nothing to wait for. Errors: those of `fresh`.
   * @param isRead whether a document may be served that the failing store has left unchecked (folder-check.ts)
   */
  load(key: string, isRead = false): Promise<void> | undefined {
    const { store, saved, folder } = this.#storage;
    const bucket = this.#bucketOf(key);
    if (bucket === '') return undefined;
    const isMissing =
      store.type(key) === undefined ? !saved.isUnsaved(bucket, key, undefined) : saved.isPartial(bucket, key);
    if (!isMissing && isRead && folder.has(key)) return undefined;
    return this.#loads.get(key) ?? (isMissing || folder.has(key) ? this.#track(key) : undefined);
  }

  #track(key: string): Promise<void> {
    const loading = this.#load(key).finally(() => this.#loads.delete(key));
    // The request may fail for another reason before it waits.
    loading.catch(() => undefined);
    this.#loads.set(key, loading);
    return loading;
  }

  async #load(key: string): Promise<void> {
    if ((await within(LOAD_TIMEOUT_MS, this.#storage.load(key))) === 'timeout')
      throw toBackingError(new Error(`it has not sent the document within ${LOAD_TIMEOUT_MS} ms`));
    if (this.#absentAt.size >= MAX_REMEMBERED) this.#absentAt.clear();
    if (this.#storage.store.type(key) === undefined) this.#absentAt.set(key, performance.now());
  }

  /** The content of the object does not matter any more. */
  #noteReplaced(key: string): void {
    const { store, saved, folder } = this.#storage;
    const bucket = this.#bucketOf(key);
    if (bucket !== '' && store.type(key) === 'map' && (!this.#isKnown(bucket, key) || folder.has(key)))
      saved.writeUnsaved(bucket, key, false);
    folder.forget(key);
  }

  /** Marks the documents that this node has created without their objects. */
  markCreated(): void {
    if (this.#created.size === 0) return;
    const { store, saved } = this.#storage;
    const { replica } = store;
    const keys = [...this.#created];
    this.#created.clear();
    if (store.isFenced || store.dot === 0) return;
    const before = replica.vv.clone();
    before.set(replica.self, this.#dotBefore);
    for (const key of keys) {
      const bucket = this.#bucketOf(key);
      if (bucket === '' || !mayBePartial(store, key) || this.#isKnown(bucket, key)) continue;
      const isAbsent = performance.now() - (this.#absentAt.get(key) ?? -Infinity) < ABSENT_MS;
      this.#absentAt.delete(key);
      if (hasWriteBeyond(replica, key, before)) saved.writeUnsaved(bucket, key, !isAbsent);
    }
  }

  /** Whether the cluster has loaded, replaced or deleted the document since it last left the cache. */
  #isKnown(bucket: string, key: string): boolean {
    const { records, saved } = this.#storage;
    return saved.isUnsaved(bucket, key, undefined) || records.saved(bucket, key).values().some(isDeletionMarker);
  }

  #noteCreation(cell: number): void {
    const { keysInImport, replica } = this.#storage.store;
    const key = replica.cells.name(cell);
    const [collection] = readDocumentKey(key) ?? [];
    if (collection === undefined || this.#buckets.get(collection) === '' || keysInImport.has(key)) return;
    if (this.#created.size === 0) {
      this.#dotBefore = Math.max(0, replica.vv.get(replica.self) - 1);
      // Before the next frame, so that the mark reaches the disk and other nodes together with the document.
      Promise.resolve()
        .then(() => this.markCreated())
        .catch((error: unknown) => this.#storage.failed(error));
    }
    this.#created.add(key);
  }

  #bucketOf(key: string): string {
    const [collection = '', id = ''] = readDocumentKey(key) ?? [];
    if (id === '') return '';
    let bucket = this.#buckets.get(collection);
    if (bucket === undefined) {
      const { backing = '' } = isCollectionName(collection) ? this.#storage.store.collection(collection).policy() : {};
      bucket = this.#storage.backed.has(backing) ? backing : '';
      if (this.#buckets.size >= MAX_REMEMBERED) this.#buckets.clear();
      this.#buckets.set(collection, bucket);
    }
    return bucket;
  }
}

function isCollectionName(name: string): boolean {
  try {
    return checkCollectionName(name) === name;
  } catch {
    return false;
  }
}
