/**
 * Passes the role of master from one copy to another, so that clients do not use both at once. Otherwise a client could
 * miss its own last write, or two clients could take the same lock.
 *
 * Each node lists the partitions whose master it is, its *claims*, in the cluster store. The previous master pauses its
 * commands, waits until the next one has its writes, withdraws its claim, and redirects its clients. The next master
 * pauses its commands until that claim is gone. Both waits are limited, because availability comes first.
 */
import type { Partitions } from '../../partitions/partitions.js';
import type { Keyspace } from '../keyspace.js';

const CLAIMS = 'redis/claims/';
const MAX_WAIT_MS = 3000;

interface Clients {
  isBusyIn(keyspace: Keyspace): boolean;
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

  /** Stores the claims if they differ from the stored ones, which can be those of an earlier run. */
  publish(): void {
    const { host, self } = this.#partitions;
    const claims = [...this.#claims];
    if (host.engine.isFenced || claims.join() === this.#claimsOf(self).join()) return;
    host.engine.withoutMemoryCheck(() => host.engine.reservedRegister(CLAIMS + self).set(claims));
  }

  #claimsOf(node: string): unknown[] {
    const claims = this.#partitions.host.engine.reservedRegister(CLAIMS + node).get();
    return Array.isArray(claims) ? claims : [];
  }

  async #take(partition: number, keyspace: Keyspace): Promise<void> {
    const { host, options } = this.#partitions;
    const isFree = (): boolean =>
      this.#removed.has(keyspace) ||
      !this.#partitions
        .remote(partition)
        .some(({ node, region }) => region === options.region && this.#claimsOf(node).includes(partition));
    if (!isFree()) await host.waits.waitUntil(isFree, MAX_WAIT_MS);
    if (this.#removed.has(keyspace)) return;
    keyspace.lastRedirectedClient = 0;
    this.#claims.add(partition);
  }

  async #giveUp(partition: number, keyspace: Keyspace): Promise<void> {
    const { host, self } = this.#partitions;
    keyspace.lastRedirectedClient = Number.POSITIVE_INFINITY;
    const isIdle = (): boolean => !this.#clients.isBusyIn(keyspace);
    if (!isIdle()) await host.waits.waitUntil(isIdle, MAX_WAIT_MS);
    if (keyspace.wasUsed) await this.#passOnWrites(partition, keyspace);
    if (this.#removed.has(keyspace)) return;
    this.#claims.delete(partition);
    const newest = this.#clients.redirect(partition, keyspace);
    // A copy that stays serves later connections, as every copy does.
    if (this.#partitions.map.placement[partition]?.includes(self) === true) keyspace.lastRedirectedClient = newest;
  }

  /** Waits until the next master has the writes of this copy. It can change again meanwhile. */
  async #passOnWrites(partition: number, keyspace: Keyspace): Promise<void> {
    const { host, peers } = this.#partitions;
    const next = (): string | undefined =>
      this.#removed.has(keyspace) ? undefined : this.#partitions.remote(partition)[0]?.node;
    const asked = next();
    if (asked === undefined) return;
    const end = new AbortController();
    const saved = peers.requestSave([asked], partition, keyspace.store.token(), end.signal);
    await Promise.race([saved, host.waits.waitUntil(() => end.signal.aborted || next() !== asked, MAX_WAIT_MS)]);
    end.abort();
    if (next() !== asked) await this.#passOnWrites(partition, keyspace);
  }
}
