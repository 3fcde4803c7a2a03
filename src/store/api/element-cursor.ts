/**
 * A map, set, sorted set, list or stream, opened on bytes for one synchronous command. Names and values are read and
 * written in place, so a command allocates only its cursor.
 *
 * Keys and names must be valid UTF-8, and keys must not be reserved. A write creates the key if necessary, ends the
 * selection, and leaves the cursor at its element. A span is valid only until the store is used again.
 *
 * Errors of writes: KEY_TOO_LONG, VALUE_TOO_LARGE, OUT_OF_MEMORY, TOO_MANY_KEYS; then nothing has changed.
 */
import type { Writer } from '../../base/bytes.js';
import type { Span } from '../../base/span.js';
import type { Storable } from '../../base/value.js';
import type { Bound } from '../../crdt/containers/sorted.js';
import {
  addElement,
  type Content,
  incrementPlainField,
  incrementScore,
  notePop,
  type Pairs,
  pushItem,
  putItem,
  removeCurrent,
  removeRange,
  setInRow,
  setPlainField,
  setScore,
} from '../writes/elements/element-writes.js';
import { Elements } from '../writes/elements/elements.js';
import { forReading, isRow } from '../writes/elements/row-elements.js';
import {
  addEntry,
  entryCountOf,
  largestIdOf,
  rankOfId,
  removeOldest,
  traceOf,
} from '../writes/elements/stream-entries.js';

/** The members that name cells, or lead to the replica. */
type Hidden = 'access' | 'replica' | 'container' | 'cell' | 'lookupVersion' | 'order' | 'next';

export interface ElementReader extends Omit<Elements, Hidden> {
  /** Moves to the next selected element, which must exist. */
  next(): this;
}

export interface ElementCursor extends Omit<WritableElements, Hidden> {
  next(): this;
}

/** Only the engine creates it. Front ends see it as an `ElementCursor`. */
export class WritableElements extends Elements {
  /** A cursor that leaves a row as it is. Reading through this one would give each field a cell. */
  forReading(): ElementReader {
    return forReading(this);
  }

  /** Whether both cursors have opened the same key, which must exist. */
  hasKeyOf(other: ElementCursor): boolean {
    return this.container === (other as WritableElements).container;
  }

  /** Removes the current element, which must exist. */
  removeCurrent(): void {
    removeCurrent(this);
  }

  /** Removes the existing ones of the ranks [from, to), and returns their number. */
  removeRange(from: number, to: number): number {
    return removeRange(this, from, to);
  }

  // Maps.

  /** Whether all fields are stored in the key's own cell. */
  get isRow(): boolean {
    return isRow(this);
  }

  /** Sets all fields at once. Returns how many are new; undefined if they must be set one by one. */
  setInRow(pairs: Pairs, first: number, time: number): number | undefined {
    return setInRow(this, pairs, first, time);
  }

  /** Returns 'shared', and changes nothing, if the field has an expiry or also exists as another type. */
  setPlainField(name: Span, content: Content, time: number): 'created' | 'replaced' | 'shared' {
    return setPlainField(this, name, content, time);
  }

  /** Returns the sum; undefined, without a change, unless it is a safe integer and the field has a single type. */
  incrementPlainField(name: Span, n: number): number | undefined {
    return incrementPlainField(this, name, n);
  }

  // Sets and sorted sets.

  /** Returns whether the element is new. */
  addElement(name: Span): boolean {
    return addElement(this, name);
  }

  /** Returns the previous score. A `bound` requires that BEST_SCORES has passed the version gate. */
  setScore(name: Span, score: number, bound?: Bound): number | undefined {
    return setScore(this, name, score, bound);
  }

  /** Returns the new score. If that is NaN, nothing has changed. */
  incrementScore(name: Span, n: number): number {
    return incrementScore(this, name, n);
  }

  // Lists.

  pushItem(content: Content, isAtStart: boolean): void {
    pushItem(this, content, isAtStart);
  }

  /** Replaces the item with this name. */
  putItem(name: string, content: Content): void {
    putItem(this, name, content);
  }

  /** Call it before a write uses an item that it removes. */
  notePop(): void {
    notePop(this);
  }

  // Streams.

  get entryCount(): number {
    return entryCountOf(this);
  }

  /** How many entries have been trimmed from the start. */
  get trimmedCount(): number {
    return traceOf(this).removed;
  }

  /** The largest identifier that the stream has had; `0-0` if it is new. */
  get largestId(): string {
    return largestIdOf(this);
  }

  /** The number of entries before a valid identifier. With `orEqual`, that entry counts too. */
  rankOfId(id: string, orEqual: boolean): number {
    return rankOfId(this, id, orEqual);
  }

  /** Returns false if no larger identifier is left. @param id undefined for the next one */
  addEntry(value: Storable | Writer, id: string | undefined): boolean {
    return addEntry(this, value, id);
  }

  /** @param count at most the number of entries */
  removeOldest(count: number): void {
    removeOldest(this, count);
  }
}
