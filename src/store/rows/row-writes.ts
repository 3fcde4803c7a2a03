/** Writes and removes all fields of a map as one unit (rows.ts). */
import { SMALL_KEY_BYTES } from '../../base/limits.js';
import { ROWS } from '../../base/protocol-version.js';
import { NO_SLOT } from '../../crdt/memory/slots.js';
import { RowDraft } from '../../crdt/row/row-draft.js';
import { clearRow, newRow } from '../../crdt/row/row.js';
import { INTERNAL } from '../cells/cells.js';
import type { Access } from '../elements/cell-writes.js';

/** Beside its fields, a write can need a cell for its expiry, and two for the version gate. */
const OTHER_CELLS = 3;
const draft = new RowDraft();

/** Returns an empty draft if a write of this many fields into the map may become a row. */
export function beginRow({ replica }: Access, cell: number, fields: number, time: number): RowDraft | undefined {
  const { cells, containers, rows } = replica;
  const isEmpty = cells.head(cell) === NO_SLOT && containers.size(cell) === 0;
  const isOrdinary = !cells.hasFlag(cell, INTERNAL) && cells.keyLength(cell) <= SMALL_KEY_BYTES;
  const mayFold = isEmpty && isOrdinary && cells.room >= fields + OTHER_CELLS && rows.policy.considers(fields);
  return mayFold ? draft.restart(time) : undefined;
}

/** Returns false if the caller must write cells instead. */
export function commitRow(access: Access, cell: number, { entry, fits, names }: RowDraft): boolean {
  const { rows, self, slots } = access.replica;
  const shape = fits ? rows.policy.admit(names) : undefined;
  if (shape === undefined || !access.gate.tryUse(ROWS)) return false;
  access.mutateRow(cell, shape.names.length, (_, dot) => newRow(slots, shape, self, dot, entry));
  return true;
}

/** Removes the fields of a folded map. Returns false for any other cell. */
export function removeRow(access: Access, cell: number): boolean {
  const { rows, self, slots } = access.replica;
  const fields = rows.liveFields(cell);
  if (fields > 0) access.mutateRow(cell, fields, (head, dot) => clearRow(slots, head, self, dot));
  return rows.isFolded(cell);
}
