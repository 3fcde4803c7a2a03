/**
 * Publishes messages of Redis clients to the subscribers in all regions (PUBLISH and SUBSCRIBE). Each subscriber
 * receives a message at most once.
 *
 * Subscribers at this node receive a message at once. For subscribers at other nodes, the message is appended to a
 * short log under a reserved name, which replicates like all data. Each node with subscribers joins a reserved presence
 * (a set of the members that are online). If no other node is in that presence, nothing is appended.
 *
 * A node misses the messages that leave the log before they reach it. The log keeps `MAX_MESSAGES`. It is cleared when
 * it reaches the size limit of a key, and after a minute without a new message of any node.
 *
 * Comparing the name of a channel with many patterns takes long, so other clients are served in between. After that,
 * all subscribers of a node receive the message without a pause. Meanwhile, keyspace notifications and the messages of
 * other nodes wait in a queue, because their senders cannot wait.
 *
 * Cost: an append to a log.
 */
import { MerganserError } from '../../base/error.js';
import { MAX_KEY_BYTES } from '../../base/limits.js';
import type { Presence } from '../../store/handles/presence.js';
import type { Log } from '../../store/handles/log.js';
import type { Engine } from '../../store/engine.js';
import type { Steps } from '../../base/steps.js';
import { TURN_MS, type TurnQueue } from '../clients/turn-queue.js';
import type { Timers } from '../timers.js';
import type { Client, SubscriptionKind } from './client.js';
import { Glob } from './glob.js';
import { bytesOfName } from './names.js';
import { RedisError } from './redis-error.js';
import type { ReplyWriter } from './reply-writer.js';
import { type Text, storedValueOf } from './strings.js';

const LOG = 'redis/messages';
const SUBSCRIBERS = 'redis/subscribers';
/** Number of messages that the log keeps. */
const MAX_MESSAGES = 1000;
/** The log is cleared after this time without a message. */
const IDLE_MS = 60_000;
/** The largest message. All nodes keep the log in memory. */
const MAX_MESSAGE_BYTES = 1 << 16;
/** The limit for the queue of messages. Further ones are dropped, so that slow patterns cannot fill the memory. */
const MAX_QUEUED_BYTES = 64 << 20;
/** Memory for a queued message, besides its channel and content. */
const QUEUED_MESSAGE_BYTES = 200;
/** Each queued message lengthens a turn of the delivery, up to a limit, so that it keeps up with busy writers. */
const EXTRA_MS_PER_MESSAGE = 0.1;
const MAX_EXTRA_MS = 20;

/** An entry of the log. `node` is the node at which the message was published. */
type Message = readonly [node: string, kind: 'channel' | 'shard', channel: string, content: Text];

/** The first item of the message that a subscriber receives. */
const MESSAGE_TYPES: Readonly<Record<SubscriptionKind, string>> = {
  channel: 'message',
  pattern: 'pmessage',
  shard: 'smessage',
};

export class Channels {
  readonly #store: Engine;
  readonly #timers: Timers;
  readonly #turns: TurnQueue;
  /** Kind → name → its subscribers. */
  readonly #subscribers: Readonly<Record<SubscriptionKind, Map<string, Set<Client>>>> = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  };
  readonly #patterns = new Map<string, Glob>();
  /** The position in the log up to which messages were received; undefined while this node has no subscribers. */
  #cursor: string | undefined;
  #unwatch: () => void = () => undefined;
  /** Keyspace notifications and messages of other nodes that are not delivered yet. */
  readonly #queue: Message[] = [];
  #queuedBytes = 0;
  /** The delivery of these messages, while it is interrupted. */
  #delivery: Steps<void> | undefined;
  /** How long deliveries have taken since the last microtask. One command can cause a thousand notifications. */
  #spentMs = 0;
  #isClearScheduled = false;

  constructor(store: Engine, timers: Timers, turns: TurnQueue) {
    this.#store = store;
    this.#timers = timers;
    this.#turns = turns;
  }

  /** The subscribers, by the name of the channel or by the pattern. */
  names(kind: SubscriptionKind): ReadonlyMap<string, ReadonlySet<Client>> {
    return this.#subscribers[kind];
  }

  /** Errors: those of writes, for the first subscription at this node; then nothing has changed. */
  subscribe(client: Client, kind: SubscriptionKind, name: string): void {
    if (this.#cursor === undefined) this.#startFollowingLog();
    const names = this.#subscribers[kind];
    const subscribers = names.get(name) ?? new Set();
    names.set(name, subscribers.add(client));
    client.subscriptions[kind].add(name);
    if (kind === 'pattern' && !this.#patterns.has(name)) this.#patterns.set(name, new Glob(name));
  }

  unsubscribe(client: Client, kind: SubscriptionKind, name: string): void {
    const names = this.#subscribers[kind];
    const subscribers = names.get(name);
    client.subscriptions[kind].delete(name);
    subscribers?.delete(client);
    if (subscribers?.size !== 0) return;
    names.delete(name);
    if (kind === 'pattern') this.#patterns.delete(name);
    const wasLastSubscription = Object.values(this.#subscribers).every(({ size }) => size === 0);
    if (wasLastSubscription) this.#stopFollowingLog();
  }

  /** Ends all subscriptions of a client. */
  remove(client: Client): void {
    for (const kind of ['channel', 'pattern', 'shard'] as const)
      for (const name of client.subscriptions[kind]) this.unsubscribe(client, kind, name);
  }

  /** Returns the number of subscribers at this node that receive the message. Errors: ERR, and those of writes. */
  *publish(kind: 'channel' | 'shard', channel: string, message: Uint8Array): Steps<number> {
    if (message.length > MAX_MESSAGE_BYTES)
      throw new RedisError(`ERR VALUE_TOO_LARGE a message can have ${MAX_MESSAGE_BYTES} bytes`);
    // A long name would take long to compare with the patterns of all subscribers.
    if (channel.length > MAX_KEY_BYTES)
      throw new RedisError(`ERR the name of a channel can have at most ${MAX_KEY_BYTES} characters`);
    const content = storedValueOf(message);
    // The message must not overtake the notifications of earlier commands.
    while (this.#delivery?.next().done === false) yield;
    this.#sendToOtherNodes([this.#store.replica.node, kind, channel, content]);
    return yield* this.#deliver(kind, channel, content);
  }

  /** Sends a keyspace notification. It reports a write that is complete, so it neither fails nor waits. */
  notify(channel: string, content: Uint8Array, reach: 'all nodes' | 'this node'): void {
    const message: Message = [this.#store.replica.node, 'channel', channel, storedValueOf(content)];
    try {
      if (reach === 'all nodes') this.#store.withLastMemory(() => this.#sendToOtherNodes(message));
    } catch (error) {
      // The store refuses writes, so only the subscribers at this node receive the message.
      if (!(error instanceof MerganserError)) throw error;
    }
    this.#enqueue([message]);
  }

  /** Errors: those of writes. */
  #sendToOtherNodes(message: Message): void {
    const hasRemoteSubscribers = this.#presence.members().some(({ member }) => member !== message[0]);
    if (!hasRemoteSubscribers) return;
    try {
      this.#log.append(message);
    } catch (error) {
      if ((error as MerganserError).code !== 'VALUE_TOO_LARGE') throw error;
      this.#log.clear();
      this.#log.append(message);
    }
    this.#clearLater();
  }

  /** Sends a message to the subscribers at this node only. Returns their number. */
  *#deliver(kind: 'channel' | 'shard', channel: string, content: Text): Steps<number> {
    const patterns = kind === 'channel' ? yield* this.#patternsOf(channel) : [];
    let count = 0;
    const send = (to: SubscriptionKind, name: string, clients: Iterable<Client> = []): void => {
      for (const client of clients) {
        count++;
        client.connection.push((reply) => writeMessage(reply, to, name, channel, content));
      }
    };
    send(kind, channel, this.#subscribers[kind].get(channel));
    for (const pattern of patterns) send('pattern', pattern, this.#subscribers.pattern.get(pattern));
    return count;
  }

  /** The patterns that match the name of a channel. */
  *#patternsOf(channel: string): Steps<string[]> {
    const found: string[] = [];
    for (const [pattern, glob] of this.#patterns) {
      if (!channel.startsWith(glob.prefix)) continue;
      if (glob.matches(channel)) found.push(pattern);
      yield;
    }
    return found;
  }

  /** Begins to receive messages of other nodes. */
  #startFollowingLog(): void {
    this.#store.withLastMemory(() => this.#presence.join(this.#store.replica.node));
    this.#cursor = this.#log.since().cursor;
    this.#unwatch = this.#store.watchReserved('log', LOG, () => this.#receive());
  }

  #stopFollowingLog(): void {
    this.#unwatch();
    this.#cursor = undefined;
    // A fenced store refuses writes, because the node stops or was evicted. Its presence then ends by itself.
    if (!this.#store.isFenced) this.#presence.leave(this.#store.replica.node);
  }

  /** Reads the new entries of the log, and delivers those that other nodes have published. */
  #receive(): void {
    if (this.#cursor === undefined) return;
    const { entries, cursor } = this.#log.since(this.#cursor);
    this.#cursor = cursor;
    const { node } = this.#store.replica;
    this.#enqueue(entries.map(({ value }) => value).filter((value) => isMessage(value) && value[0] !== node));
  }

  /** Delivers messages after those in the queue: at once, unless that takes long. */
  #enqueue(messages: readonly Message[]): void {
    for (const message of messages) {
      if (this.#queuedBytes > MAX_QUEUED_BYTES) break;
      this.#queue.push(message);
      this.#queuedBytes += queuedBytesOf(message);
    }
    if (this.#delivery !== undefined) return;
    this.#delivery = this.#deliverQueue();
    if (this.#spentMs === 0) queueMicrotask(() => (this.#spentMs = 0));
    const began = performance.now();
    this.#continueDelivery(this.#delivery, TURN_MS - this.#spentMs);
    this.#spentMs += performance.now() - began;
  }

  *#deliverQueue(): Steps<void> {
    while (this.#queue.length > 0)
      for (const message of this.#queue.splice(0)) {
        const [, kind, channel, content] = message;
        this.#queuedBytes -= queuedBytesOf(message);
        yield* this.#deliver(kind, channel, content);
      }
    this.#delivery = undefined;
  }

  /** Delivers messages for a few milliseconds, and continues after all clients were served. */
  #continueDelivery(delivery: Steps<void>, ms = TURN_MS + this.#extraMs): void {
    const end = performance.now() + ms;
    while (delivery.next().done !== true)
      if (performance.now() >= end) return this.#turns.add(() => this.#continueDelivery(delivery));
  }

  get #extraMs(): number {
    return Math.min(MAX_EXTRA_MS, (this.#queuedBytes / QUEUED_MESSAGE_BYTES) * EXTRA_MS_PER_MESSAGE);
  }

  /** Clears the log when no message has followed for a while. */
  #clearLater(): void {
    if (this.#isClearScheduled) return;
    this.#isClearScheduled = true;
    const check = (): void => {
      // A node that refuses writes leaves the log to the other nodes.
      const [newest] = this.#store.isFenced ? [] : this.#log.last(1);
      const remainingMs = newest === undefined ? 0 : newest.at + IDLE_MS - Date.now();
      if (remainingMs > 0) return void this.#timers.after(Math.min(remainingMs, IDLE_MS), check);
      this.#isClearScheduled = false;
      if (newest !== undefined) this.#log.clear();
      return undefined;
    };
    this.#timers.after(IDLE_MS, check);
  }

  get #log(): Log<Message> {
    return this.#store.reservedLog<Message>(LOG, MAX_MESSAGES);
  }

  get #presence(): Presence {
    return this.#store.reservedPresence(SUBSCRIBERS);
  }
}

function queuedBytesOf([, , channel, content]: Message): number {
  return QUEUED_MESSAGE_BYTES + channel.length + content.length;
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

/** Whether an entry of the log is a `Message`. A restored backup can have added any value. */
function isMessage(value: unknown): boolean {
  if (!Array.isArray(value)) return false;
  const [node, kind, channel, content] = value as readonly unknown[];
  const isText = typeof content === 'string' || content instanceof Uint8Array;
  return typeof node === 'string' && typeof kind === 'string' && typeof channel === 'string' && isText;
}
