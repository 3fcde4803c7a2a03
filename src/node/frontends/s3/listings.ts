/**
 * Lists the objects of a bucket, in the three forms of S3: "ListObjects", "ListObjectsV2" and "ListObjectVersions".
 * Each handler takes an `Exchange` (a parsed request and its response), reads one page with `list`, and sends it as
 * XML. The forms differ mainly in how the client passes the name after which the page begins.
 *
 * Cost: proportional to the size of the page.
 */
import type { ObjectInfo, ObjectPage } from '../../../objects/object-store.js';
import { permissionKey } from '../../access/permission-key.js';
import { type Exchange, numberIn, sendXml } from './exchange.js';
import { S3Error } from './s3-error.js';
import type { Xml } from './xml.js';
import { CLASS_HEADER } from '../../../objects/buckets/storage-headers.js';

const MAX_LISTED = 1000;
/** Every object belongs to the cluster. */
export const OWNER = { ID: 'merganser', DisplayName: 'merganser' };

/**
 * One page. It inherits `objects`, `prefixes` (the "folders" into which a delimiter groups keys) and `next` (the name
 * after which the next page begins; undefined on the last page).
 */
interface Listing extends ObjectPage {
  readonly max: number;
  /** The XML elements that all three forms of the response share. */
  readonly common: Xml;
  /** URL-encodes a name if the request has `encoding-type=url`, which lets XML carry any character of a key. */
  readonly encode: (name: string) => string;
}

/** The first form, `ListObjects`. */
export async function listObjects(exchange: Exchange): Promise<void> {
  const { marker = '' } = exchange.query;
  const { objects, next, common, encode } = await list(exchange, marker);
  await sendXml(exchange.response, 'ListBucketResult', {
    ...common,
    // Override the encoded prefix of `common`, because clients of `ListObjects` do not URL-decode this element.
    Prefix: exchange.query['prefix'] ?? '',
    Marker: encode(marker),
    ...(next !== undefined && { NextMarker: encode(next) }),
    Contents: objects.map((info) => ({ ...describe(info, encode), Owner: OWNER })),
  });
}

/** The second form, `ListObjectsV2`. */
export async function listObjectsV2(exchange: Exchange): Promise<void> {
  const { 'start-after': start = '', 'continuation-token': token, 'fetch-owner': withOwner } = exchange.query;
  const after = token === undefined || token === '' ? start : decodeToken(token);
  const { objects, prefixes, next, common, encode } = await list(exchange, after);
  await sendXml(exchange.response, 'ListBucketResult', {
    ...common,
    ...(start !== '' && { StartAfter: encode(start) }),
    ...(token !== undefined && { ContinuationToken: token }),
    ...(next !== undefined && { NextContinuationToken: Buffer.from(next).toString('base64url') }),
    KeyCount: objects.length + prefixes.length,
    Contents: objects.map((info) => ({ ...describe(info, encode), ...(withOwner === 'true' && { Owner: OWNER }) })),
  });
}

/** A continuation token is the last name of the previous page, in Base64. Errors: InvalidArgument. */
function decodeToken(token: string): string {
  const name = Buffer.from(token, 'base64url').toString();
  if (Buffer.from(name).toString('base64url') === token) return name;
  throw new S3Error('InvalidArgument', 'the continuation token is not that of a previous page');
}

/** `ListObjectVersions`: each object has one version, with the id "null" that S3 gives to unversioned objects. */
export async function listVersions(exchange: Exchange): Promise<void> {
  const { 'key-marker': marker = '' } = exchange.query;
  const { objects, next, common, encode } = await list(exchange, marker);
  await sendXml(exchange.response, 'ListVersionsResult', {
    ...common,
    KeyMarker: encode(marker),
    ...(next !== undefined && { NextKeyMarker: encode(next), NextVersionIdMarker: 'null' }),
    Version: objects.map((info) => ({
      ...describe(info, encode),
      VersionId: 'null',
      IsLatest: true,
      Owner: OWNER,
    })),
  });
}

/** Checks the permission, and reads the page that follows the name `after`. */
async function list({ store, query, bucket, permissions, signal }: Exchange, after: string): Promise<Listing> {
  const { prefix = '', delimiter = '', 'encoding-type': encoding } = query;
  permissions.checkAll('read', permissionKey(bucket, prefix));
  const max = numberIn(query, 'max-keys', { max: MAX_LISTED });
  // Query the store even for `max-keys=0`, so that a missing bucket is reported. Its limit must be at least 1.
  const page = await store.list(bucket, { prefix, delimiter, after, limit: Math.max(1, max) }, signal);
  const { objects, prefixes, next } = max === 0 ? { objects: [], prefixes: [], next: undefined } : page;
  const encode = encoding === 'url' ? encodeKey : (name: string): string => name;
  const common = {
    Name: bucket,
    Prefix: encode(prefix),
    ...(delimiter !== '' && { Delimiter: encode(delimiter) }),
    MaxKeys: max,
    ...(encoding === 'url' && { EncodingType: 'url' }),
    IsTruncated: next !== undefined,
    CommonPrefixes: prefixes.map((name) => ({ Prefix: encode(name) })),
  };
  return { objects, prefixes, ...(next !== undefined && { next }), max, common, encode };
}

function describe({ key, size, etag, modified, headers }: ObjectInfo, encode: Listing['encode']): Xml {
  return {
    Key: encode(key),
    LastModified: new Date(modified).toISOString(),
    ETag: `"${etag}"`,
    Size: size,
    StorageClass: headers[CLASS_HEADER] ?? 'STANDARD',
  };
}

function encodeKey(name: string): string {
  return encodeURIComponent(name).replaceAll('%2F', '/');
}
