/**
 * Keeps track of the collections in use at a replica. For each collection it *lists* the documents (keeps the set of
 * their cell numbers), and maintains the indexes that the collection's settings, its *policy*, declare (policy.ts). It
 * also notifies live queries. All of this is derived from the data and is not replicated. A document is a map, and is
 * identified by the number of the map's cell. Beyond 10,000 collections, a new collection replaces an old one
 * (listed-collections.ts).
 *
 * The catalog reads the changes feed (changes.ts), as a peer does. So a write need not update it, and one mechanism
 * covers everything that changes a document: local writes, merged frames, expiry, rollback and repair. Queries first
 * bring the catalog up to date, which costs a microsecond or two per document that changed since the last query or
 * step.
 *
 * A new collection or index begins with a *scan* of all cells of the replica (`#scanCells`). Queries do not use an
 * index before it is complete. From then on, the catalog examines only what has changed (`#examineChanges`). Example:
 * the first query of `orders` scans a million cells. Then the state of one order changes, and the next query updates
 * this document in the indexes that have the field `state`.
 *
 * A scan completes the collections and indexes that existed when it began. Later ones wait for the next scan: if they
 * restarted this one, it might never end.
 *
 *   state of a collection    recorded in         queries can use
 *   waits for a scan         `#awaitingScan`     only the list and the indexes that earlier scans have completed
 *   is being scanned         `#inRunningScan`    the same
 *   complete                 neither of them     the list (`isComplete`) and every index (`indexes` = `allIndexes`)
 *
 * While `replica.overlay` is defined, a large frame from a peer is only partly merged into the cells. Background work
 * then pauses, and a query either waits (`yield LATER`) or finishes the merge itself.
 *
 * An indexed array has one index entry per element. The entries of a long array are added over several steps, and the
 * index must not be read meanwhile. Only one long array is decoded at a time.
 *
 * A *step* is work without a pause; `changes.requestStep()` makes the node schedule another one. The work of a step is
 * budgeted in cells. Expensive cells, with large values or many indexes, also raise the running counter
 * `Documents.workUnits`. Each of these units is an *extra read*, and loops charge it to their budget as one more cell.
 *
 * Two rules apply while memory is full. A small collection gets no new indexes, because even an empty index takes 40
 * kB, and its queries work without them (`#mayGetIndexes`). And an index that is about to exhaust the memory is
 * dropped: it grows after the writes were accepted, so refusing writes cannot stop it (index-memory.ts).
 *
 * These methods do the work:
 *
 *   method             caller                        work
 *   `run`              the node, in each step        a millisecond or two of changes, or of the scan
 *   `catchUp`          a query in steps              all changes, in steps
 *   `search`           every query                   all remaining changes, and the scan if little of it is left
 *   `listIfSmall`      a query that cannot wait      the scan, unless it is long and finds many documents
 *   `build`            `buildIndexes`                everything
 *   `completeIndex`    a write with a unique value   all remaining changes, and the scan if that index needs it
 *
 * Invariants: after `#bringUpToDate`, a collection lists exactly the documents that readers see, and each index has
 * their present values; cells that were dropped are in none of them.
 */
import { documentPrefix, readDocumentKey } from '../../../base/collection-name.js';
import { MerganserError } from '../../../base/error.js';
import { finish, LATER, type Steps } from '../../../base/steps.js';
import { map } from '../../../crdt/containers/map.js';
import type { Access } from '../../writes/access.js';
import { CONTESTED, NO_CELL, NO_PARENT } from '../../replica/cells/cells.js';
import { ChangesReader } from '../../replica/changes/changes-reader.js';
import { Documents } from './documents.js';
import { parseField } from './field.js';
import { COMPARED_PER_STEP, type Follower, Followers } from './followers.js';
import { Homes } from './homes.js';
import { IndexMemoryGuard } from './index-memory.js';
import type { CheckedQuery } from './query.js';
import { LiveQueries, type Report } from './live-queries.js';
import { type ListedCollection, ListedCollections } from './listed-collections.js';
import { Memberships } from './memberships.js';
import { Search } from './search.js';
import { MAX_SKIPPED, WAIT_OR_BUILD } from './skipped-documents.js';
import { POLICY_PREFIX, readPolicy, type StoredPolicy } from './policy.js';
import { UpdatesOfDeleted } from './updates-of-deleted.js';
import { NO_FIELD, ValueIndex } from './value-index.js';

/** The first four bytes of all reserved names for collections, `\0col`, as a little-endian word. */
const COLLECTION_PREFIX_WORD = 0x6c6f6300;
/** Cells that are scanned in a step; a millisecond or two if all of them belong to documents. */
const CELLS_PER_STEP = 1024;
/**
 * A background scan begins with a small budget per step, because the code for a new index is ten times slower until V8
 * has optimised it. Each scanned cell adds STEP_GROWTH to the budget, up to CELLS_PER_STEP. During the scan, the same
 * budget applies to examining changes.
 */
const FIRST_CELLS_PER_STEP = 64;
const STEP_GROWTH = 1 / 32;
/** A query completes the indexes itself if at most this many cells are left to scan. */
const CELLS_PER_QUERY = 32 * CELLS_PER_STEP;
/** Queries leave the rest of a scan to the background once they have spent this many extra reads on it. */
const EXTRA_READS_PER_QUERY = 8 * CELLS_PER_STEP;
/** The work for a cell includes updating this many indexes. Each further one counts as an extra read. */
const INDEXES_PER_CELL = 2;
/** `catchUp` gives up after this many steps that did not shrink the backlog. The query then does the rest at once. */
const MAX_STALLED_STEPS = 4096;
/** Index entries are prefetched for batches of this many changed cells. Below the minimum, prefetching does not pay. */
const CELLS_PER_PREFETCH = 128;
const MIN_PREFETCHED_CELLS = 16;
/** A collection up to this size is *small*: a query is allowed to read all its documents without an index. */
const MAX_SMALL_COLLECTION = MAX_SKIPPED;
/** Values of `#nextCell`: a scan is about to begin, or no scan is needed. */
const FIRST_CELL = 1;
const NO_SCAN = Number.POSITIVE_INFINITY;

export class Catalog {
  #wasQueried = false;
  /** Reads the fields of documents, and tells whether readers see a document (`isShown`). */
  readonly documents: Documents;
  /** For collections that are used as queues: decides which node may hand out each document through `take`. */
  readonly homes: Homes;
  readonly updatesOfDeleted: UpdatesOfDeleted;
  /** Counts the values that writes have looked up in unique indexes (unique.ts). */
  uniqueLookups = 0;
  readonly #access: Access;
  readonly #collections = new ListedCollections();
  /** Caches the collection of each key's cell, and whether the key is listed there. */
  readonly #memberships = new Memberships(this.#collections);
  /** A logical clock for `lastQuery`, by which the least recently queried collection is replaced. */
  #queryCount = 0;
  /** The number of the collection that `#collectionOfKey` has found last. */
  #lastCollectionNumber = 0;
  /** Changed cells that are not examined yet. */
  #changedCells: ChangesReader;
  /**
   * Documents that the next `#examineChanges` must examine although the feed may not list them, for example because the
   * cell of a removed field was dropped from the feed.
   */
  #toExamineAgain = new Set<number>();
  /** The next cell to scan for new collections and indexes; NO_SCAN if none is new. */
  #nextCell = NO_SCAN;
  /** The collections that the running scan completes, with their indexes at its start. */
  #inRunningScan: (readonly [ListedCollection, readonly ValueIndex[]])[] = [];
  /** The collections that wait for the next scan, because they or their indexes are new. */
  readonly #awaitingScan = new Set<ListedCollection>();
  /** The extra reads that `#finishScanIfShort` may still spend. They are renewed when no scan is left. */
  #extraReadsForScan = EXTRA_READS_PER_QUERY;
  /** Whether the last `#examineChanges` ran out of budget, and spent more than half of it on extra reads. */
  #hasCostlyChanges = false;
  /** Counts the calls of `#notifyFollowers`, to rotate the collection that goes first. */
  #notifyCount = 0;
  /** Number of changed cells that the last `notify` has left unexamined. */
  #backlogAtNotify = 0;
  /** Names of the collections with a policy change that `#applyChangedPolicies` or `policyOf` must still apply. */
  readonly #changedPolicies = new Set<string>();
  /** Indexes that must still add or remove the elements of long arrays, with their collections. */
  readonly #indexesWithArrayWork = new Map<ValueIndex, ListedCollection>();
  /** Decide when indexes must be dropped: one guard watches the JavaScript heap, the other the whole process. */
  readonly #memoryGuards: readonly IndexMemoryGuard[];
  /** Functions that begin the live queries which were requested within a transaction. */
  readonly #postponedWatches = new Set<() => void>();

  constructor(access: Access) {
    this.#access = access;
    this.documents = new Documents(access);
    this.homes = new Homes(access);
    this.updatesOfDeleted = new UpdatesOfDeleted(access);
    const { replica } = access;
    this.#changedCells = new ChangesReader(replica.changes, 0);
    this.#memoryGuards = [
      new IndexMemoryGuard(
        ({ heapBytes }) => heapBytes,
        () => replica.host.memory.isHeapExhausted(),
      ),
      new IndexMemoryGuard(
        ({ heapBytes, bytes }) => heapBytes + bytes,
        (grownBytes) => replica.host.memory.exhaustsProcess(grownBytes),
      ),
    ];
    replica.onReservedChange.add((cell) => this.#noteReserved(cell));
    replica.onDrop.add((gone) => this.#forgetCells(gone));
  }

  // Queries and writes.

  /**
   * Returns a collection with all its documents listed and up to date.
   * @param mayScan applies if much of the collection's first scan remains: true finishes the scan now, false throws
   *   MISSING_INDEX
   */
  #listAndUpdate(name: string, mayScan: boolean): ListedCollection {
    const collection = this.#openForQuery(name);
    this.#bringUpToDate();
    if (collection.isComplete) return collection;
    if (!mayScan) {
      const percent = Math.floor((100 * this.#nextCell) / this.#access.replica.cells.end);
      throw new MerganserError(
        'MISSING_INDEX',
        `the documents of ${name} are being listed for the first time (${percent} %); ${WAIT_OR_BUILD}`,
      );
    }
    this.#finishScan();
    return collection;
  }

  /**
   * Lists a collection for a query that cannot wait for the background. Scanning the cells of other keys is fast, so it
   * gives up only if the collection itself is large. If few cells are left to scan, it also completes the indexes.
   * Waits until large frames are merged. Returns whether all documents are listed.
   */
  *listIfSmall(name: string): Steps<boolean> {
    for (;;) {
      while (this.#isMergingFrame) yield LATER;
      const collection = this.#openForQuery(name);
      this.#applyChangedPolicies();
      // A short scan is run until the indexes are built too. A long scan stops once the collection proves large.
      const isDone = this.#hasFewCellsToScan
        ? collection.isComplete && !collection.hasUnbuiltIndex
        : collection.isComplete || collection.size > MAX_SMALL_COLLECTION;
      if (isDone) return collection.isComplete;
      this.#scanCells(CELLS_PER_STEP);
      yield;
    }
  }

  /** Like `listIfSmall`, without pauses. */
  listNowIfSmall(name: string): void {
    if (this.#openForQuery(name).isComplete && !this.isBuilding) return;
    this.#access.replica.finishMerging();
    finish(this.listIfSmall(name));
  }

  /** Lists the documents of a collection and completes its indexes, however long that takes. */
  build(name: string): void {
    const mayScan = true;
    if (this.#listAndUpdate(name, mayScan).hasUnbuiltIndex) this.#finishScan();
  }

  /**
   * Returns the index on the fields `names`, complete and up to date, however long that takes. Returns undefined if the
   * policy does not declare this index. Errors: OUT_OF_MEMORY.
   */
  completeIndex(name: string, names: readonly string[]): ValueIndex | undefined {
    const mayScan = true;
    const collection = this.#listAndUpdate(name, mayScan);
    // `allIndexes` includes the indexes that are being built; `indexes` has only the complete ones.
    const index = collection.allIndexes.find((each) => each.hasFields(names));
    if (index !== undefined && !collection.indexes.includes(index)) this.#finishScan();
    // Memory was too full to create the indexes, or `#dropIndexesIfFull` has dropped one.
    const lackedMemory = collection.lacksIndexes || collection.hasDroppedIndex;
    if (lackedMemory && !collection.indexes.some((each) => each === index))
      throw new MerganserError('OUT_OF_MEMORY', `this node has no memory for the indexes of ${name}`);
    return index;
  }

  /** Whether `completeIndex` may take long for a unique index of the collection. */
  hasWorkForUnique(name: string): boolean {
    const { unique } = this.policyOf(name);
    if (unique === undefined) return false;
    return this.isBehind || this.#hasCostlyChanges || this.isIndexingArrays || !this.#hasBuilt(name, unique);
  }

  /** Waits until `completeIndex` is quick for the unique indexes of the collection. */
  *prepareUnique(name: string): Steps<void> {
    for (;;) {
      yield* this.catchUp(name);
      if (this.#hasBuilt(name, this.policyOf(name).unique ?? [])) return;
      yield LATER;
    }
  }

  /** Whether the collection is listed, and none of the wanted indexes is still being built. */
  #hasBuilt(name: string, wanted: StoredPolicy['indexes']): boolean {
    const collection = this.#collections.named(name);
    if (collection?.isComplete !== true || this.#isMergingFrame) return false;
    if (!collection.hasUnbuiltIndex) return true;
    return wanted.every((names) => collection.indexes.some((index) => index.hasFields(names)));
  }

  /** Waits until a collection is listed, and does the work in steps that `search` would do at once. */
  *catchUp(name: string): Steps<void> {
    // The number of changed cells that the previous step left unexamined.
    let backlog = Number.POSITIVE_INFINITY;
    // The work for a changed cell in the last step, which is above 1 with large values or many indexes.
    let workPerCell = 1;
    for (let stalledSteps = 0; stalledSteps < MAX_STALLED_STEPS;) {
      while (this.#isMergingFrame || !this.#tryToList(name)) yield LATER;
      const leftBefore = this.#changedCells.left;
      const extraReadsBefore = this.documents.workUnits;
      // Extend the budget by the cost of the writes since the previous step, so that the backlog shrinks despite them.
      const workForWrites = Math.min(Math.max(0, leftBefore - backlog) * workPerCell, CELLS_PER_QUERY);
      // A step continues a long array if there is one, and otherwise examines changes.
      const hasContinuedArray = this.#continueArrays();
      const hasMoreWork = hasContinuedArray || this.#examineChanges(CELLS_PER_STEP + workForWrites);
      if (!hasMoreWork && !this.isIndexingArrays) return;
      const { left } = this.#changedCells;
      if (left < leftBefore) workPerCell = 1 + (this.documents.workUnits - extraReadsBefore) / (leftBefore - left);
      if (left >= backlog) stalledSteps++;
      backlog = left;
      yield;
    }
  }

  /** A collection with its complete indexes, up to date until the next pause; undefined while it is being listed. */
  *currentIfListed(name: string): Steps<ListedCollection | undefined> {
    if (!this.#tryToList(name)) return undefined;
    yield* this.catchUp(name);
    return this.#listAndUpdate(name, /* mayScan */ true);
  }

  /** Begins to list the documents of a collection, unless that was done. Returns whether all of them are listed. */
  #tryToList(name: string): boolean {
    const collection = this.#openForQuery(name);
    // Apply new policies now. Otherwise `search` would start their indexes, and index long arrays without a pause.
    this.#applyChangedPolicies();
    this.#finishScanIfShort();
    return collection.isComplete;
  }

  /**
   * The policy of a collection, for a write. Begins to list its documents if there is room, so that the first query
   * need not do it.
   */
  policyOf(name: string): StoredPolicy {
    const collection = this.#openForWrite(name);
    // Read the stored policy if there is no cached one, or if an unmerged large frame may contain a newer one.
    if (collection === undefined || this.#access.replica.overlay !== undefined) return readPolicy(this.#access, name);
    const hasPolicyChanged = this.#changedPolicies.size > 0 && this.#changedPolicies.delete(name);
    if (hasPolicyChanged) this.#applyPolicy(collection);
    else this.#retryIndexes(collection);
    if (!collection.isComplete) this.#finishScanIfShort();
    return collection.policy ?? readPolicy(this.#access, name);
  }

  /** Returns a collection for a query. A new collection is added, if necessary in place of another one. */
  #openForQuery(name: string): ListedCollection {
    const known = this.#collections.named(name);
    if (known === undefined) this.#collections.makeRoom();
    else this.#retryIndexes(known);
    const collection = known ?? this.#addCollection(name);
    // Mark the collection as recently used on every call, so that it is not replaced while its query is still waiting.
    collection.lastQuery = ++this.#queryCount;
    return collection;
  }

  /**
   * Returns a collection for a write, and adds it if it is new. At the limit of collections, a write may replace only a
   * collection without documents and live queries. Returns undefined if there is no room.
   */
  #openForWrite(name: string): ListedCollection | undefined {
    const known = this.#collections.named(name);
    if (known !== undefined) return known;
    return this.#collections.tryToMakeRoom() ? this.#addCollection(name) : undefined;
  }

  /** Starts to track a collection: creates its indexes, and requests the scan that finds its documents. */
  #addCollection(name: string): ListedCollection {
    const { changes } = this.#access.replica;
    // The first collection can skip all earlier changes, because the scan of all cells finds their documents. `seal`
    // returns the current end of the feed.
    if (this.#collections.isEmpty) this.#changedCells = new ChangesReader(changes, changes.seal());
    const collection = this.#collections.add(name);
    this.#requestScan(collection);
    this.#applyPolicy(collection);
    changes.requestStep();
    return collection;
  }

  /**
   * Brings a collection up to date, and prepares a search. Errors: MISSING_INDEX while a long first scan is running.
   */
  search(name: string, query: CheckedQuery): Search {
    this.#wasQueried = true;
    // A search skips expired documents, but trusts the index about the fields of the others.
    const isStale = this.#access.replica.expiryIndex.fields.wasUsed && !this.removeExpired(Number.POSITIVE_INFINITY);
    const collection = this.#listAndUpdate(name, query.mayScan);
    return new Search(this.documents, this, collection, query, isStale ? 'stale' : 'current');
  }

  /** Whether a key or field may have expired that is not hidden yet, and so is still listed. */
  get mayListExpired(): boolean {
    return this.#access.replica.expiryIndex.isDueWithin(0);
  }

  removeExpired(maxKeys: number): boolean {
    this.#access.replica.finishMerging();
    if (!this.#access.replica.expiryIndex.hideAllDue(maxKeys)) return false;
    this.#bringUpToDate();
    return true;
  }

  // Live queries.

  /**
   * Starts a live query of the embedding program. `notify` reports first its present result, and later its changes.
   * Returns a function that ends the query. Errors: TOO_MANY_SUBSCRIPTIONS, and those of `search`.
   */
  watch(name: string, query: CheckedQuery, report: Report): () => void {
    this.#wasQueried = true;
    this.#collections.checkRoomForLiveQuery(name);
    this.#access.replica.changes.requestStep();
    if (this.#access.guard.isInTransaction) return this.#watchLater(name, query, report);
    return this.#liveQueriesOf(this.#listAndUpdate(name, query.mayScan)).add(query, report);
  }

  /**
   * `watch` within a transaction. Postpones the start to the next `notify`, because the result could now contain writes
   * that are later rolled back.
   */
  #watchLater(name: string, query: CheckedQuery, report: Report): () => void {
    // Run the query once and discard the result, so that its errors are thrown to the caller and not in `notify`.
    this.search(name, query).find();
    let endQuery: (() => void) | undefined;
    const begin = (): void => {
      this.#postponedWatches.delete(begin);
      endQuery = this.watch(name, { ...query, mayScan: true }, report);
    };
    this.#postponedWatches.add(begin);
    return () => {
      if (endQuery === undefined) this.#postponedWatches.delete(begin);
      else endQuery();
    };
  }

  /**
   * Starts a live query of a client, a *follower* (followers.ts). Unlike `watch`, it runs no search: `changed` only
   * signals that the caller should read the result again. Errors: TOO_MANY_SUBSCRIPTIONS.
   */
  follow(name: string, query: CheckedQuery, changed: () => void): Follower {
    this.#wasQueried = true;
    this.#collections.checkRoomForLiveQuery(name);
    const collection = this.#openForQuery(name);
    // Examine pending changes first. They would otherwise notify the new follower, and cause a needless second read.
    if (!this.isBehind) this.run(CELLS_PER_QUERY);
    // With the callback, the followers pull in a batch of pending changes. It returns true if none are left.
    collection.followers ??= new Followers(this.documents, () => !this.#examineChanges(CELLS_PER_STEP));
    return collection.followers.add(query, changed);
  }

  /**
   * Creates the collection's `LiveQueries` on first use. Its callbacks run a query, and pull in all pending changes.
   */
  #liveQueriesOf(collection: ListedCollection): LiveQueries {
    const { name } = collection;
    return (collection.live ??= new LiveQueries(
      this.documents,
      documentPrefix(name),
      (query) => this.search(name, query),
      () => this.#examineChanges(Number.POSITIVE_INFINITY),
    ));
  }

  /** Reports changes to live queries. Errors: the first that a watcher threw, after all watchers were called. */
  notify(): void {
    if (this.#isMergingFrame) return;
    for (const begin of this.#postponedWatches) begin();
    const collections = this.#collections.where(({ hasLiveQueries }) => hasLiveQueries);
    if (collections.length === 0) return;
    // Clients may write more per step than `run` examines. Keep a large backlog from growing, so that live queries do
    // not fall further and further behind.
    if (this.#backlogAtNotify > CELLS_PER_QUERY) this.#reduceBacklogTo(this.#backlogAtNotify);
    this.run();
    this.#backlogAtNotify = this.#changedCells.left;
    // `live.notify` examines all pending changes at once, so postpone it while the backlog is large.
    const mayReport = !this.isBehind;
    const errors: unknown[] = [];
    for (const { live } of collections) {
      try {
        if (mayReport && live !== undefined && !live.isEmpty) live.notify();
      } catch (error) {
        errors.push(error);
      }
    }
    // Followers come last. `live.notify` can examine changes that concern the followers of any collection, and no
    // further step would be scheduled to report them.
    this.#notifyFollowers(collections.flatMap(({ followers }) => followers ?? []));
    if (errors.length > 0) throw errors[0];
  }

  /**
   * Lets followers compare changed documents with their queries. All collections share one budget of extra reads, and
   * take turns at going first, so that none starves.
   */
  #notifyFollowers(all: readonly Followers[]): void {
    const busy = all.filter(({ hasWork }) => hasWork);
    // Followers with nothing to compare need no budget, but may still have callbacks to run.
    for (const followers of all) if (!followers.hasWork) followers.notify(0);
    const first = this.#notifyCount++ % Math.max(1, busy.length);
    const end = this.documents.workUnits + COMPARED_PER_STEP;
    for (const followers of [...busy.slice(first), ...busy.slice(0, first)])
      followers.notify(Math.max(0, end - this.documents.workUnits));
    if (all.some(({ hasWork }) => hasWork)) this.#access.replica.changes.requestStep();
  }

  /** Examines changes until at most `cells` are left. It loops, because extra reads can end `#examineChanges` early. */
  #reduceBacklogTo(cells: number): void {
    while (this.#changedCells.left > cells) {
      const hasMoreChanges = this.#examineChanges(this.#changedCells.left - cells);
      if (!hasMoreChanges) return;
    }
  }

  // Work that is left.

  get #isScanning(): boolean {
    return this.#nextCell !== NO_SCAN;
  }

  get #isMergingFrame(): boolean {
    return this.#access.replica.overlay !== undefined;
  }

  /** Whether new collections or indexes are not complete. */
  get isBuilding(): boolean {
    const isMerging = !this.#collections.isEmpty && this.#isMergingFrame;
    return this.#isScanning || this.#changedPolicies.size > 0 || isMerging;
  }

  /** Whether the collection may have an index that is not complete. */
  isBuildingIndexOf(name: string): boolean {
    const mayGetPolicy = this.#changedPolicies.has(name) || this.#isMergingFrame;
    return mayGetPolicy || this.#collections.named(name)?.hasUnbuiltIndex === true;
  }

  /** Whether so much has changed that a query would take long. */
  get isBehind(): boolean {
    return !this.#collections.isEmpty && this.#changedCells.left > CELLS_PER_QUERY;
  }

  /** Whether `run` examines changes. */
  get isInUse(): boolean {
    return !this.#collections.isEmpty || this.#changedPolicies.size > 0;
  }

  /** @internal Like `isInUse`, but totals alone do not count. */
  get isQueried(): boolean {
    return this.#wasQueried && this.isInUse;
  }

  /** Whether a long array is entering or leaving an index. */
  get isIndexingArrays(): boolean {
    return this.#indexesWithArrayWork.size > 0;
  }

  /**
   * Does a part of the work that is left. Must be called in each step.
   * @param maxChangedCells overrides the budget for examining changes
   */
  run(maxChangedCells?: number): void {
    const { replica } = this.#access;
    if (replica.overlay !== undefined || !this.isInUse) return;
    this.#applyChangedPolicies();
    // Each kind of work gets its part, so that none of them holds up the others.
    this.#continueArrays();
    // Without a scan, `#nextCell` is infinite, and the budget is CELLS_PER_STEP.
    const maxCells = Math.min(CELLS_PER_STEP, FIRST_CELLS_PER_STEP + Math.floor(this.#nextCell * STEP_GROWTH));
    const hasMoreChanges = this.#examineChanges(maxChangedCells ?? maxCells);
    // The guards must also run once memory is no longer full, to reset the size from which they measure growth.
    const hasRecovered = this.#memoryGuards.some(({ wasFull }) => wasFull) && !replica.host.memory.isMemoryFull();
    if (hasMoreChanges || hasRecovered) this.#dropIndexesIfFull();
    this.#scanCells(maxCells);
    if (hasMoreChanges || this.#isScanning || this.isIndexingArrays) replica.changes.requestStep();
  }

  /** Does all pending work at once, except a long scan. */
  #bringUpToDate(): void {
    const { replica } = this.#access;
    replica.finishMerging();
    this.#applyChangedPolicies();
    this.#examineChanges(Number.POSITIVE_INFINITY);
    this.#finishScanIfShort();
    this.#finishArrays();
  }

  /** Completes new collections and indexes, however long that takes. */
  #finishScan(): void {
    while (this.#isScanning) this.#scanCells(CELLS_PER_QUERY);
    this.#finishArrays();
  }

  #finishArrays(): void {
    while (this.isIndexingArrays) this.#continueArrays();
  }

  /** Runs one step for the first index in `#indexesWithArrayWork`. Returns false if that map is empty. */
  #continueArrays(): boolean {
    if (this.isIndexingArrays) this.#dropIndexesIfFull();
    const [first] = this.#indexesWithArrayWork;
    if (first === undefined) return false;
    const [index, collection] = first;
    // Skip an index that was discarded meanwhile. It no longer learns of dropped cells, so its cell numbers may be
    // stale.
    const isInUse = this.#collections.named(collection.name) === collection && collection.allIndexes.includes(index);
    if (isInUse) index.continueArrays(this.documents, (document) => this.#confirmShownOrRequeue(document));
    if (!isInUse || !index.isUnfinished) this.#indexesWithArrayWork.delete(index);
    return true;
  }

  /**
   * Whether readers still see a listed document. A hidden one is queued in `#toExamineAgain`, because it may reappear
   * with unchanged fields, and must then be indexed.
   */
  #confirmShownOrRequeue(document: number): boolean {
    if (this.documents.isShown(document)) return true;
    this.#toExamineAgain.add(document);
    return false;
  }

  /** Completes new collections and indexes, if there are any, and if that takes only a few milliseconds. */
  #finishScanIfShort(): void {
    if (this.#isMergingFrame) return;
    while (this.#hasFewCellsToScan && this.#extraReadsForScan > 0) {
      const { workUnits } = this.documents;
      this.#scanCells(CELLS_PER_STEP);
      // If the scan has ended, `#endScan` has just renewed the allowance, which must stay whole for the next scan.
      if (this.#isScanning) this.#extraReadsForScan -= this.documents.workUnits - workUnits;
    }
  }

  /** Whether a scan is running, and near its end. */
  get #hasFewCellsToScan(): boolean {
    return this.#isScanning && this.#access.replica.cells.end - this.#nextCell <= CELLS_PER_QUERY;
  }

  // Memory.

  /** Drops indexes that are about to exhaust the memory. They are built again when the policy changes. */
  #dropIndexesIfFull(): void {
    const isFull = this.#access.replica.host.memory.isMemoryFull();
    for (const guard of this.#memoryGuards) {
      const dropped = guard.check(this.#collections, isFull);
      if (dropped.length === 0) continue;
      // The running scan must release the dropped indexes too.
      this.#inRunningScan = this.#inRunningScan.map(([collection, indexes]) => [
        collection,
        indexes.filter((index) => collection.allIndexes.includes(index)),
      ]);
      for (const index of dropped) this.#indexesWithArrayWork.delete(index);
      // Skip the next guard. `dropped` keeps the indexes from being garbage-collected, so it would still count their
      // memory.
      return;
    }
  }

  /** Problems for the operator. */
  problems(): string[] {
    const [first, ...others] = this.#collections.where(({ hasDroppedIndex }) => hasDroppedIndex);
    if (first === undefined) return [];
    const names = others.length === 0 ? first.name : `${first.name} and of ${others.length} other collections`;
    return [
      `OUT_OF_MEMORY: an index of ${names} did not fit into the memory, and was dropped: remove it with configure, or give the node more memory (--max-memory and --max-old-space-size). If memory is free again, configure with the same policy builds it anew`,
    ];
  }

  // Policies.

  /** Notes a change of a reserved key of collections: a policy (policy.ts), or a record for `take` (homes.ts). */
  #noteReserved(cell: number): void {
    const { cells } = this.#access.replica;
    if (cells.keyWord(cell, 0) !== COLLECTION_PREFIX_WORD) return;
    const name = cells.name(cell);
    if (name.startsWith(POLICY_PREFIX)) this.#changedPolicies.add(name.slice(POLICY_PREFIX.length));
    else this.homes.noteChange(name, cell);
  }

  /**
   * Applies the policies that have changed. A policy from another region begins the listing of its collection only
   * while there is room. It does not replace an unused collection, because a query may be about to read that
   * collection.
   */
  #applyChangedPolicies(): void {
    for (const name of this.#changedPolicies) {
      this.#changedPolicies.delete(name);
      const known = this.#collections.named(name);
      if (known !== undefined) this.#applyPolicy(known);
      else if (!this.#collections.isFull) this.#addCollection(name);
    }
  }

  /** Drops indexes that are no longer declared, and begins to build new ones if there is memory for them. */
  #applyPolicy(collection: ListedCollection): void {
    const policy = readPolicy(this.#access, collection.name);
    // For each declared index, the existing index, or undefined if it is new.
    const known = policy.indexes.map((names) => collection.allIndexes.find((index) => index.hasFields(names)));
    collection.allIndexes = known.filter((index) => index !== undefined);
    collection.indexes = collection.indexes.filter((index) => known.includes(index));
    collection.hasDroppedIndex = false;
    const hasNewIndex = known.includes(undefined);
    // An undefined `policy` records that memory was lacking: `lacksIndexes` becomes true, and `#retryIndexes` retries.
    collection.policy = hasNewIndex && !this.#mayGetIndexes(collection) ? undefined : policy;
    if (!hasNewIndex || collection.lacksIndexes) return;
    collection.allIndexes = policy.indexes.map((names, i) => known[i] ?? new ValueIndex(names.map(parseField)));
    this.#requestScan(collection);
    this.#access.replica.changes.requestStep();
  }

  #mayGetIndexes({ size }: ListedCollection): boolean {
    return size > MAX_SMALL_COLLECTION || !this.#access.replica.host.memory.isMemoryFull();
  }

  /** Begins to build the indexes for which there was no memory, if there is now. */
  #retryIndexes(collection: ListedCollection): void {
    if (collection.lacksIndexes && this.#mayGetIndexes(collection)) this.#applyPolicy(collection);
  }

  // Changes, and the scan.

  /**
   * Applies changed cells from the feed to the collections and indexes, within a budget of `maxCells`. Returns true if
   * the budget ran out, and false if the end of the feed was reached.
   */
  #examineChanges(maxCells: number): boolean {
    for (const document of this.#toExamineAgain) this.#examineKeyAndNoteChange(document);
    this.#toExamineAgain.clear();
    const { cells } = this.#access.replica;
    // The fields of a document usually follow each other in the feed, so cache the look-ups for the previous cell.
    let lastParent = NO_PARENT;
    let listedIn: ListedCollection | undefined;
    let lastKey = NO_CELL;
    // Extra reads count towards the budget, so a large value counts as several cells.
    const extraReadsAtStart = this.documents.workUnits;
    let extraReadsAtCheck = extraReadsAtStart;
    this.#hasCostlyChanges = false;
    for (let done = 0; done + this.documents.workUnits - extraReadsAtStart < maxCells; done++) {
      const cell = this.#changedCells.next();
      if (cell === undefined) return false;
      if (done % CELLS_PER_PREFETCH === 0) this.#prefetch(this.#changedCells.peek(CELLS_PER_PREFETCH));
      cells.records.packIfDue();
      const parent = cells.parent(cell);
      if (parent !== lastParent) {
        // Check the memory within the loop: the budget may be infinite, and each array element can enlarge an index.
        if (this.documents.workUnits - extraReadsAtCheck > CELLS_PER_STEP) {
          extraReadsAtCheck = this.documents.workUnits;
          this.#dropIndexesIfFull();
        }
        lastParent = parent;
        listedIn = this.#stillListedIn(parent);
        listedIn?.noteChange(parent);
      }
      // A field of a listed document affects only the indexes with that field.
      if (listedIn !== undefined) this.#putField(parent, cell, listedIn);
      else {
        // For a new, removed or hidden document, or an element within a field, the whole key is examined.
        const key = this.#access.replica.keyCellOf(cell);
        if (key !== lastKey) this.#examineKeyAndNoteChange(key);
        lastKey = key;
      }
    }
    this.#hasCostlyChanges = this.documents.workUnits - extraReadsAtStart > maxCells / 2;
    return true;
  }

  /** The collection in which a cell is listed as a document, if readers still see it. */
  #stillListedIn(cell: number): ListedCollection | undefined {
    const collection = this.#memberships.listedIn(cell);
    return collection !== undefined && this.documents.isShown(cell) ? collection : undefined;
  }

  /** Updates the indexes that have this field of a listed document. */
  #putField(document: number, fieldCell: number, collection: ListedCollection): void {
    const { allIndexes } = collection;
    // The key of a field's cell consists of 32-bit words: the parent, and then the name. So word 1 has the first four
    // bytes of the name. Another field with the same four bytes causes a needless update, but no wrong one.
    const nameStart = this.#access.replica.cells.keyWord(fieldCell, 1);
    for (let i = 0, updated = 0; i < allIndexes.length; i++) {
      const index = allIndexes[i] as ValueIndex;
      const field = index.firstFieldWith(nameStart);
      if (field === NO_FIELD) continue;
      if (++updated > INDEXES_PER_CELL) this.documents.workUnits++;
      index.putFrom(document, field, this.documents);
      if (index.isUnfinished) this.#indexesWithArrayWork.set(index, collection);
    }
  }

  /**
   * Loads the index entries for the documents of these changed fields into the CPU cache, so that the cache misses
   * overlap. Only the indexes of the first document's collection are prefetched.
   */
  #prefetch(changed: Int32Array): void {
    if (changed.length < MIN_PREFETCHED_CELLS) return;
    const { cells } = this.#access.replica;
    const documents: number[] = [];
    let last = NO_CELL;
    for (let i = 0; i < changed.length; i++) {
      const document = cells.parent(changed[i] as number);
      if (document !== last) documents.push(document);
      last = document;
    }
    if (documents.length === 0) return;
    this.#memberships.prefetch(documents);
    for (const index of this.#memberships.collectionOf(documents[0] as number)?.allIndexes ?? [])
      index.prefetch(documents);
  }

  /** Begins a scan. If one is running, `#endScan` begins the next. */
  #requestScan(collection: ListedCollection): void {
    this.#awaitingScan.add(collection);
    if (!this.#isScanning) this.#nextCell = FIRST_CELL;
  }

  /**
   * Continues the scan at `#nextCell`, within a budget of `maxCells`. Lists and indexes the documents that it finds.
   */
  #scanCells(maxCells: number): void {
    if (!this.#isScanning) return;
    this.#dropIndexesIfFull();
    if (this.#nextCell === FIRST_CELL) {
      // A scan begins: fix the set of collections and indexes that it will complete.
      this.#inRunningScan = Array.from(this.#awaitingScan, (each) => [each, each.allIndexes]);
      this.#awaitingScan.clear();
    }
    const { cells } = this.#access.replica;
    const extraReadsAtStart = this.documents.workUnits;
    let to = this.#nextCell + maxCells;
    const hasNewIndex = this.#inRunningScan.some(([{ hasUnbuiltIndex }]) => hasUnbuiltIndex);
    // Keys that are known to belong to a collection are examined again only for a new index.
    const visit = (cell: number): void => {
      if (cell >= to || cells.isChild(cell)) return;
      if (hasNewIndex || this.#memberships.collectionOf(cell) === undefined) this.#examineKey(cell);
      // Large values end the step early.
      if (this.documents.workUnits - extraReadsAtStart > maxCells) to = cell + 1;
    };
    cells.forEach(visit, this.#nextCell, to);
    this.#nextCell = to;
    if (to >= cells.end) this.#endScan();
  }

  /** Makes the scanned collections and indexes available to queries, and starts the next scan if one was requested. */
  #endScan(): void {
    for (const [collection, indexes] of this.#inRunningScan.splice(0)) {
      collection.isComplete = true;
      collection.indexes = collection.allIndexes.filter((index) => indexes.includes(index));
      // The scan may have shown that the collection is large. It then gets its indexes even while memory is full.
      this.#retryIndexes(collection);
    }
    this.#nextCell = this.#awaitingScan.size > 0 ? FIRST_CELL : NO_SCAN;
    if (!this.#isScanning) this.#extraReadsForScan = EXTRA_READS_PER_QUERY;
  }

  /** Like `#examineKey`, and also tells the live queries of the collection that the document has changed. */
  #examineKeyAndNoteChange(key: number): void {
    this.#examineKey(key)?.noteChange(key);
  }

  /** Updates a key in its collection and the indexes. Returns the collection; undefined if the key is no document. */
  #examineKey(key: number): ListedCollection | undefined {
    const { cells } = this.#access.replica;
    if (cells.tag(key) !== map.tag) {
      // A key of another type can hide a document of the same name. Its change may hide or reveal that document.
      if (cells.hasFlag(key, CONTESTED))
        for (const cell of cells.cellsWithNameOf(key))
          if (cells.tag(cell) === map.tag) this.#examineKeyAndNoteChange(cell);
      return undefined;
    }
    // Skip a map that is already known to belong to no collection in use.
    if (this.#memberships.isOutsideAll(key)) return undefined;
    const collection = this.#memberships.collectionOf(key) ?? this.#collectionOfKey(key);
    if (collection === undefined) this.#memberships.setOutsideAll(key);
    else if (this.documents.isShown(key)) this.#addDocument(key, collection);
    else this.#removeDocument(key, collection);
    return collection;
  }

  /** The collection in use to which a key belongs by its name, `collection:id`; undefined if there is none. */
  #collectionOfKey(key: number): ListedCollection | undefined {
    const { cells } = this.#access.replica;
    // Try the previous result first. It is usually right, and comparing its prefix avoids decoding the key.
    const last = this.#collections.numbered(this.#lastCollectionNumber);
    if (last !== undefined && cells.keyStartsWith(key, last.prefix) && cells.keyLength(key) > last.prefix.length)
      return last;
    const [name = '', id = ''] = readDocumentKey(cells.name(key)) ?? [];
    // The key `calls:` is no document, because no method accepts an empty id.
    if (id === '') return undefined;
    const collection = this.#collections.named(name);
    if (collection !== undefined) this.#lastCollectionNumber = collection.number;
    return collection;
  }

  /** Lists a document, unless it is listed, and puts its present values into the indexes. */
  #addDocument(document: number, collection: ListedCollection): void {
    if (!this.#memberships.isListedIn(document, collection)) {
      collection.documents.add(document);
      collection.size++;
      this.#memberships.setListed(document, collection);
    }
    this.documents.workUnits += Math.max(0, collection.allIndexes.length - INDEXES_PER_CELL);
    for (const index of collection.allIndexes) {
      index.put(document, this.documents);
      if (index.isUnfinished) this.#indexesWithArrayWork.set(index, collection);
    }
  }

  #removeDocument(document: number, collection: ListedCollection): void {
    if (!this.#memberships.isListedIn(document, collection)) return;
    collection.documents.delete(document);
    collection.size--;
    for (const index of collection.allIndexes) {
      index.remove(document);
      if (index.isUnfinished) this.#indexesWithArrayWork.set(index, collection);
    }
    this.#memberships.setUnlisted(document, collection);
  }

  // Cells that the replica frees.

  /** Called before the replica frees cells. Forgets their keys, and queues a key that loses only some of its fields. */
  #forgetCells(dropped: ReadonlySet<number>): void {
    if (this.#collections.isEmpty) return;
    for (const cell of dropped) {
      const key = this.#access.replica.keyCellOf(cell);
      if (cell === key) this.#forgetKey(key, dropped);
      else if (!dropped.has(key)) this.#toExamineAgain.add(key);
    }
  }

  #forgetKey(key: number, dropped: ReadonlySet<number>): void {
    const { cells } = this.#access.replica;
    this.#toExamineAgain.delete(key);
    const collection = this.#memberships.collectionOf(key);
    if (collection !== undefined) {
      collection.live?.forget(key);
      collection.followers?.forget(key);
      this.#removeDocument(key, collection);
    }
    this.#memberships.forget(key);
    // The key may have hidden a document of the same name.
    if (cells.hasFlag(key, CONTESTED))
      for (const other of cells.cellsWithNameOf(key)) if (!dropped.has(other)) this.#toExamineAgain.add(other);
  }
}

/** The catalog of a store. */
export function catalogOf(access: Access): Catalog {
  return access.parts.of(Catalog);
}
