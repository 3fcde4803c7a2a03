/**
 * Looks up names that stand for all nodes of a cluster, such as a service of Kubernetes or Docker. Such a name can lead
 * a node to itself. The node remembers the IP address, and leaves it out when it looks up the name again.
 */
import { lookup, type LookupAddress } from 'node:dns';
import type { LookupFunction } from 'node:net';
import { answerLookup } from '../../base/name-lookup.js';

export class OwnAddresses {
  readonly #own = new Set<string>();
  /** The addresses with which lookups have begun, the latest one last. */
  #tried: string[] = [];

  /** Records an IP address that led this node to itself. */
  add(address: string): void {
    this.#own.add(address);
  }

  /**
   * Looks up a name for a socket. Own addresses are left out as long as there are others. Each lookup begins with the
   * address that has waited longest, because a frozen node still accepts connections, and would get all attempts.
   * Counting the lookups would not suffice: a name server can rotate its answers in step.
   */
  readonly lookup: LookupFunction = (name, options, done) => {
    lookup(name, { ...options, all: true }, (error, found: LookupAddress[]) => {
      if (error !== null) {
        done(error, []);
        return;
      }
      const others = found.filter(({ address }) => !this.#own.has(address));
      const addresses = others.length > 0 ? others : found;
      addresses.sort((a, b) => this.#tried.indexOf(a.address) - this.#tried.indexOf(b.address));
      const [first] = addresses;
      this.#tried = addresses.slice(1).flatMap(({ address }) => (this.#tried.includes(address) ? [address] : []));
      if (first !== undefined) this.#tried.push(first.address);
      answerLookup(addresses, name, options, done);
    });
  };
}
