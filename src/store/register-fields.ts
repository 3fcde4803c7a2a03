/**
 * Sets many fields of a map at once, if all of them are registers. This is the usual case, and holds for all
 * documents of collections.
 *
 * `prepare` encodes the values, compares them with the present ones, and checks everything that can fail. So `write`
 * needs no rollback, which would copy each state before its change. All fields get the same time: if two regions write
 * a document at once, the fields that both have changed come from the same region.
 *
 * Example: a document has the fields { state: 'queued', at: 5 }, and is set to { state: 'up', at: 5 }. `prepare` finds
 * both fields, and `write` changes only `state`.
 *
 * Cost: a tenth of a microsecond per field that stays the same, and three times as much for one that changes.
 */
import { Writer } from '../base/bytes.js';
import { checkField } from '../base/element.js';
import { toStorable, writeValue } from '../base/value.js';
import * as registers from '../crdt/register.js';
import { NO_BLOCK } from '../crdt/slots.js';
import type { CellWriter } from './cell-writer.js';
import { CONTESTED, LIVE, NO_CELL } from './cells.js';
import { childName } from './child-name.js';
import { overwriteLiveRegister } from './register-overwrite.js';
import type { Replica } from './replica.js';
import type { WriteGuard } from './write-guard.js';
import { SMALL_ELEMENT_BYTES } from '../base/limits.js';
import { fitsInBytes } from '../base/text.js';
import { isLargeValue } from './large-items.js';

const REGISTER = registers.register.tag;
/** Cells that a write can need besides the cells of the fields: the map, its expiry, and one that must stay free. */
export const OTHER_CELLS = 3;

/** A field in `prepare` and `write`. These objects are reused, so that a write allocates little. */
interface PreparedField {
  name: string;
  /** Its cell; NO_CELL if it must be created. */
  cell: number;
  /** The range of `#encoded` with the write: its time, then its value. Empty if the field stays as it is. */
  start: number;
  end: number;
}

export class RegisterFields {
  readonly #replica: Replica;
  readonly #guard: WriteGuard;
  readonly #writer: CellWriter;
  readonly #encoded = new Writer();
  readonly #fields: PreparedField[] = [];
  /** The number of `#fields` that are in use. */
  #count = 0;

  constructor(replica: Replica, guard: WriteGuard, writer: CellWriter) {
    this.#replica = replica;
    this.#guard = guard;
    this.#writer = writer;
  }

  /**
   * Prepares the fields for `write`, which must follow at once. Returns false if the caller must set them another way:
   * a field is large or no register, the limit of cells is near, or received writes are not merged yet (`overlay`).
   * Errors: BAD_VALUE, VALUE_TOO_LARGE, BAD_ARGUMENT, KEY_TOO_LONG, OUT_OF_MEMORY. Also throws if the store refuses all
   * writes, for example because the node is stopping.
   * @param mapCell the cell of the map, or NO_CELL if it must be created
   * @param given the value of each field, at the index of its name
   */
  prepare(mapCell: number, names: readonly string[], given: readonly unknown[]): boolean {
    const replica = this.#replica;
    const { cells, slots } = replica;
    if (replica.overlay !== undefined || cells.room < names.length + OTHER_CELLS) return false;

    // Convert all values first. A value can have a getter that writes to the store, which would overwrite `#fields` and
    // `#encoded` while they are in use.
    const values = names.map((name, i) => toStorable(given[i], name));
    if (values.some(isLargeValue)) return false;
    this.#guard.checkWritable();
    if (!this.#findCells(mapCell, names)) return false;
    const encoded = this.#encoded;
    encoded.restart();
    const time = replica.clock.next();
    for (let i = 0; i < names.length; i++) {
      const field = this.#fields[i] as PreparedField;
      field.start = encoded.length;
      encoded.uint(time);
      const valueStart = encoded.length;
      writeValue(encoded, values[i] as never);
      const isUnchanged =
        field.cell !== NO_CELL &&
        registers.showsEncoded(slots, cells.head(field.cell), encoded.buffer, valueStart, encoded.length);
      field.end = isUnchanged ? field.start : encoded.length;
      // Each changed field counts as one write that needs memory.
      if (!isUnchanged) this.#guard.checkMemory();
    }
    return true;
  }

  /** Fills `#fields` with the names and their cells. Returns false if a field has a cell of another type. */
  #findCells(mapCell: number, names: readonly string[]): boolean {
    const { cells, slots } = this.#replica;
    this.#count = names.length;
    let previousCell = mapCell;
    for (let i = 0; i < names.length; i++) {
      const name = names[i] as string;
      if (!fitsInBytes(name, SMALL_ELEMENT_BYTES)) return false;
      // Try `previousCell + 1` first, because fields that were created together usually have consecutive cell numbers.
      const cell =
        mapCell === NO_CELL ? NO_CELL : cells.findChild(previousCell + 1, REGISTER, childName(name), mapCell);
      if (cell === NO_CELL) checkField(name);
      else previousCell = cell;
      // `findChild` sets `rival` if it meets a cell of another type with this name. The flag CONTESTED means that
      // regions have created the field with different types.
      const hasOtherType = mapCell !== NO_CELL && (cells.rival !== NO_CELL || cells.hasFlag(cell, CONTESTED));
      if (hasOtherType) return false;
      const field = (this.#fields[i] ??= { name, cell, start: 0, end: 0 });
      field.name = name;
      field.cell = cell;
    }
    // Prefetch the stored values, which `prepare` compares next. In a separate tight loop, the cache misses overlap.
    for (let i = 0; i < names.length; i++) {
      const block = slots.soleBlock(cells.head((this.#fields[i] as PreparedField).cell));
      if (block !== NO_BLOCK) slots.arena.prefetch(block);
    }
    return true;
  }

  /** Writes the fields that `prepare` has found to differ. @param mapCell the cell of the map */
  write(mapCell: number): void {
    const replica = this.#replica;
    const { buffer } = this.#encoded;
    // Reclaim the memory of released values now. Compaction moves values, so it must not run during a change.
    replica.slots.compact();
    for (let i = 0; i < this.#count; i++) {
      const field = this.#fields[i] as PreparedField;
      const { cell, start, end } = field;
      if (start === end) continue;
      if (replica.cells.hasFlag(cell, LIVE)) overwriteLiveRegister(replica, this.#guard, cell, buffer, start, end);
      else this.#writeAbsent(mapCell, field);
    }
  }

  /** Writes a field that is new or was removed. */
  #writeAbsent(mapCell: number, { name, cell, start, end }: PreparedField): void {
    const replica = this.#replica;
    const { cells, self, slots } = replica;
    const { buffer } = this.#encoded;
    const fieldCell = cell === NO_CELL ? replica.findOrCreate(REGISTER, cells.encode(name, mapCell), mapCell) : cell;
    this.#writer.mutate(fieldCell, (head, dot) => registers.assignEncoded(slots, head, self, dot, buffer, start, end));
  }
}
