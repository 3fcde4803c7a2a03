/** Tells by their dots which writes a document or register has. Cost: visits its cells. */
import { hasDotsBeyond } from '../../crdt/merge/chain.js';
import { counter } from '../../crdt/scalars/counter.js';
import { REMOVED } from '../../crdt/merge/observed-remove.js';
import { hasUnresetSum } from '../../crdt/merge/resettable-sums.js';
import { isActorKind, NO_SLOT } from '../../crdt/memory/slots.js';
import { REMOVED_TIME, type Version } from '../../crdt/row/fields.js';
import { VersionVector } from '../../crdt/version-vector.js';
import { LIVE } from '../../store/replica/cells/cells.js';
import type { Replica } from '../../store/replica/replica.js';
import { namedVector } from '../../store/replica/tokens/session-token.js';

/** Whether a key has a write or a removal that `version` lacks. */
export function hasWriteBeyond(replica: Replica, key: string, version: VersionVector): boolean {
  return someCell(replica, key, (cell) => hasDotsBeyond(replica.slots, replica.cells.head(cell), version));
}

/** Whether a part of the present value of a key comes from a write that `version` has. */
export function hasValueWithin(replica: Replica, key: string, version: VersionVector): boolean {
  const { cells, rows, slots } = replica;
  const isWithin = ({ actor, dot, time }: Version): boolean => time !== REMOVED_TIME && dot <= version.get(actor);
  return someCell(replica, key, (cell) => {
    if (rows.isFolded(cell)) return rows.fieldsOf(cell).some(({ versions }) => versions.some(isWithin));
    const head = cells.hasFlag(cell, LIVE) ? cells.head(cell) : NO_SLOT;
    for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
      if (!isActorKind(slots.actor(slot)) || slots.dot(slot) > version.get(slots.actor(slot))) continue;
      if (cells.tag(cell) === counter.tag ? hasUnresetSum(slots, head, slot) : slots.value(slot) !== REMOVED)
        return true;
    }
    return false;
  });
}

/** The version vector of `source`, by the numbers that `target` has for the actors. */
export function versionIn(target: Replica, source: Replica): VersionVector {
  const named = namedVector(source.vv, source.actors);
  const version = new VersionVector();
  for (const [actor, dot] of target.vv.dots.entries()) {
    if (dot === 0) continue;
    const { node, incarnation } = target.actors.get(actor);
    version.set(actor, named[`${node}@${incarnation}`] ?? 0);
  }
  return version;
}

function someCell(replica: Replica, key: string, test: (cell: number) => boolean): boolean {
  const visit = (cell: number): boolean =>
    replica.isContainer(cell) && !replica.rows.isFolded(cell)
      ? Array.from(replica.merger.children(cell)).some(visit)
      : test(cell);
  const roots = replica.cells.cellsOfKey(key);
  for (const cell of roots) replica.resolveTree(cell);
  return roots.some(visit);
}
