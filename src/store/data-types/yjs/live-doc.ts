/**
 * Keeps a Yjs document in memory up to date with the cell of a `doc` key. The cell stores only Yjs updates, each under
 * the dot of the write that added it. The document gives access to their text, maps and arrays. It is built on first
 * use, and receives the new updates on each later use.
 *
 * Example: the document contains the updates up to us:7. A frame brings us:8 and us:9 to the cell. The next read
 * applies these two, and passes them to the observers.
 *
 * Terms of Yjs:
 *
 *   client      an author of edits, identified by a number
 *   operation   an insertion (a "struct"), identified by its client and *clock*, a sequence number of that client.
 *               `Y.getState` returns the next clock that the document expects from a client
 *   update      encoded operations and deleted clock ranges. Decoded, it is a `SortedUpdate`
 *   integrate   to insert an operation into the document. An operation *waits* while one that it refers to is missing
 *
 * Changes reach the document in three ways:
 *
 *   `applyNewUpdates`            updates that are already in the cell, for example from other regions
 *   `decodeNew`, then `apply`    a new update from an editor
 *   `change`                     the application edits the document directly
 *
 * The last two return a `LocalChange`, which the caller stores in the cell. Yjs cannot roll back, so after a failure
 * `discard` replaces the document with an empty one, and the next use rebuilds it. That can also happen while a
 * generator is paused, which is why generators compare `#doc` with the document that they began with.
 *
 * The class also tracks memory, because a document is much larger than its encoded updates. `usedBytes` is an estimate:
 * a fixed amount per operation, plus the content at the last measurement, plus the content added since.
 *
 * Invariants: the document has the content of the cell, or is rebuilt. Each document writes as a new Yjs client with a
 * unique number, because Yjs numbers the operations of each client consecutively, like dots.
 *
 * Cost: the document in memory. If nothing has changed, a use looks at the newest update of each actor.
 */
import * as Y from 'yjs';
import { isThenable } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { forEachInSteps, ITEMS_PER_STEP, LATER, type Steps } from '../../../base/steps.js';
import { decodeUpdateInSteps } from '../../../crdt/doc/doc-checks.js';
import { type DocChanges, encodeChanges } from '../../../crdt/doc/doc-encoder.js';
import { DOCUMENT_BYTES, OPERATION_BYTES } from '../../../crdt/doc/doc-operations.js';
import type { DocLogs } from '../../../crdt/doc/doc-state.js';
import { ChangeRecorder } from './doc-change-recorder.js';
import { adoptEncodedValues } from './doc-encoded-values.js';
import { DocIntegration } from './doc-integration.js';
import { docTooLarge } from './doc-memory.js';
import { DocProgress, type StoredUpdate } from './doc-progress.js';
import { type SortedUpdate, sortUpdate } from './doc-sorted-update.js';
import { markSplitPairs, replaceLoneHalves } from './doc-surrogates.js';
import { valueBytes } from './doc-value-bytes.js';
import { encodeWaiting } from './doc-waiting.js';
import type { NewUpdate } from './yjs-document.js';

/**
 * A change that is in the Yjs document, but not yet in the cell. The caller (handles/doc.ts) must store it and call
 * `noteStored` and `notifyObservers`, or call `discard` if storing fails.
 */
export interface LocalChange {
  readonly doc: Y.Doc;
  /** The update to store in the cell. */
  readonly stored: Uint8Array;
  /** The update to pass to the observers. */
  readonly reported: NewUpdate;
}

/**
 * To place an insertion, Yjs compares it with the concurrent insertions at the same position. One update may cause this
 * many comparisons, which take a few hundred milliseconds. Beyond that, it fails with TOO_MANY_CONFLICTS.
 */
const MAX_COMPARISONS = 500_000;
/**
 * Each operation of the update raises the limit by this much. An update can contain a whole document, and then needs
 * the comparisons of all edits in the document's history.
 */
const COMPARISONS_PER_OPERATION = 32;
/**
 * An update that is applied with pauses may also compare each of its editors with each other, up to this many editors.
 * Their insertions would cause the same work if they arrived one by one.
 */
const MAX_CONCURRENT_EDITORS = 4000;

/** An update that repeats more known deletions than this is re-encoded without them before it is stored. */
const MAX_REPEATED_RANGES = 16;

/** One use of a document may allocate this much without a memory check, so that small documents stay readable. */
const UNCHECKED_BYTES = 64 << 10;

/** `repeatedBytes` only compares two clocks per operation, so its steps can cover more items than usual. */
const CLOCK_CHECKS_PER_STEP = 16 * ITEMS_PER_STEP;

export class LiveDoc {
  readonly #nextClient: () => number;
  readonly #checkRoom: () => void;
  readonly #makeRoomForPart: (bytes: number) => void;
  #doc: Y.Doc;
  /** Integrates queued updates into `#doc` in steps, and keeps the operations that wait. */
  #integration: DocIntegration;
  /** Memory of the texts and plain values at the last `#measure`. */
  #measuredBytes = 0;
  /** Memory of the texts and plain values that were added since. Deletions show only at the next measurement. */
  #addedBytes = 0;
  /** Whether an update has arrived since that measurement. */
  #isMeasurementStale = false;
  /** Estimated memory added by the present use of the document, which `applyNewUpdates` or `decodeNew` begins. */
  #growthInThisUse = 0;
  readonly #progress = new DocProgress();
  /** The number of unfinished `#whileBusy` calls. */
  #busyCount = 0;
  /** Whether `#integrate` has begun and not finished, so that the document may contain only a part of an update. */
  #isHalfIntegrated = false;
  /** Observers of new updates. */
  readonly onUpdate: Set<(update: NewUpdate) => void> = new Set();
  /** Observers of resets: the document was deleted, or a transaction was rolled back. */
  readonly onReset: Set<() => void> = new Set();
  /** Called whenever the document takes more memory because of an update. */
  onGrowth: (() => void) | undefined;

  /**
   * @param nextClient returns a 32-bit number that no Yjs client has used
   * @param checkRoom throws if the memory is about to run out
   * @param makeRoomForPart receives the estimated memory of each part of an update before the part is decoded, and
   *   throws if the part does not fit
   */
  constructor(nextClient: () => number, checkRoom: () => void, makeRoomForPart: (bytes: number) => void) {
    this.#makeRoomForPart = makeRoomForPart;
    this.#checkRoom = checkRoom;
    this.#nextClient = nextClient;
    this.#doc = this.#newDocument();
    this.#integration = new DocIntegration(this.#doc);
  }

  get doc(): Y.Doc {
    return this.#doc;
  }

  /** Whether multi-step work on the document is in progress. Meanwhile, the document may differ from the cell. */
  get isBusy(): boolean {
    return this.#busyCount > 0;
  }

  /** Whether the document has none of the cell's updates yet. */
  get isUnbuilt(): boolean {
    return this.#progress.appliedDots.size === 0;
  }

  /** Hands the document to the application, which may add Yjs listeners. So from now on, updates fire Yjs events. */
  expose(): Y.Doc {
    this.#integration.transactions.isExposed = true;
    return this.#doc;
  }

  /** Estimated memory of the operations, including those that wait for missing ones, and of their content. */
  get usedBytes(): number {
    return this.#structureBytes() + this.#measuredBytes + this.#addedBytes;
  }

  /** The number of operations, including those that wait for missing ones. */
  get operationCount(): number {
    let count = this.#integration.remaining;
    for (const structs of this.#doc.store.clients.values()) count += structs.length;
    return count;
  }

  /** Estimated memory of the document and its operations, without their texts and values. */
  #structureBytes(): number {
    return DOCUMENT_BYTES + this.operationCount * OPERATION_BYTES;
  }

  /**
   * Corrects `usedBytes`, which is too high if added values have replaced others. Measuring visits the whole document,
   * so it is done only once `#addedBytes` exceeds all the rest of the estimate.
   */
  *#measureIfDoubled(): Steps<void> {
    const excessBytes = this.#addedBytes - this.#measuredBytes;
    // Try a cheap lower bound of `#structureBytes` first: each client has at least one operation.
    if (excessBytes <= this.#doc.store.clients.size * OPERATION_BYTES) return;
    if (excessBytes > this.#structureBytes()) yield* this.#measure();
  }

  /** Measures the content now, if it has changed. Returns whether `usedBytes` has fallen. */
  *measureAgain(): Steps<boolean> {
    while (this.isBusy) yield LATER;
    if (!this.#isMeasurementStale) return false;
    const before = this.usedBytes;
    yield* this.#measure();
    return this.usedBytes < before;
  }

  *#measure(): Steps<void> {
    const doc = this.#doc;
    const added = this.#addedBytes;
    const waiting = yield* this.#whileBusy(valueBytes(this.#integration.waitingOperations()));
    const measured = waiting + (yield* this.#whileBusy(valueBytes(doc.store.clients.values())));
    // Discard the result if the document was rebuilt, or another measurement has finished, during a pause.
    if (this.#doc !== doc || this.#addedBytes < added) return;
    this.#measuredBytes = measured;
    this.#addedBytes -= added;
    this.#isMeasurementStale = this.#addedBytes > 0;
  }

  /**
   * Counts the splits that the deletions of an update would cause. A deleted range that begins or ends inside an
   * operation splits that operation in two, which takes memory.
   */
  *countSplits({ deletions }: SortedUpdate): Steps<number> {
    const { store } = this.#doc;
    let [splits, examined] = [0, 0];
    for (const [client, ranges] of deletions)
      for (const range of ranges)
        for (const boundary of [range.clock, range.end]) {
          if (++examined % ITEMS_PER_STEP === 0) yield;
          if (boundary >= Y.getState(store, client)) continue;
          const item = Y.getItem(store, Y.createID(client, boundary));
          if (!item.deleted && item.id.clock < boundary) splits++;
        }
    return splits;
  }

  /** The memory of an update's duplicate content: the values of operations that the document has already. */
  *repeatedBytes({ structs }: SortedUpdate): Steps<number> {
    const repeated: Y.AbstractStruct[] = [];
    let count = 0;
    for (const [client, operations] of structs)
      for (const operation of operations) {
        if (operation.id.clock + operation.length <= Y.getState(this.#doc.store, client)) repeated.push(operation);
        if (++count % CLOCK_CHECKS_PER_STEP === 0) yield;
      }
    return yield* valueBytes([repeated]);
  }

  /** The operations that wait for missing ones, as an update; undefined if there are none. */
  *waitingUpdate(): Steps<Uint8Array | undefined> {
    const { isWaiting, waiting } = this.#integration;
    return isWaiting ? yield* this.#whileBusy(encodeWaiting(this.#doc, waiting)) : undefined;
  }

  /**
   * Brings the document up to date with the cell, and notifies the observers. Errors: OUT_OF_MEMORY.
   * @param logs the content of the cell: actor → its updates, oldest first
   */
  *applyNewUpdates(logs: DocLogs): Steps<void> {
    this.#growthInThisUse = 0;
    if (this.#progress.hasLostUpdates(logs)) {
      this.discard();
      this.#progress.reportedDots.clear();
      for (const observer of this.onReset) observer();
    }
    if (this.#isHalfIntegrated) yield* this.#integrate(skipOperation);
    // Apply the updates in two passes: first those that observers have received already (only a rebuilt document lacks
    // any), then the new ones. In a single pass, a new update could have to wait for an old one. It would then be
    // integrated as a part of the old update, and never be reported.
    const doc = this.#doc;
    yield* this.#replayLogs(logs, (actor) => this.#progress.reportedDots.get(actor) ?? 0);
    if (this.#doc === doc) yield* this.#replayLogs(logs, () => Number.POSITIVE_INFINITY);
  }

  /** Applies the updates that the document lacks, for each actor up to the dot `lastDotOf(actor)`. */
  *#replayLogs(logs: DocLogs, lastDotOf: (actor: number) => number): Steps<void> {
    for (const [actor, log] of logs) {
      const appliedDot = this.#progress.appliedDots.get(actor) ?? 0;
      if ((log.at(-1)?.dot ?? 0) <= appliedDot) continue;
      const firstNew = log.findLastIndex((range) => range.dot <= appliedDot) + 1;
      for (const { dot, bytes } of log.slice(firstNew)) {
        if (dot > lastDotOf(actor)) break;
        const docBeforePause = this.#doc;
        const decoded = yield* this.#whileBusy(this.#decode(bytes));
        // A synchronous call has rebuilt the document meanwhile, from everything that the cell contains.
        if (this.#doc !== docBeforePause) return;
        const wasAppliedMeanwhile = dot <= (this.#progress.appliedDots.get(actor) ?? 0);
        if (wasAppliedMeanwhile) continue;
        this.#progress.appliedDots.set(actor, dot);
        this.#enqueue(decoded);
        if (dot > (this.#progress.reportedDots.get(actor) ?? 0)) yield* this.#integrateAndReport(actor, dot);
        else yield* this.#integrate(skipOperation);
      }
    }
  }

  /** Integrates the queued update with this dot, and passes the resulting changes to the observers. */
  *#integrateAndReport(actor: number, dot: number): Steps<void> {
    const doc = this.#doc;
    let isAbandoned = true;
    try {
      const changes = yield* this.#integrate(skipOperation);
      const isObserved = this.onUpdate.size > 0 && !isEmpty(changes);
      const report = isObserved ? yield* this.#whileBusy(encodeChanges(doc, changes)) : undefined;
      this.#progress.reportedDots.set(actor, dot);
      isAbandoned = false;
      if (report !== undefined) this.notifyObservers({ bytes: report, starts: () => changes.starts });
    } finally {
      // After an error or a cancellation, the document has changes that the observers never received. Discard it, so
      // that the next use applies the update again and reports it.
      if (isAbandoned && this.onUpdate.size > 0) this.discard();
    }
  }

  /** Queues an update for `#integrate`, and adds it to the memory estimates. */
  #enqueue(decoded: SortedUpdate): void {
    this.#isMeasurementStale = true;
    this.#addedBytes += decoded.valueBytes;
    this.#growthInThisUse += decoded.valueBytes + (decoded.structCount + decoded.rangeCount) * OPERATION_BYTES;
    this.#integration.add(decoded);
    this.onGrowth?.();
  }

  /** Begins a use of the document by decoding an update for `apply`. Errors: BAD_VALUE, OUT_OF_MEMORY. */
  decodeNew(bytes: Uint8Array): Steps<SortedUpdate> {
    this.#growthInThisUse = 0;
    return this.#decode(bytes);
  }

  *#decode(bytes: Uint8Array): Steps<SortedUpdate> {
    let [decodedBytes, nextCheck] = [0, 0];
    // The decoder reports its allocations here. Check the free memory once per UNCHECKED_BYTES.
    const reserve = (more: number): void => {
      decodedBytes += more;
      if (decodedBytes < nextCheck) return;
      nextCheck = decodedBytes + UNCHECKED_BYTES;
      this.#abortIfOutOfMemory(decodedBytes, more);
    };
    return yield* sortUpdate(yield* decodeUpdateInSteps(bytes, reserve));
  }

  /**
   * Discards the document and throws OUT_OF_MEMORY if the node is about to run out of memory. Even stored updates need
   * this check, because a node with more memory may have accepted a document that does not fit here.
   * @param decodedBytes the memory of an update that is still being decoded
   * @param nextPartBytes the share of `decodedBytes` that the next step will allocate
   */
  #abortIfOutOfMemory(decodedBytes = 0, nextPartBytes = 0): void {
    if (this.#growthInThisUse + decodedBytes < UNCHECKED_BYTES) return;
    try {
      this.#checkRoom();
      this.#makeRoomForPart(nextPartBytes);
    } catch (error) {
      this.discard();
      throw error;
    }
  }

  /**
   * Runs a read and checks the free memory after each step, because the result can be as large as the document. Errors:
   * OUT_OF_MEMORY; those of the read.
   */
  *whileRoomIsLeft<T>(read: Steps<T>): Steps<T> {
    if (this.usedBytes < UNCHECKED_BYTES) return yield* read;
    try {
      for (let step = read.next(); ; step = read.next()) {
        if (step.done === true) return step.value;
        yield step.value;
        this.#checkRoom();
      }
    } finally {
      read.return(undefined as T);
    }
  }

  *#whileBusy<T>(work: Steps<T>): Steps<T> {
    this.#busyCount++;
    try {
      return yield* work;
    } finally {
      this.#busyCount--;
    }
  }

  /**
   * Runs a change of the document. Returns the result of `change` and the resulting update, if there is one. If
   * `change` throws, the document is rebuilt, because Yjs keeps partial changes. Errors: those of `change`;
   * BAD_VALUE, TRANSACTION_ASYNC.
   */
  change<T>(change: (doc: Y.Doc) => T): { readonly result: T; readonly update: LocalChange | undefined } {
    const doc = this.expose();
    const recorder = new ChangeRecorder(doc);
    try {
      const clock = Y.getState(doc.store, doc.clientID);
      const result = doc.transact((transaction) => {
        const changeResult = change(doc);
        // This call and `replaceLoneHalves` keep the text equal on all replicas if the edit divides a surrogate pair.
        markSplitPairs(transaction);
        return changeResult;
      });
      replaceLoneHalves(doc, clock);
      if (isThenable(result))
        throw new MerganserError('TRANSACTION_ASYNC', 'the function that changes a document returned a promise');
      const bytes = recorder.update();
      if (bytes === undefined) return { result, update: undefined };
      // Replace the inserted objects with decoded copies, because the application may modify the originals later.
      adoptEncodedValues(doc, bytes);
      this.#addedBytes += bytes.length;
      this.#isMeasurementStale = true;
      return {
        result,
        update: { doc, stored: bytes, reported: { bytes, starts: () => Y.parseUpdateMeta(bytes).from } },
      };
    } catch (error) {
      this.discard();
      throw error;
    } finally {
      recorder.end();
    }
  }

  /**
   * Applies an update of a Yjs client. Returns undefined if nothing of it is new. If the work fails or is interrupted,
   * the document is rebuilt. Errors: BAD_VALUE, TOO_MANY_CONFLICTS, VALUE_TOO_LARGE, OUT_OF_MEMORY.
   * @param limitBytes the memory up to which the update may enlarge the document by splitting its operations. Given
   *   only by a caller that pauses between the steps
   */
  apply(update: Uint8Array, decoded: SortedUpdate, limitBytes?: number): Steps<LocalChange | undefined> {
    const editors = limitBytes === undefined ? 0 : Math.min(decoded.structs.size, MAX_CONCURRENT_EDITORS);
    const maxComparisons = MAX_COMPARISONS + COMPARISONS_PER_OPERATION * decoded.structCount + editors ** 2;
    return this.#whileBusy(this.#applyEditorUpdate(update, decoded, limitBytes ?? Infinity, maxComparisons));
  }

  /**
   * Integrates an update of a client, and throws VALUE_TOO_LARGE if its splits take the document beyond `limitBytes`. A
   * deletion within a text splits one operation into three, so the growth is known only after the integration. A
   * document that is beyond the limit already may keep its size.
   */
  *#integrateWithinLimit(limitBytes: number, decoded: SortedUpdate): Steps<DocChanges> {
    const maxBytes = Math.max(limitBytes, this.usedBytes);
    // Each deleted range leaves at least one operation.
    if (decoded.rangeCount * OPERATION_BYTES > maxBytes) throw docTooLarge(limitBytes);
    const bytesWithoutSplits = this.#structureBytes() + decoded.structCount * OPERATION_BYTES;
    this.#enqueue(decoded);
    const changes = yield* this.#integrate(refuseUpdate);
    // Accept the update if the document still fits, or if splits have not enlarged it.
    if (this.usedBytes <= maxBytes || this.#structureBytes() <= bytesWithoutSplits) return changes;
    // The estimate still includes deleted content, so measure before refusing the update.
    yield* this.#measure();
    if (this.usedBytes > maxBytes) throw docTooLarge(limitBytes);
    return changes;
  }

  /**
   * The work of `apply`. It integrates the update, and then chooses between two encodings: the original `update`, and
   * `changes`, the part that was new to the document. The first matching case applies:
   *
   *   case                                         stored      reported to observers
   *   effects that `changes` does not record       `update`    `update` (*)
   *   nothing is new                               nothing     nothing
   *   the document had a part of the update        `changes`   `changes`
   *   otherwise                                    `update`    `update` (*)
   *
   * (*) `changes` if earlier operations were waiting, because this update may have unblocked them.
   */
  *#applyEditorUpdate(
    update: Uint8Array,
    decoded: SortedUpdate,
    limitBytes: number,
    maxComparisons: number,
  ): Steps<LocalChange | undefined> {
    const doc = this.#doc;
    const integration = this.#integration;
    const { isWaiting: wasWaiting, replacedPairs: replacedPairsBefore } = integration;
    let isDone = false;
    try {
      integration.placement.comparisons = 0;
      integration.placement.maxComparisons = maxComparisons;
      const changes = yield* this.#integrateWithinLimit(limitBytes, decoded);
      // `changes` records neither operations that still wait, nor split surrogate pairs that were replaced with U+FFFD.
      const hasUnrecordedEffects = integration.isWaiting || integration.replacedPairs > replacedPairsBefore;
      const isStoredWhole = hasUnrecordedEffects || !(yield* isPartlyKnown(decoded, changes));
      const needsChanges = !isStoredWhole || (wasWaiting && this.onUpdate.size > 0);
      const bytes = needsChanges && !isEmpty(changes) ? yield* encodeChanges(doc, changes) : update;
      isDone = true;
      if (!hasUnrecordedEffects && isEmpty(changes)) return undefined;
      return { doc, stored: isStoredWhole ? update : bytes, reported: { bytes, starts: () => changes.starts } };
    } finally {
      integration.placement.maxComparisons = Number.POSITIVE_INFINITY;
      if (!isDone) this.discard();
    }
  }

  /**
   * Records that an update was stored in the cell.
   * @param doc the document that the update has changed
   * @param previousDot the dot of the actor's previous update in the cell; 0 if there is none
   */
  noteStored(doc: Y.Doc, actor: number, previousDot: number, range: StoredUpdate): void {
    // The document was rebuilt while the update was paused. The next use applies the update again, from the cell.
    if (doc !== this.#doc) return;
    this.#progress.noteStored(actor, previousDot, range);
  }

  notifyObservers(update: NewUpdate): void {
    for (const observer of this.onUpdate) observer(update);
  }

  /** Discards the document. The next access rebuilds it from the cell. */
  discard(): void {
    // `destroy` is slow, because it runs a transaction per subdocument. Skip it unless the application may listen.
    if (this.#integration.transactions.isExposed) this.#doc.destroy();
    this.#doc = this.#newDocument();
    this.#integration = new DocIntegration(this.#doc);
    this.#isHalfIntegrated = false;
    this.#measuredBytes = this.#addedBytes = 0;
    this.#progress.forgetApplied();
  }

  /**
   * Integrates the queued updates, except for operations that wait for missing ones. Returns the resulting changes.
   * @param onError receives the error of an operation, which is then skipped; it may throw to stop the work
   */
  *#integrate(onError: (error: unknown) => void): Steps<DocChanges> {
    const changes: DocChanges = { starts: new Map(), deletions: new Map() };
    const doc = this.#doc;
    const { recorders } = this.#integration.transactions;
    // While `changes` is registered, the integration fills it: `starts` with the first new clock of each client, and
    // `deletions` with the newly deleted ranges.
    recorders.add(changes);
    this.#isHalfIntegrated = true;
    try {
      for (const step of this.#whileBusy(this.#integration.run(onError))) {
        this.#abortIfOutOfMemory();
        yield step;
      }
      this.#isHalfIntegrated = false;
    } finally {
      recorders.delete(changes);
    }
    // If the updates had operations under this document's client number, another client uses it too. Take a new one.
    if (changes.starts.has(doc.clientID)) doc.clientID = this.#nextClient();
    yield* this.#measureIfDoubled();
    return changes;
  }

  #newDocument(): Y.Doc {
    const client = this.#nextClient();
    // Without a guid, Yjs would draw 31 random numbers for one.
    const doc = new Y.Doc({ guid: String(client) });
    doc.clientID = client;
    return doc;
  }
}

/**
 * Whether the document already had some operations of an update, or many of its deletions. This shows in a comparison
 * with the changes that the update has caused. Example: an editor that reconnects repeats all its deletions.
 */
function* isPartlyKnown(update: SortedUpdate, { starts, deletions }: DocChanges): Steps<boolean> {
  // An operation was known if the update begins at an earlier clock than the changes. A deleted range was known if it
  // is in the update, but not in the changes.
  let hasKnownOperations = false;
  let repeatedRanges = update.rangeCount;
  yield* forEachInSteps(
    update.starts,
    ([client, clock]) => (hasKnownOperations ||= clock < (starts.get(client) ?? Infinity)),
  );
  yield* forEachInSteps(deletions.values(), (ranges) => (repeatedRanges -= ranges.length));
  return hasKnownOperations || repeatedRanges > MAX_REPEATED_RANGES;
}

function isEmpty({ starts, deletions }: DocChanges): boolean {
  return starts.size === 0 && deletions.size === 0;
}

/** The error callback for stored updates: all replicas skip an operation that Yjs can decode but not integrate. */
function skipOperation(): void {}

/** The error callback for a client's new update: one failed operation refuses the whole update. */
function refuseUpdate(error: unknown): never {
  if (error instanceof MerganserError) throw error;
  throw new MerganserError('BAD_VALUE', `Yjs cannot integrate the update: ${(error as Error).message}`);
}
