/**
 * Finds the writes that a document has received since a version, and applies them to other content (a rebase).
 *
 * Dots decide what is later, not clocks. An actor has one sum for all its increments of a field, so the later writes
 * must come from actors that the version lacks. Removals are found by their ghosts, which the caller must have kept.
 */
import { isPlainObject } from '../base/argument.js';
import { FIXED_ONE } from '../base/fixed-point.js';
import { hasDotsBeyond, joinDotsInto } from '../crdt/chain.js';
import { counter, shareOf } from '../crdt/counter.js';
import { expiry } from '../crdt/expiry.js';
import { map } from '../crdt/map.js';
import { register } from '../crdt/register.js';
import { plus, plusDecimal } from '../crdt/register-sums.js';
import { hasValue, headerOf } from '../crdt/register-writes.js';
import { hasUnresetSum } from '../crdt/resettable-sums.js';
import { isActorKind, NO_SLOT } from '../crdt/slots.js';
import { VersionVector } from '../crdt/version-vector.js';
import { LIVE } from '../store/cells.js';
import type { Replica } from '../store/replica.js';
import { isTexts } from './document-objects.js';

/** Whether a cell, or any cell below it, has a write that `version` lacks. */
export function hasLaterWrite(replica: Replica, cell: number, version: VersionVector): boolean {
  const { cells, slots, merger } = replica;
  if (!replica.isContainer(cell)) return hasDotsBeyond(slots, cells.head(cell), version);
  for (const child of merger.children(cell)) if (hasLaterWrite(replica, child, version)) return true;
  return false;
}

/** The last write of each actor to a document or register. Cost: visits its cells. */
export function writesOf(replica: Replica, key: string): VersionVector {
  const writes = new VersionVector();
  const visit = (cell: number): void => {
    if (replica.isContainer(cell)) for (const child of replica.merger.children(cell)) visit(child);
    else joinDotsInto(replica.slots, replica.cells.head(cell), writes);
  };
  for (const cell of contentCells(replica, key)) visit(cell);
  return writes;
}

/**
 * Returns `stored` with the writes since `version`; undefined if nothing is left.
 * @param own the present value of the key
 */
export function rebase(replica: Replica, key: string, version: VersionVector, own: unknown, stored: unknown): unknown {
  const { cells, merger } = replica;
  const written = contentCells(replica, key).filter((cell) => hasLaterWrite(replica, cell, version));
  if (written.length === 0) return stored;
  if (written.some((cell) => cells.tag(cell) !== map.tag) || !isPlainObject(own))
    return rebaseValue(replica, written, version, own, stored);
  const changed = new Map<string, number[]>();
  for (const cell of merger.children(written[0] as number))
    if (cells.tag(cell) !== expiry.tag && hasLaterWrite(replica, cell, version))
      changed.set(cells.name(cell), [...(changed.get(cells.name(cell)) ?? []), cell]);
  const fields = new Map<string, unknown>(isPlainObject(stored) ? Object.entries(stored) : []);
  for (const [name, ofField] of changed) {
    const value = rebaseValue(
      replica,
      ofField,
      version,
      Object.hasOwn(own, name) ? own[name] : undefined,
      fields.get(name),
    );
    if (value === undefined) fields.delete(name);
    else fields.set(name, value);
  }
  return fields.size === 0 ? undefined : Object.fromEntries(fields);
}

/** Whether a key is a register that was set since `version`, so that nothing of its earlier value is left. */
export function isSetSince(replica: Replica, key: string, version: VersionVector): boolean {
  return contentCells(replica, key).some(
    (cell) =>
      replica.cells.tag(cell) === register.tag &&
      hasLaterWrite(replica, cell, version) &&
      addedSince(replica, cell, version) === undefined,
  );
}

/** Whether a map may have been empty only within an assignment to its sole counter, which begins with a reset. */
export function mayBeCounterReset(replica: Replica, key: string, version: VersionVector): boolean {
  const { cells, merger } = replica;
  const written = contentCells(replica, key)
    .flatMap((cell) => (replica.isContainer(cell) ? [...merger.children(cell)] : []))
    .filter((cell) => cells.tag(cell) !== expiry.tag && hasLaterWrite(replica, cell, version));
  return written.some((cell) => cells.tag(cell) === counter.tag) && written.every((cell) => cells.hasFlag(cell, LIVE));
}

function contentCells(replica: Replica, key: string): number[] {
  const { cells } = replica;
  const found = cells.cellsOfKey(key).filter((cell) => cells.tag(cell) === map.tag || cells.tag(cell) === register.tag);
  for (const cell of found) replica.resolveTree(cell);
  return found;
}

/** @param written the cells of one name that have later writes; several if the value has changed its type */
function rebaseValue(
  replica: Replica,
  written: number[],
  version: VersionVector,
  own: unknown,
  stored: unknown,
): unknown {
  const [cell] = written;
  if (cell === undefined || written.length > 1 || replica.cells.tag(cell) === map.tag) return own;
  if (replica.isContainer(cell)) {
    const [present, elements] = [new Set(isTexts(own) ? own : []), new Set(isTexts(stored) ? stored : [])];
    for (const element of replica.merger.children(cell)) {
      const name = replica.cells.name(element);
      if (hasLaterWrite(replica, element, version)) elements[present.has(name) ? 'add' : 'delete'](name);
    }
    return elements.size === 0 ? undefined : [...elements].sort();
  }
  const added = own === undefined ? undefined : addedSince(replica, cell, version);
  if (added === 0n) return stored;
  const base = stored ?? 0;
  if (added === undefined || (typeof base !== 'number' && typeof base !== 'string') || Number.isNaN(Number(base)))
    return own;
  return typeof base === 'number' && added % FIXED_ONE === 0n
    ? plus(base, added / FIXED_ONE)
    : plusDecimal(base, added);
}

/** The sum of the later increments of a cell, in fixed point; undefined if its value was replaced. */
function addedSince({ cells, slots }: Replica, cell: number, version: VersionVector): bigint | undefined {
  const [head, isCounter] = [cells.head(cell), cells.tag(cell) === counter.tag];
  if (!isCounter && cells.tag(cell) !== register.tag) return undefined;
  let sum = 0n;
  let isOldValueLeft: boolean | undefined;
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
    const actor = slots.actor(slot);
    if (!isActorKind(actor)) continue;
    const isLive = isCounter ? hasUnresetSum(slots, head, slot) : hasValue(slots, slot);
    if (slots.dot(slot) <= version.get(actor)) isOldValueLeft = isOldValueLeft === true || isLive;
    else if (isCounter) sum += BigInt(shareOf(slots, head, actor) ?? 0) * FIXED_ONE;
    else if (isLive) {
      const { isCopy, added, extension } = headerOf(slots, slot);
      if (!isCopy) return undefined;
      sum += BigInt(added) * FIXED_ONE + (extension?.decimal ?? 0n);
    }
  }
  return isOldValueLeft === false ? undefined : sum;
}
