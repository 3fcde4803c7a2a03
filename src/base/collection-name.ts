/**
 * Names of collections, and keys of their documents. The key `calls:c1` consists of the collection's name, a colon and
 * the document's id. A key is split at its first colon, so an id may contain colons, but a name may not.
 */
import { describeValue } from './argument.js';
import { fitsInBytes } from './text.js';
import { MerganserError } from './error.js';
import { checkKeyEncoding } from './key.js';
import { MAX_NAME_BYTES } from './limits.js';

const SEPARATOR = ':';

/** A client's request to save documents to, or load them from, a collection's backing store (such as S3). */
export interface BackingRequest {
  /** `fresh` loads one document, unless it has an unsaved change, and returns it. */
  readonly method: 'save' | 'fresh' | 'load';
  /** The name of the collection. */
  readonly name: string;
  /** The id of the document; undefined for all documents. */
  readonly id?: string | undefined;
}

/** Returns a valid name unchanged. A leading NUL is reserved for internal keys. Errors: BAD_KEY, KEY_TOO_LONG. */
export function checkCollectionName(name: string): string {
  if (typeof name !== 'string' || name === '' || name.includes(SEPARATOR) || name.startsWith('\u0000'))
    throw new MerganserError('BAD_KEY', `a collection needs a name without "${SEPARATOR}", not ${describeValue(name)}`);
  if (fitsInBytes(checkKeyEncoding(name), MAX_NAME_BYTES)) return name;
  throw new MerganserError('KEY_TOO_LONG', `the name of a collection takes at most ${MAX_NAME_BYTES} bytes`);
}

/** The beginning of the keys of all documents in a collection. */
export function documentPrefix(collection: string): string {
  return collection + SEPARATOR;
}

/** The key of a document. Errors: BAD_KEY. @param prefix see `documentPrefix` */
export function documentKey(prefix: string, id: string): string {
  if (typeof id === 'string' && id !== '') return prefix + id;
  throw new MerganserError('BAD_KEY', `the id of a document must be a non-empty string, not ${describeValue(id)}`);
}

/** The collection and the id in a key; undefined if it is not the key of a document. */
export function readDocumentKey(key: string): readonly [collection: string, id: string] | undefined {
  const collection = collectionIn(key);
  return collection === undefined ? undefined : [collection, key.slice(collection.length + 1)];
}

/** The collection in a key; undefined if it is not the key of a document. */
export function collectionIn(key: string): string | undefined {
  const end = key.indexOf(SEPARATOR);
  return end <= 0 ? undefined : key.slice(0, end);
}

/** The common prefix of a collection's object keys, such as `jobs/`. */
export function folderOf(collection: string): string {
  return `${encodeURIComponent(collection)}/`;
}
