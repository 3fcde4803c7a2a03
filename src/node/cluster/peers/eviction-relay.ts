/**
 * Spreads eviction orders: an operator's commands to remove a node from the cluster (sync/membership/evictions.ts).
 * `deliverEviction` pushes an order to another node, and `OrderRequests` pulls past orders from the *seeds*, the nodes
 * that this node was configured to join.
 *
 * Both use the HTTP administration API instead of a replication link, because an order needs the permissions of an
 * administrator.
 */
import type { EvictionOrders } from '../../../sync/membership/evictions.js';
import type { IncarnationId, ProcessId } from '../../../sync/membership/member-table.js';
import type { AccessControl } from '../../access/access-control.js';
import { httpUrlAt } from '../../runtime/config.js';
import { requestAsAdministrator, requestProven } from './admin-request.js';

/** The inherited fields identify the process to evict. */
export interface EvictOrder extends ProcessId {
  /** The process that forwards the order. */
  readonly by: IncarnationId;
}

const TIMEOUT_MS = 5_000;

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
      return parseOrders(
        await requestProven('eviction orders', httpUrlAt(seed, '/v1/admin/evictions'), content, access),
      );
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

/** Whether a value names one run of a node. */
export function isIncarnation(value: unknown): value is IncarnationId {
  const { node, incarnation } = (value ?? {}) as Readonly<Record<string, unknown>>;
  return typeof node === 'string' && typeof incarnation === 'number';
}

function parseOrders({ by, evicted }: Readonly<Record<string, unknown>>): EvictionOrders {
  if (!isIncarnation(by) || !Array.isArray(evicted) || !evicted.every(isProcess))
    throw new Error('the answer is no list of evictions');
  return { by, evicted };
}

function isProcess(value: unknown): value is ProcessId {
  return isIncarnation(value) && 'key' in value && typeof value.key === 'string';
}
