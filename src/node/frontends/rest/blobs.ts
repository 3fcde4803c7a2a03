/**
 * Blobs over HTTP: byte sequences that the node names by their checksum, for programs without an S3 client.
 *
 *   POST /v1/blobs          stores the body; the header `Location` of the answer contains the ID (the checksum)
 *   GET, HEAD /v1/blobs/ID  returns it, also in parts (`Range`)
 *   DELETE /v1/blobs/ID
 *
 * They are the objects of the bucket `blobs`, so S3 clients see them as well, and the same permissions apply.
 */
import { createHash, type Hash } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { MerganserError } from '../../../base/error.js';
import { checkKnown } from '../../../base/known-options.js';
import { BLOBS_BUCKET as BUCKET, CHUNK_BYTES, type ObjectStore } from '../../../objects/index.js';
import type { Permissions } from '../../access/permissions.js';
import { connectionSignal } from '../../http/objects/connection-signal.js';
import { objectHeaders, safeHeaders, sendObject } from '../../http/objects/object-answer.js';
import { bodyOf } from '../../http/objects/object-body.js';
import { permissionKey } from '../../access/permission-key.js';
import { addressIn } from '../../http/address.js';
import { refuseTtl } from './cache-control.js';
import { refuseConditions } from './preconditions.js';
import type { RecentBlobs } from './recent-blobs.js';
import { bodyRefusal } from './request-body.js';
import { MethodRefused } from './resources.js';
import { JSON_TYPE, send } from './value-answers.js';

const PATH = /^\/v1\/blobs(?:[/?]|$)/;
const ALGORITHMS: ReadonlySet<string> = new Set(['sha256', 'md5']);
const DEFAULT_TYPE = 'application/octet-stream';

export function isBlobUrl(url = ''): boolean {
  return PATH.test(url);
}

/** Answers a request. Errors: BAD_ARGUMENT, NOT_ALLOWED, NOT_FOUND, and those of the store. */
export async function answerBlob(
  store: ObjectStore,
  recent: RecentBlobs,
  request: IncomingMessage,
  response: ServerResponse,
  permissions: Permissions,
): Promise<void> {
  const { method = '', url = '' } = request;
  // `element` is any further part of the path after the ID.
  const { key: id, element, parameters } = addressIn(url);
  if (element !== undefined) throw new MerganserError('NOT_FOUND', 'the path is /v1/blobs or /v1/blobs/ID');
  // The only parameter is `?checksum=ALGORITHM`, for a POST.
  checkKnown(Object.fromEntries(parameters), id === undefined ? { checksum: true } : {}, 'parameter');
  if (id === undefined) {
    if (method !== 'POST') throw new MethodRefused(method, ['POST'], 'send the bytes with POST');
    return storeBlob(store, request, response, permissions, parameters.get('checksum') ?? 'sha256');
  }
  if (method === 'DELETE') {
    permissions.check('delete', permissionKey(BUCKET, id));
    refuseConditions(request.headers, 'a blob, which never changes');
    await store.delete(BUCKET, id);
    return void response.writeHead(204).end();
  }
  if (method !== 'GET' && method !== 'HEAD')
    throw new MethodRefused(method, ['GET', 'DELETE'], 'blobs never change; store another one with POST');
  // Permissions are granted on keys, so each object has a key name for permission checks.
  const key = permissionKey(BUCKET, id);
  permissions.check('read', key);
  // The bucket exists only after the first POST.
  const hasBucket = (await store.buckets.find(BUCKET)) !== undefined;
  // 'describe' loads only the metadata. 'send' also provides the bytes, without copying them.
  const purpose = method === 'HEAD' ? 'describe' : 'send';
  const reader = hasBucket ? await store.open(BUCKET, id, purpose) : undefined;
  if (reader === undefined) throw new MerganserError('NOT_FOUND', `there is no blob ${id}`);
  const { info } = reader;
  const headers = safeHeaders({ 'content-type': info.headers['content-type'] ?? DEFAULT_TYPE });
  // Cache a small blob by its URL, so that the next request need not open it and build its headers again.
  const isSmall = info.size <= CHUNK_BYTES;
  if (isSmall) recent.remember(url, { reader, key, headers: objectHeaders(info, headers, info.size) });
  return sendObject(response, reader, headers);
}

/** Stores the body of a request under its checksum. */
async function storeBlob(
  store: ObjectStore,
  request: IncomingMessage,
  response: ServerResponse,
  permissions: Permissions,
  algorithm: string,
): Promise<void> {
  // The name is not known yet, so the client needs the permission for all blobs.
  permissions.checkAll('write', permissionKey(BUCKET, ''));
  if (!ALGORITHMS.has(algorithm))
    throw new MerganserError('BAD_ARGUMENT', `checksum is one of ${[...ALGORITHMS].join(', ')}`);
  // Refuse headers that cannot be obeyed: an expiry in `Cache-Control`, and a compressed or partial body.
  refuseTtl(request, 'a blob');
  const refusal = bodyRefusal(request);
  if (refusal !== undefined) throw refusal;
  const signal = connectionSignal(response);
  await store.buckets.create(BUCKET);
  const hash = createHash(algorithm);
  const { 'content-type': type = DEFAULT_TYPE, 'content-length': length, 'content-md5': md5 } = request.headers;
  // The key is passed as a callback, because the checksum is known only after the whole body has been read.
  const { key, size } = await store.put(BUCKET, () => hash.digest('hex'), hashed(bodyOf(request), hash), {
    headers: { 'content-type': type },
    signal,
    ...(md5 !== undefined && { checkMd5: (actual) => checkMd5(String(md5), actual) }),
    ...(length !== undefined && { size: Number(length) }),
  });
  send(response, `${JSON.stringify({ id: key, size })}\n`, JSON_TYPE, ['location', `/v1/blobs/${key}`], 201);
}

/** Compares the header `Content-MD5` (Base64) with the body's actual digest (hexadecimal). Errors: BAD_ARGUMENT. */
function checkMd5(announced: string, actual: string): void {
  if (Buffer.from(actual, 'hex').toString('base64') !== announced)
    throw new MerganserError('BAD_ARGUMENT', 'the body does not match its header Content-MD5; send it again');
}

/** Passes a body on, and adds its bytes to `hash`. */
async function* hashed(body: AsyncIterable<Buffer>, hash: Hash): AsyncGenerator<Buffer, void, undefined> {
  for await (const bytes of body) {
    hash.update(bytes);
    yield bytes;
  }
}
