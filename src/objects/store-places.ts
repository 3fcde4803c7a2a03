/**
 * Finds out whether this node has the same backing store as the nodes that have saved documents. With a mistyped
 * address or a drive that is not mounted, it has another one, where all documents seem to have been deleted.
 *
 * Each saved record names a *place*: a hash of the address at which a node has saved or loaded the object. Nodes may
 * reach one store by different addresses, so another place is only *in doubt*. The doubt ends when this node finds one
 * object of that place in its own store, with the recorded version. Nothing is written to the store for this.
 *
 * Invariant: a document of a place in doubt is neither deleted by a load, nor replaced with an earlier timestamp.
 * Cost: usually one read for each other place; up to SAMPLES for each `check` while a wrong place receives documents.
 */
import { isDeepStrictEqual } from 'node:util';
import { crc32 } from 'node:zlib';
import { MerganserError } from '../base/error.js';
import type { BackedBucket } from './backed-bucket.js';
import type { StoredObject } from './backing/whole-object.js';
import { MAX_DOCUMENT_BYTES, objectKeyOf } from './document-objects.js';
import type { Records, SavedOrigin } from './records.js';
import { timestampIn } from './write-order.js';

/** The most documents of one place that wait for `check`. */
const SAMPLES = 16;

/** What tells an object from another one with its key. */
export function versionOf({ headers, bytes }: StoredObject): Omit<SavedOrigin, 'place'> {
  const timestamp = timestampIn(headers);
  return timestamp === undefined ? { crc: crc32(bytes) } : { timestamp };
}

export class StorePlaces {
  readonly #bucket: string;
  readonly #backed: BackedBucket;
  readonly #records: Records;
  /** The other places that lead to the same store, each with the place that this node had when it found that out. */
  readonly #confirmed = new Map<number, number | undefined>();
  /** By place in doubt: the keys of documents to look for. */
  readonly #samples = new Map<number, Set<string>>();
  /** By place in doubt: the key of a document whose saved version was not found. */
  readonly #missing = new Map<number, string>();
  #checking: Promise<void> | undefined;

  constructor(bucket: string, backed: BackedBucket, records: Records) {
    this.#bucket = bucket;
    this.#backed = backed;
    this.#records = records;
  }

  /** Describes a document that seems to be in another store, if there is one. */
  get problem(): string | undefined {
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
    this.#checking ??= this.#readPlaces().finally(() => (this.#checking = undefined));
    return this.#checking;
  }

  async #readPlaces(): Promise<void> {
    // An object that cannot be read must not keep other places in doubt.
    for (const keys of this.#samples.values()) await this.#readSamples(keys).catch(() => undefined);
  }

  async #readSamples(keys: Set<string>): Promise<void> {
    // A copy, so that new samples do not prolong the check.
    const samples = [...keys];
    for (const key of samples) {
      keys.delete(key);
      if (this.#placeInDoubt(key) === undefined) continue;
      // A sample without an answer stays, as the last one.
      keys.add(key);
      const origin = this.#originOf(key);
      const found = await this.#backed.readStored(objectKeyOf(key), MAX_DOCUMENT_BYTES);
      if (found === 'changed' || !isDeepStrictEqual(origin, this.#originOf(key))) continue;
      keys.delete(key);
      this.judge(key, found);
    }
  }

  /** Learns from what the store has for a document. Returns an error if that must not replace the document. */
  judge(key: string, found: StoredObject | undefined): MerganserError | undefined {
    const place = this.#placeInDoubt(key);
    if (place === undefined) return undefined;
    if (found !== undefined) {
      const [stored, saved] = [versionOf(found), this.#originOf(key)];
      if (stored.timestamp === saved.timestamp && stored.crc === saved.crc)
        this.#confirmed.set(place, this.#backed.place);
      if ((stored.timestamp ?? Infinity) >= (saved.timestamp ?? 0)) return undefined;
    }
    this.#missing.set(place, key);
    return new MerganserError('BACKING_STORE_FAILED', this.#describe(key));
  }

  #originOf(key: string): SavedOrigin {
    return this.#records.saved(this.#bucket, key).get() ?? {};
  }

  #placeInDoubt(key: string): number | undefined {
    const { place } = this.#originOf(key);
    const own = this.#backed.place;
    if (place === undefined || place === own) return undefined;
    return own !== undefined && this.#confirmed.get(place) === own ? undefined : place;
  }

  #describe(key: string): string {
    const cause = `${JSON.stringify(key)} was saved at another address of the bucket ${this.#bucket}, and the backing store of this node lacks that version`;
    return `${cause}; check --objects and the mounted drives of all nodes, then run merganser save for the collection`;
  }
}
