/** Reads the values of a row in place (row.ts). A reader is valid until the next change or safe point of the store. */
import { Reader } from '../../base/bytes.js';
import { EncodedPrimitive } from '../../base/encoded-primitive.js';
import { readCheckedValue, type Value } from '../../base/value.js';
import { FIRST_BLOCK, NO_SLOT, type Slots } from '../memory/slots.js';
import { REMOVED } from '../merge/observed-remove.js';
import { shapeOf } from './row.js';
import type { Shape } from './shape.js';

const primitive = new EncodedPrimitive();
const NO_FIELDS: Shape = { id: -1, bytes: new Uint8Array(0), names: [], encodedNames: [], indexes: new Map() };

export class RowReader {
  /** That of a removed row has no names. */
  shape: Shape = NO_FIELDS;
  bytes: Uint8Array = NO_FIELDS.bytes;
  /** Where the time ends, and the first field begins. */
  timeEnd = 0;
  /** The encoded value to which `seek` has moved. */
  start = 0;
  end = 0;
  #index = -1;

  /** Returns false if the row has concurrent writes, of which only its registers know the winner. */
  open(slots: Slots, head: number): boolean {
    let stored = REMOVED;
    for (let slot = slots.next(head); slot !== NO_SLOT;) {
      const { value, next } = slots.load(slot);
      if (value !== REMOVED && stored !== REMOVED) return false;
      if (value !== REMOVED) stored = value;
      slot = next;
    }
    const { arena } = slots;
    this.shape = stored === REMOVED ? NO_FIELDS : shapeOf(slots, head);
    if (stored >= FIRST_BLOCK) this.openEntry(arena.bufferOf(stored), arena.startOf(stored));
    else if (stored !== REMOVED) this.openEntry(arena.view(stored), 0);
    return true;
  }

  openEntry(bytes: Uint8Array, start: number): this {
    let last = start;
    while ((bytes[last] as number) > 127) last++;
    this.bytes = bytes;
    this.timeEnd = this.end = last + 1;
    this.#index = -1;
    return this;
  }

  seek(index: number): this {
    const { bytes } = this;
    if (index < this.#index) {
      this.#index = -1;
      this.end = this.timeEnd;
    }
    for (; this.#index < index; this.#index++) {
      let at = this.end;
      let length = bytes[at++] as number;
      if (length > 127) length = (length & 127) | ((bytes[at++] as number) << 7);
      this.start = at;
      this.end = at + length;
    }
    return this;
  }

  /** Moves to a field. Returns false if the row lacks it. */
  find(name: string): boolean {
    const index = this.shape.indexes.get(name);
    if (index !== undefined) this.seek(index);
    return index !== undefined;
  }

  get value(): Value {
    const { bytes, start, end } = this;
    return primitive.read(bytes, start) ? primitive.value : readCheckedValue(new Reader(bytes.subarray(start, end)));
  }
}
