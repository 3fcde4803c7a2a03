/**
 * Spreads eviction orders: an operator's commands to remove a node from the cluster (sync/membership/evictions.ts).
 * `deliverEviction` pushes an order to another node, and `OrderRequests` pulls past orders from the *seeds*, the nodes
 * that this node was configured to join.
 *
 * Both use the HTTP administration API instead of a replication link, because an order needs the permissions of an
 * administrator.
 */
import { MAX_MEMBERS } from '../../../base/limits.js';
import type { EvictionOrders } from '../../../sync/membership/evictions.js';
import type { IncarnationId, ProcessId } from '../../../sync/membership/member-table.js';
import type { AccessControl } from '../../access/access-control.js';
import { administratorHeader } from '../../access/administrator-proof.js';
import { type ClusterSecret, constantTimeEqual } from '../../access/secret.js';
import { httpUrlAt } from '../../runtime/config.js';
import { requestNode } from '../node-request.js';

/** The inherited fields identify the process to evict. */
export interface EvictOrder extends ProcessId {
  /** The process that forwards the order. */
  readonly by: IncarnationId;
}

/**
 * The response header with which a seed proves that it has the secret of the cluster. TLS alone does not authenticate
 * the seed, because nodes with a secret accept any certificate.
 */
const PROOF_HEADER = 'merganser-proof';
const TIMEOUT_MS = 5_000;
/** More than the longest list of orders that a node can have. */
const MAX_ORDERS_BYTES = MAX_MEMBERS * 2048;

/**
 * Tries the addresses of a node in turn, and returns whether the node has accepted the order. A failed delivery is
 * retried later, when the node's gossiped member table shows that it still lacks the order.
 */
export async function deliverEviction(
  addresses: Iterable<string>,
  order: EvictOrder,
  access: AccessControl,
): Promise<boolean> {
  for (const address of new Set(addresses)) {
    try {
      const content = { method: 'POST', body: JSON.stringify(order), signal: AbortSignal.timeout(TIMEOUT_MS) };
      const { response } = await requestAsAdministrator(httpUrlAt(address, '/v1/admin/evict'), content, access);
      // The body is not needed, and may have any length.
      await response.body?.cancel();
      if (response.ok) return true;
    } catch {
      // Another address may be reachable.
    }
  }
  return false;
}

/** Requests the orders that seeds have carried out, with one request to each seed at a time. */
export class OrderRequests {
  readonly #inFlight = new Map<string, AbortController>();

  /**
   * Returns the orders of a seed, or undefined if a request to it is already in flight. Throws if the connection fails,
   * if the answer is not a list of orders, or if the cluster has a secret and the answer does not prove it.
   */
  async fetch(seed: string, access: AccessControl): Promise<EvictionOrders | undefined> {
    if (this.#inFlight.has(seed)) return undefined;
    const request = new AbortController();
    const timer = setTimeout(() => request.abort(), TIMEOUT_MS);
    this.#inFlight.set(seed, request);
    try {
      const content = { method: 'GET', signal: request.signal };
      const { response, authorization } = await requestAsAdministrator(
        httpUrlAt(seed, '/v1/admin/evictions'),
        content,
        access,
      );
      const text = await readText(response);
      if (access.secret !== undefined && !hasProof(response, [authorization, text], access.secret))
        throw new Error('the answer has no proof of the secret');
      return parseOrders(text);
    } finally {
      this.#inFlight.delete(seed);
      clearTimeout(timer);
      // Closes the connection if the answer was not read to its end.
      request.abort();
    }
  }

  cancelAll(): void {
    for (const request of this.#inFlight.values()) request.abort();
  }
}

/**
 * Builds the answer to `OrderRequests.fetch`, with one proof for each secret that this node accepts. The proofs cover
 * the request's `Authorization` header, so the answer cannot be replayed for another request.
 */
export function ordersAnswer(
  orders: EvictionOrders,
  authorization: string,
  secret: ClusterSecret | undefined,
): Response {
  const text = JSON.stringify(orders);
  // During a rotation, a node has several secrets. A fingerprint identifies each of them.
  const proofs =
    secret?.fingerprints.map((fingerprint) => secret.prove('eviction orders', [authorization, text], fingerprint)) ??
    [];
  return new Response(text, { headers: { 'content-type': 'application/json', [PROOF_HEADER]: proofs.join(' ') } });
}

/** Whether the response has a valid proof over `parts`, made with any secret that this node accepts. */
function hasProof({ headers }: Response, parts: readonly string[], secret: ClusterSecret): boolean {
  const proofs = (headers.get(PROOF_HEADER) ?? '').split(' ');
  return secret.fingerprints.some((fingerprint) => {
    const expected = secret.prove('eviction orders', parts, fingerprint);
    return proofs.some((proof) => constantTimeEqual(proof, expected));
  });
}

/** Whether a value names one run of a node. */
export function isIncarnation(value: unknown): value is IncarnationId {
  const { node, incarnation } = (value ?? {}) as Readonly<Record<string, unknown>>;
  return typeof node === 'string' && typeof incarnation === 'number';
}

async function readText({ ok, status, body }: Response): Promise<string> {
  if (!ok || body === null) throw new Error(`the seed has answered with the status ${status}`);
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of body as AsyncIterable<Uint8Array>) {
    length += chunk.length;
    if (length > MAX_ORDERS_BYTES) throw new Error(`the answer has more than ${MAX_ORDERS_BYTES} bytes`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}

function parseOrders(text: string): EvictionOrders {
  const { by, evicted } = Object(JSON.parse(text)) as Readonly<Record<string, unknown>>;
  if (!isIncarnation(by) || !Array.isArray(evicted) || !evicted.every(isProcess))
    throw new Error('the answer is no list of evictions');
  return { by, evicted };
}

function isProcess(value: unknown): value is ProcessId {
  return isIncarnation(value) && 'key' in value && typeof value.key === 'string';
}

/** Sends a request with the permissions of an administrator. Also returns the `Authorization` header that was sent. */
async function requestAsAdministrator(
  url: URL,
  content: { readonly method: string; readonly body?: string; readonly signal: AbortSignal },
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
