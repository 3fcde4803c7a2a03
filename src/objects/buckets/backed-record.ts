/** Converts a backing store's description of an object into the record that the cluster caches (backed-cache.ts). */
import { hash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { BackedInfo } from '../backing/backing-store.js';
import type { StoredHeaders } from '../object-store.js';
import type { BackedRecord } from '../records/records.js';
import { timestampIn, withoutTimestamp } from './write-order.js';
import { TAGS_HEADER } from './storage-headers.js';

/** The prefix of checksum headers. The cluster does not upload these headers to the store. */
const CHECKSUM_HEADER_PREFIX = 'x-amz-checksum-';

/** The backed record for the store's description of an object. Returns `cached` itself if nothing has changed. */
export function toBackedRecord(bucket: string, info: BackedInfo, cached: BackedRecord | undefined): BackedRecord {
  const { key, size, etag, modified, md5, checksum } = info;
  // The cluster stores the timestamp of each change in a header, to order its writes (write-order.ts). Move it to a
  // field of the record, so that clients do not see it.
  const headers = withoutTimestamp(info.headers);
  const timestamp = timestampIn(info.headers);
  const validated = { checked: Date.now(), ...(timestamp !== undefined && { timestamp }) };
  if (cached !== undefined && isSameVersion(info, cached)) {
    // The bytes are unchanged, but the headers may differ, because the ETag does not cover them. Keep the cached
    // checksum headers and tags, which the store does not return.
    const allHeaders = { ...checksumsIn(cached.headers), ...headers };
    const hasNewTimestamp = timestamp !== undefined && timestamp !== cached.timestamp;
    const isUnchanged = !hasNewTimestamp && isDeepStrictEqual(allHeaders, { ...cached.headers });
    return isUnchanged ? cached : { ...cached, headers: allHeaders, ...validated };
  }
  // Derive the id from the version, so that all nodes choose the same id and can read the blob from each other.
  const id = hash('sha256', JSON.stringify([bucket, key, etag, size])).slice(0, 32);
  const blobs = [{ id, size, ...(md5 !== undefined && { md5 }), ...(checksum !== undefined && { checksum }) }];
  return { size, etag, modified, headers, backedEtag: etag, blobs, ...validated };
}

/** How far the clock of the store may be ahead before a cached object counts as written again. */
const MAX_SKEW_MS = 2000;

/** Whether the store describes the cached version. The cluster's own writes have an earlier time than in the store. */
export function isSameVersion({ etag, size, modified }: BackedInfo, cached: BackedRecord): boolean {
  if (etag !== cached.backedEtag || size !== cached.size) return false;
  return (
    isSameSecond(modified, cached.modified) ||
    (cached.timestamp !== undefined && modified <= cached.checked + MAX_SKEW_MS)
  );
}

function isSameSecond(a: number, b: number): boolean {
  return Math.floor(a / 1000) === Math.floor(b / 1000);
}

function checksumsIn(headers: StoredHeaders): StoredHeaders {
  return Object.fromEntries(
    Object.entries(headers).filter(([name]) => name.startsWith(CHECKSUM_HEADER_PREFIX) || name === TAGS_HEADER),
  );
}
