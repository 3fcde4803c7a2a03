/**
 * The name of a cluster in handshakes and data folders. It includes the number of partitions, so that a node refuses
 * peers and folders that divide the keys in another way.
 */
import { MerganserError } from './error.js';
import { MAX_NAME_BYTES } from './limits.js';

const SEPARATOR = ' with --partitions ';

/** Errors: BAD_CONFIG if the result is too long. */
export function qualifiedCluster({ cluster, partitions }: { cluster: string; partitions: number }): string {
  if (partitions === 1) return cluster;
  const name = `${cluster}${SEPARATOR}${partitions}`;
  if (name.length <= MAX_NAME_BYTES) return name;
  throw new MerganserError(
    'BAD_CONFIG',
    `shorten the name of the cluster by ${name.length - MAX_NAME_BYTES} characters`,
  );
}

/** The inverse of `qualifiedCluster`. */
export function parseCluster(name: string): { cluster: string; partitions: number } {
  const [cluster = '', partitions = 1] = name.split(SEPARATOR);
  return { cluster, partitions: Number(partitions) };
}

interface Layout {
  readonly node: string;
  readonly partitions: number;
}

/** Why two nodes with different partitions do not link. Both show this text, which must fit into a close frame. */
export function describeLayouts(peer: Layout, own: Layout, isMember: boolean): string {
  const [fewer, more] = peer.partitions < own.partitions ? [peer, own] : [own, peer];
  if (isMember && more.partitions % fewer.partitions === 0)
    return `to complete a split, restart ${fewer.node} with --partitions ${more.partitions} --repartition`;
  return `restart the new node: ${peer.node} with --partitions ${own.partitions}, or ${own.node} with --partitions ${peer.partitions}`;
}

/** Whether a text has a result of `describeLayouts`. */
export function isAboutLayouts(text = ''): boolean {
  return /to complete a split, |restart the new node: /.test(text);
}
