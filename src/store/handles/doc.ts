/**
 * Doc: text, maps and arrays with many concurrent editors, as a Yjs document in every region. The key's cell stores
 * only Yjs updates (crdt/doc.ts). This handle keeps a Yjs document in memory (yjs/live-doc.ts), and applies the cell's
 * new updates to it before each operation.
 */
import { type NoOptions, refuseOptions } from '../../base/known-options.js';
import * as Y from 'yjs';
import { checkFunction, wrongArgument } from '../../base/argument.js';
import { isBytes } from '../../base/byte-array.js';
import { MerganserError } from '../../base/error.js';
import { MAX_DOC_BYTES } from '../../base/limits.js';
import * as type from '../../crdt/doc.js';
import { checkStateVector, decodeUpdateInSteps } from '../../crdt/doc-checks.js';
import { encodeInSteps, encodeSince, encodeStateVector } from '../../crdt/doc-encoder.js';
import type { Reserve } from '../../crdt/doc-update.js';
import type { Access } from '../access.js';
import { finish, joinInSteps, LATER, type Steps } from '../../base/steps.js';
import { NO_CELL } from '../cells.js';
import { type SortedUpdate, sortUpdate } from '../yjs/doc-integration.js';
import { docToJsonInSteps } from '../yjs/doc-json.js';
import { LiveDoc, type LocalChange } from '../yjs/live-doc.js';
import type { DocumentFunction, NewUpdate } from '../yjs/yjs-document.js';
import type { ExpiryOptions } from '../../base/expiry-time.js';
import { Handle } from './handle.js';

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

export class Doc extends Handle {
  /** The Yjs document in memory. It is *built* from the stored updates on first use. */
  readonly #live: LiveDoc;

  constructor(access: Access, key: string) {
    super(access, key, type.doc.tag);
    this.#live = new LiveDoc(
      () => access.nextYjsClient(),
      // The memory check exempts small commands, but hundreds of small documents can grow at once. So report an
      // infinite size, which forces the check.
      () => access.replica.checkRoomForCommand(Number.POSITIVE_INFINITY),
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
      this.expiring(options, () => {
        result = this.transact(change);
      });
      return result as T;
    }
    checkFunction('the argument of transact', change);
    finish(this.#applyNewUpdates());
    const { result, update } = this.#live.change(change);
    if (update !== undefined) this.#write(update);
    return result;
  }

  /** Applies an update of a Yjs client. Errors: BAD_VALUE, VALUE_TOO_LARGE, TOO_MANY_CONFLICTS, TYPE_CONFLICT. */
  apply(update: Uint8Array, options?: ExpiryOptions): void {
    if (options !== undefined) return this.expiring(options, () => this.apply(update));
    const bytes = finish(copyOf(update));
    finish(this.#apply(bytes, finish(this.#live.decodeNew(bytes))));
  }

  /**
   * Like `apply`, but pauses, and enforces the memory limit for documents.
   * @param update must not change until the last step
   */
  *applyInSteps(update: Uint8Array): Steps<void> {
    const bytes = yield* copyOf(update);
    // Build the document first, because its memory is unknown until then.
    yield* this.#catchUp();
    try {
      yield* this.#applyWithinLimit(bytes);
    } catch (error) {
      // The memory estimate may be too high: it includes content that was replaced or deleted since the last
      // measurement. So measure again, and retry once if the estimate has fallen.
      const isTooLarge = error instanceof MerganserError && error.code === 'VALUE_TOO_LARGE';
      if (!isTooLarge || !(yield* this.#live.measureAgain())) throw error;
      yield* this.#applyWithinLimit(bytes);
    }
  }

  /**
   * Applies an update under `docMemory`, which provides the callback `reserve`. The callback throws VALUE_TOO_LARGE
   * once the size of the document plus all reserved bytes exceeds the limit.
   */
  #applyWithinLimit(update: Uint8Array): Steps<void> {
    // An update begins with the number of clients that have inserted something.
    const onlyDeletes = update[0] === 0;
    // Deletions may shrink a document that is over the limit, so ignore its size here. `LiveDoc.apply` checks
    // afterwards whether they have enlarged it.
    const usedBytes = onlyDeletes ? 0 : this.#live.usedBytes * GROWTH_MARGIN;
    // An update can repeat content that the document has already. Repeated content must not count twice, but is known
    // only after decoding. So assume that the whole update is repeated, and deduct its length as a credit.
    const credit = Math.floor(Math.min(update.length, usedBytes));
    return this.access.replica.docMemory.run(usedBytes - credit, (reserve) =>
      this.#decodeAndApply(update, reserve, credit),
    );
  }

  /**
   * Decodes an update, and applies it if the document stays within the memory limit.
   * @param credit bytes that the caller has deducted from the size of the document, assuming repeated content
   */
  *#decodeAndApply(bytes: Uint8Array, reserve: Reserve, credit: number): Steps<void> {
    const decoded = yield* sortUpdate(yield* decodeUpdateInSteps(bytes, reserve));
    // Pay back the part of the credit that has turned out not to be repeated content.
    reserve(Math.max(0, credit - (yield* this.#live.repeatedBytes(decoded))));
    // A deletion that begins or ends inside an operation splits it, which takes memory. `limitBytes` caps that growth.
    const splits = yield* this.#live.countSplits(decoded);
    const marginBytes = (this.#live.operationCount + splits) * DELETION_MARGIN_BYTES;
    const { limit } = this.access.replica.docMemory;
    const limitBytes = Math.max(limit - marginBytes, limit / GROWTH_MARGIN);
    // For a document that is over the limit already, its current size serves as the limit. Measure that size again,
    // because an estimate that includes deleted content would let the document grow.
    if (splits > 0 && this.#live.usedBytes > limitBytes) yield* this.#live.measureAgain();
    while (this.#live.isBusy) yield LATER;
    yield* this.#apply(bytes, decoded, limitBytes);
  }

  /** Estimated memory of the Yjs document of this handle. */
  get usedBytes(): number {
    const { slots, cells } = this.access.replica;
    // Uses `lastCell`, because a new look-up would throw if another type has taken the name by now.
    const content = this.lastCell === NO_CELL ? 0 : type.size(slots, cells.head(this.lastCell));
    // The stored size stands in for a document that is not built yet.
    return Math.max(this.#live.usedBytes, content);
  }

  /** Whether an operation in steps is changing the Yjs document. */
  get isBusy(): boolean {
    return this.#live.isBusy;
  }

  /** Sets the function that is called whenever `usedBytes` grows because of an update. */
  set onGrowth(observer: () => void) {
    this.#live.onGrowth = observer;
  }

  /** Passes the current document to `reader`, which must not change it. Returns the result. */
  read<T>(reader: DocumentFunction<T>, options?: NoOptions): T {
    refuseOptions(options);
    checkFunction('the argument of read', reader);
    finish(this.#applyNewUpdates());
    return reader(this.#live.expose());
  }

  /** The whole document as plain data, by the names of its roots. A text becomes a string. Errors: OUT_OF_MEMORY. */
  toJSON(): Record<string, unknown> {
    finish(this.#applyNewUpdates());
    return finish(this.#convertToJson());
  }

  /** The Yjs document, after all stored updates were applied to it. */
  #current(): Y.Doc {
    finish(this.#applyNewUpdates());
    return this.#live.doc;
  }

  /** Applies new updates of the cell and notifies observers. */
  *followInSteps(): Steps<void> {
    yield* this.#catchUp();
  }

  toJsonInSteps(): Steps<Record<string, unknown>> {
    return this.#withBackoff('json', this.#catchUpAndConvert());
  }

  /** Runs `read`, but fails fast if the same kind of read has recently run out of memory several times. */
  *#withBackoff<T>(kind: 'build' | 'json', read: Steps<T>): Steps<T> {
    const { slots, docBackoff } = this.access.replica;
    return yield* docBackoff.run(`${kind} ${this.key}`, () => type.size(slots, this.head), read);
  }

  *#catchUpAndConvert(): Steps<Record<string, unknown>> {
    yield* this.#catchUp();
    return yield* this.#convertToJson();
  }

  *#convertToJson(): Steps<Record<string, unknown>> {
    const { replica } = this.access;
    const contentBytes = Math.min(this.#live.usedBytes, type.size(replica.slots, this.head));
    // V8 joins a text in one allocation, with up to two bytes per character. A document that was written at a node with
    // a higher limit may be too large for that, so make room first.
    if (contentBytes > replica.docMemory.limit) replica.makeRoomFor(2 * contentBytes);
    return yield* this.#live.whileRoomIsLeft(docToJsonInSteps(this.#live.doc));
  }

  /**
   * Returns, as one update, the operations that a Yjs client with this state vector lacks. Without a state vector,
   * returns all operations. Errors: BAD_ARGUMENT.
   */
  update(stateVector?: Uint8Array, options?: NoOptions): Uint8Array {
    refuseOptions(options);
    // An empty vector means that the client has no operations.
    const isEmpty = isBytes(stateVector) && stateVector.length === 0;
    if (stateVector === undefined || isEmpty) return Y.encodeStateAsUpdate(this.#current());
    checkStateVector(stateVector);
    return Y.encodeStateAsUpdate(this.#current(), stateVector);
  }

  /** The state vector of the document, in the encoding of Yjs. */
  *stateVectorInSteps(): Steps<Uint8Array> {
    yield* this.#catchUp();
    return yield* encodeStateVector(this.#live.doc);
  }

  /** @param since a state vector, or the first missing operation of each Yjs client that has any */
  *updateInSteps(since?: Uint8Array | ReadonlyMap<number, number>): Steps<Uint8Array> {
    yield* this.#catchUp();
    const { doc } = this.#live;
    return yield* since instanceof Map ? encodeSince(doc, since) : encodeInSteps(doc, since as Uint8Array | undefined);
  }

  /** Encodes the operations that `update` omits because their dependencies have not arrived; undefined if none. */
  *waitingUpdateInSteps(): Steps<Uint8Array | undefined> {
    yield* this.#catchUp();
    return yield* this.#live.waitingUpdate();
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
    const { onUpdate, onReset } = this.#live;
    const reset = (): void => observer(undefined);
    onUpdate.add(observer);
    onReset.add(reset);
    return () => {
      onUpdate.delete(observer);
      onReset.delete(reset);
    };
  }

  /** Deletes the document. Concurrent edits elsewhere are lost with it, unless their node began the document itself. */
  delete(options?: NoOptions): void {
    refuseOptions(options);
    const cell = this.readableCell();
    const { slots, self } = this.access.replica;
    if (cell === NO_CELL || type.logs(slots, this.head).size === 0) return;
    this.access.mutate(cell, (head, dot) => type.clear(slots, head, self, dot));
  }

  /** Applies the stored updates that the Yjs document lacks. `type.logs` returns the stored updates by actor. */
  *#applyNewUpdates(): Steps<void> {
    const { slots } = this.access.replica;
    const { head } = this;
    yield* this.#live.applyNewUpdates(type.logs(slots, head));
  }

  /** Waits for other work on the document, and then applies the new updates of the cell. */
  *#catchUp(): Steps<void> {
    while (this.#live.isBusy) yield LATER;
    // A build takes much memory, so it waits in the queue `docBuilds`. A transaction cannot wait, and skips the queue.
    if (!this.#live.isUnbuilt || this.access.guard.isInTransaction) return yield* this.#applyNewUpdates();
    const { slots, docBuilds } = this.access.replica;
    yield* docBuilds.run(type.size(slots, this.head), this.#applyWhenIdle());
  }

  /** The queued build. It checks `isBusy` again, because other work may have begun while it was waiting. */
  *#applyWhenIdle(): Steps<void> {
    while (this.#live.isBusy) yield LATER;
    yield* this.#withBackoff('build', this.#applyNewUpdates());
  }

  /** Applies a client's update to the Yjs document, and stores it in the cell if it contains anything new. */
  *#apply(bytes: Uint8Array, decoded: SortedUpdate, limitBytes?: number): Steps<void> {
    yield* this.#applyNewUpdates();
    const newPart = yield* this.#live.apply(bytes, decoded, limitBytes);
    if (newPart !== undefined) this.#write(newPart);
  }

  /** Stores an update. The cell is created only now, because a change can fail or have no effect. */
  #write({ doc, stored: bytes, reported }: LocalChange): void {
    const { replica } = this.access;
    const { slots, self } = replica;
    try {
      checkSize(bytes, type.size(slots, this.head));
      this.access.mutate(this.writableCell(), (head, dot) => {
        const previousDot = type.logs(slots, head).get(self)?.at(-1)?.dot ?? 0;
        this.#live.noteStored(doc, self, previousDot, { dot, bytes });
        return type.append(slots, head, self, dot, bytes);
      });
    } catch (error) {
      // The Yjs document already contains the update that could not be stored. Rebuild it to discard the update.
      this.#live.discard();
      throw error;
    }
    this.#live.notifyObservers(reported);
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
