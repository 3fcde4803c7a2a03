/**
 * Presents the map of partitions as a Redis Cluster. Every copy accepts writes, but clients expect one *master* for each
 * hash slot, so the best server of each partition gets that role. No replicas are shown, because a node of Redis Cluster
 * cannot be the master of some hash slots and a replica of others.
 *
 * A node lists the partitions that nobody serves as its own, and refuses their keys until it can redirect them. With a
 * gap in the hash slots, redis-py would not connect, and node-redis would fail on these keys even after their return.
 */
import { createHash } from 'node:crypto';
import { hashSlotsOf } from '../../../base/hash-slot.js';
import type { Partitions } from '../partitions.js';
import type { Master } from '../../frontends/redis/server/cluster-ports.js';

export function mastersOf(partitions: Partitions): Master[] {
  const { map, self, count } = partitions;
  const running = map.ownRegion.filter(({ isUp }) => isUp).map(({ node }) => node);
  const rangesOf = new Map([...running, self].map((node): [string, [number, number][]] => [node, []]));
  let unserved = 0;
  for (const partition of map.partitions) {
    const [master] = map.servers(partition);
    const node = master?.node ?? self;
    const ranges = rangesOf.get(node) ?? [];
    rangesOf.set(node, ranges);
    const [first, last] = hashSlotsOf(partition, count);
    if (master === undefined) unserved += last - first + 1;
    const previous = ranges.at(-1);
    if (previous?.[1] === first - 1) previous[1] = last;
    else ranges.push([first, last]);
  }
  return Array.from(rangesOf, ([node, ranges]) => ({
    id: createHash('sha1').update(node).digest('hex'),
    address: addressOf(partitions, node),
    isSelf: node === self,
    ranges,
    unserved: node === self ? unserved : 0,
  }));
}

/** The first address that a node advertises. Its port serves Redis clients too. */
export function addressOf({ host, self }: Partitions, node: string): Master['address'] {
  const { own, table } = host.replicator.membership;
  const url = (node === self ? own : table.get(node))?.addresses.find((one) => URL.canParse(one));
  if (url === undefined) return undefined;
  const { protocol, hostname, port } = new URL(url);
  const hasTls = protocol === 'wss:' || protocol === 'https:';
  // Redis writes an IPv6 address without brackets.
  return { host: hostname.replaceAll(/[[\]]/g, ''), port: Number(port || (hasTls ? 443 : 80)), hasTls };
}
