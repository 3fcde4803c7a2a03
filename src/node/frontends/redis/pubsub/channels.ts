/**
 * Publishes messages of Redis clients to the subscribers in all regions (PUBLISH and SUBSCRIBE). Each subscriber
 * receives a message at most once.
 *
 * Subscribers at this node receive a message at once. Those at other nodes receive it through the outbox of this node
 * (message-outbox.ts) and the inbox of theirs (message-inbox.ts).
 *
 * Local delivery has two stages: `#matchingPatterns` finds the patterns that match the channel, and the *fan-out*
 * writes a copy of the message to each subscriber. Messages have three sources:
 *
 *   PUBLISH or SPUBLISH       `publish` runs both stages, and passes the message to the outbox between them
 *   another node              the inbox calls `#matchAndFanOut`
 *   a keyspace notification   `notify` queues it, because the write that caused it cannot wait.
 *                             `#drainNotifications` then calls `#matchAndFanOut`
 *
 * Both stages can take long. So they are generators (`Steps`), and other clients may be served at each `yield`.
 *
 * Invariant: all subscribers of a node see the messages in the same order, because fan-outs never overlap. Example: the
 * fan-out of message A has paused halfway when B is published. B joins a queue, and its publisher helps to send the
 * remaining copies of A, in steps. So a publisher depends neither on other publishers nor on later messages.
 */
import { queueMicrotask } from '../../../runtime/real-time.js';
import { MerganserError } from '../../../../base/error.js';
import { SMALL_KEY_BYTES } from '../../../../base/limits.js';
import type { FrontendStore } from '../../../../store/api/frontend-store.js';
import { ITEMS_PER_STEP, type Steps } from '../../../../base/steps.js';
import { type Cleanup, CleanupQueue } from '../../../runtime/cleanup-queue.js';
import { TURN_MS, type TurnQueue } from '../../../runtime/turn-queue.js';
import type { InternalErrors } from '../../../runtime/internal-errors.js';
import type { Timers } from '../../../runtime/timers.js';
import { bytesOfSubscription, type Client, type SubscriptionKind } from '../connections/client.js';
import { Glob } from '../keys/glob.js';
import { MessageInbox } from './message-inbox.js';
import { bytesOfMessage, type Message, MESSAGE_BYTES, MessageLogs } from './message-logs.js';
import { MessageOutbox } from './message-outbox.js';
import { bytesOfName } from '../keys/names.js';
import { RedisError } from '../resp/redis-error.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import { type Text, storedValueOf } from '../strings/stored-text.js';

/** Messages are limited, because the outbox is a replicated log that all nodes keep in memory. */
const MAX_MESSAGE_BYTES = 8 << 20;
/** The time slice for deliveries grows with the backlog, up to a limit, so that delivery keeps up with busy writers. */
const EXTRA_MS_PER_MESSAGE = 0.1;
const MAX_EXTRA_MS = 20;
/** A fan-out yields after `ITEMS_PER_STEP` copies of its message, or after this many bytes if that comes first. */
const BYTES_PER_STEP = 256 << 10;
/**
 * Beyond this many unfinished fan-outs, the oldest is completed without a pause. That limits the memory of messages
 * whose publishers have left, and the work for a script that publishes.
 */
const MAX_FAN_OUTS = 16;

/** The first item of the message that a subscriber receives. */
const MESSAGE_TYPES: Readonly<Record<SubscriptionKind, string>> = {
  channel: 'message',
  pattern: 'pmessage',
  shard: 'smessage',
};

export class Channels {
  readonly outbox: MessageOutbox;
  readonly #inbox: MessageInbox;
  readonly #store: FrontendStore;
  /** Runs callbacks in later turns of the event loop, fairly with the work of busy clients. */
  readonly #turns: TurnQueue;
  /** Removes the subscriptions that `remove` has ended from `#subscribers`, in the background. */
  readonly #cleanups: CleanupQueue;
  /**
   * Kind (SUBSCRIBE, PSUBSCRIBE or SSUBSCRIBE) → channel or pattern → its subscribers. It can still list ended
   * subscriptions that await `#cleanups`, so `client.subscriptions` is authoritative.
   */
  readonly #subscribers: Readonly<Record<SubscriptionKind, Map<string, Set<Client>>>> = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  };
  /** The parsed form of each pattern that has subscribers. */
  readonly #patterns = new Map<string, Glob>();
  /** Keyspace notifications that are not delivered yet. */
  readonly #notifications: Message[] = [];
  #queuedBytes = 0;
  /** Beyond this backlog, new notifications are dropped, so that slow pattern matching cannot fill the memory. */
  readonly #maxQueuedBytes: number;
  /** The running `#drainNotifications`; undefined once all notifications are delivered. */
  #notificationDrain: Steps<void> | undefined;
  /** The unfinished calls of `#fanOut`, oldest first. Only the first may have begun. */
  readonly #fanOuts: Steps<void>[] = [];
  /** Whether `#drainFanOuts` is scheduled or running. */
  #isDrainingFanOuts = false;
  #isDisconnecting = false;
  /**
   * The time that `#notifyLocally` has spent on deliveries; a microtask resets it. One command can cause a thousand
   * notifications, and all of them must share one time slice.
   */
  #spentMs = 0;

  constructor(
    store: FrontendStore,
    timers: Timers,
    turns: TurnQueue,
    internalErrors: InternalErrors,
    maxQueuedBytes: number,
  ) {
    this.#store = store;
    this.#turns = turns;
    this.#cleanups = new CleanupQueue(internalErrors);
    this.#maxQueuedBytes = maxQueuedBytes;
    const logs = new MessageLogs(store, timers);
    this.outbox = new MessageOutbox(logs);
    this.#inbox = new MessageInbox(
      logs,
      turns,
      (message) => this.#matchAndFanOut(message),
      () => this.#disconnectSubscribers(),
    );
  }

  /** As Redis does with a subscriber that it cannot keep up to date. */
  #disconnectSubscribers(): void {
    if (this.#isDisconnecting) return;
    this.#isDisconnecting = true;
    this.#turns.add(() => {
      this.#isDisconnecting = false;
      for (const names of Object.values(this.#subscribers))
        for (const clients of names.values())
          for (const { isSubscribed, connection } of clients)
            if (isSubscribed && !connection.isEnding) connection.end();
    });
  }

  /** Returns the subscribers of each channel or pattern. First completes the removal of those that have left. */
  *subscribersByName(kind: SubscriptionKind): Steps<ReadonlyMap<string, ReadonlySet<Client>>> {
    yield* this.#cleanups.drain();
    return this.#subscribers[kind];
  }

  /**
   * Adds a subscription. The first subscription at this node opens the inbox, which announces the node to the other
   * nodes by a write to the store. If the store refuses that write, its error is thrown and nothing has changed.
   */
  subscribe(client: Client, kind: SubscriptionKind, name: string): void {
    if (client.subscriptions[kind].has(name)) return;
    const bytes = bytesOfSubscription(kind, name);
    // Clean up as many bytes of ended subscriptions as the new one takes, so that they cannot pile up. This must
    // precede `open`, because removing the last ended subscription closes the inbox.
    this.#cleanups.free(bytes);
    // Clients of the Sentinel port get no published messages, only the events of server/sentinel.ts.
    const getsMessages = client.port !== 'sentinel';
    if (getsMessages) this.#inbox.open();
    client.subscriptionBytes += bytes;
    client.subscriptions[kind].add(name);
    if (!getsMessages) return;
    const names = this.#subscribers[kind];
    const subscribers = names.get(name) ?? new Set();
    names.set(name, subscribers.add(client));
    if (kind === 'pattern' && !this.#patterns.has(name)) this.#patterns.set(name, new Glob(name));
  }

  unsubscribe(client: Client, kind: SubscriptionKind, name: string): void {
    if (!client.subscriptions[kind].delete(name)) return;
    client.subscriptionBytes -= bytesOfSubscription(kind, name);
    this.#removeSubscriber(client, kind, name);
  }

  /** Removes a client from `#subscribers`. Closes the inbox if the node has no subscriptions left. */
  #removeSubscriber(client: Client, kind: SubscriptionKind, name: string): void {
    const names = this.#subscribers[kind];
    const subscribers = names.get(name);
    subscribers?.delete(client);
    if (subscribers?.size !== 0) return;
    names.delete(name);
    if (kind === 'pattern') this.#patterns.delete(name);
    const wasLastSubscription = Object.values(this.#subscribers).every(({ size }) => size === 0);
    if (wasLastSubscription) this.#inbox.close();
  }

  /** Ends all subscriptions of a client at once. If they are many, their memory is freed in later turns. */
  remove(client: Client): void {
    if (!client.isSubscribed) return;
    client.subscriptionBytes = 0;
    for (const kind of ['channel', 'pattern', 'shard'] as const) {
      const ended = [...client.subscriptions[kind]];
      client.subscriptions[kind].clear();
      this.#cleanups.add(this.#cleanUpEnded(client, kind, ended));
    }
  }

  /** Calls `#removeSubscriber` for one ended subscription at a time, and yields the freed bytes. */
  *#cleanUpEnded(client: Client, kind: SubscriptionKind, ended: string[]): Cleanup {
    for (let name = ended.pop(); name !== undefined; name = ended.pop()) {
      // After RESET or AUTH, the client may have subscribed again.
      if (!client.subscriptions[kind].has(name)) this.#removeSubscriber(client, kind, name);
      yield bytesOfSubscription(kind, name);
    }
  }

  /** Returns the number of subscribers at this node that receive the message. Errors: ERR, and those of writes. */
  *publish(kind: 'channel' | 'shard', channel: string, message: Uint8Array): Steps<number> {
    if (message.length > MAX_MESSAGE_BYTES)
      throw new RedisError(`ERR VALUE_TOO_LARGE a message can have ${MAX_MESSAGE_BYTES} bytes`);
    // A long name would take long to compare with the patterns of all subscribers.
    if (channel.length > SMALL_KEY_BYTES)
      throw new RedisError(`ERR the name of a channel can have at most ${SMALL_KEY_BYTES} characters`);
    const content = storedValueOf(message);
    // Deliver the queued notifications first, because the message must not overtake those of earlier commands.
    while (this.#notificationDrain !== undefined && this.#notificationDrain.next().done !== true) yield;
    const patterns = this.#patterns.size === 0 ? [] : yield* this.#matchingPatterns(kind, channel);
    // Do not yield between the next two lines. If the publisher disconnected during that pause, only other nodes would
    // get the message. Also, a response from another node could reach local subscribers before the message itself.
    this.outbox.send([kind, channel, content]);
    if (this.#fanOuts.length === 0 && patterns.length === 0 && !this.#subscribers[kind].has(channel)) return 0;
    return yield* this.#fanOutInOrder([kind, channel, content], patterns);
  }

  /** Sends a keyspace notification. It reports a write that is complete, so it neither fails nor waits. */
  notify(channel: string, content: Uint8Array, reach: 'all nodes' | 'this node'): void {
    const message: Message = ['channel', channel, storedValueOf(content)];
    try {
      // Use the higher memory limit of replicated writes, so that a nearly full node still sends the notification.
      if (reach === 'all nodes') this.#store.withReplicationMemoryLimit(() => this.outbox.send(message));
    } catch (error) {
      // The store refuses writes, so only the subscribers at this node receive the message.
      if (!(error instanceof MerganserError)) throw error;
      this.outbox.reportLoss();
    }
    this.#notifyLocally(message);
  }

  /** Sends a message to the subscribers at this node only. Returns their number. */
  *#matchAndFanOut(message: Message): Steps<number> {
    const [kind, channel] = message;
    return yield* this.#fanOutInOrder(message, yield* this.#matchingPatterns(kind, channel));
  }

  /** Sends a message to the subscribers at this node, after all earlier messages. Returns their number. */
  *#fanOutInOrder(message: Message, patterns: readonly string[]): Steps<number> {
    const queue = this.#fanOuts;
    while (queue.length >= MAX_FAN_OUTS) this.#advanceFanOuts();
    let count = 0;
    const sending = this.#fanOut(message, patterns, () => count++);
    if (queue.length === 0 && sending.next().done === true) return count;
    queue.push(sending);
    // Both a background task and the loop below advance the queue. The task ensures that the remaining subscribers get
    // the message even if its publisher leaves, or does not read its replies.
    if (!this.#isDrainingFanOuts) this.#turns.add(() => this.#runInTimeSlices(this.#drainFanOuts()));
    this.#isDrainingFanOuts = true;
    yield;
    while (queue.includes(sending)) {
      this.#advanceFanOuts();
      yield;
    }
    return count;
  }

  /** Runs one step of the oldest fan-out. */
  #advanceFanOuts(): void {
    if (this.#fanOuts[0]?.next().done === true) this.#fanOuts.shift();
  }

  *#drainFanOuts(): Steps<void> {
    try {
      while (this.#fanOuts.length > 0) {
        this.#advanceFanOuts();
        yield;
      }
    } finally {
      this.#isDrainingFanOuts = false;
    }
  }

  /** Sends a message to the subscribers of its channel and of these patterns. */
  *#fanOut([kind, channel, content]: Message, patterns: readonly string[], onSent: () => void): Steps<void> {
    const perStep = Math.min(ITEMS_PER_STEP, BYTES_PER_STEP / (channel.length + content.length));
    let sentInStep = 0;
    for (const [i, name] of [channel, ...patterns].entries()) {
      const subscriptionKind = i === 0 ? kind : 'pattern';
      // Iterate over a copy, so that a client that resubscribes during a pause does not receive the message twice.
      for (const client of Array.from(this.#subscribers[subscriptionKind].get(name) ?? [])) {
        if (sentInStep >= perStep) {
          sentInStep = 0;
          yield;
        }
        // The subscription may have ended during a pause, for example because the client lost its credentials.
        if (!client.subscriptions[subscriptionKind].has(name)) continue;
        client.connection.push((reply) => writeMessage(reply, subscriptionKind, name, channel, content));
        sentInStep++;
        onSent();
      }
    }
  }

  /** The patterns that match the name of a channel. None match a shard channel. */
  *#matchingPatterns(kind: Message[0], channel: string): Steps<string[]> {
    const found: string[] = [];
    if (kind !== 'channel') return found;
    for (const [pattern, glob] of this.#patterns) {
      if (!channel.startsWith(glob.prefix)) continue;
      if (glob.matches(channel)) found.push(pattern);
      yield;
    }
    return found;
  }

  /** Queues a notification. Unless a delivery is under way, delivers it at once, as far as the time slice allows. */
  #notifyLocally(message: Message): void {
    if (this.#queuedBytes > this.#maxQueuedBytes) return this.#disconnectSubscribers();
    this.#notifications.push(message);
    this.#queuedBytes += bytesOfMessage(message);
    if (this.#notificationDrain !== undefined) return;
    this.#notificationDrain = this.#drainNotifications();
    if (this.#spentMs === 0) queueMicrotask(() => (this.#spentMs = 0));
    const began = performance.now();
    this.#runInTimeSlices(this.#notificationDrain, TURN_MS - this.#spentMs);
    this.#spentMs += performance.now() - began;
  }

  *#drainNotifications(): Steps<void> {
    while (this.#notifications.length > 0)
      for (const message of this.#notifications.splice(0)) {
        this.#queuedBytes -= bytesOfMessage(message);
        yield* this.#matchAndFanOut(message);
      }
    this.#notificationDrain = undefined;
  }

  /** Advances `delivery` for `ms` milliseconds. If it is unfinished, schedules another time slice for a later turn. */
  #runInTimeSlices(delivery: Steps<void>, ms = TURN_MS + this.#extraMs): void {
    const end = performance.now() + ms;
    while (delivery.next().done !== true)
      if (performance.now() >= end) return this.#turns.add(() => this.#runInTimeSlices(delivery));
  }

  /**
   * The extension of the time slice. The backlog is estimated in units of MESSAGE_BYTES, a message's fixed overhead.
   */
  get #extraMs(): number {
    return Math.min(MAX_EXTRA_MS, (this.#queuedBytes / MESSAGE_BYTES) * EXTRA_MS_PER_MESSAGE);
  }
}

/**
 * Encodes a message as a RESP push: its type, the pattern (only for a pattern subscription), channel and content.
 * @param subscription the channel or pattern to which the client has subscribed
 */
function writeMessage(
  reply: ReplyWriter,
  kind: SubscriptionKind,
  subscription: string,
  channel: string,
  content: Text,
): void {
  const itemCount = kind === 'pattern' ? 4 : 3;
  reply.push(itemCount);
  reply.bulk(MESSAGE_TYPES[kind]);
  reply.bulk(bytesOfName(subscription));
  if (kind === 'pattern') reply.bulk(bytesOfName(channel));
  reply.bulk(content);
}
