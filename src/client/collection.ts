/**
 * Collections from the client's point of view: the methods of the store's collections, with promises. A document is a
 * map, so reading one is a read of that map. Queries are answered by the node.
 *
 * A *policy* defines the indexes, the expiry and the backing store of a collection. If the application opens a
 * collection with a policy, the client *declares* it to the node, in a write that precedes the collection's other
 * calls. If the node refuses the declaration, for example because it conflicts with the stored policy, they fail too.
 *
 * A `Calls` object sends reads, writes and subscriptions for one *target*: a key, or the whole store. An operation has
 * a code (`Op`) and an *operand*, its arguments.
 */
import { checkFunction, checkOptions, isPlainObject, withoutUndefined, wrongArgument } from '../base/argument.js';
import { checkCollectionName, documentKey, documentPrefix } from '../base/collection-name.js';
import { checkElement } from '../base/element.js';
import type { EncodedValue } from '../base/encoded-value.js';
import { MerganserError } from '../base/error.js';
import { isFarAhead, toTimestamp } from '../base/hlc.js';
import { checkKnown } from '../base/known-options.js';
import { withoutInfiniteLimit } from '../base/query-options.js';
import { listChanges } from './list-changes.js';
import { deepCopy } from './same.js';
import { toOperand } from '../base/value.js';
import { NO_PARTS } from '../crdt/bounded/escrow-parts.js';
import type { FieldValue } from '../store/data-types/handles/map.js';
import type {
  AnyDocument,
  Change,
  CollectionOptions,
  Entry,
  TakeOptions,
} from '../store/features/collections/collection.js';
import type { CollectionKeysOptions } from '../store/features/collections/ids.js';
import { idInParts, newIdOf } from '../store/features/collections/key-parts.js';
import type { CollectionPolicy, StoredPolicy } from '../store/features/collections/policy.js';
import type { Query } from '../store/features/collections/query.js';
import { checkSchema, type StandardSchema, validate, validateChanges } from '../store/features/collections/schema.js';
import type { Explanation } from '../store/features/collections/search.js';
import type { UniqueValues } from '../store/features/collections/unique.js';
import { Op } from '../protocol/methods.js';
import { toSentQuery, toSentSelection } from '../protocol/query-codec.js';
import type { RightsOptions } from './bounded-handle.js';
import { DEFAULT_RIGHTS_MS, retryWhileRightsLack } from './with-rights.js';
import {
  type CallOptions,
  checkCallOptions,
  checkWriteOptions,
  KEY_WRITE_OPTIONS,
  type WithId,
  type KeyWriteOptions,
  type SubscribeOptions,
  WRITE_OPTIONS,
  type WriteOptions,
} from './call-options.js';
import { Calls, throwWithNewStack, withCallerErrors, whetherExisted, type Unsubscribe } from './calls.js';
import { randomId } from './connect-options.js';
import { sortByName } from './handles.js';
import { anyTypeTarget, newTarget, STORE_TARGET, type Target } from './target.js';
import { refuseSecondOptions } from './second-options.js';
import { type TotalsHandle, totalsOf } from './totals.js';
import { addWithId, type WriteOutcome } from '../base/write-id.js';
import type {
  GroupKey,
  QueryTableOptions,
  QueryTotalsOptions,
  TotalsTable,
} from '../store/features/totals/totals-request.js';

/** Options of `take`. */
export interface TakeCallOptions<T> extends TakeOptions<T>, WriteOptions, Pick<RightsOptions, 'timeoutMs'> {}

const POLICY_OPTIONS = { indexes: true, unique: true, local: true, ttl: true, backing: true };
const TAKE_OPTIONS = { ...WRITE_OPTIONS, timeoutMs: true, set: true, atLeastOnce: true } as const;
/** The length of the random part of a new id: 16 hexadecimal digits, or 64 bits. */
const RANDOM_CHARACTERS = 16;

/** The timestamp of the last id that `add` has created. It keeps ids ascending, even within one millisecond. */
let lastTimestamp = 0;

/** Leaves invalid options as they are, for their error. */
function withLongTimeout(options: CallOptions = {}): CallOptions {
  return isPlainObject(options) && options.timeout === undefined ? { ...options, timeout: 3_600_000 } : options;
}

/** The write methods of a collection. They form a class of their own, because a transaction offers only these. */
export class CollectionWrites<T extends object> {
  readonly name: string;
  protected readonly calls: Calls;
  /**
   * The promise of the write that declares the policy. `Collection` sets it, and `dependentCalls` attaches it to later
   * calls. Undefined without a policy, and after `configure`.
   */
  protected declaration: Promise<void> | undefined;

  /** Errors: BAD_KEY. @param calls sends operations on the store as a whole, not on one key */
  constructor(calls: Calls, name: string) {
    this.calls = calls;
    this.name = checkCollectionName(name);
  }

  /** With an id, it counts once. */
  set(id: string, doc: T, options: WithId<KeyWriteOptions>): Promise<WriteOutcome>;
  /**
   * Creates or replaces a document. Fields that already have the given value are not written, so concurrent changes of
   * them in other regions are kept. The document expires as the options or the policy of the collection say.
   */
  set(id: string, doc: T, options?: KeyWriteOptions): Promise<void>;
  set(id: string, doc: T, options?: KeyWriteOptions): Promise<unknown> {
    return this.promised(() => this.write(Op.store.setDocument, id, options, definedFields(doc)));
  }

  /**
   * Changes some fields of a document, and removes those that are undefined. Resolves with false if there is no such
   * document; then nothing is written.
   */
  update(id: string, changes: Partial<T>, options?: KeyWriteOptions): Promise<boolean> {
    return this.promised(() =>
      whetherExisted(this.write(Op.store.updateDocument, id, options, setAndRemoved(changes))),
    );
  }

  /**
   * Deletes a document. Concurrent changes of its fields in other regions survive. Resolves with whether the document
   * existed.
   */
  delete(id: string, options?: WriteOptions): Promise<boolean> {
    return this.promised(() => whetherExisted(this.document(id).send(Op.store.delete, checkWriteOptions(options))));
  }

  /** Runs the body of a write method, and turns a thrown error into a rejection. */
  protected promised<R>(call: () => Promise<R>): Promise<R> {
    return this.calls.promisedWrite(call);
  }

  /** The key under which a document is stored. Errors: BAD_KEY. */
  protected keyOf(id: string): string {
    return documentKey(documentPrefix(this.name), id);
  }

  /**
   * Sends a write to a document. Invalid arguments throw, and the public method's `promised` turns that into a
   * rejection. Calling `promised` here would add a frame, and push the application's line out of the stack trace.
   */
  protected write(code: number, id: string, options: KeyWriteOptions | undefined, operand: object): Promise<void> {
    return this.document(id).send(code, checkWriteOptions(options, KEY_WRITE_OPTIONS), operand);
  }

  /** The calls for writing to a document. Errors: BAD_KEY. */
  protected document(id: string): Calls {
    return this.dependentCalls(anyTypeTarget(this.keyOf(id)));
  }

  /**
   * Returns a `Calls` whose writes and subscriptions fail if the node refuses the policy.
   * @param target is modified, so it must not be shared
   */
  protected dependentCalls(target: Target): Calls {
    target.declaration = this.declaration;
    return this.calls.on(target);
  }
}

/** Use `database.collection(name)`. `Input` is a document before the schema has added defaults and converted it. */
export class Collection<T extends object = AnyDocument, Input = never> extends CollectionWrites<T> {
  readonly #schema: StandardSchema<T> | undefined;
  /** The policy (indexes, expiry, backing store) in the options, as an operand; undefined if they contain none. */
  readonly #policy: unknown;
  /**
   * The write that declares the policy. `#declareOnce` stores its promise in two fields with different lifetimes:
   *
   *   `#sentPolicy`   prevents a second declaration; reset by a refusal, so that the next call retries
   *   `declaration`   makes other calls fail with the declaration; reset by `configure`
   */
  #sentPolicy: Promise<void> | undefined;

  /** Errors: BAD_KEY, BAD_ARGUMENT. */
  constructor(calls: Calls, name: string, options: CollectionOptions<T, Input>) {
    super(calls, name);
    const { schema, ...policy } = checkKnown(options, { ...POLICY_OPTIONS, schema: true });
    this.#schema = schema === undefined ? undefined : checkSchema(schema);
    if (Object.values(policy).every((value) => value === undefined)) return;
    const replaces = false;
    this.#policy = this.#encodePolicy(policy, replaces);
    void this.#declareOnce();
  }

  /** The document; undefined if there is none. */
  async get(id: string, options?: CallOptions): Promise<Readonly<T> | undefined> {
    return documentOf(await this.#withPolicy(() => this.#mapCalls(id).read<Fields>(Op.map.entries, options)));
  }

  override set(id: string, doc: T | Input, options: WithId<KeyWriteOptions>): Promise<WriteOutcome>;
  override set(id: string, doc: T | Input, options?: KeyWriteOptions): Promise<void>;
  override set(id: string, doc: T | Input, options?: KeyWriteOptions): Promise<unknown> {
    const schema = this.#schema;
    return this.promised(() => {
      const valid = schema === undefined ? doc : validate(schema, this.keyOf(id), doc);
      return this.write(Op.store.setDocument, id, options, definedFields(valid));
    });
  }

  override update(id: string, changes: Partial<T>, options?: KeyWriteOptions): Promise<boolean> {
    const schema = this.#schema;
    if (schema === undefined) return super.update(id, changes, options);
    const update = async (): Promise<boolean> => {
      const checked = checkWriteOptions(options, KEY_WRITE_OPTIONS);
      const given = copyOf(changes);
      // Read the document first, because a schema can validate only a whole document.
      const document = await this.get(id, { timeout: checked?.timeout, signal: checked?.signal });
      if (document === undefined) return false;
      return super.update(id, validateChanges(schema, this.keyOf(id), document, given), checked);
    };
    const write = (): Promise<boolean> => this.calls.delayClose(update());
    return this.promised(() => Calls.transaction?.runAlone(this.document(id), write) ?? write());
  }

  /** Like `set`, under a new id, with which the promise resolves. Ids ascend with the time of their writers' clocks. */
  add(doc: T | Input, options?: KeyWriteOptions): Promise<string> {
    const add = (): Promise<string> => this.#add(doc, options);
    // The id of a transaction may refer to its outer keys, so with a new key it would not find its duplicates.
    return Calls.transaction?.options.id === undefined
      ? this.calls.promisedWrite(add)
      : Calls.transaction.runAlone(this.calls.on(anyTypeTarget(this.name)), add);
  }

  async #add(doc: T | Input, options: KeyWriteOptions | undefined): Promise<string> {
    // If the clock was far ahead and has been corrected, stop creating ids in the future.
    if (isFarAhead(lastTimestamp, toTimestamp(Date.now()))) lastTimestamp = 0;
    lastTimestamp = Math.max(lastTimestamp + 1, toTimestamp(Date.now()));
    let id = newIdOf(lastTimestamp, randomId().slice(0, RANDOM_CHARACTERS));
    // Extend the id so that it hashes to a partition of the connected node. That node can then serve `take` for the
    // document without contacting other nodes.
    id = idInParts(documentPrefix(this.name), id, this.calls.sink.partsForNewIds ?? NO_PARTS);
    if (withCallerErrors(() => options?.id) !== undefined) throw addWithId();
    await this.set(id, doc, options);
    return id;
  }

  /** The documents that fulfil all conditions: `find({ state: 'queued', order: 'at', limit: 10 })`. */
  find(query?: Query<T>, options?: CallOptions): Promise<Entry<T>[]> {
    return this.#read(Op.store.find, () => ({ query: toSentQuery(query) }), options);
  }

  /**
   * The document with these values in a unique index, or undefined: `findUnique({ email })`. If there are duplicates,
   * returns the document with the smallest id.
   */
  findUnique(values: UniqueValues<T>, options?: CallOptions): Promise<Entry<T> | undefined> {
    return this.#read(Op.store.findUnique, () => ({ query: toSentQuery({ where: values }) }), options);
  }

  /**
   * Hands out the first document that fulfils all conditions, to exactly one caller in all regions. It is deleted, or
   * changed as `set` says. Resolves with undefined if there is none. Only one node at a time may hand out a
   * document. If that is another node, it must first pass this right to the connected node. The call then retries for
   * at most `timeoutMs`, 2,000 by default, and then rejects with INSUFFICIENT_RIGHTS.
   */
  take(query?: Query<T>, options?: TakeCallOptions<T>): Promise<Entry<T> | undefined> {
    return this.promised(() => {
      const {
        set,
        atLeastOnce,
        timeoutMs = DEFAULT_RIGHTS_MS,
        ...writeOptions
      } = checkWriteOptions(options, TAKE_OPTIONS) ?? {};
      // Test for the property, not its value. `set: undefined` is probably a mistake and must not delete the document,
      // so it is passed to `setAndRemoved`, which throws.
      const keepsDocument = 'set' in (options ?? {});
      /** Sends the `take`, and retries it while it fails with INSUFFICIENT_RIGHTS, for up to `timeoutMs`. */
      const sendWithRetries = (conditions?: Query<T>, changes?: Partial<T>): Promise<Entry<T> | undefined> => {
        const fields = keepsDocument ? setAndRemoved(changes as object) : {};
        // `waiter` is [id, timeout]. The node recognises retries by the id, and the timeout limits how long it insists
        // on the first match. `>>> 0` makes even an invalid timeout encodable; `retryWhileRightsLack` refuses it below.
        const waiter = [Math.random(), timeoutMs >>> 0];
        // Encode the operand only once, because the caller may change its objects between two attempts.
        const operand = toOperand(
          withoutUndefined({ name: this.name, query: toSentQuery(conditions), atLeastOnce, waiter, ...fields }),
        );
        const calls = this.dependentCalls(anyTypeTarget(this.name));
        const taken = retryWhileRightsLack(calls, { timeoutMs }, [], () =>
          calls.send<Entry<T> | undefined>(Op.store.take, writeOptions, operand),
        );
        if (timeoutMs === 0) return taken;
        // The retries may all have failed because the node insisted on the first match, to keep the query's order.
        // So try once more with a waiter timeout of 0, which accepts any matching document that is available.
        return taken.catch((error: unknown) => {
          if (!(error instanceof MerganserError) || error.code !== 'INSUFFICIENT_RIGHTS') throw error;
          const withoutWaiting = { ...((operand as EncodedValue).decode() as object), waiter: [waiter[0], 0] };
          return calls.send(Op.store.take, writeOptions, toOperand(withoutWaiting));
        });
      };
      const schema = this.#schema;
      if (schema === undefined || set === undefined) return sendWithRetries(query, set);
      const [conditions, given] = [copyOf(query ?? {}) as Query<T>, copyOf(set)];
      // A schema can validate only a whole document, so check the changes against the first match. Tolerate
      // existing faults in its other fields, so that an invalid document does not block a queue.
      return this.find({ ...conditions, limit: 1 }, { timeout: options?.timeout, signal: options?.signal }).then(
        ([first]) =>
          first &&
          sendWithRetries(
            conditions,
            validateChanges(schema, this.keyOf(first.id), first.doc, given, /* mayStayInvalid */ true),
          ),
      );
    });
  }

  /** Number of documents that fulfil all conditions. */
  count(query?: Query<T>, options?: CallOptions): Promise<number> {
    return this.#read(Op.store.count, () => ({ query: toSentQuery(query) }), options);
  }

  /** The count and the sum of the documents that fulfil all conditions, and their largest groups. Errors: BAD_ARGUMENT. */
  totals<Name extends string = never>(
    query: Query<T> | undefined,
    options: QueryTableOptions<Name>,
  ): TotalsHandle<GroupKey, TotalsTable<Name>>;
  totals(query?: Query<T>, options?: QueryTotalsOptions): TotalsHandle;
  totals(query?: Query<T>, options?: object): unknown {
    return totalsOf(this.calls, { name: this.name, query: toSentQuery(query) }, options);
  }

  /** The ids that begin with `prefix`, in order. `page` selects a part of them, as in the store's collections. */
  keys(prefix?: string, page?: CollectionKeysOptions, options?: CallOptions): Promise<string[]> {
    // Apply the defaults here, because default parameters would change the arity that `refuseSecondOptions` relies on.
    const [start = '', range = {}] = [prefix, page];
    return this.#read(
      Op.store.ids,
      () => ({ prefix: start, options: withoutInfiniteLimit(definedFields(range)) }),
      options,
    );
  }

  /** How the node answers a query: the index that it uses, and how many documents it reads that do not match. */
  explain(query: Query<T>, options?: CallOptions): Promise<Explanation> {
    return this.#read(Op.store.explain, () => ({ query: toSentQuery(query) }), options);
  }

  /**
   * Writes a document to the backing store now, or deletes it there. Without an id, it does so for all documents, and
   * the default timeout is an hour.
   */
  save(id?: string, options?: CallOptions): Promise<void> {
    return this.#read(
      Op.store.backing,
      () => withoutUndefined({ method: 'save', id }),
      id === undefined ? withLongTimeout(options) : options,
    );
  }

  /** Loads a document from the backing store, unless the document has an unsaved change. Resolves with the document. */
  fresh(id: string, options?: CallOptions): Promise<Readonly<T> | undefined> {
    return this.#read(Op.store.backing, () => ({ method: 'fresh', id }), options);
  }

  /**
   * Loads all documents of the backing store, each as `fresh` does. Resolves with their number. The default
   * timeout is an hour.
   */
  load(options?: CallOptions): Promise<number> {
    return this.#read(Op.store.backing, () => ({ method: 'load' }), withLongTimeout(options));
  }

  /** The indexes, the expiry and the backing store of the collection, in all regions. */
  policy(options?: CallOptions): Promise<StoredPolicy> {
    return this.#read(Op.store.policy, () => ({}), options);
  }

  /** Replaces the policy in all regions. The collection stays usable meanwhile. */
  configure(policy: CollectionPolicy, options?: WriteOptions): Promise<void> {
    const replaces = true;
    return this.promised(() => {
      const checked = checkWriteOptions(options);
      const operand = this.#encodePolicy(policy, replaces);
      // Later writes depend on the new policy only, so a refusal of the earlier declaration must not fail them.
      this.declaration = undefined;
      return this.calls.delayClose(this.calls.send(Op.store.declareCollection, checked, operand));
    });
  }

  /**
   * Calls `changed` with the result of a query, and after each change with the documents that entered, changed or left.
   * Documents that left have no `doc`. After a reconnect, also to another region, `changed` receives the differences.
   */
  watch(query: Query<T>, changed: (changes: readonly Change<T>[]) => void, options?: SubscribeOptions): Unsubscribe {
    if (typeof query === 'function')
      throw new MerganserError(
        'BAD_ARGUMENT',
        'the query comes first: call watch(query, listener), with {} for all documents',
      );
    checkFunction('a watcher', changed);
    let before: readonly Entry<T>[] | undefined;
    return this.#follow(query, options, (entries) => {
      const { removed, present } = listChanges(before ?? [], entries, ({ id }) => id);
      const isFirst = before === undefined;
      before = entries;
      if (isFirst || removed.length + present.length > 0)
        changed([...removed.map(({ id }) => ({ id, doc: undefined })), ...present.map(({ item }) => deepCopy(item))]);
    });
  }

  /** Delivers the whole result of a query, in its order, now and after every change. */
  subscribe(listener: (entries: Entry<T>[]) => void, query?: Query<T>, options?: SubscribeOptions): Unsubscribe {
    if (typeof query === 'function')
      throw new MerganserError(
        'BAD_ARGUMENT',
        'the listener comes first: call subscribe(listener, query), or watch(query, listener) for the changes',
      );
    checkFunction('the listener', listener);
    return this.#follow(query, options, (entries) => listener(deepCopy(entries)));
  }

  #follow(
    query: Query<T> | undefined,
    options: SubscribeOptions | undefined,
    received: (entries: Entry<T>[]) => void,
  ): Unsubscribe {
    return withCallerErrors(() => {
      const operand = { name: this.name, query: toSentQuery(query) };
      void this.#declareOnce();
      return this.dependentCalls(anyTypeTarget(STORE_TARGET.key)).follow(Op.store.find, received, options, [operand]);
    });
  }

  /** Delivers a document now and after every change; undefined if there is none. */
  subscribeDocument(
    listener: (doc: Readonly<T> | undefined) => void,
    id: string,
    options?: SubscribeOptions,
  ): Unsubscribe {
    checkFunction('the listener', listener);
    const received = (fields: Fields): void => listener(documentOf(fields));
    void this.#declareOnce();
    return withCallerErrors(() => this.#mapCalls(id).subscribe(Op.map.entries, received, options));
  }

  /** The calls for reading a document as a map. */
  #mapCalls(id: string): Calls {
    return this.dependentCalls(newTarget('map', this.keyOf(id)));
  }

  /**
   * Declares the policy before each write, if necessary. Unlike `#withPolicy`, this ignores the outcome of the
   * declaration, so that a write never rejects after it was executed. If the node has refused the policy, it refuses
   * the write as well.
   */
  protected override promised<R>(call: () => Promise<R>): Promise<R> {
    void this.#declareOnce();
    return super.promised(call);
  }

  /** Runs a read, which rejects if the node refuses the policy. */
  #withPolicy<R>(read: () => Promise<R>): Promise<R> {
    if (this.#policy === undefined) return this.calls.promised(read);
    return Promise.all([this.#declareOnce(), this.calls.promised(read)]).then(([, value]) => value, throwWithNewStack);
  }

  /**
   * Sends the declaration, unless it has succeeded or is in flight. Returns its promise; undefined without a policy.
   *
   * The declaration has no timeout, because a program may open its collections while all nodes are unreachable. It uses
   * `durable: 0`, because reads await it: waiting for another region could delay them beyond their own timeouts.
   */
  #declareOnce(): Promise<void> | undefined {
    if (this.#policy !== undefined && this.#sentPolicy === undefined) {
      this.#sentPolicy = this.calls.write(Op.store.declareCollection, { timeout: Infinity, durable: 0 }, this.#policy);
      this.declaration = this.#sentPolicy;
      this.#sentPolicy.catch(() => (this.#sentPolicy = undefined));
    }
    return this.#sentPolicy;
  }

  /** Sends a read of this collection. `operand` is a function, so that errors in building it become rejections. */
  #read<R>(code: number, operand: () => object, options: CallOptions | undefined): Promise<R> {
    // `calls.read` checks the options too, but at that depth the stack trace would not reach the application's line.
    return this.#withPolicy(() =>
      this.calls.read(code, checkCallOptions(options), toOperand(toSentSelection({ ...operand(), name: this.name }))),
    );
  }

  /** @param replaces whether the policy replaces the stored one, as in `configure`, instead of being declared */
  #encodePolicy(policy: CollectionPolicy, replaces: boolean): unknown {
    const { ttl, ...rest } = checkKnown(policy, POLICY_OPTIONS);
    // Send an infinite `ttl` as null, because Infinity cannot be encoded.
    return toOperand(
      toSentSelection(withoutUndefined({ ...rest, ttl: ttl === Infinity ? null : ttl, name: this.name, replaces })),
    );
  }
}

// Make the methods refuse a second options object, as in `set(id, doc, { ttl }, { durable: 1 })`.
refuseSecondOptions(CollectionWrites);
refuseSecondOptions(Collection);

/** The names and values of a document's fields, which nodes list in no particular order. */
type Fields = [string, FieldValue][];

/** Builds a document from the fields of its map. A map without fields means that the document does not exist. */
function documentOf<T>(fields: Fields): Readonly<T> | undefined {
  if (fields.length === 0) return undefined;
  return Object.fromEntries(sortByName(fields)) as T;
}

/** Omits the fields that are undefined, as JSON does. Errors: BAD_ARGUMENT. */
function definedFields(fields: unknown): Readonly<Record<string, unknown>> {
  if (isPlainObject(fields)) return withoutUndefined(fields);
  throw wrongArgument('the fields must be a plain object', fields);
}

/** The fields to write, and the names of those to remove. Errors: BAD_ARGUMENT. */
function setAndRemoved(changes: object): { readonly set: object; readonly remove: readonly string[] } {
  const set = definedFields(changes);
  return { set, remove: Object.keys(changes).filter((field) => !Object.hasOwn(set, checkElement(field))) };
}

/** Copies an argument that is used after a read, because the caller may change it meanwhile. Errors: BAD_ARGUMENT. */
function copyOf<O extends object>(fields: O): O {
  return withCallerErrors(() => deepCopy(checkOptions(fields)));
}
