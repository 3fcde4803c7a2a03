/** The entry of object storage: all that the rest of the server may use of it. Only the S3 front end sees more. */
import type { FolderBacking } from './backing/folder.js';
import type { S3Backing } from './backing/s3.js';

export * from './published.js';

// The service and its status.
export { Objects } from './objects.js';
export type { FailedUpload } from './status.js';

// Backing stores.
export type { S3Options } from './backing/s3.js';
export { etagOfParts } from './blobs/etag.js';
export type { BackedBucketOptions } from './buckets/backed-bucket.js';

// Documents in backing stores.
export type { BackedCollections } from './documents/backed-collections.js';
export { writeFrom } from './documents/document-objects.js';
export type { RestoredDocuments } from './documents/document-restore.js';
export type { UnloadedDocuments } from './documents/unloaded-documents.js';
export type { SavedRecord } from './records/records.js';

// What HTTP needs to serve objects.
export { heldBytes } from './blobs/held-memory.js';
export { CHUNK_BYTES } from './blobs/join-slices.js';
export { BLOBS_BUCKET } from './blobs/named-blobs.js';
export { parseHttpDate } from './buckets/http-date.js';

// Slices: where a node keeps them, and how it exchanges them and backs them up.
export type { BackupSlices, SliceSink, SliceSource } from './blobs/backup-slices.js';
export { type Cluster, type OtherNode, silentLast } from './blobs/copies.js';
export { type HandoverOptions, NAMES_AT_ONCE } from './blobs/slice-handover.js';
export { DiskTier } from './slices/disk-tier.js';
export { MAX_SEALED_BYTES, type Sealed, sliceName } from './slices/slice.js';
export { Slices } from './slices/slices.js';

/** Loaded on demand, because the client library of S3 is large. */
export async function loadS3Backing(): Promise<typeof S3Backing> {
  return (await import('./backing/s3.js')).S3Backing;
}

export async function loadFolderBacking(): Promise<typeof FolderBacking> {
  return (await import('./backing/folder.js')).FolderBacking;
}
