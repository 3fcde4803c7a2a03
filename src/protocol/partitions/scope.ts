/** Decides which partitions a request concerns. `count` is always the number of partitions of the cluster. */
import { describeValue } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { hasHashTag, partitionOfKey } from '../../base/hash-slot.js';

export { hasHashTag };

/** The partitions that can have keys with this prefix. */
export function partitionsOfPrefix(prefix: string, count: number): number[] {
  return hasHashTag(prefix) ? [partitionOfKey(prefix, count)] : Array.from({ length: count }, (_, i) => i);
}

/** The partitions with the documents and the policy of a collection: one if its name has a hash tag, else all. */
export function partitionsOfCollection(name: string, count: number): number[] {
  return partitionsOfPrefix(name, count);
}

/** The partition of all these keys; undefined without keys. Errors: CROSS_PARTITION. */
export function commonPartition(keys: readonly string[], count: number): number | undefined {
  const [first] = keys;
  if (first === undefined) return undefined;
  const partition = partitionOfKey(first, count);
  const other = keys.find((key) => partitionOfKey(key, count) !== partition);
  if (other !== undefined) throw crossPartition(first, other);
  return partition;
}

export function crossPartition(one: string, other: string): MerganserError {
  return new MerganserError(
    'CROSS_PARTITION',
    `the keys ${describeValue(one)} and ${describeValue(other)} are in different partitions; give them a common hash tag, as in {user:7}:name and {user:7}:calls`,
  );
}
