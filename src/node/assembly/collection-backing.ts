/**
 * Lets a program that embeds a node save and load the documents of a collection in its backing store, such as an S3
 * bucket. objects/documents/backed-collections.ts does the work.
 */
import type { AnyDocument } from '../../store/features/collections/collection.js';

/** All methods fail with BAD_CONFIG if the collection has no backing store, and with BACKING_STORE_FAILED. */
export interface CollectionBacking<T = AnyDocument> {
  /** Writes a document, or its deletion, to the backing store now. Without an `id`, saves all documents. */
  save(id?: string): Promise<void>;
  /** Reloads a document from the backing store and returns it. A document with unsaved changes is not reloaded. */
  fresh(id: string): Promise<Readonly<T> | undefined>;
  /** Like `fresh`, for all documents in the backing store. Returns their number. */
  load(): Promise<number>;
}
