/**
 * A *row* is a compact form of a small map whose fields are plain registers. The map's own cell then has this state,
 * and the fields have no cells. It adds no merge rule: each field keeps the dot and time of each actor's last change,
 * and merges as its register would. For anything else, the row is *unfolded* into registers (store/replica/rows/).
 *
 *   fields.ts         the rules for one field
 *   runs.ts           splices the fields that a change touches into the bytes of the others
 *   stored-row.ts     the form in memory; row-body.ts has the part that it shares with messages
 *   row-codec.ts      the form in messages; uniform-codec.ts has that of uniform rows
 *   row-reader.ts     reads in place
 *
 * Example: `us` writes three fields with the dots 8, 9 and 10, and `eu` changes the last one with its dot 4. The row has
 * two runs of fields: two from us:8 on, and one with eu:4 and the removed us:10.
 *
 * Source: one timestamp per row in Cassandra; runs that split on demand in Yjs.
 * Cost: 40 bytes, two bytes per field and about ten per further run, beside the values. A change copies the whole row.
 */
import { assert } from '../../base/assert.js';
import type { Crdt } from '../crdt.js';
import { NO_SLOT, type Slots } from '../memory/slots.js';
import { hasDotsBeyond } from '../merge/chain.js';
import type { VersionVector } from '../version-vector.js';
import { type Field, forgetField, isLiveField, mergeField, sortVersions } from './fields.js';
import { encodeRuns, fieldsIn, isNewTo, runsIn } from './row-body.js';
import { readRow, RowEncoder } from './row-codec.js';
import { canonicalField } from './row-registers.js';
import { FieldList, newField, type Run } from './runs.js';
import {
  cloneRow,
  freeRow,
  isUniform,
  liveCountOf,
  loadFields,
  loadRow,
  MAX_MERGED_FIELDS,
  storeRow,
} from './stored-row.js';
import { isSameShape } from './uniform-codec.js';

/** A write that would exceed one of these limits unfolds the row. */
export const MAX_ROW_FIELDS = 256;
export const MAX_ROW_BYTES = 7000;

const isLive = (slots: Slots, head: number): boolean => head !== NO_SLOT && liveCountOf(slots, head) > 0;

export const ROW_STATE: Omit<Crdt, 'tag' | 'name' | 'hasChildren'> = {
  causal: true,
  content: 'bytes per slot',
  isLive,
  isGhost: (slots, head) => !isLive(slots, head),
  merge,
  forget(slots, head, floor) {
    const fields = loadFields(slots, head);
    const isWhole = head !== NO_SLOT && isUniform(slots, head);
    // Whoever has seen one field of a write has seen all of them.
    const changed = fields.filter((field, i) => forgetField(field, floor, isWhole ? -i : 0));
    for (const field of changed) sortVersions(field, slots.actors);
    return changed.length === 0 ? head : storeRow(slots, head, encodeRuns(fields), isWhole);
  },
  write: (slots, head, w, top) =>
    head === NO_SLOT ? w.uint(0) : new RowEncoder().write(slots, head, w, top, undefined),
  read: readRow,
  canonical(slots, head, w) {
    const fields = loadFields(slots, head).filter(isLiveField);
    for (const field of fields.sort((a, b) => (a.name.text < b.name.text ? -1 : 1))) {
      w.bytes(field.name.bytes);
      canonicalField(slots, field, w);
    }
  },
  clone: cloneRow,
  free: freeRow,
};

function merge(
  slots: Slots,
  head: number,
  localContext: VersionVector,
  otherSlots: Slots,
  otherHead: number,
  otherContext: VersionVector,
): number {
  const hasNewDots = hasDotsBeyond(otherSlots, otherHead, localContext);
  if (otherHead === NO_SLOT || (head === NO_SLOT && !hasNewDots)) return head;
  slots.hasNewDots ||= hasNewDots;
  const other = loadRow(otherSlots, otherHead);
  let isWhole = isUniform(otherSlots, otherHead);
  if (head === NO_SLOT && isNewTo(other, localContext)) return storeRow(slots, head, other, isWhole);
  const own = head === NO_SLOT ? undefined : loadRow(slots, head);
  if (own !== undefined) isWhole &&= isUniform(slots, head) && isSameShape(own.names, other.names);
  const list = new FieldList(own === undefined ? [] : runsIn(own));
  const received = fieldsIn(other);
  let hasChanged =
    slots.floorOfOmitted !== undefined && forgetOmitted(slots, list.splitAll(), received, slots.floorOfOmitted);
  received.forEach((theirs, i) => {
    const found = list.find(theirs.name.text);
    const field = found ?? newField(theirs.name, []);
    const wasLive = found !== undefined && isLiveField(found);
    // Judging all fields by the dot of the last one keeps the row uniform.
    if (!mergeField(field, localContext, theirs, otherContext, isWhole ? received.length - 1 - i : 0)) return;
    hasChanged = true;
    sortVersions(field, slots.actors);
    if (found === undefined) list.runs.push(field);
    else if (!wasLive && isLiveField(field)) list.moveToEnd(field);
  });
  if (!hasChanged) return head;
  const merged = encodeRuns(list.runs);
  assert(merged.names.length < MAX_MERGED_FIELDS, 'rows that would grow too wide are unfolded before they merge');
  return storeRow(slots, head, merged, isWhole);
}

/** Applies a full frame to the fields that its row lacks. Returns whether any has changed. */
function forgetOmitted(slots: Slots, fields: readonly Field[], received: Run[], floor: VersionVector): boolean {
  const listed = new FieldList(received);
  const changed = fields.filter((field) => listed.find(field.name.text) === undefined && forgetField(field, floor, 0));
  for (const field of changed) sortVersions(field, slots.actors);
  return changed.length > 0;
}
