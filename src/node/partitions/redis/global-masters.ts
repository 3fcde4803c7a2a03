/** The cluster as clients of the global port see it: the masters of the primary region, at their global ports. */
import { partitionOfHashSlot } from '../../../base/hash-slot.js';
import { RedisError } from '../../frontends/redis/resp/redis-error.js';
import type { Partitions } from '../partitions.js';
import { claimsOf } from './master-changes.js';

export function globalMasterOf(partitions: Partitions, partition: number): string | undefined {
  const { name } = partitions.host.primaries.region;
  return partitions.map
    .holders(partition)
    .find(({ node, region, isUp }) => region === name && isUp && claimsOf(partitions, node)[partition] === '1')?.node;
}

/** The reply for a hash slot whose master in the primary region is not this node. No other copy stands in. */
export function globalRedirection(partitions: Partitions, hashSlot: number): RedisError {
  const { primaries } = partitions.host;
  const partition = partitionOfHashSlot(hashSlot, partitions.count);
  const master = globalMasterOf(partitions, partition);
  if (master === undefined || master === partitions.self)
    return new RedisError(
      `TRYAGAIN partition ${partition} has no master in the primary region ${primaries.region.name} now`,
    );
  const address = primaries.addressOf(master, 'global');
  if (address !== undefined) return new RedisError(`MOVED ${hashSlot} ${address.host}:${address.port}`);
  return new RedisError(`CLUSTERDOWN ${master} has the key: start it with --advertise and --global-redis-port`);
}

/** Returns a function that tells whether all running copies in a region have the present writes of this node's copies. */
export function trackCopies(partitions: Partitions, region: string): () => boolean {
  const written = new Map(partitions.copies().map((copy) => [copy, copy.parts.engine.replica.vv.clone()]));
  return () =>
    partitions.copies().every((copy) => {
      const vv = written.get(copy);
      const { members } = copy.parts.replicator.membership;
      const next = partitions.map.servers(copy.partition).filter((server) => server.region === region);
      return vv === undefined || next.every(({ node }) => members.get(node)?.acknowledged.covers(vv));
    });
}
