/**
 * Looks up names that stand for all nodes of a cluster, such as a service of Kubernetes or Docker. Such a name can lead
 * a node to itself. The node remembers the IP address, and leaves it out when it looks up the name again.
 */
import { lookup, type LookupAddress } from 'node:dns';
import type { LookupFunction } from 'node:net';
import { answerLookup } from '../../../base/name-lookup.js';

export class OwnAddresses {
  readonly #own = new Set<string>();
  /** The addresses that earlier lookups have put first, from the least to the most recently tried. */
  #tried: string[] = [];

  /** Records an IP address that led this node to itself. */
  add(address: string): void {
    this.#own.add(address);
  }

  /**
   * Resolves a name for a socket. This node's own addresses are omitted unless there are no others.
   *
   * The least recently tried address comes first. With a fixed order, a frozen node would get all attempts, because it
   * still accepts connections. Rotating by a counter would not suffice: a name server that also rotates its answers can
   * cancel the rotation out.
   */
  readonly lookup: LookupFunction = (name, options, done) => {
    lookup(name, { ...options, all: true }, (error, found: LookupAddress[]) => {
      if (error !== null) {
        done(error, []);
        return;
      }
      const others = found.filter(({ address }) => !this.#own.has(address));
      const addresses = others.length > 0 ? others : found;
      // Untried addresses have the index -1, so they come first.
      addresses.sort((a, b) => this.#tried.indexOf(a.address) - this.#tried.indexOf(b.address));
      const [first] = addresses;
      // Forget addresses that are no longer in the result, and move `first` to the end.
      this.#tried = addresses.slice(1).flatMap(({ address }) => (this.#tried.includes(address) ? [address] : []));
      if (first !== undefined) this.#tried.push(first.address);
      answerLookup(addresses, name, options, done);
    });
  };
}
