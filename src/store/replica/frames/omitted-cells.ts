/**
 * Predicts whether a *full* frame would remove local data. Replication uses this dry run to refuse such a frame from a
 * new member that it does not trust yet.
 *
 * A full frame has all cells (keys and their elements) of its sender. If it omits a local cell, the sender may have
 * removed that cell and dropped its *ghost* (tombstone). The sender's *ghost floor* is a version vector that covers all
 * its dropped ghosts. So the frame removes, from each omitted cell, the writes that this floor covers.
 *
 * Example: the floor is us:5, and the frame omits the key `a`. If `a` was written by us:3, it would be removed. If it
 * was written by us:7, it would stay.
 *
 * Comparing vectors is not enough, because the floor also covers writes that were removed here long ago, and writes
 * that the sender still has.
 *
 * Cost: scans all cells in one step, up to the first cell that would lose content.
 */
import { compareBytes } from '../../../base/byte-array.js';
import { hasDotsWithin } from '../../../crdt/merge/chain.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import type { VersionVector } from '../../../crdt/version-vector.js';
import { canonical } from '../digests/repair-join.js';
import type { Replica } from '../replica.js';
import type { DecodedFrame } from './decoded-frame.js';

/** Whether the frame would remove a write that `floor` covers. All earlier large frames must be fully merged. */
export function wouldRemoveOmitted(replica: Replica, frame: DecodedFrame, floor: VersionVector): boolean {
  const { cells } = replica;
  const listed = new Set(frame.cells);
  for (let cell = 1; cell < cells.end; cell++) {
    // A large frame has its cells in a staging `area`, and a small frame in `cells`.
    if (!cells.exists(cell)) continue;
    const isOmitted = frame.area?.omits(cell) ?? !(listed.has(cell) || listed.has(cells.parent(cell)));
    if (isOmitted && wouldLoseContent(replica, cell, floor)) return true;
  }
  return false;
}

/** Whether removing the writes that `floor` covers would change the content of the cell. */
function wouldLoseContent(replica: Replica, cell: number, floor: VersionVector): boolean {
  const { cells, slots } = replica;
  cells.records.packIfDue();
  const head = cells.head(cell);
  // The floor covers none of the cell's writes (dots). The slots of a row have only its last ones.
  if (!replica.rows.isFolded(cell) && !hasDotsWithin(slots, head, floor)) return false;
  const type = replica.type(cell);
  if (type.isRebalanced === true && replica.ghosts.counters?.isRecorded(cell) === true) return false;
  // Each of these three properties means that a type has ghosts. Cells of other types are never dropped, so a correct
  // sender that has seen the cell cannot omit it. Count the omission as a loss.
  const canBecomeGhost = type.causal || type.cumulative === true || type.hasGhosts === true;
  if (!canBecomeGhost) return true;
  if (type.isGhost(slots, head)) return false;
  // The covered dots may belong to removals rather than to content. To find out, remove them from a copy (`forget`) and
  // compare the encodings. Clear `inline` first, so that the copy is not allocated in the inline slot of a cell's
  // record.
  slots.inline = NO_SLOT;
  const copy = type.forget(slots, type.clone(slots, head), floor);
  const hasChanged = compareBytes(canonical(type, slots, head), canonical(type, slots, copy)) !== 0;
  type.free(slots, copy);
  return hasChanged;
}
