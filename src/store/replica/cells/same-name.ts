/**
 * Decides what readers see if several cells have the same name. That happens if regions create a key or field as
 * different types at the same time, and for a key with a separate cell for its expiry.
 *
 * Example: `us` creates `visits` as a counter, while `eu` creates it as a set. All replicas keep both cells, and show
 * the counter, because its type has the lower *tag*, the numeric code of a type.
 */
import { expiry } from '../../../crdt/scalars/expiry.js';
import { register } from '../../../crdt/register/register.js';
import { CONTESTED, EXPIRED, EXPIRES, LIVE, NO_CELL, NO_PARENT } from './cells.js';
import type { Replica } from '../replica.js';

/** The cells with one name. */
export interface NamedCells {
  readonly all: readonly number[];
  /** The cells that have a value, in the same order at every replica. Readers see the first. */
  readonly live: number[];
}

/**
 * Finds all cells with a name, and brings them up to date: merges pending large frames into them, and hides them if
 * they have expired.
 *
 * The name is not a parameter: the caller first writes it into a shared buffer with `Cells.encode`. This function can
 * overwrite that buffer, so the caller must encode the name again before another lookup.
 * @param length the result of `Cells.encode`
 * @param parent for a field, the cell of its key
 */
export function examineName(replica: Replica, length: number, parent: number): NamedCells {
  const { cells, expiryIndex } = replica;
  const all = cells.cellsNamed(length, parent);
  for (const cell of all) {
    replica.resolveTree(cell);
    if (cells.hasFlag(cell, EXPIRES)) expiryIndex.expireIfDue(cell);
  }
  const live = all.filter((cell) => cells.hasFlag(cell, LIVE));
  // A register comes first, because setting it replaces the whole key. The other types follow by their tags.
  const rank = (cell: number): number => (cells.tag(cell) === register.tag ? 0 : cells.tag(cell));
  if (live.length > 1) live.sort((a, b) => rank(a) - rank(b));
  return { all, live };
}

/**
 * The cell that readers see under the encoded key, or NO_CELL. Like `examineName`, but usually allocates nothing.
 * @param likelyTag a right guess of the type shortens the search
 */
export function shownKey(replica: Replica, length: number, likelyTag: number = register.tag): number {
  const { cells } = replica;
  let cell = cells.find(likelyTag, length, NO_PARENT);
  if (cell === NO_CELL) {
    cell = cells.rival;
    if (cell === NO_CELL) return NO_CELL;
    if (cells.tag(cell) === expiry.tag) cell = otherThan(cell, cells.cellsNamed(length, NO_PARENT));
  }
  const flags = cells.flags(cell);
  if ((flags & (CONTESTED | LIVE)) !== LIVE || replica.overlay !== undefined)
    return examineName(replica, length, NO_PARENT).live[0] ?? NO_CELL;
  return (flags & EXPIRES) !== 0 && replica.expiryIndex.expireIfDue(cell) ? NO_CELL : cell;
}

function otherThan(cell: number, all: readonly number[]): number {
  return (all[0] === cell ? all[1] : all[0]) ?? NO_CELL;
}

export function cellOfType({ cells }: Replica, { all }: NamedCells, tag: number): number {
  return all.find((cell) => cells.tag(cell) === tag) ?? NO_CELL;
}

/**
 * Whether only the remains of an expired key use the name. No cell is live then, and either `cell` is marked as
 * expired, or the separate cell with the key's expiry time still exists.
 * @param cell the result of `cellOfType` for the type that the caller wants to access
 */
export function hasExpired(replica: Replica, named: NamedCells, cell: number): boolean {
  if (named.live.length > 0) return false;
  return replica.cells.hasFlag(cell, EXPIRED) || cellOfType(replica, named, expiry.tag) !== NO_CELL;
}

/** Whether a key exists. Unlike `shownKey`, it accepts any name, and does not notice a due expiry. */
export function hasLiveKey({ cells }: Pick<Replica, 'cells'>, key: string): boolean {
  return cells.cellsOfKey(key).some((cell) => cells.hasFlag(cell, LIVE) && cells.tag(cell) !== expiry.tag);
}
