/**
 * Selects the proxy for an HTTPS address by the rules of curl. The library knows ports and `*` in NO_PROXY, but neither
 * subdomains of a bare name nor address ranges.
 */
import { BlockList, isIP } from 'node:net';
import { getProxyForUrl } from 'proxy-from-env';

/** By precedence. */
const VARIABLES: readonly string[] = ['https_proxy', 'all_proxy'];

/** The URL of the proxy; undefined for a direct connection. */
export function proxyFor(address: string): string | undefined {
  if (!address.startsWith('https:') || getProxyForUrl(address) === '') return undefined;
  const { env } = process;
  const host = bare(new URL(address).hostname);
  const exemptions = (env['no_proxy'] || env['NO_PROXY'] || '').toLowerCase().split(/[\s,]+/);
  if (exemptions.some((entry) => (isIP(host) === 0 ? isInDomain(host, bare(entry)) : isInRange(host, bare(entry)))))
    return undefined;
  const proxy = VARIABLES.map((name) => env[name] || env[name.toUpperCase()]).find(Boolean) as string;
  if (proxy.includes('://')) return proxy;
  // Unlike for curl, port 443 implies TLS: earlier releases reach such proxies.
  return `${/:443\/?$/.test(proxy) ? 'https' : 'http'}://${proxy}`;
}

function bare(name: string): string {
  return name.replaceAll(/^\.|\.$|[[\]]/g, '');
}

function isInDomain(host: string, domain: string): boolean {
  return host === domain || host.endsWith(`.${domain}`);
}

function isInRange(host: string, range: string): boolean {
  const [family, maxBits] = isIP(host) === 4 ? (['ipv4', 32] as const) : (['ipv6', 128] as const);
  const [network = '', bits = `${maxBits}`] = range.split('/');
  if (isIP(network) !== isIP(host) || !/^\d+$/.test(bits) || Number(bits) > maxBits) return false;
  const list = new BlockList();
  list.addSubnet(network, Number(bits), family);
  return list.check(host, family);
}
