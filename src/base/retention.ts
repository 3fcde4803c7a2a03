/** Reads how long data is kept. Elsewhere `1M` is a month; here it is a minute, so the data would vanish unexpectedly. */
import { parseDuration } from './units.js';

/** Who hears of the next such text. Options are checked without a store or client at hand, so this is process-wide. */
export const retentionWarnings: Map<'client' | 'node', (message: string) => void> = new Map();

/** Like `parseDuration`. */
export function parseRetention(text: string): number | undefined {
  const ms = parseDuration(text);
  if (ms !== undefined && /^[\d.\s]+M\s*$/.test(text)) {
    for (const warn of retentionWarnings.values()) warn(`'${text.trim()}' means minutes; for a month, write '30d'`);
    retentionWarnings.clear();
  }
  return ms;
}
