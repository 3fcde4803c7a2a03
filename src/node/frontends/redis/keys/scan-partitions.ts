/**
 * SCAN over several partitions, one after the other. The cursor has three parts, from the most significant: a checksum
 * of the list of partitions, the index in that list, and the cursor within the partition. If the list changes, the scan
 * is refused, because the client would miss a partition that has moved to a node which it has already scanned.
 */
import { createHash } from 'node:crypto';
import { MAX_PARTITIONS } from '../../../../base/limits.js';
import { KEY_POSITIONS } from '../../../../store/api/key-scan.js';
import type { Keyspace } from './keyspace.js';
import { RedisError } from '../resp/redis-error.js';
import { NO_CURSOR, type Page } from './scan.js';

const CHECKSUMS = Math.floor(Number.MAX_SAFE_INTEGER / KEY_POSITIONS / MAX_PARTITIONS);

export function scanPartitions(
  mastered: ReadonlyMap<number, Keyspace>,
  cursor: number,
  scanOne: (keyspace: Keyspace, cursor: number) => Page,
): Page {
  const digest = createHash('sha1')
    .update([...mastered.keys()].join())
    .digest();
  const base = (digest.readUInt32BE() % CHECKSUMS) * MAX_PARTITIONS;
  const keyspaces = [...mastered.values()];
  const nextWithKeys = (from: number): number => keyspaces.findIndex(({ store }, i) => i >= from && store.size > 0);
  const index = cursor === NO_CURSOR ? nextWithKeys(0) : Math.floor(cursor / KEY_POSITIONS) - base;
  const keyspace = keyspaces[index];
  if (keyspace === undefined) {
    if (cursor === NO_CURSOR) return { next: NO_CURSOR, names: [] };
    throw new RedisError('ERR invalid cursor: partitions have moved, or it is from another node; scan all nodes again');
  }
  const { next, names } = scanOne(keyspace, cursor % KEY_POSITIONS);
  const nextIndex = next === NO_CURSOR ? nextWithKeys(index + 1) : index;
  return { next: nextIndex < 0 ? NO_CURSOR : (base + nextIndex) * KEY_POSITIONS + next, names };
}
