/**
 * Doc: text, maps and arrays with many concurrent editors, as a Yjs document in every region. The key's cell stores
 * only Yjs updates (crdt/doc/doc.ts). This handle keeps a Yjs document in memory (yjs/live-doc.ts), and loads the cell's
 * new updates into it before each read or write.
 *
 * In the terms of Yjs, a *client* is one editor, an *operation* one insertion, and an *update* an encoded batch of
 * operations and deletions. A *state vector* states how many operations of each client a document has.
 *
 * Updates flow in two directions:
 *
 *   cell → Yjs document            `#loadStoredUpdates`, for updates from other nodes and handles. The first load
 *                                  *builds* the document
 *   editor → Yjs document → cell   `transact`, `apply` and `applyInSteps`, which all end in `#storeInCell`
 *
 * A node serves requests with the methods named `…InSteps`. These are generators that pause at each `yield`, so that
 * other work can run; `yield LATER` waits for other work. The synchronous methods skip the pauses with `finish`.
 *
 * There are two size limits. MAX_DOC_BYTES limits the stored updates. `DocMemory.limit` limits the Yjs document in
 * memory, which can be many times larger; only `applyInSteps` enforces that limit.
 */
import { type NoOptions, refuseOptions } from '../../../base/known-options.js';
import * as Y from 'yjs';
import { checkFunction, wrongArgument } from '../../../base/argument.js';
import { isBytes } from '../../../base/byte-array.js';
import { MerganserError } from '../../../base/error.js';
import { MAX_DOC_BYTES } from '../../../base/limits.js';
import * as type from '../../../crdt/doc/doc.js';
import { checkStateVector, decodeUpdateInSteps } from '../../../crdt/doc/doc-checks.js';
import { encodeInSteps, encodeSince, encodeStateVector } from '../../../crdt/doc/doc-encoder.js';
import type { Reserve } from '../../../crdt/doc/doc-update.js';
import type { Access } from '../../writes/access.js';
import { finish, joinInSteps, LATER, type Steps } from '../../../base/steps.js';
import { NO_CELL } from '../../replica/cells/cells.js';
import { docToJsonInSteps } from '../yjs/doc-json.js';
import { type SortedUpdate, sortUpdate } from '../yjs/doc-sorted-update.js';
import { LiveDoc, type LocalChange } from '../yjs/live-doc.js';
import type { DocumentFunction, NewUpdate } from '../yjs/yjs-document.js';
import type { ExpiryOptions } from '../../../base/expiry-time.js';
import { Handle } from './handle.js';
import { DocBudgets } from '../yjs/doc-budgets.js';

/**
 * Before an insertion, the memory of the document is multiplied by this factor for the comparison with the limit. A
 * document takes more memory when it arrives as a single update, because the update also lists its deletions. Without
 * the margin, small edits could fill a document so far that another node would refuse it as a single update.
 */
const GROWTH_MARGIN = 1.125;
/**
 * The corresponding margin for deletions, in bytes per operation of the document. A deletion can enlarge a document,
 * because it splits operations. This margin is smaller than GROWTH_MARGIN, so that a document that is too full for
 * insertions still accepts some deletions.
 */
const DELETION_MARGIN_BYTES = 44;
/** The peak memory while Yjs decodes a value, as a multiple of the estimate for the decoded value. */
const DECODING_FACTOR = 1.5;

export class Doc extends Handle {
  /** The Yjs document in memory. */
  readonly #liveDoc: LiveDoc;

  constructor(access: Access, key: string) {
    super(access, key, type.doc.tag);
    this.#liveDoc = new LiveDoc(
      () => access.nextYjsClient(),
      // Throws if the node is running out of memory. The check exempts commands that report a small size, but hundreds
      // of small documents can grow at once. So report an infinite size, which forces the check.
      () => access.replica.host.memory.checkRoomForCommand(Number.POSITIVE_INFINITY),
      // Yjs decodes a single value, such as an embedded object, in one call that no memory check can interrupt. A value
      // from an import or from a larger node can exceed the limit for documents, so make room for it first.
      (partBytes) => {
        if (partBytes > access.replica.parts.of(DocBudgets).memory.limit)
          access.replica.host.memory.makeRoomFor(DECODING_FACTOR * partBytes);
      },
    );
  }

  /**
   * Changes the document: `doc.getText('body').insert(0, 'Hello')`. All changes of one call form one update. If
   * `change` throws, nothing changes. Errors: those of `change`; BAD_VALUE, TRANSACTION_ASYNC, VALUE_TOO_LARGE,
   * TYPE_CONFLICT.
   */
  transact<T>(change: DocumentFunction<T>, options?: ExpiryOptions): T {
    if (options !== undefined) {
      let result: T | undefined;
      // `expiring` runs the write and sets the key's expiry, atomically.
      this.expiring(options, () => {
        result = this.transact(change);
      });
      return result as T;
    }
    checkFunction('the argument of transact', change);
    finish(this.#loadStoredUpdates());
    const { result, update } = this.#liveDoc.change(change);
    if (update !== undefined) this.#storeInCell(update);
    return result;
  }

  /** Applies an update of a Yjs client. Errors: BAD_VALUE, VALUE_TOO_LARGE, TOO_MANY_CONFLICTS, TYPE_CONFLICT. */
  apply(update: Uint8Array, options?: ExpiryOptions): void {
    if (options !== undefined) return this.expiring(options, () => this.apply(update));
    const bytes = finish(copyOf(update));
    const decoded = finish(this.#liveDoc.decodeNew(bytes));
    finish(this.#applyAndStore(bytes, decoded));
  }

  /**
   * Like `apply`, but pauses, and enforces the memory limit for documents.
   * @param update must not change until the last step
   */
  *applyInSteps(update: Uint8Array): Steps<void> {
    const bytes = yield* copyOf(update);
    // Build the document first, because its memory is unknown until then.
    yield* this.#waitAndLoad();
    try {
      yield* this.#applyWithinLimit(bytes);
    } catch (error) {
      // The memory estimate may be too high: it includes content that was replaced or deleted since the last
      // measurement. So measure again, and retry once if the estimate has fallen.
      const isTooLarge = error instanceof MerganserError && error.code === 'VALUE_TOO_LARGE';
      if (!isTooLarge) throw error;
      const hasEstimateFallen = yield* this.#liveDoc.measureAgain();
      if (!hasEstimateFallen) throw error;
      yield* this.#applyWithinLimit(bytes);
    }
  }

  /**
   * Applies an update under `DocMemory`, which provides the callback `reserve`. The callback throws VALUE_TOO_LARGE
   * once the size of the document plus all reserved bytes exceeds the limit.
   */
  #applyWithinLimit(update: Uint8Array): Steps<void> {
    // An update begins with the number of clients that have inserted something.
    const onlyDeletes = update[0] === 0;
    // Deletions may shrink a document that is over the limit, so ignore its size here. `LiveDoc.apply` checks
    // afterwards whether they have enlarged it.
    const usedBytes = onlyDeletes ? 0 : this.#liveDoc.usedBytes * GROWTH_MARGIN;
    // An update can repeat content that the document has already. Repeated content must not count twice, but is known
    // only after decoding. So assume that the whole update is repeated, and deduct its length as a credit.
    // Example: an update of 10 kB gets a credit of 10 kB. If only 3 kB are repeated, `#decodeAndApply` pays back 7 kB.
    const credit = Math.floor(Math.min(update.length, usedBytes));
    return this.access.replica.parts
      .of(DocBudgets)
      .memory.run(usedBytes - credit, (reserve) => this.#decodeAndApply(update, reserve, credit));
  }

  /**
   * Decodes an update, and applies it if the document stays within the memory limit.
   * @param credit bytes that the caller has deducted from the size of the document, assuming repeated content
   */
  *#decodeAndApply(bytes: Uint8Array, reserve: Reserve, credit: number): Steps<void> {
    const decoded = yield* sortUpdate(yield* decodeUpdateInSteps(bytes, reserve));
    // Pay back the part of the credit that has turned out not to be repeated content.
    const repeatedBytes = yield* this.#liveDoc.repeatedBytes(decoded);
    reserve(Math.max(0, credit - repeatedBytes));
    // A deletion that begins or ends inside an operation splits it, which takes memory. `limitBytes` caps that growth.
    const splits = yield* this.#liveDoc.countSplits(decoded);
    const marginBytes = (this.#liveDoc.operationCount + splits) * DELETION_MARGIN_BYTES;
    const { limit } = this.access.replica.parts.of(DocBudgets).memory;
    // The margin for deletions must never exceed the margin for insertions.
    const limitBytes = Math.max(limit - marginBytes, limit / GROWTH_MARGIN);
    // For a document that is over the limit already, its current size serves as the limit. Measure that size again,
    // because an estimate that includes deleted content would let the document grow.
    if (splits > 0 && this.#liveDoc.usedBytes > limitBytes) yield* this.#liveDoc.measureAgain();
    while (this.#liveDoc.isBusy) yield LATER;
    yield* this.#applyAndStore(bytes, decoded, limitBytes);
  }

  /** Estimated memory of the Yjs document of this handle. */
  get usedBytes(): number {
    const { slots, cells } = this.access.replica;
    // Use the cached cell, because a new lookup would throw if another type has taken the name by now.
    const storedBytes = this.lastCell === NO_CELL ? 0 : type.size(slots, cells.head(this.lastCell));
    // The stored size stands in for a document that is not built yet.
    return Math.max(this.#liveDoc.usedBytes, storedBytes);
  }

  /** Whether an `…InSteps` method is in the middle of changing the Yjs document. */
  get isBusy(): boolean {
    return this.#liveDoc.isBusy;
  }

  /** Sets the function that is called whenever `usedBytes` grows because of an update. */
  set onGrowth(observer: () => void) {
    this.#liveDoc.onGrowth = observer;
  }

  /** Passes the current document to `reader`, which must not change it. Returns the result. */
  read<T>(reader: DocumentFunction<T>, options?: NoOptions): T {
    refuseOptions(options);
    checkFunction('the argument of read', reader);
    finish(this.#loadStoredUpdates());
    return reader(this.#liveDoc.expose());
  }

  /** The whole document as plain data, by the names of its roots. A text becomes a string. Errors: OUT_OF_MEMORY. */
  toJSON(): Record<string, unknown> {
    finish(this.#loadStoredUpdates());
    return finish(this.#convert(docToJsonInSteps));
  }

  #loadedDoc(): Y.Doc {
    finish(this.#loadStoredUpdates());
    return this.#liveDoc.doc;
  }

  /** Loads the new updates of the cell, and notifies observers. */
  *followInSteps(): Steps<void> {
    yield* this.#waitAndLoad();
  }

  toJsonInSteps(): Steps<Record<string, unknown>> {
    return this.convertInSteps(docToJsonInSteps);
  }

  /** Runs a conversion of the current document, which must neither change it nor open its roots. */
  convertInSteps<T>(convert: DocumentFunction<Steps<T>>): Steps<T> {
    return this.#withBackoff('json', this.#loadAndConvert(convert));
  }

  /** Runs `read`, but fails fast if the same kind of read has recently run out of memory several times. */
  *#withBackoff<T>(kind: 'build' | 'json', read: Steps<T>): Steps<T> {
    const { slots, parts } = this.access.replica;
    return yield* parts.of(DocBudgets).backoff.run(`${kind} ${this.key}`, () => type.size(slots, this.head), read);
  }

  *#loadAndConvert<T>(convert: (doc: Y.Doc) => Steps<T>): Steps<T> {
    yield* this.#waitAndLoad();
    return yield* this.#convert(convert);
  }

  /** Converts the loaded document, and checks the free memory as the result grows. Errors: OUT_OF_MEMORY. */
  *#convert<T>(convert: (doc: Y.Doc) => Steps<T>): Steps<T> {
    const { replica } = this.access;
    const contentBytes = Math.min(this.#liveDoc.usedBytes, type.size(replica.slots, this.head));
    // V8 joins a text in one allocation, with up to two bytes per character. A document that was written at a node with
    // a higher limit may be too large for that, so make room first.
    if (contentBytes > replica.parts.of(DocBudgets).memory.limit) replica.host.memory.makeRoomFor(2 * contentBytes);
    return yield* this.#liveDoc.whileRoomIsLeft(convert(this.#liveDoc.doc));
  }

  /**
   * Returns, as one update, the operations that a Yjs client with this state vector lacks. Without a state vector,
   * returns all operations. Errors: BAD_ARGUMENT.
   */
  update(stateVector?: Uint8Array, options?: NoOptions): Uint8Array {
    refuseOptions(options);
    // An empty vector means that the client has no operations.
    const isEmpty = isBytes(stateVector) && stateVector.length === 0;
    if (stateVector === undefined || isEmpty) return Y.encodeStateAsUpdate(this.#loadedDoc());
    checkStateVector(stateVector);
    return Y.encodeStateAsUpdate(this.#loadedDoc(), stateVector);
  }

  /** The state vector of the document, in the encoding of Yjs. */
  *stateVectorInSteps(): Steps<Uint8Array> {
    yield* this.#waitAndLoad();
    return yield* encodeStateVector(this.#liveDoc.doc);
  }

  /**
   * Like `update`, but pauses.
   * @param since a state vector, or a map from each Yjs client with missing operations to the first of them
   */
  *updateInSteps(since?: Uint8Array | ReadonlyMap<number, number>): Steps<Uint8Array> {
    yield* this.#waitAndLoad();
    const { doc } = this.#liveDoc;
    if (since instanceof Map) return yield* encodeSince(doc, since);
    return yield* encodeInSteps(doc, since as Uint8Array | undefined);
  }

  /** Encodes the operations that `update` omits because their dependencies have not arrived; undefined if none. */
  *waitingUpdateInSteps(): Steps<Uint8Array | undefined> {
    yield* this.#waitAndLoad();
    return yield* this.#liveDoc.waitingUpdate();
  }

  /**
   * Calls `observer` with each new update, and with `undefined` after the document was deleted or a transaction was
   * rolled back. Observers are notified whenever the document is accessed, for instance by a watcher of the key.
   * Returns a function that removes the observer.
   */
  observe(observer: (update: Uint8Array | undefined) => void, options?: NoOptions): () => void {
    refuseOptions(options);
    checkFunction('an observer', observer);
    return this.observeShared((update) => observer(update?.bytes.slice()));
  }

  /** Like `observe`, without a copy of each update. */
  observeShared(observer: (update: NewUpdate | undefined) => void): () => void {
    const { onUpdate, onReset } = this.#liveDoc;
    const reset = (): void => observer(undefined);
    onUpdate.add(observer);
    onReset.add(reset);
    return () => {
      onUpdate.delete(observer);
      onReset.delete(reset);
    };
  }

  /**
   * Deletes the document, including concurrent edits at other nodes. The exception is a node that had not received the
   * document and has concurrently created its own under the same key: its content stays.
   */
  delete(options?: NoOptions): void {
    refuseOptions(options);
    const cell = this.readableCell();
    const { slots, self } = this.access.replica;
    if (cell === NO_CELL || type.logs(slots, this.head).size === 0) return;
    this.access.mutate(cell, (head, dot) => type.clear(slots, head, self, dot));
  }

  /** Loads the stored updates that the Yjs document lacks. `type.logs` returns the stored updates by actor. */
  *#loadStoredUpdates(): Steps<void> {
    const { slots } = this.access.replica;
    const { head } = this;
    yield* this.#liveDoc.applyNewUpdates(type.logs(slots, head));
  }

  /** Waits for other work on the document, and then loads the new updates of the cell. */
  *#waitAndLoad(): Steps<void> {
    while (this.#liveDoc.isBusy) yield LATER;
    // A build takes much memory, so it waits in the queue `DocBuilds`. A transaction cannot wait, and skips the queue.
    const mustQueue = this.#liveDoc.isUnbuilt && !this.access.guard.isInTransaction;
    if (!mustQueue) return yield* this.#loadStoredUpdates();
    const { slots, parts } = this.access.replica;
    yield* parts.of(DocBudgets).builds.run(type.size(slots, this.head), this.#buildWhenIdle());
  }

  /** The queued build. It checks `isBusy` again, because other work may have begun while it was waiting. */
  *#buildWhenIdle(): Steps<void> {
    while (this.#liveDoc.isBusy) yield LATER;
    yield* this.#withBackoff('build', this.#loadStoredUpdates());
  }

  /** Applies a client's update to the Yjs document, and stores it in the cell if it contains anything new. */
  *#applyAndStore(bytes: Uint8Array, decoded: SortedUpdate, limitBytes?: number): Steps<void> {
    yield* this.#loadStoredUpdates();
    const newPart = yield* this.#liveDoc.apply(bytes, decoded, limitBytes);
    if (newPart !== undefined) this.#storeInCell(newPart);
  }

  /** Stores an update. The cell is created only now, because a change can fail or have no effect. */
  #storeInCell({ doc, stored: bytes, reported }: LocalChange): void {
    const { replica } = this.access;
    const { slots, self } = replica;
    try {
      checkSize(bytes, type.size(slots, this.head));
      this.access.mutate(this.writableCell(), (head, dot) => {
        // Record that the Yjs document already has this update, so that it is not loaded again. `dot` is the sequence
        // number of this write. `previousDot` reveals whether another handle has stored an update in between.
        const previousDot = type.logs(slots, head).get(self)?.at(-1)?.dot ?? 0;
        this.#liveDoc.noteStored(doc, self, previousDot, { dot, bytes });
        return type.append(slots, head, self, dot, bytes);
      });
    } catch (error) {
      // The Yjs document already contains the update that could not be stored. Discard the document, so that the next
      // use rebuilds it from the cell.
      this.#liveDoc.discard();
      throw error;
    }
    this.#liveDoc.notifyObservers(reported);
  }
}

/** Copies an update, because the caller may reuse its buffer. Errors: as `apply`. */
function copyOf(update: Uint8Array): Steps<Uint8Array> {
  checkSize(update);
  return joinInSteps([update]);
}

/** Checks that the document has room for the update. */
function checkSize(update: Uint8Array, documentBytes = 0): void {
  if (!isBytes(update)) throw wrongArgument('update must be a Uint8Array', update);
  const size = documentBytes + update.length;
  if (size > MAX_DOC_BYTES)
    throw new MerganserError('VALUE_TOO_LARGE', `the document would have ${size} bytes; the limit is ${MAX_DOC_BYTES}`);
}
