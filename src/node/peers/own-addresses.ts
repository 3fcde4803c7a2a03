/**
 * Looks up names that stand for all nodes of a cluster, such as a service of Kubernetes or Docker. Such a name can lead
 * a node to itself. The node remembers the IP address, and leaves it out when it looks up the name again.
 */
import { lookup, type LookupAddress } from 'node:dns';
import type { LookupFunction } from 'node:net';

export class OwnAddresses {
  readonly #own = new Set<string>();
  #lookups = 0;

  /** Records an IP address that led this node to itself. */
  add(address: string): void {
    this.#own.add(address);
  }

  /**
   * Looks up a name for a socket. Own addresses are left out as long as there are others. Each lookup begins with
   * another address, because a frozen node still accepts connections, and would get all attempts.
   */
  readonly lookup: LookupFunction = (name, options, done) => {
    lookup(name, { ...options, all: true }, (error, found: LookupAddress[]) => {
      if (error !== null) {
        done(error, []);
        return;
      }
      const others = found.filter(({ address }) => !this.#own.has(address));
      const addresses = others.length > 0 ? others : found;
      addresses.push(...addresses.splice(0, this.#lookups++ % addresses.length));
      const [first] = addresses;
      if (options.all === true || first === undefined) done(null, addresses);
      else done(null, first.address, first.family);
    });
  };
}
