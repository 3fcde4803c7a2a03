/**
 * Answers the requests with which nodes exchange slices: pieces of objects of up to 4 MB. A slice travels "sealed" with
 * its checksum, and encrypted if the cluster has a secret. node/http/slice-exchange.ts sends the requests.
 *
 * While the secret is being rotated, a node has two secrets. Answers are encrypted with one that the sender has too
 * (`sharedFingerprint`).
 *
 * These requests bypass the Hono router, because creating its `Request` and `Response` would slow down object writes.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { MerganserError } from '../../base/error.js';
import { MAX_SEALED_BYTES, NAMES_AT_ONCE, type Objects } from '../../objects/index.js';
import type { AccessControl } from '../access/access-control.js';
import { isAdministratorProof, sharedFingerprint } from '../access/administrator-proof.js';
import { decryptSlice, ENCRYPTION_BYTES, encryptSlice } from '../access/slice-encryption.js';
import { contentOf, KEPT_NAMES, receiptLabel, SILENCE_MS, SLICES_PATH } from './slice-exchange.js';
import { endWithPieces } from '../cluster/node-request.js';
import { isOwnPage } from './origins.js';
import { sendProblem, statusOf } from './problem.js';

const NO_BYTES = Buffer.alloc(0);

interface SlicesSource {
  /** The name of this node. */
  readonly node: string;
  readonly objects: Pick<Objects, 'readOwnSlice' | 'keepSlice' | 'keepOwnSlices' | 'syncKept' | 'releaseSlice'>;
  readonly access: AccessControl;
  reportError(error: unknown): MerganserError;
}

export function isSliceRequest({ method, url = '' }: IncomingMessage): boolean {
  return (method === 'GET' || method === 'PUT' || method === 'DELETE') && url.startsWith(SLICES_PATH);
}

/**
 * Reads (GET), stores (PUT) or releases (DELETE) the slice named in the URL. The caller must have checked that the
 * sender is a node or an administrator.
 */
export async function answerSlice(
  source: SlicesSource,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { origin, host } = request.headers;
  const name = (request.url as string).slice(SLICES_PATH.length);
  try {
    if (origin !== undefined && !isOwnPage(origin, host))
      throw new MerganserError('ORIGIN_REFUSED', `pages from ${origin} may not exchange slices`);
    if (request.method === 'DELETE') {
      release(source, name, request);
      response.end();
    } else if (request.method === 'GET') endWithPieces(response, await read(source, name, request));
    else endWithPieces(response, await keep(source, name, request, response));
  } catch (error) {
    const { code, message } = source.reportError(error);
    // BAD_ARGUMENT means that the slice arrived damaged. Answer 503 instead of 400, because a retry may succeed.
    sendProblem(response, code, code === 'BAD_ARGUMENT' ? 503 : statusOf(code), message);
  }
}

/**
 * Allows this node to evict a slice of a failed upload. Only the uploading node knows that no object will refer to the
 * slice, so the request must prove the secret of the cluster; an access token does not suffice. Errors: NOT_ALLOWED.
 */
function release({ objects, access }: SlicesSource, name: string, { headers }: IncomingMessage): void {
  if (!access.isOpen && !isAdministratorProof(headers.authorization))
    throw new MerganserError('NOT_ALLOWED', 'only a node with the secret of the cluster may release a slice');
  objects.releaseSlice(name);
}

/** Returns the encrypted slice. Errors: NOT_FOUND, DISK_FAILED. */
async function read(
  { objects, access }: SlicesSource,
  name: string,
  request: IncomingMessage,
): Promise<readonly Uint8Array[]> {
  const sealed = await objects.readOwnSlice(name);
  if (sealed === undefined) throw new MerganserError('NOT_FOUND', 'this node lacks the slice');
  return encryptSlice(access.secret, name, sealed, sharedFingerprint(access.secret, request));
}

/**
 * Stores the slice in the body of a PUT. Returns a receipt, which proves to the sender that this node has the slice:
 * only a node with the secret can encrypt it, and its label names this node and this body, so it cannot be replayed.
 * Errors: MESSAGE_TOO_LARGE, BAD_ARGUMENT, and those of `keepSlice`.
 */
async function keep(
  { node, objects, access }: SlicesSource,
  name: string,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<readonly Uint8Array[]> {
  // Also refuses a request without `Content-Length` (NaN), whose body could have any length.
  if (!(Number(request.headers['content-length']) <= MAX_SEALED_BYTES + ENCRYPTION_BYTES)) {
    const message = `a slice has at most ${MAX_SEALED_BYTES} bytes, and the request names its length`;
    throw new MerganserError('MESSAGE_TOO_LARGE', message);
  }
  // An incomplete body becomes an empty one, which is refused as damaged.
  const encrypted = (await contentOf(request, progressReporter(response))) ?? NO_BYTES;
  const content = decryptSlice(access.secret, name, encrypted);
  if (content === undefined)
    throw new MerganserError('BAD_ARGUMENT', 'the slice is damaged, or encrypted with a secret that this node lacks');
  // The receipt for a slice has no content. The special name KEPT_NAMES marks a body that is a list of slice names.
  const receipt: Buffer[] = [];
  if (name === KEPT_NAMES) receipt.push(await keepListedSlices(objects, content.toString()));
  else await objects.keepSlice(name, content);
  return encryptSlice(
    access.secret,
    receiptLabel(name, node, encrypted),
    receipt,
    sharedFingerprint(access.secret, request),
  );
}

/**
 * Answers a node that is shutting down and hands over its slices. Protects the listed slices that this node already has
 * from eviction, and returns their names. Both lists are separated by commas.
 */
async function keepListedSlices(objects: SlicesSource['objects'], names: string): Promise<Buffer> {
  const kept = await objects.keepOwnSlices(names.split(',', NAMES_AT_ONCE));
  // Flush the slices to disk before confirming them, if the fsync policy requires it.
  await objects.syncKept(kept);
  return Buffer.from(kept.join());
}

/**
 * Returns a callback for the progress of a body. The sender times out after SILENCE_MS without progress, so the
 * callback sends `102 Processing` at half that interval. The sender cannot observe progress on a slow link by itself,
 * because its operating system buffers megabytes.
 */
function progressReporter(response: ServerResponse): () => void {
  let reportedAt = performance.now();
  return () => {
    if (performance.now() - reportedAt < SILENCE_MS / 2) return;
    reportedAt = performance.now();
    response.writeProcessing();
  };
}
