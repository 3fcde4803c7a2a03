/**
 * Copies all keys of one server with the Redis protocol to another one, and then each key that changes. Either can be a
 * Redis server or a node. A key is copied as a whole (DUMP and RESTORE), so a key that changes often is copied once
 * for many changes. Each copy replaces what clients have written to that key at the target: they must not write there
 * before the end.
 *
 * Changes are found through keyspace notifications. Notifications are lost while the connection is broken, so all keys
 * are then copied again. The final comparison finds the changes that have no notification, such as those of FLUSHALL
 * and of consumer groups.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { Redis } from 'ioredis';
import { MerganserError } from '../../base/error.js';
import { ClusterNodes } from './cluster-nodes.js';
import { DATABASES } from '../../base/databases.js';
import { shownKey } from '../copy-report.js';
import { differenceOf, digestOf } from './key-comparison.js';
import { readKey, writeKey } from './key-value.js';
import { BATCH_SIZE, batchesOf, isRefusal } from './plain-reads.js';

/** Limits the memory. A further key that vanishes without a notification is reported, but not deleted. */
const MAX_REMEMBERED_KEYS = 8_000_000;
/** If so many comparisons in a row find changes, clients still write to the source. */
const MAX_COMPARISONS = 3;
/** The Redis configuration parameter that enables keyspace notifications. */
export const NOTIFY_SETTING = 'notify-keyspace-events';
/** The channel of a notification: the number of the database, followed by the key. */
const CHANNEL = /^__keyspace@(\d+)__:/;
/** Events that also occur without a writer. They need a copy, because Valkey reports `EXPIRE key 0` like this. */
const EXPIRY_EVENTS: ReadonlySet<string> = new Set(['expired', 'hexpired']);
/** How long `close` waits for the source. */
const CLOSE_MS = 5_000;
/** Converts binary keys to strings and back without loss (one character per byte), for use in a `Set` or `Map`. */
const KEY_ENCODING = 'latin1';

export interface Progress {
  /** Number of keys in the source. While `copyAll` runs, this is the number at its start. */
  readonly total: number;
  /** Keys that `copyAll` has tried to copy. */
  readonly visited: number;
  /** Visited keys that neither server has refused. */
  readonly copied: number;
  /** Changed keys that `follow` has copied. */
  readonly followed: number;
  /** Changed keys that still wait for their copy. */
  readonly pending: number;
}

/** Call `watch`, `copyAll`, `follow`, `compare` and `close` in this order. A one-time copy omits `watch` and `follow`. */
export class KeyCopier {
  readonly #source: Redis;
  readonly #target: Redis;
  readonly #sources: ClusterNodes;
  readonly #targets: ClusterNodes;
  /** Receives the notifications. */
  readonly #subscriber: Redis;
  /** Database → changed keys. */
  readonly #changed = new Map<number, Set<string>>();
  /** The keys that this copier has written, by `#idOf`, with the digests of their values. */
  readonly #written = new Map<string, number>();
  /** Whether a client has written to the source since the changes were last copied. */
  #hasWrites = false;
  #isWatching = false;
  /** Whether `#written` lacks keys, because it was full. */
  #isForgetting = false;
  /** The keys that `compare` has copied again for their expiry. It tries that once. */
  readonly #renewed = new Set<string>();
  #selectedDatabase = 0;
  /** Wakes `follow`, which waits for the next change. */
  #wakeFollow: (() => void) | undefined;
  /** The value of `NOTIFY_SETTING` at the source before `watch`. `close` restores it. */
  #previousSetting: string | undefined;
  /** Whether the connection broke, so that changes may have been missed. */
  #hasMissedChanges = false;
  #isStopping = false;
  #total = 0;
  #visited = 0;
  #copied = 0;
  #followed = 0;
  /** The keys that a server has refused, with its error. */
  readonly refused: Map<string, string> = new Map();
  /** The keys that differ after `compare`, with the kind of the difference. */
  readonly differing: Map<string, string> = new Map();
  /** The keys that the present comparison has read. */
  compared = 0;
  /** Resolves `abandoned`, to give up waiting for the servers. The initialiser of `abandoned` assigns this function. */
  abandon: () => void = () => undefined;
  /**
   * Resolves after `abandon`. Race the other methods against this promise: Redis commands wait until their server is
   * back, so those methods can hang during an outage.
   */
  readonly abandoned: Promise<false> = new Promise((resolve) => (this.abandon = () => resolve(false)));

  constructor(source: Redis, target: Redis) {
    this.#source = source;
    this.#target = target;
    this.#sources = new ClusterNodes(source);
    this.#targets = new ClusterNodes(target);
    this.#subscriber = source.duplicate();
    // Ignore errors, because the subscriber reconnects by itself. Without a listener, ioredis would print each error.
    this.#subscriber.on('error', () => undefined);
  }

  get progress(): Progress {
    const pending = [...this.#changed.values()].reduce((sum, keys) => sum + keys.size, 0);
    return { total: this.#total, visited: this.#visited, copied: this.#copied, followed: this.#followed, pending };
  }

  /** False for a cluster, because one connection cannot tell when it has the notifications of all nodes. */
  async canFollow(): Promise<boolean> {
    return !(await this.#sources.isCluster());
  }

  /**
   * Begins to note changed keys. Returns false if the source does not let it turn on notifications; its operator may
   * have done so. Errors: `ReplyError` if the source refuses the subscription.
   */
  async watch(): Promise<boolean> {
    try {
      const [, setting = ''] = await this.#source.config('GET', NOTIFY_SETTING);
      // Adds K (keyspace notifications) and A (for all types of commands) to the present flags.
      await this.#source.config('SET', NOTIFY_SETTING, `KA${setting.replaceAll(/[KA]/g, '')}`);
      this.#previousSetting = setting;
    } catch (error) {
      if (!isRefusal(error)) throw error;
    }
    await this.#subscriber.connect();
    await this.#subscriber.psubscribe('__keyspace@*__:*');
    this.#subscriber.on('pmessageBuffer', (_: unknown, channel: Buffer, event: Buffer) => {
      if (event.toString() === 'keymiss') return;
      this.#hasWrites ||= !EXPIRY_EVENTS.has(event.toString());
      this.#noteChange(channel.toString(KEY_ENCODING));
    });
    this.#subscriber.on('close', () => {
      this.#hasMissedChanges = true;
      this.#wakeFollow?.();
    });
    this.#isWatching = true;
    return this.#previousSetting !== undefined;
  }

  #noteChange(channel: string): void {
    const [prefix = '', database] = CHANNEL.exec(channel) ?? [];
    const keys = this.#changed.get(Number(database)) ?? new Set();
    this.#changed.set(Number(database), keys.add(channel.slice(prefix.length)));
    this.#wakeFollow?.();
  }

  /**
   * Copies the libraries of Redis functions. If the target already has one of them, the call fails and copies nothing.
   * This is deliberate: functions run with the permissions of their callers, so the source must not replace the
   * target's functions. Errors: `ReplyError`.
   */
  async copyFunctions(): Promise<void> {
    const libraries = await this.#source.callBuffer('FUNCTION', 'DUMP');
    await this.#target.call('FUNCTION', 'RESTORE', libraries as Buffer);
  }

  /**
   * Copies all keys. Ends early if `stop` is called. Returns whether the copy is complete.
   * Errors: NOT_ALLOWED if the source does not show which databases it has.
   */
  async copyAll(): Promise<boolean> {
    this.#hasMissedChanges = false;
    this.#visited = 0;
    this.#copied = 0;
    const { databases, layout } = await databasesIn(this.#sources);
    this.#total = databases.reduce((sum, { keyCount }) => sum + keyCount, 0);
    for await (const keys of this.#scan(this.#sources, databases)) {
      if (this.#isStopping) return false;
      this.#copied += await this.#count(keys, (key) => this.#copyKey(key));
      this.#visited += keys.length;
    }
    // The first total also counted keys that were deleted or have expired meanwhile.
    this.#total = this.#visited;
    // Keys that have moved between the nodes meanwhile may have been missed.
    return layout === '' || (await this.#sources.masters()).layout === layout ? true : this.copyAll();
  }

  /**
   * Copies changed keys until `stop` is called, and then makes a final pass. Returns whether the target is up to date.
   * That is false if notifications were lost, or if clients still write to the source.
   */
  async follow(): Promise<boolean> {
    while (!this.#isStopping) {
      if (this.#hasMissedChanges) {
        await this.#awaitNotifications();
        if (!(await this.copyAll())) return false;
      } else if (this.#changed.size > 0) await this.#copyChanges();
      else await new Promise<void>((resolve) => (this.#wakeFollow = resolve));
    }
    if (this.#hasMissedChanges) return false;
    await this.#awaitNotifications();
    await this.#copyChanges();
    return this.#isQuiet();
  }

  /**
   * Compares all keys of both sides, and copies those that have changed at the source. Other differences are writes at
   * the target, which stay, and are listed in `differing`. Returns false if the source keeps changing.
   */
  async compare(): Promise<boolean> {
    for (let round = 0; round < MAX_COMPARISONS; round++) {
      this.differing.clear();
      this.compared = 0;
      let repaired = 0;
      const { databases, layout } = await databasesIn(this.#sources);
      for await (const keys of this.#scan(this.#sources, databases)) {
        repaired += await this.#count(keys, (key) => this.#compareKey(key));
        this.compared += keys.length;
      }
      for await (const keys of this.#scan(this.#targets, await this.#sharedDatabases()))
        repaired += await this.#count(keys, async (key) => {
          const isCompared = (await this.#sources.atKey(key, (node) => node.exists(key))) > 0;
          return !isCompared && this.#compareKey(key);
        });
      // After a reconnect, ioredis would repeat the last SELECT, even a refused one.
      await this.#select(0);
      this.#followed += repaired;
      if (repaired === 0 && (await this.#sources.masters()).layout === layout) return this.#isQuiet();
    }
    return false;
  }

  async #isQuiet(): Promise<boolean> {
    if (this.#isWatching) await this.#awaitNotifications();
    if (this.#hasMissedChanges || this.#hasWrites) return false;
    await this.#copyChanges();
    return true;
  }

  /** The target's databases that the source has too. They are not taken from INFO, which would need `monitor`. */
  async #sharedDatabases(): Promise<Database[]> {
    const { nodes } = await this.#targets.masters();
    const shared: Database[] = [];
    try {
      for (let database = 0; database < DATABASES; database++) {
        await this.#select(database);
        shared.push(...nodes.map((node) => ({ node, database, keyCount: 0 })));
      }
    } catch (error) {
      if (!isRefusal(error) || shared.length === 0) throw error;
    }
    return shared;
  }

  /** Yields the keys of one side in batches, while their database is selected on both sides. */
  async *#scan(side: ClusterNodes, databases: readonly Database[]): AsyncGenerator<Buffer[]> {
    for (const { node, database } of databases) {
      await this.#select(database);
      let cursor = '0';
      do {
        const [next, keys] = await side.at(node, () => node.scanBuffer(cursor, 'COUNT', BATCH_SIZE));
        yield keys;
        cursor = next.toString();
      } while (cursor !== '0');
    }
  }

  /** Makes `copyAll` and `follow` end. From now on, a broken connection abandons the copy. */
  stop(): void {
    this.#isStopping = true;
    this.#wakeFollow?.();
    for (const connection of [this.#source, this.#target, this.#subscriber]) {
      if (connection.status === 'reconnecting') this.abandon();
      connection.once('close', this.abandon);
    }
  }

  /**
   * Ends the subscription, and restores `NOTIFY_SETTING` at the source. If that fails or times out, returns the
   * original value, so that the operator can restore it by hand. Otherwise returns undefined.
   */
  async close(): Promise<string | undefined> {
    this.#subscriber.disconnect();
    this.#sources.close();
    this.#targets.close();
    const setting = this.#previousSetting;
    if (setting === undefined || this.#source.status !== 'ready') return setting;
    const restored = this.#source.config('SET', NOTIFY_SETTING, setting).then(() => undefined);
    return Promise.race([restored.catch(() => setting), pause(CLOSE_MS, setting, { ref: false })]);
  }

  /** Resolves once the subscriber is connected, and has received the notifications that were sent so far. */
  async #awaitNotifications(): Promise<void> {
    // The reply to PING arrives after all earlier notifications on this connection.
    await this.#subscriber.ping();
  }

  /** Copies the keys that have changed until now. */
  async #copyChanges(): Promise<void> {
    const changed = [...this.#changed];
    this.#changed.clear();
    this.#hasWrites = false;
    for (const [database, keys] of changed) {
      await this.#select(database);
      for (const batch of batchesOf(keys))
        this.#followed += await this.#count(
          batch.map((name) => Buffer.from(name, KEY_ENCODING)),
          (key) => this.#copyKey(key),
        );
    }
  }

  async #select(database: number): Promise<void> {
    this.#selectedDatabase = database;
    await this.#sources.select(database);
    await this.#targets.select(database);
  }

  /** Works on keys of the selected database concurrently, notes refusals, and counts the results that are true. */
  async #count(keys: readonly Buffer[], work: (key: Buffer) => Promise<boolean>): Promise<number> {
    const results = keys.map((key) =>
      work(key).catch((error: unknown) => {
        if (!isRefusal(error)) throw error;
        this.refused.set(shownKey(key, this.#selectedDatabase), error.message);
        return false;
      }),
    );
    return (await Promise.all(results)).filter(Boolean).length;
  }

  #idOf(key: Buffer): string {
    return `${this.#selectedDatabase} ${key.toString(KEY_ENCODING)}`;
  }

  /** Copies a key with its expiry, or deletes its copy if the source no longer has it. */
  async #copyKey(key: Buffer): Promise<true> {
    const value = await this.#sources.atKey(key, (node) => readKey(node, key));
    const id = this.#idOf(key);
    this.#isForgetting ||= this.#written.size >= MAX_REMEMBERED_KEYS;
    if (value !== undefined) {
      await this.#targets.atKey(key, (node) => writeKey(node, key, value));
      if (!this.#isForgetting || this.#written.has(id)) this.#written.set(id, digestOf(value.content));
    } else if (this.#written.delete(id) || this.#isForgetting) await this.#targets.atKey(key, (node) => node.del(key));
    this.refused.delete(shownKey(key, this.#selectedDatabase));
    return true;
  }

  /** Returns whether the key was copied again. */
  async #compareKey(key: Buffer): Promise<boolean> {
    const [name, id] = [shownKey(key, this.#selectedDatabase), this.#idOf(key)];
    if (this.refused.has(name)) return false;
    const sides = [this.#sources, this.#targets];
    const [source, target] = await Promise.all(sides.map((side) => side.atKey(key, (node) => readKey(node, key))));
    const difference = differenceOf(source, target);
    if (difference === undefined) return false;
    const digest = source && digestOf(source.content);
    const hasChanged = digest !== this.#written.get(id);
    // If only the expiry was changed at the source, the copy has the same value, or has expired.
    const losesNothing = target === undefined || digest === digestOf(target.content);
    if (hasChanged || (losesNothing && !this.#renewed.has(id))) {
      if (!hasChanged) this.#renewed.add(id);
      return this.#copyKey(key);
    }
    this.differing.set(name, difference);
    return false;
  }
}

interface Database {
  readonly node: Redis;
  readonly database: number;
  readonly keyCount: number;
}

async function databasesIn(side: ClusterNodes): Promise<{ databases: Database[]; layout: string }> {
  const { nodes, layout } = await side.masters();
  const databases = (await Promise.all(nodes.map((node) => side.at(node, databasesOf)))).flat();
  return { databases: databases.sort((a, b) => a.database - b.database), layout };
}

/** The databases in which a server has keys. Errors: NOT_ALLOWED. */
async function databasesOf(node: Redis): Promise<Database[]> {
  const info = await node.info();
  const databases = [...info.matchAll(/^db(\d+):keys=(\d+)/gm)];
  // INFO lists no databases if the source is empty, but also if it is a node and the token lacks the permission
  // `monitor`. Only in the second case is the uptime missing too.
  if (databases.length === 0 && !/^uptime_in_seconds:/m.test(info))
    throw new MerganserError('NOT_ALLOWED', 'the source does not show its databases: the token lacks monitor');
  // INFO can omit the keys of a partition that has just arrived, but SCAN lists them.
  if (databases.length === 0 && /^cluster_enabled:1/m.test(info)) return [{ node, database: 0, keyCount: 0 }];
  return databases.map(([, database, keys]) => ({ node, database: Number(database), keyCount: Number(keys) }));
}
