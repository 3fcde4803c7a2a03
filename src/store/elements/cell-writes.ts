/** Changes the cell of one element or field. */
import * as counters from '../../crdt/counter.js';
import * as expiries from '../../crdt/expiry.js';
import * as flags from '../../crdt/flag.js';
import * as registers from '../../crdt/register.js';
import * as sets from '../../crdt/set.js';
import * as sorted from '../../crdt/sorted.js';
import type { CellWriter } from '../cell-writer.js';
import { CONTESTED, LIVE } from '../cells.js';
import type { Replica } from '../replica.js';

interface Access extends CellWriter {
  readonly replica: Replica;
}

const EXPIRY = expiries.expiry.tag;

/** By the tag of a cell: the operation that removes its content. */
const REMOVALS: Readonly<Record<number, typeof counters.reset>> = {
  [counters.counter.tag]: counters.reset,
  [sets.set.tag]: sets.remove,
  [sorted.sorted.tag]: sorted.remove,
  [flags.flag.tag]: flags.disable,
  [EXPIRY]: expiries.clear,
};

/** Removes a visible element or field, as far as this replica has seen its writes. */
export function removeElement(access: Access, cell: number): void {
  const { cells } = access.replica;
  if (!cells.hasFlag(cell, LIVE)) return;
  removeContent(access, cell);
  if (cells.hasFlag(cell, CONTESTED)) removeRemains(access, cell);
}

/** Empties an element or field, even one that is hidden because it has expired. */
export function removeContent(access: Access, cell: number): void {
  const { replica } = access;
  const { cells, containers, self, slots } = replica;
  // A set field has no state of its own. It disappears with its last element.
  if (replica.isContainer(cell))
    for (const element of containers.candidates(cell)) {
      replica.resolveTree(element);
      removeContent(access, element);
    }
  else if (
    cells.tag(cell) === EXPIRY
      ? expiries.isSet(slots, cells.head(cell))
      : replica.type(cell).isLive(slots, cells.head(cell))
  ) {
    const remove = REMOVALS[cells.tag(cell)] ?? registers.clear;
    access.mutate(cell, (head, dot) => remove(slots, head, self, dot));
  }
}

/** Unless the field of this cell is visible, removes its expired content and its expiry. */
export function removeRemains(access: Access, cell: number): void {
  const { cells } = access.replica;
  const all = cells.cellsWithNameOf(cell);
  const expiryCell = all.find((other) => cells.tag(other) === EXPIRY);
  if (expiryCell === undefined) return;
  for (const other of all) access.replica.resolveTree(other);
  if (all.some((other) => cells.hasFlag(other, LIVE))) return;
  for (const other of all) if (other !== expiryCell) removeContent(access, other);
  removeContent(access, expiryCell);
}
