/**
 * The peers that this node has refused because *they* have diverged writes (replication/diverged-writes.ts). They must
 * be reset, and have nothing to send after that. So a starting node or copy does not wait for their data.
 */
import { MAX_MEMBERS } from '../../base/limits.js';

export class DivergedPeers {
  /** For each of them, the address at which it is a seed, if any. */
  readonly #seedAddresses = new Map<string, string | undefined>();

  add(node: string, seedAddress: string | undefined): void {
    const addresses = this.#seedAddresses;
    if (addresses.has(node) || addresses.size < MAX_MEMBERS) addresses.set(node, seedAddress ?? addresses.get(node));
  }

  noteAdmitted(node: string): void {
    this.#seedAddresses.delete(node);
  }

  has(node: string): boolean {
    return this.#seedAddresses.has(node);
  }

  hasSeed(address: string): boolean {
    return [...this.#seedAddresses.values()].includes(address);
  }
}
