/**
 * Sets many fields of a map at once, if all of them are registers. This is the usual case, and holds for all
 * documents of collections.
 *
 * `prepare` encodes the values, compares them with the present ones, and checks everything that can fail. So `write`
 * needs no rollback, which would copy each state before its change. All fields get the same time: if two regions write
 * a document at once, the fields that both have changed come from the same region.
 *
 * Example: a document has the fields { state: 'queued', at: 5 }, and is updated with { state: 'up', at: 5 }. `prepare`
 * finds both fields, and `write` changes only `state`. A whole `set` writes both.
 *
 * Cost: a tenth of a microsecond per field that stays the same, and three times as much for one that changes.
 */
import { Writer } from '../../../base/bytes.js';
import { toStorable, writeValue } from '../../../base/value.js';
import * as registers from '../../../crdt/register/register.js';
import { NO_BLOCK } from '../../../crdt/memory/slots.js';
import { CONTESTED, LIVE, NO_CELL } from '../../replica/cells/cells.js';
import { type ChildName, childName } from '../../replica/cells/child-name.js';
import type { Replica } from '../../replica/replica.js';
import type { WriteGuard } from '../write-guard.js';
import { isLargeValue } from '../large-items.js';
import { type Access, assignEncoded } from './cell-writes.js';
import type { WrittenFields } from './written-fields.js';
import { NOT_WRITTEN, writeShortPrimitive } from '../../../base/encoded-primitive.js';
import { SMALL_KEY_BYTES, SMALL_VALUE_BYTES } from '../../../base/limits.js';
import { isSameBytes, nameOf } from '../../../crdt/row/names.js';
import type { RowReader } from '../../../crdt/row/row-reader.js';
import { editRow, takesRow } from './row-writes.js';

const REGISTER = registers.register.tag;
/** Cells that a write can need besides the cells of the fields: the map, its expiry, and one that must stay free. */
const OTHER_CELLS = 3;
/** Room for a timestamp and any result of `writeShortPrimitive`. */
const SHORT_WRITE_BYTES = 144;
/** The cells of a new map, as many as `Containers.fill` takes. */
const NEW_CELLS = new Int32Array(64);

/** What happens to a field that has the given value already. Only a written one counts against a concurrent write. */
export type EqualFields = 'written' | 'skipped';

/** A field in `prepare` and `write`. These objects are reused, so that a write allocates little. */
interface PreparedField {
  name: ChildName;
  /** Its cell; NO_CELL if it must be created. */
  cell: number;
  /** The range of `#encoded` with the write: its time, then its value. Empty if the field stays as it is. */
  start: number;
  end: number;
}

export class RegisterFields {
  readonly #replica: Replica;
  readonly #guard: WriteGuard;
  readonly #access: Access;
  readonly #encoded = new Writer();
  readonly #fields: PreparedField[] = [];
  /** The number of `#fields` that are in use. */
  #count = 0;
  #time = 0;
  #timeBytes = 0;

  constructor(access: Access) {
    this.#access = access;
    this.#replica = access.replica;
    this.#guard = access.guard;
  }

  /**
   * Prepares the fields for `write`, which must follow at once. Returns false if the caller must set them another way:
   * a field is large or no register, the limit of cells is near, or received writes are not merged yet (`overlay`).
   * Errors: BAD_VALUE, VALUE_TOO_LARGE, BAD_ARGUMENT, KEY_TOO_LONG, OUT_OF_MEMORY. Also throws if the store refuses all
   * writes, for example because the node is stopping.
   * @param mapCell the cell of the map, or NO_CELL if it must be created
   */
  prepare(mapCell: number, fields: WrittenFields, equal: EqualFields): boolean {
    const { names } = fields;
    const replica = this.#replica;
    const { cells, slots } = replica;
    if (replica.overlay !== undefined || cells.room < names.length + OTHER_CELLS) return false;

    // A getter that writes to the store would overwrite `#fields` and `#encoded` while they are in use.
    fields.encodeObjects();
    this.#guard.checkWritable();
    const isFolded = replica.rows.isFolded(mapCell);
    if (!this.#findCells(isFolded ? NO_CELL : mapCell, names)) return false;
    const encoded = this.#encoded;
    encoded.restart();
    encoded.uint((this.#time = replica.clock.next()));
    const timeBytes = (this.#timeBytes = encoded.length);
    const timeLow = encoded.view.getInt32(0, true);
    const timeHigh = encoded.view.getInt32(4, true);
    for (let i = 0; i < names.length; i++) {
      const field = this.#fields[i] as PreparedField;
      field.start = encoded.extend(SHORT_WRITE_BYTES);
      const valueStart = field.start + timeBytes;
      const { view } = encoded;
      view.setUint32(field.start, timeLow, true);
      view.setUint32(field.start + 4, timeHigh, true);
      if (!this.#encodeValue(fields, i, valueStart)) return false;
      const isUnchanged =
        equal === 'skipped' &&
        field.cell !== NO_CELL &&
        registers.showsEncoded(slots, cells.head(field.cell), encoded.buffer, valueStart, encoded.length);
      field.end = isUnchanged ? field.start : encoded.length;
      // Each changed field counts as one write that needs memory.
      if (!isUnchanged && !isFolded) this.#guard.checkMemory();
    }
    if (isFolded && (equal === 'written' || this.#compareWithRow(mapCell))) this.#guard.checkMemory();
    return true;
  }

  /** Writes a value from `start` on, and gives back the unused room. Returns false if the value is large. */
  #encodeValue(fields: WrittenFields, index: number, start: number): boolean {
    const encoded = this.#encoded;
    const end = fields.isEncoded ? NOT_WRITTEN : writeShortPrimitive(encoded.view, start, fields.values[index]);
    encoded.extend((end === NOT_WRITTEN ? start : end) - encoded.length);
    if (end !== NOT_WRITTEN) return true;
    if (fields.isEncoded) return fields.copyValue(index, encoded, SMALL_VALUE_BYTES);
    const value = toStorable(fields.values[index], fields.names[index]);
    if (isLargeValue(value)) return false;
    writeValue(encoded, value);
    return true;
  }

  /** Empties the fields that a row has already. Returns whether any other is left. */
  #compareWithRow(mapCell: number): boolean {
    const row = this.#replica.rows.read(mapCell) as RowReader;
    let hasChanges = false;
    for (let i = 0; i < this.#count; i++) {
      const field = this.#fields[i] as PreparedField;
      const isUnchanged =
        row.find(field.name.text) &&
        isSameBytes(row.bytes, row.start, row.end, this.#encoded.buffer, field.start + this.#timeBytes, field.end);
      if (isUnchanged) field.end = field.start;
      else hasChanges = true;
    }
    return hasChanges;
  }

  /** Fills `#fields` with the names and their cells. Returns false if a field has a cell of another type. */
  #findCells(mapCell: number, names: readonly string[]): boolean {
    const { cells, slots } = this.#replica;
    this.#count = names.length;
    let previousCell = mapCell;
    for (let i = 0; i < names.length; i++) {
      const text = names[i] as string;
      const field = (this.#fields[i] ??= { name: childName(text), cell: NO_CELL, start: 0, end: 0 });
      if (field.name.text !== text) field.name = childName(text);
      const { name } = field;
      if (!name.isValid) return false;
      // Try `previousCell + 1` first, because fields that were created together usually have consecutive cell numbers.
      const cell = mapCell === NO_CELL ? NO_CELL : cells.findChild(previousCell + 1, REGISTER, name, mapCell);
      if (cell !== NO_CELL) previousCell = cell;
      // `findChild` sets `rival` if it meets a cell of another type with this name. The flag CONTESTED means that
      // regions have created the field with different types.
      const hasOtherType = mapCell !== NO_CELL && (cells.rival !== NO_CELL || cells.hasFlag(cell, CONTESTED));
      if (hasOtherType) return false;
      field.cell = cell;
    }
    // Prefetch the stored values, which `prepare` compares next. In a separate tight loop, the cache misses overlap.
    for (let i = 0; i < names.length; i++) {
      const block = slots.soleBlock(cells.head((this.#fields[i] as PreparedField).cell));
      if (block !== NO_BLOCK) slots.arena.prefetch(block);
    }
    return true;
  }

  /** Whether the last `prepare` has found that all fields differ, so that `write` skips none. */
  get writesAll(): boolean {
    for (let i = 0; i < this.#count; i++) {
      const { start, end } = this.#fields[i] as PreparedField;
      if (start === end) return false;
    }
    return true;
  }

  /** Writes the fields that `prepare` has found to differ. @param mapCell the cell of the map */
  write(mapCell: number): void {
    const replica = this.#replica;
    const { cells, containers } = replica;
    if (this.#writeRow(mapCell)) return;
    replica.rows.unfold(mapCell);
    // A transaction would not undo `#fill`, and a long key can still be refused at its first write.
    const canFill =
      !this.#guard.isActive && containers.size(mapCell) === 0 && cells.keyLength(mapCell) <= SMALL_KEY_BYTES;
    if (canFill && this.#count <= NEW_CELLS.length) return this.#fill(mapCell);
    for (let i = 0; i < this.#count; i++) {
      const { name, cell, start, end } = this.#fields[i] as PreparedField;
      if (start === end) continue;
      const field = cell === NO_CELL ? replica.findOrCreate(REGISTER, cells.encodeChild(name, mapCell), mapCell) : cell;
      assignEncoded(this.#access, field, this.#encoded.buffer, start, end);
    }
  }

  #writeRow(mapCell: number): boolean {
    if (!takesRow(this.#access, mapCell, this.#count, (this.#fields[0] as PreparedField).name.text)) return false;
    return editRow(this.#access, mapCell, (edit) => {
      for (let i = 0; i < this.#count; i++) {
        const { name, start, end } = this.#fields[i] as PreparedField;
        if (start !== end) edit.set(nameOf(name.text), this.#time, this.#encoded.buffer, start + this.#timeBytes, end);
      }
    });
  }

  /** Writes the fields of a new map, and updates the indexes once for all of them. */
  #fill(mapCell: number): void {
    const { cells, containers, keyBirths } = this.#replica;
    for (let i = 0; i < this.#count; i++) {
      const { name, start, end } = this.#fields[i] as PreparedField;
      const cell = cells.create(REGISTER, cells.encodeChild(name, mapCell), mapCell, LIVE);
      keyBirths.note(cell);
      assignEncoded(this.#access, cell, this.#encoded.buffer, start, end);
      NEW_CELLS[i] = cell;
    }
    containers.fill(mapCell, NEW_CELLS, this.#count);
    this.#access.reindex(mapCell);
  }
}
