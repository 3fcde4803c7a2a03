/**
 * The name of a cluster in handshakes and data folders. It includes the number of partitions, so that a node refuses
 * peers and folders that divide the keys in another way.
 */
import { MerganserError } from './error.js';
import { MAX_NAME_BYTES, MAX_PARTITIONS } from './limits.js';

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

export interface Layout {
  readonly node: string;
  readonly partitions: number;
}

/** The least number of partitions into which all these can be split; undefined if it is too large. */
export function commonPartitions(counts: readonly number[]): number | undefined {
  for (let common = 1; common <= MAX_PARTITIONS; common++)
    if (counts.every((count) => common % count === 0)) return common;
  return undefined;
}

/** How members with different partitions get together again. @param further the partitions of other members */
export function describeSplit(members: readonly Layout[], further: readonly number[] = []): string {
  const common = commonPartitions([...members.map(({ partitions }) => partitions), ...further]);
  if (common === undefined)
    return `to complete a split, copy the data to a new cluster: no number up to ${MAX_PARTITIONS} suits all nodes`;
  const behind = members.flatMap(({ node, partitions }) => (partitions === common ? [] : node)).sort();
  const nodes = behind.length === members.length && !further.includes(common) ? 'all nodes' : behind.join(', ');
  return `to complete a split, restart ${nodes} with --partitions ${common} --repartition`;
}

/** Why a new node with other partitions gets no link. Both sides show this text, which must fit into a close frame. */
export function describeLayouts(peer: Layout, own: Layout): string {
  return `restart the new node: ${peer.node} with --partitions ${own.partitions}, or ${own.node} with --partitions ${peer.partitions}`;
}

/** Whether a text has a result of `describeSplit`. */
export function isAboutSplit(text: string): boolean {
  return text.includes('to complete a split, ');
}

/** Whether a text has a result of `describeSplit` or `describeLayouts`. */
export function isAboutLayouts(text = ''): boolean {
  return isAboutSplit(text) || text.includes('restart the new node: ');
}
