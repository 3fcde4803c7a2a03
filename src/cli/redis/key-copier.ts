/**
 * Copies all keys of one server with the Redis protocol to another one, and then each key that changes. Either can be a
 * Redis server or a node. A key is copied as a whole (DUMP and RESTORE), so a key that changes often is copied once
 * for many changes. Each copy replaces what clients have written to that key at the target: they must not write there
 * before the end. Comparing DUMPs cannot detect such writes, because equal sets and hashes can have different DUMPs.
 *
 * Changes are found through keyspace notifications. Notifications are lost while the connection is broken, so all keys
 * are then copied again. A key stays in the target if it is deleted without a notification: while the connection is
 * broken, or by FLUSHDB or FLUSHALL.
 */
import { createHash } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import type { Redis } from 'ioredis';
import { MerganserError } from '../../base/error.js';
import { ClusterNodes } from './cluster-nodes.js';

/** The number of keys that are copied concurrently. */
const KEYS_PER_BATCH = 100;
/** The first byte of a DUMP names its type. These are the three versions of the type stream. */
const STREAM_TYPE_BYTES: ReadonlySet<number | undefined> = new Set([15, 19, 21]);
/** The Redis configuration parameter that enables keyspace notifications. */
export const NOTIFY_SETTING = 'notify-keyspace-events';
/** The channel of a notification: the number of the database, followed by the key. */
const CHANNEL = /^__keyspace@(\d+)__:/;
/** Events that need no copy: the key expires at the target by itself, and a read of a missing key changes nothing. */
const IGNORED_EVENTS: ReadonlySet<string> = new Set(['expired', 'keymiss']);
/** How long `close` waits for the source. */
const CLOSE_MS = 5_000;
/** Converts binary keys to strings and back without loss (one character per byte), for use in a `Set` or `Map`. */
const KEY_ENCODING = 'latin1';
/** Special replies of PTTL. */
const PTTL_NO_KEY = -2;
const PTTL_NO_EXPIRY = -1;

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

/** Key → the hash of its DUMP. */
type Hashes = ReadonlyMap<string, string>;

/** Call `watch`, `copyAll`, `follow` and `close` in this order. For a one-time copy, omit `watch` and `follow`. */
export class KeyCopier {
  readonly #source: Redis;
  readonly #target: Redis;
  readonly #sources: ClusterNodes;
  readonly #targets: ClusterNodes;
  /** Receives the notifications. */
  readonly #subscriber: Redis;
  /** Database → changed keys. */
  readonly #changed = new Map<number, Set<string>>();
  /** Database → key of a stream → hash of the DUMP that was copied last. `follow` finds changed streams with it. */
  readonly #streamHashes = new Map<number, Map<string, string>>();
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

  /** Begins to note changed keys. Errors: `ReplyError` if the source refuses to send notifications. */
  async watch(): Promise<void> {
    const [, setting = ''] = await this.#source.config('GET', NOTIFY_SETTING);
    // Adds K (keyspace notifications) and A (for all types of commands) to the present flags.
    await this.#source.config('SET', NOTIFY_SETTING, `KA${setting.replaceAll(/[KA]/g, '')}`);
    this.#previousSetting = setting;
    await this.#subscriber.connect();
    await this.#subscriber.psubscribe('__keyspace@*__:*');
    this.#subscriber.on('pmessageBuffer', (_: unknown, channel: Buffer, event: Buffer) => {
      if (!IGNORED_EVENTS.has(event.toString())) this.#noteChange(channel.toString(KEY_ENCODING));
    });
    this.#subscriber.on('close', () => {
      this.#hasMissedChanges = true;
      this.#wakeFollow?.();
    });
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
    const { nodes, layout } = await this.#sources.masters();
    const databases = (await Promise.all(nodes.map((node) => this.#sources.at(node, databasesOf)))).flat();
    this.#total = databases.reduce((sum, { keyCount }) => sum + keyCount, 0);
    for (const { node, database } of databases) {
      await this.#select(database);
      let cursor = '0';
      do {
        const [next, keys] = await this.#sources.at(node, () => node.scanBuffer(cursor, 'COUNT', KEYS_PER_BATCH));
        if (this.#isStopping) return false;
        this.#copied += await this.#copyBatch(keys);
        this.#visited += keys.length;
        cursor = next.toString();
      } while (cursor !== '0');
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
    // Redis sends no notification when a consumer group reads or acknowledges entries. So check all streams once more,
    // and copy each one whose DUMP has changed.
    for (const [database, hashes] of this.#streamHashes) {
      await this.#select(database);
      for (const batch of batchesOf(hashes.keys())) await this.#copyBatch(batch, hashes);
    }
    await this.#awaitNotifications();
    return !this.#hasMissedChanges && this.#changed.size === 0;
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
    for (const [database, keys] of changed) {
      await this.#select(database);
      for (const batch of batchesOf(keys)) this.#followed += await this.#copyBatch(batch);
    }
  }

  async #select(database: number): Promise<void> {
    this.#selectedDatabase = database;
    await Promise.all([this.#source.select(database), this.#target.select(database)]);
  }

  /** Copies keys of the selected database concurrently. Returns the number of keys that were not refused. */
  async #copyBatch(keys: readonly Buffer[], lastHashes?: Hashes): Promise<number> {
    const results = await Promise.all(keys.map((key) => this.#copyKey(key, lastHashes)));
    return results.filter(Boolean).length;
  }

  /**
   * Copies a key with its expiry, or deletes it in the target if the source no longer has it. Returns false if a server
   * refuses.
   * @param lastHashes only for the final check of streams: a stream is skipped if its hash is still the same
   */
  async #copyKey(key: Buffer, lastHashes?: Hashes): Promise<boolean> {
    const name = key.toString(KEY_ENCODING);
    const shownName =
      this.#selectedDatabase === 0 ? key.toString() : `${key.toString()} (database ${this.#selectedDatabase})`;
    const streams = this.#streamHashes.get(this.#selectedDatabase) ?? new Map<string, string>();
    this.#streamHashes.set(this.#selectedDatabase, streams);
    try {
      // Send PTTL after DUMP, so that it reveals a key that has expired or was deleted in between.
      const [dump, ttl] = await this.#sources.atKey(key, (node) => Promise.all([node.dumpBuffer(key), node.pttl(key)]));
      const value = ttl === PTTL_NO_KEY ? null : (dump as Buffer | null);
      const isStream = STREAM_TYPE_BYTES.has(value?.[0]);
      const hash = isStream ? createHash('sha256').update(dump).digest('base64') : undefined;
      // The final check skips unchanged streams. It also skips a missing stream, which has expired or was flushed: the
      // copier does not propagate these two events for any key.
      const isFinalCheck = lastHashes !== undefined;
      if (isFinalCheck && (value === null || lastHashes.get(name) === hash)) return true;
      // RESTORE takes 0 for "no expiry". PTTL returns 0 in the last millisecond of a key, so round that up to 1.
      const restoredTtl = ttl === PTTL_NO_EXPIRY ? 0 : Math.max(1, ttl);
      if (value === null) await this.#targets.atKey(key, (node) => node.del(key));
      else await this.#targets.atKey(key, (node) => node.restore(key, restoredTtl, value, 'REPLACE'));
      if (hash === undefined) streams.delete(name);
      else streams.set(name, hash);
      this.refused.delete(shownName);
      return true;
    } catch (error) {
      if (!isRefusal(error)) throw error;
      this.refused.set(shownName, error.message);
      return false;
    }
  }
}

/** The databases in which a server has keys. Errors: NOT_ALLOWED. */
async function databasesOf(node: Redis): Promise<{ node: Redis; database: number; keyCount: number }[]> {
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

function* batchesOf(names: Iterable<string>): Generator<Buffer[]> {
  const keys = Array.from(names, (name) => Buffer.from(name, KEY_ENCODING));
  for (let i = 0; i < keys.length; i += KEYS_PER_BATCH) yield keys.slice(i, i + KEYS_PER_BATCH);
}

/** Whether a server has answered with an error. */
export function isRefusal(error: unknown): error is Error {
  return error instanceof Error && error.name === 'ReplyError';
}
