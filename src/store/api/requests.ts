/** Names the arguments and results of queries, totals, writes with ids, imports and settings. */
export type { PlainKey } from '../data-types/formats/key-format.js';
export type { AnyDocument, Entry } from '../features/collections/collection.js';
export type { Condition, Scalar } from '../features/collections/query.js';
export type { HashedName, WriteContent, WriteName } from '../features/ids/duplicates/write-name.js';
export type { EvictionRules } from '../features/key-eviction/key-eviction.js';
export type { TotalsResult } from '../features/totals/tally.js';
export {
  type GroupKey,
  PREFIX_OPTIONS,
  QUERY_OPTIONS,
  type TotalsOptions,
  type TotalsRow,
} from '../features/totals/totals-request.js';
export type { EvictionScope } from '../replica/caches/caches.js';
export type { ExactDigest } from '../replica/digests/exact-digest.js';
export type { WriteOperation } from '../writes/write-operations.js';
