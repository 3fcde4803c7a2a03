/**
 * All reserved keys, which hold Merganser's own data, and what a split, a backup and an export do with each. A key is
 * U+0000 and a name; it belongs to the row with the longest prefix of that name.
 *
 * Invariant: `prefix` and `split` of a released row never change. Stored data has these names, and nodes of two releases
 * must split alike.
 */

export interface ReservedName {
  readonly prefix: string;
  /**
   * The stores that get the key (node/partitions/split/destinations.ts):
   *
   *   key, bucket/key   the partition of the key with which the name ends
   *   collection        the partitions of the collection with which the name ends
   *   content           the partitions of the keys in the record, or all if it has none
   *   partitions        all partitions
   *   cluster           the cluster store; all partitions if the old store is itself a partition
   *   all, none         all partitions and the cluster store, or no store
   */
  readonly split: 'key' | 'bucket/key' | 'collection' | 'content' | 'partitions' | 'cluster' | 'all' | 'none';
  /**
   * A backup contains every key, because its version vector covers them. This is what a restore makes of it:
   *
   *   merged    it is merged like a user's key
   *   live      it is merged, but as a presence it counts only while its writer runs
   *   ignored   the cluster keeps its own value (node/partitions/reports.ts)
   */
  readonly backup: 'merged' | 'live' | 'ignored';
  /**
   * An export has no reserved key. A copy between clusters reads more (node/storage/export-supplement.ts):
   *
   *   copied    it carries the content
   *   omitted   it does not; `loss` is its warning if there is such a key
   */
  readonly export: 'copied' | 'omitted';
  readonly loss?: { readonly omitted: string; readonly remedy: string };
}

export const RESERVED = {
  // Parts of a user's key.
  scale: { prefix: 'scale/', split: 'key', backup: 'merged', export: 'omitted' },
  sums: { prefix: 'sums/', split: 'key', backup: 'merged', export: 'omitted' },
  gaugeLedger: { prefix: 'ledger/', split: 'key', backup: 'live', export: 'omitted' },
  movedShares: { prefix: 'moved/', split: 'key', backup: 'live', export: 'omitted' },
  awareness: { prefix: 'doc/', split: 'key', backup: 'live', export: 'omitted' },
  added: { prefix: 'added/', split: 'key', backup: 'merged', export: 'omitted' },

  // Deleted keys, by hashes of their names.
  deletedCounter: { prefix: 'deleted counter/', split: 'partitions', backup: 'merged', export: 'omitted' },
  addedFromOthers: { prefix: 'added from/', split: 'partitions', backup: 'merged', export: 'omitted' },
  deletedPrefix: { prefix: 'deleted prefix/', split: 'all', backup: 'merged', export: 'omitted' },
  unmarkedCopy: { prefix: 'unmarked copy', split: 'partitions', backup: 'merged', export: 'omitted' },
  compaction: { prefix: 'compaction/', split: 'all', backup: 'merged', export: 'omitted' },

  // Collections and caches.
  policy: { prefix: 'collection/', split: 'collection', backup: 'merged', export: 'copied' },
  home: { prefix: 'collection home/', split: 'partitions', backup: 'merged', export: 'omitted' },
  homeRequest: { prefix: 'collection request/', split: 'partitions', backup: 'merged', export: 'omitted' },
  flushed: { prefix: 'flushed/', split: 'partitions', backup: 'merged', export: 'omitted' },

  // Writes that count once, and rights.
  session: { prefix: 'session/', split: 'partitions', backup: 'merged', export: 'omitted' },
  result: { prefix: 'result/', split: 'partitions', backup: 'merged', export: 'omitted' },
  ids: { prefix: 'ids', split: 'content', backup: 'merged', export: 'omitted' },
  initialRights: { prefix: 'rights of new bounded counters', split: 'partitions', backup: 'merged', export: 'omitted' },
  evictedReserves: { prefix: 'rights of evicted owners', split: 'partitions', backup: 'merged', export: 'omitted' },
  completeLogs: { prefix: 'complete logs/', split: 'partitions', backup: 'merged', export: 'omitted' },
  /** A split replaces all processes, so no record could hold afterwards. */
  witnesses: { prefix: 'witnesses/', split: 'none', backup: 'merged', export: 'omitted' },
  splitNotices: { prefix: 'split notices/', split: 'cluster', backup: 'merged', export: 'omitted' },
  evictions: { prefix: 'evicted nodes', split: 'cluster', backup: 'merged', export: 'omitted' },
  evictedGivenUp: { prefix: 'evicted nodes that were given up', split: 'cluster', backup: 'merged', export: 'omitted' },
  evictedAreOff: { prefix: 'evicted nodes that are off', split: 'cluster', backup: 'merged', export: 'omitted' },

  // The cluster.
  token: { prefix: 'token/', split: 'cluster', backup: 'merged', export: 'omitted' },
  lease: { prefix: 'lease ', split: 'cluster', backup: 'merged', export: 'copied' },
  columns: { prefix: 'columns/', split: 'cluster', backup: 'merged', export: 'omitted' },
  protocol: { prefix: 'protocol ', split: 'all', backup: 'merged', export: 'omitted' },
  /** A split ends all processes, and each partition then chooses its own voters. */
  decisions: { prefix: 'decisions/', split: 'none', backup: 'merged', export: 'omitted' },
  pastWriters: { prefix: 'past-writers', split: 'all', backup: 'merged', export: 'omitted' },

  // Partitions.
  reports: { prefix: 'partitions/', split: 'all', backup: 'ignored', export: 'omitted' },
  sizes: { prefix: 'sizes/', split: 'all', backup: 'merged', export: 'omitted' },
  figures: { prefix: 'figures/', split: 'all', backup: 'merged', export: 'omitted' },
  shareOwners: { prefix: 'shares/owners', split: 'all', backup: 'live', export: 'omitted' },
  /** Their owners, Redis connections and embedding programs, end with the restart that a split needs. */
  keptShares: { prefix: 'kept/', split: 'none', backup: 'merged', export: 'omitted' },

  // Objects. objects/records/records.ts lists the kinds of records.
  objectRecords: { prefix: 'obj/', split: 'cluster', backup: 'merged', export: 'omitted' },
  savedDocument: { prefix: 'obj/saved/', split: 'bucket/key', backup: 'merged', export: 'omitted' },
  object: {
    prefix: 'obj/object/',
    split: 'cluster',
    backup: 'merged',
    export: 'omitted',
    loss: { omitted: 'objects', remedy: 'copy them with an S3 client' },
  },

  // Redis.
  redis: { prefix: 'redis/', split: 'cluster', backup: 'merged', export: 'omitted' },
  redisSettings: { prefix: 'redis/settings/', split: 'cluster', backup: 'merged', export: 'omitted' },
  redisEvents: { prefix: 'redis/notify-keyspace-events', split: 'cluster', backup: 'merged', export: 'omitted' },
  redisWait: { prefix: 'redis/wait', split: 'cluster', backup: 'merged', export: 'omitted' },
  redisMessages: { prefix: 'redis/messages/', split: 'cluster', backup: 'merged', export: 'omitted' },
  redisRemovals: { prefix: 'redis/removals/', split: 'cluster', backup: 'merged', export: 'omitted' },
  redisGaps: { prefix: 'redis/gaps/', split: 'cluster', backup: 'merged', export: 'omitted' },
  redisSubscribers: { prefix: 'redis/subscribers', split: 'cluster', backup: 'live', export: 'omitted' },
  redisReceipts: { prefix: 'redis/receipts/', split: 'cluster', backup: 'live', export: 'omitted' },
  redisClaims: { prefix: 'redis/claims', split: 'cluster', backup: 'live', export: 'omitted' },
  redisFailover: { prefix: 'redis/failover', split: 'cluster', backup: 'merged', export: 'omitted' },
  redisReleased: { prefix: 'redis/released/', split: 'cluster', backup: 'merged', export: 'omitted' },
  redisMajority: { prefix: 'redis/majority', split: 'cluster', backup: 'merged', export: 'omitted' },
  redisLibraries: {
    prefix: 'redis/libraries',
    split: 'cluster',
    backup: 'merged',
    export: 'omitted',
    loss: { omitted: 'Redis functions', remedy: 'load them at the target' },
  },
} as const;

export const RESERVED_NAMES: readonly ReservedName[] = Object.values(RESERVED);

const LONGEST_FIRST = [...RESERVED_NAMES].sort((a, b) => b.prefix.length - a.prefix.length);

/** The key as the cells have it. The methods of `Engine` take names instead. */
export function reservedKey({ prefix }: ReservedName, rest = ''): string {
  return `\u0000${prefix}${rest}`;
}

/** The row of a reserved key. Undefined for one that only another release knows. */
export function rowOfReserved(key: string): ReservedName | undefined {
  return LONGEST_FIRST.find(({ prefix }) => key.startsWith(prefix, 1));
}
