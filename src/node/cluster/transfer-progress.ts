/**
 * Describes how much of the cluster's data a joining node has received, for logs and status. Example: `receiving 40 %
 * (4,000 of 10,000 keys, 1.2 MB) from us-1`.
 */
import type { PeerSupply } from '../../sync/peer-status.js';

/**
 * Returns undefined if no data is arriving.
 * @param pending number of received cells that are not merged yet
 */
export function describeTransfer(peers: readonly PeerSupply[], pending: number): string | undefined {
  const parts = peers.flatMap(({ node, arriving, postponed }) => {
    if (postponed) return [`OUT_OF_MEMORY: no memory for the data of ${node}`];
    if (arriving === undefined) return [];
    const { cells, expected, bytes } = arriving;
    const megabytes = (bytes / 1e6).toFixed(1);
    if (cells > expected)
      return [`receiving the keys that have changed during the transfer (${megabytes} MB in all) from ${node}`];
    const percent = Math.min(99, Math.floor((100 * cells) / Math.max(1, expected)));
    return [
      `receiving ${percent} % (${formatCount(cells)} of ${formatCount(expected)} keys, ${megabytes} MB) from ${node}`,
    ];
  });
  if (pending > 0) parts.push(`merging ${formatCount(pending)} keys`);
  return parts.length > 0 ? parts.join('; ') : undefined;
}

/** Avoids `toLocaleString`, whose first call blocks the node while it loads the locale. */
function formatCount(n: number): string {
  return String(n).replaceAll(/\B(?=(?:\d{3})+$)/g, ',');
}
