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
