/**
 * Turns maps that have cells into rows, such as those that earlier releases have written. This frees the numbers of
 * their fields without a trace, so it is safe only after a load, before a peer, a journal or a reader has met them.
 */
import { assert } from '../../../base/assert.js';
import { SMALL_KEY_BYTES } from '../../../base/limits.js';
import { ITEMS_PER_STEP, type Steps } from '../../../base/steps.js';
import { map } from '../../../crdt/containers/map.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import { register } from '../../../crdt/register/register.js';
import { nameIn } from '../../../crdt/row/names.js';
import { encodeRuns } from '../../../crdt/row/row-body.js';
import { fieldOf } from '../../../crdt/row/row-registers.js';
import { MAX_ROW_FIELDS } from '../../../crdt/row/row.js';
import type { Run } from '../../../crdt/row/runs.js';
import { storeRow } from '../../../crdt/row/stored-row.js';
import { CHILD, inlineSlotOf, INTERNAL, LIVE } from '../../../store/replica/cells/cells.js';
import type { CellNumbers } from '../../../store/replica/indexes/containers.js';
import type { Replica } from '../../../store/replica/replica.js';
import { fitsRow } from '../../../store/writes/elements/row-writes.js';
import { markedProtocol } from '../../../store/writes/version-gate.js';

/** A few documents are not worth delaying the start. */
const FEW_FIELDS = 4000;

/** Waits for a start with a mark of the version gate, without which rows could reach a node that cannot read them. */
export function* refoldMaps(replica: Replica, fewFields: number = FEW_FIELDS): Steps<void> {
  const { cells } = replica;
  if (markedProtocol(replica) === undefined || !(yield* hasMoreFields(replica, fewFields))) return;
  for (; replica.runDeferredWork(ITEMS_PER_STEP); yield);
  for (let cell = 1; cell < cells.end; cell++) {
    if (cell % ITEMS_PER_STEP === 0) yield;
    if (cells.tag(cell) === map.tag && !cells.hasFlag(cell, INTERNAL)) refold(replica, cell);
  }
}

/** Unpacks no page. */
function* hasMoreFields({ cells }: Replica, enough: number): Steps<boolean> {
  if (cells.count - cells.keyCount <= enough) return false;
  for (let cell = 1, fields = 0; cell < cells.end; cell++) {
    if (cell % (16 * ITEMS_PER_STEP) === 0) yield;
    if (cells.tag(cell) === register.tag && cells.isChild(cell) && ++fields > enough) return true;
  }
  return false;
}

function refold(replica: Replica, cell: number): void {
  const { cells, changes, containers, rows, slots } = replica;
  slots.compact();
  const size = containers.size(cell);
  if (size < rows.policy.minFields || size > MAX_ROW_FIELDS || cells.keyLength(cell) > SMALL_KEY_BYTES) return;
  const children = containers.children(cell);
  const fields = fieldsOf(replica, children);
  const row = fields && encodeRuns(fields);
  if (row === undefined || !fitsRow(row)) return;
  for (const child of children) {
    assert(!replica.ghosts.isReferenced(child), 'nothing refers to a field when its map is folded');
    register.free(slots, cells.head(child));
    cells.setHead(child, NO_SLOT);
    changes.remove(child);
  }
  const dropped = new Set(children);
  for (const notify of replica.onDrop) notify(dropped);
  for (const child of children) {
    containers.remove(cell, child);
    cells.drop(child);
  }
  slots.inline = inlineSlotOf(cell);
  cells.setHead(cell, storeRow(slots, NO_SLOT, row, /* hasUniformForm */ false));
  changes.touch(cell);
}

/** Undefined unless all are plain registers. A tombstone is none, because the queue of ghosts has its number. */
function fieldsOf({ cells, slots }: Replica, children: CellNumbers): Run[] | undefined {
  const fields: Run[] = [];
  for (const child of children) {
    if (cells.tag(child) !== register.tag || cells.flags(child) !== (CHILD | LIVE)) return undefined;
    const { bytes, start, end } = cells.nameSpan(child);
    const name = nameIn(bytes, start, end);
    const field = name && fieldOf(slots, cells.head(child), name);
    if (field === undefined) return undefined;
    fields.push(field);
  }
  return fields;
}
