/** Reads the values of a row in place (row.ts). A reader is valid until the next change or safe point of the store. */
import { Reader } from '../../base/bytes.js';
import { EncodedPrimitive } from '../../base/encoded-primitive.js';
import { readCheckedValue, type Value } from '../../base/value.js';
import { FIRST_BLOCK, NO_SLOT, type Slots } from '../memory/slots.js';
import { REMOVED } from '../merge/observed-remove.js';
import { type Shape, shapeWithId } from './shape.js';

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

  /** The last entry that was read from disk, which a query needs once for each field. */
  #spilled:
    | { readonly stored: number; readonly dot: number; readonly actor: number; readonly bytes: Uint8Array }
    | undefined;

  /** Errors: DISK_FAILED. */
  open(slots: Slots, head: number): this {
    const { dot: shapeId, next: first } = slots.load(head);
    let shown = NO_SLOT;
    let stored = REMOVED;
    for (let slot = first; slot !== NO_SLOT;) {
      const { value, next } = slots.load(slot);
      if (value !== REMOVED && (shown === NO_SLOT || isLater(slots, slot, shown))) {
        shown = slot;
        stored = value;
      }
      slot = next;
    }
    this.shape = shown === NO_SLOT ? NO_FIELDS : shapeWithId(shapeId);
    if (stored >= FIRST_BLOCK) return this.openEntry(slots.arena.bufferOf(stored), slots.arena.startOf(stored));
    return shown === NO_SLOT ? this : this.openEntry(this.#readSpilled(slots, shown), 0);
  }

  #readSpilled(slots: Slots, slot: number): Uint8Array {
    const { actor, dot, value: stored } = slots.load(slot);
    if (this.#spilled?.stored !== stored || this.#spilled.dot !== dot || this.#spilled.actor !== actor)
      this.#spilled = { stored, dot, actor, bytes: slots.arena.view(stored).slice() };
    return this.#spilled.bytes;
  }

  /** After a rollback, whose dots are used again. */
  forgetSpilled(): void {
    this.#spilled = undefined;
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

/** The rule of registers for concurrent writes: by time, then by actor. */
function isLater(slots: Slots, a: number, b: number): boolean {
  const timeOf = (slot: number): number => new Reader(slots.arena.view(slots.value(slot))).uint();
  return (timeOf(a) - timeOf(b) || slots.actors.compare(slots.actor(a), slots.actor(b))) > 0;
}
