/**
 * Detects counters to which disconnected nodes assigned different scales (numbers of decimal places). The increments
 * made before the nodes connected have mixed units that can no longer be separated. Such a counter refuses decimal
 * reads and writes until it is reset under one scale.
 *
 * Example: disconnected from each other, `us` creates a counter with two decimal places, and `eu` with three. Both add
 * 1.5. The sum of 150 and 1,500 units means nothing.
 *
 * The scale is stored in a register under a reserved name, which keeps all concurrent values.
 * Cost: one register read whenever a scale changes; none for other keys.
 */
import * as register from '../../../crdt/register/register.js';
import type { Slots } from '../../../crdt/memory/slots.js';
import type { Cells } from '../cells/cells.js';
import { RESERVED, reservedKey } from '../reserved-names.js';

const PREFIX = reservedKey(RESERVED.scale);
/** The first four bytes of the prefix as a little-endian word, for a comparison without creating a string. */
const PREFIX_WORD = 0x61637300;

/** Name of the register that holds a counter's scale. */
export function scaleName(key: string): string {
  return PREFIX + key;
}

export class ScaleConflicts {
  /** Conflicting scales per counter, ascending. */
  readonly disputed: Map<string, readonly number[]> = new Map();
  /** A version number, incremented when any scale may have changed. Counter handles then discard their cached scale. */
  changes = 0;

  /** Updates `disputed` if the cell is a scale register. The replica calls this after any reserved key has changed. */
  note(cells: Cells, slots: Slots, cell: number): void {
    // `keyWord(cell, 0)` is the first four bytes of the cell's name, and `tag` is its data type.
    const isScale = cells.keyWord(cell, 0) === PREFIX_WORD && cells.tag(cell) === register.register.tag;
    if (!isScale) return;
    this.changes++;
    const scales = new Set(register.values(slots, cells.head(cell)) as number[]);
    const key = cells.name(cell).slice(PREFIX.length);
    if (scales.size > 1)
      this.disputed.set(
        key,
        [...scales].sort((a, b) => a - b),
      );
    else this.disputed.delete(key);
  }
}
