/**
 * Verifies presigned URLs of signature version 2, which boto3 and s3cmd create by default: an HMAC-SHA1 over the method,
 * two headers of the body, the expiry, all `x-amz-` headers and the resource.
 */
import { createHmac } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { constantTimeEqual } from '../../access/secret.js';
import { headerValue } from './query.js';
import { S3Error } from './s3-error.js';
import type { Query } from './signature.js';

/** The parameters that belong to the resource. They include all that select an operation on an object. */
const SIGNED_PARAMETER =
  /^(?:acl|attributes|cors|delete|lifecycle|location|object-lock|partNumber|policy|response-.*|tagging|uploadId|uploads|versionId|versioning|versions)$/;

/** The access key of such a URL; undefined for other requests. Errors: AccessDenied. */
export function accessKeyOfV2({ AWSAccessKeyId, Expires = '' }: Query, now: number): string | undefined {
  if (AWSAccessKeyId === undefined || (/^\d+$/.test(Expires) && now <= Number(Expires) * 1000)) return AWSAccessKeyId;
  throw new S3Error('AccessDenied', 'the presigned URL has expired');
}

/** @param hostBucket the bucket in the host name, if there is one */
export function isSignedWithV2(
  secretKey: string,
  request: IncomingMessage,
  query: Query,
  hostBucket: string | undefined,
): boolean {
  // Parameters can take the place of headers (query.ts), so they must be signed like them.
  const amzLines = new Set<string>();
  for (const [name, value] of Object.entries(request.headers))
    if (name.startsWith('x-amz-')) amzLines.add(`${name}\0${String(value)}`);
  for (const [name, value] of Object.entries(query))
    if (/^x-amz-/i.test(name))
      amzLines.add(
        `${headerValue('a parameter', name).toLowerCase().replaceAll(':', '%3A')}\0${headerValue(name, value)}`,
      );
  const parameters = Object.keys(query)
    .filter((name) => SIGNED_PARAMETER.test(name))
    .sort()
    .map((name) => headerValue(name, query[name] === '' ? name : `${name}=${query[name]}`));
  const [path] = (request.url as string).split('?');
  const resource = `${hostBucket === undefined ? '' : `/${hostBucket}`}${path}`;
  const { 'content-md5': md5 = '', 'content-type': type = '' } = request.headers;
  const lines = [
    request.method,
    md5,
    type,
    query['Expires'],
    ...[...amzLines].sort().map((line) => line.replace('\0', ':')),
    parameters.length === 0 ? resource : `${resource}?${parameters.join('&')}`,
  ];
  return constantTimeEqual(
    query['Signature'] ?? '',
    createHmac('sha1', secretKey).update(lines.join('\n'), 'latin1').digest('base64'),
  );
}
