/** Converts between the fields of a row (row.ts) and the registers for which they stand. */
import { Reader, Writer } from '../../base/bytes.js';
import { FIRST_TIMESTAMP } from '../../base/hlc.js';
import { evictedAt, hasStoredValue } from '../memory/evicted.js';
import { NO_SLOT, type Slots } from '../memory/slots.js';
import { writeActor } from '../merge/chain-codec.js';
import { REMOVED } from '../merge/observed-remove.js';
import { type Field, newVersion, REMOVED_TIME, sortVersions, type Version } from './fields.js';
import type { FieldName } from './names.js';
import { fieldsIn, MAX_ROW_VALUE_BYTES } from './row-body.js';
import { newField, type Run } from './runs.js';
import { loadRow } from './stored-row.js';

const scratch = new Writer();

/** Like `loadFields`, but the result outlives the row. Errors: DISK_FAILED. */
export function copyFields(slots: Slots, head: number): Run[] {
  const row = loadRow(slots, head);
  return fieldsIn({ ...row, bytes: row.bytes.slice(row.start, row.end), start: 0, end: row.end - row.start });
}

/** Creates the state of a field's register. */
export function registerOf(slots: Slots, { versions }: Field): number {
  let head = NO_SLOT;
  for (const version of versions) head = slots.push(head, version.actor, version.dot, storeWrite(slots, version));
  return head;
}

function storeWrite(slots: Slots, version: Version): number {
  if (version.time === REMOVED_TIME) return REMOVED;
  if (version.start === version.end) return evictedAt(version.time);
  scratch.restart();
  appendWrite(version, scratch);
  return slots.storeBytes(scratch.buffer, 0, scratch.length);
}

/** The field for a register, which refers to its memory; undefined unless its writes are plain and short. */
export function fieldOf(slots: Slots, head: number, name: FieldName): Run | undefined {
  const field = newField(name, []);
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
    const { actor, dot, value } = slots.load(slot);
    const version = newVersion(actor, dot, REMOVED_TIME);
    field.versions.push(version);
    if (value === REMOVED) continue;
    if (!hasStoredValue(value)) return undefined;
    const r = new Reader(slots.arena.view(slots.reference(value)));
    // Any other write begins with a small code (register-codec.ts).
    version.time = r.uint();
    if (version.time < FIRST_TIMESTAMP || r.left > MAX_ROW_VALUE_BYTES) return undefined;
    [version.bytes, version.start, version.end] = [r.source, r.position, r.source.length];
  }
  sortVersions(field, slots.actors);
  return head === NO_SLOT ? undefined : field;
}

/** Writes what `Crdt.canonical` does for a field's register. */
export function canonicalField(slots: Slots, { versions }: Field, w: Writer): void {
  const ordered =
    versions.length === 1 ? versions : versions.toSorted((a, b) => slots.actors.compare(a.actor, b.actor));
  for (const version of ordered) {
    if (version.time === REMOVED_TIME) continue;
    writeActor(slots, version.actor, w);
    w.uint(version.dot);
    appendWrite(version, w);
  }
}

function appendWrite({ bytes, end, start, time }: Version, w: Writer): void {
  w.uint(time);
  w.append(bytes, start, end);
}
