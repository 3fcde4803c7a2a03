/**
 * The handlers of the S3 operations on objects: GetObject, HeadObject, GetObjectAttributes, PutObject, CopyObject,
 * DeleteObject and DeleteObjects.
 *
 * Each handler receives an `Exchange`: the HTTP request and response, the parsed bucket and key, the client's
 * permissions, and the object store. It checks the permission, calls the store, and writes the response. It throws
 * errors, which its caller turns into S3 error responses. Codes such as NoSuchKey are those of S3, and codes such as
 * NOT_ALLOWED are Merganser's.
 *
 * `store.open` takes a purpose: 'describe' reads only the metadata, and 'send' also reads the content. The store can be
 * a cache in front of a *backing store*, an external object storage that other programs may write too.
 */
import { setImmediate } from 'node:timers/promises';
import { parseHttpDate } from '../../objects/http-date.js';
import type { Condition, ObjectInfo, ObjectReader } from '../../objects/object-store.js';
import { SLICE_BYTES } from '../../objects/slices/slice.js';
import {
  needsFullResponse,
  conditionsIn,
  etagsIn,
  httpDate,
  parseRange,
  safeHeaders,
  sendObject,
} from '../http/objects/object-answer.js';
import { MAX_BODY_BYTES } from '../http/objects/object-body.js';
import { permissionKey } from '../http/objects/permission-key.js';
import { checksumElements, checksumsIn, checksumType, TYPE_HEADER } from './checksums.js';
import { type Exchange, readXml, returnedHeaders, sendXml, storedHeaders } from './exchange.js';
import { describeParts, requestedPart } from './parts.js';
import { decodeUri, headerValue } from './query.js';
import { fromNodeError, S3Error } from './s3-error.js';
import { asMerganserError } from '../../base/error.js';
import { textOf, type Xml } from './xml.js';

/** The version id that S3 gives to unversioned objects. Merganser supports no other. */
const NO_VERSION = 'null';
/** The most objects in one DeleteObjects request, as in S3. */
const MAX_DELETED = 1000;
/** A batch deletion yields to the event loop each time it has started this many deletions. */
const DELETED_PER_TURN = 100;
/**
 * Query parameters that override a response header, so that a presigned URL controls how a browser shows the object.
 */
const HEADER_OVERRIDE = /^response-(?:cache-control|content-(?:disposition|encoding|language|type)|expires)$/;

/** The conditions of a deletion, as the client has sent them. */
type DeleteConditions = Readonly<Record<'etag' | 'modified' | 'size', Xml[string]>>;

/** GET and HEAD. */
export async function getObject(exchange: Exchange): Promise<void> {
  try {
    await answerWithObject(exchange);
  } catch (error) {
    // Retry once after OBJECT_UNAVAILABLE: another program may have replaced the object in the backing store. The
    // failed read has dropped the stale version from the cache, so the retry finds the new one.
    if (exchange.response.headersSent || asMerganserError(error).code !== 'OBJECT_UNAVAILABLE') throw error;
    await answerWithObject(exchange);
  }
}

async function answerWithObject(exchange: Exchange): Promise<void> {
  const { store, request, response, query, bucket, key, permissions } = exchange;
  permissions.check('read', permissionKey(bucket, key));
  const reader = await store.open(bucket, key, request.method === 'HEAD' ? 'describe' : 'send');
  if (reader === undefined) throw noSuchKey(key);
  // `partNumber` selects one part of an object that was created by a multipart upload.
  const part = query['partNumber'] === undefined ? undefined : requestedPart(exchange, reader);
  const headers = returnedHeaders(reader.info.headers);
  if (part !== undefined) headers['x-amz-mp-parts-count'] = `${part.count}`;
  for (const [name, value] of Object.entries(query))
    if (HEADER_OVERRIDE.test(name) && value !== '') headers[name.slice('response-'.length)] = headerValue(name, value);
  // The stored checksum covers the whole object or part, so it is not sent with a range.
  if (request.headers['x-amz-checksum-mode'] !== undefined && request.headers.range === undefined) {
    const type = checksumType(reader.info.headers);
    const checksums = part?.checksums ?? checksumsIn(reader.info.headers);
    if (type !== undefined) Object.assign(headers, checksums, { [TYPE_HEADER]: type });
  }
  await sendObject(response, reader, safeHeaders(headers), part);
}

/** `GetObjectAttributes`: answers with the metadata listed in the header `x-amz-object-attributes`. */
export async function getAttributes({ store, request, response, bucket, key, permissions }: Exchange): Promise<void> {
  permissions.check('read', permissionKey(bucket, key));
  const reader = await store.open(bucket, key, 'describe');
  if (reader === undefined) throw noSuchKey(key);
  const { info } = reader;
  const requested = String(request.headers['x-amz-object-attributes'] ?? '').split(/, */);
  const ChecksumType = checksumType(info.headers);
  const attributes: Xml = {
    ETag: info.etag,
    Checksum: ChecksumType && { ...checksumElements(info.headers), ChecksumType },
    ObjectParts: describeParts(reader, request.headers),
    StorageClass: 'STANDARD',
    ObjectSize: info.size,
  };
  if (!requested.every((name) => name in attributes))
    throw new S3Error('InvalidArgument', `x-amz-object-attributes names some of ${Object.keys(attributes).join(', ')}`);
  response.setHeader('last-modified', httpDate(info.modified));
  await sendXml(
    response,
    'GetObjectAttributesResponse',
    Object.fromEntries(Object.entries(attributes).filter(([name]) => requested.includes(name))),
  );
}

export async function putObject(exchange: Exchange): Promise<void> {
  const { store, request, response, bucket, key, permissions, signal, size } = exchange;
  permissions.check('write', permissionKey(bucket, key));
  const headers = storedHeaders(request);
  const conditions = await writeConditions(exchange);
  const options = {
    headers,
    signal,
    checkMd5: exchange.md5Check(),
    ...conditions,
    ...(size !== undefined && { size }),
  };
  // `body` verifies the checksum of the upload while it streams, and then adds that checksum to `headers`.
  const info = await store.put(bucket, key, exchange.body(headers), options);
  response.writeHead(200, { etag: `"${info.etag}"`, ...checksumsIn(info.headers), 'content-length': 0 }).end();
}

/** Parses `If-Match` and `If-None-Match` of a write. Errors: NOT_ALLOWED; NoSuchKey for `If-Match` on a missing key. */
export async function writeConditions({ store, request, bucket, key, permissions }: Exchange): Promise<Condition> {
  const { ifMatch, ifNoneMatch } = conditionsIn(request.headers);
  // Require `read`, because an ETag is a checksum: a client could use the condition to test a guess of the content.
  // `If-None-Match: *` is exempt, since it compares no ETag.
  const comparesEtag = ifMatch !== undefined || (ifNoneMatch !== undefined && ifNoneMatch !== '*');
  if (comparesEtag) permissions.check('read', permissionKey(bucket, key));
  if (ifMatch !== undefined && (await store.open(bucket, key, 'describe')) === undefined) throw noSuchKey(key);
  return {
    ...(ifMatch !== undefined && { ifMatch: etagsIn(ifMatch) }),
    ...(ifNoneMatch !== undefined && { ifNoneMatch: etagsIn(ifNoneMatch) }),
  };
}

export async function copyObject(exchange: Exchange): Promise<void> {
  const { store, request, response, bucket, key, permissions, signal } = exchange;
  permissions.check('write', permissionKey(bucket, key));
  const { reader, isSelfCopy } = await openSource(exchange);
  const { 'x-amz-metadata-directive': directive = 'COPY' } = request.headers;
  const replacesMetadata = directive === 'REPLACE';
  if (!replacesMetadata && directive !== 'COPY')
    throw new S3Error('InvalidArgument', 'x-amz-metadata-directive is COPY or REPLACE');
  if (isSelfCopy && !replacesMetadata)
    throw new S3Error('InvalidRequest', 'a copy of an object to itself must replace its metadata');
  const { size, headers } = reader.info;
  if (size > MAX_BODY_BYTES)
    throw new S3Error('InvalidRequest', `an object of more than ${MAX_BODY_BYTES} bytes is copied in parts`);
  // Drop a composite checksum: it is derived from the source's parts, and the copy has no parts. `returnedHeaders`
  // filters it out.
  const copied = checksumType(headers) === 'COMPOSITE' ? returnedHeaders(headers) : headers;
  const options = { headers: replacesMetadata ? storedHeaders(request) : copied, size, signal };
  const conditions = await writeConditions(exchange);
  const info = await queueCopy(exchange, size, () =>
    store.put(bucket, key, reader.read(0, size, signal), { ...options, ...conditions }),
  );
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
export async function openSource(exchange: Exchange): Promise<{ reader: ObjectReader; isSelfCopy: boolean }> {
  const { store, request, bucket, key, permissions } = exchange;
  const { headers } = request;
  const [path = '', version = ''] = String(headers['x-amz-copy-source']).split('?versionId=');
  const [, sourceBucket, sourceKey] = /^\/?([^/]+)\/(.+)$/s.exec(decodeUri(path)) ?? [];
  if (sourceBucket === undefined || sourceKey === undefined || !['', NO_VERSION].includes(version))
    throw new S3Error('InvalidArgument', 'x-amz-copy-source is BUCKET/KEY, percent-encoded');
  permissions.check('read', permissionKey(sourceBucket, sourceKey));
  const reader = await store.open(sourceBucket, sourceKey, 'send');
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
  return { reader, isSelfCopy: sourceBucket === bucket && sourceKey === key };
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

export async function deleteObject(exchange: Exchange): Promise<void> {
  const { headers } = exchange.request;
  if (headers['if-none-match'] !== undefined) throw unknownCondition('If-None-Match');
  await deleteIfMatching(exchange, exchange.key, {
    etag: headers['if-match'],
    modified: headers['x-amz-if-match-last-modified-time']?.toString(),
    size: headers['x-amz-if-match-size']?.toString(),
  });
  exchange.response.writeHead(204).end();
}

/** Deletes a batch of objects. Each deletion succeeds or fails on its own, and the response lists the outcomes. */
export async function deleteObjects(exchange: Exchange): Promise<void> {
  const { response, permissions } = exchange;
  permissions.checkAny(['delete']);
  const { Object: named = [], Quiet } = await readXml(exchange, 'Delete');
  const objects = named as readonly Xml[];
  if (objects.length === 0 || objects.length > MAX_DELETED)
    throw new S3Error('MalformedXML', `the document names 1 to ${MAX_DELETED} objects`);
  const errors: Xml[] = [];
  const deleted: Xml[] = [];
  const deleteOne = async ({
    Key,
    ETag,
    LastModifiedTime,
    Size,
    VersionId = NO_VERSION,
    ...others
  }: Xml): Promise<void> => {
    const key = textOf(Key);
    try {
      const [unknown] = Object.keys(others);
      if (unknown !== undefined) throw unknownCondition(unknown);
      if (VersionId !== NO_VERSION) throw new S3Error('NotImplemented', 'objects have no versions');
      await deleteIfMatching(exchange, key, { etag: ETag, modified: LastModifiedTime, size: Size });
      deleted.push({ Key: key });
    } catch (error) {
      const { code, message } = error instanceof S3Error ? error : fromNodeError(asMerganserError(error));
      errors.push({ Key: key, Code: code, Message: message });
    }
  };
  // Run the deletions concurrently, because each may wait for other nodes.
  const deletions: Promise<void>[] = [];
  for (const object of objects) {
    deletions.push(deleteOne(object));
    if (deletions.length % DELETED_PER_TURN === 0) await setImmediate();
  }
  await Promise.all(deletions);
  await sendXml(response, 'DeleteResult', { ...(Quiet !== 'true' && { Deleted: deleted }), Error: errors });
}

/**
 * Deletes an object, if it has the properties that the client expects. Errors: NOT_ALLOWED, VERSION_CHANGED,
 * NotImplemented.
 */
async function deleteIfMatching(
  { store, bucket, permissions }: Exchange,
  key: string,
  expected: DeleteConditions,
): Promise<void> {
  permissions.check('delete', permissionKey(bucket, key));
  const { etag, modified, size } = expected;
  const isUnconditional = (etag ?? modified ?? size) === undefined;
  if (isUnconditional) return store.delete(bucket, key);
  // Require `read`, because a client could use the condition to test a guess of the ETag, time or size.
  permissions.check('read', permissionKey(bucket, key));
  // Compare the times as HTTP dates, because clients know them only in whole seconds.
  const matchesConditions = (present: ObjectInfo): boolean =>
    (etag === undefined || etagsIn(textOf(etag)).some((one) => one === '*' || one === present.etag)) &&
    (modified === undefined || httpDate(parseHttpDate(textOf(modified))) === httpDate(present.modified)) &&
    (size === undefined || size === String(present.size));
  const outcome = await store.deleteIf(bucket, key, matchesConditions);
  if (outcome === 'unsupported')
    throw new S3Error('NotImplemented', 'objects in a backing store cannot be deleted on condition');
}

/** The error for an unsupported condition. Ignoring the condition instead could delete an object that must stay. */
function unknownCondition(name: string): S3Error {
  return new S3Error('NotImplemented', `objects cannot be deleted on the condition ${name}`);
}

export function noSuchKey(key: string): S3Error {
  return new S3Error('NoSuchKey', `there is no object ${key}`);
}
