/**
 * Completes the move of a key, which was copied in steps while writers continued. Deleting the whole source would lose
 * their writes. Sparing each changed cell would count its copied part twice.
 *
 * Example: the field `calls` is 100 when it is copied, and is then incremented. The target must get 101, and the source
 * must lose the field.
 */
import { hasDotsBeyond } from '../crdt/chain.js';
import type { VersionVector } from '../crdt/version-vector.js';
import type { Access } from './access.js';
import { LIVE } from './cells.js';
import type { Store } from './store.js';

export interface Move {
  /** The key that has the copy. */
  readonly to: string;
  /** Covers the writes that were copied. */
  readonly copied: VersionVector;
}

/** Whether a cell has a write that the copy lacks. */
export function isNewerThanCopy({ replica: { cells, slots } }: Access, cell: number, { copied }: Move): boolean {
  return hasDotsBeyond(slots, cells.head(cell), copied);
}

/**
 * Gives a field or member of the copy the present value of its cell in the source. Returns false, and changes nothing,
 * if the copy lacks it, or if the cell is another kind of element.
 */
export function updateCopy(store: Store, { replica, guard }: Access, cell: number, { to }: Move): boolean {
  const { cells } = replica;
  const keyCell = cells.parent(cell);
  if (cells.isChild(keyCell) || !cells.hasFlag(cell, LIVE)) return false;
  const [from, name] = [cells.name(keyCell), cells.name(cell)];
  const type = replica.type(keyCell).name;
  if (store.type(from) !== type || store.type(to) !== type) return false;
  if (type === 'sorted' && store.sorted(to).score(name) !== undefined) {
    guard.withLastMemory(() => store.sorted(to).set(name, store.sorted(from).score(name) as number));
    return true;
  }
  const hasField = (key: string): boolean => store.map(key).type(name) === replica.type(cell).name;
  if (type !== 'map' || !hasField(from) || !hasField(to)) return false;
  guard.withLastMemory(() => store.map(to).assign({ [name]: store.map(from).get(name) }));
  return true;
}
