/**
 * Keyspace notifications: messages about changes of keys, for clients that have subscribed to their channels. The
 * setting `notify-keyspace-events` applies to all nodes. Each of its letters enables a channel (K, E) or a *class* of
 * events. Example: with `Kl`, the command `LPUSH jobs x` publishes `lpush` on the channel `__keyspace@0__:jobs`.
 *
 * A command of a Redis client in any region notifies the subscribers in all regions. Expiry is different: every node
 * detects it independently, and so notifies only its own subscribers. Writes of SDK clients and over HTTP cause no
 * notifications.
 *
 * Commands do not emit events themselves. Instead, `observe` looks up the events that a command is expected to cause
 * (`eventsOf`), and sends them afterwards if the command has written anything.
 *
 * Cost: nothing while the setting is empty; otherwise two lookups per key of a command that writes.
 */
import type { FrontendStore } from '../../../../store/api/frontend-store.js';
import { reservedPrefix } from '../../../../store/api/reserved-data.js';
import { queueMicrotask } from '../../../runtime/real-time.js';
import { databaseOf, withoutMark } from '../../../../base/databases.js';
import type { Channels } from './channels.js';
import { DEL, eventsOf, NEW_CONSUMER } from './command-events.js';
import { bytesOfName } from '../keys/names.js';
import { RedisError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { bytesOf } from '../strings/stored-text.js';
import { redisTypeOf } from '../keys/types.js';

/** The reserved (hidden) key that stores the setting. It replicates to all nodes like other data. */
const SETTING = reservedPrefix('redisEvents');
const VALID_SETTING = /^[KEg$lshzxetdmnA]*$/;
/** The letters in the order in which Redis shows them. */
const LETTER_ORDER = 'Ag$lshzxetdKEmn';
/** The classes for which `A` stands. */
const ALL_CLASSES = 'g$lshzxetd';
/** K publishes the event's name on a channel per key. E publishes the key on a channel per event. */
const [KEYSPACE, KEYEVENT] = ['K', 'E'];
/** The classes of events that occur for keys of any type. */
const [GENERIC, EXPIRED, NEW] = ['g', 'x', 'n'];
const HASH = 'h';
/** The class of the events of each type. */
const CLASS_OF_TYPE: Readonly<Record<string, string>> = {
  string: '$',
  list: 'l',
  set: 's',
  hash: HASH,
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

interface CopyEvents {
  readonly ofNode: KeyEvents;
  /** Whether this copy reports expired keys to all nodes. Nodes without a copy cannot detect them. */
  readonly reportsExpiry: () => boolean;
}

export class KeyEvents {
  readonly #store: FrontendStore;
  readonly #channels: Channels;
  /** The letters of the setting, with `A` replaced by its classes. */
  #letters = '';
  /** Names of keys that have just expired. */
  readonly #expired: string[] = [];
  /** Names of hashes in which fields have just expired. */
  readonly #withExpiredFields = new Set<string>();
  /** Set for the copy of a partition. */
  readonly #copy: CopyEvents | undefined;
  /** The events of the node's copies, which follow its setting. */
  readonly #ofCopies = new Set<KeyEvents>();

  constructor(store: FrontendStore, channels: Channels, copy?: CopyEvents) {
    this.#store = store;
    this.#channels = channels;
    this.#copy = copy;
    if (copy === undefined) store.watchReserved('register', SETTING, () => this.#applySetting());
    this.#applySetting();
  }

  /** The events of the copy of a partition. The caller must `close` them. */
  forCopy(store: FrontendStore, reportsExpiry: () => boolean): KeyEvents {
    const events = new KeyEvents(store, this.#channels, { ofNode: this, reportsExpiry });
    this.#ofCopies.add(events);
    return events;
  }

  close(): void {
    if (this.#copy !== undefined) this.#copy.ofNode.#ofCopies.delete(this);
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
    this.#applySetting();
  }

  /** Puts the stored setting into effect. Called at the start, and whenever any node changes the setting. */
  #applySetting(): void {
    this.#letters = (this.#copy?.ofNode ?? this).setting.replace('A', ALL_CLASSES);
    this.#store.commands.onExpired = this.#hasLetter(EXPIRED) ? (key) => this.#queueExpired(key) : undefined;
    const reportsFields = this.#hasLetter(HASH) || this.#hasLetter(GENERIC);
    this.#store.commands.onFieldExpired = reportsFields ? (key) => this.#queueExpiredField(key) : undefined;
    for (const events of this.#ofCopies) events.#applySetting();
  }

  /** Whether the setting has any letters. If not, commands need not call `observe`. */
  get isEnabled(): boolean {
    return this.#letters !== '';
  }

  #hasLetter(letter: string): boolean {
    return this.#letters.includes(letter);
  }

  /**
   * Must be called before a command that can write. Returns a function to call after it, which sends the events.
   * @param command name in lower case
   * @param keyPositions the indexes of the keys among the arguments of `request`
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
    // The look-ups may have found expiries, whose events come first.
    this.#sendExpiries();
    return () => {
      if (countWrites() === writesBefore) return;
      for (const { key, events, typeBefore, consumersBefore } of expected)
        // A command such as XREADGROUP has its event only if it has created a consumer.
        if (consumersBefore === undefined || this.#countConsumers(key) > consumersBefore)
          this.#sendWriteEvents(events, key, typeBefore);
    };
  }

  /** Number of consumers in all groups of a stream. */
  #countConsumers(key: string): number {
    return this.#store.type(key) === 'stream' ? this.#store.stream(key).countConsumers() : 0;
  }

  /** Sends a command's events for one key. Sends `new` first if it created the key, and `del` last if it removed it. */
  #sendWriteEvents(events: readonly string[], key: string, typeBefore: string | undefined): void {
    const type = this.#store.type(key);
    const existed = typeBefore !== undefined;
    const exists = type !== undefined;
    // HSETEX with a time in the past creates a hash, and deletes it again.
    if (!existed && !exists && !events.includes('hset')) return;
    if (!existed) this.#send(NEW, 'new', key);
    for (const event of events) {
      // Skip `del`, which is sent last. Also skip an event that `del` replaces: an expiry time in the past, or an empty
      // result of a command such as SINTERSTORE, only deletes the key.
      const isOnlyDeleted = event === DEL || (!exists && /^expire$|^set$|store$/.test(event));
      if (!isOnlyDeleted) this.#send(classOf(event, type ?? typeBefore ?? 'map'), event, key);
    }
    // The source key of RENAME or MOVE gets `rename_from` or `move_from` instead of `del`.
    const wasMovedAway = events.some((event) => event.endsWith('_from'));
    if (!exists && !wasMovedAway) this.#send(GENERIC, DEL, key);
  }

  noteEvicted(key: string): void {
    this.#send('e', 'evicted', key, 'this node');
  }

  #queueExpired(key: string): void {
    // The store is in the middle of an operation, so the messages follow later. One microtask sends all of them.
    if (this.#expired.push(key) === 1) queueMicrotask(() => this.#sendExpiries());
  }

  #queueExpiredField(key: string): void {
    if (this.#withExpiredFields.size === 0) queueMicrotask(() => this.#sendExpiries());
    this.#withExpiredFields.add(key);
  }

  #sendExpiries(): void {
    if (this.#expired.length + this.#withExpiredFields.size === 0) return;
    const reach = this.#copy === undefined ? 'this node' : 'all nodes';
    const reports = this.#copy?.reportsExpiry() !== false;
    // A fenced store can refuse reads.
    if (reports && !this.#store.isFenced)
      for (const key of this.#withExpiredFields) {
        const isGone = this.#store.type(key) === undefined;
        this.#send(HASH, 'hexpired', key, reach);
        if (isGone) this.#send(GENERIC, DEL, key, reach);
      }
    this.#withExpiredFields.clear();
    for (const key of this.#expired.splice(0)) if (reports) this.#send(EXPIRED, 'expired', key, reach);
  }

  #send(eventClass: string, event: string, key: string, reach: 'all nodes' | 'this node' = 'all nodes'): void {
    if (!this.#hasLetter(eventClass)) return;
    // A stored key can have a prefix (mark) with its Redis database. `bytesOfName` and `withoutMark` both strip it.
    const database = databaseOf(key);
    const name = bytesOf(bytesOfName(key));
    const send = (channel: string, message: Buffer): void => this.#channels.notify(channel, message, reach);
    if (this.#hasLetter(KEYSPACE)) send(`__keyspace@${database}__:${withoutMark(key)}`, Buffer.from(event));
    if (this.#hasLetter(KEYEVENT)) send(`__keyevent@${database}__:${event}`, name);
  }
}

function classOf(event: string, type: string | undefined): string {
  return GENERIC_EVENTS.has(event) ? GENERIC : (CLASS_OF_TYPE[redisTypeOf(type)] ?? GENERIC);
}
