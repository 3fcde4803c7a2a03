/**
 * Checks the `Host` header of each request. Two kinds are refused:
 *
 * - Foreign domain names, at a node that requires no credentials. After a web page has loaded, its owner can point its
 *   domain at the visitor's machine (DNS rebinding). The browser then treats the node as same-origin, but still sends
 *   the page's domain in `Host`.
 * - Malformed hosts, at every node. The URL of a request is built from the host and the path, so a slash in the host
 *   would change the path.
 *
 * A reverse proxy makes a loopback address public, and can send any `Host`. So a node that relies on listening on
 * loopback also refuses the requests that a proxy has marked.
 *
 * The check costs a microsecond for each new name.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';
import { MerganserError } from '../../base/error.js';
import { printable } from '../../base/printable.js';
import { type ListenAddress, urlHost, WILDCARD_HOSTS } from '../runtime/config.js';
import { isLoopback } from '../runtime/reachability.js';

export interface HostRules {
  /**
   * Further names under which the node may be addressed. `*` allows all names; create-node.ts adds it if the node
   * requires credentials.
   */
  readonly allowHosts?: readonly string[] | undefined;
  /** Set if the node has no secret, and its operator has not opened it to everyone. */
  readonly refusesProxies?: boolean;
  /** URLs at which other nodes reach this one. */
  readonly advertise?: readonly string[] | undefined;
}

/** A refused name is cut to this length in the error. */
const SHOWN_CHARACTERS = 200;
/** An IPv6 address in brackets, or a name without the characters that divide a URL; then an optional port. */
const HOST = /^(?:\[[\da-f:.]+\]|[^\s:/?#@\\[\]]+)(?::\d+)?$/i;

/** Validates an entry of `allowHosts`, and normalises it as browsers do. Errors: BAD_CONFIG. */
export function allowedHost(text: string): string {
  // Tolerate an empty string, which comes from an environment variable without a value.
  if (text === '*' || text === '') return text;
  if (isIP(text) === 6) return hostName(`[${text}]`) ?? text;
  if (HOST.test(text) && !/[*,]/.test(text)) return hostName(text) ?? text;
  throw new MerganserError(
    'BAD_CONFIG',
    `"${text}" is not a host name; name each one like db.example.com, without a scheme or a pattern`,
  );
}

export class Hosts {
  /** Whether the node listens on a loopback address only, so that other machines cannot reach it. */
  readonly #isLocal: boolean;
  /** The configured names of this node: its listen address, its advertised hosts, and `allowHosts`. */
  readonly #allowed: ReadonlySet<string>;
  readonly #refusesProxies: boolean;
  /** Caches the last accepted `Host` header, because most requests send the same one. */
  #lastAccepted: string | undefined;
  /** Caches the last argument and result of `subdomain`. */
  #lastSubdomain: { readonly host?: string | undefined; readonly subdomain?: string | undefined } = {};

  constructor(listening: ListenAddress, { allowHosts = [], advertise = [], refusesProxies = false }: HostRules) {
    this.#refusesProxies = refusesProxies;
    this.#isLocal = isLoopback(listening.host);
    const own = WILDCARD_HOSTS.has(listening.host) ? [] : [hostName(urlHost(listening))];
    const advertised = advertise.map((url) => (URL.canParse(url) ? new URL(url).hostname : undefined));
    const names = [...own, ...advertised, ...allowHosts.map((host) => (host === '*' ? host : hostName(host)))];
    this.#allowed = new Set(names.filter((name) => name !== undefined));
  }

  /** Returns the error for a request that has come through a proxy, if this node must refuse those. */
  proxyRefusal(headers: IncomingHttpHeaders): MerganserError | undefined {
    if (!this.#refusesProxies || (headers.forwarded ?? headers['x-forwarded-for']) === undefined) return undefined;
    return new MerganserError(
      'HOST_REFUSED',
      'requests through a proxy are refused, because the node has no secret and every visitor could read and delete all data; start it with --secret-file, or for development with --insecure',
    );
  }

  /**
   * Returns the error for a refused `Host` header, or undefined if it is accepted. A missing header is accepted:
   * browsers always send it, so the request cannot come from DNS rebinding.
   */
  refusal(host: string | undefined): MerganserError | undefined {
    if (host === this.#lastAccepted || host === undefined) return undefined;
    const name = hostName(host);
    if (name === undefined) {
      const message = 'the header Host is invalid; send a name or an IP address, with or without a port';
      return new MerganserError('HOST_REFUSED', message);
    }
    if (this.#allowed.has('*') || this.#allowed.has(name) || this.#isSafeByDefault(name)) {
      this.#lastAccepted = host;
      return undefined;
    }
    const printableName = printable(name.slice(0, SHOWN_CHARACTERS));
    return new MerganserError(
      'HOST_REFUSED',
      `requests to the host ${printableName} are refused; if it is a name of this node, allow it with --allow-host ${printableName}`,
    );
  }

  /**
   * The subdomain in which S3 clients name a bucket: "photos" in `photos.s3.example.com`, if `s3.example.com` is a name
   * of this node. Undefined if the host itself is a name of the node, or does not end with such a name.
   */
  subdomain(host: string | undefined): string | undefined {
    if (host !== this.#lastSubdomain.host)
      this.#lastSubdomain = { host, subdomain: this.#subdomainOf(hostName(host ?? '')) };
    return this.#lastSubdomain.subdomain;
  }

  /** Finds the first dot that is followed by a name of this node, and returns the text before that dot. */
  #subdomainOf(name: string | undefined): string | undefined {
    if (name === undefined || this.#allowed.has(name) || this.#isSafeByDefault(name)) return undefined;

    const dots = [...name.matchAll(/\./g)].map(({ index }) => index);
    const dot = dots.find((index) => {
      // The parent must be `localhost` or an allowed name with a dot. Otherwise a node called `eu` would accept every
      // domain under `.eu`.
      const parent = name.slice(index + 1);
      return parent === 'localhost' || (parent.includes('.') && this.#allowed.has(parent));
    });
    return dot === undefined ? undefined : name.slice(0, dot);
  }

  /**
   * Whether a name is safe without configuration, because an attacker cannot register it as a domain. Loopback names
   * are always safe. If other machines can reach the node, so are IP addresses and names without a dot.
   */
  #isSafeByDefault(name: string): boolean {
    if (isLoopback(name)) return true;
    const isIpAddress = isIP(unbracketed(name)) !== 0;
    return !this.#isLocal && (isIpAddress || !name.includes('.'));
  }
}

/** Strips the port from a host, and normalises the name as browsers do. Returns undefined if the host is malformed. */
function hostName(host: string): string | undefined {
  return HOST.test(host) && URL.canParse(`http://${host}`) ? new URL(`http://${host}`).hostname : undefined;
}

function unbracketed(host: string): string {
  return host.replaceAll(/[[\]]/g, '');
}
