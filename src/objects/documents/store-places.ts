/**
 * Finds out whether this node has the same backing store as the nodes that have saved documents. With a mistyped
 * address or a drive that is not mounted, this node sees a different store, where all documents seem to have been
 * deleted.
 *
 * A document is saved as an object, and a replicated *saved record* describes that object. The record names a *place*:
 * a hash of the address at which a node has saved or loaded the object. Nodes may reach one store by different
 * addresses, so a place other than this node's own is not necessarily wrong: it is *in doubt*. The doubt ends when this
 * node finds one object of that place in its own store, with the recorded version. Nothing is written to the store for
 * this.
 *
 * Example: `eu` saves a document to a shared drive at /mnt/a, and `us` has mounted that drive at /mnt/b. `us` finds the
 * recorded version there, which confirms the place of `eu`. Without the mount, `us` finds nothing, and reports a
 * `problem`.
 *
 * backed-collections.ts calls `note` for changed documents, then `check` in the background, and `compareWithSaved` when
 * it loads a document.
 *
 * Invariant: while the place of a document is in doubt, loading neither deletes the document nor replaces it with an
 * older version.
 * Cost: usually one read for each other place; up to SAMPLES for each `check` while a wrong place receives documents.
 */
import { isDeepStrictEqual } from 'node:util';
import { crc32 } from 'node:zlib';
import { MerganserError } from '../../base/error.js';
import type { BackedBucket } from '../buckets/backed-bucket.js';
import type { StoredObject } from '../backing/whole-object.js';
import { MAX_DOCUMENT_BYTES, objectKeyOf } from './document-objects.js';
import type { Records, SavedOrigin } from '../records/records.js';
import { timestampIn } from '../buckets/write-order.js';

/** The most documents of one place that wait for `check`. */
const SAMPLES = 16;

/** Identifies the version of an object: by its timestamp, or by a CRC if another program wrote it without one. */
export function versionOf({ headers, bytes }: StoredObject): Omit<SavedOrigin, 'place'> {
  const timestamp = timestampIn(headers);
  return timestamp === undefined ? { crc: crc32(bytes) } : { timestamp };
}

export class StorePlaces {
  readonly #bucket: string;
  /** This node's access to the backing store. Its `place` is this node's own place. */
  readonly #backed: BackedBucket;
  readonly #records: Records;
  /**
   * The places that are known to lead to this node's store. The value is this node's own place at the time of the
   * confirmation. If the own place changes, as when another drive is mounted, the confirmation no longer counts.
   */
  readonly #confirmed = new Map<number, number | undefined>();
  /** By place in doubt: the keys of documents to look for. */
  readonly #samples = new Map<number, Set<string>>();
  /** By place in doubt: the key of a document whose saved version was not found. */
  readonly #missing = new Map<number, string>();
  /** The running `check`, which concurrent callers share. */
  #checking: Promise<void> | undefined;

  constructor(bucket: string, backed: BackedBucket, records: Records) {
    this.#bucket = bucket;
    this.#backed = backed;
    this.#records = records;
  }

  /** Describes a document that seems to be in another store, if there is one. */
  get problem(): string | undefined {
    // A fenced node is stopping or was evicted.
    if (this.#records.isFenced) return undefined;
    for (const [place, key] of this.#missing) if (this.#placeInDoubt(key) === place) return this.#describe(key);
    return undefined;
  }

  /** Offers a document as a sample for the next `check`. */
  note(key: string): void {
    const place = this.#placeInDoubt(key);
    if (place === undefined) return;
    const keys = this.#samples.get(place) ?? new Set();
    if (keys.size < SAMPLES) this.#samples.set(place, keys.add(key));
  }

  /** Looks for the samples in the store. Never rejects: after a failure of the store, the next call continues. */
  check(): Promise<void> {
    this.#checking ??= this.#checkAllPlaces().finally(() => (this.#checking = undefined));
    return this.#checking;
  }

  async #checkAllPlaces(): Promise<void> {
    // An object that cannot be read must not keep other places in doubt.
    for (const keys of this.#samples.values()) await this.#checkSamples(keys).catch(() => undefined);
  }

  async #checkSamples(keys: Set<string>): Promise<void> {
    // Iterate over a copy, so that new samples do not prolong the check.
    const samples = [...keys];
    for (const key of samples) {
      keys.delete(key);
      if (this.#placeInDoubt(key) === undefined) continue;
      // Add the key again, now at the end of the set. If the read fails, the next check tries the other samples first.
      keys.add(key);
      const origin = this.#originOf(key);
      const found = await this.#backed.readStored(objectKeyOf(key), MAX_DOCUMENT_BYTES);
      // The read proves nothing if the object has a pending upload, or has changed meanwhile. Keep the sample.
      if (found === 'changed' || !isDeepStrictEqual(origin, this.#originOf(key))) continue;
      keys.delete(key);
      this.compareWithSaved(key, found);
    }
  }

  /**
   * Compares an object with the saved record of its document, if the record's place is in doubt. An exact match
   * confirms the place. Returns an error if the object is missing or older: the caller must then leave the document as
   * it is.
   * @param found the object in this node's backing store; undefined if there is none
   */
  compareWithSaved(key: string, found: StoredObject | undefined): MerganserError | undefined {
    const place = this.#placeInDoubt(key);
    if (place === undefined) return undefined;
    if (found !== undefined) {
      const [stored, saved] = [versionOf(found), this.#originOf(key)];
      if (stored.timestamp === saved.timestamp && stored.crc === saved.crc)
        this.#confirmed.set(place, this.#backed.place);
      // If either timestamp is missing, the versions cannot be ordered, and the object is accepted.
      const isUpToDate = (stored.timestamp ?? Infinity) >= (saved.timestamp ?? 0);
      if (isUpToDate) return undefined;
    }
    this.#missing.set(place, key);
    return new MerganserError('BACKING_STORE_FAILED', this.#describe(key));
  }

  /** The place and the version in the document's saved record; empty if there is no record. */
  #originOf(key: string): SavedOrigin {
    return this.#records.saved(this.#bucket, key).get() ?? {};
  }

  /** The place at which a document was saved; undefined if it is unknown, this node's own, or confirmed. */
  #placeInDoubt(key: string): number | undefined {
    const { place } = this.#originOf(key);
    const own = this.#backed.place;
    if (place === undefined || place === own) return undefined;
    const isConfirmed = own !== undefined && this.#confirmed.get(place) === own;
    return isConfirmed ? undefined : place;
  }

  #describe(key: string): string {
    const cause = `${JSON.stringify(key)} was saved at another address of the bucket ${this.#bucket}, and the backing store of this node lacks that version`;
    return `${cause}; check --objects and the mounted drives of all nodes, then run merganser save for the collection`;
  }
}
