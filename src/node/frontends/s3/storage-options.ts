/** Reads the tags, the storage class and the encryption of a write. Only a backing store provides the last two. */
import type { IncomingHttpHeaders } from 'node:http';
import { isWellFormed } from '../../../base/text.js';
import type { StoredHeaders } from '../../../objects/object-store.js';
import {
  CLASS_HEADER,
  decodeTags,
  encodeTags,
  STORAGE_HEADERS,
  TAGS_HEADER,
} from '../../../objects/buckets/storage-headers.js';
import { S3Error } from './s3-error.js';

const NAMES = Object.keys(STORAGE_HEADERS);

/** Errors: InvalidStorageClass, InvalidTag, NotImplemented. @param arePassedOn whether a backing store obeys them */
export function storageOptions(headers: IncomingHttpHeaders, arePassedOn: boolean): Record<string, string> {
  const options: Record<string, string> = {};
  for (const name of NAMES) {
    const value = String(headers[name] ?? '');
    if (value === '' || (name === CLASS_HEADER && value === 'STANDARD')) continue;
    if (name === TAGS_HEADER) options[name] = checkTags([...new URLSearchParams(value)]);
    else if (arePassedOn) options[name] = value;
    else if (name !== CLASS_HEADER)
      throw new S3Error('NotImplemented', `the header ${name} needs a bucket in front of S3`);
    else if (value !== 'REDUCED_REDUNDANCY')
      throw new S3Error('InvalidStorageClass', 'objects have the storage class STANDARD');
  }
  return options;
}

/** The headers with which an answer describes these options. */
export function describeOptions(stored: StoredHeaders): Record<string, string> {
  const headers: Record<string, string> = {};
  for (const name of NAMES) {
    const value = stored[name];
    if (value === undefined) continue;
    if (name === TAGS_HEADER) headers['x-amz-tagging-count'] = `${decodeTags(value).length}`;
    else headers[name] = value;
  }
  return headers;
}

/** Returns the encoded tags, if they are within the limits of S3. Errors: InvalidTag. */
export function checkTags(tags: readonly (readonly [string, string])[]): string {
  const areValid = tags.every(
    ([key, value]) => key !== '' && key.length <= 128 && value.length <= 256 && isWellFormed(`${key} ${value}`),
  );
  if (areValid && tags.length <= 10 && new Map(tags).size === tags.length) return encodeTags(tags);
  throw new S3Error(
    'InvalidTag',
    'an object has up to 10 tags, with distinct keys of 1 to 128 characters and values of up to 256',
  );
}
