/**
 * The keyspaces of a node with partitions: one for each copy that serves. A copy ends in three stages:
 *
 *   1. It executes no new commands, and waits for the long ones that have begun.
 *   2. It waits until the other copies have its writes. New commands wait too, because a client that was redirected now
 *      could miss its own writes. They get MOVED as soon as the next master has them (master-changes.ts).
 *   3. Its keyspace is removed, and clients get MOVED.
 */
import { partitionOfHashSlot } from '../../../base/hash-slot.js';
import type { Partitions } from '../partitions.js';
import type { Context } from '../../frontends/redis/execution/command.js';
import { Keyspace } from '../../frontends/redis/keys/keyspace.js';
import { RedisError } from '../../frontends/redis/resp/redis-error.js';
import type { Server } from '../../frontends/redis/server/server.js';
import { MasterChanges } from './master-changes.js';
import { mastersOf } from './masters.js';
import type { ClusterView, Master } from '../../frontends/redis/server/cluster-ports.js';
import type { Frontend } from '../../service/frontend.js';
import { globalRedirection } from './global-masters.js';

export interface KeyspaceUser {
  readonly client: Context['client'];
  /** Ends the watches and the blocked command in a partition that has another master now. */
  redirect(partition: number, keyspace: Keyspace): void;
  /** Must drop all references to a keyspace that was removed. */
  leave(partition: number, keyspace: Keyspace): void;
}

export class Keyspaces implements ClusterView {
  /** The number of partitions. */
  readonly count: number;
  readonly users: Set<KeyspaceUser> = new Set();
  readonly #partitions: Partitions;
  readonly #server: Server;
  readonly #changes: MasterChanges;
  readonly #open: (Keyspace | undefined)[];

  constructor(partitions: Partitions, server: Server) {
    this.count = partitions.count;
    this.#partitions = partitions;
    this.#server = server;
    this.#open = Array.from({ length: this.count }, () => undefined);
    this.#changes = new MasterChanges(partitions, {
      keepShares: (partition, keyspace) => this.#keepShares(partition, keyspace),
      redirect: (partition, keyspace) => {
        this.#keepShares(partition, keyspace);
        for (const user of this.users) user.redirect(partition, keyspace);
        return server.lastClientId;
      },
    });
    // Open keyspaces before their first command, because they report expired keys.
    partitions.onChange.add(() => {
      for (let partition = 0; partition < this.count; partition++) {
        const keyspace = this.of(partition);
        if (keyspace !== undefined) this.#changes.update(partition, keyspace);
      }
      this.#changes.publish();
    });
  }

  /** The keyspace of a partition at this node. In stages 1 and 2, its service does not serve. */
  of(partition: number): Keyspace | undefined {
    return this.#open[partition] ?? this.#add(partition);
  }

  masters(isGlobal: boolean): Master[] {
    return mastersOf(this.#partitions, isGlobal);
  }

  served(): Keyspace[] {
    return this.#open.flatMap((_, partition) => this.of(partition) ?? []);
  }

  mastered(): Map<number, Keyspace> {
    const { map, self } = this.#partitions;
    const found = new Map<number, Keyspace>();
    for (const partition of map.partitions) {
      const keyspace = this.of(partition);
      if (keyspace !== undefined && map.servers(partition)[0]?.node === self) found.set(partition, keyspace);
    }
    return found;
  }

  /** Errors: CLUSTERDOWN or TRYAGAIN, unless each partition has a master in this region. */
  checkCoverage(): void {
    const { map, self, options } = this.#partitions;
    for (let partition = 0; partition < this.count; partition++) {
      const [master] = map.servers(partition);
      if (master === undefined || (master.node === self && this.#partitions.local(partition) === undefined))
        throw this.#unavailable(partition);
      if (master.node === self && this.of(partition)?.lastRedirectedClient === Number.POSITIVE_INFINITY)
        throw new RedisError(`TRYAGAIN the previous master still has the last writes of partition ${partition}`);
      if (master.region !== options.region)
        throw new RedisError(`TRYAGAIN only other regions serve partition ${partition} now: see merganser partitions`);
    }
  }

  /**
   * The keyspace for a client at a node that is not the master of a hash slot; undefined if the client must wait.
   * Errors: those of `redirection`.
   */
  insteadOfMaster(hashSlot: number, client: number): Keyspace | undefined {
    const partition = partitionOfHashSlot(hashSlot, this.count);
    const keyspace = this.of(partition);
    if (keyspace?.isPaused === true) return undefined;
    const couldServe = keyspace !== undefined && client > keyspace.lastRedirectedClient;
    if (this.#changes.awaitsMaster(partition, couldServe)) return undefined;
    if (couldServe && this.#changes.tryToStandIn(partition, keyspace)) return keyspace;
    throw this.redirection(hashSlot);
  }

  /** The reply for a hash slot that this node does not serve. */
  redirection(hashSlot: number, isGlobal = false): RedisError {
    if (isGlobal) return globalRedirection(this.#partitions, hashSlot);
    const partition = partitionOfHashSlot(hashSlot, this.count);
    const claimant = this.#open[partition] === undefined ? undefined : this.#changes.claimantOf(partition);
    const others = claimant === undefined ? this.#partitions.remote(partition) : [claimant];
    for (const { node } of others) {
      const address = this.#partitions.host.primaries.addressOf(node, 'main');
      if (address !== undefined) return new RedisError(`MOVED ${hashSlot} ${address.host}:${address.port}`);
    }
    if (others[0] === undefined) return this.#unavailable(partition);
    return new RedisError(`CLUSTERDOWN ${others[0].node} has the key, but no address: start it with --advertise`);
  }

  #unavailable(partition: number): RedisError {
    const { code, message } = this.#partitions.unavailable(partition);
    const isBrief = code === 'NOT_READY' || this.#partitions.map.holders(partition).some(({ isUp }) => isUp);
    return new RedisError(`${isBrief ? 'TRYAGAIN' : 'CLUSTERDOWN'} ${code} ${message}`);
  }

  #add(partition: number): Keyspace | undefined {
    const copy = this.#partitions.local(partition);
    if (copy === undefined) return undefined;
    const { service } = copy;
    const keyEvents = this.#server.keyEvents.forCopy(service.store, () => this.#reportsExpiry(partition));
    const keyspace = new Keyspace(service, keyEvents);
    keyspace.supersedeMember = (key, member, client) => copy.keptShares?.supersede(key, member, client);
    const remove = (): void => {
      service.frontends.delete(frontend);
      this.#open[partition] = undefined;
      keyEvents.close();
      this.#keepShares(partition, keyspace);
      this.#changes.remove(partition, keyspace);
      for (const user of this.users) user.leave(partition, keyspace);
    };
    const frontend: Frontend = {
      keepShares: () => this.#keepShares(partition, keyspace),
      disconnect: remove,
      close: remove,
    };
    service.frontends.add(frontend);
    this.#open[partition] = keyspace;
    this.#changes.update(partition, keyspace);
    return keyspace;
  }

  #keepShares(partition: number, { service }: Keyspace): void {
    const { held, host, owners } = this.#partitions;
    const clients = [...this.users].flatMap(({ client }) => (client.hasSharesAt(service) ? [client] : []));
    if (clients.length === 0) return;
    for (const client of clients) endKeptSharesWith(client, owners);
    try {
      const kept = held.get(partition)?.copy?.openKeptShares();
      kept?.keepForClients(clients.map((client) => ({ client, shares: client.sharesAt(service) })));
    } catch (error) {
      host.internalErrors.report(error);
      // A client relies on its shares for as long as its connection lasts, so the connection must end with them.
      for (const client of clients) if (client.dropSharesAt(service)) client.connection.end();
    }
  }

  /** All copies of a key expire. The server with the first name reports that, so that subscribers get one message. */
  #reportsExpiry(partition: number): boolean {
    const { map, self } = this.#partitions;
    return map.servers(partition).every(({ node }) => node >= self);
  }
}

/** A function of its own, so that its closure keeps no dropped copy in memory. */
function endKeptSharesWith(client: Context['client'], owners: Partitions['owners']): void {
  client.endKeptShares = () => owners.end(client);
}
