/** Starts three regions in a process each, connected by simulated long-distance links. */
import { Cluster } from '../../test/processes/cluster.js';
import { REGIONS } from './record.js';
import type { Region } from './record.js';
import { oneWayMs } from './region-links.js';

export type CallCluster = Pick<Cluster<Region>, 'regions' | 'region' | 'mesh' | 'stop'>;

/**
 * @param data the folder for the regions' data; undefined to keep it in memory only
 * @param died called when the process of a region ends unexpectedly
 */
export function startCluster(data: string | undefined, died: (reason: Error) => void): Promise<CallCluster> {
  return Cluster.start({ name: `calls-${process.pid}`, regions: REGIONS, oneWayMs, data, died });
}
