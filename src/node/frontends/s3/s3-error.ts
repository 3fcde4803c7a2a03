/** The errors of the S3 interface. Clients know them by their codes and HTTP status codes. */
import { randomUUID } from 'node:crypto';
import type { ServerResponse } from 'node:http';
import type { MerganserError } from '../../../base/error.js';
import { statusOf } from '../../http/problem.js';
import { toXml } from './xml.js';
import { StoreRefusal } from '../../../objects/backing/failure.js';

/** Code → HTTP status. */
const STATUS = {
  AccessDenied: 403,
  AuthorizationHeaderMalformed: 400,
  AuthorizationQueryParametersError: 400,
  BadDigest: 400,
  BucketAlreadyOwnedByYou: 409,
  BucketNotEmpty: 409,
  EntityTooLarge: 400,
  EntityTooSmall: 400,
  ExpiredToken: 400,
  IncompleteBody: 400,
  InternalError: 500,
  InvalidAccessKeyId: 403,
  InvalidArgument: 400,
  InvalidBucketName: 400,
  InvalidDigest: 400,
  InvalidPart: 400,
  InvalidPartOrder: 400,
  InvalidRange: 416,
  InvalidRequest: 400,
  InvalidURI: 400,
  InvalidStorageClass: 400,
  InvalidTag: 400,
  KeyTooLongError: 400,
  MalformedXML: 400,
  MetadataTooLarge: 400,
  MethodNotAllowed: 405,
  MissingContentLength: 411,
  NoSuchBucket: 404,
  NoSuchBucketPolicy: 404,
  NoSuchCORSConfiguration: 404,
  NoSuchKey: 404,
  NoSuchLifecycleConfiguration: 404,
  NoSuchTagSet: 404,
  NoSuchUpload: 404,
  NotImplemented: 501,
  ObjectLockConfigurationNotFoundError: 404,
  PreconditionFailed: 412,
  RequestTimeTooSkewed: 403,
  ServerSideEncryptionConfigurationNotFoundError: 404,
  ServiceUnavailable: 503,
  SignatureDoesNotMatch: 403,
  XAmzContentSHA256Mismatch: 400,
} as const;

export type S3Code = keyof typeof STATUS;

export class S3Error extends Error {
  override readonly name = 'S3Error';
  readonly code: S3Code;

  constructor(code: S3Code, message: string) {
    super(message);
    this.code = code;
  }

  get status(): number {
    return STATUS[this.code];
  }
}

/** Maps Merganser's error codes to S3 codes. `generalCodeFor` handles the codes that are not listed. */
const CODES: Readonly<Partial<Record<MerganserError['code'], S3Code>>> = {
  BAD_RANGE: 'InvalidRange',
  BUCKET_NOT_EMPTY: 'BucketNotEmpty',
  DISCONNECTED: 'IncompleteBody',
  KEY_TOO_LONG: 'KeyTooLongError',
  MESSAGE_TOO_LARGE: 'EntityTooLarge',
  NOT_ALLOWED: 'AccessDenied',
  NOT_AUTHENTICATED: 'AccessDenied',
  VERSION_CHANGED: 'PreconditionFailed',
};

/** The code may also be one of the backing store. */
type S3Failure = Pick<S3Error, 'message' | 'status'> & { readonly code: string };

/** Converts an error of the node. @param missing the code for NOT_FOUND, which depends on the request */
export function fromNodeError(error: MerganserError, missing: S3Code = 'NoSuchBucket'): S3Failure {
  const { code, message } = error;
  if (error instanceof StoreRefusal)
    return { code: error.storeCode, status: error.status, message: `${code}: ${message}` };
  if (code === 'NOT_FOUND') return new S3Error(missing, message);
  return new S3Error(CODES[code] ?? generalCodeFor(statusOf(code)), `${code}: ${message}`);
}

function generalCodeFor(httpStatus: number): S3Code {
  if (httpStatus >= 503) return 'ServiceUnavailable';
  return httpStatus >= 500 ? 'InternalError' : 'InvalidArgument';
}

/** Answers with an error. It has a random request id, because clients show one. */
export function sendS3Error(response: ServerResponse, { code, message, status }: S3Failure): void {
  const [resource = ''] = (response.req.url ?? '').split('?');
  const id = randomUUID();
  response.setHeader('x-amz-request-id', id);
  const text = toXml('Error', { Code: code, Message: message, Resource: resource, RequestId: id });
  if (status === 503) response.setHeader('retry-after', 1);
  response.writeHead(status, { 'content-type': 'application/xml', 'content-length': Buffer.byteLength(text) });
  response.end(text);
}
