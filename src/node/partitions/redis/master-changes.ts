/**
 * Passes the role of master from one copy to another, so that clients do not use both at once. Otherwise a client could
 * miss its own last write, or two clients could take the same lock.
 *
 * Each node lists the partitions whose master it is, its *claims*, in the cluster store. The previous master pauses its
 * commands, waits until the next one has its writes, withdraws its claim, and redirects its clients. The next master
 * pauses its commands until that claim is gone. No timeout passes the role on: after MAX_PAUSE_MS, the previous master
 * serves again, and the next one sends clients there until it has caught up. Only the claim of a node that is down or
 * cut off is ignored.
 *
 * Other copies redirect their clients to the master. They *stand in* for it only if no node claims the partition for
 * MAX_PAUSE_MS.
 *
 * The claims are a presence, so they end with their process: neither a restart nor a backup brings them back.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { assert } from '../../../base/assert.js';
import type { VersionVector } from '../../../crdt/version-vector.js';
import { RESERVED } from '../../../store/replica/reserved-names.js';
import type { Member } from '../../../sync/membership/member.js';
import type { MapNode } from '../../../sync/partitions/partition-map.js';
import type { Partitions } from '../partitions.js';
import type { Keyspace } from '../../frontends/redis/keys/keyspace.js';

/** Its members are nodes. Their metadata has one character for each partition, which is `1` for a claim. */
const CLAIMS = RESERVED.redisClaims.prefix;
const MAX_POLL_MS = 50;
const MAX_PAUSE_MS = 3000;

interface Clients {
  /** Lets the shares of the connections outlast the change. */
  keepShares(partition: number, keyspace: Keyspace): void;
  /** Redirects the present connections. Returns the ID of the newest one. */
  redirect(partition: number, keyspace: Keyspace): number;
}

export function claimsOf({ host, count }: Partitions, node: string): string {
  const claims = host.engine.reservedPresence(CLAIMS).get(node);
  return typeof claims === 'string' ? claims : '0'.repeat(count);
}

export class MasterChanges {
  readonly #partitions: Partitions;
  readonly #clients: Clients;
  readonly #claims = new Set<number>();
  readonly #changing = new WeakSet<Keyspace>();
  readonly #removed = new WeakSet<Keyspace>();
  readonly #standIns = new Map<number, Keyspace>();
  /** The servers of each partition when the map last showed this node as its master. */
  readonly #formerServers = new Map<number, readonly MapNode[]>();
  /** Since when clients wait for another node to claim a partition. */
  readonly #vacantSince = new Map<number, number>();

  constructor(partitions: Partitions, clients: Clients) {
    this.#partitions = partitions;
    this.#clients = clients;
    // A claim does not change the map, so `update` would miss it.
    partitions.host.engine.watchReserved('presence', CLAIMS, () => {
      for (const partition of partitions.map.partitions) this.#noteOtherMaster(partition);
    });
  }

  /** Takes or gives up the role, if the map asks for that. */
  update(partition: number, keyspace: Keyspace): void {
    const { self, host, map } = this.#partitions;
    const master = this.#masterOf(partition);
    if (master === self) this.#formerServers.set(partition, map.servers(partition));
    this.#noteOtherMaster(partition);
    if (this.#changing.has(keyspace) || this.#removed.has(keyspace) || master === undefined) return;
    if ((master === self) === this.#claims.has(partition)) return;
    keyspace.isPaused = true;
    this.#changing.add(keyspace);
    const change = master === self ? this.#take(partition, keyspace) : this.#giveUp(partition, keyspace);
    void change
      .finally(() => {
        keyspace.isPaused = false;
        this.#changing.delete(keyspace);
      })
      .then(() => {
        this.publish();
        return this.update(partition, keyspace);
      })
      .catch((error: unknown) => host.internalErrors.report(error));
  }

  /** Withdraws the claim of a copy that has ended, and so has passed on its writes. */
  remove(partition: number, keyspace: Keyspace): void {
    this.#removed.add(keyspace);
    this.#standIns.delete(partition);
    if (keyspace.isMaster) this.#withdraw(partition, keyspace);
    this.publish();
  }

  /**
   * Whether clients must wait until another node claims a partition.
   * @param couldServe whether this node's copy would stand in otherwise
   */
  awaitsMaster(partition: number, couldServe: boolean): boolean {
    if (!couldServe && !this.#vacantSince.has(partition)) return false;
    if (this.claimantOf(partition) !== undefined || this.#neighbours(partition).length === 0) {
      this.#vacantSince.delete(partition);
      return false;
    }
    const since = this.#vacantSince.get(partition) ?? performance.now();
    this.#vacantSince.set(partition, since);
    return performance.now() - since < MAX_PAUSE_MS;
  }

  /** Returns whether a copy that is not the master may execute a command. */
  tryToStandIn(partition: number, keyspace: Keyspace): boolean {
    if (this.claimantOf(partition) === undefined) this.#standIns.set(partition, keyspace);
    // A stand-in serves until `#noteOtherMaster` has ended its watches.
    return this.#standIns.has(partition);
  }

  /** If another node claims the partition, ends the wait for that, and the watches and blocked commands of a stand-in. */
  #noteOtherMaster(partition: number): void {
    const standIn = this.#standIns.get(partition);
    if (standIn === undefined && !this.#vacantSince.has(partition)) return;
    if (this.claimantOf(partition) === undefined) return;
    this.#vacantSince.delete(partition);
    this.#standIns.delete(partition);
    if (standIn !== undefined) this.#redirect(partition, standIn);
  }

  #withdraw(partition: number, keyspace: Keyspace): void {
    assert(this.#claims.has(partition), 'a master has claimed its partition');
    keyspace.isMaster = false;
    this.#claims.delete(partition);
    // A new copy knows that it is the next master. An older one may not know yet, and would send the clients back.
    const [next] = this.#partitions.remote(partition);
    if (this.#formerServers.get(partition)?.some(({ node }) => node === next?.node) === true)
      this.#vacantSince.set(partition, performance.now());
  }

  /** Stores the claims if they differ from the stored ones. */
  publish(): void {
    const { host, map, self } = this.#partitions;
    const claims = map.partitions.map((partition) => Number(this.#claims.has(partition))).join('');
    if (host.engine.isFenced || claims === claimsOf(this.#partitions, self)) return;
    host.engine.withoutMemoryCheck(() => host.engine.reservedPresence(CLAIMS).join(self, claims));
  }

  /** Another running node of the region that claims the partition. */
  claimantOf(partition: number): MapNode | undefined {
    return this.#neighbours(partition).find(({ node }) => claimsOf(this.#partitions, node)[partition] === '1');
  }

  /** The other running nodes of the region that have a copy, in any state. */
  #neighbours(partition: number): MapNode[] {
    const { map, self } = this.#partitions;
    return map.ownRegion.filter(({ node, isUp, states }) => node !== self && isUp && states[partition] !== undefined);
  }

  #masterOf(partition: number): string | undefined {
    const { map, self } = this.#partitions;
    // A new copy serves just before the map shows it. The placement tells whether it is about to be the master.
    const isListed = map.servers(partition).some(({ node }) => node === self);
    return !isListed && map.placement[partition]?.[0] === self ? self : map.servers(partition)[0]?.node;
  }

  async #take(partition: number, keyspace: Keyspace): Promise<void> {
    const isOver = (): boolean => this.#removed.has(keyspace) || this.#masterOf(partition) !== this.#partitions.self;
    const isKnown = this.#trackNeighbours(partition);
    const tryToClaim = (): boolean => {
      if (isOver()) return true;
      if (!isKnown() || this.claimantOf(partition) !== undefined) return false;
      keyspace.lastRedirectedClient = 0;
      keyspace.isMaster = true;
      this.#partitions.host.primaries.quorumOf(keyspace.store)?.reset();
      this.#claims.add(partition);
      this.#standIns.delete(partition);
      this.#vacantSince.delete(partition);
      return true;
    };
    if (await poll(tryToClaim, MAX_PAUSE_MS)) return;
    keyspace.lastRedirectedClient = Number.POSITIVE_INFINITY;
    await poll(() => {
      // Clients get MOVED to the previous master, which serves them again.
      keyspace.isPaused = this.claimantOf(partition) === undefined;
      return tryToClaim();
    });
    if (!this.#claims.has(partition)) this.#redirect(partition, keyspace);
  }

  /**
   * Returns a function that tells whether each neighbour has seen that this copy serves, and its earlier claims have
   * arrived. Two new copies could otherwise both succeed the same master.
   */
  #trackNeighbours(partition: number): () => boolean {
    const { engine, replicator } = this.#partitions.host;
    const informed = new Set<string | undefined>();
    let reported: VersionVector | undefined;
    return () => {
      const { map, self } = this.#partitions;
      const { vv } = engine.replica;
      // A master answers by withdrawing its claim.
      informed.add(this.claimantOf(partition)?.node);
      if (map.servers(partition)[0]?.node === self) reported ??= vv.clone();
      return this.#neighbours(partition).every(({ node }) => {
        const seen = replicator.membership.members.get(node)?.acknowledged;
        if (reported !== undefined && seen?.covers(reported) === true && vv.covers(seen)) informed.add(node);
        return informed.has(node);
      });
    };
  }

  async #giveUp(partition: number, keyspace: Keyspace): Promise<void> {
    const isOver = (): boolean => this.#removed.has(keyspace) || this.#masterOf(partition) === this.#partitions.self;
    keyspace.lastRedirectedClient = Number.POSITIVE_INFINITY;
    // A command may have noticed the change of the master, and must end first.
    await Promise.resolve();
    // The next master must have the kept shares before their clients arrive there.
    if (!isOver()) this.#clients.keepShares(partition, keyspace);
    const isPassedOn = this.#trackWrites(partition, keyspace);
    if ((await poll(() => isOver() || isPassedOn(), MAX_PAUSE_MS)) && !isOver()) {
      this.#withdraw(partition, keyspace);
      return this.#redirect(partition, keyspace);
    }
    keyspace.lastRedirectedClient = 0;
    keyspace.isPaused = false;
    await poll(() => isOver() || isPassedOn());
  }

  #redirect(partition: number, keyspace: Keyspace): void {
    const { map, self } = this.#partitions;
    if (this.#removed.has(keyspace)) return;
    const newest = this.#clients.redirect(partition, keyspace);
    // A copy that stays may stand in for later connections, as every copy may.
    if (map.placement[partition]?.includes(self) === true) keyspace.lastRedirectedClient = newest;
  }

  /** Returns a function that tells whether each copy that may become the master has the present writes of this one. */
  #trackWrites(partition: number, keyspace: Keyspace): () => boolean {
    const written = keyspace.service.store.replica.vv.clone();
    const asked = new Set<Member>();
    return () => {
      const { held, map, self } = this.#partitions;
      const parts = held.get(partition)?.copy?.parts;
      const [next] = this.#partitions.remote(partition);
      if (parts === undefined || next === undefined || !keyspace.wasUsed) return true;
      const placed = map.placement[partition] ?? [];
      // A copy that is placed before the next one takes the role as soon as it serves, which it may do already.
      const before = placed.slice(0, placed.includes(next.node) ? placed.indexOf(next.node) : undefined);
      const { members } = parts.replicator.membership;
      const nodes = [next.node, ...before.filter((node) => node !== self && members.get(node)?.linkId !== undefined)];
      return nodes.every((node) => {
        const member = members.get(node);
        if (member === undefined) return false;
        if (!asked.has(member)) parts.driver.hurry(member);
        asked.add(member);
        return member.acknowledged.covers(written);
      });
    };
  }
}

/**
 * Resolves with whether `isDone` has returned true in time. The node's own waits would check too rarely, because its
 * cluster store is idle.
 */
async function poll(isDone: () => boolean, timeoutMs = Number.POSITIVE_INFINITY): Promise<boolean> {
  const began = performance.now();
  while (!isDone()) {
    const waitedMs = performance.now() - began;
    if (waitedMs >= timeoutMs) return false;
    await pause(Math.min(1 + waitedMs / 10, MAX_POLL_MS));
  }
  return true;
}
