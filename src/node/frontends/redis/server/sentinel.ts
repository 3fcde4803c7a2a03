/** Describes the primary of the region as a Sentinel describes its master. Every node answers, and accepts any name. */
import type { Primaries } from '../../../primary/primaries.js';
import type { Client } from '../connections/client.js';

export const SWITCH_CHANNEL = '+switch-master';
export const MASTER_NAME = 'mymaster';
const MAX_NAMES = 16;

export type Address = readonly [host: string, port: number];

export class Sentinel {
  readonly #primaries: Primaries;
  /** The names for which clients have asked. A switch is announced under each. */
  readonly #names = new Set([MASTER_NAME]);
  #announced: string | undefined;

  constructor(primaries: Primaries) {
    this.#primaries = primaries;
  }

  get self(): string {
    return this.#primaries.host.replicator.membership.own.node;
  }

  /** The nodes of the region that could be its primary. */
  nodes(): string[] {
    const { isRegional, election } = this.#primaries;
    return [this.self, ...(isRegional ? election.candidates().map(({ node }) => node) : [])];
  }

  /**
   * The primary, if the client can be sent there. Otherwise it stays with the node that it has reached, which relays.
   * So do the clients of the global port, because they may have no way into another region.
   */
  primaryFor(client: Client): string | undefined {
    const { primary } = this.#primaries.status;
    return client.port !== 'global' && this.addressOf(primary, client) !== undefined ? primary : undefined;
  }

  masterFor(client: Client): Address {
    const node = this.primaryFor(client) ?? (client.isGuest ? undefined : this.self);
    const { localAddress } = client.connection;
    const colon = localAddress.lastIndexOf(':');
    return this.addressOf(node, client) ?? [localAddress.slice(0, colon), Number(localAddress.slice(colon + 1))];
  }

  addressOf(node: string | undefined, { port }: Client): Address | undefined {
    const address = node === undefined ? undefined : this.#primaries.addressOf(node, port);
    return address && [address.host, address.port];
  }

  noteName(name: string): void {
    if (this.#names.size < MAX_NAMES && /^\S{1,128}$/.test(name)) this.#names.add(name);
  }

  /** Tells the subscribers if another primary has begun to serve. */
  announceSwitch(clients: Iterable<Client>): void {
    const { election, options } = this.#primaries;
    const claim = election.claims.get(options.region);
    const previous = this.#announced;
    if (claim?.isServing !== true || claim.node === previous) return;
    this.#announced = claim.node;
    for (const client of clients) {
      if (!client.subscriptions.channel.has(SWITCH_CHANNEL) || this.primaryFor(client) === undefined) continue;
      const next = this.masterFor(client);
      const change = [...(this.addressOf(previous, client) ?? next), ...next].join(' ');
      for (const name of this.#names)
        client.connection.push((reply) => {
          reply.push(3);
          for (const part of ['message', SWITCH_CHANNEL, `${name} ${change}`]) reply.bulk(part);
        });
    }
  }
}
