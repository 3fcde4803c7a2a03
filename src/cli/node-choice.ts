/**
 * Chooses a responsive node if a host name resolves to several nodes. The command's request cannot be tried on each of
 * them, because it must not be executed twice. So the nodes are first probed with `/livez`, and the first to respond is
 * chosen. All requests of the command then go to that node, until a request fails.
 *
 * Cost: one more request per command, and only for host names with several nodes.
 */
import dns from 'node:dns';
import { setTimeout as pause } from 'node:timers/promises';
import { answerLookup, furtherAddresses, type IpAddress, type Lookup, NEXT_ADDRESS_MS } from '../base/name-lookup.js';
import { sendToNode } from '../node/cluster/node-request.js';

/** Host name and port → the IP address of the chosen node; undefined if no node has answered the probe. */
const chosen = new Map<string, string | undefined>();

/**
 * Returns a DNS `lookup` function for the socket of a request. It lists the chosen node's address first.
 * @param signal the request's signal, which also aborts the probes
 */
export function chooseNode(url: URL, signal: AbortSignal): Lookup {
  const isChosen = ({ address }: IpAddress): boolean => address === chosen.get(url.host);
  const answer = async (found: IpAddress[], ...lookupArgs: Parameters<Lookup>): Promise<void> => {
    // The first IPv4 and the first IPv6 address are assumed to be one node, and `further` has the other addresses. The
    // first probe connects as usual, with all addresses. Each further address gets a probe of its own.
    const further = furtherAddresses(found);
    if (further.length > 0 && !found.some(isChosen))
      chosen.set(url.host, await firstToAnswer(url, [found, ...further.map((one) => [one])], signal));
    const chosenFirst = found.toSorted((a, b) => Number(isChosen(b)) - Number(isChosen(a)));
    // Pass the addresses to the socket's callback, in the form that its options request.
    answerLookup(chosenFirst, ...lookupArgs);
  };
  return (name, options, done) =>
    dns.lookup(name, { ...options, all: true }, (error, found) => {
      if (error) done(error, []);
      else void answer(found, name, options, done);
    });
}

/** Called after a failed request, so that the next request probes the nodes again. */
export function forgetNode(url: URL): void {
  chosen.delete(url.host);
}

/**
 * Starts one probe every NEXT_ADDRESS_MS, and returns the IP address that responds first; undefined if none does.
 * @param attempts for each probe, the addresses that it may connect to
 */
async function firstToAnswer(
  url: URL,
  attempts: IpAddress[][],
  requestSignal: AbortSignal,
): Promise<string | undefined> {
  const ended = new AbortController();
  const probe = async (addresses: IpAddress[], position: number): Promise<string | undefined> => {
    const signal = AbortSignal.any([requestSignal, ended.signal]);
    await pause(position * NEXT_ADDRESS_MS, undefined, { signal });
    // Pin the probe to its addresses, with a fake DNS lookup that answers asynchronously like the real one.
    const lookup: Lookup = (...lookupArgs) => setImmediate(() => answerLookup(addresses, ...lookupArgs));
    const request = { signal, lookup, authorise: () => undefined };
    // The probe sends no credentials, so it can skip the certificate check. The real request does that check.
    const answer = await sendToNode(new URL('livez', url), request, () => ({ rejectUnauthorized: false }));
    const { remoteAddress } = answer.socket;
    answer.destroy();
    return remoteAddress;
  };
  const address = await Promise.any(attempts.map(probe)).catch(() => undefined);
  ended.abort();
  return address;
}
