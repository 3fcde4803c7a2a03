/**
 * The format of `INCARNATION.spending` (spending-file.ts):
 *
 *   header    JSON, padded to one sector
 *   entries   eight doubles: dot, key, generation, amount, side, limit dot, whether from a reserve, floor
 *
 * Uses up to the highest `floor` may have been overwritten. No entry crosses a sector.
 */
import { SIDES } from '../../crdt/bounded/escrow.js';
import type { Use } from '../../store/data-types/escrow/spending-record.js';
import { isTableHeader } from './migrations/spending-tables.js';

export const HEADER_BYTES = 512;
export const ENTRY_BYTES = 64;

export interface Header {
  /** The hash of the node's name. */
  readonly owner?: number;
  readonly inode?: string;
  readonly pageCache?: string | undefined;
  readonly isSealed?: boolean;
  /** The last dot of a process that has left its limits to the next one, until that starts. */
  readonly stoppedAt?: number | undefined;
  readonly isStopBackedUp?: boolean;
}

export interface Content {
  readonly header: Header;
  readonly uses: readonly Use[];
  readonly floor: number;
}

export function encodeHeader(header: Header): string {
  return JSON.stringify(header).padEnd(HEADER_BYTES);
}

export function encodeUse({ dot, key, generation, amount, side, limitDot, isFromReserve }: Use, floor: number): Buffer {
  const bytes = Buffer.alloc(ENTRY_BYTES);
  const fields = [
    dot,
    key,
    generation,
    amount,
    side === undefined ? -1 : SIDES.indexOf(side),
    limitDot,
    Number(isFromReserve),
    floor,
  ];
  for (const [i, n] of fields.entries()) bytes.writeDoubleLE(n, 8 * i);
  return bytes;
}

export function decodeSpending(bytes: Buffer): Content {
  const header = decodeHeader(bytes);
  const uses: Use[] = [];
  let floor = 0;
  if (isTableHeader(header)) return { header: {}, uses, floor };
  for (let at = HEADER_BYTES; at + ENTRY_BYTES <= bytes.length; at += ENTRY_BYTES) {
    const field = (i: number): number => bytes.readDoubleLE(at + 8 * i);
    const [dot, key, generation, amount] = [field(0), field(1), field(2), field(3)];
    uses.push({
      dot,
      key,
      generation,
      amount,
      side: SIDES[field(4)],
      limitDot: field(5),
      isFromReserve: field(6) !== 0,
    });
    floor = Math.max(floor, field(7));
  }
  const isSound =
    bytes.length % ENTRY_BYTES === 0 && uses.every(({ amount }) => Number.isInteger(amount) && amount > 0);
  return { header: isSound ? header : {}, uses, floor };
}

function decodeHeader(bytes: Buffer): Header {
  try {
    return { ...(JSON.parse(bytes.toString('latin1', 0, HEADER_BYTES)) as Header) };
  } catch {
    return {};
  }
}
