/**
 * Writes an encoded value to a register, for the fast paths of Redis commands (byte-keys.ts, elements/) and of
 * documents (register-fields.ts). Usually the register has a value already. It then stays live, so the write need not
 * update any index, as `Access.mutate` would.
 */
import { assignEncoded } from '../crdt/register.js';
import { homeOf } from './cells.js';
import type { Replica } from './replica.js';
import type { WriteGuard } from './write-guard.js';

/**
 * Overwrites a register that is live. `bytes` holds the encoded write from `start` to `end`. The caller must index a
 * change of the expiry. Throws if the store refuses writes.
 */
export function overwriteLiveRegister(
  { cells, changes, self, slots, vv }: Replica,
  guard: WriteGuard,
  cell: number,
  bytes: Uint8Array,
  start: number,
  end: number,
): void {
  // Save the old state for an open transaction or snapshot.
  if (guard.isActive) guard.beforeChange(cell);
  const dot = (vv.dots[self] as number) + 1;
  // If the write needs a new slot, let it use the slot within the cell's own record.
  slots.home = homeOf(cell);
  const head = cells.head(cell);
  const newHead = assignEncoded(slots, head, self, dot, bytes, start, end);
  if (newHead !== head) cells.setHead(cell, newHead);
  vv.dots[self] = dot;
  changes.touch(cell);
}
