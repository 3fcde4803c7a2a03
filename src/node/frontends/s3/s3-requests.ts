/**
 * Answers the requests of S3 clients. docs/build/objects.md describes the interface.
 *
 * The access key of a client is the name of an access token, and its secret key is derived from the token
 * (access/tokens.ts). The permissions of the token apply to the names `objects/BUCKET/KEY`.
 *
 * `#execute` takes a request through these stages: parse the bucket and key, verify the signature (`#authenticate`),
 * look up the handler (`operationFor`), and run it. `#fail` turns any error into an S3 error response.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { MerganserError } from '../../../base/error.js';
import type { Objects } from '../../../objects/objects.js';
import { WorkQueue } from '../../../system/work-queue.js';
import type { Signer } from '../../access/access-control.js';
import { connectionSignal } from '../../http/objects/connection-signal.js';
import { allowPage } from '../../http/origins.js';
import { closeWhenIdle } from '../../http/refuse-connection.js';
import { md5Check } from './checksums.js';
import { OWNER } from './listings.js';
import { operationFor } from './operation-table.js';
import { decodeUri, headersIn, queryIn } from './query.js';
import { readBody, sizeOf } from './request-body.js';
import { fromNodeError, S3Error, sendS3Error } from './s3-error.js';
import { checkSignedHeaders, isPresigned, isSignedWith, type Query, type Signature, signatureOf } from './signature.js';
import { completeUpload } from './uploads.js';
import type { Service } from '../../service/service.js';
import { SENDER_HEADER } from '../../../objects/backing/failure.js';
import { isSigned } from './is-signed.js';
import { operationCode } from '../../service/operation-codes.js';
import { recordTransfer } from '../../http/record-transfer.js';
import { accessKeyOfV2, isSignedWithV2 } from './signature-v2.js';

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

const OWN_STORE =
  'this cluster cannot be its own backing store: correct endpoint= in --objects, or start the node without AWS_ENDPOINT_URL';

export class S3Requests {
  readonly #store: Objects;
  /** Provides access control, error reporting, and the reason why the node cannot serve clients, if there is one. */
  readonly #service: Service;
  /** Limits the memory of the server-side copies in flight. */
  readonly #copying: WorkQueue;

  /** @param transferBytes the memory budget for uploads and downloads. A copy is both, so the copy queue gets half */
  constructor(store: Objects, service: Service, transferBytes: number) {
    this.#copying = new WorkQueue(transferBytes / 2, COPY_LEASE_MS);
    this.#store = store;
    this.#service = service;
  }

  /** The entry point for each S3 request. Handles CORS, then executes the request and sends its result or error. */
  answer(request: IncomingMessage, response: ServerResponse, { bucket, refusal }: S3RequestContext): void {
    const { origin, 'access-control-request-headers': requested } = request.headers;
    if (refusal !== undefined) return sendS3Error(response, new S3Error('AccessDenied', refusal.message));
    const sender = request.headers[SENDER_HEADER];
    if (typeof sender === 'string' && this.#store.isOwnRequest(sender))
      return sendS3Error(response, new S3Error('AccessDenied', OWN_STORE));
    if (request.method === 'OPTIONS' && origin === undefined)
      return sendS3Error(response, new S3Error('InvalidRequest', 'OPTIONS is for web pages, which send an origin'));
    if (origin !== undefined) {
      allowPage(response, origin, requested);
      response.setHeader('access-control-expose-headers', '*');
      if (request.method === 'OPTIONS') {
        response.writeHead(204).end();
        return;
      }
    }
    void this.#execute(request, response, bucket).catch((error: unknown) => this.#fail(response, error));
  }

  async #execute(request: IncomingMessage, response: ServerResponse, hostBucket: string | undefined): Promise<void> {
    const [path, search] = splitAt(request.url as string, '?');
    const query = queryIn(search);
    // The bucket is either the first segment of the path (path style), or part of the host name (virtual-hosted style).
    const [bucket, key] = hostBucket === undefined ? splitAt(path.slice(1), '/') : [hostBucket, path.slice(1)];
    const target = { bucket: decodeUri(bucket), key: decodeUri(key) };
    const { access, refusal: unavailableError } = this.#service;
    // Check that the node can serve clients before verifying the signature, because a joining node may lack the tokens.
    if (unavailableError !== undefined) {
      // Unless the node is open to clients without credentials, do not let this unverified client keep its connection.
      if (!access.isOpen) closeWhenIdle(response);
      throw unavailableError;
    }
    const { permissions, secretKey, signature } = this.#authenticate(request, query, hostBucket);
    // A presigned URL carries headers as query parameters. From here on, treat them like real headers.
    Object.assign(request.headers, headersIn(query));
    checkOwner(request);
    const { operation, name } = operationFor(request, query, target);
    recordTransfer(this.#service.recorder, operationCode('s3', name), `${target.bucket}/${target.key}`, response);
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
  #authenticate(
    request: IncomingMessage,
    query: Query,
    hostBucket: string | undefined,
  ): Signer & { readonly signature: Signature | undefined } {
    const { access } = this.#service;
    let signature: Signature | undefined;
    try {
      const keyOfV2 = access.isOpen && query['Expires'] === undefined ? undefined : accessKeyOfV2(query, Date.now());
      const matchesV2 = (secretKey: string): boolean => isSignedWithV2(secretKey, request, query, hostBucket);
      if (keyOfV2 !== undefined) return { ...access.identifySigner(request, keyOfV2, matchesV2, true), signature };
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
      throw new RefusedCredentials(
        (signature ?? query['AWSAccessKeyId']) === undefined ? 'AccessDenied' : 'SignatureDoesNotMatch',
        error.message,
      );
    }
  }

  /** Answers with an error; closes the connection if a part of an answer was sent. */
  #fail(response: ServerResponse, error: unknown): void {
    if (response.headersSent) this.#service.internalErrors.reportBrokenAnswer(error);
    if (response.headersSent || response.destroyed) {
      response.destroy();
      return;
    }
    const notFoundCode = response.req.url?.includes('uploadId=') === true ? 'NoSuchUpload' : 'NoSuchBucket';
    const answer =
      error instanceof S3Error ? error : fromNodeError(this.#service.internalErrors.report(error), notFoundCode);
    const { login, timers } = this.#service;
    const { socket } = response.req;
    // Close the connection if the client still waits for `100 Continue`. It will never send its body, so its next
    // request would be mistaken for that body.
    if (response.req.headers.expect !== undefined && !response.req.readableDidRead) response.shouldKeepAlive = false;
    // The answer to wrong credentials is delayed, because the client may be guessing them.
    let delayMs = 0;
    if (
      answer instanceof RefusedCredentials ||
      (answer instanceof S3Error && answer.code === 'SignatureDoesNotMatch')
    ) {
      closeWhenIdle(response);
      const offered = isSigned(response.req) ? 'token' : 'nothing';
      delayMs = login.refuse(answer, { from: socket.remoteAddress, offered }).delayMs;
    }
    timers.after(delayMs, () => sendS3Error(response, answer));
  }
}

/** Errors: AccessDenied if the client expects that a bucket has another owner. */
function checkOwner({ headers }: IncomingMessage): void {
  for (const name of ['x-amz-expected-bucket-owner', 'x-amz-source-expected-bucket-owner'])
    if ((headers[name] ?? OWNER.ID) !== OWNER.ID)
      throw new S3Error('AccessDenied', `all buckets have the owner ${OWNER.ID}; name it in ${name}, or omit that`);
}

/** Divides a text at the first separator. */
function splitAt(text: string, separator: string): [string, string] {
  const at = text.indexOf(separator);
  return at === -1 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)];
}
