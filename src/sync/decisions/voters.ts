/**
 * Chooses the voters from the servers of a cluster:
 *
 *   three or more regions   one server of each
 *   three or more servers   the servers
 *   otherwise               one of them, because a majority of two would survive no failure
 */
import { compareUtf16 } from '../../base/text-order.js';

const MAJORITY_FROM = 3;
/** Further servers would cost a disk sync each for every decision. */
const MAX_SERVERS = 7;

export interface Server {
  readonly node: string;
  readonly region: string;
  readonly incarnation: number;
}

/**
 * Nodes with the same servers get the same result, so that their first terms need the same majority.
 * @param isPreferred tests that select among equal servers, the most important first
 */
export function chooseVoters(servers: readonly Server[], ...isPreferred: ((node: string) => boolean)[]): string[] {
  // Of two servers, the older process has the data, and the other may still be joining.
  const byAge = servers.length < MAJORITY_FROM;
  const sorted = servers.toSorted(
    (a, b) =>
      isPreferred.map((test) => Number(test(b.node)) - Number(test(a.node))).find((order) => order !== 0) ??
      ((byAge ? a.incarnation - b.incarnation : 0) || compareUtf16(a.node, b.node)),
  );
  const firstOfRegions = sorted.filter((one) => one === sorted.find(({ region }) => region === one.region));
  const voters = firstOfRegions.length >= MAJORITY_FROM ? firstOfRegions : sorted.slice(0, byAge ? 1 : MAX_SERVERS);
  return voters.map(({ node }) => node).sort(compareUtf16);
}
