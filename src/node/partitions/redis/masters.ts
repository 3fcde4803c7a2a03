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
import { globalMasterOf } from './global-masters.js';

export function mastersOf(partitions: Partitions, isGlobal: boolean): Master[] {
  const { map, self, count } = partitions;
  const running = isGlobal ? [] : map.ownRegion.filter(({ isUp }) => isUp).map(({ node }) => node);
  const rangesOf = new Map([...running, self].map((node): [string, [number, number][]] => [node, []]));
  let unserved = 0;
  for (const partition of map.partitions) {
    const master = isGlobal ? globalMasterOf(partitions, partition) : map.servers(partition)[0]?.node;
    const node = master ?? self;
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
    address: partitions.host.primaries.addressOf(node, isGlobal ? 'global' : 'main'),
    isSelf: node === self,
    ranges,
    unserved: node === self ? unserved : 0,
  }));
}
