/**
 * Collections: documents with indexes, queries and an expiry.
 *
 * The document `c1` of the collection `calls` is a map under the key `calls:c1`. So concurrent changes of different
 * fields are merged, Redis clients see a hash, and every other feature of keys applies. The collection itself stores
 * only its *policy*: the declared indexes and the expiry (policy.ts). Within this folder, a document is the number of
 * its cell.
 *
 *   write   →  handles/map.ts changes the fields; for `set`, usually the faster register-fields.ts.
 *              That is all: a write does not know of indexes, except that unique.ts first checks unique ones.
 *   changes →  catalog.ts reads the changes feed, and lists documents and their values in the indexes. So it also
 *              covers frames of other regions, expiry, rollback and repair.
 *   query   →  query.ts checks it, the catalog brings its indexes up to date, search.ts chooses an index and reads
 *              the documents that it lists.
 *
 * Indexes are local: each region derives them from its data, so they always agree with the documents that it shows. An
 * index that was replicated as data of its own could show one document under two values after a merge.
 *
 * Most reads exist twice. Programs that embed the store call the synchronous form, such as `find`. The node serves
 * remote clients with the form `…InSteps`: a generator that yields wherever it can pause, and yields LATER to wait for
 * background work.
 *
 * A *follower* is a remote client's live query (`follow`). It records which documents the last read has found, and
 * signals when the result may have changed.
 *
 * `take` uses a collection as a work queue. Each document has a *home*, the only node that may hand it out. Any other
 * node must first request the document from its home (homes.ts). A *waiter* identifies a caller across its retries.
 *
 * Cost: `get` is a look-up and 0.1 microseconds per field. A document that changed costs the next query a microsecond
 * or two, and less than that per index.
 */
import { checkFunction, checkOptions, wrongArgument } from '../../../base/argument.js';
import type { Claim } from '../../../base/claims.js';
import { MerganserError } from '../../../base/error.js';
import { type ExpiryOptions, NEVER } from '../../../base/expiry-time.js';
import { checkKnown, NO_OPTIONS, type NoOptions, refuseOptions } from '../../../base/known-options.js';
import { MAX_DOCUMENT_FIELDS } from '../../../base/limits.js';
import { finish, LATER, type Batches, ITEMS_PER_STEP, listInSteps, type Steps } from '../../../base/steps.js';
import type { Value } from '../../../base/value.js';
import { namesOf } from '../../../base/wide-objects.js';
import { map } from '../../../crdt/containers/map.js';
import { type Access, UNUSED_NAME } from '../../writes/access.js';
import { NO_CELL } from '../../replica/cells/cells.js';
import {
  checkMemoryForExpiry,
  expireIfLive,
  expiryTime,
  keepExpiryOfDeleted,
  makePermanent,
  requestedExpiry,
  setExpiry,
  writeExpiring,
} from '../../data-types/expiry/key-expiry.js';
import type { EqualFields } from '../../writes/elements/register-fields.js';
import { WrittenFields } from '../../writes/elements/written-fields.js';
import { MapHandle } from '../../data-types/handles/map.js';
import { hashBytes } from '../../replica/indexes/key-index.js';
import { utf8 } from '../../../base/text.js';
import { checkCollectionName, documentKey, documentPrefix } from '../../../base/collection-name.js';
import { type Catalog, catalogOf } from './catalog.js';
import { checkChanges, checkDocument, checkFieldCount, checkValues, checkWholeDocument } from './document-checks.js';
import type { FieldName } from './field.js';
import type { Follower } from './followers.js';
import { idInParts, newIdOf } from './key-parts.js';
import {
  checkPolicy,
  type CollectionPolicy,
  declarePolicy,
  readPolicy,
  type StoredPolicy,
  writePolicy,
} from './policy.js';
import { type CheckedQuery, checkCountQuery, checkQuery, type Query } from './query.js';
import { checkSchema, type StandardSchema, validate, validateChanges } from './schema.js';
import type { Form } from './documents.js';
import { type CollectionKeysOptions, listIds } from './ids.js';
import { resultInSteps } from './result-in-steps.js';
import type { Explanation, Item, Search } from './search.js';
import { candidatesInSteps, chooseToTake, type TakeCall } from './take.js';
import { checkUnique, checkUniqueQuery, uniqueClaims, type UniqueValues } from './unique.js';
import type { Waiter } from './waiters.js';
import { checkWriteSize, isWide, readWide } from './wide-documents.js';
import { TotalsHandle } from '../totals/totals-handle.js';
import { addWithId } from '../../../base/write-id.js';
import type { GroupKey, QueryTableOptions, QueryTotalsOptions, TotalsTable } from '../totals/totals-request.js';
import { Rights } from '../../data-types/escrow/rights.js';

/** A document with its id. */
export interface Entry<T> {
  readonly id: string;
  readonly doc: Readonly<T>;
}

/** A document that entered the result of a live query or changed; without `doc`, one that left it. */
export interface Change<T> {
  readonly id: string;
  readonly doc: Readonly<T> | undefined;
}

export interface CollectionOptions<T, Input = never> extends CollectionPolicy {
  /** A field, or several: `['state', ['state', 'at'], 'skills[]']`. */
  readonly indexes?: readonly NoInfer<FieldName<T> | readonly FieldName<T>[]>[];
  /** Further indexes, whose values no two documents may share: `['email', ['account', 'name']]`. */
  readonly unique?: readonly NoInfer<FieldName<T> | readonly FieldName<T>[]>[];
  /** Checks every document that this program writes: a validator of Zod, Valibot, ArkType or another library. */
  readonly schema?: StandardSchema<T, Input>;
}

/** Options of `take`. */
export interface TakeOptions<T> {
  /** Fields to change in the document, which then stays in the collection. Without this option, it is deleted. */
  readonly set?: Partial<T>;
  /**
   * Takes a document at once, without asking the node that is responsible for it. Two regions may then take the same
   * document.
   */
  readonly atLeastOnce?: boolean;
}

/** Documents of any form. */
export type AnyDocument = Record<string, Value>;

/**
 * Pass this object as the options of `set` for the copy of a document that already exists elsewhere; it is recognised by
 * identity. As in a merge, a duplicate in a unique index is accepted, and equal fields are no new writes.
 */
export const AS_COPY: ExpiryOptions = Object.freeze({});

const OPTIONS = { indexes: true, unique: true, local: true, ttl: true, backing: true, schema: true };
const TAKE_OPTIONS = { set: true, atLeastOnce: true };
/** A query pauses after reading this many fields of its result. */
const FIELDS_PER_STEP = 512;
/** A live count tracks its documents individually up to this number. A search finds that many without a pause. */
const MAX_TRACKED_BY_COUNT = 500;
/** A new id contains a hash of the writer, in base 36. */
const ID_SEED = 0x1d;
const RADIX = 36;

/** Use `store.collection(name)`. `Input` is a document before the schema has added defaults and converted it. */
export class Collection<T extends object = AnyDocument, Input = never> {
  readonly name: string;
  readonly #access: Access;
  readonly #catalog: Catalog;
  readonly #prefix: string;
  readonly #schema: StandardSchema<T> | undefined;

  /** Errors: BAD_KEY, KEY_TOO_LONG, BAD_ARGUMENT, CONFIG_CONFLICT. */
  constructor(access: Access, name: string, options: CollectionOptions<T, Input>) {
    this.name = checkCollectionName(name);
    this.#access = access;
    this.#catalog = catalogOf(access);
    this.#prefix = documentPrefix(name);
    const { schema, ...policy } = checkKnown(options, OPTIONS);
    this.#schema = schema === undefined ? undefined : checkSchema(schema);
    const declaresPolicy = options !== NO_OPTIONS && Object.values(policy).some((value) => value !== undefined);
    if (declaresPolicy) declarePolicy(access, name, checkPolicy(policy));
  }

  /** The indexes, the expiry and the backing store of the collection, in all regions. */
  policy(options?: NoOptions): StoredPolicy {
    refuseOptions(options);
    return readPolicy(this.#access, this.name);
  }

  /**
   * Replaces the policy, in all regions and while they serve. New indexes are built in the background. Documents keep
   * the expiry that they have. Errors: BAD_ARGUMENT, OUT_OF_MEMORY.
   */
  configure(policy: CollectionPolicy, options?: NoOptions): void {
    refuseOptions(options);
    writePolicy(this.#access, this.name, checkPolicy(policy));
  }

  /**
   * Completes the declared indexes now instead of in the background, so that no query fails because it comes too early.
   * Occupies the process until then; returns at once if they are complete.
   */
  buildIndexes(options?: NoOptions): void {
    refuseOptions(options);
    this.#access.guard.checkReadable();
    this.#catalog.build(this.name);
  }

  /** The document, frozen, or undefined. Errors: BAD_KEY, KEY_TOO_LONG, TYPE_CONFLICT. */
  get(id: string, options?: NoOptions): Readonly<T> | undefined {
    refuseOptions(options);
    const { documents } = this.#catalog;
    const document = documents.find(documentKey(this.#prefix, id));
    return document === NO_CELL ? undefined : (documents.read(document) as Readonly<T>);
  }

  /**
   * Like `get`, for a client: large values stay encoded. For a *wide* document, which has too many fields or elements
   * to read without a pause, returns `Steps` that produce the document.
   */
  getInSteps(id: string): object | undefined {
    const { documents } = this.#catalog;
    const key = this.#keyOf(id);
    const document = documents.find(key);
    if (document === NO_CELL) return undefined;
    return isWide(this.#access, document) ? readWide(this.#access, key) : documents.read(document, 'for a client');
  }

  /**
   * A number that changes with every visible change of a document. Undefined if the document does not exist, or is too
   * wide to read without a pause. Errors: as `get`.
   */
  stampOf(id: string): number | undefined {
    const { documents } = this.#catalog;
    const document = documents.find(documentKey(this.#prefix, id));
    return document === NO_CELL || isWide(this.#access, document) ? undefined : documents.stampOf(document);
  }

  /**
   * Creates or replaces a document. It overwrites earlier changes of any field in other regions, so change single
   * fields with `update`. The document expires as the options say, or else the policy, or else the defaults
   * of the node. Errors: BAD_VALUE, VALUE_TOO_LARGE, BAD_ARGUMENT, BAD_KEY, KEY_TOO_LONG, TYPE_CONFLICT,
   * UNIQUE_VIOLATION, OUT_OF_MEMORY; then nothing has changed.
   */
  set(id: string, doc: T | Input, options: ExpiryOptions = NO_OPTIONS): void {
    const key = this.#keyOf(id);
    const valid = checkDocument(this.#schema === undefined ? doc : validate(this.#schema, key, doc));
    this.#set(key, WrittenFields.of(valid), options);
  }

  /** @internal `set` by the document's key. Also VALUE_TOO_LARGE if it replaces more than fits into one step. */
  setForClient(key: string, fields: WrittenFields, options: ExpiryOptions): void {
    this.#set(this.#checkKey(key), fields, options, 'client');
  }

  #set(key: string, fields: WrittenFields, options: ExpiryOptions, writer?: 'client'): void {
    checkWholeDocument(fields);
    const { names } = fields;
    const access = this.#access;
    const { ttl, unique } = this.#catalog.policyOf(this.name);
    if (unique !== undefined && options !== AS_COPY) this.#checkUnique(unique, key, fields, false, writer);
    const time = requestedExpiry(access, options) ?? this.#defaultExpiry(key, ttl);
    if (time !== undefined) checkMemoryForExpiry(access, key, map.tag);
    // `plainCell` is a fast look-up with three results:
    //   a cell        the document exists, and no other cell shares its name, so it has no expiry
    //   UNUSED_NAME   the key is new
    //   NO_CELL       any other case, which needs the general look-up
    const plain = access.plainCell(map.tag, key, names.length);
    const isNew = plain === UNUSED_NAME;
    let found = isNew ? NO_CELL : plain;
    if (plain === NO_CELL) found = access.readableCell(map.tag, key);
    if (writer === 'client' && found !== NO_CELL)
      checkWriteSize(access, this.#catalog.documents.ifLive(found), fields, /* isUpdate */ false);
    const equal = options === AS_COPY ? 'skipped' : 'written';
    // If all given fields are registers, the write cannot fail halfway, and so needs no transaction.
    if (this.#setRegisters(key, found, fields, equal)) {
      if (plain === NO_CELL) this.#replaceExpiry(key, time);
      else if (time !== undefined) setExpiry(access, key, map.tag, time);
      return;
    }
    access.guard.atomically(() => {
      MapHandle.assignFields(new MapHandle(access, key), fields, equal);
      this.#removeOtherFields(key, names);
      this.#replaceExpiry(key, time);
    });
  }

  /** Returns false, and changes nothing, if a field needs the general path. */
  #setRegisters(key: string, found: number, fields: WrittenFields, equal: EqualFields): boolean {
    const { names } = fields;
    const access = this.#access;
    if (!access.registerFields.prepare(found, fields, equal)) return false;
    const document = found === NO_CELL ? access.writableCell(map.tag, key) : found;
    access.registerFields.write(document);
    if (access.replica.containers.live(document) > names.length) this.#removeOtherFields(key, names);
    return true;
  }

  /**
   * The expiry time for a `set` without options: by the policy's `ttl`, or else the node's default. Undefined for
   * never.
   */
  #defaultExpiry(key: string, ttl: number | undefined): number | undefined {
    if (ttl !== undefined) return requestedExpiry(this.#access, { ttl });
    const time = this.#access.defaultTime(key);
    return time === NEVER ? undefined : time;
  }

  #removeOtherFields(key: string, names: readonly string[]): void {
    const kept = new Set(names);
    const handle = new MapHandle(this.#access, key);
    MapHandle.deleteAll(
      handle,
      handle.fields().filter((field) => !kept.has(field)),
    );
  }

  /** @param time undefined if the document must not expire. */
  #replaceExpiry(key: string, time: number | undefined): void {
    if (time !== undefined) expireIfLive(this.#access, key, map.tag, time);
    else makePermanent(this.#access, key);
  }

  /** Like `set`, under a new id, which it returns. Ids ascend with the time of their writers' clocks. */
  add(doc: T | Input, options: ExpiryOptions = NO_OPTIONS): string {
    if (this.#access.effects?.keys !== undefined) throw addWithId();
    const id = this.newId();
    this.#access.decisionGuard.noteNewKey(this.#prefix + id);
    this.set(id, doc, options);
    return id;
  }

  /** @param writer has got its decision already, or like `take` needs none */
  #checkUnique(
    unique: StoredPolicy['indexes'],
    key: string,
    fields: WrittenFields,
    keepsOthers: boolean,
    writer?: string,
  ): void {
    checkUnique(this.#catalog, unique, { collection: this.name, key, fields: fields.object, keepsOthers });
    if (writer === undefined)
      this.#access.decisionGuard.check('a unique value', () => this.claimsOf(fields, keepsOthers));
  }

  /** @internal */
  get hasUniqueIndex(): boolean {
    return this.#catalog.policyOf(this.name).unique !== undefined;
  }

  /** @internal The unique values that a write must have decided. */
  claimsOf(fields: WrittenFields, keepsOthers: boolean): Claim[] {
    return uniqueClaims(this.#catalog.policyOf(this.name), {
      collection: this.name,
      fields: fields.object,
      keepsOthers,
    });
  }

  #keyOf(id: string): string {
    const key = documentKey(this.#prefix, id);
    this.#access.effects?.noteKey(key);
    return key;
  }

  /** `#keyOf` for a key that begins with the prefix of this collection. */
  #checkKey(key: string): string {
    if (key.length === this.#prefix.length) return this.#keyOf('');
    this.#access.effects?.noteKey(key);
    return key;
  }

  /**
   * Returns a unique id: a timestamp, a hash of this process, and further digits. The hash of a document's key
   * determines its home, so `idInParts` chooses digits that make this node the home.
   */
  newId(): string {
    const { clock, node, incarnation, scope } = this.#access.replica;
    const writer = utf8(`${node}@${incarnation}`);
    const suffix = (hashBytes(writer, 0, writer.length, ID_SEED) >>> 0).toString(RADIX);
    const id = newIdOf(clock.next(), suffix);
    const atHome = (start: string): string =>
      idInParts(this.#prefix, start, this.#access.parts.of(Rights).partsForNewIds);
    return scope?.chooseId(this.#prefix, (n) => atHome(id + n.toString(RADIX))) ?? atHome(id);
  }

  /**
   * Changes some fields of a document, and removes those that are undefined. Returns whether there is such a document;
   * otherwise nothing is written. Errors: those of `set`.
   */
  update(id: string, changes: Partial<T>, options: ExpiryOptions = NO_OPTIONS): boolean {
    return this.#update(this.#keyOf(id), WrittenFields.of(checkDocument(changes)), options);
  }

  /** @internal `update` by the document's key. Errors: as `setForClient`. */
  updateForClient(key: string, changes: WrittenFields, options: ExpiryOptions): boolean {
    return this.#update(this.#checkKey(key), changes, options, 'client');
  }

  /**
   * @param writer `take` accepts a document that already violates the schema in other fields, because such a document
   *   would otherwise block its queue
   */
  #update(key: string, changes: WrittenFields, options: ExpiryOptions, writer?: 'client' | 'take'): boolean {
    const { documents, updatesOfDeleted } = this.#catalog;
    // The handle keeps the cell, so the key is looked up once.
    const handle = new MapHandle(this.#access, key);
    updatesOfDeleted.prepare(MapHandle.cellOf(handle));
    const document = documents.ifLive(MapHandle.cellOf(handle));
    if (writer === 'client') checkWriteSize(this.#access, document, changes, /* isUpdate */ true);
    checkChanges(changes);
    const requested = requestedExpiry(this.#access, options);
    if (document === NO_CELL) {
      // Invalid values are an error even if the document does not exist.
      checkValues(changes);
      return false;
    }
    const schema = this.#schema;
    const mayStayInvalid = writer === 'take' || undefined;
    const fields =
      schema === undefined
        ? changes
        : WrittenFields.of(
            validateChanges(schema, key, documents.read(document), changes.object as Partial<T>, mayStayInvalid),
          );
    const { ttl, unique } = this.#catalog.policyOf(this.name);
    if (unique !== undefined) this.#checkUnique(unique, key, fields, true, writer);
    const time = requested ?? this.#expiryToRewrite(key, ttl);
    const sizeBefore = handle.size();
    const from = this.#access.replica.vv.get(this.#access.replica.self);
    const write = (): void => {
      MapHandle.assignFields(handle, fields, 'skipped');
      if (fields.removed.length > 0) MapHandle.deleteAll(handle, fields.removed);
      // Check the limit only if the document grows. Merges and direct writes to its map can exceed the limit, and the
      // document must still be open to `update` and `take`.
      const size = handle.size();
      if (size > sizeBefore) checkFieldCount(size);
    };
    if (time !== undefined) writeExpiring(this.#access, key, map.tag, time, write);
    // An assignment is atomic by itself. Only a step after it needs a transaction, which copies the document.
    else if (fields.removed.length === 0 && sizeBefore + fields.names.length <= MAX_DOCUMENT_FIELDS)
      MapHandle.assignFields(handle, fields, 'skipped');
    else this.#access.guard.atomically(write);
    updatesOfDeleted.note(document, from);
    return true;
  }

  /**
   * Returns the document's present expiry time if `update` must rewrite it, otherwise undefined. The rewrite guards
   * against a concurrent deletion, which removes the old expiry but not the updated fields: they would never expire.
   *
   * The rewrite is safe only if the policy has a `ttl`. Without one, a concurrent `set` writes no expiry, and its
   * document would wrongly inherit the rewritten time.
   */
  #expiryToRewrite(key: string, ttl: number | undefined): number | undefined {
    if (ttl === undefined) return undefined;
    // Do not rewrite after a jump of the wall clock: the time was set by the old clock, but would be judged by the new.
    if (this.#access.replica.expiryIndex.unadoptedTime !== undefined) return undefined;
    const time = expiryTime(this.#access, map.name, key);
    return time === NEVER ? undefined : time;
  }

  /** Deletes a document, with concurrent updates in other regions. A concurrent `set` survives. Returns whether it existed. */
  delete(id: string, options?: NoOptions): boolean {
    refuseOptions(options);
    const key = this.#keyOf(id);
    if (this.#catalog.documents.find(key) === NO_CELL) return false;
    this.#access.guard.atomically(() => {
      new MapHandle(this.#access, key).clear();
      keepExpiryOfDeleted(this.#access, key);
    });
    return true;
  }

  /**
   * The documents that fulfil all conditions: `find({ state: 'queued', order: 'at', limit: 10 })`. Errors:
   * BAD_ARGUMENT; MISSING_INDEX if the query would read too many other documents.
   */
  find(query?: Query<T>, options?: NoOptions): Entry<T>[] {
    refuseOptions(options);
    return this.#scanAndPlanSearch(checkQuery(query === undefined ? NO_OPTIONS : query))
      .find()
      .map((document) => this.#readEntry(document));
  }

  /** Like `find`, in steps. Waits until the indexes are complete, where `find` would refuse the query. */
  findInSteps(query?: Query<T>, follower?: Follower): Batches<Entry<T>> {
    return this.#findAndTrack(() => checkQuery(query ?? NO_OPTIONS), follower);
  }

  /**
   * The document with these values in a unique index, or undefined: `findUnique({ email })`. Of duplicates, the one
   * with the smallest id. Errors: BAD_ARGUMENT; MISSING_INDEX if the policy has no such index, and as in `find`.
   */
  findUnique(values: UniqueValues<T>, options?: NoOptions): Entry<T> | undefined {
    refuseOptions(options);
    const [document] = this.#scanAndPlanSearch(this.#checkUniqueQuery({ where: values })).find();
    return document === undefined ? undefined : this.#readEntry(document);
  }

  /** Like `findUnique`, in steps. @param query has the values in `where` */
  *findUniqueInSteps(query: object, follower?: Follower): Steps<Entry<T> | undefined> {
    return (yield* listInSteps(this.#findAndTrack(() => this.#checkUniqueQuery(query), follower)))[0];
  }

  #checkUniqueQuery(query: object): CheckedQuery {
    this.#access.guard.checkReadable();
    return checkUniqueQuery(this.name, this.#catalog.policyOf(this.name), query);
  }

  /**
   * Returns steps to run before a write, which bring the unique indexes up to date. Without them, the write does that
   * work itself, and blocks the process meanwhile. Returns undefined if the indexes are ready, or if a transaction is
   * open, which cannot pause.
   */
  prepareWriteInSteps(): Steps<void> | undefined {
    const mustWait = this.#catalog.hasWorkForUnique(this.name) && !this.#access.guard.isInTransaction;
    return mustWait ? this.#catalog.prepareUnique(this.name) : undefined;
  }

  /** Runs a query. For a live query, also records the found documents in its follower. */
  #findAndTrack(check: () => CheckedQuery, follower: Follower | undefined): Batches<Entry<T>> {
    if (follower === undefined) return this.#readResultBatches(check);
    return follower.track((found) => this.#readResultBatches(check, found));
  }

  /**
   * Yields the result of a query in batches. A batch ends after a limited number of documents or fields; large values
   * count as additional fields, through the running total `documents.workUnits`.
   * @param check validates and returns the query; called in the first step
   * @param tracked an output: the cells of the found documents are appended to it
   */
  *#readResultBatches(check: () => CheckedQuery, tracked?: number[]): Batches<Entry<T>> {
    const checked = check();
    const { documents } = this.#catalog;
    const search = (rest: CheckedQuery): Steps<Item[]> =>
      this.#searchWhenIndexed(() => this.#planSearch(rest).findItemsInSteps());
    let batch: Entry<T>[] = [];
    let fields = 0;
    let workAtLastPause = documents.workUnits;
    for (const document of resultInSteps(documents, this.#prefix, checked, search, tracked)) {
      // A number is the cell of a document. Anything else is a pause of the search, which is passed on to the caller.
      if (typeof document === 'number') {
        const entry = isWide(this.#access, document)
          ? yield* this.#readWideEntry(document)
          : this.#readEntry(document, 'for a client');
        batch.push(entry);
        fields += namesOf(entry.doc).length;
        const extraWork = documents.workUnits - workAtLastPause;
        const hasRoom = batch.length < ITEMS_PER_STEP && fields + extraWork < FIELDS_PER_STEP;
        if (hasRoom) continue;
        yield batch;
        batch = [];
        fields = 0;
      } else yield document;
      workAtLastPause = documents.workUnits;
    }
    yield batch;
  }

  /** Like `count`, in steps. Waits for indexes as `findInSteps` does. */
  countInSteps(query?: Query<T>, follower?: Follower): Steps<number> {
    const all = checkCountQuery(query ?? NO_OPTIONS);
    return follower === undefined ? this.#countWhenIndexed(all) : this.#countAndTrack(all, follower);
  }

  #countWhenIndexed(query: CheckedQuery): Steps<number> {
    return this.#searchWhenIndexed(() => this.#planSearch(query).countInSteps());
  }

  /**
   * Counts for a live query. To notice that a document leaves the result, the follower must know the matching
   * documents, so they are searched and not just counted. If more than MAX_TRACKED_BY_COUNT match, the follower instead
   * reacts to every change of the collection (`followsAll`), and a plain count is enough.
   */
  *#countAndTrack(query: CheckedQuery, follower: Follower): Steps<number> {
    const plan = (): Search => this.#planSearch(query);
    const unfindable = yield* this.#searchWhenIndexed(function* (): Steps<number | undefined> {
      const planned = plan();
      // Every result has more than -1 documents, so the follower reacts to every change.
      return planned.isOnlyCountable ? yield* follower.track(() => planned.countInSteps(), -1) : undefined;
    });
    if (unfindable !== undefined) return unfindable;
    // A follower that follows all changes may have a large result. Count first, to avoid a useless search.
    if (follower.followsAll()) {
      const count = yield* this.#countWhenIndexed(query);
      if (count > MAX_TRACKED_BY_COUNT) return count;
    }
    const search = this.#searchWhenIndexed(() =>
      this.#planSearch({ ...query, limit: MAX_TRACKED_BY_COUNT + 1 }).findInSteps(),
    );
    const length = yield* follower.track(function* (found): Steps<number> {
      found.push(...(yield* search));
      return found.length;
    }, MAX_TRACKED_BY_COUNT);
    return length > MAX_TRACKED_BY_COUNT ? yield* this.#countWhenIndexed(query) : length;
  }

  /**
   * Runs a search once the catalog is up to date. If the search fails with MISSING_INDEX while an index is being built,
   * waits for the index and retries once.
   */
  *#searchWhenIndexed<R>(search: () => Steps<R>): Steps<R> {
    const catalog = this.#catalog;
    yield* catalog.catchUp(this.name);
    // Note this before the search, because the missing index may be complete by the time the search fails.
    const wasBuilding = catalog.isBuildingIndexOf(this.name);
    try {
      return yield* search();
    } catch (error) {
      const lacksIndex = error instanceof MerganserError && error.code === 'MISSING_INDEX';
      if (!lacksIndex || !(wasBuilding || catalog.isBuildingIndexOf(this.name))) throw error;
    }
    while (catalog.isBuildingIndexOf(this.name)) yield LATER;
    yield* catalog.catchUp(this.name);
    return yield* search();
  }

  /**
   * Hands out the first document that fulfils all conditions, to exactly one caller in all regions. It is deleted, or
   * changed as `set` says. Returns undefined if there is none.
   *
   * Errors: those of `find` and `update`; INSUFFICIENT_RIGHTS if another node must first hand a document over. The
   * handover has then been requested, so retry, or use `node.acquire`. That method also keeps the order: it waits for
   * an earlier document at another node instead of taking a later one here.
   */
  take(query?: Query<T>, options: TakeOptions<T> = NO_OPTIONS): Entry<T> | undefined {
    // `waiters.current` is set if this call is an attempt of `node.acquire`.
    const taking = this.#checkTake(query, options, this.#catalog.homes.waiters.current);
    this.#catalog.listNowIfSmall(this.name);
    const candidates = candidatesInSteps(this.#access, taking, (limit) =>
      this.#catalog.search(this.name, { ...taking.query, limit }).find(),
    );
    return this.#takeFirst(taking, options, finish(candidates), 'decoded');
  }

  /**
   * Like `take`, but searches in steps, and large values stay encoded. The last step calls `complete` with a function
   * that takes the document, so that the caller can record the result in the same transaction.
   */
  *takeInSteps<R>(
    query: Query<T>,
    options: TakeOptions<T>,
    complete: (take: () => Entry<T> | undefined) => R,
    waiter?: Waiter,
  ): Steps<R> {
    const taking = { ...this.#checkTake(query, options, waiter), isClient: true };
    if (options.set !== undefined) yield* this.prepareWriteInSteps() ?? [];
    const candidates = yield* candidatesInSteps(this.#access, taking, (limit) =>
      this.#searchWhenIndexed(() => this.#planSearch({ ...taking.query, limit }).findInSteps()),
    );
    return complete(() => this.#takeFirst(taking, options, candidates, 'for a client'));
  }

  /** Errors: BAD_ARGUMENT, BAD_VALUE. */
  #checkTake(query: Query<T> | undefined, options: TakeOptions<T>, waiter: Waiter | undefined): TakeCall {
    const { set, atLeastOnce = false } = checkKnown(options, TAKE_OPTIONS);
    const checked = checkQuery(query ?? NO_OPTIONS);
    if (typeof atLeastOnce !== 'boolean') throw wrongArgument('atLeastOnce must be true or false', atLeastOnce);
    if (checked.limit !== Number.POSITIVE_INFINITY)
      throw new MerganserError('BAD_ARGUMENT', 'take returns one document and has no limit');
    if (set !== undefined) checkValues(checkChanges(WrittenFields.of(checkDocument(set))));
    else if ('set' in options)
      throw wrongArgument('set must have fields; to delete the document, omit the option', set);
    return { collection: this.name, query: checked, atLeastOnce, waiter };
  }

  /** Takes the first candidate that this node may hand out: deletes it, or applies `set`. Errors: as `take`. */
  #takeFirst(taking: TakeCall, { set }: TakeOptions<T>, candidates: number[], form: Form): Entry<T> | undefined {
    this.#access.guard.checkWritable();
    const document = chooseToTake(this.#access, taking, candidates);
    if (document === NO_CELL) return undefined;
    const keepsOtherFields = true;
    const changes = set && WrittenFields.of(set);
    if (taking.isClient === true && changes !== undefined)
      checkWriteSize(this.#access, document, changes, keepsOtherFields);
    return this.#access.guard.atomically(() => {
      const key = this.#catalog.documents.keyOf(document);
      const id = key.slice(this.#prefix.length);
      this.#catalog.homes.noteTaken(key);
      if (changes === undefined) {
        const entry = this.#readEntry(document, form);
        this.delete(id);
        return entry;
      }
      this.#update(this.#keyOf(id), changes, NO_OPTIONS, 'take');
      if (this.#catalog.documents.matches(document, taking.query.filters))
        throw new MerganserError(
          'BAD_ARGUMENT',
          'the document still fulfils the query after the change, so another caller would get it as well; set a field that the query names',
        );
      return this.#readEntry(document, form);
    });
  }

  /** Number of documents that fulfil all conditions. Errors: those of `find`. */
  count(query?: Query<T>, options?: NoOptions): number {
    refuseOptions(options);
    return this.#scanAndPlanSearch(checkCountQuery(query)).count();
  }

  /** The count and the sum of the documents that fulfil all conditions, and their largest groups. Errors: BAD_ARGUMENT. */
  totals<Name extends string = never>(
    query: Query<T> | undefined,
    options: QueryTableOptions<Name>,
  ): TotalsHandle<GroupKey, TotalsTable<Name>>;
  totals(query?: Query<T>, options?: QueryTotalsOptions): TotalsHandle;
  totals(query?: Query<T>, options: object = NO_OPTIONS): unknown {
    return new TotalsHandle(this.#access, { name: this.name, query, options });
  }

  /**
   * The ids that begin with `prefix`, in the order of their bytes. To read the next page, pass the last id as `after`.
   * Documents that are created or deleted meanwhile move no others to another page. Errors: BAD_ARGUMENT.
   */
  keys(prefix = '', options: CollectionKeysOptions = NO_OPTIONS): string[] {
    this.#access.guard.checkReadable();
    this.#access.replica.finishMerging();
    return finish(this.keysInSteps(prefix, options));
  }

  /** Like `keys`, in steps. */
  *keysInSteps(prefix = '', options: CollectionKeysOptions = NO_OPTIONS): Steps<string[]> {
    const { replica } = this.#access;
    // Wait until a large frame from a peer is completely merged.
    while (replica.overlay !== undefined) yield LATER;
    const { documents } = this.#catalog;
    const isDocument = (cell: number): boolean => replica.cells.tag(cell) === map.tag && documents.isShown(cell);
    const pages = (keyPrefix: string, after: string, limit: number): Steps<string[]> =>
      replica.keyOrder.page(keyPrefix, after, limit, isDocument);
    // `pages` already returns only documents, so the filter of `listIds` accepts every key.
    return yield* listIds(pages, () => true, this.#prefix, prefix, options);
  }

  /** How `find` would answer a query: the index that it uses, and how many documents it reads in vain. */
  explain(query: Query<T>, options?: NoOptions): Explanation {
    refuseOptions(options);
    return this.#scanAndPlanSearch(checkQuery({ ...checkOptions(query), scan: true })).explain();
  }

  /** Like `explain`, in steps. Waits for new indexes, because later queries will use them. */
  *explainInSteps(query: Query<T>): Steps<Explanation> {
    const checked = { ...checkQuery(query), mayScan: true };
    while (this.#catalog.isBuildingIndexOf(this.name)) yield LATER;
    yield* this.#catalog.catchUp(this.name);
    return yield* this.#planSearch(checked).explainInSteps();
  }

  /**
   * Starts a live query. `changed` first receives the present result, after this turn of the event loop. After each
   * later turn that changes the result, it receives the documents that entered, changed or left; those that left have
   * no `doc`. Returns a function that ends the query. If a transaction is open, the query starts when the transaction
   * has ended. Errors: those of `find`.
   */
  watch(query: Query<T>, changed: (changes: readonly Change<T>[]) => void, options?: NoOptions): () => void {
    refuseOptions(options);
    checkFunction('a watcher', changed);
    this.#access.guard.checkReadable();
    this.#catalog.listNowIfSmall(this.name);
    return this.#catalog.watch(this.name, checkQuery(query), (changes) => changed(changes as readonly Change<T>[]));
  }

  /**
   * Calls `changed` when the result of a query may differ from that of the last read. The caller passes the returned
   * follower to each `findInSteps` or `countInSteps` of this query. Errors: BAD_ARGUMENT, TOO_MANY_SUBSCRIPTIONS.
   */
  follow(query: Query<T>, changed: () => void): Follower {
    checkFunction('a watcher', changed);
    this.#access.guard.checkReadable();
    return this.#catalog.follow(this.name, checkQuery(query), changed);
  }

  /**
   * @internal The changes of a follower's result: each id with its entry, or with undefined if the document is not in
   * the result. Undefined if the query must be rerun.
   */
  changesOf(follower: Follower): (readonly [id: string, entry: Entry<T> | undefined])[] | undefined {
    const changes = follower.takeChanges();
    const needsRead = ([, document]: readonly [string, number]): boolean =>
      document !== NO_CELL && isWide(this.#access, document);
    if (changes === undefined || this.#access.replica.overlay !== undefined || changes.some(needsRead))
      return undefined;
    return changes.map(([key, document]) => [
      key.slice(this.#prefix.length),
      document === NO_CELL ? undefined : this.#readEntry(document, 'for a client'),
    ]);
  }

  #readEntry(document: number, form?: Form): Entry<T> {
    return this.#catalog.documents.readEntry(document, this.#prefix, form) as Entry<T>;
  }

  *#readWideEntry(document: number): Steps<Entry<T>> {
    const key = this.#catalog.documents.keyOf(document);
    return { id: key.slice(this.#prefix.length), doc: (yield* readWide(this.#access, key)) as T };
  }

  /**
   * For synchronous callers, which cannot wait until the catalog's background scan has found the collection's
   * documents. `listNowIfSmall` does that scan at once, unless the collection is large.
   */
  #scanAndPlanSearch(query: CheckedQuery): Search {
    this.#catalog.listNowIfSmall(this.name);
    return this.#planSearch(query);
  }

  /** Creates a search over the present indexes. The caller runs it with `find`, `count` or `explain`. */
  #planSearch(query: CheckedQuery): Search {
    this.#access.guard.checkReadable();
    return this.#catalog.search(this.name, query);
  }
}
