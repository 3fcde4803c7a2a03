/**
 * The *mark of a deletion* is a tombstone that the deletion of a document leaves under a reserved field name. Without it,
 * another node could not tell a deletion from the removal of the same fields by a node that has seen a further one
 * (collections/updates-of-deleted.ts). Readers skip it like any removed field, and it goes with the other tombstones.
 */
import { collectionIn } from '../../../base/collection-name.js';
import { hasDotsBeyond } from '../../../crdt/merge/chain.js';
import { clear, register } from '../../../crdt/register/register.js';
import { type FieldName, nameOf } from '../../../crdt/row/names.js';
import type { VersionVector } from '../../../crdt/version-vector.js';
import { INTERNAL, LIVE } from '../../replica/cells/cells.js';
import type { Replica } from '../../replica/replica.js';
import type { Access } from '../access.js';
import { editRow } from './row-writes.js';

export const DELETION_MARK = '\u0000del';

/** Whether another node could be updating the map as a document. A full store deletes without the mark. */
export function needsDeletionMark(
  { frontier, replica }: Pick<Access, 'frontier' | 'replica'>,
  key: string,
  cell: number,
): boolean {
  const { cells } = replica;
  const isShown = (cells.flags(cell) & (LIVE | INTERNAL)) === LIVE;
  return isShown && cells.room > 0 && collectionIn(key) !== undefined && frontier.hasOthers;
}

/** Returns whether the map is folded. @param emptiesRow whether the same edit also removes the fields of a row */
export function markDeletion(access: Access, cell: number, emptiesRow: boolean): boolean {
  const { replica } = access;
  const { cells, self, slots } = replica;
  const isFolded =
    replica.rows.isFolded(cell) &&
    editRow(access, cell, (edit) => {
      if (emptiesRow) edit.removeAll();
      edit.addTombstone(nameOf(DELETION_MARK) as FieldName);
    });
  if (isFolded) return true;
  const mark = replica.findOrCreate(register.tag, cells.encode(DELETION_MARK, cell), cell);
  access.mutate(mark, (head, dot) => clear(slots, head, self, dot));
  return false;
}

/** Whether a row, or the cell of a field, has a mark that `context` does not cover. */
export function hasNewDeletionMark({ cells, rows, slots }: Replica, cell: number, context: VersionVector): boolean {
  if (!rows.isFolded(cell))
    return cells.name(cell) === DELETION_MARK && hasDotsBeyond(slots, cells.head(cell), context);
  const mark = rows.fieldsOf(cell).find(({ name }) => name.text === DELETION_MARK);
  return mark?.versions.some(({ actor, dot }) => dot > context.get(actor)) === true;
}
