/**
 * Keyspace notifications: messages about changes of keys, for clients that have subscribed to their channels. The
 * setting `notify-keyspace-events` applies to all nodes. Each of its letters enables a channel (K, E) or a *class* of
 * events. Example: with `Kl`, the command `LPUSH jobs x` publishes `lpush` on the channel `__keyspace@0__:jobs`.
 *
 * A command of a Redis client in any region notifies the subscribers in all regions. Each node hides an expired key by
 * itself, and then notifies only its own subscribers. Writes of SDK clients and over HTTP cause no notifications.
 *
 * command-events.ts names the events of each command.
 *
 * Cost: nothing while the setting is empty; otherwise two lookups per key of a command that writes.
 */
import { databaseOf, withoutMark } from '../../base/databases.js';
import type { Engine } from '../../store/engine.js';
import type { Channels } from './channels.js';
import { DEL, eventsOf, NEW_CONSUMER } from './command-events.js';
import { bytesOfName } from './names.js';
import { RedisError } from './redis-error.js';
import type { Request } from './request.js';
import { bytesOf } from './strings.js';
import { redisTypeOf } from './types.js';

/** The reserved (hidden) key that stores the setting. It replicates to all nodes like other data. */
const SETTING = 'redis/notify-keyspace-events';
const VALID_SETTING = /^[KEg$lshzxetdmnA]*$/;
/** The letters in the order in which Redis shows them. */
const LETTER_ORDER = 'Ag$lshzxetdKEmn';
/** The classes for which `A` stands. */
const ALL_CLASSES = 'g$lshzxetd';
/** The letters for the two channels: one per key, with the event as the message, and one per event, with the key. */
const [KEYSPACE, KEYEVENT] = ['K', 'E'];
/** The classes of events that occur for keys of any type. */
const [GENERIC, EXPIRED, NEW] = ['g', 'x', 'n'];
/** The class of the events of each type. */
const CLASS_OF_TYPE: Readonly<Record<string, string>> = {
  string: '$',
  list: 'l',
  set: 's',
  hash: 'h',
  zset: 'z',
  stream: 't',
};
const GENERIC_EVENTS: ReadonlySet<string> = new Set([
  DEL,
  'expire',
  'persist',
  'restore',
  'rename_from',
  'rename_to',
  'copy_to',
  'move_from',
  'move_to',
]);

export class KeyEvents {
  readonly #store: Engine;
  readonly #channels: Channels;
  /** The letters of the setting, with `A` replaced by its classes. */
  #letters: string;
  /** Names of keys that have just expired. */
  #expired: string[] = [];

  constructor(store: Engine, channels: Channels) {
    this.#store = store;
    this.#channels = channels;
    this.#letters = this.setting;
    store.watchReserved('register', SETTING, () => this.#apply());
    this.#apply();
  }

  get setting(): string {
    return this.#store.reservedRegister<string>(SETTING).get() ?? '';
  }

  /** Errors: ERR for an unknown letter. */
  set setting(classes: string) {
    if (!VALID_SETTING.test(classes))
      throw new RedisError(`ERR Invalid event class character. Use '${ALL_CLASSES}KEAmn'.`);
    // Stored as Redis shows it: in a fixed order, and without the letters that `A` implies.
    const implied = classes.includes('A') ? ALL_CLASSES : '';
    const normalized = Array.from(LETTER_ORDER)
      .filter((letter) => classes.includes(letter) && !implied.includes(letter))
      .join('');
    if (normalized !== this.setting) this.#store.reservedRegister<string>(SETTING).set(normalized);
    this.#apply();
  }

  /** Puts the stored setting into effect. Called at the start, and whenever any node changes the setting. */
  #apply(): void {
    this.#letters = this.setting.replace('A', ALL_CLASSES);
    this.#store.replica.expiryIndex.onExpired = this.#has(EXPIRED) ? (key) => this.#noteExpired(key) : undefined;
  }

  /** Whether the setting has any letters. If not, commands need not call `observe`. */
  get isEnabled(): boolean {
    return this.#letters !== '';
  }

  #has(letter: string): boolean {
    return this.#letters.includes(letter);
  }

  /**
   * Must be called before a command that can write. Returns a function to call after it, which sends the events.
   * @param command name in lower case
   */
  observe(command: string, request: Request, keyPositions: readonly number[]): () => void {
    const store = this.#store;
    // `store.dot` counts all local writes. Subtract the writes that change nothing for readers, such as SADD of an
    // existing element, because they have no event.
    const countWrites = (): number => store.dot - store.keyWatches.ignoredWrites;
    const writesBefore = countWrites();
    const expected = Array.from(eventsOf(store, command, request, keyPositions), ([key, events]) => ({
      key,
      events,
      typeBefore: store.type(key),
      consumersBefore: events.includes(NEW_CONSUMER) ? this.#countConsumers(key) : undefined,
    }));
    return () => {
      if (countWrites() === writesBefore) return;
      for (const { key, events, typeBefore, consumersBefore } of expected)
        // A command such as XREADGROUP has its event only if it has created a consumer.
        if (consumersBefore === undefined || this.#countConsumers(key) > consumersBefore)
          this.#noteWrite(events, key, typeBefore);
    };
  }

  /** Number of consumers in all groups of a stream. */
  #countConsumers(key: string): number {
    return this.#store.type(key) === 'stream' ? this.#store.stream(key).countConsumers() : 0;
  }

  /** Sends the events of a command for one key, preceded by `new` or followed by `del` if the key came or went. */
  #noteWrite(events: readonly string[], key: string, typeBefore: string | undefined): void {
    const type = this.#store.type(key);
    const existed = typeBefore !== undefined;
    const exists = type !== undefined;
    if (!existed && !exists) return;
    if (!existed) this.#send(NEW, 'new', key);
    for (const event of events) {
      // An expiry in the past, or an empty result of a command such as SINTERSTORE, has only the event `del`.
      const isOnlyDeleted = event === DEL || (!exists && /^expire$|^set$|store$/.test(event));
      if (!isOnlyDeleted) this.#send(classOf(event, type ?? typeBefore), event, key);
    }
    const wasMovedAway = events.some((event) => event.endsWith('_from'));
    if (!exists && !wasMovedAway) this.#send(GENERIC, DEL, key);
  }

  #noteExpired(key: string): void {
    this.#expired.push(key);
    // The store is in the middle of an operation, so the messages follow later. One microtask sends all of them.
    if (this.#expired.length === 1)
      queueMicrotask(() => {
        const expired = this.#expired;
        this.#expired = [];
        for (const each of expired) this.#send(EXPIRED, 'expired', each, 'this node');
      });
  }

  #send(eventClass: string, event: string, key: string, reach: 'all nodes' | 'this node' = 'all nodes'): void {
    if (!this.#has(eventClass)) return;
    const database = databaseOf(key);
    const name = bytesOf(bytesOfName(key));
    const send = (channel: string, message: Buffer): void => this.#channels.notify(channel, message, reach);
    if (this.#has(KEYSPACE)) send(`__keyspace@${database}__:${withoutMark(key)}`, Buffer.from(event));
    if (this.#has(KEYEVENT)) send(`__keyevent@${database}__:${event}`, name);
  }
}

function classOf(event: string, type: string | undefined): string {
  return GENERIC_EVENTS.has(event) ? GENERIC : (CLASS_OF_TYPE[redisTypeOf(type)] ?? GENERIC);
}
