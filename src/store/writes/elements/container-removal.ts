/** Empties a container in steps, for work in the background: the removal of expired keys, and imports. */
import { ITEMS_PER_STEP, type Steps } from '../../../base/steps.js';
import type { Access } from '../access.js';
import { LIVE } from '../../replica/cells/cells.js';
import { removeElement } from './cell-writes.js';
import { removeRow } from './row-writes.js';

/** Elements that are added during a pause stay. */
export function* clearInSteps(access: Access, container: number): Steps<void> {
  const dropped = access.replica.watchDrops();
  try {
    access.replica.resolveTree(container);
    if (!removeRow(access, container)) yield* removeBelow(access, container, dropped.cells);
  } finally {
    dropped.end();
  }
}

/** @param dropped the cells that were dropped during a pause; their numbers may belong to other names by now */
function* removeBelow(access: Access, parent: number, dropped: ReadonlySet<number>): Steps<void> {
  const { replica } = access;
  const cells = replica.containers.candidates(parent);
  // A live cell is removed last, so that the key exists until the final step.
  const first = 1 + cells.findLastIndex((cell: number) => replica.cells.hasFlag(cell, LIVE));
  for (let i = 0; i < cells.length; i++) {
    const cell = cells[(first + i) % cells.length] as number;
    if (i % ITEMS_PER_STEP === ITEMS_PER_STEP - 1) yield;
    if (dropped.has(cell)) continue;
    replica.resolveTree(cell);
    if (replica.isContainer(cell)) yield* removeBelow(access, cell, dropped);
    else removeElement(access, cell);
  }
}
