/** The S3 operation CopyObject. UploadPartCopy (uploads.ts) shares its helpers. objects.ts describes handlers. */
import type { ObjectInfo, ObjectReader } from '../../../objects/object-store.js';
import { SLICE_BYTES } from '../../../objects/slices/slice.js';
import { parseRange } from '../../http/objects/object-answer.js';
import { needsFullResponse } from '../../http/objects/read-conditions.js';
import { MAX_BODY_BYTES } from '../../http/objects/object-body.js';
import { permissionKey } from '../../access/permission-key.js';
import { checksumType } from './checksums.js';
import { type Exchange, returnedHeaders, sendXml, storedHeaders } from './exchange.js';
import { NO_VERSION, noSuchKey, writeConditions } from './objects.js';
import { decodeUri } from './query.js';
import { S3Error } from './s3-error.js';
import type { Xml } from './xml.js';
import { storageOptions } from './storage-options.js';
import { type OpenObject, withTags } from '../../../objects/buckets/object-edits.js';
import { isStorageHeader, TAGS_HEADER } from '../../../objects/buckets/storage-headers.js';

export async function copyObject(exchange: Exchange): Promise<void> {
  const { store, request, response, bucket, key, permissions, signal } = exchange;
  permissions.check('write', permissionKey(bucket, key));
  const source = await openSource(exchange);
  const { reader, isSelfCopy } = source;
  const { [TAGS_HEADER]: newTags = '', ...storage } = storageOptions(request.headers, store.hasStorageOptions(bucket));
  const keepsTags = request.headers['x-amz-tagging-directive'] !== 'REPLACE';
  const { 'x-amz-metadata-directive': directive = 'COPY' } = request.headers;
  const replacesMetadata = directive === 'REPLACE';
  if (!replacesMetadata && directive !== 'COPY')
    throw new S3Error('InvalidArgument', 'x-amz-metadata-directive is COPY or REPLACE');
  if (isSelfCopy && !replacesMetadata && !Object.keys(request.headers).some(isStorageHeader))
    throw new S3Error('InvalidRequest', 'a copy of an object to itself must replace its metadata');
  const { size, headers } = reader.info;
  if (size > MAX_BODY_BYTES)
    throw new S3Error('InvalidRequest', `an object of more than ${MAX_BODY_BYTES} bytes is copied in parts`);
  // Drop a composite checksum: it is derived from the source's parts, and the copy has no parts. `returnedHeaders`
  // filters it out.
  const copied = checksumType(headers) === 'COMPOSITE' ? returnedHeaders(headers) : headers;
  const inherited = Object.fromEntries(Object.entries(copied).filter(([name]) => !isStorageHeader(name)));
  const stored = withTags(
    { ...(replacesMetadata ? storedHeaders(request) : inherited), ...storage },
    keepsTags ? '' : newTags,
  );
  const conditions = await writeConditions(exchange);
  // Many servers ignore conditions on the target of a copy.
  let info =
    Object.keys(conditions).length === 0 ? await store.edits.copy(source, bucket, key, stored, keepsTags) : undefined;
  if (info === undefined) {
    const tags = keepsTags ? await store.edits.tags(source, signal) : newTags;
    const options = { headers: withTags(stored, tags), size, signal, ...conditions };
    info = await queueCopy(exchange, size, () => store.put(bucket, key, reader.read(0, size, signal), options));
  }
  await sendXml(response, 'CopyObjectResult', copyResult(info));
}

/** Copies up to this size bypass the queue, because they need no more memory than their connection does. */
const SMALL_COPY_BYTES = 64 << 10;

/**
 * Queues `copy` until the copies in flight leave enough memory for it. Unlike an upload, a copy takes its memory
 * immediately. It is streamed in slices, so it is charged for at most two slices, whatever its `size`.
 */
export function queueCopy<T>({ copying, signal }: Exchange, size: number, copy: () => Promise<T>): Promise<T> {
  return size <= SMALL_COPY_BYTES ? copy() : copying.run(Math.min(size, 2 * SLICE_BYTES), signal, copy);
}

export function copyResult({ etag, modified }: Pick<ObjectInfo, 'etag' | 'modified'>): Xml {
  return { LastModified: new Date(modified).toISOString(), ETag: `"${etag}"` };
}

/**
 * Opens the object that a request copies, and checks the permission and the conditions for it. Errors: InvalidArgument,
 * NoSuchKey, NOT_ALLOWED, VERSION_CHANGED.
 */
export async function openSource(exchange: Exchange): Promise<OpenObject & { isSelfCopy: boolean }> {
  const { store, request, bucket, key, permissions } = exchange;
  const { headers } = request;
  const [path = '', version = ''] = String(headers['x-amz-copy-source']).split('?versionId=');
  const [, sourceBucket, sourceKey] = /^\/?([^/]+)\/(.+)$/s.exec(decodeUri(path)) ?? [];
  if (sourceBucket === undefined || sourceKey === undefined || !['', NO_VERSION].includes(version))
    throw new S3Error('InvalidArgument', 'x-amz-copy-source is BUCKET/KEY, percent-encoded');
  permissions.check('read', permissionKey(sourceBucket, sourceKey));
  const reader = await store.open(sourceBucket, sourceKey, 'range');
  if (reader === undefined) throw noSuchKey(sourceKey);
  const condition = (name: string) => headers[`x-amz-copy-source-if-${name}`] as string | undefined;
  // Evaluate the conditions as for a GET. `needsFullResponse` throws if `match` or `unmodified-since` fails. It returns
  // false where a GET would answer 304 Not Modified, which is an error for a copy.
  const isChanged = needsFullResponse(reader.info, {
    ifMatch: condition('match'),
    ifNoneMatch: condition('none-match'),
    ifModifiedSince: condition('modified-since'),
    ifUnmodifiedSince: condition('unmodified-since'),
  });
  if (!isChanged) throw new S3Error('PreconditionFailed', 'the source has not changed');
  return { bucket: sourceBucket, reader, isSelfCopy: sourceBucket === bucket && sourceKey === key };
}

/** The byte range of the source to copy; `end` is exclusive. Errors: InvalidArgument, InvalidRange, BAD_RANGE. */
export function sourceRange({ request }: Exchange, { info }: ObjectReader): { start: number; end: number } {
  const text = request.headers['x-amz-copy-source-range'];
  if (text === undefined) return { start: 0, end: info.size };
  const range = /^bytes=\d+-\d+$/.test(String(text)) ? parseRange(String(text), info.size) : undefined;
  if (range === undefined) throw new S3Error('InvalidArgument', 'x-amz-copy-source-range is bytes=FIRST-LAST');
  // `parseRange` shortens a range that ends after the object. For a copy, that is an error.
  if (!String(text).endsWith(`-${range.end - 1}`))
    throw new S3Error('InvalidRange', `the source has ${info.size} bytes, and ${String(text)} ends after them`);
  return range;
}
