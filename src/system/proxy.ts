/**
 * Selects the proxy for an HTTPS address by the rules of curl. The library knows ports and `*` in NO_PROXY, but neither
 * subdomains of a bare name nor address ranges.
 */
import { BlockList, isIP } from 'node:net';
import { getProxyForUrl } from 'proxy-from-env';

/** The URL of the proxy; undefined for a direct connection. */
export function proxyFor(address: string): string | undefined {
  const proxy = address.startsWith('https:') ? getProxyForUrl(address) : '';
  if (proxy === '') return undefined;
  const { env } = process;
  const host = bare(new URL(address).hostname);
  const exemptions = (env['no_proxy'] || env['NO_PROXY'] || '').toLowerCase().split(/[\s,]+/);
  if (exemptions.some((entry) => (isIP(host) === 0 ? isInDomain(host, bare(entry)) : isInRange(host, bare(entry)))))
    return undefined;
  // The library gives a proxy without a scheme that of the request. For curl it speaks HTTP; port 443 rarely does.
  const lacksScheme = !Object.values(env).includes(proxy);
  return lacksScheme && URL.canParse(proxy) && new URL(proxy).port !== '' ? proxy.replace('https:', 'http:') : proxy;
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
