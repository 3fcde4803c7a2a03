/** Finds the address of a client behind the proxies that the operator trusts. */
import type { IncomingMessage } from 'node:http';
import { BlockList, isIP } from 'node:net';
import { MerganserError } from '../../base/error.js';

export class TrustedProxies {
  readonly #networks = new BlockList();

  /** @param networks addresses, or networks like `10.0.0.0/8`. Errors: BAD_CONFIG. */
  constructor(networks: readonly string[] = []) {
    for (const network of networks) {
      const [, address = '', bits] = /^([^/]+)(?:\/(\d+))?$/.exec(network) ?? [];
      try {
        if (bits === undefined) this.#networks.addAddress(address, familyOf(address));
        else this.#networks.addSubnet(address, Number(bits), familyOf(address));
      } catch {
        throw new MerganserError('BAD_CONFIG', `"${network}" is no proxy; it looks like 10.0.0.5 or 10.0.0.0/8`);
      }
    }
  }

  /**
   * Each proxy appends its caller to `X-Forwarded-For`. So the client is the last entry that is no trusted proxy, and
   * the entries before it may be forged.
   */
  clientOf({ socket, headers }: IncomingMessage): string | undefined {
    let address = socket.remoteAddress;
    for (const entry of String(headers['x-forwarded-for'] ?? '')
      .split(',')
      .reverse()) {
      // Some proxies add the port.
      const caller = entry.trim().replace(/^\[(.*)\](?::\d+)?$|^([\d.]+):\d+$/, '$1$2');
      if (address === undefined || isIP(caller) === 0 || !this.#networks.check(address, familyOf(address))) break;
      address = caller;
    }
    return address;
  }
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return isIP(address) === 6 ? 'ipv6' : 'ipv4';
}
