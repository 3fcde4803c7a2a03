/**
 * The S3 operations on buckets. Buckets cannot be configured, but clients read settings before they begin their work,
 * so those requests get fixed answers.
 *
 * An `Exchange` is one HTTP request with its response. Permissions apply to key prefixes, and
 * `permissionKey(bucket, '')` is the prefix that covers all objects of a bucket.
 */
import { permissionKey } from '../../access/permission-key.js';
import { type Exchange, numberIn, type Operation, readXml, sendXml } from './exchange.js';
import { OWNER } from './listings.js';
import { type S3Code, S3Error } from './s3-error.js';
import type { Xml } from './xml.js';

/**
 * The names that S3 allows, which can be part of a host name: 3 to 63 lower-case letters, digits, dots and dashes, with
 * a letter or digit at both ends. A dot may not be next to a dot or dash, and the name may not look like an IP address.
 */
const BUCKET_NAME = /^(?!.*(?:\.\.|\.-|-\.))(?!\d+\.\d+\.\d+\.\d+$)[a-z\d][a-z\d.-]{1,61}[a-z\d]$/;
const MAX_LISTED = 10_000;
const DATA_PERMISSIONS = ['read', 'write', 'delete'] as const;

export async function listBuckets({ store, response, query, permissions }: Exchange): Promise<void> {
  const { prefix = '', 'continuation-token': after = '' } = query;
  const max = numberIn(query, 'max-buckets', { max: MAX_LISTED });
  const buckets = (await store.buckets.list()).filter(
    ({ name }) => name.startsWith(prefix) && name > after && permissions.allows('read', permissionKey(name, '')),
  );
  const page = buckets.slice(0, max);
  const names = page.map(({ name, created }) => ({ Name: name, CreationDate: new Date(created).toISOString() }));
  await sendXml(response, 'ListAllMyBucketsResult', {
    Owner: OWNER,
    Buckets: { Bucket: names },
    ...(page.length < buckets.length && { ContinuationToken: page.at(-1)?.name }),
    ...(prefix !== '' && { Prefix: prefix }),
  });
}

export async function createBucket(exchange: Exchange): Promise<void> {
  const { store, request, response, bucket, permissions, size = 0 } = exchange;
  permissions.checkAll('write', permissionKey(bucket, ''));
  if (!BUCKET_NAME.test(bucket))
    throw new S3Error('InvalidBucketName', 'a bucket has 3 to 63 lower-case letters, digits, dots and dashes');
  if (String(request.headers['x-amz-bucket-object-lock-enabled']).toLowerCase() === 'true')
    throw new S3Error('NotImplemented', 'objects cannot be locked');
  const { LocationConstraint } = size === 0 ? {} : await readXml(exchange, 'CreateBucketConfiguration');
  // As at Amazon: creating an existing bucket is an error only if the request names a region.
  if (LocationConstraint !== undefined && (await store.buckets.find(bucket)) !== undefined)
    throw new S3Error('BucketAlreadyOwnedByYou', `the bucket ${bucket} exists`);
  await store.buckets.create(bucket);
  response.writeHead(200, { location: `/${bucket}`, 'content-length': 0 }).end();
}

export async function deleteBucket({ store, response, bucket, permissions }: Exchange): Promise<void> {
  permissions.checkAll('delete', permissionKey(bucket, ''));
  await store.buckets.delete(bucket);
  response.writeHead(204).end();
}

export async function headBucket(exchange: Exchange): Promise<void> {
  await checkBucket(exchange);
  exchange.response.writeHead(200, { 'x-amz-bucket-region': 'us-east-1' }).end();
}

/** Builds an operation that returns the same setting for every bucket: `content` in the XML element `root`. */
export function configuration(root: string, content: Xml): Operation {
  return async (exchange) => {
    await checkBucket(exchange);
    await sendXml(exchange.response, root, content);
  };
}

/**
 * Handles a request to set an ACL. ACLs are not supported, so this accepts only the two canned ACLs that grant nothing
 * to other users, and changes nothing. Errors: NotImplemented.
 */
export async function acceptPrivateAcl(exchange: Exchange): Promise<void> {
  const { request, response } = exchange;
  await checkBucket(exchange);
  const acl = request.headers['x-amz-acl'];
  if (acl !== 'private' && acl !== 'bucket-owner-full-control')
    throw new S3Error('NotImplemented', 'access control lists do not exist; use the permissions of access tokens');
  response.writeHead(200, { 'content-length': 0 }).end();
}

/** Builds an operation for a setting that buckets never have. It fails with the S3 error `code`. */
export function noConfiguration(code: S3Code): Operation {
  return async (exchange) => {
    await checkBucket(exchange);
    throw new S3Error(code, 'buckets have no such configuration');
  };
}

/** Checks that the client has a permission for some key (NOT_ALLOWED), and that the bucket exists (NoSuchBucket). */
async function checkBucket({ store, bucket, permissions }: Exchange): Promise<void> {
  permissions.checkAny(DATA_PERMISSIONS);
  if ((await store.buckets.find(bucket)) === undefined)
    throw new S3Error('NoSuchBucket', `there is no bucket ${bucket}`);
}
