/**
 * Replaces the received rows that cannot merge as a unit by their fields, before any of them is merged. From then on,
 * the frames look as if their senders had no rows, so causal contexts and omitted cells need no special case.
 */
import { map } from '../../../crdt/containers/map.js';
import { dotsOf, hasDotsBeyond } from '../../../crdt/merge/chain.js';
import type { DecodedFrame } from '../frames/decoded-frame.js';
import type { StagingArea } from '../frames/staging-area.js';
import type { ReplicaCore } from '../replica-core.js';
import { canMerge, type ReceivedRow, type Rows } from './rows.js';
import { anyLive } from '../../../crdt/merge/observed-remove.js';

interface ReplicaParts extends ReplicaCore {
  readonly rows: Rows;
}

export interface StagedFrame {
  readonly frame: DecodedFrame;
  readonly area: StagingArea;
}

/** For small frames that are applied together. */
export function withMergeableRows(replica: ReplicaParts, frames: readonly DecodedFrame[]): readonly DecodedFrame[] {
  if (frames.every(({ slots }) => slots.foldedFields === 0)) return frames;
  const conflicts = conflictsIn(replica, frames);
  if (conflicts.size === 0) return frames;
  return frames.map((frame) => {
    const states = new Map<number, number>();
    frame.cells.forEach((cell, i) => {
      const row = { slots: frame.slots, head: frame.heads[i] as number };
      if (conflicts.has(cell)) replica.rows.separate(cell, row, (field, head) => states.set(field, head));
      else states.set(cell, row.head);
    });
    return { ...frame, cells: [...states.keys()], heads: [...states.values()] };
  });
}

function conflictsIn(replica: ReplicaParts, frames: readonly DecodedFrame[]): Set<number> {
  const conflicts = new Set<number>();
  const firsts = new Map<number, ReceivedRow>();
  for (const { cells, heads, slots } of frames)
    cells.forEach((cell, i) => {
      if (replica.cells.tag(cell) !== map.tag) return;
      const row = { slots, head: heads[i] as number };
      const first = firsts.get(cell);
      replica.resolveTree(cell);
      if ((first !== undefined && !canMerge(first, row)) || !replica.rows.accepts(cell, row)) conflicts.add(cell);
      if (first === undefined && frames.length > 1) firsts.set(cell, row);
    });
  return conflicts;
}

/** For large frames: whether they have rows for a cell that cannot merge as a unit. */
export function hasConflict({ cells, rows }: ReplicaParts, cell: number, frames: readonly StagedFrame[]): boolean {
  if (cells.tag(cell) !== map.tag) return false;
  let first: ReceivedRow | undefined;
  for (const { area } of frames) {
    if (!area.has(cell)) continue;
    const row = area.rowOf(cell);
    if ((first !== undefined && !canMerge(first, row)) || !rows.accepts(cell, row)) return true;
    first ??= row;
  }
  return false;
}

/** Returns the fields, which the caller must merge at once, because its scan may have passed their numbers. */
export function separateStaged(replica: ReplicaParts, cell: number, frames: readonly StagedFrame[]): Set<number> {
  const { containers, rows } = replica;
  const fields = new Set<number>();
  const addNew = (field: number): void => {
    fields.add(field);
    for (const { area } of frames) area.unpin(field);
  };
  if (rows.isFolded(cell)) for (const field of containers.children(cell)) addNew(field);
  for (const staged of frames) {
    const { area } = staged;
    if (!area.has(cell)) continue;
    let size = containers.size(cell);
    rows.separate(cell, { slots: area.slots, head: area.takeState(cell) }, (field, head) => {
      if (containers.size(cell) > size) addNew(field);
      size = containers.size(cell);
      fields.add(field);
      if (hasLaterVersion(staged, field, head)) area.releaseState(field, head);
      else area.add(field, head, /* mayPack */ false);
    });
  }
  return fields;
}

/**
 * A transfer has a field beside its row if the sender unfolded the row meanwhile. Only a journal's full frame can have
 * them in the other order: a tombstone, which was then dropped, and a new row.
 */
function hasLaterVersion({ area, frame }: StagedFrame, field: number, inRow: number): boolean {
  if (!area.has(field)) return false;
  area.load(field);
  let isLater = true;
  if (frame.removesOmitted)
    area.inspect(
      field,
      (head) => (isLater = anyLive(area.slots, head) || !hasDotsBeyond(area.slots, inRow, dotsOf(area.slots, head))),
    );
  return isLater;
}
