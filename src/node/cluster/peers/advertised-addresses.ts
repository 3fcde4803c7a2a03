/** Determines the addresses at which other nodes dial this one. The member table distributes them. */
import { Site } from '../../runtime/link-sides.js';
import { MerganserError } from '../../../base/error.js';
import { checkAddresses, type ListenAddress, peerAddress, urlHost, WILDCARD_HOSTS } from '../../runtime/config.js';
import { isLoopback, joinsOtherHosts, type NetworkSettings } from '../../runtime/reachability.js';
import { hasLeftOrWasEvicted, type MemberRow } from '../../../sync/membership/member-table.js';

/**
 * Returns the configured addresses, or else the address of the listener. Returns none if other nodes cannot use the
 * listener's address: a wildcard identifies no machine, and a loopback address leads each machine to itself.
 * Errors: BAD_CONFIG.
 */
export function advertisedAddresses(
  { advertise, join }: Partial<Pick<NetworkSettings, 'advertise' | 'join'>>,
  listening: ListenAddress | undefined,
  isEncrypted = false,
): readonly string[] {
  if (advertise !== undefined) {
    const addresses = checkAddresses(advertise.map(peerAddress));
    const wildcard = addresses.find((address) =>
      WILDCARD_HOSTS.has(new URL(address).hostname.replaceAll(/[[\]]/g, '')),
    );
    if (wildcard !== undefined) {
      const remedy = 'advertise an address of this machine that other nodes can dial';
      throw new MerganserError('BAD_CONFIG', `the advertised address ${wildcard} leads each node to itself; ${remedy}`);
    }
    return isEncrypted ? addresses.map((address) => address.replace(/^ws:/, 'wss:')) : addresses;
  }
  if (listening === undefined || WILDCARD_HOSTS.has(listening.host)) return [];
  if (isLoopback(listening.host) && joinsOtherHosts(join)) return [];
  if (join?.some((seed) => Site.leadsToOtherProcess(peerAddress(seed))) === true) return [];
  return [peerAddress(`${isEncrypted ? 'wss' : 'ws'}://${urlHost(listening)}`)];
}

/** The addresses of the members for browsers, without credentials. */
export function memberUrls(rows: Iterable<MemberRow>): string[] {
  return Array.from(rows)
    .flatMap((row) => (hasLeftOrWasEvicted(row) ? [] : row.addresses))
    .filter((address) => URL.canParse(address))
    .map((address) => new URL(address))
    .map(({ origin, pathname }) => origin.replace(/^ws/, 'http') + pathname.replace(/\/peer$/, ''));
}
