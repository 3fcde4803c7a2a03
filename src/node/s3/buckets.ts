/** The operations on buckets, and their configuration, of which clients read parts before they begin. */
import { permissionKey } from '../http/objects/permission-key.js';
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

/** Returns an operation that answers with a fixed part of the configuration, the same for all buckets. */
export function configuration(root: string, content: Xml): Operation {
  return async (exchange) => {
    await checkBucket(exchange);
    await sendXml(exchange.response, root, content);
  };
}

/**
 * Answers a request to set an access control list. Such lists do not exist here, so it accepts only those that grant
 * nothing to others, and changes nothing. Errors: NotImplemented.
 */
export async function acceptPrivateAcl(exchange: Exchange): Promise<void> {
  const { request, response } = exchange;
  await checkBucket(exchange);
  const acl = request.headers['x-amz-acl'];
  if (acl !== 'private' && acl !== 'bucket-owner-full-control')
    throw new S3Error('NotImplemented', 'access control lists do not exist; use the permissions of access tokens');
  response.writeHead(200, { 'content-length': 0 }).end();
}

/** Returns an operation that answers that a part of the configuration does not exist. */
export function noConfiguration(code: S3Code): Operation {
  return async (exchange) => {
    await checkBucket(exchange);
    throw new S3Error(code, 'buckets have no such configuration');
  };
}

/** Errors: NoSuchBucket; NOT_ALLOWED for a client without permissions for any key. */
async function checkBucket({ store, bucket, permissions }: Exchange): Promise<void> {
  permissions.checkAny(DATA_PERMISSIONS);
  if ((await store.buckets.find(bucket)) === undefined)
    throw new S3Error('NoSuchBucket', `there is no bucket ${bucket}`);
}
