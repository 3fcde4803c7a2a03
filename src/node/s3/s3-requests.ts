/**
 * Answers the requests of S3 clients. docs/objects.md describes the interface.
 *
 * The access key of a client is the name of an access token, and its secret key is derived from the token
 * (access/tokens.ts). The permissions of the token apply to the names `objects/BUCKET/KEY`.
 *
 * `#execute` takes a request through these stages: parse the bucket and key, verify the signature (`#authenticate`),
 * look up the handler (`operationFor`), and run it. `#fail` turns any error into an S3 error response.
 *
 * A request that asks for something that this interface lacks, such as encryption with a key of the client, is refused.
 * Ignoring it would break a promise to the client.
 */
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';
import { MerganserError } from '../../base/error.js';
import type { ObjectStore } from '../../objects/object-store.js';
import { WorkQueue } from '../../objects/work-queue.js';
import type { Signer } from '../access/access-control.js';
import type { Gateway } from '../clients/gateway.js';
import { connectionSignal } from '../http/objects/connection-signal.js';
import { bodyOf } from '../http/objects/object-body.js';
import { allowPage } from '../http/origins.js';
import { closeWhenIdle } from '../http/server.js';
import {
  configuration,
  createBucket,
  deleteBucket,
  headBucket,
  listBuckets,
  noConfiguration,
  acceptPrivateAcl,
} from './buckets.js';
import { md5Check, withChecksums } from './checksums.js';
import { ChunkSignatures, readChunks } from './chunked-body.js';
import type { Exchange, Operation } from './exchange.js';
import { listObjects, listObjectsV2, listVersions, OWNER } from './listings.js';
import { copyObject, deleteObject, deleteObjects, getAttributes, getObject, putObject } from './objects.js';
import { decodeUri, headersIn, queryIn } from './query.js';
import { fromNodeError, S3Error, sendS3Error } from './s3-error.js';
import { checkSignedHeaders, isPresigned, isSignedWith, type Query, type Signature, signatureOf } from './signature.js';
import { abortUpload, completeUpload, copyPart, createUpload, listParts, listUploads, uploadPart } from './uploads.js';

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
const OPERATIONS: Readonly<Record<string, Operation>> = {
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
  /^x-amz-(?:if-match|(?:copy-source-)?server-side-encryption|object-lock|tagging$|website-redirect|write-offset)/i;
/** Exceptions to `UNSUPPORTED`: the conditions that `deleteObject` implements. */
const DELETE_CONDITION = /^x-amz-if-match-(?:size|last-modified-time)$/;
/**
 * Unsupported headers that restrict a write or change its meaning. If they were ignored, the request would replace or
 * delete the object against the client's intent.
 */
const UNSUPPORTED_IN_WRITES = ['content-range', 'if-unmodified-since', 'x-amz-rename-source'];
const MAX_KEY_BYTES = 1024;

/** Facts that the HTTP listener derives from the host name and the origin of a request. */
export interface S3RequestContext {
  /** The bucket in the host name, if there is one. */
  readonly bucket: string | undefined;
  /** The error if the web page that sends the request may not connect. */
  readonly refusal: MerganserError | undefined;
}

/** The signature of a request is missing, incomplete, too old or wrong. */
class RefusedCredentials extends S3Error {}

/**
 * How long a server-side copy (CopyObject) counts against `#copying`. The node measures the memory of all transfers
 * only periodically, so the queue has to limit the copies that are too new to have been measured.
 */
const COPY_LEASE_MS = 2000;

export class S3Requests {
  readonly #store: ObjectStore;
  /** Provides access control, error reporting, and the reason why the node cannot serve clients, if there is one. */
  readonly #gateway: Gateway;
  /** Limits the memory of the server-side copies in flight. */
  readonly #copying: WorkQueue;

  /** @param transferBytes the memory budget for uploads and downloads. A copy is both, so the copy queue gets half */
  constructor(store: ObjectStore, gateway: Gateway, transferBytes: number) {
    this.#copying = new WorkQueue(transferBytes / 2, COPY_LEASE_MS);
    this.#store = store;
    this.#gateway = gateway;
  }

  /** The entry point for each S3 request. Handles CORS, then executes the request and sends its result or error. */
  answer(request: IncomingMessage, response: ServerResponse, { bucket, refusal }: S3RequestContext): void {
    const { origin, 'access-control-request-headers': requested } = request.headers;
    if (refusal !== undefined) return sendS3Error(response, new S3Error('AccessDenied', refusal.message));
    if (request.method === 'OPTIONS' && origin === undefined)
      return sendS3Error(response, new S3Error('InvalidRequest', 'OPTIONS is for web pages, which send an origin'));
    if (origin !== undefined) {
      allowPage(response, origin, requested);
      response.setHeader('access-control-expose-headers', '*');
      if (request.method === 'OPTIONS') return void response.writeHead(204).end();
    }
    void this.#execute(request, response, bucket).catch((error: unknown) => this.#fail(response, error));
  }

  async #execute(request: IncomingMessage, response: ServerResponse, hostBucket: string | undefined): Promise<void> {
    const [path, search] = splitAt(request.url as string, '?');
    const query = queryIn(search);
    // The bucket is either the first segment of the path (path style), or part of the host name (virtual-hosted style).
    const [bucket, key] = hostBucket === undefined ? splitAt(path.slice(1), '/') : [hostBucket, path.slice(1)];
    const target = { bucket: decodeUri(bucket), key: decodeUri(key) };
    const { access, refusal: unavailableError } = this.#gateway;
    // Check that the node can serve clients before verifying the signature, because a joining node may lack the tokens.
    if (unavailableError !== undefined) {
      // Unless the node is open to clients without credentials, do not let this unverified client keep its connection.
      if (!access.isOpen) closeWhenIdle(response);
      throw unavailableError;
    }
    const { permissions, secretKey, signature } = this.#authenticate(request, query);
    // A presigned URL carries headers as query parameters. From here on, treat them like real headers.
    Object.assign(request.headers, headersIn(query));
    checkOwner(request);
    const operation = operationFor(request, query, target);
    // Closes the connection if the token is revoked or expires before the answer.
    const stopWatchingToken = access.followRequest(request, 'HTTP request', () => request.socket.destroy());
    response.once('close', stopWatchingToken);
    // Do not verify the XML body of `completeUpload` against the checksum headers: they describe the whole object.
    const checksumHeaders = operation === completeUpload ? {} : request.headers;
    let signal: AbortSignal | undefined;
    await operation({
      store: this.#store,
      copying: this.#copying,
      request,
      response,
      query,
      ...target,
      permissions,
      // Created on demand, because the reads of small objects need no signal.
      get signal() {
        return (signal ??= connectionSignal(response));
      },
      size: sizeOf(request),
      md5Check: () => md5Check(checksumHeaders),
      body: (storedHeaders) => {
        // A client that sent `Expect: 100-continue` holds back its body until now.
        if (request.headers.expect !== undefined) response.writeContinue();
        return readBody(request, checksumHeaders, signature, secretKey, storedHeaders);
      },
    });
  }

  /** Verifies the signature of a request, and returns the permissions of its token. Errors: `RefusedCredentials`. */
  #authenticate(request: IncomingMessage, query: Query): Signer & { readonly signature: Signature | undefined } {
    const { access } = this.#gateway;
    let signature: Signature | undefined;
    try {
      signature = signatureOf(request, query, Date.now());
      // Check the headers before looking up the token, so that the error does not reveal which token names exist.
      if (signature !== undefined && !access.isOpen) checkSignedHeaders(request, signature);
      const matchesSignature = (secretKey: string): boolean =>
        isSignedWith(secretKey, request, query, signature as Signature);
      const signer = access.identifySigner(request, signature?.accessKey, matchesSignature, isPresigned(query));
      return { ...signer, signature };
    } catch (error) {
      if (error instanceof S3Error) throw new RefusedCredentials(error.code, error.message);
      if (!(error instanceof MerganserError)) throw error;
      throw new RefusedCredentials(signature === undefined ? 'AccessDenied' : 'SignatureDoesNotMatch', error.message);
    }
  }

  /** Answers with an error; closes the connection if a part of an answer was sent. */
  #fail(response: ServerResponse, error: unknown): void {
    if (response.headersSent) this.#gateway.internalErrors.reportBrokenAnswer(error);
    if (response.headersSent || response.destroyed) return void response.destroy();
    const notFoundCode = response.req.url?.includes('uploadId=') === true ? 'NoSuchUpload' : 'NoSuchBucket';
    const answer =
      error instanceof S3Error ? error : fromNodeError(this.#gateway.internalErrors.report(error), notFoundCode);
    const { access } = this.#gateway;
    const { socket } = response.req;
    // Close the connection if the client still waits for `100 Continue`. It will never send its body, so its next
    // request would be mistaken for that body.
    if (response.req.headers.expect !== undefined && !response.req.readableDidRead) response.shouldKeepAlive = false;
    // The answer to wrong credentials is delayed, because the client may be guessing them.
    let delayMs = 0;
    if (answer instanceof RefusedCredentials || answer.code === 'SignatureDoesNotMatch') {
      closeWhenIdle(response);
      delayMs = access.failures.noteFailure(socket.remoteAddress ?? '', 'NOT_AUTHENTICATED');
    }
    access.timers.after(delayMs, () => sendS3Error(response, answer));
  }
}

/** Errors: AccessDenied if the client expects that a bucket has another owner. */
function checkOwner({ headers }: IncomingMessage): void {
  for (const name of ['x-amz-expected-bucket-owner', 'x-amz-source-expected-bucket-owner'])
    if ((headers[name] ?? OWNER.ID) !== OWNER.ID)
      throw new S3Error('AccessDenied', `all buckets have the owner ${OWNER.ID}; name it in ${name}, or omit that`);
}

/**
 * Returns the query parameter that selects the operation, if any. AWS keeps adding operations, which it selects by
 * parameters without a value. In a write, any such parameter therefore counts as a selector, and an unknown one makes
 * the request fail. Otherwise `DELETE /photos/a?newFeature` would delete the object.
 */
function selectorIn(query: Query, method: string | undefined): string | undefined {
  const names = Object.keys(query).filter((name) => !/^x-/i.test(name));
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
function operationFor(
  { method, headers }: IncomingMessage,
  query: Query,
  { bucket, key }: Pick<Exchange, 'bucket' | 'key'>,
): Operation {
  const subject = bucket === '' ? 'all' : key === '' ? 'bucket' : 'object';
  const selector = selectorIn(query, method);
  const isCopy = method === 'PUT' && headers['x-amz-copy-source'] !== undefined;
  const name = [method, subject, selector, isCopy && 'copy'].filter(Boolean).join(' ');
  const isSupportedCondition = (header: string): boolean =>
    name === 'DELETE object' && DELETE_CONDITION.test(header) && header in headers;
  // A presigned URL has its headers in the query, so both are searched.
  const unsupported = [...Object.keys(headers), ...Object.keys(query)].find(
    (header) =>
      (UNSUPPORTED.test(header) && !isSupportedCondition(header)) ||
      (!isRead(method) && UNSUPPORTED_IN_WRITES.includes(header.toLowerCase())),
  );
  if (unsupported !== undefined) throw new S3Error('NotImplemented', `the header ${unsupported} is not supported`);
  // In S3, 'null' is the version ID of an object in a bucket without versioning.
  if (!['null', undefined].includes(query['versionId']))
    throw new S3Error('NotImplemented', 'objects have no versions');
  if (Buffer.byteLength(key) > MAX_KEY_BYTES)
    throw new S3Error('KeyTooLongError', `a key has at most ${MAX_KEY_BYTES} bytes`);
  const operation = OPERATIONS[name];
  if (operation === undefined) throw new S3Error('NotImplemented', `the operation "${name}" is not supported`);
  return operation;
}

/**
 * Returns the decoded body. Reading it throws if the encoding, a chunk signature or a checksum is wrong.
 * @param storedHeaders the headers to store with the object; they receive the checksum once it is verified
 */
function readBody(
  request: IncomingMessage,
  checksumHeaders: IncomingHttpHeaders,
  signature: Signature | undefined,
  secretKey: string | undefined,
  storedHeaders: Record<string, string>,
): AsyncIterable<Uint8Array> {
  // Prefer the hash in the signature, because a presigned URL can carry it in the query instead of the header.
  const bodyHash = signature?.bodyHash ?? String(request.headers['x-amz-content-sha256']);
  const headers = { ...checksumHeaders, 'x-amz-content-sha256': bodyHash };
  // The headers that follow a chunked body. `readChunks` fills the map, and `withChecksums` reads it at the end.
  const trailers = new Map<string, string>();
  const hasSignedChunks = bodyHash.startsWith('STREAMING-AWS4') && signature !== undefined && secretKey !== undefined;
  const signatures = hasSignedChunks ? new ChunkSignatures(secretKey, signature) : undefined;
  const received = bodyOf(request);
  const decoded = isChunked(request) ? readChunks(received, signatures, trailers) : received;
  return withChecksums(decoded, headers, trailers, storedHeaders);
}

/** Whether the body has the "aws-chunked" encoding, which is separate from the chunked transfer encoding of HTTP. */
function isChunked({ headers }: IncomingMessage): boolean {
  return String(headers['x-amz-content-sha256']).startsWith('STREAMING-');
}

/** The length of the decoded body. Errors: MissingContentLength. */
function sizeOf(request: IncomingMessage): number | undefined {
  const { headers } = request;
  const text = isChunked(request) ? headers['x-amz-decoded-content-length'] : headers['content-length'];
  if (text !== undefined && /^\d+$/.test(String(text))) return Number(text);
  if (isChunked(request)) throw new S3Error('MissingContentLength', 'x-amz-decoded-content-length is missing');
  return undefined;
}

/** Divides a text at the first separator. */
function splitAt(text: string, separator: string): [string, string] {
  const at = text.indexOf(separator);
  return at === -1 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)];
}
