/**
 * The digests that two replicas exchange to locate a difference, as in a Merkle tree. There are three levels: one
 * digest for everything, one for each of 256 groups of buckets, and one for each bucket. The hash of a cell's name
 * selects its bucket, and each digest is the XOR of the digests of its cells. Example: with 1,024 buckets, group 3
 * consists of the buckets 12 to 15.
 *
 * A digest has 64 bits. In a list, digest `i` takes the entries `2 * i` (high half) and `2 * i + 1` (low half). A
 * `DigestWalk` is a pass over all local cells. Its `sums` list the digests of its 2^`bits` buckets in this form.
 *
 * A bucket is *excluded* from the comparison if its cells have changed during the comparison (comparison.ts).
 */
import type { Digest } from '../../store/replica/digests/digest.js';
import type { DigestWalk } from '../../store/replica/digests/digest-walk.js';
import { GROUPS } from './digest-message.js';

/** The digest of all buckets. */
export function totalOf({ sums }: DigestWalk): Digest {
  const total = { high: 0, low: 0 };
  for (let i = 0; i < sums.length; i += 2) {
    total.high ^= sums[i] as number;
    total.low ^= sums[i + 1] as number;
  }
  return total;
}

/** The digest of each group, without excluded buckets. */
export function groupDigests(walk: DigestWalk): Int32Array {
  const { sums } = walk;
  const digests = new Int32Array(2 * GROUPS);
  const perGroup = bucketsPerGroup(walk);
  for (let bucket = 0; bucket < sums.length / 2; bucket++) {
    if (walk.isExcluded(bucket)) continue;
    const group = Math.floor(bucket / perGroup);
    digests[2 * group] = (digests[2 * group] as number) ^ (sums[2 * bucket] as number);
    digests[2 * group + 1] = (digests[2 * group + 1] as number) ^ (sums[2 * bucket + 1] as number);
  }
  return digests;
}

/** Returns the numbers of the groups for which this side's digest differs from the other side's in `theirs`. */
export function differingGroups(walk: DigestWalk, theirs: Int32Array): number[] {
  const own = groupDigests(walk);
  const differing: number[] = [];
  for (let group = 0; group < GROUPS; group++) if (!isSameAt(own, theirs, group)) differing.push(group);
  return differing;
}

/** The digest of each bucket in a group. */
export function bucketsOf(walk: DigestWalk, group: number): Int32Array {
  const halves = 2 * bucketsPerGroup(walk);
  return walk.sums.slice(group * halves, (group + 1) * halves);
}

/** Returns the numbers of the buckets in `group` with a digest that differs from `theirs`. Skips excluded buckets. */
export function differingBuckets(walk: DigestWalk, group: number, theirs: Int32Array): number[] {
  const own = bucketsOf(walk, group);
  const first = group * bucketsPerGroup(walk);
  const differing: number[] = [];
  for (let i = 0; i < own.length / 2; i++) {
    const bucket = first + i;
    if (!isSameAt(own, theirs, i) && !walk.isExcluded(bucket)) differing.push(bucket);
  }
  return differing;
}

/** Whether two lists have the same digest at this index. */
function isSameAt(own: Int32Array, theirs: Int32Array, i: number): boolean {
  return own[2 * i] === theirs[2 * i] && own[2 * i + 1] === theirs[2 * i + 1];
}

function bucketsPerGroup({ bits }: DigestWalk): number {
  return 2 ** bits / GROUPS;
}
