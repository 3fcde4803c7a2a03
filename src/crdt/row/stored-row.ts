/**
 * A row in memory (row.ts). Its head is a CELL slot, which refers to one block, and has the counts of the fields in
 * place of a dot. A slot for each actor follows, with its last dot, so that the row is sent like any other state.
 *
 *   block = length of the names; for each field: code of its name, or SPELLED, length and name; body (row-body.ts)
 */
import { type Reader, Writer } from '../../base/bytes.js';
import { cloneChain } from '../merge/chain.js';
import { REMOVED } from '../merge/observed-remove.js';
import { CELL, FIRST_BLOCK, NO_SLOT, type Slots } from '../memory/slots.js';
import { type FieldName, MAX_NAME_BYTES, nameIn, NameTable, SPELLED } from './names.js';
import { type EncodedRow, fieldsIn, readerAt } from './row-body.js';
import type { Run } from './runs.js';

/** The counts have this many values each. Merges can exceed the limit of a write, but not so far. */
export const MAX_MERGED_FIELDS: number = 2 ** 15;

const names = new Writer();
const block = new Writer();
/** Rises with each row that is stored or freed. */
let changes = 0;
/** The last block that was read from disk, which a query needs once for each field. */
let spilled:
  | { readonly table: NameTable; readonly head: number; readonly changes: number; readonly bytes: Uint8Array }
  | undefined;

export function rowChanges(): number {
  return changes;
}

/** Whether the row has the uniform form (uniform-codec.ts). */
export function isUniform(slots: Slots, head: number): boolean {
  return (slots.dot(head) & 1) === 1;
}

export function liveCountOf(slots: Slots, head: number): number {
  return (slots.dot(head) >>> 1) & (MAX_MERGED_FIELDS - 1);
}

/** The number of fields, removed ones included. */
export function widthOf(slots: Slots, head: number): number {
  return slots.dot(head) >>> 16;
}

export function namesOf(slots: Slots): NameTable {
  return (slots.rowNames ??= new NameTable());
}

/** A reader at the start of the block, which may go on beyond its end. Errors: DISK_FAILED. */
export function openBlock(slots: Slots, head: number): Reader {
  const stored = slots.value(head);
  if (stored >= FIRST_BLOCK) return readerAt(slots.arena.bufferOf(stored), slots.arena.startOf(stored));
  const table = namesOf(slots);
  if (spilled?.table !== table || spilled.head !== head || spilled.changes !== changes)
    spilled = { table, head, changes, bytes: slots.arena.view(stored) };
  return readerAt(spilled.bytes, 0);
}

export function readName(r: Reader, table: NameTable): FieldName {
  const code = r.uint();
  if (code !== SPELLED) return table.nameWith(code);
  return nameIn(r.source, r.skipBytes(MAX_NAME_BYTES), r.position) as FieldName;
}

/** Valid until the next change or safe point of the store. Errors: DISK_FAILED. */
export function loadRow(slots: Slots, head: number): EncodedRow {
  const r = openBlock(slots, head);
  const end = r.position + slots.arena.lengthOf(slots.value(head));
  const table = namesOf(slots);
  const list: FieldName[] = [];
  for (const start = r.uint() + r.position; r.position < start;) list.push(readName(r, table));
  // Most rows have one actor, and the first `push` to an empty array would reserve room for 17.
  const first = slots.next(head);
  const actors = [slots.actor(first)];
  const dots = [slots.dot(first)];
  for (let slot = slots.next(first); slot !== NO_SLOT;) {
    const { actor, dot, next } = slots.load(slot);
    actors.push(actor);
    dots.push(dot);
    slot = next;
  }
  return { names: list, liveCount: liveCountOf(slots, head), actors, dots, bytes: r.source, start: r.position, end };
}

/** Valid as long as the result of `loadRow`. None for an empty state. */
export function loadFields(slots: Slots, head: number): Run[] {
  return head === NO_SLOT ? [] : fieldsIn(loadRow(slots, head));
}

/** Replaces a state, which may be empty. Returns the new head. */
export function storeRow(slots: Slots, head: number, row: EncodedRow, hasUniformForm: boolean): number {
  const table = namesOf(slots);
  names.restart();
  for (const name of row.names) {
    const code = table.acquire(name);
    names.uint(code);
    if (code === SPELLED) names.bytes(name.bytes);
  }
  block.restart();
  block.uint(names.length);
  block.append(names.buffer, 0, names.length);
  block.append(row.bytes, row.start, row.end);
  let own = head;
  if (own === NO_SLOT) own = slots.push(NO_SLOT, CELL, 0, slots.storeBytes(block.buffer, 0, block.length));
  else {
    releaseNames(slots, own);
    slots.setValue(own, slots.arena.replace(slots.value(own), block.buffer, 0, block.length, slots.owner));
    slots.freeChain(slots.next(own));
  }
  slots.setDot(own, (row.names.length << 16) | (row.liveCount << 1) | (hasUniformForm ? 1 : 0));
  let chain = NO_SLOT;
  for (let i = row.actors.length - 1; i >= 0; i--)
    chain = slots.push(chain, row.actors[i] as number, row.dots[i] as number, REMOVED);
  slots.link(own, chain);
  slots.foldedFields += row.names.length;
  changes++;
  return own;
}

/** Errors: DISK_FAILED. */
export function cloneRow(slots: Slots, head: number): number {
  if (head === NO_SLOT) return head;
  countUses(slots, head, 1);
  const copy = slots.copyBytes(slots, slots.value(head));
  slots.foldedFields += widthOf(slots, head);
  changes++;
  // The inline slot must stay free for the head.
  const { inline } = slots;
  slots.inline = NO_SLOT;
  const chain = cloneChain(slots, slots.next(head));
  slots.inline = inline;
  return slots.push(chain, CELL, slots.dot(head), copy);
}

export function freeRow(slots: Slots, head: number): void {
  if (head === NO_SLOT) return;
  releaseNames(slots, head);
  slots.release(slots.value(head));
  slots.freeChain(head);
  changes++;
}

function releaseNames(slots: Slots, head: number): void {
  slots.foldedFields -= widthOf(slots, head);
  try {
    countUses(slots, head, -1);
  } catch (error) {
    // Keeping a few names is better than failing in the middle of a change.
    if ((error as { code?: unknown }).code !== 'DISK_FAILED') throw error;
  }
}

function countUses(slots: Slots, head: number, change: 1 | -1): void {
  const table = namesOf(slots);
  const r = openBlock(slots, head);
  for (const end = r.uint() + r.position; r.position < end;) {
    const code = r.uint();
    if (code === SPELLED) r.skipBytes(MAX_NAME_BYTES);
    else table.countUse(code, change);
  }
}
