/**
 * Compares the documents of a data folder with their objects before the node serves, because a node cannot tell an old
 * copy of its folder from the current one. A document is replaced if its object is newer, and dropped if it was saved
 * and its object is gone.
 *
 * If the store fails, or a silent member may have written a newer object, the node serves anyway. The remaining
 * documents are then *unchecked*: they are not saved, and the SDK and HTTP do not change them, until `check` succeeds.
 *
 * Cost: one request for 1,000 objects of a collection, and one for each document that differs from its object.
 */
import { absenceRemedy } from '../../base/advice.js';
import { hash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { toMilliseconds } from '../../base/hlc.js';
import { toBackingError } from '../backing/failure.js';
import type { StoredObject } from '../backing/whole-object.js';
import { MAX_DOCUMENT_BYTES, objectAt, objectKeyOf } from './document-objects.js';
import { inParallel } from '../../system/in-parallel.js';
import { Turn } from '../../system/turn.js';
import { within } from '../../system/within.js';
import {
  type BackedCollection,
  backedCollectionsOf,
  type Documents,
  hasValidKey,
  isEmptied,
  isNewer,
  isUnfit,
  namesObject,
} from './comparison.js';
import { knownKeys, storedPages } from './document-keys.js';

/** The node stops waiting for a store that has not answered for this time. */
const SILENCE_MS = 3_000;
/** A page of a listing takes about as long as this many reads, which run side by side. */
const READS_PER_PAGE = 16;

type Collection = BackedCollection & { isListed?: true };

export class FolderCheck {
  readonly #node: Documents;
  readonly #unchecked = new Map<string, Collection>();
  /** Later than all writes in the folder. */
  #timestamp = 0;
  #state: 'due' | 'awaited' | 'over' = 'over';
  #round: Promise<void> | undefined;
  #answers = 0;

  constructor(node: Documents) {
    this.#node = node;
  }

  noteFolder(timestamp: number): void {
    this.#timestamp = timestamp;
    this.#state = 'due';
  }

  has(key: string): boolean {
    return this.#unchecked.has(key);
  }

  /** Call it when a document no longer depends on the folder. */
  forget(key: string): void {
    this.#unchecked.delete(key);
  }

  /** Whether the node must still wait. Call it once it has the data of the members; the first call begins the check. */
  isAwaited(onEnd: (error?: unknown) => void): boolean {
    if (this.#state !== 'due') return this.#state === 'awaited';
    // A member that has run since before the end of the folder has supplied the current documents.
    const ended = toMilliseconds(this.#timestamp);
    const hasSurvivor = this.#node.cluster.others().some(({ incarnation = Infinity }) => incarnation < ended);
    const collections = hasSurvivor ? [] : backedCollectionsOf(this.#node);
    this.#state = collections.length === 0 ? 'over' : 'awaited';
    const end = (error?: unknown): void => {
      this.#state = 'over';
      onEnd(error);
    };
    if (collections.length > 0) this.#begin(collections).then(() => end(), end);
    return collections.length > 0;
  }

  async #begin(collections: readonly Collection[]): Promise<void> {
    const { store, records } = this.#node;
    for (const collection of collections)
      for (const key of await knownKeys(store, records, collection.bucket, collection.name))
        this.#unchecked.set(key, collection);
    for (let answers = -1; answers < this.#answers;) {
      answers = this.#answers;
      if ((await within(SILENCE_MS, this.checkAll())) !== 'timeout') return;
    }
    throw toBackingError(new Error(`it has not answered for ${SILENCE_MS} ms`));
  }

  /** Errors: those of `check`. */
  checkAll(): Promise<void> {
    return (this.#round ??= this.#checkAll().finally(() => (this.#round = undefined)));
  }

  async #checkAll(): Promise<void> {
    for (const collection of new Set(this.#unchecked.values())) if (!collection.isListed) await this.#list(collection);
    // One unreadable object must not keep the other documents unchecked, but an outage ends the round.
    const failures: unknown[] = [];
    await inParallel(this.#unchecked.keys(), async (key) => {
      const answers = this.#answers;
      await this.check(key).catch((error: unknown) => {
        if (failures.push(error) > READS_PER_PAGE && answers === this.#answers) throw error;
      });
    });
    if (failures.length > 0) throw failures[0];
  }

  /** Accepts the documents whose objects have their MD5 as the ETag. Gives up if the bucket has far more objects. */
  async #list(collection: Collection): Promise<void> {
    const turn = new Turn();
    let pages = 0;
    for await (const page of storedPages(collection.backed, collection.name)) {
      this.#answers++;
      for (const [key, { etag }] of page) {
        if (turn.isOver) await turn.next();
        const bytes = this.has(key) ? objectAt(this.#node.store, key)?.bytes : undefined;
        if (bytes !== undefined && hash('md5', bytes) === etag) this.forget(key);
      }
      if (++pages * READS_PER_PAGE > this.#unchecked.size) break;
    }
    collection.isListed = true;
  }

  /** Does nothing unless the document is unchecked. Errors: BACKING_STORE_FAILED, and those of writes. */
  async check(key: string): Promise<void> {
    const collection = this.#unchecked.get(key);
    if (collection === undefined) return;
    try {
      while (this.has(key) && hasValidKey(collection.backed, key) && !(await this.#tryCheck(collection, key)));
    } catch (error) {
      if (!isUnfit(error)) throw error;
    }
    this.forget(key);
  }

  /** Returns false if the object or its record has changed meanwhile. */
  async #tryCheck(collection: Collection, key: string): Promise<boolean> {
    const { store, records, saved, catchUp, replace, dropped } = this.#node;
    const { bucket, backed } = collection;
    const describe = (): string => JSON.stringify(records.saved(bucket, key).values());
    const before = describe();
    const isWaiting = backed.hasChange(objectKeyOf(key));
    const isUnsaved = (): boolean => isWaiting || saved.isUnsaved(bucket, key, objectAt(store, key));
    if (store.type(key) === undefined && !isUnsaved()) return true;
    const wasUnsaved = isUnsaved();
    const found = await backed.cache.readUncached(objectKeyOf(key), MAX_DOCUMENT_BYTES);
    this.#answers++;
    if (found === 'changed') return false;
    if (!(await this.#isOutdated(collection, key, found, wasUnsaved))) {
      // The bucket will drop a waiting upload that another program has overtaken, so the document is saved again.
      const isOvertaken =
        isWaiting && found !== undefined && (await isNewer(backed, key, found, records.saved(bucket, key).get(), 0));
      if (isOvertaken && store.type(key) !== undefined) records.write(() => saved.writeUnsaved(bucket, key, false));
      return true;
    }
    // The writes of a member's folder would be added to an object that contains them.
    const cause = `a member that does not answer may have changed ${key} there; ${store.replica.cluster.splitRemedy() ?? absenceRemedy(1)}`;
    if (!(await catchUp())) throw toBackingError(new Error(cause));
    if (!this.has(key) || before !== describe() || wasUnsaved !== isUnsaved()) return false;
    records.write(() => {
      store.delete(key);
      replace(bucket, key, found);
    });
    if (wasUnsaved) dropped(key);
    return true;
  }

  async #isOutdated(
    collection: Collection,
    key: string,
    found: StoredObject | undefined,
    isUnsaved: boolean,
  ): Promise<boolean> {
    const { store, records, saved } = this.#node;
    const { bucket, backed } = collection;
    const [record, versions] = [records.saved(bucket, key).get(), records.saved(bucket, key).values()];
    if (found !== undefined) {
      const isSame = objectAt(store, key)?.bytes.equals(found.bytes) === true;
      return !isSame && isNewer(backed, key, found, record, isUnsaved ? this.#timestamp : 0);
    }
    if (isUnsaved || !namesObject(record) || record?.place !== backed.place) return false;
    const wasStored = (other: string): boolean => {
      const origin = records.saved(bucket, other).get();
      return namesObject(origin) && (origin?.timestamp ?? 0) <= this.#timestamp;
    };
    collection.isEmptied ??= await isEmptied(this.#node, collection, wasStored);
    // A record that still named its object would show a deletion once the bucket has any document again.
    if (collection.isEmptied && isDeepStrictEqual(records.saved(bucket, key).values(), versions))
      records.write(() => saved.write(bucket, key, record, record?.expires, {}));
    return !collection.isEmptied;
  }
}
