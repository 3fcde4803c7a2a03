/**
 * Reaches all nodes of one end of a copy, if it is a Redis Cluster or a cluster with partitions. For a single server,
 * everything goes through the first connection.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { Redis } from 'ioredis';
import { MerganserError } from '../../base/error.js';
import { HASH_SLOTS, hashSlotOfBytes } from '../../base/hash-slot.js';
import { serverName } from './server-connection.js';

const MOVED = /^MOVED \d+ (?<host>.*):(?<port>\d+)$/;
/** A command is sent this often while its key moves. */
const MAX_ATTEMPTS = 50;
const RETRY_MS = 100;

export class ClusterNodes {
  readonly #first: Redis;
  /** The further connections, by address. */
  readonly #others = new Map<string, Redis>();
  /** The hash slots that were redirected. */
  readonly #nodeOfHashSlot = new Map<number, Redis>();
  #database = 0;

  constructor(first: Redis) {
    this.#first = first;
  }

  /** Selects a database at all nodes, also at those that are connected later. Errors: `ReplyError`. */
  async select(database: number): Promise<void> {
    await this.#first.select(database);
    if (database === this.#database) return;
    this.#database = database;
    await Promise.all([...this.#others.values()].map((node) => this.at(node, () => node.select(database))));
  }

  async isCluster(): Promise<boolean> {
    return /^cluster_enabled:1/m.test(await this.#first.info('cluster'));
  }

  /**
   * The nodes that together list all keys, and a text that changes when keys move between them.
   * Errors: PARTITION_UNAVAILABLE.
   */
  async masters(): Promise<{ readonly nodes: readonly Redis[]; readonly layout: string }> {
    if (!(await this.isCluster())) return { nodes: [this.#first], layout: '' };
    const slots = await this.#first.cluster('SLOTS');
    const ranges = slots.map(([first, last, master]) => ({ first, last, host: master![0], port: master![1] }));
    const hasFailedSlots = /^cluster_slots_fail:[1-9]/m.test(await this.#first.cluster('INFO'));
    if (hasFailedSlots || ranges.reduce((sum, { first, last }) => sum + last - first + 1, 0) < HASH_SLOTS)
      throw new MerganserError('PARTITION_UNAVAILABLE', 'no node serves a part of the source: start all its nodes');
    const nodes = new Set(ranges.map(({ host, port }) => this.#connectionTo(host, port)));
    return { nodes: [...nodes], layout: JSON.stringify(ranges) };
  }

  /** Calls `send` with the node that has the key. Errors: those of `at`. */
  async atKey<T>(key: Buffer, send: (node: Redis) => Promise<T>): Promise<T> {
    const hashSlot = hashSlotOfBytes(key);
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.at(this.#nodeOfHashSlot.get(hashSlot) ?? this.#first, send);
      } catch (error) {
        const { message } = error as Error;
        const { host, port } = MOVED.exec(message)?.groups ?? {};
        if (attempt === MAX_ATTEMPTS || !/^(?:MOVED|TRYAGAIN|ASK) /.test(message)) throw error;
        if (host !== undefined) this.#nodeOfHashSlot.set(hashSlot, this.#connectionTo(host, Number(port)));
        if (attempt > 1) await pause(RETRY_MS);
      }
    }
  }

  /** Errors: those of `send`; CONNECT_FAILED if a further node stays unreachable. */
  async at<T>(node: Redis, send: (node: Redis) => Promise<T>): Promise<T> {
    try {
      return await send(node);
    } catch (error) {
      if ((error as Error).name !== 'MaxRetriesPerRequestError') throw error;
      const { host, port } = node.options;
      throw new MerganserError('CONNECT_FAILED', `the node ${host}:${port} does not answer; repeat the copy`);
    }
  }

  /** Closes the further connections. */
  close(): void {
    for (const node of this.#others.values()) node.disconnect();
  }

  #connectionTo(announced: string | null, port: number): Redis {
    const { host: firstHost = '', tls } = this.#first.options;
    // A node behind NAT announces no host, which means the one by which the client came.
    const host = announced === null || announced === '' || announced === '?' ? firstHost : announced;
    const ownName =
      typeof tls === 'object' && tls.servername === firstHost ? { tls: { ...tls, ...serverName(host) } } : {};
    const address = `${host}:${port}`;
    let node = this.#others.get(address);
    if (node === undefined) {
      // Unlike the first connection, this one gives up, because its node may have left for good.
      node = this.#first.duplicate({ host, port, ...ownName, db: this.#database, maxRetriesPerRequest: MAX_ATTEMPTS });
      node.on('error', () => undefined);
      this.#others.set(address, node);
    }
    return node;
  }
}
