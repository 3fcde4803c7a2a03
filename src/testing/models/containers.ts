/** Shared by the models of containers: types that keep each element in a cell of its own, such as lists. */
import { compareUtf16 } from '../../base/text-order.js';
import type { Crdt } from '../../crdt/crdt.js';
import type { Engine } from '../../store/engine.js';
import { containerCell } from '../subject.js';

/**
 * The test adapter of a type returns this in place of a value if two ways to read a key disagree, such as `size` and
 * `values`. No model ever expects this text, so the comparison with the model fails and prints it.
 */
export const INCONSISTENT_READS = 'inconsistent reads';

/**
 * The size limit for simulated lists and streams. Each insertion creates a cell. Without a limit, a simulated disk that
 * writes only one cell per step would never catch up.
 */
const MAX_CELLS = 12;

/**
 * Whether the workload must stop inserting into a container. Tombstones of removed elements count towards the limit.
 */
export function isFull(store: Engine, { tag }: Crdt, key: string): boolean {
  return store.replica.containers.size(containerCell(store, tag, key)) > MAX_CELLS;
}

/** The names of the elements that were not removed, in the order in which a clear removes them. */
export function liveElements(store: Engine, crdt: Crdt, key: string): string[] {
  const { cells, containers, slots } = store.replica;
  const children = [...containers.children(containerCell(store, crdt.tag, key))];
  return children.filter((cell) => crdt.isLive(slots, cells.head(cell))).map((cell) => cells.name(cell));
}

/** Orders pairs by their names. */
export function byName([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number {
  return compareUtf16(a, b);
}
