/** Requests from one node to the administration API of another, and answers that prove the secret of the cluster. */
import { MAX_MEMBERS } from '../../../base/limits.js';
import type { AccessControl } from '../../access/access-control.js';
import { administratorHeader } from '../../access/administrator-proof.js';
import { type ClusterSecret, constantTimeEqual } from '../../access/secret.js';
import { requestNode } from '../node-request.js';

/**
 * The response header with which a node proves that it has the secret of the cluster. TLS alone does not authenticate
 * the node, because nodes with a secret accept any certificate.
 */
const PROOF_HEADER = 'merganser-proof';
/** More than the longest list of eviction orders that a node can have. */
const MAX_ANSWER_BYTES = MAX_MEMBERS * 2048;

type Subject = 'eviction orders' | 'split';

interface Content {
  readonly method: string;
  readonly body?: string;
  readonly signal: AbortSignal;
}

/** Returns the fields of a `provenAnswer`. Throws if the request fails, or the answer lacks its proof. */
export async function requestProven(
  subject: Subject,
  url: URL,
  content: Content,
  access: AccessControl,
): Promise<Readonly<Record<string, unknown>>> {
  const { response, authorization } = await requestAsAdministrator(url, content, access);
  const text = await readText(response);
  if (access.secret !== undefined && !hasProof(subject, response, [authorization, text], access.secret))
    throw new Error('the answer has no proof of the secret');
  return Object(JSON.parse(text));
}

/**
 * Builds the answer to `requestProven`, with one proof for each secret that this node accepts. The proofs cover
 * the request's `Authorization` header, so the answer cannot be replayed for another request.
 */
export function provenAnswer(
  subject: Subject,
  content: object,
  authorization: string,
  secret: ClusterSecret | undefined,
): Response {
  const text = JSON.stringify(content);
  // During a rotation, a node has several secrets. A fingerprint identifies each of them.
  const proofs =
    secret?.fingerprints.map((fingerprint) => secret.prove(subject, [authorization, text], fingerprint)) ?? [];
  return new Response(text, { headers: { 'content-type': 'application/json', [PROOF_HEADER]: proofs.join(' ') } });
}

/** Whether the response has a valid proof over `parts`, made with any secret that this node accepts. */
function hasProof(subject: Subject, { headers }: Response, parts: readonly string[], secret: ClusterSecret): boolean {
  const proofs = (headers.get(PROOF_HEADER) ?? '').split(' ');
  return secret.fingerprints.some((fingerprint) => {
    const expected = secret.prove(subject, parts, fingerprint);
    return proofs.some((proof) => constantTimeEqual(proof, expected));
  });
}

async function readText({ ok, status, body }: Response): Promise<string> {
  if (!ok || body === null) throw new Error(`the node has answered with the status ${status}`);
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of body as AsyncIterable<Uint8Array>) {
    length += chunk.length;
    if (length > MAX_ANSWER_BYTES) throw new Error(`the answer has more than ${MAX_ANSWER_BYTES} bytes`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}

/** Sends a request with the permissions of an administrator. Also returns the `Authorization` header that was sent. */
export async function requestAsAdministrator(
  url: URL,
  content: Content,
  access: AccessControl,
): Promise<{ readonly response: Response; readonly authorization: string }> {
  let authorization: string | undefined;
  const request = {
    ...content,
    headers: { 'content-type': 'application/json' },
    // Builds the `Authorization` header, a proof of the secret. The proof covers the request and its connection
    // (`channel`). It omits the port, because a proxy may change the port, and any node may receive this request.
    authorise: (channel: string) => {
      authorization =
        access.secret && administratorHeader(access.secret, { ...content, target: url.pathname, channel });
      return authorization;
    },
  };
  const response = await requestNode(url, request, () => access.peerTls);
  return { response, authorization: authorization ?? '' };
}
