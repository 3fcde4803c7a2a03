/** The records of spent rights that release 0.4 has written, before the present format (../spending-format.ts). */
import type { Use } from '../../../store/data-types/escrow/spending-record.js';

const OVERDRAFT_BYTES = 20;

/** Whether the header of `INCARNATION.spending` is that of a table without amounts, which proves nothing. */
export function isTableHeader(header: object): boolean {
  return 'node' in header;
}

/** Reads `INCARNATION.overdrafts`: limit dot (8 bytes), key (4), generation (8). */
export function decodeOverdrafts(bytes: Buffer): Use[] {
  const uses: Use[] = [];
  for (let at = 0; at + OVERDRAFT_BYTES <= bytes.length; at += OVERDRAFT_BYTES) {
    const [dot, key, generation] = [bytes.readDoubleLE(at), bytes.readInt32LE(at + 8), bytes.readDoubleLE(at + 12)];
    uses.push({
      dot,
      key,
      generation,
      amount: Number.POSITIVE_INFINITY,
      side: undefined,
      limitDot: dot,
      isFromReserve: true,
    });
  }
  return uses;
}
