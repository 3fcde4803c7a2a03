/**
 * Multipart uploads, for large objects. A client creates an upload, sends or copies its parts in any order, and then
 * completes it with the list of the parts that make up the object, or aborts it.
 *
 * Each exported function handles one S3 operation. Its `Exchange` holds the HTTP request and response, the parsed URL
 * (`bucket`, `key`, `query`), the client's permissions, and the object store.
 *
 * An upload may name a checksum algorithm. Each part then stores its checksum among its headers, and the completion
 * joins these checksums into the checksum of the object.
 */
import { MerganserError } from '../../../base/error.js';
import { isCommonPrefix, listedName } from '../../../objects/buckets/listing.js';
import type { ObjectInfo, Part, StoredHeaders, Upload } from '../../../objects/object-store.js';
import { permissionKey } from '../../access/permission-key.js';
import {
  addingChecksum,
  ALGORITHM_HEADER,
  CHECKSUM_PREFIX,
  checksumElements,
  checksumsIn,
  checksumType,
} from './checksums.js';
import { copyResult, openSource, queueCopy, sourceRange } from './copy-object.js';
import { type Exchange, numberIn, readXml, sendXml, storedHeaders } from './exchange.js';
import { checksumSettings, withJoinedChecksum } from './joined-checksum.js';
import { matchUploadedParts, joinedEtag, listedEtag, listedNumber } from './listed-parts.js';
import { OWNER } from './listings.js';
import { MAX_LISTED, pageOfParts, partNumberIn } from './parts.js';
import { writeConditions } from './objects.js';
import { S3Error } from './s3-error.js';
import type { Xml } from './xml.js';
import { storageOptions } from './storage-options.js';

/** In a listing, marks an entry that stands for a common prefix of keys, and not for an upload. */
const COMMON_PREFIX_ID = '';

export async function createUpload({ store, request, response, bucket, key, permissions }: Exchange): Promise<void> {
  permissions.check('write', permissionKey(bucket, key));
  const settings = checksumSettings(request.headers);
  const options = storageOptions(request.headers, store.hasStorageOptions(bucket));
  const { id } = await store.uploads.create(bucket, key, { ...storedHeaders(request), ...settings, ...options });
  for (const [name, value] of Object.entries(settings)) response.setHeader(name, value);
  await sendXml(response, 'InitiateMultipartUploadResult', { Bucket: bucket, Key: key, UploadId: id });
}

export async function uploadPart(exchange: Exchange): Promise<void> {
  const { store, request, response, bucket, signal, size } = exchange;
  const { id, number, algorithm } = await checkPartRequest(exchange);
  // The headers to store with the part. The checksum is added to this object once the body has been read to its end.
  const headers: Record<string, string> = {};
  const options = { headers, signal, checkMd5: exchange.md5Check(), ...(size !== undefined && { size }) };
  // If the upload has a checksum algorithm, every part needs that checksum. `exchange.body` verifies and records a
  // checksum that the client announces; otherwise `addingChecksum` computes it.
  const header = CHECKSUM_PREFIX + algorithm;
  const isAnnounced = header in checksumsIn(request.headers) || request.headers['x-amz-trailer'] === header;
  const received = exchange.body(headers);
  const body = algorithm === undefined || isAnnounced ? received : addingChecksum(received, algorithm, headers);
  const part = await store.uploads.putPart(bucket, id, number, body, options);
  response.writeHead(200, { etag: `"${part.etag}"`, ...part.headers, 'content-length': 0 }).end();
}

/** Like `uploadPart`, but takes the bytes from a range of an existing object. */
export async function copyPart(exchange: Exchange): Promise<void> {
  const { store, response, bucket, signal } = exchange;
  const { id, number, algorithm } = await checkPartRequest(exchange);
  const source = await openSource(exchange);
  const { reader } = source;
  const { start, end } = sourceRange(exchange, reader);
  const options = { headers: {}, size: end - start, signal };
  const bytes = reader.read(start, end, signal);
  const body = algorithm === undefined ? bytes : addingChecksum(bytes, algorithm, options.headers);
  // A checksum needs the bytes.
  const copied =
    algorithm === undefined
      ? await store.edits.copyPart(source, { start, end }, { bucket, id, number }, signal)
      : undefined;
  // `queueCopy` waits until the other copies in flight leave enough memory.
  const part =
    copied ?? (await queueCopy(exchange, options.size, () => store.uploads.putPart(bucket, id, number, body, options)));
  await sendXml(response, 'CopyPartResult', { ...copyResult(part), ...checksumElements(part.headers) });
}

/**
 * Checks that `uploadId` belongs to the key in the URL, because the permissions were checked only for that key.
 * Returns the headers of the upload. Errors: NoSuchUpload.
 */
async function checkUpload({ store, query, bucket, key }: Exchange): Promise<StoredHeaders> {
  const id = query['uploadId'] ?? '';
  const upload = await store.uploads.describe(bucket, id);
  if (upload.key !== key) throw new S3Error('NoSuchUpload', `there is no upload ${id} of ${key}`);
  return upload.headers;
}

/**
 * Checks a request that writes a part. Returns the id of the upload, the number of the part, and the algorithm of the
 * checksum that each part of the upload needs.
 */
async function checkPartRequest(
  exchange: Exchange,
): Promise<{ id: string; number: number; algorithm: string | undefined }> {
  const { query, bucket, key, permissions } = exchange;
  permissions.check('write', permissionKey(bucket, key));
  const algorithm = (await checkUpload(exchange))[ALGORITHM_HEADER]?.toLowerCase();
  return { id: query['uploadId'] ?? '', number: partNumberIn(query), algorithm };
}

/** Assembles the object from the parts listed in the XML body. Idempotent for clients that may read the object. */
export async function completeUpload(exchange: Exchange): Promise<void> {
  const { store, request, response, bucket, key, permissions } = exchange;
  permissions.check('write', permissionKey(bucket, key));
  const { Part: partElements = [] } = await readXml(exchange, 'CompleteMultipartUpload');
  const listed = partElements as readonly Xml[];
  let info: ObjectInfo | undefined;
  try {
    info = await assembleObject(exchange, listed);
  } catch (error) {
    if (!(error instanceof MerganserError) || error.code !== 'NOT_FOUND') throw error;
    // The upload is gone, so this may be a retry of a completion that has taken effect. Report success if the object
    // consists of the listed parts. Only clients with `read` get this answer, because it confirms a guess of the
    // object's content.
    if (!permissions.allows('read', permissionKey(bucket, key))) throw error;
    info = (await store.open(bucket, key, 'describe'))?.info;
    if (info?.etag !== joinedEtag(listed)) throw error;
    // The first attempt may have failed before the object was durable, so wait for that now.
    await store.uploads.confirm(bucket, key);
  }
  const location = `http://${request.headers.host}${(request.url as string).split('?')[0]}`;
  await sendXml(response, 'CompleteMultipartUploadResult', {
    Location: location,
    Bucket: bucket,
    Key: key,
    ETag: `"${info.etag}"`,
    ...checksumElements(info.headers),
    ChecksumType: checksumType(info.headers),
  });
}

/** Validates the client's list of parts, and stores them as one object. Errors: NOT_FOUND if the upload is gone. */
async function assembleObject(exchange: Exchange, listed: readonly Xml[]): Promise<ObjectInfo> {
  const { store, request, query, bucket } = exchange;
  const { uploadId = '' } = query;
  const uploadHeaders = await checkUpload(exchange);
  const expected = listed.map((part) => ({ number: listedNumber(part), etag: listedEtag(part) }));
  // If an expected part is missing here, `uploads.parts` first waits for the parts that other nodes have received.
  const parts = matchUploadedParts(listed, await store.uploads.parts(bucket, uploadId, expected));
  checkSize(exchange, parts);
  const headers = await withJoinedChecksum(uploadHeaders, parts, request.headers);
  const [checksumHeader] = Object.keys(checksumsIn(headers));
  const partChecksums =
    checksumHeader === undefined ? undefined : parts.map((part) => part.headers[checksumHeader] as string);
  const options = { headers, partChecksums, ...(await writeConditions(exchange)) };
  return store.uploads.complete(bucket, uploadId, parts, options);
}

/** Errors: InvalidRequest if the header `x-amz-mp-object-size` differs from the total size of `parts`. */
function checkSize({ request }: Exchange, parts: readonly Part[]): void {
  const expected = request.headers['x-amz-mp-object-size'];
  const size = parts.reduce((sum, part) => sum + part.size, 0);
  if (expected !== undefined && Number(expected) !== size)
    throw new S3Error('InvalidRequest', `the parts have ${size} bytes, which differs from x-amz-mp-object-size`);
}

export async function abortUpload(exchange: Exchange): Promise<void> {
  const { store, response, query, bucket, key, permissions } = exchange;
  permissions.check('write', permissionKey(bucket, key));
  await checkUpload(exchange);
  await store.uploads.abort(bucket, query['uploadId'] ?? '');
  response.writeHead(204).end();
}

export async function listParts(exchange: Exchange): Promise<void> {
  const { store, response, query, bucket, key, permissions } = exchange;
  permissions.check('read', permissionKey(bucket, key));
  await checkUpload(exchange);
  const { uploadId = '' } = query;
  const { page, position } = pageOfParts(await store.uploads.parts(bucket, uploadId), query);
  await sendXml(response, 'ListPartsResult', {
    Bucket: bucket,
    Key: key,
    UploadId: uploadId,
    Initiator: OWNER,
    Owner: OWNER,
    StorageClass: 'STANDARD',
    ...position,
    Part: page.map(({ number, size, etag, modified, headers }) => ({
      PartNumber: number,
      ...copyResult({ etag, modified }),
      Size: size,
      ...checksumElements(headers),
    })),
  });
}

/**
 * Selects the uploads whose key begins with `prefix`. Those that share a common prefix up to the delimiter, such as
 * `a/1` and `a/2`, become one entry with the key `a/` and COMMON_PREFIX_ID.
 */
function withCommonPrefixes(uploads: readonly Upload[], prefix: string, delimiter: string): Upload[] {
  const listed: Upload[] = [];
  for (const upload of uploads) {
    if (!upload.key.startsWith(prefix)) continue;
    const key = listedName(upload.key, prefix, delimiter);
    if (!isCommonPrefix(key, prefix, delimiter)) listed.push(upload);
    else if (key !== listed.at(-1)?.key) listed.push({ key, id: COMMON_PREFIX_ID, created: 0 });
  }
  return listed;
}

export async function listUploads({ store, response, query, bucket, permissions, signal }: Exchange): Promise<void> {
  const { prefix = '', delimiter = '', 'key-marker': keyMarker = '', 'upload-id-marker': idMarker = '' } = query;
  permissions.checkAll('read', permissionKey(bucket, prefix));
  const max = numberIn(query, 'max-uploads', { max: MAX_LISTED });
  const all = withCommonPrefixes(await store.uploads.list(bucket, signal), prefix, delimiter);
  // The markers name the last upload of the previous page. Without an id, all uploads of that key are skipped.
  const followsMarkers = ({ key, id }: Upload): boolean =>
    key > keyMarker || (key === keyMarker && idMarker !== '' && id > idMarker);
  const rest = all.filter(followsMarkers);
  const page = rest.slice(0, max);
  const last = page.length < rest.length ? page.at(-1) : undefined;
  await sendXml(response, 'ListMultipartUploadsResult', {
    Bucket: bucket,
    KeyMarker: keyMarker,
    UploadIdMarker: idMarker,
    ...(last !== undefined && { NextKeyMarker: last.key, NextUploadIdMarker: last.id }),
    Prefix: prefix,
    MaxUploads: max,
    IsTruncated: last !== undefined,
    ...(delimiter !== '' && { Delimiter: delimiter }),
    CommonPrefixes: page.filter(({ id }) => id === COMMON_PREFIX_ID).map(({ key }) => ({ Prefix: key })),
    Upload: page
      .filter(({ id }) => id !== COMMON_PREFIX_ID)
      .map(({ key, id, created }) => ({
        Key: key,
        UploadId: id,
        Initiator: OWNER,
        Owner: OWNER,
        StorageClass: 'STANDARD',
        Initiated: new Date(created).toISOString(),
      })),
  });
}
