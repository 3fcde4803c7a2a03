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
 *   2. Each subscriber calls `read` when its socket has room.
 *   3. The first of them reads the store and caches the *answer*: the encoded value (`Pieces`, a list of buffers) or an
 *      error. A large value takes several steps. The other subscribers wait for that answer, and share it.
 *
 * A long read is followed by a *cooldown* of the same length, during which notifications are deferred. A large value
 * that changes constantly thus leaves time for other clients. A new subscriber does not wait for the cooldown.
 *
 * The memory of a topic is charged to its subscribers in equal parts (`#divideMemory`).
 */
import { Writer } from '../../base/bytes.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { LATER, type Steps } from '../../base/steps.js';
import { MerganserError } from '../../base/error.js';
import { days, type Span } from '../../store/calendar.js';
import type { Follower } from '../../store/collections/followers.js';
import type { Engine } from '../../store/engine.js';
import { totalLength, type Pieces } from '../../protocol/pieces.js';
import { ValueEncoder } from '../../protocol/value-encoder.js';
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
import { TurnQueue } from '../runtime/turn-queue.js';

/** The parts of the service that topics use. */
export interface TopicHost {
  readonly store: Engine;
  readonly internalErrors: InternalErrors;
  readonly timers: Timers;
}

/** A read that takes longer than this is followed by a cooldown. */
const LONG_READ_MS = 5;
/** The date is polled, because a timer for midnight would miss a jump of the wall clock, as after a sleep. */
const DATE_CHECK_MS = 1000;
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
  #hasEnded = false;
  /** The last value that was read, encoded, or the error of reading it. */
  #lastAnswer: Pieces | MerganserError | undefined;
  /** Counts the changes of `#lastAnswer`. */
  #version = 0;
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
  /** The calendar day of the last read, if the value depends on the date. `checkDate` uses it to detect midnight. */
  #currentDay: Span | undefined;

  constructor(id: string, host: TopicHost, target: Target, operation: Operation) {
    this.id = id;
    this.#host = host;
    this.#target = target;
    this.#ownBytes = targetBytes(target) + id.length * (isCollectionRead(operation.code) ? QUERY_FACTOR : READ_FACTOR);
    const { value } = operation;
    // Copy the operand's bytes, because they are a view that would keep the client's whole message in memory.
    this.#operation = { ...operation, value: EncodedValue.is(value) ? new EncodedValue(value.encoded.slice()) : value };
    try {
      if (isCollectionRead(operation.code)) this.#ensureLiveQuery();
      else this.#unwatch = host.store.watch(target.type, target.key, () => this.#invalidate());
    } catch (error) {
      // At the limit of live queries, create the topic anyway. Each read tries again, and reports the error.
      if (!(error instanceof MerganserError && error.code === 'TOO_MANY_SUBSCRIPTIONS')) throw error;
    }
  }

  /** Approximate memory, without the value. */
  get bytes(): number {
    const errorBytes = this.#lastAnswer instanceof MerganserError ? ERROR_BYTES : 0;
    return TOPIC_BYTES + this.#ownBytes + errorBytes + (this.#liveQuery?.usedBytes() ?? 0);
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
    const lastBytes = last === undefined || last instanceof MerganserError ? 0 : totalLength(last);
    return Math.max(lastBytes, this.#encoder?.size ?? 0);
  }

  /**
   * Wraps `read` for `ReadPace`, which may discard a long answer and retry it when more memory is free. `withdraw` has
   * nothing to discard, because the value stays cached in the topic.
   */
  attempt(): Attempt<Pieces | MerganserError> {
    return { steps: this.read(), bytes: () => this.valueBytes, withdraw: () => undefined };
  }

  /** Returns the encoded value, or the error of reading it. Returns the same object until the value has changed. */
  *read(): Steps<Pieces | MerganserError> {
    // Subscribers share reads. Any read that begins after this call is recent enough, even if the value is stale again
    // when it ends, because the subscriber is notified of those later changes.
    const earlierReads = this.#startedReads;
    const isAnswered = (): boolean => this.#lastCompleteRead > earlierReads;
    // Only one read runs at a time, so wait while another subscriber is reading.
    while (this.#isReading && !isAnswered()) yield LATER;
    const last = this.#lastAnswer;
    if (last !== undefined && (!this.#isStale || isAnswered())) return last;
    this.#isStale = false;
    this.#isReading = true;
    this.#startedReads++;
    this.#feedPosition = this.#host.store.replica.changes.seal();
    const mayFindUnreported = this.#mayFindUnreported;
    this.#mayFindUnreported = false;
    let isComplete = false;
    const began = performance.now();
    try {
      const next = yield* this.#readFromStore();
      isComplete = true;
      this.#lastCompleteRead = this.#startedReads;
      const now = performance.now();
      const readMs = now - began;
      if (readMs > LONG_READ_MS) this.#cooldownUntil = now + readMs;
      if (last === undefined || !sameAnswer(last, next)) {
        this.#lastAnswer = next;
        this.#version++;
      }
      return this.#lastAnswer as Pieces | MerganserError;
    } finally {
      this.#isReading = false;
      this.#encoder = undefined;
      this.#divideMemory();
      // If the read was abandoned because its subscriber disconnected, the next subscriber must read again.
      if (!isComplete) this.#isStale = true;
      // A read forced by `catchUp` may have seen a change before the store reported it. Notify the other subscribers
      // here, because the report may never come. Example: a document has left the result. The live query now tracks the
      // new result, so it considers the change of that document irrelevant.
      if (mayFindUnreported && (!isComplete || this.#lastAnswer !== last)) this.#notifySubscribers();
    }
  }

  /** A number that identifies a result of `read`; undefined if there is a newer one. */
  versionOf(answer: Pieces | MerganserError): number | undefined {
    return answer === this.#lastAnswer ? this.#version : undefined;
  }

  /** Triggers a new read after a transient error. */
  refresh(): void {
    if (this.#hasTransientError) this.#invalidate();
  }

  /** Triggers a new read if the date has changed since the last one. */
  checkDate(): void {
    const { wall } = this.#host.store.replica.clock;
    const isAnotherDay =
      this.#currentDay !== undefined && (wall < this.#currentDay.from || wall >= this.#currentDay.to);
    if (isAnotherDay) this.#invalidate();
  }

  /** Whether the last read failed with an error that may be transient, and can go away without any notification. */
  get #hasTransientError(): boolean {
    // VALUE_TOO_LARGE is not tried again: only a write makes the value smaller, and encoding takes long.
    return this.#lastAnswer instanceof MerganserError && this.#lastAnswer.code !== 'VALUE_TOO_LARGE';
  }

  *#readFromStore(): Steps<Pieces | MerganserError> {
    const { store, internalErrors } = this.#host;
    // Taken first, so that a read that spans midnight is repeated.
    const { wall } = store.replica.clock;
    try {
      const value = isCollectionRead(this.#operation.code)
        ? readCollection(store, this.#operation, this.#ensureLiveQuery())
        : performRead(store, this.#target, this.#operation);
      this.#encoder = new ValueEncoder();
      const encoded = yield* this.#encoder.encode(value);
      // Lets `ReadPace` count a long answer before it is sent.
      if (EncodedValue.is(value) && value.encoded.length >= LONG_ANSWER_BYTES) yield;
      this.#currentDay = dayOfRead(this.#operation, wall);
      return encoded;
    } catch (error) {
      return internalErrors.report(error);
    }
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
    this.#liveQuery?.end();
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

/** The calendar day on which the result of a read depends, in the read's time zone; undefined for most reads. */
function dayOfRead({ code, name, value }: Operation, now: number): Span | undefined {
  // The time zone is in the operand `value` for `today`, and in `name` for `days` (protocol/operands.ts).
  if (code === Op.window.today) return days(value as string, now, 1)[0];
  return code === Op.window.days ? days(name, now, 1)[0] : undefined;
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
  /** The topics whose value depends on the date. */
  readonly #dated = new Set<Topic>();
  #cancelDateCheck: (() => void) | undefined;
  /** Removes the subscribers of closed connections. */
  readonly cleanups: CleanupQueue;

  constructor(host: TopicHost, turns: TurnQueue = new TurnQueue()) {
    this.cleanups = new CleanupQueue(turns, host.internalErrors);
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
    const topic = new Topic(id, this.#host, new Target(target.type, target.key, target.options), operation);
    this.#topics.set(id, topic);
    if (operation.code === Op.window.today || operation.code === Op.window.days) {
      if (this.#dated.size === 0) this.#scheduleDateCheck();
      this.#dated.add(topic);
    }
    return topic;
  }

  #scheduleDateCheck(): void {
    this.#cancelDateCheck = this.#host.timers.after(DATE_CHECK_MS, () => {
      this.#scheduleDateCheck();
      for (const topic of this.#dated) topic.checkDate();
    });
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
    if (this.#dated.delete(topic) && this.#dated.size === 0) this.#cancelDateCheck?.();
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
