/**
 * Keeps track of the collections in use at a replica: it *lists* the documents of each, and maintains the indexes that
 * its *policy* declares (policy.ts). All of this is derived from the data and is not replicated. A document is
 * identified by the number of its map's cell. Beyond 10,000 collections, a new one replaces another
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
 * An indexed array has one entry per element. Those of a long array are added over several steps, and the index must
 * not be read meanwhile. Only one long array is decoded at a time.
 *
 * Even an empty index takes 40 kB. So while memory is full, a small collection does without new indexes, which its
 * queries do not need (`#mayGetIndexes`). And an index grows only after the writes were accepted, so it is dropped if it
 * would otherwise end the process (index-memory.ts).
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
import { documentPrefix, readDocumentKey } from '../../base/collection-name.js';
import { MerganserError } from '../../base/error.js';
import { finish, LATER, type Steps } from '../../base/steps.js';
import { map } from '../../crdt/map.js';
import type { Access } from '../access.js';
import { CONTESTED, NO_CELL, NO_PARENT } from '../cells.js';
import { ChangesReader } from '../changes-reader.js';
import { Documents } from './documents.js';
import { parseField } from './field.js';
import { COMPARED_PER_STEP, type Follower, Followers } from './followers.js';
import { Homes } from './homes.js';
import { IndexMemoryGuard } from './index-memory.js';
import type { CheckedQuery } from './query.js';
import { LiveQueries, type Report } from './live-queries.js';
import { type ListedCollection, ListedCollections } from './listed-collections.js';
import { Memberships } from './memberships.js';
import { MAX_SKIPPED, Search, WAIT_OR_BUILD } from './search.js';
import { POLICY_PREFIX, readPolicy, type StoredPolicy } from './policy.js';
import { NO_FIELD, ValueIndex } from './value-index.js';

/** The first four bytes of all reserved names for collections, `\0col`, as a little-endian word. */
const COLLECTION_PREFIX_WORD = 0x6c6f6300;
/** Cells that are scanned in a step; a millisecond or two if all of them belong to documents. */
const CELLS_PER_STEP = 1024;
/**
 * A scan in the background begins with shorter steps, because the code for a new index is ten times slower until V8 has
 * compiled it. That includes the changes. The steps grow by a share of the cells that were scanned.
 */
const FIRST_CELLS_PER_STEP = 64;
const STEP_GROWTH = 1 / 32;
/** A query completes the indexes itself if at most this many cells are left to scan. */
const CELLS_PER_QUERY = 32 * CELLS_PER_STEP;
/** It leaves the rest to the background once large values and many indexes have added this much work (`extraReads`). */
const EXTRA_READS_PER_QUERY = 8 * CELLS_PER_STEP;
/** The work for a cell includes updating this many indexes. Each further one counts as an extra read. */
const INDEXES_PER_CELL = 2;
/** A query in steps gives up pausing after so many steps that have not reduced the backlog of changes. */
const MAX_STEPS_IN_VAIN = 4096;
/** The index entries of so many changed cells are loaded together. For fewer than the minimum it does not pay. */
const CELLS_PER_PREFETCH = 128;
const MIN_PREFETCHED_CELLS = 16;
/** A collection with more documents is large. A query may read as many without an index. */
const MAX_SMALL_COLLECTION = MAX_SKIPPED;
const FIRST_CELL = 1;
const NO_SCAN = Number.POSITIVE_INFINITY;

export class Catalog {
  readonly documents: Documents;
  readonly homes: Homes;
  /** Counts the values that writes have looked up in unique indexes (unique.ts). */
  uniqueLookups = 0;
  readonly #access: Access;
  readonly #collections = new ListedCollections();
  readonly #memberships = new Memberships(this.#collections);
  #queryCount = 0;
  /** The number of the collection that `#collectionByName` has found last. */
  #lastFound = 0;
  /** Changed cells that are not examined yet. */
  #changedCells: ChangesReader;
  /**
   * Documents of which a field's cell was dropped. That cell has left the changes feed, so the change is noted here.
   */
  #toExamineAgain = new Set<number>();
  /** The next cell to scan for new collections and indexes; NO_SCAN if none is new. */
  #nextCell = NO_SCAN;
  /** The collections that the running scan completes, with their indexes at its start. */
  #scanned: (readonly [ListedCollection, readonly ValueIndex[]])[] = [];
  /** The collections that wait for the next scan, because they or their indexes are new. */
  readonly #toScan = new Set<ListedCollection>();
  /** The extra reads that `#finishScanIfShort` may still spend. They are renewed when no scan is left. */
  #extraReadsForScan = EXTRA_READS_PER_QUERY;
  /** Whether changes are left, and the last ones took much longer than their number suggests. */
  #hasCostlyChanges = false;
  /** Chooses the collection whose followers are compared first. */
  #notifyCount = 0;
  /** Number of changed cells that the last `notify` has left unexamined. */
  #backlogAtNotify = 0;
  readonly #changedPolicies = new Set<string>();
  /** Indexes that must still add or remove the elements of long arrays, with their collections. */
  readonly #unfinished = new Map<ValueIndex, ListedCollection>();
  /** One for the heap, and one for the whole process. */
  readonly #memoryGuards: readonly IndexMemoryGuard[];
  /** Functions that begin the live queries which were requested within a transaction. */
  readonly #postponedWatches = new Set<() => void>();

  constructor(access: Access) {
    this.#access = access;
    this.documents = new Documents(access);
    this.homes = new Homes(access);
    const { replica } = access;
    this.#changedCells = new ChangesReader(replica.changes, 0);
    this.#memoryGuards = [
      new IndexMemoryGuard(
        ({ heapBytes }) => heapBytes,
        () => replica.isHeapExhausted(),
      ),
      new IndexMemoryGuard(
        ({ heapBytes, bytes }) => heapBytes + bytes,
        (grownBytes) => replica.exhaustsProcess(grownBytes),
      ),
    ];
    replica.onReservedChange.add((cell) => this.#noteReserved(cell));
    replica.onDrop.add((gone) => this.#forget(gone));
  }

  // Queries and writes.

  /** A collection for a query, up to date. Errors: MISSING_INDEX if it is large and was not used before. */
  #forQuery(name: string, mayScan: boolean): ListedCollection {
    const collection = this.#use(name);
    this.#bringUpToDate();
    if (collection.isComplete) return collection;
    if (!mayScan) {
      const share = Math.floor((100 * this.#nextCell) / this.#access.replica.cells.end);
      throw new MerganserError(
        'MISSING_INDEX',
        `the documents of ${name} are being listed for the first time (${share} %); ${WAIT_OR_BUILD}`,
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
      while (this.#access.replica.overlay !== undefined) yield LATER;
      const collection = this.#use(name);
      this.#readPolicies();
      const isDone = this.#hasFewCellsToScan
        ? collection.isComplete && !collection.hasUnbuiltIndex
        : collection.isComplete || collection.size > MAX_SMALL_COLLECTION;
      if (isDone) return collection.isComplete;
      this.#scanCells(CELLS_PER_STEP);
      yield;
    }
  }

  /** Like `listIfSmall`, at once. */
  listNowIfSmall(name: string): void {
    if (this.#use(name).isComplete && !this.isBuilding) return;
    this.#access.replica.finishMerging();
    finish(this.listIfSmall(name));
  }

  /** Lists the documents of a collection and completes its indexes, however long that takes. */
  build(name: string): void {
    if (this.#forQuery(name, true).hasUnbuiltIndex) this.#finishScan();
  }

  /**
   * The index with these fields, complete and up to date, however long that takes. Undefined if it is not declared.
   * Errors: OUT_OF_MEMORY.
   */
  completeIndex(name: string, names: readonly string[]): ValueIndex | undefined {
    const collection = this.#forQuery(name, true);
    const index = collection.allIndexes.find((each) => each.hasFields(names));
    if (index !== undefined && !collection.indexes.includes(index)) this.#finishScan();
    const isShort = collection.lacksIndexes || collection.hasDroppedIndex;
    if (isShort && !collection.indexes.some((each) => each === index))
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

  #hasBuilt(name: string, wanted: StoredPolicy['indexes']): boolean {
    const collection = this.#collections.named(name);
    if (collection?.isComplete !== true || this.#access.replica.overlay !== undefined) return false;
    if (!collection.hasUnbuiltIndex) return true;
    return wanted.every((names) => collection.indexes.some((index) => index.hasFields(names)));
  }

  /** Waits until a collection is listed, and does the work in steps that `search` would do at once. */
  *catchUp(name: string): Steps<void> {
    let backlog = Number.POSITIVE_INFINITY;
    // The work for a changed cell in the last step, which is above 1 with large values or many indexes.
    let workPerCell = 1;
    for (let inVain = 0; inVain < MAX_STEPS_IN_VAIN;) {
      while (this.#access.replica.overlay !== undefined || !this.#ensureListing(name)) yield LATER;
      const [leftBefore, extraReadsBefore] = [this.#changedCells.left, this.documents.extraReads];
      // The step must leave fewer cells than the last one has, despite the writes since.
      const workForWrites = Math.min(Math.max(0, leftBefore - backlog) * workPerCell, CELLS_PER_QUERY);
      const hasMoreWork = this.#continueArrays() || this.#examineChanges(CELLS_PER_STEP + workForWrites);
      if (!hasMoreWork && !this.isIndexingArrays) return;
      const { left } = this.#changedCells;
      if (left < leftBefore) workPerCell = 1 + (this.documents.extraReads - extraReadsBefore) / (leftBefore - left);
      if (left >= backlog) inVain++;
      backlog = left;
      yield;
    }
  }

  /** Begins to list the documents of a collection, unless that was done. Returns whether all of them are listed. */
  #ensureListing(name: string): boolean {
    const collection = this.#use(name);
    // Otherwise `search` would begin the new indexes, and add their long arrays without a pause.
    this.#readPolicies();
    this.#finishScanIfShort();
    return collection.isComplete;
  }

  /**
   * The policy of a collection, for a write. Begins to list its documents if there is room, so that the first query
   * need not do it.
   */
  policyOf(name: string): StoredPolicy {
    const collection = this.#useIfRoom(name);
    // A large frame that is not merged yet may contain a new policy.
    if (collection === undefined || this.#access.replica.overlay !== undefined) return readPolicy(this.#access, name);
    if (this.#changedPolicies.size > 0 && this.#changedPolicies.delete(name)) this.#usePolicy(collection);
    else this.#retryIndexes(collection);
    if (!collection.isComplete) this.#finishScanIfShort();
    return collection.policy ?? readPolicy(this.#access, name);
  }

  /** A collection for a query. Begins to list its documents and to build its indexes, unless that was done. */
  #use(name: string): ListedCollection {
    const known = this.#collections.named(name);
    if (known === undefined) this.#collections.makeRoom();
    else this.#retryIndexes(known);
    const collection = known ?? this.#add(name);
    // Also while the query waits, so that the next new collection does not replace this one.
    collection.lastQuery = ++this.#queryCount;
    return collection;
  }

  /** Like `#use`, but at the limit it replaces only an unused collection. Returns undefined if all are used. */
  #useIfRoom(name: string): ListedCollection | undefined {
    const known = this.#collections.named(name);
    if (known !== undefined) return known;
    return this.#collections.tryToMakeRoom() ? this.#add(name) : undefined;
  }

  #add(name: string): ListedCollection {
    const { changes } = this.#access.replica;
    // The first collection can skip all earlier changes, because the scan of all cells finds their documents.
    if (this.#collections.isEmpty) this.#changedCells = new ChangesReader(changes, changes.seal());
    const collection = this.#collections.add(name);
    this.#requestScan(collection);
    this.#usePolicy(collection);
    changes.requestStep();
    return collection;
  }

  /** Errors: MISSING_INDEX if the collection is large and was not used before. */
  search(name: string, query: CheckedQuery): Search {
    return new Search(this.documents, this, this.#forQuery(name, query.mayScan), query);
  }

  // Live queries.

  /**
   * Reports the present result of a query and its changes, both on `notify`. Returns a function that ends this. Errors:
   * TOO_MANY_SUBSCRIPTIONS, and those of `search`.
   */
  watch(name: string, query: CheckedQuery, report: Report): () => void {
    this.#collections.checkRoomForLiveQuery(name);
    this.#access.replica.changes.requestStep();
    if (this.#access.guard.isInTransaction) return this.#watchLater(name, query, report);
    return this.#liveQueriesOf(this.#forQuery(name, query.mayScan)).add(query, report);
  }

  /** Begins a live query on `notify`, because its present result contains writes that may never be committed. */
  #watchLater(name: string, query: CheckedQuery, report: Report): () => void {
    // Only for the errors, which belong to the caller.
    this.search(name, query).find();
    let end = (): void => void this.#postponedWatches.delete(begin);
    const begin = (): void => {
      end();
      end = this.watch(name, { ...query, mayScan: true }, report);
    };
    this.#postponedWatches.add(begin);
    return () => end();
  }

  /** See followers.ts. Runs no search. Errors: TOO_MANY_SUBSCRIPTIONS. */
  follow(name: string, query: CheckedQuery, changed: () => void): Follower {
    this.#collections.checkRoomForLiveQuery(name);
    const collection = this.#use(name);
    // Earlier changes would cause a needless second read.
    if (!this.isBehind) this.run(CELLS_PER_QUERY);
    collection.followers ??= new Followers(this.documents, () => !this.#examineChanges(CELLS_PER_STEP));
    return collection.followers.add(query, changed);
  }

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
    if (this.#access.replica.overlay !== undefined) return;
    for (const begin of this.#postponedWatches) begin();
    const collections = this.#collections.where(({ hasLiveQueries }) => hasLiveQueries);
    if (collections.length === 0) return;
    // Live queries must not fall further and further behind if each step writes more than `run` usually examines.
    if (this.#backlogAtNotify > CELLS_PER_QUERY) this.#reduceBacklogTo(this.#backlogAtNotify);
    this.run();
    this.#backlogAtNotify = this.#changedCells.left;
    // A report to a watcher examines all changes first, so it waits while that would take long.
    const mayReport = !this.isBehind;
    const errors: unknown[] = [];
    for (const { live } of collections) {
      try {
        if (mayReport && live?.isEmpty === false) live.notify();
      } catch (error) {
        errors.push(error);
      }
    }
    // After the watchers, whose reports examine changes of all collections, for which no further step would come.
    this.#notifyFollowers(collections.flatMap(({ followers }) => followers ?? []));
    if (errors.length > 0) throw errors[0];
  }

  /** All collections share the work of a step, and take turns at using it first. */
  #notifyFollowers(all: readonly Followers[]): void {
    const busy = all.filter(({ hasWork }) => hasWork);
    for (const followers of all) if (!followers.hasWork) followers.notify(0);
    const first = this.#notifyCount++ % Math.max(1, busy.length);
    const end = this.documents.extraReads + COMPARED_PER_STEP;
    for (const followers of [...busy.slice(first), ...busy.slice(0, first)])
      followers.notify(Math.max(0, end - this.documents.extraReads));
    if (all.some(({ hasWork }) => hasWork)) this.#access.replica.changes.requestStep();
  }

  /** Takes several rounds for large values, because `#examineChanges` counts each of them as several cells. */
  #reduceBacklogTo(cells: number): void {
    while (this.#changedCells.left > cells) if (!this.#examineChanges(this.#changedCells.left - cells)) return;
  }

  // Work that is left.

  /** Whether new collections or indexes are not complete. */
  get isBuilding(): boolean {
    const isMerging = !this.#collections.isEmpty && this.#access.replica.overlay !== undefined;
    return this.#nextCell !== NO_SCAN || this.#changedPolicies.size > 0 || isMerging;
  }

  /** Whether the collection may have an index that is not complete. */
  isBuildingIndexOf(name: string): boolean {
    const mayGetPolicy = this.#changedPolicies.has(name) || this.#access.replica.overlay !== undefined;
    return mayGetPolicy || this.#collections.named(name)?.hasUnbuiltIndex === true;
  }

  /** Whether so much has changed that a query would take long. */
  get isBehind(): boolean {
    return !this.#collections.isEmpty && this.#changedCells.left > CELLS_PER_QUERY;
  }

  /** Whether a long array is entering or leaving an index. */
  get isIndexingArrays(): boolean {
    return this.#unfinished.size > 0;
  }

  /** Does a part of the work that is left. Must be called in each step. */
  run(maxChangedCells?: number): void {
    const { replica } = this.#access;
    if (replica.overlay !== undefined || (this.#collections.isEmpty && this.#changedPolicies.size === 0)) return;
    this.#readPolicies();
    // Each kind of work gets its part, so that none of them holds up the others.
    this.#continueArrays();
    const maxCells = Math.min(CELLS_PER_STEP, FIRST_CELLS_PER_STEP + Math.floor(this.#nextCell * STEP_GROWTH));
    const hasMoreChanges = this.#examineChanges(maxChangedCells ?? maxCells);
    const hasRecovered = this.#memoryGuards.some(({ wasFull }) => wasFull) && !replica.isMemoryFull();
    if (hasMoreChanges || hasRecovered) this.#relieveMemory();
    this.#scanCells(maxCells);
    if (hasMoreChanges || this.#nextCell !== NO_SCAN || this.isIndexingArrays) replica.changes.requestStep();
  }

  #bringUpToDate(): void {
    const { replica } = this.#access;
    replica.finishMerging();
    this.#readPolicies();
    this.#examineChanges(Number.POSITIVE_INFINITY);
    this.#finishScanIfShort();
    this.#finishArrays();
  }

  /** Completes new collections and indexes, however long that takes. */
  #finishScan(): void {
    while (this.#nextCell !== NO_SCAN) this.#scanCells(CELLS_PER_QUERY);
    this.#finishArrays();
  }

  #finishArrays(): void {
    while (this.isIndexingArrays) this.#continueArrays();
  }

  /** Runs one step for a long array. Returns whether there was one. */
  #continueArrays(): boolean {
    if (this.isIndexingArrays) this.#relieveMemory();
    for (const [index, collection] of this.#unfinished) {
      // An index that was dropped no longer learns of released cells, so it must not read its documents.
      const isInUse = this.#collections.named(collection.name) === collection && collection.allIndexes.includes(index);
      if (isInUse) index.continueArrays(this.documents, (document) => this.#isStillShown(document));
      if (!isInUse || !index.isUnfinished) this.#unfinished.delete(index);
      return true;
    }
    return false;
  }

  /** Whether readers see a listed document. If not, it is examined again, because it may return with the same fields. */
  #isStillShown(document: number): boolean {
    if (this.documents.isShown(document)) return true;
    this.#toExamineAgain.add(document);
    return false;
  }

  /** Completes new collections and indexes, if there are any, and if that takes only a few milliseconds. */
  #finishScanIfShort(): void {
    if (this.#access.replica.overlay !== undefined) return;
    while (this.#hasFewCellsToScan && this.#extraReadsForScan > 0) {
      const { extraReads } = this.documents;
      this.#scanCells(CELLS_PER_STEP);
      if (this.#nextCell !== NO_SCAN) this.#extraReadsForScan -= this.documents.extraReads - extraReads;
    }
  }

  /** Whether a scan is running, and near its end. */
  get #hasFewCellsToScan(): boolean {
    return this.#nextCell !== NO_SCAN && this.#access.replica.cells.end - this.#nextCell <= CELLS_PER_QUERY;
  }

  // Memory.

  /** Drops indexes that are about to exhaust the memory. They are built again when the policy changes. */
  #relieveMemory(): void {
    const isFull = this.#access.replica.isMemoryFull();
    for (const guard of this.#memoryGuards) {
      const dropped = guard.check(this.#collections, isFull);
      if (dropped.length === 0) continue;
      this.#scanned = this.#scanned.map(([each, indexes]) => [
        each,
        indexes.filter((one) => each.allIndexes.includes(one)),
      ]);
      for (const index of dropped) this.#unfinished.delete(index);
      // The next guard would still measure the dropped indexes, because this call refers to them.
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
  #readPolicies(): void {
    for (const name of this.#changedPolicies) {
      this.#changedPolicies.delete(name);
      const known = this.#collections.named(name);
      if (known !== undefined) this.#usePolicy(known);
      else if (!this.#collections.isFull) this.#add(name);
    }
  }

  /** Drops indexes that are no longer declared, and begins to build new ones if there is memory for them. */
  #usePolicy(collection: ListedCollection): void {
    const policy = readPolicy(this.#access, collection.name);
    const known = policy.indexes.map((names) => collection.allIndexes.find((index) => index.hasFields(names)));
    collection.allIndexes = known.filter((index) => index !== undefined);
    collection.indexes = collection.indexes.filter((index) => known.includes(index));
    collection.hasDroppedIndex = false;
    const hasNewIndex = known.includes(undefined);
    collection.policy = hasNewIndex && !this.#mayGetIndexes(collection) ? undefined : policy;
    if (!hasNewIndex || collection.lacksIndexes) return;
    collection.allIndexes = policy.indexes.map((names, i) => known[i] ?? new ValueIndex(names.map(parseField)));
    this.#requestScan(collection);
    this.#access.replica.changes.requestStep();
  }

  #mayGetIndexes({ size }: ListedCollection): boolean {
    return size > MAX_SMALL_COLLECTION || !this.#access.replica.isMemoryFull();
  }

  /** Begins to build the indexes for which there was no memory, if there is now. */
  #retryIndexes(collection: ListedCollection): void {
    if (collection.lacksIndexes && this.#mayGetIndexes(collection)) this.#usePolicy(collection);
  }

  // Changes, and the scan.

  /** Examines documents that have changed. Returns whether more are left. */
  #examineChanges(maxCells: number): boolean {
    for (const document of this.#toExamineAgain) this.#examineChanged(document);
    this.#toExamineAgain.clear();
    const { cells } = this.#access.replica;
    // The fields of a document usually follow each other, so the results for the last cell are kept.
    let lastParent = NO_PARENT;
    let listedIn: ListedCollection | undefined;
    let examined = NO_CELL;
    // A large value counts as several cells.
    const extraReadsAtStart = this.documents.extraReads;
    let extraReadsAtCheck = extraReadsAtStart;
    this.#hasCostlyChanges = false;
    for (let done = 0; done + this.documents.extraReads - extraReadsAtStart < maxCells; done++) {
      const cell = this.#changedCells.next();
      if (cell === undefined) return false;
      if (done % CELLS_PER_PREFETCH === 0) this.#prefetch(this.#changedCells.peek(CELLS_PER_PREFETCH));
      const parent = cells.parent(cell);
      if (parent !== lastParent) {
        // Some callers examine all changes at once, and each element of an array can take memory in an index.
        if (this.documents.extraReads - extraReadsAtCheck > CELLS_PER_STEP) {
          extraReadsAtCheck = this.documents.extraReads;
          this.#relieveMemory();
        }
        lastParent = parent;
        listedIn = this.#stillListedIn(parent);
        listedIn?.noteChange(parent);
      }
      // A field of a listed document affects only the indexes with that field.
      if (listedIn !== undefined) this.#putField(parent, cell, listedIn);
      else {
        // For a new, removed or hidden document, or an element within a field, the whole key is examined.
        const key = this.#access.replica.keyOf(cell);
        if (key !== examined) this.#examineChanged(key);
        examined = key;
      }
    }
    this.#hasCostlyChanges = this.documents.extraReads - extraReadsAtStart > maxCells / 2;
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
    // Word 1 of the key has the first four bytes of the field's name. Another field with the same four bytes causes a
    // needless update, but no wrong one.
    const nameStart = this.#access.replica.cells.keyWord(fieldCell, 1);
    for (let i = 0, updated = 0; i < allIndexes.length; i++) {
      const index = allIndexes[i] as ValueIndex;
      const field = index.firstFieldWith(nameStart);
      if (field === NO_FIELD) continue;
      if (++updated > INDEXES_PER_CELL) this.documents.extraReads++;
      index.putFrom(document, field, this.documents);
      if (index.isUnfinished) this.#unfinished.set(index, collection);
    }
  }

  /**
   * Loads the index entries of the documents with these cells into the processor's cache. The processor then waits for
   * many of them at once, instead of for each in turn. Only the collection of the first document is considered.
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
    this.#toScan.add(collection);
    if (this.#nextCell === NO_SCAN) this.#nextCell = FIRST_CELL;
  }

  /** Scans cells for new collections and indexes. */
  #scanCells(maxCells: number): void {
    if (this.#nextCell === NO_SCAN) return;
    this.#relieveMemory();
    if (this.#nextCell === FIRST_CELL) {
      this.#scanned = Array.from(this.#toScan, (each) => [each, each.allIndexes]);
      this.#toScan.clear();
    }
    const { cells } = this.#access.replica;
    const extraReadsAtStart = this.documents.extraReads;
    let to = this.#nextCell + maxCells;
    const hasNewIndex = this.#scanned.some(([{ hasUnbuiltIndex }]) => hasUnbuiltIndex);
    // Keys that are known to belong to a collection are examined again only for a new index.
    const visit = (cell: number): void => {
      if (cell >= to || cells.isChild(cell)) return;
      if (hasNewIndex || this.#memberships.collectionOf(cell) === undefined) this.#examine(cell);
      // Large values end the step early.
      if (this.documents.extraReads - extraReadsAtStart > maxCells) to = cell + 1;
    };
    cells.forEach(visit, this.#nextCell, to);
    this.#nextCell = to;
    if (to >= cells.end) this.#endScan();
  }

  #endScan(): void {
    for (const [collection, indexes] of this.#scanned.splice(0)) {
      collection.isComplete = true;
      collection.indexes = collection.allIndexes.filter((index) => indexes.includes(index));
      // The scan may have shown that the collection is large.
      this.#retryIndexes(collection);
    }
    this.#nextCell = this.#toScan.size > 0 ? FIRST_CELL : NO_SCAN;
    if (this.#nextCell === NO_SCAN) this.#extraReadsForScan = EXTRA_READS_PER_QUERY;
  }

  /** Updates a key that has changed in its collection and the indexes, and informs the live queries. */
  #examineChanged(key: number): void {
    this.#examine(key)?.noteChange(key);
  }

  /** Updates a key in its collection and the indexes. Returns the collection; undefined if the key is no document. */
  #examine(key: number): ListedCollection | undefined {
    const { cells } = this.#access.replica;
    if (cells.tag(key) !== map.tag) {
      // A key of another type hides a document of the same name, or did so before.
      if (cells.hasFlag(key, CONTESTED))
        for (const cell of cells.cellsWithNameOf(key)) if (cells.tag(cell) === map.tag) this.#examineChanged(cell);
      return undefined;
    }
    if (this.#memberships.isOutsideAll(key)) return undefined;
    const collection = this.#memberships.collectionOf(key) ?? this.#collectionByName(key);
    if (collection === undefined) this.#memberships.setOutsideAll(key);
    else if (this.documents.isShown(key)) this.#addDocument(key, collection);
    else this.#removeDocument(key, collection);
    return collection;
  }

  #collectionByName(key: number): ListedCollection | undefined {
    const { cells } = this.#access.replica;
    // New documents usually belong to the same collection as the last one, which saves decoding their keys.
    const last = this.#collections.numbered(this.#lastFound);
    if (last !== undefined && cells.keyStartsWith(key, last.prefix) && cells.keyLength(key) > last.prefix.length)
      return last;
    const [name = '', id = ''] = readDocumentKey(cells.name(key)) ?? [];
    // The key `calls:` is no document, because no method accepts an empty id.
    if (id === '') return undefined;
    const collection = this.#collections.named(name);
    if (collection !== undefined) this.#lastFound = collection.number;
    return collection;
  }

  /** Lists a document, unless it is listed, and puts its present values into the indexes. */
  #addDocument(document: number, collection: ListedCollection): void {
    if (!this.#memberships.isListedIn(document, collection)) {
      collection.documents.add(document);
      collection.size++;
      this.#memberships.setListed(document, collection);
    }
    this.documents.extraReads += Math.max(0, collection.allIndexes.length - INDEXES_PER_CELL);
    for (const index of collection.allIndexes) {
      index.put(document, this.documents);
      if (index.isUnfinished) this.#unfinished.set(index, collection);
    }
  }

  #removeDocument(document: number, collection: ListedCollection): void {
    if (!this.#memberships.isListedIn(document, collection)) return;
    collection.documents.delete(document);
    collection.size--;
    for (const index of collection.allIndexes) {
      index.remove(document);
      if (index.isUnfinished) this.#unfinished.set(index, collection);
    }
    this.#memberships.setUnlisted(document, collection);
  }

  // Dropped cells.

  /** Forgets cells that are about to be dropped. */
  #forget(dropped: ReadonlySet<number>): void {
    if (this.#collections.isEmpty) return;
    for (const cell of dropped) {
      const key = this.#access.replica.keyOf(cell);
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

const CATALOGS = new WeakMap<Access, Catalog>();

/** The catalog of a store. */
export function catalogOf(access: Access): Catalog {
  let catalog = CATALOGS.get(access);
  if (catalog === undefined) {
    catalog = new Catalog(access);
    CATALOGS.set(access, catalog);
  }
  return catalog;
}
