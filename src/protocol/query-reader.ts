/** The receiving half of query-codec.ts, which a web page needs only with partitions. */
import { isInfinite } from './query-codec.js';

/** Restores the infinite numbers of a received query, in place. */
export function restoreQuery(query: unknown): void {
  if (typeof query !== 'object' || query === null || query instanceof Uint8Array) return;
  const parts = query as Record<string, unknown>;
  for (const name of Object.keys(parts)) {
    const part = parts[name];
    const decoded =
      part instanceof Uint8Array && part.length === 8 ? new Float64Array(Uint8Array.from(part).buffer)[0] : undefined;
    if (isInfinite(decoded)) parts[name] = decoded;
    else restoreQuery(part);
  }
}
