/** The package entry `merganser`: a store in the application's own process, replicated with other regions. */
export { createNode } from './create-node.js';
export { MerganserNode } from './assembly/node.js';
export type { LeaveOptions, MemberStatus } from './cluster/cluster.js';
export type { CollectionBacking } from './assembly/collection-backing.js';
export {
  DelayedLink,
  type DelayedLinkOptions,
  type DelayedLinkStatus,
  type Heading,
  type LinkState,
} from './runtime/delayed-link.js';
export type { NodeLog } from './runtime/log.js';
export type { BackupEnd, BackupHeader, BackupSummary, RestoreOptions } from './storage/backup-summary.js';
export type { NodeEnd, NodeOptions } from './assembly/node-options.js';
export type {
  CachesStatus,
  DialFailure,
  DialledPeer,
  MemoryParts,
  NodeMemory,
  NodeStatus,
  SeedStatus,
  SnapshotsStatus,
} from './cluster/status.js';
export type { CertificateStatus, CredentialsStatus } from './access/credentials-status.js';
export type { ConnectionMemoryStatus } from './memory/connection-status.js';
export type { StorageStatus } from './storage/storage-status.js';
export type {
  Fresh,
  Verification,
  VerifyOptions,
  AcquireOptions,
  KeyedWaitOptions,
  WaitOptions,
} from './cluster/waits.js';
export * from '../objects/published.js';
export type { JwtIssuerOptions } from './access/jwt-options.js';
export type { ReadableName } from '../store/replica/cells/cell-path.js';
export type { ExactDigest } from '../store/replica/digests/exact-digest.js';
export type { NodeState } from '../sync/membership/member-table.js';
export type { PartitionHolder, PartitionMove, PartitionsStatus } from '../sync/partitions/overview.js';
export type { CopyState, Ending } from '../sync/partitions/partition-map.js';
export type { Arriving, PeerStatus } from '../sync/peer-status.js';
export type { Agreement } from '../sync/scrub/agreement.js';
export type { MemoryReport } from '../sync/wire/heartbeat-message.js';
export { type ErrorCode, ERRORS, MerganserError } from '../base/error.js';
export type { Versions } from '../base/transaction-conditions.js';
export type { Value } from '../base/value.js';
export type { BuiltIn, TypeName } from '../crdt/crdt.js';
export type { Summary } from '../crdt/sketches/quantiles.js';
export type { Estimate } from '../crdt/sketches/space-saving.js';
export type {
  AnyDocument,
  Change,
  Collection,
  CollectionOptions,
  Entry,
  TakeOptions,
} from '../store/features/collections/collection.js';
export type { CollectionKeysOptions } from '../store/features/collections/ids.js';
export type { CollectionPolicy, StoredPolicy } from '../store/features/collections/policy.js';
export type {
  Comparison,
  Condition,
  Conditions,
  Query,
  QueryOptions,
  Scalar,
} from '../store/features/collections/query.js';
export type { UniqueValues } from '../store/features/collections/unique.js';
export type { SnapshotCollection } from '../store/features/collections/snapshot-collection.js';
export type { StandardSchema } from '../store/features/collections/schema.js';
export type { Explanation } from '../store/features/collections/search.js';
export type * from '../store/data-types/handle-source.js';
export type { Snapshot } from '../store/features/snapshots/snapshot.js';
export type { Store, Synchronous, TransactionOptions } from '../store/api/store.js';
export type { DocumentFunction, YjsArray, YjsDocument, YjsMap, YjsText } from '../store/data-types/yjs/yjs-document.js';
export type { ChangesOptions } from './assembly/embedded-changes.js';
export type { ChangePage, KeyChange } from '../protocol/changes.js';
export type { LeaseStatus } from '../store/data-types/shares/lease-source.js';
export type { KeySettings } from '../store/api/key-settings.js';
export type { TotalsHandle } from '../store/features/totals/totals-handle.js';
export type { WriteId, WriteOutcome } from '../base/write-id.js';
export type {
  Figure,
  GroupKey,
  PrefixTableOptions,
  PrefixTotalsOptions,
  QueryTableOptions,
  QueryTotalsOptions,
  Totals,
  TotalsRow,
  TotalsTable,
} from '../store/features/totals/totals-request.js';
