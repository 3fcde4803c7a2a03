/**
 * Keeps documents from a backup or a data folder (old-states.ts) from replacing newer objects in their backing store.
 *
 * A document is *old* while its saved record belongs to an old state. Before it is saved, `check` compares it with its
 * object, once. If the object is newer than the state, the document becomes that object plus the writes since the state.
 *
 * Example: a backup of Monday has 5 visits, and the object of Tuesday 8. On Wednesday a new cluster restores the backup
 * and counts a visit. It saves 9.
 *
 * Invariants: a write is never added to an object that may contain it. Only the owner rebases a document, because
 * numbers change by increments, which commute with those in flight but must be made once.
 * Cost: one request (HEAD) for each old document that is saved, or used after a restore, and a second one if its object
 * may be newer.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { readDocumentKey } from '../base/collection-name.js';
import { toMilliseconds } from '../base/hlc.js';
import { POLICY_PREFIX } from '../store/collections/policy.js';
import type { Engine } from '../store/engine.js';
import { namedVector } from '../store/tokens/session-token.js';
import type { BackedBucket } from './backed-bucket.js';
import { toBackingError } from './backing/failure.js';
import type { StoredObject } from './backing/whole-object.js';
import {
  addDifferences,
  type DocumentObject,
  MAX_DOCUMENT_BYTES,
  objectKeyOf,
  valueAt,
  withValue,
} from './document-objects.js';
import { hasLaterWrite, isSetSince, mayBeCounterReset, rebase, writesOf } from './later-writes.js';
import type { OldState, OldStates } from './old-states.js';
import type { Records, SavedRecord } from './records.js';
import { NO_MD5, type SavedRecords } from './saved-records.js';
import { versionOf } from './store-places.js';
import { timestampIn } from './write-order.js';

const OWNER_TIMEOUT_MS = 5_000;
const OWNER_POLL_MS = 5;

interface Storage {
  readonly store: Engine;
  readonly records: Records;
  readonly saved: SavedRecords;
  readonly states: OldStates;
  readonly backed: ReadonlyMap<string, BackedBucket>;
  /** Waits for the writes of all members. Returns false if one does not answer. */
  catchUp(this: void): Promise<boolean>;
  isOwner(this: void, bucket: string, key: string): boolean;
  isUnsaved(this: void, bucket: string, key: string): Promise<boolean>;
  /** Loads an object into its document. */
  replace(this: void, bucket: string, key: string, found: StoredObject | undefined): void;
}

/** A 'forced save' writes a missing object again, because it is the way to fill an empty backing store. */
type Purpose = 'read' | 'save' | 'forced save';

/** What has happened to an object since a state. `found` is undefined if it was deleted. */
interface Successor {
  readonly state: OldState;
  readonly found: StoredObject | undefined;
}

export class OldDocuments {
  readonly #storage: Storage;

  constructor(storage: Storage) {
    this.#storage = storage;
    if (storage.backed.size > 0) storage.store.replica.ghosts.pins.add((cell) => this.#needsGhost(cell));
  }

  isOld(bucket: string, key: string): boolean {
    return this.#statesOf(bucket, key).length > 0;
  }

  /** Whether a document comes from a backup. Only then do operations wait for `check`: most folders are current. */
  isRestored(bucket: string, key: string): boolean {
    const isBackup = (state: OldState): boolean => state.isBackup;
    return this.#storage.states.all.some(isBackup) && this.#statesOf(bucket, key).some(isBackup);
  }

  /** Whether a document that has just appeared takes the place of an old one whose deletion is not saved yet. */
  isRecreated(bucket: string, key: string): boolean {
    const { store, saved } = this.#storage;
    const [state] = this.#statesOf(bucket, key);
    return (
      state !== undefined &&
      saved.isUnsaved(bucket, key, undefined) &&
      !mayBeCounterReset(store.replica, key, state.version)
    );
  }

  /** The latest timestamp of an object that `check` does not take for newer; undefined unless the document is old. */
  timestampOf(bucket: string, key: string): number | undefined {
    const state = this.#statesOf(bucket, key).at(-1);
    return state && Math.max(state.timestamp, this.#savedAt(bucket, key));
  }

  #savedAt(bucket: string, key: string): number {
    const versions = this.#storage.records.saved(bucket, key).values();
    return Math.max(0, ...versions.map(({ timestamp = 0 }) => timestamp));
  }

  /** Call it before an unchecked save, whose object no node may take for newer. The document stays old and unsaved. */
  noteBackdated(bucket: string, key: string, object: DocumentObject, timestamp: number): void {
    const { store, records, saved } = this.#storage;
    const record = records.saved(bucket, key).get();
    if (record?.md5 === NO_MD5 && record.timestamp === timestamp) return;
    if (record !== undefined) return this.#amendRecord(bucket, key, { md5: NO_MD5, timestamp });
    const unsaved = { ...object, md5: NO_MD5, restsOn: this.#statesOf(bucket, key).at(-1)?.writes };
    records.write(() => saved.write(bucket, key, unsaved, store.expiryTime(key), { timestamp }));
  }

  /** Whether `check` must ask the backing store: the document is old, and was neither replaced nor deleted since. */
  needsObject(bucket: string, key: string): boolean {
    const { store, saved } = this.#storage;
    const [latest] = this.#statesOf(bucket, key);
    if (latest === undefined) return false;
    if (store.type(key) !== undefined) return !isSetSince(store.replica, key, latest.version);
    return saved.isUnsaved(bucket, key, undefined) && this.#laterWriters(key, latest).length === 0;
  }

  /** Whether an old document was written since, even if that has left its content as it was. */
  isWritten(bucket: string, key: string): boolean {
    const state = this.#statesOf(bucket, key).at(-1);
    return state !== undefined && this.#laterWriters(key, state).length > 0;
  }

  /** The field with which a document stays old when its saved record is written again. */
  restsOn(bucket: string, key: string): SavedRecord['restsOn'] {
    const { store, records } = this.#storage;
    if (!this.isOld(bucket, key)) return undefined;
    const record = records.saved(bucket, key);
    return record.get()?.restsOn ?? namedVector(writesOf(store.replica, record.key), store.replica.actors);
  }

  /** Changes the saved record of an old document, if it has one. The document stays old. */
  #amendRecord(bucket: string, key: string, fields: SavedRecord): void {
    const { records } = this.#storage;
    const register = records.saved(bucket, key);
    const record = register.get();
    if (record !== undefined)
      records.write(() => register.set({ ...record, ...fields, restsOn: this.restsOn(bucket, key) }));
  }

  /** Brings an old document up to date with its object. Errors: those of `fresh`. */
  async check(bucket: string, key: string, purpose: Purpose): Promise<void> {
    const { store, records, saved, catchUp, isOwner } = this.#storage;
    while (this.isOld(bucket, key)) {
      const isGone = store.type(key) === undefined;
      const needsObject = this.needsObject(bucket, key);
      if (isGone && !needsObject) return;
      const savedAt = this.#savedAt(bucket, key);
      const successor = needsObject ? await this.#findSuccessor(bucket, key, purpose) : undefined;
      if (successor === 'changed') continue;
      // A member may have written the object, or have removed the saved record, which a mere read must not bring back.
      const hasAllWrites = (successor === undefined && purpose !== 'read') || (await catchUp());
      if (!this.isOld(bucket, key)) return;
      // The object may be a backdated save of which this node has just learned.
      if (successor !== undefined && savedAt !== this.#savedAt(bucket, key)) continue;
      const isOutdated = successor !== undefined && !this.#mayContainLaterWrites(key, successor);
      if (!hasAllWrites && (isOutdated || purpose === 'read'))
        throw toBackingError(new Error(`a member that does not answer may have changed ${key} there`));
      if (isGone !== (store.type(key) === undefined)) continue;
      if (isOutdated && !isOwner(bucket, key)) return this.#askOwner(bucket, key);
      return records.write(() => {
        if (isOutdated) this.#rebase(bucket, key, successor);
        else if (!isGone) saved.renew(bucket, key);
      });
    }
  }

  /** Must be called when a saved record has changed. After a failure, the node that has asked reports a timeout. */
  noteRecord(bucket: string, key: string): void {
    const { records, saved, states, backed, isOwner } = this.#storage;
    if (!backed.has(bucket)) return;
    saved.unmix(bucket, key);
    if (states.all.length === 0) return;
    const versions = records.saved(bucket, key).values();
    if (versions.some(({ isOutdated }) => isOutdated) && isOwner(bucket, key))
      this.check(bucket, key, 'read').catch(() => undefined);
  }

  async #askOwner(bucket: string, key: string): Promise<void> {
    const { store, saved } = this.#storage;
    // Without a record the document is unsaved, so its owner has queued it.
    this.#amendRecord(bucket, key, { md5: saved.checksum(bucket, key), isOutdated: true });
    const [deadline, existed] = [performance.now() + OWNER_TIMEOUT_MS, store.type(key) !== undefined];
    while (this.isOld(bucket, key)) {
      // A rebase that leaves nothing keeps the record.
      if (existed && store.type(key) === undefined) return;
      if (performance.now() > deadline || store.isFenced)
        throw toBackingError(new Error(`it has a newer ${key}, which the node that saves it has not loaded yet`));
      await sleep(OWNER_POLL_MS);
    }
  }

  async #findSuccessor(bucket: string, key: string, purpose: Purpose): Promise<Successor | undefined | 'changed'> {
    const { records, saved, isUnsaved } = this.#storage;
    const backed = this.#storage.backed.get(bucket) as BackedBucket;
    const states = this.#statesOf(bucket, key);
    const { crc, place } = records.saved(bucket, key).get() ?? {};
    // Read before the request, during which a waiting upload may end.
    const wasStored =
      saved.checksum(bucket, key) !== NO_MD5 && place === backed.place && !backed.hasChange(objectKeyOf(key));
    const stored = await backed.inspect(objectKeyOf(key));
    if (stored === undefined) {
      // A data folder may be the last copy of what the store has lost. A backup stays, whatever happens here.
      const state = states.find(({ isBackup }) => isBackup);
      return state !== undefined && wasStored && purpose !== 'forced save' ? { state, found: undefined } : undefined;
    }
    if (!(await stored.isLaterThan(this.#savedAt(bucket, key)))) return undefined;
    let state: OldState | undefined;
    for (const one of states) if (state === undefined && (await stored.isLaterThan(one.timestamp))) state = one;
    // An object from before the states may lack their last writes. Another program's is taken if none waits.
    if (state === undefined && stored.isForeign && !(await isUnsaved(bucket, key))) state = states.at(-1);
    if (state === undefined) return undefined;
    const found = await stored.read(MAX_DOCUMENT_BYTES);
    if (found === 'changed') return found;
    return found === undefined || (crc !== undefined && versionOf(found).crc === crc) ? undefined : { state, found };
  }

  /** True if a later writer has run beside the author of the object. Its document then wins, as without an old state. */
  #mayContainLaterWrites(key: string, { state, found }: Successor): boolean {
    const { actors } = this.#storage.store.replica;
    const writtenAt = toMilliseconds((found && timestampIn(found.headers)) ?? 0);
    const firstWriteOf = (actor: number): number =>
      Math.max(actors.get(actor).incarnation, state.isBackup ? state.resumed : 0);
    return this.#laterWriters(key, state).some(
      (actor) => state.version.get(actor) > 0 || firstWriteOf(actor) < writtenAt,
    );
  }

  #rebase(bucket: string, key: string, { state, found }: Successor): void {
    const { store, saved, replace } = this.#storage;
    const expireAt = store.expiryTime(key);
    const isWritten = this.#laterWriters(key, state).length > 0;
    const apply = (stored: unknown): unknown => rebase(store.replica, key, state.version, valueAt(store, key), stored);
    const rebased = isWritten ? withValue(store, key, found, apply) : found;
    // The saved record stays, so that the deletion reaches the object.
    if (rebased === undefined && found !== undefined) return void store.delete(key);
    if (rebased !== undefined) addDifferences(store, key, rebased);
    replace(bucket, key, rebased);
    if (store.type(key) === undefined) return;
    if (expireAt !== undefined) store.changeExpiry(key, { expireAt });
    if (isWritten) saved.writeUnsaved(bucket, key, false);
    else saved.renew(bucket, key);
  }

  /** The states on which a document rests, latest first. */
  #statesOf(bucket: string, key: string): readonly OldState[] {
    const { store, records } = this.#storage;
    const { all } = this.#storage.states;
    if (all.length === 0) return all;
    const record = records.saved(bucket, key);
    const versions = record.values();
    if (versions.length === 0) {
      // A document that was never saved has waited in a state only if its collection had its backing store then.
      const policy = writesOf(store.replica, POLICY_PREFIX + (readDocumentKey(key)?.[0] ?? ''));
      const { dots } = writesOf(store.replica, key);
      return all.filter(
        ({ version }) => version.covers(policy) && dots.some((dot, actor) => dot > 0 && dot <= version.get(actor)),
      );
    }
    const written = writesOf(store.replica, record.key);
    const restsOn = ({ writes }: OldState, { restsOn: dots }: SavedRecord): boolean =>
      dots !== undefined && Object.entries(dots).every(([actor, dot]) => dot <= (writes[actor] ?? 0));
    return all.filter((state) => state.version.covers(written) || versions.every((one) => restsOn(state, one)));
  }

  #laterWriters(key: string, { version }: OldState): number[] {
    const { dots } = writesOf(this.#storage.store.replica, key);
    return [...dots.keys()].filter((actor) => (dots[actor] ?? 0) > version.get(actor));
  }

  /** A ghost is the only trace of a later removal. */
  #needsGhost(cell: number): boolean {
    const { store, records, states, backed } = this.#storage;
    const { replica } = store;
    if (states.all.length === 0) return false;
    const key = replica.cells.name(replica.keyCellOf(cell));
    if (key.startsWith('\0') || readDocumentKey(key) === undefined) return false;
    for (const bucket of backed.keys()) {
      const state = records.saved(bucket, key).get() && this.#statesOf(bucket, key).at(-1);
      if (state !== undefined && hasLaterWrite(replica, cell, state.version)) return true;
    }
    return false;
  }
}
