/**
 * Tells whether a document of a backed collection (backed-collections.ts) has a change that its bucket lacks.
 *
 * Each saved document has a *saved record*: a replicated register with the checksum of the content that the bucket has
 * received. It is written in one transaction with the object's metadata, or after a direct write to the backing store.
 *
 * If nodes write a saved record concurrently, it keeps all their *versions*. `isUnsaved` decides as follows:
 *
 *   document   versions of its saved record               result
 *   exists     all have the document's checksum           saved
 *   exists     none, or one has another checksum          unsaved: write the object
 *   gone       none, or only deletion markers             saved
 *   gone       one shows a possible expiry or eviction    saved: the object stays
 *   gone       otherwise                                  unsaved: delete the object
 *
 * Example: two regions change different fields of a document while they cannot reach each other, and each saves its
 * result. When they meet again, the merged document has the checksum of neither, and is saved once more.
 *
 * Saving a deletion leaves a *deletion marker* (a tombstone) as the saved record. Example: `us` deletes a document and
 * its object, while `eu` updates and saves the document. The update survives, but `us` may have deleted its object. The
 * saved record now has two versions, the marker and the checksum from `eu`, so the document is saved again. A marker is
 * removed once all members have received it (`BackedCollections.forgetDeletions`).
 */
import type { Engine } from '../../store/engine.js';
import type { DocumentObject } from './document-objects.js';
import type { Records, SavedOrigin, SavedRecord } from '../records/records.js';

/** A checksum that no document has. */
export const NO_MD5 = '';

type Storage = { readonly store: Engine; readonly records: Records };

export class SavedRecords {
  readonly #storage: Storage;

  constructor(storage: Storage) {
    this.#storage = storage;
  }

  #versions(bucket: string, key: string): readonly SavedRecord[] {
    return this.#storage.records.saved(bucket, key).values();
  }

  /** The checksum on which all versions of a saved record agree; otherwise NO_MD5. */
  checksum(bucket: string, key: string): string {
    const [first, ...others] = this.#versions(bucket, key);
    return first !== undefined && others.every(({ md5 }) => md5 === first.md5) ? first.md5 : NO_MD5;
  }

  /** Whether a document was created without its object, and no node has loaded that since. */
  isPartial(bucket: string, key: string): boolean {
    const versions = this.#versions(bucket, key);
    return versions.length > 0 && versions.every(({ isPartial }) => isPartial);
  }

  /** Marks an existing document as unsaved. */
  writeUnsaved(bucket: string, key: string, isPartial: boolean): void {
    const { store } = this.#storage;
    const [isRegister, isCached] = [store.type(key) === 'register', store.isCached(key)];
    this.write(bucket, key, { md5: NO_MD5, isRegister, isCached, isPartial }, store.expiryTime(key));
  }

  /**
   * Whether a document was changed or deleted since the bucket has received it.
   * @param object the current document as an object; undefined if the document is gone
   */
  isUnsaved(bucket: string, key: string, object: DocumentObject | undefined): boolean {
    if (object !== undefined) return object.md5 !== this.checksum(bucket, key);
    const { store } = this.#storage;
    const versions = this.#versions(bucket, key);
    // The document is gone. Only a deletion must be saved, not an eviction or an expiry. The wall clock and the expiry
    // clock can differ after a clock jump. To be safe, assume an expiry if either clock has passed the expiry time.
    const now = Math.max(store.replica.clock.wall, store.replica.expiryIndex.clock.now());
    // A register may have been evicted if its record says so, or if this node has declared a cache for its key.
    const hasExpiry = versions.some(({ expires }) => expires !== undefined);
    const isInOwnCache = store.replica.caches?.marksWrite(key, hasExpiry) === true;
    const mayBeEvicted = versions.some(({ isCached, isRegister }) => isCached ?? (isInOwnCache && isRegister));
    const mayBeExpired = versions.some(({ expires = Number.POSITIVE_INFINITY }) => expires <= now);
    return !versions.every(isDeletionMarker) && !mayBeEvicted && !mayBeExpired && !this.isPartial(bucket, key);
  }

  /**
   * Whether a document that is gone counts as expired only because the wall clock has jumped ahead. Its saved record
   * then stays: it counts as deleted if the clock is corrected, and as expired if the new time is adopted.
   */
  isExpiryInDoubt(bucket: string, key: string): boolean {
    const { store } = this.#storage;
    const versions = this.#versions(bucket, key);
    return versions.some(({ expires }) => expires !== undefined && store.replica.expiryIndex.isInDoubt(expires));
  }

  /**
   * Copies a document's expiry time and `isCached` flag (it may be evicted) into its saved record. Returns whether the
   * record is now up to date.
   *
   * This must not wait in the queue. If the document expired or was evicted first, `isUnsaved` would mistake that for
   * a deletion, and the object would be deleted.
   */
  recordExpiry(bucket: string, key: string): boolean {
    const { store, records } = this.#storage;
    const versions = this.#versions(bucket, key);
    // Read the expiry before the type, because the document can expire between the two reads.
    const expires = store.expiryTime(key);
    const isCached = store.isCached(key);
    const type = store.type(key);
    const isCurrent = (record: SavedRecord): boolean =>
      record.expires === expires && (type !== 'register' || isCached === (record.isCached === true));
    if (versions.every((record) => isDeletionMarker(record) || isCurrent(record))) return true;
    // The document is gone: only maps and registers can be saved.
    if (type !== 'map' && type !== 'register') return false;
    // The new record replaces all concurrent versions. If they disagree, it gets NO_MD5, so the document stays unsaved.
    const saved = {
      md5: this.checksum(bucket, key),
      isRegister: type === 'register',
      isCached,
      isPartial: this.isPartial(bucket, key),
    };
    return records.tryWrite(() => this.write(bucket, key, saved, expires));
  }

  /**
   * Writes the saved record of a document.
   * @param object undefined if the document is gone. The record is then deleted, unless it has a deletion marker
   * @param origin identifies the backing store and the object's version there; by default it stays unchanged
   */
  write(
    bucket: string,
    key: string,
    object: ({ readonly md5: string } & Partial<Record<'isRegister' | 'isCached' | 'isPartial', boolean>>) | undefined,
    expires: number | undefined,
    origin?: SavedOrigin,
  ): void {
    const register = this.#storage.records.saved(bucket, key);
    const versions = this.#versions(bucket, key);
    if (object === undefined)
      return versions.some(isDeletionMarker) ? this.writeDeletionMarker(bucket, key) : register.delete();
    const { md5, isRegister, isCached, isPartial } = object;
    const [latest] = versions.toSorted((a, b) => (b.timestamp ?? 0) - (a.timestamp ?? 0));
    const { place, timestamp, crc } = origin ?? latest ?? {};
    register.set({
      md5,
      ...(isRegister && { isRegister }),
      ...(isCached && { isCached }),
      ...(isPartial && { isPartial }),
      ...(expires !== undefined && { expires }),
      ...(place !== undefined && { place }),
      ...(timestamp !== undefined && { timestamp }),
      ...(crc !== undefined && { crc }),
    });
  }

  /** Replaces the saved record of a document with a deletion marker. */
  writeDeletionMarker(bucket: string, key: string): void {
    const { records } = this.#storage;
    records.saved(bucket, key).set({ md5: NO_MD5, deleted: records.nextTimestamp() });
  }
}

export function isDeletionMarker(record: SavedRecord): boolean {
  return record.deleted !== undefined;
}
