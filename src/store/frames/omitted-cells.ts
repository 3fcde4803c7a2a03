/**
 * Predicts whether a *full* frame, which has all cells of its sender, would remove content from a local cell that it
 * omits (`DecodedFrame.removesOmitted`). The ghost floor alone cannot tell: it also covers writes that were removed
 * here long ago, and writes that the sender still has.
 *
 * Cost: visits all cells in one step, until it finds such a cell.
 */
import { compareBytes } from '../../base/byte-array.js';
import { hasDotsWithin } from '../../crdt/chain.js';
import { NO_SLOT } from '../../crdt/slots.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import { canonical } from '../repair-join.js';
import type { Replica } from '../replica.js';
import type { DecodedFrame } from './decoded-frame.js';

/** Whether the frame would remove a write that `floor` covers. No earlier large frame may still be unmerged. */
export function wouldRemoveOmitted(replica: Replica, frame: DecodedFrame, floor: VersionVector): boolean {
  const { cells } = replica;
  const listed = new Set(frame.cells);
  for (let cell = 1; cell < cells.end; cell++) {
    const isListed = frame.area?.refersTo(cell) ?? listed.has(cell);
    if (!isListed && cells.exists(cell) && wouldLoseContent(replica, cell, floor)) return true;
  }
  return false;
}

function wouldLoseContent(replica: Replica, cell: number, floor: VersionVector): boolean {
  const { cells, slots } = replica;
  const head = cells.head(cell);
  if (!hasDotsWithin(slots, head, floor)) return false;
  const type = replica.type(cell);
  // This type has no ghosts, so an honest sender that has seen the cell cannot omit it. The omission counts as a loss.
  if (!type.causal && type.cumulative !== true && type.hasGhosts !== true) return true;
  if (type.isGhost(slots, head)) return false;
  // The covered dots may be traces of removals, so the removal is tried on a copy, outside the cell's record.
  slots.home = NO_SLOT;
  const copy = type.forget(slots, type.clone(slots, head), floor);
  const hasChanged = compareBytes(canonical(type, slots, head), canonical(type, slots, copy)) !== 0;
  type.free(slots, copy);
  return hasChanged;
}
