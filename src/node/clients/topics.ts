/**
 * Subscriptions of clients. Identical subscriptions share one topic: a single watcher in the store, and one encoding of
 * the value per change, regardless of the number of subscribers. Example: a thousand clients subscribe to the counter
 * `calls`. After an increment, the node reads and encodes the value once, and sends it a thousand times.
 *
 * A failing read does not end a subscription, because its cause can disappear: a conflicting type can be deleted, a list
 * that is too long can become shorter, and a node at its limit of live queries has room again when others end.
 * Subscribers receive the error, and the value once it can be read again.
 *
 * Invariant: a change only marks the subscribers, and each one reads the value when its socket has room. Nothing is
 * queued in between, so a slow reader costs one mark and skips intermediate values. A value that takes long to read is
 * read again only after a pause of the same length, so that a large value that changes constantly leaves time for
 * other clients. Only a new subscriber does not wait for the end of this pause.
 */
import { Writer } from '../../base/bytes.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { LATER, type Steps } from '../../base/steps.js';
import { MerganserError } from '../../base/error.js';
import { days, type Span } from '../../store/calendar.js';
import type { Follower } from '../../store/collections/followers.js';
import type { Engine } from '../../store/engine.js';
import { bytesOf, type Pieces } from '../../protocol/pieces.js';
import { ValueEncoder } from '../../protocol/value-encoder.js';
import { Op } from '../../protocol/methods.js';
import { encodeOperands } from '../../protocol/operation-codec.js';
import type { Operation } from '../../protocol/operands.js';
import { writeTarget } from '../../protocol/key-target.js';
import type { InternalErrors } from '../internal-errors.js';
import type { Attempt } from '../memory/read-pace.js';
import type { Timers } from '../timers.js';
import { CleanupQueue } from './cleanup-queue.js';
import { followCollection, isCollectionRead, readCollection } from './collections.js';
import { performRead } from './operations.js';
import { Target, targetBytes } from './target.js';
import { TurnQueue } from './turn-queue.js';

export interface Subscriber {
  /** The topic keeps the subscriber's part of its memory in this sum. */
  readonly account?: { bytes: number };
  /** Called when the value may have changed. */
  changed(): void;
}

/** The parts of the gateway that topics use. */
export interface TopicHost {
  readonly store: Engine;
  readonly internalErrors: InternalErrors;
  readonly timers: Timers;
}

/** A value that takes longer to read is read again only after a pause. */
const LONG_READ_MS = 5;
/** Measured memory of a topic with its watcher, and of an error with its stack. */
const TOPIC_BYTES = 1200;
const ERROR_BYTES = 2600;
/** Approximate memory for each byte of an encoded read, which is kept as the id and as operands. */
const READ_FACTOR = 3;
/** The same for the query of a collection, which is also kept in decoded form. */
const QUERY_FACTOR = 40;
/** Accounts are corrected when they are wrong by this factor. So not each subscriber that leaves visits all others. */
const TOLERATED_FACTOR = 1.125;

export class Topic {
  readonly id: string;
  /** Approximate memory for the key and the operands. */
  readonly #ownBytes: number;
  readonly #host: TopicHost;
  readonly #target: Target;
  readonly #operation: Operation;
  readonly #subscribers = new Set<Subscriber>();
  /** The memory that is in the account of each subscriber. */
  #chargedBytes = 0;
  /** For the read of a key. */
  readonly #unwatch: (() => void) | undefined;
  /** For the query of a collection, as soon as the store has room for it. */
  #follower: Follower | undefined;
  #hasEnded = false;
  /** The last value that was read, encoded, or the error of reading it. */
  #lastAnswer: Pieces | MerganserError | undefined;
  /** Counts the changes of `#lastAnswer`. */
  #version = 0;
  /** Whether the value may have changed since the last read. */
  #isStale = true;
  /** Whether the next read can find a change of which the earlier subscribers were not notified. */
  #mayFindNews = false;
  /** The position of the changes feed at the start of the last read. */
  #readAt = 0;
  #isReading = false;
  /** The encoder of the read that runs. */
  #encoder: ValueEncoder | undefined;
  /** The number of reads that have begun, and the number of the last complete one. */
  #reads = 0;
  #lastCompleteRead = 0;
  /** The end of the pause after a long read, by `performance.now`. Subscribers learn of changes only after it. */
  #pausedUntil = 0;
  /** Cancels the report of a change that waits for the end of the pause. */
  #cancelNotification: (() => void) | undefined;
  /** The current day, for subscriptions to a value of today. */
  #currentDay: Span | undefined;

  constructor(id: string, host: TopicHost, target: Target, operation: Operation) {
    this.id = id;
    this.#host = host;
    this.#target = target;
    this.#ownBytes = targetBytes(target) + id.length * (isCollectionRead(operation.code) ? QUERY_FACTOR : READ_FACTOR);
    const { value } = operation;
    // A copy, because the value of a client would keep its whole message in memory.
    this.#operation = { ...operation, value: EncodedValue.is(value) ? new EncodedValue(value.encoded.slice()) : value };
    try {
      if (isCollectionRead(operation.code)) this.#follow();
      else this.#unwatch = host.store.watch(target.type, target.key, () => this.#changed());
    } catch (error) {
      // Each read tries again, and reports this error.
      if (!(error instanceof MerganserError && error.code === 'TOO_MANY_SUBSCRIPTIONS')) throw error;
    }
  }

  /** Approximate memory, without the value. */
  get bytes(): number {
    const errorBytes = this.#lastAnswer instanceof MerganserError ? ERROR_BYTES : 0;
    return TOPIC_BYTES + this.#ownBytes + errorBytes + (this.#follower?.usedBytes() ?? 0);
  }

  /** Follows the query, unless that was done. A read that was waiting can begin after the end of the topic. */
  #follow(): Follower | undefined {
    if (!this.#hasEnded) this.#follower ??= followCollection(this.#host.store, this.#operation, () => this.#changed());
    return this.#follower;
  }

  /**
   * Lets the next read include all writes so far. The store reports changes only at the end of a step, and a new
   * subscriber must not receive a value that lacks its own acknowledged write. So a key is read again if any key was
   * written earlier in this step.
   */
  catchUp(): void {
    const { store } = this.#host;
    const { changes, overlay } = store.replica;
    // If all writes are reported, those that concern this topic have marked it as stale.
    const areAllReported = (): boolean =>
      !this.#errorMayDisappear && (this.#follower?.catchUp() ?? store.hasNotifiedKeyWatchers);
    if (overlay === undefined && (changes.seal() === this.#readAt || areAllReported())) return;
    this.#isStale = true;
    this.#mayFindNews = true;
  }

  /** The length of the last value, or of the one that is being encoded if that is longer. */
  get valueBytes(): number {
    const last = this.#lastAnswer;
    const lastBytes = last === undefined || last instanceof MerganserError ? 0 : bytesOf(last);
    return Math.max(lastBytes, this.#encoder?.size ?? 0);
  }

  /** Like `read`, for a subscriber that waits for room (memory/read-pace.ts). The topic keeps a withdrawn value. */
  attempt(): Attempt<Pieces | MerganserError> {
    return { steps: this.read(), bytes: () => this.valueBytes, withdraw: () => undefined };
  }

  /** Returns the encoded value, or the error of reading it. Returns the same object until the value has changed. */
  *read(): Steps<Pieces | MerganserError> {
    // A read that begins after this call is recent enough, because the subscriber is notified of later changes.
    const earlierReads = this.#reads;
    const isAnswered = (): boolean => this.#lastCompleteRead > earlierReads;
    // Another subscriber is reading the value.
    while (this.#isReading && !isAnswered()) yield LATER;
    const last = this.#lastAnswer;
    if (last !== undefined && (!this.#isStale || isAnswered())) return last;
    this.#isStale = false;
    this.#isReading = true;
    this.#reads++;
    this.#readAt = this.#host.store.replica.changes.seal();
    const mayFindNews = this.#mayFindNews;
    this.#mayFindNews = false;
    let isComplete = false;
    const began = performance.now();
    try {
      const next = yield* this.#readAnew();
      isComplete = true;
      this.#lastCompleteRead = this.#reads;
      const now = performance.now();
      const readMs = now - began;
      if (readMs > LONG_READ_MS) this.#pausedUntil = now + readMs;
      if (last === undefined || !sameAnswer(last, next)) {
        this.#lastAnswer = next;
        this.#version++;
      }
      return this.#lastAnswer as Pieces | MerganserError;
    } finally {
      this.#isReading = false;
      this.#encoder = undefined;
      this.#divideMemory();
      // The read was interrupted because its subscriber disconnected.
      if (!isComplete) this.#isStale = true;
      // The follower tracks the new result now, so it would not report a document that has left the previous one.
      if (mayFindNews && (!isComplete || this.#lastAnswer !== last)) this.#notify();
    }
  }

  /** A number that identifies a result of `read`; undefined if there is a newer one. */
  versionOf(answer: Pieces | MerganserError): number | undefined {
    return answer === this.#lastAnswer ? this.#version : undefined;
  }

  /** Notifies the subscribers if the value may have changed without a write: a new day has begun, or it is an error. */
  refresh(): void {
    const { wall } = this.#host.store.replica.clock;
    const isAnotherDay =
      this.#currentDay !== undefined && (wall < this.#currentDay.from || wall >= this.#currentDay.to);
    if (isAnotherDay || this.#errorMayDisappear) this.#changed();
  }

  /** Whether the last read has failed for a cause that can disappear without a notification. */
  get #errorMayDisappear(): boolean {
    // VALUE_TOO_LARGE is not tried again: only a write makes the value smaller, and encoding takes long.
    return this.#lastAnswer instanceof MerganserError && this.#lastAnswer.code !== 'VALUE_TOO_LARGE';
  }

  *#readAnew(): Steps<Pieces | MerganserError> {
    const { store, internalErrors } = this.#host;
    try {
      const answer = isCollectionRead(this.#operation.code)
        ? readCollection(store, this.#operation, this.#follow())
        : performRead(store, this.#target, this.#operation);
      this.#encoder = new ValueEncoder();
      const encoded = yield* this.#encoder.encode(answer);
      this.#currentDay = dayOfRead(this.#operation, store.replica.clock.wall);
      return encoded;
    } catch (error) {
      return internalErrors.report(error);
    }
  }

  add(subscriber: Subscriber): void {
    this.#subscribers.add(subscriber);
    charge(subscriber, this.#chargedBytes);
    this.#divideMemory();
  }

  /** Divides the memory among the present subscribers, also among those that do not read. */
  #divideMemory(): void {
    if (this.size === 0) return;
    const before = this.#chargedBytes;
    const bytes = Math.ceil((this.bytes + this.valueBytes) / this.size);
    if (bytes <= before * TOLERATED_FACTOR && before <= bytes * TOLERATED_FACTOR) return;
    this.#chargedBytes = bytes;
    for (const subscriber of this.#subscribers) charge(subscriber, bytes - before);
  }

  /** Number of subscribers. */
  get size(): number {
    return this.#subscribers.size;
  }

  /** Removes a subscriber. Returns whether no subscriber is left. */
  remove(subscriber: Subscriber): boolean {
    if (this.#subscribers.delete(subscriber)) charge(subscriber, -this.#chargedBytes);
    this.#divideMemory();
    return this.#subscribers.size === 0;
  }

  end(): void {
    this.#hasEnded = true;
    this.#follower?.end();
    this.#unwatch?.();
    this.#cancelNotification?.();
  }

  #changed(): void {
    this.#isStale = true;
    const pause = this.#pausedUntil - performance.now();
    if (pause > 0) this.#cancelNotification ??= this.#host.timers.after(pause, () => this.#notify());
    else this.#notify();
  }

  #notify(): void {
    this.#cancelNotification?.();
    this.#cancelNotification = undefined;
    for (const subscriber of this.#subscribers) subscriber.changed();
  }
}

function charge({ account }: Subscriber, bytes: number): void {
  if (account !== undefined) account.bytes += bytes;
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

  /** Returns the topic for a read of a key. Errors: those of the key and its options. */
  open(target: Target, operation: Operation): Topic {
    if (operation.code === Op.store.keys || operation.code === Op.store.ids)
      throw new MerganserError('BAD_ARGUMENT', 'a list of keys cannot be subscribed to');
    const id = queryId(target, operation);
    const existing = this.#topics.get(id);
    existing?.catchUp();
    if (existing !== undefined) return existing;
    target.checkOptions(this.#host.store);
    const topic = new Topic(id, this.#host, new Target(target.type, target.key, target.options), operation);
    this.#topics.set(id, topic);
    return topic;
  }

  /** Checks for values that have changed without a write. Called every few seconds. */
  refresh(): void {
    for (const topic of this.#topics.values()) topic.refresh();
  }

  leave(topic: Topic, subscriber: Subscriber): void {
    if (!topic.remove(subscriber)) return;
    topic.end();
    this.#topics.delete(topic.id);
  }
}

/** Identifies a query by its encoding, which is the same for identical queries only. */
function queryId(target: Target, operation: Operation): string {
  const writer = new Writer();
  writeTarget(writer, target);
  writer.byte(operation.code);
  encodeOperands(writer, { ...operation, targetNumber: 0 });
  return Buffer.from(writer.finish()).toString('latin1');
}
