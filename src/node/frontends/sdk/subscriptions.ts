/**
 * The subscriptions of one client connection. Each refers to a topic (topics.ts): one watched value, which is encoded
 * once for all connections that subscribe to it.
 *
 * A closed connection can leave thousands of subscriptions, so a *cleanup queue* (`topics.cleanups`) frees them in the
 * background. To bound that queue, a subscription that takes more memory first frees as much from the queue.
 *
 * Invariant: a change only marks a subscription as changed, and queues no value. When the socket has room, the
 * connection calls `takeChanged`, reads the topic's current value, and passes it to `send`.
 */
import { MerganserError } from '../../../base/error.js';
import { MAX_SUBSCRIPTIONS } from '../../../base/limits.js';
import type { AnswerWriter } from '../../../protocol/answer.js';
import { totalLength, type Pieces } from '../../../protocol/pieces.js';
import type { Operation } from '../../../protocol/operands.js';
import type { Cleanup } from '../../runtime/cleanup-queue.js';
import type { Target } from '../../service/target.js';
import type { Subscriber } from '../../service/topic-subscribers.js';
import type { Topic, Topics } from '../../service/topics.js';

/** Approximate memory of a subscription besides its value. */
const SUBSCRIPTION_BYTES = 300;

export interface Subscription extends Subscriber {
  readonly id: number;
  readonly topic: Topic;
  /**
   * The topic's version of the last value or error that was sent, to suppress duplicates. Keeping the value itself
   * would pin it in memory for as long as the client does not read.
   */
  sentVersion: number | undefined;
  /** The estimated memory of the subscription at its last `send`. The cleanup queue counts this much for freeing it. */
  bytes: number;
  /** Marks the subscription, because its value may have changed. */
  changed(): void;
}

export class Subscriptions {
  readonly #topics: Topics;
  readonly #answers: AnswerWriter;
  readonly #requestPush: () => void;
  readonly #open = new Map<number, Subscription>();
  /** Subscriptions whose value may have changed since it was last sent. */
  readonly #changed = new Set<Subscription>();
  /** This connection's portion of the memory of its topics. The topics keep it up to date. */
  #account = { bytes: 0 };

  /** @param requestPush called when a value may have changed */
  constructor(topics: Topics, answers: AnswerWriter, requestPush: () => void) {
    this.#topics = topics;
    this.#answers = answers;
    this.#requestPush = requestPush;
  }

  /** Memory of all subscriptions and their values. */
  get bytes(): number {
    return this.size * SUBSCRIPTION_BYTES + this.#account.bytes;
  }

  get size(): number {
    return this.#open.size;
  }

  /**
   * Subscribes to the result of a read, and marks it so that its first value is sent.
   * Errors: TOO_MANY_SUBSCRIPTIONS, BAD_ARGUMENT, and those of the key and its options.
   */
  open(id: number, target: Target, operation: Operation): void {
    if (this.size >= MAX_SUBSCRIPTIONS)
      throw new MerganserError('TOO_MANY_SUBSCRIPTIONS', `this connection already has ${this.size} subscriptions`);
    if (this.#open.has(id)) throw new MerganserError('BAD_ARGUMENT', `subscription ${id} is open already`);
    const topic = this.#topics.open(target, operation);
    const subscription: Subscription = {
      id,
      topic,
      account: this.#account,
      sentVersion: undefined,
      // The topic's memory is divided among its subscribers. `topic.size` does not include this one yet.
      bytes: SUBSCRIPTION_BYTES + topic.bytes / (topic.size + 1),
      changed: () => {
        this.#changed.add(subscription);
        this.#requestPush();
      },
    };
    topic.add(subscription);
    this.#topics.cleanups.free(subscription.bytes);
    this.#open.set(id, subscription);
    subscription.changed();
  }

  /** Does nothing if there is no such subscription. */
  close(id: number): void {
    const subscription = this.#open.get(id);
    if (subscription === undefined) return;
    this.#open.delete(id);
    this.#changed.delete(subscription);
    this.#topics.leave(subscription.topic, subscription);
  }

  /** Ends all subscriptions at once. If there are many, the cleanup queue detaches them from their topics later. */
  closeAll(): void {
    const ended = [...this.#open.values()];
    for (const subscription of ended) subscription.changed = ignoreChange;
    this.#open.clear();
    this.#changed.clear();
    // Start a new account, because the topics keep adjusting the old one until the cleanup is done.
    this.#account = { bytes: 0 };
    this.#topics.cleanups.add(leaveTopics(this.#topics, ended));
  }

  get hasChanged(): boolean {
    return this.#changed.size > 0;
  }

  /** Returns the subscription that changed first, and removes its mark. */
  takeChanged(): Subscription | undefined {
    for (const subscription of this.#changed) {
      this.#changed.delete(subscription);
      return subscription;
    }
    return undefined;
  }

  /** Sends the value of a subscription, or the error of reading it, unless the client has it or has unsubscribed. */
  send(subscription: Subscription, value: Pieces | MerganserError): void {
    const { id, topic } = subscription;
    const version = topic.versionOf(value);
    const wasSent = version !== undefined && version === subscription.sentVersion;
    if (wasSent || this.#open.get(id) !== subscription) return;
    subscription.sentVersion = version;
    const bytesBefore = subscription.bytes;
    // Subscribers of one topic share its memory.
    const shared = topic.bytes + (value instanceof MerganserError ? 0 : totalLength(value));
    subscription.bytes = SUBSCRIPTION_BYTES + shared / topic.size;
    this.#topics.cleanups.free(subscription.bytes - bytesBefore);
    if (value instanceof MerganserError) this.#answers.subscriptionInterrupted(id, value.code, value.message);
    else this.#answers.subscriptionValue(id, value);
  }
}

/**
 * Replaces `changed` in ended subscriptions. This function and `leaveTopics` are outside the class, because a closure
 * over `this` would keep the connection in memory until the cleanup is done.
 */
function ignoreChange(): void {
  return undefined;
}

function* leaveTopics(topics: Topics, ended: Subscription[]): Cleanup {
  for (let subscription = ended.pop(); subscription !== undefined; subscription = ended.pop()) {
    topics.leave(subscription.topic, subscription);
    yield subscription.bytes;
  }
}
