/**
 * What the package exports of object storage. It stands apart from `index.ts`, whose declarations need the types of
 * Node.js, which a user's project may lack.
 */
export type {
  Bucket,
  Buckets,
  JoinedPart,
  ObjectInfo,
  ObjectPage,
  ObjectReader,
  ObjectStore,
  Part,
  Upload,
  Uploads,
} from './object-store.js';
export type { ObjectsStatus, QueueStatus } from './status.js';

// What programs need to write a backing store.
export type {
  BackedContent,
  BackedInfo,
  BackedPart,
  BackedSource,
  BackedTags,
  BackedUpload,
  BackedUploads,
  BackedWrite,
  BackingStore,
  BackingStores,
  NumberedPart,
} from './backing/backing-store.js';
export { describeParts, joinParts, listKeys } from './backing/kit.js';
export { checkCondition } from './buckets/condition.js';
