/**
 * Chooses a node that answers if the name in an address stands for several. A request must not be sent twice, so the
 * nodes are first asked for a sign of life. All requests of a command then go to the same node, until one of them fails.
 *
 * Cost: one more request per command, and only for such names.
 */
import dns from 'node:dns';
import { setTimeout as pause } from 'node:timers/promises';
import { answerLookup, furtherAddresses, type IpAddress, type Lookup, NEXT_ADDRESS_MS } from '../base/name-lookup.js';
import { sendToNode } from '../node/http/node-request.js';

/** Name and port → the IP address of the chosen node. */
const chosen = new Map<string, string | undefined>();

/** Returns the option `lookup` for a request. @param signal that of the request */
export function chooseNode(url: URL, signal: AbortSignal): Lookup {
  const isChosen = ({ address }: IpAddress): boolean => address === chosen.get(url.host);
  const answer = async (found: IpAddress[], ...question: Parameters<Lookup>): Promise<void> => {
    const further = furtherAddresses(found);
    if (further.length > 0 && !found.some(isChosen))
      chosen.set(url.host, await firstToAnswer(url, [found, ...further.map((one) => [one])], signal));
    const chosenFirst = found.toSorted((a, b) => Number(isChosen(b)) - Number(isChosen(a)));
    answerLookup(chosenFirst, ...question);
  };
  return (name, options, done) =>
    dns.lookup(name, { ...options, all: true }, (error, found) => {
      if (error) done(error, []);
      else void answer(found, name, options, done);
    });
}

/** Lets the next request choose again. */
export function forgetNode(url: URL): void {
  chosen.delete(url.host);
}

/** The IP address that answers first; undefined if none does. @param attempts the addresses for each connection */
async function firstToAnswer(url: URL, attempts: IpAddress[][], limit: AbortSignal): Promise<string | undefined> {
  const ended = new AbortController();
  const ask = async (addresses: IpAddress[], position: number): Promise<string | undefined> => {
    const signal = AbortSignal.any([limit, ended.signal]);
    await pause(position * NEXT_ADDRESS_MS, undefined, { signal });
    const lookup: Lookup = (...question) => setImmediate(() => answerLookup(addresses, ...question));
    const request = { signal, lookup, authorise: () => undefined };
    // No credentials are sent. The request of the command checks the certificate, and reports what is wrong with it.
    const answer = await sendToNode(new URL('/livez', url), request, () => ({ rejectUnauthorized: false }));
    const { remoteAddress } = answer.socket;
    answer.destroy();
    return remoteAddress;
  };
  const address = await Promise.any(attempts.map(ask)).catch(() => undefined);
  ended.abort();
  return address;
}
