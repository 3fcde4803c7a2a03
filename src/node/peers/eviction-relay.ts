/**
 * Forwards an operator's eviction order to the other nodes. It is sent to their administration interface, as if the
 * operator had sent it there. Nodes do not accept such an order over a link, because an order needs the permissions of
 * an administrator.
 */
import type { AccessControl } from '../access/access-control.js';
import { administratorHeader } from '../access/administrator-proof.js';
import { httpUrlAt } from '../config.js';
import { requestNode } from '../http/node-request.js';
import type { IncarnationId, ProcessId } from '../../sync/membership/member-table.js';

export interface EvictOrder extends ProcessId {
  /** The process that forwards the order. */
  readonly by: IncarnationId;
}

const TIMEOUT_MS = 5_000;

/**
 * Tries the addresses of a node in turn until one accepts the order. Returns whether one did. If not, the order is sent
 * again when the node's member table shows that it has not received it.
 */
export async function deliverEviction(
  addresses: Iterable<string>,
  order: EvictOrder,
  access: AccessControl,
): Promise<boolean> {
  for (const address of new Set(addresses)) {
    try {
      const url = httpUrlAt(address, '/v1/admin/evict');
      const content = { method: 'POST', body: JSON.stringify(order) };
      const request = {
        ...content,
        headers: { 'content-type': 'application/json' },
        signal: AbortSignal.timeout(TIMEOUT_MS),
        // Without the port, because a proxy may change it, and every node may receive the order.
        authorise: (channel: string) =>
          access.secret && administratorHeader(access.secret, { ...content, target: url.pathname, channel }),
      };
      const response = await requestNode(url, request, () => access.peerTls);
      // The body is not needed, and may have any length.
      await response.body?.cancel();
      if (response.ok) return true;
    } catch {
      // Another address may be reachable.
    }
  }
  return false;
}
