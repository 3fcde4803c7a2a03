/**
 * Keeps track of the collections in use at a replica: it *lists* the documents of each, and maintains their indexes.
 * All of this is derived from the data and is not replicated. A document is identified by the number of its map's cell.
 *
 * The catalog reads the changes feed (changes.ts), as a peer does. So writes cost nothing more, and one mechanism
 * covers everything that changes a document: local writes, merged frames, expiry, rollback and repair. Queries first
 * bring the catalog up to date, which costs a microsecond or two per document that changed since the last query or
 * step.
 *
 * A new collection or index begins with a visit to all cells of the replica (`#visitCells`), in the background, a few
 * milliseconds per step. Queries do not use an index before it is complete. From then on, the catalog examines only
 * what has changed (`#examineChanges`). Example: the first query of `orders` visits a million cells. Then the state of
 * one order changes, and the next query updates this document in the indexes that have the field `state`.
 *
 * Invariants: after `#bringUpToDate`, a collection lists exactly the documents that readers see, and each index has
 * their present values; cells that were released are in none of them.
 */
import { documentPrefix, readDocumentKey } from '../../base/collection-name.js';
import { MerganserError } from '../../base/error.js';
import { finish, type Steps } from '../../base/steps.js';
import { map } from '../../crdt/map.js';
import type { Access } from '../access.js';
import { CONTESTED, NO_CELL, NO_PARENT } from '../cells.js';
import { ChangesReader } from '../changes-reader.js';
import { Documents } from './documents.js';
import { parseField } from './field.js';
import { Homes } from './homes.js';
import type { CheckedQuery } from './query.js';
import { LiveQueries, type Report } from './live-queries.js';
import { type ListedCollection, ListedCollections } from './listed-collections.js';
import { Memberships } from './memberships.js';
import { MAX_SKIPPED, Search, WAIT_OR_BUILD } from './search.js';
import { POLICY_PREFIX, readPolicy, type StoredPolicy } from './policy.js';
import { NO_FIELD, ValueIndex } from './value-index.js';

/** The first four bytes of all reserved names for collections, `\0col`, as stored in a record. */
const RESERVED_WORD = 0x6c6f6300;
/** Cells that are visited in a step; a millisecond or two if all of them belong to documents. */
const CELLS_PER_STEP = 1024;
/** A query completes the indexes itself if at most this many cells are left to visit. */
const CELLS_PER_QUERY = 32 * CELLS_PER_STEP;
/** The index entries of so many changed cells are loaded together. For fewer than the minimum it does not pay. */
const CELLS_PER_PREFETCH = 128;
const MIN_PREFETCHED_CELLS = 16;
const FIRST_CELL = 1;
const NO_VISIT = Number.POSITIVE_INFINITY;

export class Catalog {
  readonly documents: Documents;
  readonly homes: Homes;
  readonly #access: Access;
  readonly #collections = new ListedCollections();
  readonly #memberships = new Memberships(this.#collections);
  #queries = 0;
  /** Changed cells that are not examined yet. */
  #changedCells: ChangesReader;
  /**
   * Documents of which a field's cell was dropped. That cell has left the changes feed, so the change is noted here.
   */
  #toExamineAgain = new Set<number>();
  /** The next cell to visit for new collections and indexes; NO_VISIT if none is new. */
  #nextCell = NO_VISIT;
  readonly #changedPolicies = new Set<string>();
  /** Indexes that have begun to list or remove a long list. */
  readonly #unfinished = new Set<ValueIndex>();

  constructor(access: Access) {
    this.#access = access;
    this.documents = new Documents(access);
    this.homes = new Homes(access);
    const { replica } = access;
    this.#changedCells = new ChangesReader(replica.changes, 0);
    replica.onReservedChange.add((cell) => this.#noteReserved(cell));
    replica.onDrop.add((gone) => this.#forget(gone));
  }

  /** A collection for a query, up to date. Errors: MISSING_INDEX if it is large and was not used before. */
  list(name: string, mayScan: boolean): ListedCollection {
    const collection = this.#use(name);
    collection.lastQuery = ++this.#queries;
    this.#bringUpToDate();
    if (collection.isComplete) return collection;
    if (!mayScan) {
      const share = Math.floor((100 * this.#nextCell) / this.#access.replica.cells.end);
      throw new MerganserError(
        'MISSING_INDEX',
        `the documents of ${name} are being listed for the first time (${share} %); ${WAIT_OR_BUILD}`,
      );
    }
    this.#completeVisit();
    return collection;
  }

  /**
   * Lists a collection for a query that cannot wait for the background. Visiting the cells of other keys is fast, so it
   * gives up only if the collection itself is large.
   */
  *listIfSmall(name: string): Steps<void> {
    for (;;) {
      const collection = this.#use(name);
      if (collection.isComplete || collection.size > MAX_SKIPPED) return;
      if (this.#access.replica.overlay !== undefined) return;
      this.#visitCells(CELLS_PER_STEP);
      yield;
    }
  }

  /** Like `listIfSmall`, at once. */
  listNowIfSmall(name: string): void {
    if (this.#use(name).isComplete) return;
    this.#access.replica.finishMerging();
    finish(this.listIfSmall(name));
  }

  /** Lists the documents of a collection and completes its indexes, however long that takes. */
  build(name: string): void {
    const { indexes, allIndexes } = this.list(name, true);
    if (indexes.length < allIndexes.length) this.#completeVisit();
  }

  /** Whether the documents of a collection are listed. Otherwise, the next steps list them. */
  isListed(name: string): boolean {
    const collection = this.#use(name);
    this.#visitLastCells();
    return collection.isComplete;
  }

  /**
   * The policy of a collection, for a write. Begins to list its documents if there is room, so that the first query
   * need not do it.
   */
  policyOf(name: string): StoredPolicy {
    const collection = this.#useIfRoom(name);
    if (collection?.isComplete === false) this.#visitLastCells();
    return collection?.policy ?? readPolicy(this.#access, name);
  }

  /** Begins to list the documents of a collection, unless that was done. Errors: those of `makeRoom`. */
  #use(name: string): ListedCollection {
    const known = this.#collections.named(name);
    if (known !== undefined) return known;
    this.#collections.makeRoom();
    return this.#add(name);
  }

  /** Like `#use`, but at the limit it replaces only an unused collection. Returns undefined if all are used. */
  #useIfRoom(name: string): ListedCollection | undefined {
    const known = this.#collections.named(name);
    if (known !== undefined) return known;
    return this.#collections.tryToMakeRoom() ? this.#add(name) : undefined;
  }

  #add(name: string): ListedCollection {
    const { changes } = this.#access.replica;
    // The first collection can skip all earlier changes, because the visit to all cells finds their documents.
    if (this.#collections.isEmpty) this.#changedCells = new ChangesReader(changes, changes.seal());
    const collection = this.#collections.add(name);
    this.#nextCell = FIRST_CELL;
    this.#usePolicy(collection);
    changes.requestStep();
    return collection;
  }

  /** Errors: those of `list`. */
  search(name: string, query: CheckedQuery): Search {
    return new Search(this.documents, this.list(name, query.mayScan), query);
  }

  /**
   * Reports the present result of a query and its changes, both on `notify`. Returns a function that ends this. Errors:
   * those of `list`.
   */
  watch(name: string, query: CheckedQuery, report: Report): () => void {
    const end = this.#liveQueriesOf(this.list(name, query.mayScan)).add(query, report);
    this.#access.replica.changes.requestStep();
    return end;
  }

  /**
   * Calls `changed` on `notify` after the result of a query may have changed. Reads few documents, even if the
   * collection is not listed yet. Returns a function that ends this. Errors: BAD_ARGUMENT if too many collections have
   * live queries.
   */
  follow(name: string, query: CheckedQuery, changed: () => void): () => void {
    return this.#liveQueriesOf(this.#use(name)).follow(query, changed);
  }

  #liveQueriesOf(collection: ListedCollection): LiveQueries {
    const { name } = collection;
    const { replica } = this.#access;
    return (collection.live ??= new LiveQueries(
      this.documents,
      documentPrefix(name),
      (query) => this.search(name, query),
      () => collection.isComplete && replica.overlay === undefined && !this.isBehind && !this.hasLongLists,
    ));
  }

  /** Reports changes to live queries. Errors: the first that a watcher threw, after all watchers were called. */
  notify(): void {
    const live = this.#collections.where(({ hasLiveQueries }) => hasLiveQueries);
    if (live.length === 0 || this.#access.replica.overlay !== undefined) return;
    this.run();
    const errors: unknown[] = [];
    for (const collection of live) {
      try {
        collection.live?.notify();
      } catch (error) {
        errors.push(error);
      }
    }
    if (errors.length > 0) throw errors[0];
  }

  /** Whether new collections or indexes are not complete. */
  get isBuilding(): boolean {
    const isMerging = !this.#collections.isEmpty && this.#access.replica.overlay !== undefined;
    return this.#nextCell !== NO_VISIT || this.#changedPolicies.size > 0 || isMerging;
  }

  /** Whether so much has changed that a query would take long. */
  get isBehind(): boolean {
    return !this.#collections.isEmpty && this.#changedCells.left > CELLS_PER_QUERY;
  }

  /** Whether a long list is entering or leaving an index. */
  get hasLongLists(): boolean {
    return this.#unfinished.size > 0;
  }

  /** Does a part of the work that the next query would have to do. Returns whether more may be left. */
  catchUp(): boolean {
    return this.#continueLists() || this.#examineChanges(CELLS_PER_STEP) || this.hasLongLists;
  }

  /** Does a part of the work that is left. Must be called in each step. */
  run(): void {
    const { replica } = this.#access;
    if (replica.overlay !== undefined || (this.#collections.isEmpty && this.#changedPolicies.size === 0)) return;
    this.#readPolicies();
    // Long lists must not hold up the changes of other documents.
    this.#continueLists();
    const hasMoreWork = this.#examineChanges(CELLS_PER_STEP) || this.#visitCells(CELLS_PER_STEP);
    if (hasMoreWork || this.hasLongLists) replica.changes.requestStep();
  }

  #bringUpToDate(): void {
    const { replica } = this.#access;
    replica.finishMerging();
    this.#readPolicies();
    this.#examineChanges(Number.POSITIVE_INFINITY);
    this.#visitLastCells();
    while (this.#continueLists());
  }

  /** Completes new collections and indexes, however long that takes. */
  #completeVisit(): void {
    this.#visitCells(Number.POSITIVE_INFINITY);
    while (this.#continueLists());
  }

  /** Runs one step for a long list. Returns whether there was one. */
  #continueLists(): boolean {
    for (const index of this.#unfinished) {
      index.continueLists();
      if (!index.isUnfinished) this.#unfinished.delete(index);
      return true;
    }
    return false;
  }

  /** Completes new collections and indexes if that takes only a few milliseconds. */
  #visitLastCells(): void {
    const { cells, overlay } = this.#access.replica;
    if (overlay === undefined && cells.end - this.#nextCell <= CELLS_PER_QUERY)
      this.#visitCells(Number.POSITIVE_INFINITY);
  }

  /** Notes a change of a reserved key of collections: a policy (policy.ts), or a record for `take` (homes.ts). */
  #noteReserved(cell: number): void {
    const { cells } = this.#access.replica;
    if (cells.keyWord(cell, 0) !== RESERVED_WORD) return;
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

  /** Drops indexes that are no longer declared, and begins to build new ones. */
  #usePolicy(collection: ListedCollection): void {
    collection.policy = readPolicy(this.#access, collection.name);
    collection.allIndexes = collection.policy.indexes.map((names) => {
      const known = collection.allIndexes.find(({ fields }) => fields.map(({ name }) => name).join() === names.join());
      // A new index needs a visit to all cells.
      if (known === undefined) this.#nextCell = FIRST_CELL;
      return known ?? new ValueIndex(names.map(parseField));
    });
    collection.indexes = collection.indexes.filter((index) => collection.allIndexes.includes(index));
  }

  /** Examines documents that have changed. Returns whether more are left. */
  #examineChanges(maxCells: number): boolean {
    for (const document of this.#toExamineAgain) this.#examineChanged(document);
    this.#toExamineAgain.clear();
    const { cells } = this.#access.replica;
    // The fields of a document usually follow each other, so the results for the last cell are kept.
    let lastParent = NO_PARENT;
    let listedIn: ListedCollection | undefined;
    let examined = NO_CELL;
    const { extraReads } = this.documents;
    for (let done = 0; done + this.documents.extraReads - extraReads < maxCells; done++) {
      const cell = this.#changedCells.next();
      if (cell === undefined) return false;
      if (done % CELLS_PER_PREFETCH === 0) this.#prefetch(this.#changedCells.peek(CELLS_PER_PREFETCH));
      const parent = cells.parent(cell);
      if (parent !== lastParent) {
        lastParent = parent;
        listedIn = this.#stillListedIn(parent);
        if (listedIn?.hasLiveQueries === true) listedIn.live?.note(parent);
      }
      if (listedIn !== undefined) this.#putField(parent, cell, listedIn);
      else {
        const key = this.#access.replica.keyOf(cell);
        if (key !== examined) this.#examineChanged(key);
        examined = key;
      }
    }
    return true;
  }

  /** The collection in which a cell is listed as a document, if readers still see it. */
  #stillListedIn(cell: number): ListedCollection | undefined {
    const collection = this.#memberships.listedIn(cell);
    return collection !== undefined && this.documents.isShown(cell) ? collection : undefined;
  }

  /** Updates the indexes that have this field of a listed document. */
  #putField(document: number, fieldCell: number, { allIndexes }: ListedCollection): void {
    // Word 0 is the number of the document's cell.
    const nameStart = this.#access.replica.cells.keyWord(fieldCell, 1);
    for (let i = 0; i < allIndexes.length; i++) {
      const index = allIndexes[i] as ValueIndex;
      const field = index.firstFieldWith(nameStart);
      if (field === NO_FIELD) continue;
      index.putFrom(document, field, this.documents);
      if (index.isUnfinished) this.#unfinished.add(index);
    }
  }

  /**
   * Loads the index entries of the documents with these cells into the processor's cache. The processor then waits for
   * many of them at once, instead of for each in turn. Only the collection of the first document is considered.
   */
  #prefetch(cells: Int32Array): void {
    if (cells.length < MIN_PREFETCHED_CELLS) return;
    const table = this.#access.replica.cells;
    const documents: number[] = [];
    let last = NO_CELL;
    for (let i = 0; i < cells.length; i++) {
      const document = table.parent(cells[i] as number);
      if (document !== last) documents.push(document);
      last = document;
    }
    if (documents.length === 0) return;
    this.#memberships.prefetch(documents);
    for (const index of this.#memberships.collectionOf(documents[0] as number)?.allIndexes ?? [])
      index.prefetch(documents);
  }

  /** Visits cells for new collections and indexes. Returns whether more are left. */
  #visitCells(maxCells: number): boolean {
    if (this.#nextCell === NO_VISIT) return false;
    const { cells } = this.#access.replica;
    const { extraReads } = this.documents;
    let to = this.#nextCell + maxCells;
    const hasNewIndex =
      this.#collections.where(({ indexes, allIndexes }) => indexes.length < allIndexes.length).length > 0;
    // Keys that are known to belong to a collection are visited again only for a new index.
    const visit = (cell: number): void => {
      if (cell >= to || cells.isChild(cell)) return;
      if (hasNewIndex || this.#memberships.collectionOf(cell) === undefined) this.#examine(cell);
      // Large values end the step early.
      if (this.documents.extraReads - extraReads > maxCells) to = cell + 1;
    };
    cells.forEach(visit, this.#nextCell, to);
    this.#nextCell = to;
    if (to < cells.end) return true;
    this.#nextCell = NO_VISIT;
    for (const collection of this.#collections.all()) {
      collection.isComplete = true;
      collection.indexes = collection.allIndexes;
    }
    return false;
  }

  /** Updates a key that has changed in its collection and the indexes, and informs the live queries. */
  #examineChanged(key: number): void {
    const collection = this.#examine(key);
    if (collection?.hasLiveQueries === true) collection.live?.note(key);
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
    else if (this.documents.isShown(key)) this.#list(key, collection);
    else this.#unlist(key, collection);
    return collection;
  }

  #collectionByName(key: number): ListedCollection | undefined {
    const [name = ''] = readDocumentKey(this.#access.replica.cells.name(key)) ?? [];
    return this.#collections.named(name);
  }

  /** Lists a document, unless it is listed, and puts its present values into the indexes. */
  #list(document: number, collection: ListedCollection): void {
    if (!this.#memberships.isListedIn(document, collection)) {
      collection.documents.add(document);
      collection.size++;
      this.#memberships.setListed(document, collection);
    }
    for (const index of collection.allIndexes) {
      index.put(document, this.documents);
      if (index.isUnfinished) this.#unfinished.add(index);
    }
  }

  #unlist(document: number, collection: ListedCollection): void {
    if (!this.#memberships.isListedIn(document, collection)) return;
    collection.documents.delete(document);
    collection.size--;
    for (const index of collection.allIndexes) {
      index.remove(document);
      if (index.isUnfinished) this.#unfinished.add(index);
    }
    this.#memberships.setUnlisted(document, collection);
  }

  /** Forgets cells that are about to be released. */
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
      this.#unlist(key, collection);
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
