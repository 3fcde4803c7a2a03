/**
 * Decodes the *operand*, the argument, of a client's operation on a collection. The first two operations below address
 * a document by its key. The others have the `name` of the collection in their operand:
 *
 *   setDocument         the fields
 *   updateDocument      { set: fields, remove: names }
 *   declareCollection   { name, indexes, unique, local, ttl, backing, replaces }
 *   take                { name, query, set, remove, atLeastOnce, waiter }
 *   ids                 { name, prefix, options }
 *   backing             { name, method, id }
 *   findUnique          { name, query: { where } }
 *   find, count, explain, policy   { name, query }
 *
 * Example: `db.collection('calls').find({ state: 'waiting' })` sends `{ name: 'calls', query: { state: 'waiting' } }`.
 */
import { isPlainObject } from '../base/argument.js';
import type { BackingRequest } from '../base/collection-name.js';
import { openValue } from '../base/encoded-items.js';
import { EncodedValue } from '../base/encoded-value.js';
import { MerganserError } from '../base/error.js';
import { decodeLimited } from '../base/limited-decoding.js';
import type { AnyDocument } from '../store/features/collections/collection.js';
import type { CollectionKeysOptions } from '../store/features/collections/ids.js';
import type { Query } from '../store/features/collections/query.js';
import type { Operation } from './operands.js';
import { restoreQuery } from './query-reader.js';

/** The operand of an operation that names its collection. Each operation uses only the fields that are listed above. */
export interface CollectionOperand {
  readonly name: string;
  readonly query?: Query<AnyDocument>;
  /** For `ids`: lists only the ids that begin with this text. */
  readonly prefix?: string;
  readonly options?: CollectionKeysOptions;

  // The policy: the settings of the collection, which all regions share.
  /** For each index, its field or fields. */
  readonly indexes?: readonly (string | readonly string[])[];
  /** For each unique constraint, its field or fields. */
  readonly unique?: readonly (string | readonly string[])[];
  /** The unique constraints that only the node of a write checks. */
  readonly local?: boolean | readonly (string | readonly string[])[];
  /** The lifetime of documents in milliseconds; null if they never expire. */
  readonly ttl?: number | null;
  /** The bucket in which documents are saved. */
  readonly backing?: string;
  /** Whether to replace an existing policy (`Collection.configure`), instead of declaring one. */
  readonly replaces?: boolean;

  // For `take`, which claims a matching document, like a job from a queue.
  /** The fields to set and to remove in a taken document. Without `set`, the document is deleted. */
  readonly set?: object;
  readonly remove?: readonly string[];
  /** Takes a document without asking the node that is responsible for it, so two regions may take the same one. */
  readonly atLeastOnce?: boolean;
  /** Set if the client retries `take` until a document is available: an id for all its attempts, and their timeout. */
  readonly waiter?: readonly [id: number, timeoutMs: number];
}

/** Limits the work for a malformed operand. Every valid operand has fewer fields. */
const MAX_FIELDS = 16;

/**
 * Decodes an operand. Of its fields, validates only `name` and `waiter`. Errors: MALFORMED_MESSAGE, VALUE_TOO_LARGE.
 */
export function readCollectionOperand(operation: Operation): CollectionOperand {
  const fields = Object.entries(readFields(operation));
  if (fields.length > MAX_FIELDS)
    throw new MerganserError('MALFORMED_MESSAGE', 'an operation on a collection has unknown fields');
  const operand = Object.fromEntries(fields.map(([field, value]) => [field, decodeField(field, value)]));
  if (typeof operand['name'] !== 'string')
    throw new MerganserError('MALFORMED_MESSAGE', 'an operation on a collection lacks its name');
  const { waiter = [0, 0] } = operand;
  if (!Array.isArray(waiter) || waiter.length !== 2 || waiter.some((n) => typeof n !== 'number'))
    throw new MerganserError('MALFORMED_MESSAGE', 'the waiter of a take must be two numbers');
  // Infinite numbers in a query travel as bytes. Convert them back, in place.
  restoreQuery(operand['query']);
  return operand as unknown as CollectionOperand;
}

function decodeField(field: string, value: unknown): unknown {
  // Numbers, booleans and short texts are decoded already.
  if (!EncodedValue.is(value)) return value;
  // `set` has the fields of a document, which can be large, so `openValue` decodes only its outermost level.
  // `decodeLimited` decodes a whole value, but refuses one with too many nested values.
  return field === 'set' ? openValue(value) : decodeLimited(value);
}

/**
 * Decodes the operand of `backing`, a request to a collection's backing store such as S3: `save` writes one document or
 * all, `fresh` loads one, and `load` loads all. Errors: MALFORMED_MESSAGE.
 */
export function readBackingRequest(operation: Operation): BackingRequest {
  const { name, method, id } = readCollectionOperand(operation) as CollectionOperand & Partial<BackingRequest>;
  if (method === 'save' || method === 'fresh') return { name, method, id };
  if (method === 'load') return { name, method };
  throw new MerganserError('MALFORMED_MESSAGE', 'a backing store has the methods save, fresh and load');
}

/** Decodes the top level of an object operand. Nested values and long texts stay encoded. Errors: MALFORMED_MESSAGE. */
export function readFields({ value }: Operation): Readonly<Record<string, unknown>> {
  const fields = openValue(value);
  if (!isPlainObject(fields)) throw new MerganserError('MALFORMED_MESSAGE', 'an operand is not an object');
  return fields;
}
