/**
 * A read-only view of a replica as it was when the view was created, for `store.snapshot()`, exports and client
 * sessions.
 *
 * Three places hold data:
 *
 *   `present`   the live replica, which continues to change
 *   `#images`   the before-images: the earlier states of the cells that have changed since (before-images.ts)
 *   `#copies`   small read-only replicas, at first none: a cache of the keys that were read through the view.
 *               The node releases them when it needs the memory (snapshot-copies.ts)
 *
 * A read calls `accessTo`, which copies the key into one of the small replicas: each cell from its before-image if it
 * has one, and otherwise from the live replica. The result is an `Access`, the object through which handles (`counter`,
 * `map` and so on) read a replica. A handle can still read its key after `close`.
 *
 * A `SnapshotCopy` wraps each small replica. Its `content` is the `Access`, or undefined once the copy is given up.
 * `use` runs a read on the copy, and `retire` releases the copy as soon as no read is running.
 *
 * In the view, the clock stands still and no node goes down or returns, because the values of windows, gauges and
 * presences depend on the time and on which nodes are up.
 *
 * Example: the counter `calls` is 5 when a view is created. The next increment first saves the state of the cell. A
 * later read of `calls` in the view copies this saved state, and returns 5.
 *
 * Cost: opening copies the version vector and the list of actors. A read of a key that is not in the cache costs about
 * a microsecond for each of its cells.
 */
import { MerganserError } from '../../../base/error.js';
import type { ActorTable } from '../../../base/actor.js';
import { checkElement } from '../../../base/element.js';
import { checkKey } from '../../../base/key.js';
import { type Batches, finish, type LATER, type Steps } from '../../../base/steps.js';
import type { VersionVector } from '../../../crdt/version-vector.js';
import { Access } from '../../writes/access.js';
import { CellCopier } from './cell-copier.js';
import { SnapshotCopy } from './snapshot-copy.js';
import type { SnapshotImages } from '../../replica/before-images/snapshot-images.js';
import { SnapshotKeys } from './snapshot-keys.js';
import type { UnadoptedTime } from '../../replica/deadlines/expiry-index.js';
import { timeLeft } from '../../data-types/expiry/key-expiry.js';
import { movedSharesName } from '../../data-types/handles/moved-shares.js';
import { Replica } from '../../replica/replica.js';
import { sumsName } from '../../data-types/counters/session-entries.js';
import { scaleName } from '../../replica/indexes/scale-conflicts.js';
import { writeToken, type Past } from '../../replica/tokens/session-token.js';
import { versionOf } from '../../writes/key-version.js';
import { ledgerName } from '../../data-types/handles/gauge-ledger.js';
import { type ReplicaHost, standaloneHost } from '../../replica/host.js';
import { DocBudgets } from '../../data-types/yjs/doc-budgets.js';
import { PresenceIndex } from '../../data-types/shares/presence-index.js';
import { Rights } from '../../data-types/escrow/rights.js';
import { SnapshotCopies } from './snapshot-copies.js';
import { LeasedMembers } from '../../data-types/shares/leased-members.js';
import { SessionTotals } from '../../data-types/counters/session-totals.js';

/** Bounds the cache: above this many cells or keys, it drops its oldest copies. Open handles keep theirs. */
const MAX_COPIED_CELLS = 65_536;

/** Reads a key in steps. */
type Reader<Yield, Result> = (access: Access, key: string) => Generator<Yield, Result, undefined>;

export class SnapshotView {
  /** Gives access to the replica as it is now. */
  readonly present: Access;
  readonly #images: SnapshotImages;
  readonly #copier: CellCopier;
  readonly #actors: ActorTable;
  readonly #vv: VersionVector;
  readonly #past: Past | undefined;
  /**
   * Set if the wall clock had just jumped when the view was created, and expiry had not yet adopted the new time
   * (expiry-index.ts). The copies receive it, so that they treat the same keys as expired as the live replica did.
   */
  readonly #unadoptedTime: UnadoptedTime | undefined;
  /** Oldest first. Only the last one receives further keys. */
  #copies: SnapshotCopy<Access>[] = [];
  /** Has single elements of large keys, so no read of a whole key may use it. */
  #elementsCopy: SnapshotCopy<Access> | undefined;
  readonly #cachesValues: boolean;
  /** Lists the keys of the view, and tracks which keys have changed since its creation. */
  readonly #keys: SnapshotKeys;

  /**
   * @param cachesValues whether the copies cache the values that they decode. Must be false for the views of remote
   *   clients, because the memory accounting (`ownBytesOf`) does not include these caches
   */
  constructor(access: Access, cachesValues = false) {
    const { replica } = access;
    this.#cachesValues = cachesValues;
    this.present = access;
    replica.parts.find(LeasedMembers)?.refresh();
    this.#actors = replica.actors.frozen();
    this.#vv = replica.vv.clone();
    this.#past = replica.past;
    this.#images = access.guard.openSnapshot();
    this.#copier = new CellCopier(replica, this.#images);
    const { unadoptedTime } = replica.expiryIndex;
    this.#unadoptedTime = unadoptedTime && { ...unadoptedTime };
    this.#keys = new SnapshotKeys(replica, this.#images, (key) => this.#existsInSteps(key));
  }

  /** When the view was created, in milliseconds since 1970. */
  get time(): number {
    return this.#images.time;
  }

  /** Releases the memory. Copied keys remain readable through `Access` objects that were handed out. */
  close(): void {
    this.present.guard.closeSnapshot(this.#images);
    for (const copy of this.#copies.splice(0)) copy.retire();
    this.#elementsCopy?.retire();
  }

  /**
   * For a view that reads a single key: copies the key, and then releases the before-images at once. A node that is
   * short of memory tolerates such a brief snapshot. The caller must still call `close`, to release the copy. Errors:
   * SNAPSHOT_CLOSED, OUT_OF_MEMORY.
   */
  *copyOnlyKey(key: string): Steps<Access> {
    this.#images.isBrief = true;
    const access = yield* this.accessInSteps(key);
    this.present.guard.closeSnapshot(this.#images);
    return access;
  }

  /** A session token that covers everything in the view. */
  token(): string {
    return writeToken(this.#vv, this.#actors, this.#past);
  }

  /** The version of a key at the time of the snapshot. Errors: those of `Store.version` and of `accessTo`. */
  version(key: string): string {
    return versionOf(this.accessTo(key).replica, key);
  }

  /**
   * Milliseconds from the creation of the snapshot until a key expires; otherwise as `Store.ttl`. Errors: those
   * of `accessTo`.
   */
  ttl(key: string): number | undefined {
    return timeLeft(this.accessTo(key), key);
  }

  /**
   * Copies a key into the view's replica, and returns that replica's `Access`. Errors: BAD_KEY, KEY_TOO_LONG,
   * SNAPSHOT_CLOSED; OUT_OF_MEMORY if the copy does not fit.
   */
  accessTo(key: string): Access {
    this.#checkKey(key);
    return finish(this.accessInSteps(key));
  }

  /** Whether `readElementInSteps` would copy less than the whole key. Errors: BAD_KEY, KEY_TOO_LONG, SNAPSHOT_CLOSED. */
  isReadByElements(key: string, tag: number): boolean {
    this.#checkKey(key);
    return this.#largeContainer(key, tag) !== undefined;
  }

  #checkKey(key: string): void {
    checkKey(key);
    this.present.replica.scope?.check(key);
  }

  /** The cell of a large container that has no copy yet. Errors: SNAPSHOT_CLOSED. */
  #largeContainer(key: string, tag: number): number | undefined {
    this.#images.checkOpen();
    return this.#copyWith(key) === undefined ? this.#copier.largeContainer(key, tag) : undefined;
  }

  /** Like `accessTo`, in steps, for a key that is known to be valid. */
  *accessInSteps(key: string): Steps<Access> {
    const copy = this.#findOrCreateCopy(key);
    if (copy.keys.has(key)) return copy.content as Access;
    return yield* copy.use((access) => this.#ensureKeyCopied(access, copy, key));
  }

  /**
   * Copies a valid key, and runs `read` on the copy. Prefer this to `accessInSteps` if the read may pause for long: the
   * node can abort the read and free the copy, which is impossible while a caller holds the `Access`. Errors:
   * SNAPSHOT_CLOSED, OUT_OF_MEMORY, and those of `read`.
   */
  *readInSteps<Yield, Result>(
    key: string,
    read: Reader<Yield, Result>,
  ): Generator<Yield | typeof LATER | undefined, Result, undefined> {
    const copy = this.#findOrCreateCopy(key);
    return yield* copy.use((access) => this.#copyKeyAndRead(access, copy, key, read));
  }

  /**
   * Like `readInSteps`, for a read that concerns only one element or field. Of a large key, only that is copied.
   * @param tag the type as which the key is read
   */
  *readElementInSteps<Yield, Result>(
    key: string,
    tag: number,
    element: string,
    read: Reader<Yield, Result>,
  ): Generator<Yield | typeof LATER | undefined, Result, undefined> {
    const container = this.#largeContainer(key, tag);
    if (container === undefined) return yield* this.readInSteps(key, read);
    checkElement(element);
    if (this.#elementsCopy === undefined || !this.#hasRoom(this.#elementsCopy)) {
      this.#elementsCopy?.retire();
      this.#elementsCopy = this.#newCopy();
    }
    const [copy, copier, { scope }] = [this.#elementsCopy, this.#copier, this.present.replica];
    return yield* copy.use(function* (access) {
      access.replica.scope = scope;
      yield* copier.copyElement(access.replica, container, element);
      copy.sharesValues = access.replica.slots.sharedBytes > 0;
      return yield* read(access, key);
    });
  }

  /** Like `readInSteps`, for a caller that reads each key once: a large copy is released afterwards. */
  *listInSteps<T>(key: string, list: (access: Access, key: string) => Batches<T>): Batches<T> {
    const copy = this.#findOrCreateCopy(key);
    yield* copy.use((access) => this.#copyKeyAndRead(access, copy, key, list));
    if (this.present.replica.parts.of(SnapshotCopies).isLarge(copy)) copy.retire();
  }

  /** Up to `limit` keys with a prefix, in order, after the key `after`. Errors: SNAPSHOT_CLOSED, OUT_OF_MEMORY. */
  keys(prefix: string, after: string, limit: number): string[] {
    this.present.replica.finishMerging();
    return finish(this.keysInSteps(prefix, after, limit));
  }

  /**
   * The keys with a prefix that existed when the view was created, and have changed since. Also brings `hasChanged` up
   * to date, like `noteChanges`. Errors: SNAPSHOT_CLOSED.
   */
  changedKeys(prefix: string): Steps<string[]> {
    this.#images.checkOpen();
    this.present.replica.finishMerging();
    return this.#keys.changedKeys(prefix);
  }

  /** Like `keys`, in steps. */
  keysInSteps(prefix: string, after: string, limit: number): Steps<string[]> {
    return this.#keys.page(prefix, after, limit);
  }

  /** Finds the keys that have changed since the last call, for `hasChanged` and `changes`. Errors: SNAPSHOT_CLOSED. */
  noteChanges(): void {
    this.#images.checkOpen();
    finish(this.#keys.noteChanges());
  }

  /** Like `noteChanges`, but misses the changes that are made during its pauses. */
  noteChangesInSteps(): Steps<void> {
    this.#images.checkOpen();
    return this.#keys.noteChanges();
  }

  /** Whether the key has changed, as far as `noteChanges`, `changedKeys` or a listing has found. */
  hasChanged(key: string): boolean {
    return this.#keys.hasChanged(key);
  }

  /** Number of keys for which `hasChanged` is true. */
  get changes(): number {
    return this.#keys.changeCount;
  }

  *#existsInSteps(key: string): Steps<boolean> {
    const access = yield* this.accessInSteps(key);
    return access.typeOf(key) !== undefined;
  }

  /** The copy that has the key, or that will receive it. Errors: SNAPSHOT_CLOSED. */
  #findOrCreateCopy(key: string): SnapshotCopy<Access> {
    this.#images.checkOpen();
    const cached = this.#copyWith(key);
    if (cached !== undefined) return cached;
    const last = this.#copies.at(-1);
    if (last !== undefined && this.#hasRoom(last)) return last;
    this.#evictOldCopies();
    const copy = this.#newCopy();
    this.#copies.push(copy);
    return copy;
  }

  #copyWith(key: string): SnapshotCopy<Access> | undefined {
    return this.#copies.find((copy) => copy.content !== undefined && copy.keys.has(key));
  }

  #hasRoom(copy: SnapshotCopy<Access>): boolean {
    const snapshotCopies = this.present.replica.parts.of(SnapshotCopies);
    return copy.content !== undefined && cellsIn(copy) <= MAX_COPIED_CELLS && !snapshotCopies.isLarge(copy);
  }

  #newCopy(): SnapshotCopy<Access> {
    return new SnapshotCopy(
      this.present.replica.parts.of(SnapshotCopies),
      this.#images,
      this.#newReplica(),
      ownBytesOf,
    );
  }

  #evictOldCopies(): void {
    this.#copies = this.#copies.filter(({ content }) => content !== undefined);
    const copies = this.#copies;
    // Evict the oldest copies, but keep one even if it is over the limit. Otherwise reads that alternate between a huge
    // key and other keys would copy the huge key each time.
    while (copies.length > 1 && copies.reduce((sum, copy) => sum + cellsIn(copy), 0) > MAX_COPIED_CELLS)
      copies.shift()?.retire();
  }

  /** Copies a key into `access`, the content of `copy`, unless it is there. Errors: SNAPSHOT_CLOSED. */
  *#ensureKeyCopied(access: Access, copy: SnapshotCopy<Access>, key: string): Steps<Access> {
    if (copy.keys.has(key)) return access;
    // A counter has two companion keys: its scale, and the sums that client sessions have added to it.
    for (const name of [key, scaleName(key), sumsName(key)]) yield* this.#copier.copyCellsNamed(access.replica, name);
    // A gauge has its ledger, and in a partition one more.
    yield* this.#copier.copyCellsNamed(access.replica, ledgerName(key));
    access.replica.scope = this.present.replica.scope;
    if (access.replica.scope !== undefined) yield* this.#copier.copyCellsNamed(access.replica, movedSharesName(key));
    copy.keys.add(key);
    // The `arena` stores the values. It shares long values with the live replica instead of copying their bytes.
    copy.sharesValues = access.replica.slots.sharedBytes > 0;
    return access;
  }

  *#copyKeyAndRead<Yield, Result>(
    access: Access,
    copy: SnapshotCopy<Access>,
    key: string,
    read: Reader<Yield, Result>,
  ): Generator<Yield | typeof LATER | undefined, Result, undefined> {
    return yield* read(yield* this.#ensureKeyCopied(access, copy, key), key);
  }

  /** Creates an empty read-only replica, with the identity of the live replica and the time of the view. */
  #newReplica(): Access {
    const { node, incarnation, self, slots } = this.present.replica;
    // Use plain `ArrayBuffer`s, because V8 reports their size, so they count towards the node's memory limit.
    const recordMemory = ArrayBuffer;
    const options = { node, incarnation, clock: () => this.time, actors: this.#actors, recordMemory };
    const replica = new Replica(options, this.#hostOfCopy());
    replica.self = self;
    replica.parts.of(DocBudgets).inherit(this.present.replica.parts.of(DocBudgets));
    replica.slots.mayExpire = slots.mayExpire;
    replica.slots.cachesReads = this.#cachesValues;
    replica.expiryIndex.unadoptedTime = this.#unadoptedTime;
    const access = new Access(replica);
    // These must see the cells arrive.
    replica.parts.of(PresenceIndex);
    replica.parts.of(SessionTotals);
    access.parts.of(Rights);
    const isPermanent = true;
    access.guard.setFence(new MerganserError('READ_ONLY', 'a snapshot is read-only'), isPermanent);
    return access;
  }

  /**
   * Gives a copy the memory checks of the live replica. Reading a key of the type `doc` builds a Yjs document, which
   * takes far more memory than `ownBytesOf` shows.
   */
  #hostOfCopy(): ReplicaHost {
    const live = this.present.replica.host;
    const host = standaloneHost();
    host.cluster = live.cluster;
    host.memory = {
      ...host.memory,
      checkRoomForCommand: (held, needed) => live.memory.checkRoomForCommand(held, needed),
      // Only check for room. The real `makeRoomFor` releases copies, and could release this one in the middle of a step.
      makeRoomFor: live.memory.checkRoomFor,
    };
    return host;
  }
}

/**
 * The size of a copy, for MAX_COPIED_CELLS. At least its number of keys, because absent keys are cached without cells.
 */
function cellsIn({ content, keys }: SnapshotCopy<Access>): number {
  return Math.max(content?.replica.cells.end ?? 0, keys.size);
}

/** The memory that the release of a copy frees. */
function ownBytesOf({ replica }: Access): number {
  return Math.max(0, replica.bytes - replica.slots.sharedBytes);
}
