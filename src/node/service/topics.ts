/**
 * Subscriptions of clients. Identical subscriptions share one topic: a single watcher in the store, and one encoding of
 * the value per change, regardless of the number of subscribers. Example: a thousand clients subscribe to the counter
 * `calls`. After an increment, the node reads and encodes the value once, and sends it a thousand times.
 *
 * A failing read does not end a subscription, because the error may be transient: a conflicting type can be deleted, a
 * list that is too long can shrink, and a node at its limit of live queries has room again when others end. Subscribers
 * receive the error, and later the value once it can be read again.
 *
 * Subscribers pull values, so nothing is queued for a slow client, and it skips intermediate values:
 *
 *   1. The store reports a change. `#invalidate` marks the cached answer as stale, and notifies the subscribers.
 *   2. Each subscriber calls `update` when its turn comes (runtime/push-scheduler.ts) and its socket has room.
 *   3. The first of them reads the store and caches the *answer*: the encoded value (`Pieces`, a list of buffers), a
 *      list of rows, or an error. A large value takes several steps. The others wait for that answer, and share it.
 *   4. The subscriber remembers the answer's `version`. For a list or a doc, it later needs only the patch from that version.
 *
 * A long read is followed by a *cooldown* of the same length, during which notifications are deferred. A large value
 * that changes constantly thus leaves time for other clients. A new subscriber does not wait for the cooldown.
 *
 * The memory of a topic is charged to its subscribers in equal parts (`#divideMemory`).
 */
import { performance } from '../runtime/real-time.js';
import { Writer } from '../../base/bytes.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { LATER, type Steps } from '../../base/steps.js';
import { MerganserError } from '../../base/error.js';
import type { Span } from '../../base/calendar.js';
import type { Follower } from '../../store/features/collections/followers.js';
import type { Doc } from '../../store/data-types/handles/doc.js';
import { DocEncoding } from '../../store/data-types/yjs/doc-encoding.js';
import type { Engine } from '../../store/engine.js';
import { totalLength, type Pieces } from '../../protocol/pieces.js';
import { checkAnswer, ValueEncoder } from '../../protocol/value-encoder.js';
import { Op } from '../../protocol/methods.js';
import { encodeOperands } from '../../protocol/operation-codec.js';
import type { Operation } from '../../protocol/operands.js';
import { writeTarget } from '../../protocol/key-target.js';
import type { InternalErrors } from '../runtime/internal-errors.js';
import { type Attempt, LONG_ANSWER_BYTES } from '../memory/read-pace.js';
import type { Timers } from '../runtime/timers.js';
import { CleanupQueue } from '../runtime/cleanup-queue.js';
import { followCollection, isCollectionRead, readCollection } from './collections.js';
import { performRead } from './operations.js';
import { Target, targetBytes } from './target.js';
import { type Subscriber, TopicSubscribers } from './topic-subscribers.js';
import { PieceList } from './live/piece-list.js';
import { RowList, rowsIn } from './live/row-list.js';
import type { View } from './live/sorted-view.js';
import { validityOf } from './live/validity.js';
import { viewOf } from './live/views.js';
import { assert } from '../../base/assert.js';
import { readChangesOperand } from '../../protocol/changes.js';
import { readTotalsOperand } from '../../protocol/totals.js';
import type { TotalsReader } from '../../store/features/totals/open-totals.js';

/** The parts of the service that topics use. */
export interface TopicHost {
  readonly store: Engine;
  readonly internalErrors: InternalErrors;
  readonly timers: Timers;
}

/** A read that takes longer than this is followed by a cooldown. */
const LONG_READ_MS = 5;
/** The clock is polled at least this often, because one long timer would miss a jump, as after a sleep. */
const CLOCK_CHECK_MS = 1000;
/** The shortest time between two polls, each of which visits all topics that depend on the clock. */
const MIN_CLOCK_CHECK_MS = 20;
/** A shorter list is read again, which costs little and keeps even its unspecified order equal to that of a read. */
const MIN_VIEW_ROWS = 64;
/** Measured memory of a topic with its watcher, and of an error with its stack. */
const TOPIC_BYTES = 1200;
const ERROR_BYTES = 2600;
/**
 * Approximate memory of a topic per byte of its id. The id encodes the operands, which the topic also keeps separately.
 */
const READ_FACTOR = 3;
/** Replaces READ_FACTOR for the query of a collection, which is also kept in decoded form. */
const QUERY_FACTOR = 40;

export class Topic {
  readonly id: string;
  /** Approximate memory for the key and the operands. */
  readonly #ownBytes: number;
  readonly #host: TopicHost;
  readonly #target: Target;
  readonly #operation: Operation;
  readonly #subscribers = new TopicSubscribers();
  /** Stops watching the key. Undefined for the query of a collection, which uses `#liveQuery` instead. */
  readonly #unwatch: (() => void) | undefined;
  /** The live query that reports changes of a collection's result. Undefined while the store has too many of them. */
  #liveQuery: Follower | undefined;
  readonly #totals: TotalsReader | undefined;
  #hasEnded = false;
  /** The last value that was read, encoded, or the error of reading it. */
  #lastAnswer: Pieces | RowList | PieceList | MerganserError | undefined;
  /** Rises with each change of the answer. */
  version = 0;
  /** Maintains the plain data of a doc. */
  readonly #docEncoding: DocEncoding | undefined;
  /** Maintains a long list. */
  #view: View | undefined;
  /** False if the view has dropped changes that the list lacks, because a whole read was abandoned. */
  #isViewInStep = false;
  /** Asks for a check of the clock by this time. */
  readonly #expiresAt: (topic: Topic, time: number) => void;
  /** Whether the value may have changed since the last read. */
  #isStale = true;
  /** Set by `catchUp`: the next read may see a change that the store has not reported to the existing subscribers. */
  #mayFindUnreported = false;
  /** The end of the store's changes feed (`changes.seal()`) when the last read began. Any write advances the feed. */
  #feedPosition = 0;
  #isReading = false;
  /** The encoder of the read in progress, for `valueBytes`. */
  #encoder: ValueEncoder | undefined;
  /** The number of reads from the store that have begun. It is also the sequence number of the latest read. */
  #startedReads = 0;
  /** The sequence number of the last read that ran to its end. */
  #lastCompleteRead = 0;
  /** The end of the cooldown, by `performance.now`. */
  #cooldownUntil = 0;
  /** Cancels the notification that `#invalidate` has deferred until `#cooldownUntil`. */
  #cancelNotification: (() => void) | undefined;
  /** The times in which the last read stays valid, if it depends on the clock. */
  #validity: Span | undefined;

  constructor(
    id: string,
    host: TopicHost,
    target: Target,
    operation: Operation,
    expiresAt: (topic: Topic, time: number) => void,
  ) {
    this.#expiresAt = expiresAt;
    this.id = id;
    this.#host = host;
    this.#target = target;
    const hasQuery = isCollectionRead(operation.code) || operation.code === Op.store.totals;
    this.#ownBytes = targetBytes(target) + id.length * (hasQuery ? QUERY_FACTOR : READ_FACTOR);
    const { value } = operation;
    // Copy the operand's bytes, because they are a view that would keep the client's whole message in memory.
    this.#operation = { ...operation, value: EncodedValue.is(value) ? new EncodedValue(value.encoded.slice()) : value };
    if (operation.code === Op.doc.json) this.#docEncoding = new DocEncoding((part) => new ValueEncoder().encode(part));
    try {
      if (isCollectionRead(operation.code)) this.#ensureLiveQuery();
      else if (operation.code === Op.store.totals)
        this.#totals = host.store.openTotals.follow(readTotalsOperand(operation), () => this.#invalidate());
      else if (operation.code === Op.store.changes)
        this.#unwatch = host.store.feeds.watch(readChangesOperand(operation).prefix, () => this.#invalidate());
      else this.#unwatch = host.store.watch(target.type, target.key, () => this.#invalidate());
    } catch (error) {
      // At the limit of live queries, create the topic anyway. Each read tries again, and reports the error.
      const isAtLimit = error instanceof MerganserError && error.code === 'TOO_MANY_SUBSCRIPTIONS';
      if (!isAtLimit || !isCollectionRead(operation.code)) throw error;
    }
  }

  /** Approximate memory, without the value. */
  get bytes(): number {
    const errorBytes = this.#lastAnswer instanceof MerganserError ? ERROR_BYTES : 0;
    const list = isPatchable(this.#lastAnswer) ? this.#lastAnswer : undefined;
    const viewBytes = (this.#view ?? this.#docEncoding)?.usedBytes ?? 0;
    const listBytes = list === undefined ? 0 : list.usedBytes - list.encodedBytes + viewBytes;
    return TOPIC_BYTES + this.#ownBytes + errorBytes + listBytes + (this.#liveQuery?.usedBytes() ?? 0);
  }

  /** Starts the live query if necessary. A read that is still in flight after `end` must not start it again. */
  #ensureLiveQuery(): Follower | undefined {
    if (!this.#hasEnded)
      this.#liveQuery ??= followCollection(this.#host.store, this.#operation, () => this.#invalidate());
    return this.#liveQuery;
  }

  /**
   * Called before a new subscriber joins an existing topic. Marks the cached value as stale if it may lack a write. The
   * store notifies watchers only at the end of a step, so without this, a client that writes and then subscribes could
   * receive a value without its own write.
   */
  catchUp(): void {
    const { store } = this.#host;
    const { changes, overlay } = store.replica;
    this.checkClock();
    // An overlay is a large frame from a peer that counts as applied, but is still being merged into the cells. Neither
    // the feed nor the watchers know all of its changes yet, so it always requires a new read.
    if (overlay === undefined) {
      const isStoreUnchanged = changes.seal() === this.#feedPosition;
      if (isStoreUnchanged) return;
      if (!this.#hasTransientError) {
        // Make a live query report its pending changes now. It returns false if there are too many.
        const areAllReported = this.#liveQuery?.catchUp() ?? store.hasNotifiedKeyWatchers;
        // `#invalidate` has then been called if a write concerned this topic.
        if (areAllReported) return;
      }
    }
    this.#isStale = true;
    this.#mayFindUnreported = true;
  }

  /** The length of the last value, or of the one that is being encoded if that is longer. */
  get valueBytes(): number {
    const last = this.#lastAnswer;
    if (last === undefined || last instanceof MerganserError) return this.#encoder?.size ?? 0;
    return Math.max(isPatchable(last) ? last.encodedBytes : totalLength(last), this.#encoder?.size ?? 0);
  }

  /** Like `valueBytes`, for a subscriber that accepts a patch from this version. */
  bytesSince(version: number): number {
    return Math.max(this.patchSince(version)?.length ?? this.valueBytes, this.#encoder?.size ?? 0);
  }

  /** Whether `answer` and `patchSince` are up to date without `update`. */
  get isCurrent(): boolean {
    return !this.#isStale && !this.#isReading;
  }

  /** Whether all subscribers were sent the present answer. */
  get isSent(): boolean {
    return this.isCurrent && this.#subscribers.areArmed;
  }

  /** The encoded value, or the error of reading it. The same object until the value has changed. */
  get answer(): Pieces | MerganserError {
    const last = this.#lastAnswer;
    assert(last !== undefined, 'a topic is read before its answer is used');
    return isPatchable(last) ? last.whole() : last;
  }

  /** Whether the answer is a list that patches may follow. */
  get isList(): boolean {
    return this.#lastAnswer instanceof RowList;
  }

  /** Whether the answer is a doc, whose patches are of another kind. */
  get isDoc(): boolean {
    return this.#lastAnswer instanceof PieceList;
  }

  /** The patch from a version to the answer; undefined if the subscriber needs the whole answer. */
  patchSince(version: number): Uint8Array | undefined {
    return isPatchable(this.#lastAnswer) ? this.#lastAnswer.patchSince(version) : undefined;
  }

  /**
   * Wraps `read` for `ReadPace`, which may discard a long answer and retry it when more memory is free. `withdraw` has
   * nothing to discard, because the value stays cached in the topic.
   */
  attempt(): Attempt<Pieces | MerganserError> {
    return { steps: this.read(), bytes: () => this.valueBytes, withdraw: () => undefined };
  }

  *read(): Steps<Pieces | MerganserError> {
    yield* this.update();
    return this.answer;
  }

  /** Makes the answer include all changes so far. */
  *update(): Steps<void> {
    // Subscribers share reads. Any read that begins after this call is recent enough, even if the value is stale again
    // when it ends, because the subscriber is notified of those later changes.
    const earlierReads = this.#startedReads;
    const isAnswered = (): boolean => this.#lastCompleteRead > earlierReads;
    // Only one read runs at a time, so wait while another subscriber is reading.
    while (this.#isReading && !isAnswered()) yield LATER;
    if (this.#lastAnswer !== undefined && (!this.#isStale || isAnswered())) return;
    const { version } = this;
    this.#isStale = false;
    this.#isReading = true;
    this.#startedReads++;
    this.#feedPosition = this.#host.store.replica.changes.seal();
    const mayFindUnreported = this.#mayFindUnreported;
    this.#mayFindUnreported = false;
    let isComplete = false;
    const began = performance.now();
    try {
      yield* this.#readFromStore();
      isComplete = true;
      this.#lastCompleteRead = this.#startedReads;
      const now = performance.now();
      const readMs = now - began;
      if (readMs > LONG_READ_MS) this.#cooldownUntil = now + readMs;
    } finally {
      this.#isReading = false;
      this.#encoder = undefined;
      this.#divideMemory();
      // If the read was abandoned because its subscriber disconnected, the next subscriber must read again.
      if (!isComplete) this.#isStale = true;
      // A read forced by `catchUp` may have seen a change before the store reported it. Notify the other subscribers
      // here, because the report may never come. Example: a document has left the result. The live query now tracks the
      // new result, so it considers the change of that document irrelevant.
      if (mayFindUnreported && (!isComplete || this.version !== version)) this.#notifySubscribers();
    }
  }

  /** Triggers a new read after a transient error. */
  refresh(): void {
    if (this.#hasTransientError) this.#invalidate();
  }

  /** Triggers a new read if the last one has expired. Returns when it expires; undefined if it has, or never will. */
  checkClock(): number | undefined {
    if (this.#validity === undefined) return undefined;
    const { wall } = this.#host.store.replica.clock;
    if (wall >= this.#validity.from && wall < this.#validity.to) return this.#validity.to;
    this.#validity = undefined;
    this.#invalidate();
    return undefined;
  }

  /** Whether the last read failed with an error that may be transient, and can go away without any notification. */
  get #hasTransientError(): boolean {
    // VALUE_TOO_LARGE is not tried again: only a write makes the value smaller, and encoding takes long.
    return this.#lastAnswer instanceof MerganserError && this.#lastAnswer.code !== 'VALUE_TOO_LARGE';
  }

  *#readFromStore(): Steps<void> {
    const { store, internalErrors } = this.#host;
    // Taken first, so that a read that spans the end of its validity is repeated.
    const { wall } = store.replica.clock;
    try {
      if (this.#docEncoding !== undefined) yield* this.#readDoc(this.#docEncoding);
      else if (!(yield* this.#updateView())) yield* this.#readWhole();
      this.#validity = validityOf(this.#operation, wall);
      if (this.#validity !== undefined && !this.#hasEnded) this.#expiresAt(this, this.#validity.to);
    } catch (error) {
      this.#docEncoding?.forget();
      this.#setAnswer(internalErrors.report(error));
    }
  }

  *#readDoc(encoding: DocEncoding): Steps<void> {
    try {
      const doc = this.#target.handle(this.#host.store) as Doc;
      const pieces = yield* doc.convertInSteps(encoding.piecesOf.bind(encoding));
      checkAnswer(totalLength(pieces));
      const last = this.#lastAnswer;
      const list = last instanceof PieceList ? last : new PieceList(pieces, this.version + 1);
      if (list === last) list.assign(pieces);
      [this.#lastAnswer, this.version] = [list, list.version];
    } finally {
      // A read may still be in flight after `end`.
      if (this.#hasEnded) encoding.forget();
    }
  }

  /** Returns false if the value must be read as a whole. */
  *#updateView(): Steps<boolean> {
    const list = this.#lastAnswer;
    if (!(list instanceof RowList) || list.isTooLarge || !this.#isViewInStep) return false;
    if (this.#view === undefined || !(yield* this.#view.update(list))) return false;
    this.version = list.version;
    return true;
  }

  *#readWhole(): Steps<void> {
    const { store } = this.#host;
    const [operation, last] = [this.#operation, this.#lastAnswer];
    const follower = isCollectionRead(operation.code) ? this.#ensureLiveQuery() : undefined;
    const mayBeLong = last === undefined || (last instanceof RowList && last.length >= MIN_VIEW_ROWS);
    if (mayBeLong && !this.#hasEnded) this.#view ??= viewOf(store, this.#target, operation, follower);
    this.#isViewInStep = false;
    this.#view?.restart();
    const value = follower
      ? readCollection(store, operation, follower)
      : (this.#totals?.read() ?? performRead(store, this.#target, operation));
    this.#encoder = new ValueEncoder();
    const encoded = yield* this.#encoder.encode(value);
    // Lets `ReadPace` count a long answer before it is sent.
    if (EncodedValue.is(value) && value.encoded.length >= LONG_ANSWER_BYTES) yield;
    const rows = yield* rowsIn(encoded, last instanceof RowList);
    if (rows === undefined || rows.length < MIN_VIEW_ROWS) this.#endView();
    if (rows === undefined) return this.#setAnswer(encoded);
    const list = last instanceof RowList ? last : new RowList(rows, this.version + 1);
    if (list === last) yield* list.assign(rows);
    [this.#lastAnswer, this.version, this.#isViewInStep] = [list, list.version, true];
    // Builds the view's index, so that the first change is as cheap as later ones.
    if (last === undefined && this.#view !== undefined && !(yield* this.#updateView())) this.#isViewInStep = false;
  }

  #endView(): void {
    this.#view?.end();
    this.#view = undefined;
  }

  #setAnswer(next: Pieces | MerganserError): void {
    const last = this.#lastAnswer;
    if (last !== undefined && !isPatchable(last) && sameAnswer(last, next)) return;
    this.#lastAnswer = next;
    this.version++;
  }

  /** Makes the topic notify a subscriber of the next change. Call it before reading for that subscriber. */
  rearm(subscriber: Subscriber): void {
    this.#subscribers.arm(subscriber);
  }

  add(subscriber: Subscriber): void {
    this.#subscribers.add(subscriber);
    this.#divideMemory();
  }

  /** Charges the topic's memory evenly to all subscribers, including those that are not reading their sockets. */
  #divideMemory(): void {
    if (this.size === 0) return;
    this.#subscribers.chargeEvenly(this.bytes + this.valueBytes);
  }

  /** The part of the topic's memory that each subscriber is charged. */
  get bytesPerSubscriber(): number {
    return this.#subscribers.chargedBytes;
  }

  /** Number of subscribers. */
  get size(): number {
    return this.#subscribers.size;
  }

  /** Removes a subscriber. Returns whether no subscriber is left. */
  remove(subscriber: Subscriber): boolean {
    this.#subscribers.delete(subscriber);
    this.#divideMemory();
    return this.#subscribers.size === 0;
  }

  end(): void {
    this.#hasEnded = true;
    this.#endView();
    this.#docEncoding?.forget();
    this.#liveQuery?.end();
    this.#totals?.end();
    this.#unwatch?.();
    this.#cancelNotification?.();
  }

  /** Marks the value as stale, and notifies the subscribers: now, or at the end of the cooldown. */
  #invalidate(): void {
    this.#isStale = true;
    const cooldownMs = this.#cooldownUntil - performance.now();
    if (cooldownMs > 0)
      this.#cancelNotification ??= this.#host.timers.after(cooldownMs, () => this.#notifySubscribers());
    else this.#notifySubscribers();
  }

  #notifySubscribers(): void {
    this.#cancelNotification?.();
    this.#cancelNotification = undefined;
    this.#subscribers.notify();
  }
}

function isPatchable(answer: unknown): answer is RowList | PieceList {
  return answer instanceof RowList || answer instanceof PieceList;
}

function sameAnswer(a: Pieces | MerganserError, b: Pieces | MerganserError): boolean {
  if (a instanceof MerganserError) return b instanceof MerganserError && a.code === b.code && a.message === b.message;
  return !(b instanceof MerganserError) && a.length === b.length && a.every((piece, i) => sameBytes(piece, b[i]));
}

function sameBytes(piece: Uint8Array, other: Uint8Array | undefined): boolean {
  return other !== undefined && Buffer.compare(piece, other) === 0;
}

export class Topics {
  readonly #host: TopicHost;
  readonly #topics = new Map<string, Topic>();
  /** The topics whose last read depends on the clock, and when the next poll is due by that clock. */
  readonly #timed = new Set<Topic>();
  #clockCheck: { readonly at: number; readonly cancel: () => void } | undefined;
  /** Removes the subscribers of closed connections. */
  readonly cleanups: CleanupQueue;

  constructor(host: TopicHost) {
    this.cleanups = new CleanupQueue(host.internalErrors);
    this.#host = host;
  }

  /** Number of topics. */
  get size(): number {
    return this.#topics.size;
  }

  /**
   * Finds or creates the topic for a read. The caller must `add` its subscriber to the topic, and later call `leave`.
   * Errors: those of the key and its options.
   */
  open(target: Target, operation: Operation): Topic {
    if (operation.code === Op.store.keys || operation.code === Op.store.ids)
      throw new MerganserError('BAD_ARGUMENT', 'a list of keys cannot be subscribed to');
    const id = topicId(target, operation);
    const existing = this.#topics.get(id);
    existing?.catchUp();
    if (existing !== undefined) return existing;
    target.checkOptions(this.#host.store);
    const copy = new Target(target.type, target.key, target.options);
    const topic = new Topic(id, this.#host, copy, operation, this.#checkClockAt);
    this.#topics.set(id, topic);
    return topic;
  }

  readonly #checkClockAt = (topic: Topic, time: number): void => {
    this.#timed.add(topic);
    const { wall } = this.#host.store.replica.clock;
    const ms = Math.min(CLOCK_CHECK_MS, Math.max(MIN_CLOCK_CHECK_MS, time - wall));
    if (this.#clockCheck !== undefined && this.#clockCheck.at <= wall + ms) return;
    this.#clockCheck?.cancel();
    this.#clockCheck = { at: wall + ms, cancel: this.#host.timers.after(ms, () => this.#checkClock()) };
  };

  #checkClock(): void {
    this.#clockCheck = undefined;
    for (const topic of Array.from(this.#timed)) {
      this.#timed.delete(topic);
      const time = topic.checkClock();
      if (time !== undefined) this.#checkClockAt(topic, time);
    }
  }

  /** Whether no subscriber waits for a change. A test cluster polls this. */
  areSent(): boolean {
    this.#host.store.notifyWatchers();
    for (const topic of this.#timed) topic.checkClock();
    return [...this.#topics.values()].every(({ isSent }) => isSent);
  }

  /** Repeats the reads that have failed. Called every few seconds. */
  refresh(): void {
    for (const topic of this.#topics.values()) topic.refresh();
  }

  /** Removes a subscriber, and ends the topic if that was the last one. */
  leave(topic: Topic, subscriber: Subscriber): void {
    const wasLast = topic.remove(subscriber);
    if (!wasLast) return;
    topic.end();
    this.#topics.delete(topic.id);
    if (!this.#timed.delete(topic) || this.#timed.size > 0) return;
    this.#clockCheck?.cancel();
    this.#clockCheck = undefined;
  }
}

/** The id of a topic: the encoded key and operation. It omits `targetNumber`, which differs between connections. */
function topicId(target: Target, operation: Operation): string {
  const writer = new Writer();
  writeTarget(writer, target);
  writer.byte(operation.code);
  encodeOperands(writer, { ...operation, targetNumber: 0 });
  return Buffer.from(writer.finish()).toString('latin1');
}
