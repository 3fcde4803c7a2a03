/**
 * Base class of the handles for values in order, such as lists and streams. Each value is a cell of its own with the
 * state of a register; the names of the cells determine the order. A *position* counts the values from 0 in that
 * order, and `sortedIndex` returns the tree that maps positions to cells, or undefined if there are no values.
 */
import type { LazyValue, Storable } from '../../../base/value.js';
import * as registers from '../../../crdt/register/register.js';
import { NO_CELL } from '../../replica/cells/cells.js';
import { ContainerHandle } from './container.js';
import { admitValue } from '../../writes/large-items.js';
import { Elements } from '../../writes/elements/elements.js';
import { assignValue } from '../../writes/elements/cell-writes.js';

/** For up to so many cells, a plain array is faster than the typed arrays of `OrderTree.copy`. */
const FEW_CELLS = 128;

export abstract class OrderedValues extends ContainerHandle {
  /** The cells at the positions [from, to). */
  protected cellsIn(from: number, to: number): ArrayLike<number> {
    const index = this.sortedIndex();
    if (index !== undefined && to - from > FEW_CELLS) return index.copy(Math.max(0, from), to).cells;
    const cells: number[] = [];
    index?.range(Math.max(0, from), to, (cell) => void cells.push(cell));
    return cells;
  }

  /** The name of the cell at this position; undefined if there is none. */
  protected nameAt(position: number): string | undefined {
    const cell = position < 0 ? undefined : this.cellsIn(position, position + 1)[0];
    return cell === undefined ? undefined : this.access.replica.cells.name(cell);
  }

  /** The value of a cell; undefined for NO_CELL or a removed value. */
  protected valueIn(cell: number): LazyValue | undefined {
    const { cells, slots } = this.access.replica;
    return cell === NO_CELL ? undefined : registers.lazyValue(slots, cells.head(cell));
  }

  /**
   * Sets the value of the cell `name`, and creates the cell if necessary.
   * @param time the hybrid-clock timestamp, which decides between concurrent writes
   */
  protected writeValue(name: string, value: Storable, time: number = this.access.replica.clock.next()): void {
    admitValue(this.access, value);
    assignValue(this.access, this.writableElementCell(name), value, time);
  }

  /** A 48-bit number for the identifier of a new value, unique with high probability. */
  protected newUniqueNumber(): number {
    return this.access.uniqueNumbers.next();
  }

  /** A new cursor for the values. */
  protected get elements(): Elements {
    return new Elements(this.access, this.tag, this.key, this.mergedContainer());
  }
}
