/**
 * The handlers of the S3 operations on objects: GetObject, HeadObject, GetObjectAttributes and PutObject. The others
 * are in copy-object.ts and delete-objects.ts.
 *
 * Each handler receives an `Exchange`: the HTTP request and response, the parsed bucket and key, the client's
 * permissions, and the object store. It checks the permission, calls the store, and writes the response. It throws
 * errors, which its caller turns into S3 error responses. Codes such as NoSuchKey are those of S3, and codes such as
 * NOT_ALLOWED are Merganser's.
 *
 * `store.open` takes a purpose: 'describe' reads only the metadata, and 'send' also reads the content. The store can be
 * a cache in front of a *backing store*, an external object storage that other programs may write too.
 */
import type { Condition } from '../../../objects/object-store.js';
import { httpDate, safeHeaders, sendObject } from '../../http/objects/object-answer.js';
import { conditionsIn, etagsIn } from '../../http/objects/read-conditions.js';
import { permissionKey } from '../../access/permission-key.js';
import { checksumElements, checksumsIn, checksumType, TYPE_HEADER } from './checksums.js';
import { type Exchange, returnedHeaders, sendXml, storedHeaders } from './exchange.js';
import { describeParts, requestedPart } from './parts.js';
import { headerValue } from './query.js';
import { S3Error } from './s3-error.js';
import { asMerganserError } from '../../../base/error.js';
import type { Xml } from './xml.js';
import { CLASS_HEADER } from '../../../objects/buckets/storage-headers.js';
import { describeOptions, storageOptions } from './storage-options.js';

/** The version id that S3 gives to unversioned objects. Merganser supports no other. */
export const NO_VERSION = 'null';
/**
 * Query parameters that override a response header, so that a presigned URL controls how a browser shows the object.
 */
const HEADER_OVERRIDE = /^response-(?:cache-control|content-(?:disposition|encoding|language|type)|expires)$/;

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
  const { range = 'bytes=0-', pragma = '', 'cache-control': caching = pragma } = request.headers;
  if (/no-cache|max-age=0\b/i.test(caching)) await store.revalidate(bucket, key);
  const purpose = range === 'bytes=0-' ? 'send' : 'range';
  const reader = await store.open(bucket, key, request.method === 'HEAD' ? 'describe' : purpose);
  if (reader === undefined) throw noSuchKey(key);
  // `partNumber` selects one part of an object that was created by a multipart upload.
  const part = query['partNumber'] === undefined ? undefined : requestedPart(exchange, reader);
  const headers = Object.assign(returnedHeaders(reader.info.headers), describeOptions(reader.info.headers));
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
    StorageClass: info.headers[CLASS_HEADER] ?? 'STANDARD',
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
  const headers = { ...storedHeaders(request), ...storageOptions(request.headers, store.hasStorageOptions(bucket)) };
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
  response
    .writeHead(200, {
      etag: `"${info.etag}"`,
      ...describeOptions(info.headers),
      ...checksumsIn(info.headers),
      'content-length': 0,
    })
    .end();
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

export function noSuchKey(key: string): S3Error {
  return new S3Error('NoSuchKey', `there is no object ${key}`);
}
