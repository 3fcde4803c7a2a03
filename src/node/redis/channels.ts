/**
 * Publishes messages of Redis clients to the subscribers in all regions (PUBLISH and SUBSCRIBE). Each subscriber
 * receives a message at most once.
 *
 * Subscribers at this node receive a message at once. Those at other nodes receive it through the outbox of this node
 * (message-outbox.ts) and the inbox of theirs (message-inbox.ts).
 *
 * Comparing the name of a channel with many patterns takes long, and so does sending a message to many subscribers. So
 * other clients are served in between. Meanwhile, keyspace notifications wait in a queue, because their senders cannot
 * wait.
 *
 * Invariant: a message is sent to all its subscribers before the next one is sent to any, so the subscribers of a node
 * see one order. The next message does not wait for that: it sends the remaining copies itself, without a pause. So no
 * publisher can starve another one, and no queue can grow.
 */
import { MerganserError } from '../../base/error.js';
import { MAX_KEY_BYTES } from '../../base/limits.js';
import type { Engine } from '../../store/engine.js';
import { finish, ITEMS_PER_STEP, type Steps } from '../../base/steps.js';
import { type Cleanup, CleanupQueue } from '../clients/cleanup-queue.js';
import { TURN_MS, type TurnQueue } from '../clients/turn-queue.js';
import type { InternalErrors } from '../internal-errors.js';
import type { Timers } from '../timers.js';
import { bytesOfSubscription, type Client, type SubscriptionKind } from './client.js';
import { Glob } from './glob.js';
import { MessageInbox } from './message-inbox.js';
import { bytesOfMessage, type Message, MESSAGE_BYTES, MessageLogs } from './message-logs.js';
import { MessageOutbox } from './message-outbox.js';
import { bytesOfName } from './names.js';
import { RedisError } from './redis-error.js';
import type { ReplyWriter } from './reply-writer.js';
import { type Text, storedValueOf } from './strings.js';

/** The largest message. All nodes keep the log in memory. */
const MAX_MESSAGE_BYTES = 1 << 16;
/** The time slice for deliveries grows with the backlog, up to a limit, so that delivery keeps up with busy writers. */
const EXTRA_MS_PER_MESSAGE = 0.1;
const MAX_EXTRA_MS = 20;
/** One step sends a message to `ITEMS_PER_STEP` subscribers, or to fewer if the copies reach this length together. */
const BYTES_PER_STEP = 256 << 10;

/** The first item of the message that a subscriber receives. */
const MESSAGE_TYPES: Readonly<Record<SubscriptionKind, string>> = {
  channel: 'message',
  pattern: 'pmessage',
  shard: 'smessage',
};

export class Channels {
  readonly outbox: MessageOutbox;
  readonly #inbox: MessageInbox;
  readonly #store: Engine;
  readonly #turns: TurnQueue;
  /** Removes the subscribers that have left. */
  readonly #cleanups: CleanupQueue;
  /** Kind → name → its subscribers. */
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
  /** The running `#deliverQueue`; undefined once all notifications are delivered. */
  #queueDelivery: Steps<void> | undefined;
  /** A `#send` that has paused before its message has reached all subscribers. There is at most one. */
  #unfinishedSend: Steps<void> | undefined;
  /**
   * The time that `#enqueue` has spent on deliveries; a microtask resets it. One command can cause a thousand
   * notifications, and all of them must share one time slice.
   */
  #spentMs = 0;

  constructor(store: Engine, timers: Timers, turns: TurnQueue, internalErrors: InternalErrors, maxQueuedBytes: number) {
    this.#store = store;
    this.#turns = turns;
    this.#cleanups = new CleanupQueue(turns, internalErrors);
    this.#maxQueuedBytes = maxQueuedBytes;
    const logs = new MessageLogs(store, timers);
    this.outbox = new MessageOutbox(logs);
    this.#inbox = new MessageInbox(logs, turns, (message) => this.#deliver(message));
  }

  /** Returns the subscribers of each channel or pattern. First completes the removal of those that have left. */
  *subscribersByName(kind: SubscriptionKind): Steps<ReadonlyMap<string, ReadonlySet<Client>>> {
    yield* this.#cleanups.drain();
    return this.#subscribers[kind];
  }

  /**
   * Adds a subscription. The first one at this node opens the inbox, which writes to the store. If the store refuses
   * that write, its error is thrown and nothing has changed.
   */
  subscribe(client: Client, kind: SubscriptionKind, name: string): void {
    if (client.subscriptions[kind].has(name)) return;
    const bytes = bytesOfSubscription(kind, name);
    // Free as much memory of ended subscriptions as the new one takes. This must precede `open`, because removing the
    // last ended subscription closes the inbox.
    this.#cleanups.free(bytes);
    this.#inbox.open();
    client.subscriptionBytes += bytes;
    const names = this.#subscribers[kind];
    const subscribers = names.get(name) ?? new Set();
    names.set(name, subscribers.add(client));
    client.subscriptions[kind].add(name);
    if (kind === 'pattern' && !this.#patterns.has(name)) this.#patterns.set(name, new Glob(name));
  }

  unsubscribe(client: Client, kind: SubscriptionKind, name: string): void {
    if (!client.subscriptions[kind].delete(name)) return;
    client.subscriptionBytes -= bytesOfSubscription(kind, name);
    this.#leave(client, kind, name);
  }

  /** Removes a client from `#subscribers`. Closes the inbox if the node has no subscriptions left. */
  #leave(client: Client, kind: SubscriptionKind, name: string): void {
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
      this.#cleanups.add(this.#leaveAll(client, kind, ended));
    }
  }

  /** Calls `#leave` for one ended subscription at a time, and yields the freed bytes. */
  *#leaveAll(client: Client, kind: SubscriptionKind, ended: string[]): Cleanup {
    for (let name = ended.pop(); name !== undefined; name = ended.pop()) {
      // After RESET or AUTH, the client may have subscribed again.
      if (!client.subscriptions[kind].has(name)) this.#leave(client, kind, name);
      yield bytesOfSubscription(kind, name);
    }
  }

  /** Returns the number of subscribers at this node that receive the message. Errors: ERR, and those of writes. */
  *publish(kind: 'channel' | 'shard', channel: string, message: Uint8Array): Steps<number> {
    if (message.length > MAX_MESSAGE_BYTES)
      throw new RedisError(`ERR VALUE_TOO_LARGE a message can have ${MAX_MESSAGE_BYTES} bytes`);
    // A long name would take long to compare with the patterns of all subscribers.
    if (channel.length > MAX_KEY_BYTES)
      throw new RedisError(`ERR the name of a channel can have at most ${MAX_KEY_BYTES} characters`);
    const content = storedValueOf(message);
    // Deliver the queued notifications first, because the message must not overtake those of earlier commands.
    while (this.#queueDelivery?.next().done === false) yield;
    const patterns = yield* this.#patternsOf(kind, channel);
    // Do not pause between the next two lines. The publisher could disconnect, so that only other nodes get the
    // message. Or a response from another node could reach the local subscribers before the message itself.
    this.outbox.send([kind, channel, content]);
    return yield* this.#sendInOrder([kind, channel, content], patterns);
  }

  /** Sends a keyspace notification. It reports a write that is complete, so it neither fails nor waits. */
  notify(channel: string, content: Uint8Array, reach: 'all nodes' | 'this node'): void {
    const message: Message = ['channel', channel, storedValueOf(content)];
    try {
      if (reach === 'all nodes') this.#store.withReplicationMemoryLimit(() => this.outbox.send(message));
    } catch (error) {
      // The store refuses writes, so only the subscribers at this node receive the message.
      if (!(error instanceof MerganserError)) throw error;
    }
    this.#enqueue(message);
  }

  /** Sends a message to the subscribers at this node only. Returns their number. */
  *#deliver(message: Message): Steps<number> {
    const [kind, channel] = message;
    return yield* this.#sendInOrder(message, yield* this.#patternsOf(kind, channel));
  }

  /**
   * Sends a message to the subscribers at this node, and returns their number. To keep the order, first completes the
   * previous message without a pause.
   */
  *#sendInOrder(message: Message, patterns: readonly string[]): Steps<number> {
    if (this.#unfinishedSend !== undefined) finish(this.#unfinishedSend);
    let count = 0;
    const sending = this.#send(message, patterns, () => count++);
    if (sending.next().done === true) return count;
    this.#unfinishedSend = sending;
    // Both a background task and the loop below advance `sending`. The task ensures that the remaining subscribers get
    // the message even if its publisher leaves, or does not read its replies.
    this.#turns.add(() => this.#continueDelivery(sending));
    do yield;
    while (sending.next().done !== true);
    return count;
  }

  /** Sends a message to the subscribers of its channel and of these patterns. */
  *#send([kind, channel, content]: Message, patterns: readonly string[], onSent: () => void): Steps<void> {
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
        // The subscription may have ended during a pause, for example with the client's credentials.
        if (!client.subscriptions[subscriptionKind].has(name)) continue;
        client.connection.push((reply) => writeMessage(reply, subscriptionKind, name, channel, content));
        sentInStep++;
        onSent();
      }
    }
    this.#unfinishedSend = undefined;
  }

  /** The patterns that match the name of a channel. None match a shard channel. */
  *#patternsOf(kind: Message[0], channel: string): Steps<string[]> {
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
  #enqueue(message: Message): void {
    if (this.#queuedBytes > this.#maxQueuedBytes) return;
    this.#notifications.push(message);
    this.#queuedBytes += bytesOfMessage(message);
    if (this.#queueDelivery !== undefined) return;
    this.#queueDelivery = this.#deliverQueue();
    if (this.#spentMs === 0) queueMicrotask(() => (this.#spentMs = 0));
    const began = performance.now();
    this.#continueDelivery(this.#queueDelivery, TURN_MS - this.#spentMs);
    this.#spentMs += performance.now() - began;
  }

  *#deliverQueue(): Steps<void> {
    while (this.#notifications.length > 0)
      for (const message of this.#notifications.splice(0)) {
        this.#queuedBytes -= bytesOfMessage(message);
        yield* this.#deliver(message);
      }
    this.#queueDelivery = undefined;
  }

  /** Delivers messages for a few milliseconds, and continues after all clients were served. */
  #continueDelivery(delivery: Steps<void>, ms = TURN_MS + this.#extraMs): void {
    const end = performance.now() + ms;
    while (delivery.next().done !== true)
      if (performance.now() >= end) return this.#turns.add(() => this.#continueDelivery(delivery));
  }

  get #extraMs(): number {
    return Math.min(MAX_EXTRA_MS, (this.#queuedBytes / MESSAGE_BYTES) * EXTRA_MS_PER_MESSAGE);
  }
}

/** @param subscription the channel or pattern to which the client has subscribed */
function writeMessage(
  reply: ReplyWriter,
  kind: SubscriptionKind,
  subscription: string,
  channel: string,
  content: Text,
): void {
  reply.push(kind === 'pattern' ? 4 : 3);
  reply.bulk(MESSAGE_TYPES[kind]);
  reply.bulk(bytesOfName(subscription));
  if (kind === 'pattern') reply.bulk(bytesOfName(channel));
  reply.bulk(content);
}
