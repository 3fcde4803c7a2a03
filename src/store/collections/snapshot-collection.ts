/**
 * A collection in a snapshot: all documents as they were at that moment.
 *
 * Queries use the present indexes for the documents that have not changed since. All others are read from the snapshot.
 *
 * Example: order 5 was open when the snapshot was opened, and has been paid since. A query of the open orders finds the
 * others through the index, and order 5 in the snapshot.
 *
 * Cost: that of the same query now, and some tens of microseconds for each document that has changed since.
 */
import { type NoOptions, NO_OPTIONS, refuseOptions } from '../../base/known-options.js';
import { checkCollectionName, documentKey, documentPrefix } from '../../base/collection-name.js';
import { MerganserError } from '../../base/error.js';
import { finish, ITEMS_PER_STEP, LATER, sortInSteps, type Steps } from '../../base/steps.js';
import { map } from '../../crdt/map.js';
import { NO_CELL } from '../cells.js';
import type { SnapshotView } from '../snapshots/snapshot-view.js';
import { catalogOf } from './catalog.js';
import type { AnyDocument, Entry } from './collection.js';
import type { Fields } from './document-cache.js';
import { Documents, type Form } from './documents.js';
import { type Field, valueWithin } from './field.js';
import { type CollectionKeysOptions, listIds } from './ids.js';
import {
  type CheckedQuery,
  checkCountQuery,
  checkQuery,
  comparePlaces,
  isMatch,
  type Order,
  type Place,
  type Query,
} from './query.js';
import { checkUniqueQuery, type UniqueValues } from './unique.js';
import { compareValues } from './value-order.js';
import { isWide, readCopy } from './wide-documents.js';

/** Each changed document is copied from the snapshot, which takes much longer than reading a present one. */
const COPIES_PER_STEP = 4;

/** Use `snapshot.collection(name)`. */
export class SnapshotCollection<T extends object = AnyDocument> {
  readonly name: string;
  readonly #view: SnapshotView;
  readonly #prefix: string;
  // The types omit these methods of a collection, but plain JavaScript can call them.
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

  /** Like `Collection.get`. Errors: those, and SNAPSHOT_CLOSED. */
  get(id: string, options?: NoOptions): Readonly<T> | undefined {
    refuseOptions(options);
    return this.#read(documentKey(this.#prefix, id)) as Readonly<T> | undefined;
  }

  /** Like `Collection.find`. Errors: those, and SNAPSHOT_CLOSED. */
  find(query?: Query<T>, options?: NoOptions): Entry<T>[] {
    refuseOptions(options);
    this.#view.present.replica.finishMerging();
    return finish(this.findInSteps(query, 'decoded'));
  }

  /** Like `find`. Documents that change between two steps are read from the snapshot. */
  *findInSteps(query: Query<T> = NO_OPTIONS as Query<T>, form: Form = 'for a client'): Steps<Entry<T>[]> {
    return yield* this.#find(checkQuery(query), form);
  }

  /** Like `Collection.findUnique`, for an index of the present policy. Errors: those, and SNAPSHOT_CLOSED. */
  findUnique(values: UniqueValues<T>, options?: NoOptions): Entry<T> | undefined {
    refuseOptions(options);
    this.#view.present.replica.finishMerging();
    return finish(this.findUniqueInSteps({ where: values }, 'decoded'));
  }

  /** Like `findUnique`, in steps. @param query has the values in `where` */
  *findUniqueInSteps(query: object, form: Form = 'for a client'): Steps<Entry<T> | undefined> {
    const policy = catalogOf(this.#view.present).policyOf(this.name);
    return (yield* this.#find(checkUniqueQuery(this.name, policy, query), form))[0];
  }

  *#find(checked: CheckedQuery, form: Form): Steps<Entry<T>[]> {
    const { replica } = this.#view.present;
    const dropped = replica.watchDrops();
    try {
      for (;;) {
        const catalog = catalogOf(this.#view.present);
        if (yield* catalog.listIfSmall(this.name)) yield* catalog.catchUp(this.name);
        yield* this.#view.noteChangesInSteps();
        // Changed documents are dropped from this search's result, so its limit is raised by their number.
        const limit = checked.limit + this.#view.changes;
        const search = catalog.search(this.name, { ...checked, limit });
        const documents = yield* search.findInSteps();
        this.#view.noteChanges();
        const found = yield* this.#readUnchanged(documents, dropped.cells, form);
        // More documents have changed during the search, so too few are left. The search is repeated with a higher
        // limit.
        if (search.hasReachedLimit && found.size < checked.limit) continue;
        yield* this.#addChanged(found, checked, form);
        return yield* this.#sort([...found], checked);
      }
    } finally {
      dropped.end();
    }
  }

  /** The present fields of the documents that have not changed, by key. */
  *#readUnchanged(documents: readonly number[], dropped: ReadonlySet<number>, form: Form): Steps<Map<string, Fields>> {
    const { present } = this.#view;
    const found = new Map<string, Fields>();
    const reader = catalogOf(present).documents;
    let { extraReads } = reader;
    for (let i = 0; i < documents.length; i++) {
      if (i % ITEMS_PER_STEP === ITEMS_PER_STEP - 1 || reader.extraReads - extraReads >= ITEMS_PER_STEP) {
        yield;
        ({ extraReads } = reader);
        this.#view.noteChanges();
      }
      const document = documents[i] as number;
      if (dropped.has(document)) continue;
      const key = present.replica.cells.name(document);
      if (this.#view.hasChanged(key)) continue;
      if (form === 'for a client' && isWide(present, document)) {
        found.set(key, yield* readCopy(yield* this.#view.accessInSteps(key), key));
        this.#view.noteChanges();
      } else found.set(key, reader.read(document, form));
    }
    return found;
  }

  /** Adds the documents that have changed since, if they fulfilled the conditions then. */
  *#addChanged(found: Map<string, Fields>, { filters, order, after }: CheckedQuery, form: Form): Steps<void> {
    while (this.#view.present.replica.overlay !== undefined) yield LATER;
    for (const [i, key] of (yield* this.#view.changedKeys(this.#prefix)).entries()) {
      if (i % COPIES_PER_STEP === COPIES_PER_STEP - 1) yield;
      if (found.has(key) || key === this.#prefix) continue;
      const access = yield* this.#view.accessInSteps(key);
      if (access.typeOf(key) !== map.name) continue;
      const documents = new Documents(access);
      const document = documents.find(key);
      const fields =
        form === 'for a client' && isWide(access, document)
          ? yield* readCopy(access, key)
          : documents.read(document, form);
      if (!filters.every((filter) => isMatch(filter, valueOf(fields, filter.field)))) continue;
      const isEarlier = order && after && comparePlaces(order, this.#placeIn(order, key, fields), after) <= 0;
      if (isEarlier !== true) found.set(key, fields);
    }
  }

  *#sort(found: [key: string, fields: Fields][], { order, after, limit }: CheckedQuery): Steps<Entry<T>[]> {
    if (order !== undefined && after !== undefined)
      yield* sortInSteps(found, (a, b) => comparePlaces(order, this.#placeIn(order, ...a), this.#placeIn(order, ...b)));
    else if (order !== undefined) {
      const sign = order.isDescending ? -1 : 1;
      yield* sortInSteps(
        found,
        ([, a], [, b]) => sign * compareValues(valueOf(a, order.field), valueOf(b, order.field)),
      );
    }
    return found
      .slice(0, limit)
      .map(([key, fields]) => ({ id: key.slice(this.#prefix.length), doc: fields as Readonly<T> }));
  }

  #placeIn(order: Order, key: string, fields: Fields): Place {
    return { id: key.slice(this.#prefix.length), value: valueOf(fields, order.field) };
  }

  /** Like `Collection.count`. Errors: those, and SNAPSHOT_CLOSED. */
  count(query?: Query<T>, options?: NoOptions): number {
    checkCountQuery(query);
    return this.find(query, options).length;
  }

  /** Like `Collection.keys`. Errors: those, and SNAPSHOT_CLOSED. */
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
    const documents = new Documents(this.#view.accessTo(key));
    const document = documents.find(key);
    return document === NO_CELL ? undefined : documents.read(document);
  }
}

function refuseWrite(): never {
  throw new MerganserError('READ_ONLY', 'a snapshot is read-only');
}

function valueOf(fields: Fields, field: Field): Fields[string] | undefined {
  const [name] = field.path;
  return valueWithin(field, Object.hasOwn(fields, name) ? fields[name] : undefined);
}
