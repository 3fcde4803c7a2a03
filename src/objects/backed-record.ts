/** Converts a backing store's description of an object into the record that the cluster caches (backed-cache.ts). */
import { hash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { BackedInfo } from './backing/backing-store.js';
import type { StoredHeaders } from './object-store.js';
import type { BackedRecord } from './records.js';
import { timestampIn, withoutTimestamp } from './write-order.js';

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
  if (etag === cached?.backedEtag && size === cached.size) {
    // The bytes are unchanged, but the headers may differ, because the ETag does not cover them. Keep the cached
    // checksum headers, which the store never receives.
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

function checksumsIn(headers: StoredHeaders): StoredHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => name.startsWith(CHECKSUM_HEADER_PREFIX)));
}
