/**
 * Removes the writes of a version from a map or register, and keeps those that are concurrent with them. This is an
 * observed removal, so several nodes may make it. This node's own entries count as written again.
 */
import { counter, resetCovered, shareOf } from '../crdt/counter.js';
import { expiry } from '../crdt/expiry.js';
import { map } from '../crdt/map.js';
import { REMOVED } from '../crdt/observed-remove.js';
import { register } from '../crdt/register.js';
import { isActorKind, NO_SLOT } from '../crdt/slots.js';
import type { VersionVector } from '../crdt/version-vector.js';
import type { Access } from './access.js';
import type { Replica } from './replica.js';

const TAGS = new Set([map.tag, register.tag, expiry.tag]);

export function removeWrites(access: Access, key: string, version: VersionVector): void {
  const { replica } = access;
  const visit = (cell: number): void => {
    if (replica.isContainer(cell)) return Array.from(replica.merger.children(cell)).forEach(visit);
    if (!hasWriteOf(replica, cell, version)) return;
    if (replica.cells.tag(cell) === counter.tag) removeSums(access, cell, version);
    else removeEntries(access, cell, version);
  };
  const roots = replica.cells.cellsOfKey(key).filter((cell) => TAGS.has(replica.cells.tag(cell)));
  for (const cell of roots) replica.resolveTree(cell);
  access.guard.withoutMemoryCheck(() => roots.forEach(visit));
}

function hasWriteOf({ cells, slots }: Replica, cell: number, version: VersionVector): boolean {
  for (let slot = cells.head(cell); slot !== NO_SLOT; slot = slots.next(slot))
    if (isActorKind(slots.actor(slot)) && slots.dot(slot) <= version.get(slots.actor(slot))) return true;
  return false;
}

function removeSums(access: Access, cell: number, version: VersionVector): void {
  const { cells, self, slots } = access.replica;
  const own = shareOf(slots, cells.head(cell), self);
  access.mutate(cell, (head, dot) => resetCovered(slots, head, self, dot, version));
  if (own !== undefined) access.incrementCell(cell, own);
}

function removeEntries(access: Access, cell: number, version: VersionVector): void {
  const { self, slots } = access.replica;
  access.mutate(cell, (head, dot) => {
    const newHead = access.replica.type(cell).forget(slots, head, version);
    // Only a cell with a new dot is replicated.
    const own = slots.find(newHead, self);
    if (own === NO_SLOT) return slots.push(newHead, self, dot, REMOVED);
    slots.setDot(own, dot);
    return newHead;
  });
}
