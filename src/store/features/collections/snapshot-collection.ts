/**
 * A collection in a snapshot: all documents as they were at that moment.
 *
 * A snapshot has no indexes of its own. So a query searches the indexes of the live replica (`SnapshotView.present`),
 * and keeps the documents that have not changed since the snapshot. It then reads and tests the snapshot's version of
 * each changed document, and sorts both groups together.
 *
 * Example: order 5 was open when the snapshot was opened, and has been paid since. A query of the open orders finds the
 * others through the index, and order 5 in the snapshot.
 *
 * The snapshot's version of a key is read through `accessTo` or `accessInSteps`, which copy it into a private replica.
 * Methods named `…InSteps` are generators: writes continue at each `yield`. `finish` runs a generator without pauses.
 *
 * Cost: that of the same query now, and some tens of microseconds for each document that has changed since.
 */
import { type NoOptions, NO_OPTIONS, refuseOptions } from '../../../base/known-options.js';
import { checkCollectionName, documentKey, documentPrefix } from '../../../base/collection-name.js';
import { MerganserError } from '../../../base/error.js';
import { finish, ITEMS_PER_STEP, LATER, sortInSteps, type Steps } from '../../../base/steps.js';
import { map } from '../../../crdt/containers/map.js';
import { NO_CELL } from '../../replica/cells/cells.js';
import type { SnapshotView } from '../snapshots/snapshot-view.js';
import { catalogOf } from './catalog.js';
import type { AnyDocument, Entry } from './collection.js';
import type { Fields } from './document-cache.js';
import { Documents, type Form } from './documents.js';
import { valueIn } from './field.js';
import { type CollectionKeysOptions, listIds } from './ids.js';
import { type CheckedQuery, checkCountQuery, checkQuery, isMatch, type Query } from './query.js';
import { compareSortKeys, type Order, type SortKey, sortKeyOf } from './sort-order.js';
import { checkUniqueQuery, type UniqueValues } from './unique.js';
import { compareValues } from './value-order.js';
import { isWide, readCopy } from './wide-documents.js';

/** Changed documents per step. Each must be copied from the snapshot, which is much slower than reading a live one. */
const COPIES_PER_STEP = 4;

/** Use `snapshot.collection(name)`. */
export class SnapshotCollection<T extends object = AnyDocument> {
  readonly name: string;
  readonly #view: SnapshotView;
  readonly #prefix: string;
  // The write methods are hidden from the published types. They exist to give JavaScript callers a READ_ONLY error.
  /** @internal */
  readonly set: () => never = refuseWrite;
  /** @internal */
  readonly add: () => never = refuseWrite;
  /** @internal */
  readonly update: () => never = refuseWrite;
  /** @internal */
  readonly delete: () => never = refuseWrite;
  /** @internal */
  readonly take: () => never = refuseWrite;
  /** @internal */
  readonly configure: () => never = refuseWrite;

  /** Errors: BAD_KEY, KEY_TOO_LONG. */
  constructor(view: SnapshotView, name: string) {
    this.name = checkCollectionName(name);
    this.#view = view;
    this.#prefix = documentPrefix(name);
  }

  /** Like `Collection.get`. Can also fail with SNAPSHOT_CLOSED. */
  get(id: string, options?: NoOptions): Readonly<T> | undefined {
    refuseOptions(options);
    return this.#read(documentKey(this.#prefix, id)) as Readonly<T> | undefined;
  }

  /** Like `Collection.find`. Can also fail with SNAPSHOT_CLOSED. */
  find(query?: Query<T>, options?: NoOptions): Entry<T>[] {
    refuseOptions(options);
    // `finish` runs all steps at once and cannot wait for background work, so merge pending large frames first.
    this.#view.present.replica.finishMerging();
    return finish(this.findInSteps(query, 'decoded'));
  }

  /**
   * Like `find`, in steps. Documents that change between two steps are read from the snapshot.
   * @param form with `'for a client'`, large values stay encoded, so that the node can copy them into its answer
   */
  *findInSteps(query?: Query<T>, form: Form = 'for a client'): Steps<Entry<T>[]> {
    return yield* this.#runQuery(checkQuery(query === undefined ? NO_OPTIONS : query), form);
  }

  /** Like `Collection.findUnique`. The current policy must have the index. Can also fail with SNAPSHOT_CLOSED. */
  findUnique(values: UniqueValues<T>, options?: NoOptions): Entry<T> | undefined {
    refuseOptions(options);
    this.#view.present.replica.finishMerging();
    return finish(this.findUniqueInSteps({ where: values }, 'decoded'));
  }

  /** Like `findUnique`, in steps. @param query has the values in `where` */
  *findUniqueInSteps(query: object, form: Form = 'for a client'): Steps<Entry<T> | undefined> {
    const policy = catalogOf(this.#view.present).policyOf(this.name);
    return (yield* this.#runQuery(checkUniqueQuery(this.name, policy, query), form))[0];
  }

  *#runQuery(checked: CheckedQuery, form: Form): Steps<Entry<T>[]> {
    const { replica } = this.#view.present;
    // Collect the cells that are released during pauses, because other keys may reuse their numbers.
    const dropped = replica.watchDrops();
    try {
      for (;;) {
        const catalog = catalogOf(this.#view.present);
        // The catalog holds the live indexes, and a list of each collection's documents. It builds the list of a large
        // collection in the background. If the list is complete, apply the pending index updates now, with pauses.
        const isListed = yield* catalog.listIfSmall(this.name);
        if (isListed) yield* catalog.catchUp(this.name);
        // Update the snapshot's set of changed keys. `changes` is the size of that set.
        yield* this.#view.noteChangesInSteps();
        // Changed documents are dropped from this search's result, so its limit is raised by their number.
        const limit = checked.limit + this.#view.changes;
        const search = catalog.search(this.name, { ...checked, limit });
        const matchingCells = yield* search.findInSteps();
        this.#view.noteChanges();
        const found = yield* this.#readUnchanged(matchingCells, dropped.cells, form);
        // If further documents have changed during the search, too few may be left. Retry with a higher limit.
        if (search.hasReachedLimit && found.size < checked.limit) continue;
        yield* this.#addChanged(found, checked, form);
        return yield* this.#sortAndLimit([...found], checked);
      }
    } finally {
      dropped.end();
    }
  }

  /**
   * Reads documents from the live replica, and skips those that have changed since the snapshot. Returns their fields
   * by key. `noteChanges` must follow each pause, so that `hasChanged` knows of the writes during the pause.
   * @param cells the cell numbers of the documents
   * @param dropped the cell numbers that have become invalid since the search began
   */
  *#readUnchanged(cells: readonly number[], dropped: ReadonlySet<number>, form: Form): Steps<Map<string, Fields>> {
    const { present } = this.#view;
    const found = new Map<string, Fields>();
    const reader = catalogOf(present).documents;
    let workAtLastPause = reader.workUnits;
    for (let i = 0; i < cells.length; i++) {
      // `workUnits` counts the additional work for large values, in reads of small documents.
      const isPauseDue =
        i % ITEMS_PER_STEP === ITEMS_PER_STEP - 1 || reader.workUnits - workAtLastPause >= ITEMS_PER_STEP;
      if (isPauseDue) {
        yield;
        workAtLastPause = reader.workUnits;
        this.#view.noteChanges();
      }
      const document = cells[i] as number;
      if (dropped.has(document)) continue;
      const key = present.replica.cells.name(document);
      if (this.#view.hasChanged(key)) continue;
      if (form === 'for a client' && isWide(present, document)) {
        // The document has too many fields or elements for one step, so read a copy that cannot change in the pauses.
        found.set(key, yield* readCopy(yield* this.#view.accessInSteps(key), key));
        this.#view.noteChanges();
      } else found.set(key, reader.read(document, form));
    }
    return found;
  }

  /** Adds to `found` each document that has changed since the snapshot, if its version in the snapshot matches. */
  *#addChanged(found: Map<string, Fields>, { filters, order, after }: CheckedQuery, form: Form): Steps<void> {
    // Wait until the `overlay`, a large batch of changes from peers, has been merged in the background.
    while (this.#view.present.replica.overlay !== undefined) yield LATER;
    const changedKeys = yield* this.#view.changedKeys(this.#prefix);
    for (const [i, key] of changedKeys.entries()) {
      if (i % COPIES_PER_STEP === COPIES_PER_STEP - 1) yield;
      // Skip a document that was read before it changed. The bare prefix has no id, so it is not a document.
      if (found.has(key) || key === this.#prefix) continue;
      const access = yield* this.#view.accessInSteps(key);
      // Documents are maps. In the snapshot, this key may have been missing, or of another type.
      if (access.typeOf(key) !== map.name) continue;
      const reader = new Documents(access);
      const document = reader.find(key);
      const fields =
        form === 'for a client' && isWide(access, document)
          ? yield* readCopy(access, key)
          : reader.read(document, form);
      if (!filters.every((filter) => isMatch(filter, valueIn(fields, filter.field)))) continue;
      const isOnEarlierPage = order && after && compareSortKeys(order, this.#sortKeyOf(order, key, fields), after) <= 0;
      if (isOnEarlierPage !== true) found.set(key, fields);
    }
  }

  *#sortAndLimit(found: [key: string, fields: Fields][], { order, after, limit }: CheckedQuery): Steps<Entry<T>[]> {
    // A paginated query (`after` is null on its first page) breaks ties by id, so that each document is on exactly one
    // page. Other queries compare only the values.
    if (order !== undefined && after !== undefined)
      yield* sortInSteps(found, (a, b) =>
        compareSortKeys(order, this.#sortKeyOf(order, ...a), this.#sortKeyOf(order, ...b)),
      );
    else if (order !== undefined) {
      const sign = order.isDescending ? -1 : 1;
      yield* sortInSteps(
        found,
        ([, a], [, b]) => sign * compareValues(valueIn(a, order.field), valueIn(b, order.field)),
      );
    }
    return found
      .slice(0, limit)
      .map(([key, fields]) => ({ id: key.slice(this.#prefix.length), doc: fields as Readonly<T> }));
  }

  #sortKeyOf(order: Order, key: string, fields: Fields): SortKey {
    return sortKeyOf(order, key.slice(this.#prefix.length), fields);
  }

  /** Like `Collection.count`. Can also fail with SNAPSHOT_CLOSED. */
  count(query?: Query<T>, options?: NoOptions): number {
    checkCountQuery(query);
    return this.find(query, options).length;
  }

  /** Like `Collection.keys`. Can also fail with SNAPSHOT_CLOSED. */
  keys(prefix = '', options: CollectionKeysOptions = NO_OPTIONS): string[] {
    this.#view.present.replica.finishMerging();
    return finish(this.keysInSteps(prefix, options));
  }

  /** Like `keys`, in steps. */
  keysInSteps(prefix = '', options: CollectionKeysOptions = NO_OPTIONS): Steps<string[]> {
    const pages = (...page: [prefix: string, after: string, limit: number]): ReturnType<SnapshotView['keysInSteps']> =>
      this.#view.keysInSteps(...page);
    return listIds(pages, this.#isDocument, this.#prefix, prefix, options);
  }

  readonly #isDocument = (key: string): boolean => this.#view.accessTo(key).typeOf(key) === map.name;

  #read(key: string): Fields | undefined {
    const reader = new Documents(this.#view.accessTo(key));
    const document = reader.find(key);
    return document === NO_CELL ? undefined : reader.read(document);
  }
}

function refuseWrite(): never {
  throw new MerganserError('READ_ONLY', 'a snapshot is read-only');
}
