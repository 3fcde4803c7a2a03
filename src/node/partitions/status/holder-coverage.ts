/**
 * Asks the other nodes that serve the clients of this region whose writes they lack. A node sees only the lag of its
 * own copies, but a board reads all partitions.
 *
 * Cost: a request to each such node, twice a second while a board is open.
 */
import { json } from 'node:stream/consumers';
import type { Coverage } from '../../../sync/replication/coverage.js';
import type { Partitions } from '../partitions.js';

/** Shorter than a board waits for its verdict. */
const ANSWER_MS = 1500;

/** A node that does not confirm its copies counts as missing itself. */
export async function missingAtHolders({ map, requests, self }: Partitions): Promise<string[]> {
  const holders = map.partitions.flatMap((partition) => {
    const servers = map.servers(partition);
    const near = servers.filter(({ region }) => region === map.settings.region);
    // Clients pass over a near copy that is about to stop.
    const isNearFirst = near[0] === servers[0];
    return (isNearFirst ? near : servers).map(({ node }) => node);
  });
  const ask = async (node: string): Promise<readonly string[]> => {
    const answer = await requests.send(node, { path: '/console/cluster?own', signal: AbortSignal.timeout(ANSWER_MS) });
    const { coverage } = (await json(answer)) as { readonly coverage?: Coverage };
    return coverage?.missing ?? [node];
  };
  const others = [...new Set(holders)].filter((node) => node !== self);
  return (await Promise.all(others.map((node) => ask(node).catch(() => [node])))).flat();
}
