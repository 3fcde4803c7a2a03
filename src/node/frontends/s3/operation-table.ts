/**
 * Finds the handler of an S3 request.
 *
 * A request that asks for something that this interface lacks, such as encryption with a key of the client, is refused.
 * Ignoring it would break a promise to the client.
 */
import type { IncomingMessage } from 'node:http';
import {
  configuration,
  createBucket,
  deleteBucket,
  headBucket,
  listBuckets,
  noConfiguration,
  acceptPrivateAcl,
} from './buckets.js';
import { copyObject } from './copy-object.js';
import { deleteObject, deleteObjects } from './delete-objects.js';
import type { Exchange, Operation } from './exchange.js';
import { listObjects, listObjectsV2, listVersions, OWNER } from './listings.js';
import { getAttributes, getObject, putObject } from './objects.js';
import { S3Error } from './s3-error.js';
import type { Query } from './signature.js';
import { abortUpload, completeUpload, copyPart, createUpload, listParts, listUploads, uploadPart } from './uploads.js';
import { deleteTags, getTags, putTags } from './tags.js';

/** The access control list of every bucket and object: full control for the owner, and nothing for others. */
const PRIVATE_ACL = {
  Owner: OWNER,
  AccessControlList: {
    Grant: {
      Grantee: { ...OWNER, '@xmlns:xsi': 'http://www.w3.org/2001/XMLSchema-instance', '@xsi:type': 'CanonicalUser' },
      Permission: 'FULL_CONTROL',
    },
  },
};

/**
 * The supported operations. `operationFor` builds the lookup key from the HTTP method, the subject (`all` buckets,
 * one `bucket` or one `object`), the query parameter that selects the operation, and `copy` if the request has a copy
 * source. For example, `GET /photos?uploads` is 'GET bucket uploads'.
 */
export const OPERATIONS: Readonly<Record<string, Operation>> = {
  'GET all': listBuckets,
  'GET bucket': listObjects,
  'GET bucket list-type': listObjectsV2,
  'GET bucket versions': listVersions,
  'GET bucket uploads': listUploads,
  'GET bucket location': configuration('LocationConstraint', {}),
  'GET bucket versioning': configuration('VersioningConfiguration', {}),
  'GET bucket acl': configuration('AccessControlPolicy', PRIVATE_ACL),
  'GET bucket cors': noConfiguration('NoSuchCORSConfiguration'),
  'GET bucket encryption': noConfiguration('ServerSideEncryptionConfigurationNotFoundError'),
  'GET bucket lifecycle': noConfiguration('NoSuchLifecycleConfiguration'),
  'GET bucket object-lock': noConfiguration('ObjectLockConfigurationNotFoundError'),
  'GET bucket policy': noConfiguration('NoSuchBucketPolicy'),
  'GET bucket tagging': noConfiguration('NoSuchTagSet'),
  'HEAD bucket': headBucket,
  'PUT bucket acl': acceptPrivateAcl,
  'PUT bucket': createBucket,
  'DELETE bucket': deleteBucket,
  'POST bucket delete': deleteObjects,
  'GET object': getObject,
  'HEAD object': getObject,
  'GET object attributes': getAttributes,
  'GET object acl': configuration('AccessControlPolicy', PRIVATE_ACL),
  'PUT object acl': acceptPrivateAcl,
  'GET object tagging': getTags,
  'PUT object tagging': putTags,
  'DELETE object tagging': deleteTags,
  'GET object uploadId': listParts,
  'PUT object': putObject,
  'PUT object copy': copyObject,
  'PUT object uploadId': uploadPart,
  'PUT object uploadId copy': copyPart,
  'POST object uploads': createUpload,
  'POST object uploadId': completeUpload,
  'DELETE object': deleteObject,
  'DELETE object uploadId': abortUpload,
};

/** Query parameters that select an S3 operation. Unsupported operations are listed too, so that they are refused. */
const SELECTORS: ReadonlySet<string> = new Set(
  `abac accelerate acl analytics annotation attributes cors defaultStorageClass delete encryption intelligent-tiering
  inventory legal-hold lifecycle list-type location logging metadataConfiguration metadataTable metrics notification
  object-lock ownershipControls policy policyStatus publicAccessBlock replication requestPayment restore retention
  select session tagging torrent
  uploadId uploads versioning versions website`.split(/\s+/),
);
/** Headers that request an unsupported S3 feature. */
const UNSUPPORTED =
  /^x-amz-(?:if-match|(?:copy-source-)?server-side-encryption-customer|object-lock|website-redirect|write-offset)/i;
/** Exceptions to `UNSUPPORTED`: the conditions that `deleteObject` implements. */
const DELETE_CONDITION = /^x-amz-if-match-(?:size|last-modified-time)$/;
/**
 * Unsupported headers that restrict a write or change its meaning. If they were ignored, the request would replace or
 * delete the object against the client's intent.
 */
const UNSUPPORTED_IN_WRITES = ['content-range', 'if-unmodified-since', 'x-amz-rename-source'];
const MAX_KEY_BYTES = 1024;

/**
 * Returns the query parameter that selects the operation, if any. AWS keeps adding operations, which it selects by
 * parameters without a value. In a write, any such parameter therefore counts as a selector, and an unknown one makes
 * the request fail. Otherwise `DELETE /photos/a?newFeature` would delete the object.
 */
function selectorIn(query: Query, method: string | undefined): string | undefined {
  const names = Object.keys(query).filter((name) => !/^(?:x-|(?:AWSAccessKeyId|Expires|Signature)$)/i.test(name));
  if (isRead(method)) return names.find((name) => SELECTORS.has(name));
  // Return stray parameters too, so that the request is refused. A DELETE with the misspelt `?uploadid=7` must not
  // delete the object, and a PUT with `partNumber` but no `uploadId` must not replace it. Other parameters of a PUT are
  // allowed, because they can be headers that a presigned URL repeats.
  const isStray = (name: string): boolean =>
    method === 'DELETE' ? name !== 'versionId' : /^(?:partNumber|uploadId)$/i.test(name);
  return names.find((name) => SELECTORS.has(name) || query[name] === '') ?? names.find(isStray);
}

function isRead(method: string | undefined): boolean {
  return method === 'GET' || method === 'HEAD';
}

/** Looks up the handler of a request, and refuses unsupported features. Errors: KeyTooLongError, NotImplemented. */
export function operationFor(
  request: IncomingMessage,
  query: Query,
  { bucket, key }: Pick<Exchange, 'bucket' | 'key'>,
): { readonly operation: Operation; readonly name: string } {
  const { method, headers } = request;
  const subject = bucket === '' ? 'all' : key === '' ? 'bucket' : 'object';
  const selector = selectorIn(query, method);
  const isCopy = method === 'PUT' && headers['x-amz-copy-source'] !== undefined;
  const name = [method, subject, selector, isCopy && 'copy'].filter(Boolean).join(' ');
  refuseUnsupportedHeaders(request, query, name);
  // In S3, 'null' is the version ID of an object in a bucket without versioning.
  if (!['null', undefined].includes(query['versionId']))
    throw new S3Error('NotImplemented', 'objects have no versions');
  if (Buffer.byteLength(key) > MAX_KEY_BYTES)
    throw new S3Error('KeyTooLongError', `a key has at most ${MAX_KEY_BYTES} bytes`);
  const operation = OPERATIONS[name];
  if (operation === undefined) throw new S3Error('NotImplemented', `the operation "${name}" is not supported`);
  return { operation, name };
}

/** Errors: NotImplemented. @param name the key of the operation in OPERATIONS */
function refuseUnsupportedHeaders({ method, headers }: IncomingMessage, query: Query, name: string): void {
  const isSupportedCondition = (header: string): boolean =>
    name === 'DELETE object' && DELETE_CONDITION.test(header) && header in headers;
  // A presigned URL has its headers in the query, so both are searched.
  const unsupported = [...Object.keys(headers), ...Object.keys(query)].find(
    (header) =>
      (UNSUPPORTED.test(header) && !isSupportedCondition(header)) ||
      (!isRead(method) && UNSUPPORTED_IN_WRITES.includes(header.toLowerCase())),
  );
  if (unsupported !== undefined) throw new S3Error('NotImplemented', `the header ${unsupported} is not supported`);
}
