/**
 * Passes the role of master from one copy to another, so that clients do not use both at once. Otherwise a client could
 * miss its own last write, or two clients could take the same lock.
 *
 * Each node lists the partitions whose master it is, its *claims*, in the cluster store. The previous master pauses its
 * commands, waits until the next one has its writes, withdraws its claim, and redirects its clients. The next master
 * pauses its commands until that claim is gone. Both waits are limited, because availability comes first.
 *
 * The claims are a presence, so they end with their process: neither a restart nor a backup brings them back.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { Member } from '../../../sync/membership/member.js';
import type { Partitions } from '../../partitions/partitions.js';
import type { Keyspace } from '../keyspace.js';

/** Its members are nodes. Their metadata has one character for each partition, which is `1` for a claim. */
const CLAIMS = 'redis/claims';
const POLL_MS = 1;
const MAX_WAIT_MS = 3000;

interface Clients {
  /** Whether a long command may still write to the keyspace. */
  isWritingIn(keyspace: Keyspace): boolean;
  /** Redirects the present connections. Returns the ID of the newest one. */
  redirect(partition: number, keyspace: Keyspace): number;
}

export class MasterChanges {
  readonly #partitions: Partitions;
  readonly #clients: Clients;
  readonly #claims = new Set<number>();
  readonly #removed = new WeakSet<Keyspace>();

  constructor(partitions: Partitions, clients: Clients) {
    this.#partitions = partitions;
    this.#clients = clients;
  }

  /** Takes or gives up the role, if the map asks for that. */
  update(partition: number, keyspace: Keyspace): void {
    const { map, self, host } = this.#partitions;
    // A new copy serves just before the map shows it. The placement tells whether it is about to be the master.
    const isListed = map.servers(partition).some(({ node }) => node === self);
    const master = !isListed && map.placement[partition]?.[0] === self ? self : map.servers(partition)[0]?.node;
    if (keyspace.isPaused || this.#removed.has(keyspace) || master === undefined) return;
    if ((master === self) === this.#claims.has(partition)) return;
    keyspace.isPaused = true;
    const change = master === self ? this.#take(partition, keyspace) : this.#giveUp(partition, keyspace);
    void change
      .finally(() => (keyspace.isPaused = false))
      .then(() => {
        this.publish();
        return this.update(partition, keyspace);
      })
      .catch((error: unknown) => host.internalErrors.report(error));
  }

  /** Withdraws the claim of a copy that has ended, and so has passed on its writes. */
  remove(partition: number, keyspace: Keyspace): void {
    this.#removed.add(keyspace);
    this.#claims.delete(partition);
    this.publish();
  }

  /** Stores the claims if they differ from the stored ones. */
  publish(): void {
    const { host, map, self } = this.#partitions;
    const claims = map.partitions.map((partition) => Number(this.#claims.has(partition))).join('');
    if (host.engine.isFenced || claims === this.#claimsOf(self)) return;
    host.engine.withoutMemoryCheck(() => host.engine.reservedPresence(CLAIMS).join(self, claims));
  }

  #claimsOf(node: string): string {
    const claims = this.#partitions.host.engine.reservedPresence(CLAIMS).get(node);
    return typeof claims === 'string' ? claims : '0'.repeat(this.#partitions.count);
  }

  async #take(partition: number, keyspace: Keyspace): Promise<void> {
    const { host, options } = this.#partitions;
    const isFree = (): boolean =>
      this.#removed.has(keyspace) ||
      !this.#partitions
        .remote(partition)
        .some(({ node, region }) => region === options.region && this.#claimsOf(node)[partition] === '1');
    if (!isFree()) await host.waits.waitUntil(isFree, MAX_WAIT_MS);
    if (this.#removed.has(keyspace)) return;
    keyspace.lastRedirectedClient = 0;
    this.#claims.add(partition);
  }

  async #giveUp(partition: number, keyspace: Keyspace): Promise<void> {
    const { self } = this.#partitions;
    keyspace.lastRedirectedClient = Number.POSITIVE_INFINITY;
    await poll(() => !this.#clients.isWritingIn(keyspace));
    if (keyspace.wasUsed) await this.#passOnWrites(partition, keyspace);
    if (this.#removed.has(keyspace)) return;
    this.#claims.delete(partition);
    const newest = this.#clients.redirect(partition, keyspace);
    // A copy that stays serves later connections, as every copy does.
    if (this.#partitions.map.placement[partition]?.includes(self) === true) keyspace.lastRedirectedClient = newest;
  }

  /** Waits until the next master has the writes of this copy in its memory. It can change again meanwhile. */
  async #passOnWrites(partition: number, keyspace: Keyspace): Promise<void> {
    const written = keyspace.store.replica.vv.clone();
    let asked: Member | undefined;
    await poll(() => {
      const parts = this.#partitions.held.get(partition)?.copy?.parts;
      const [next] = this.#partitions.remote(partition);
      if (parts === undefined || next === undefined || this.#removed.has(keyspace)) return true;
      const member = parts.replicator.membership.members.get(next.node);
      if (member !== undefined && member !== asked) parts.driver.hurry(member);
      asked = member;
      return member?.acknowledged.covers(written) === true;
    });
  }
}

/** Waits for at most MAX_WAIT_MS. The node's own waits would check too rarely, because its cluster store is idle. */
async function poll(isDone: () => boolean): Promise<void> {
  const end = performance.now() + MAX_WAIT_MS;
  while (!isDone() && performance.now() < end) await pause(POLL_MS);
}
