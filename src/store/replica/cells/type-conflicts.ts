/** Finds names that are live as more than one type. A map field is reported as `key[field]`. */
import { type Cells, LIVE, NO_PARENT } from './cells.js';

/** Updates the list of conflicts after a cell that shares its name became live or was removed. */
export function noteConflict(cells: Cells, conflicts: Set<string>, cell: number): void {
  const parent = cells.parent(cell);
  const name = cells.name(cell);
  const live = cells.cellsWithNameOf(cell).filter((other) => cells.hasFlag(other, LIVE));
  const label = parent === NO_PARENT ? name : `${cells.name(parent)}[${name}]`;
  if (live.length > 1) conflicts.add(label);
  else conflicts.delete(label);
}
