/** Reads the live fields of a row in place (row.ts). A reader is valid until the next change or safe point of the store. */
import { Reader } from '../../base/bytes.js';
import { EncodedPrimitive } from '../../base/encoded-primitive.js';
import { readCheckedValue, type Value } from '../../base/value.js';
import { FIRST_BLOCK, NO_SLOT, type Slots } from '../memory/slots.js';
import { NO_BYTES } from './fields.js';
import { type FieldName, nameIn, NameTable, SPELLED } from './names.js';
import { liveCountOf, namesOf, openBlock, readName, rowChanges } from './stored-row.js';

const primitive = new EncodedPrimitive();
const [NO_NAMES, NO_READER] = [new NameTable(), new Reader(NO_BYTES)];

export class RowReader {
  /** The number of live fields. */
  size = 0;
  bytes: Uint8Array = NO_BYTES;
  /** The encoded value to which `seek` has moved. */
  start = 0;
  end = 0;
  #index = -1;
  #valuesAt = 0;
  #table = NO_NAMES;
  /** Is before the name with the index `#nextName`. */
  #names = NO_READER;
  #namesAt = 0;
  #nextName = 0;
  #head = NO_SLOT;
  #stored = Number.NaN;
  #changes = 0;

  /** Errors: DISK_FAILED. */
  open(slots: Slots, head: number): this {
    const stored = slots.value(head);
    // A query opens the same row for each of its fields.
    const isSame = head === this.#head && stored === this.#stored && rowChanges() === this.#changes;
    if (isSame && stored >= FIRST_BLOCK && slots.arena.bufferOf(stored) === this.bytes) return this;
    const r = (this.#names = openBlock(slots, head));
    this.#head = head;
    this.#stored = stored;
    this.#changes = rowChanges();
    this.size = liveCountOf(slots, head);
    this.bytes = r.source;
    this.#table = namesOf(slots);
    this.#valuesAt = this.end = r.uint() + r.position;
    this.#namesAt = r.position;
    this.#nextName = 0;
    this.#index = -1;
    return this;
  }

  seek(index: number): this {
    const { bytes } = this;
    if (index < this.#index) {
      this.#index = -1;
      this.end = this.#valuesAt;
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

  nameAt(index: number): FieldName {
    if (index < this.#nextName) {
      this.#names.position = this.#namesAt;
      this.#nextName = 0;
    }
    for (;;) {
      const name = readName(this.#names, this.#table);
      if (this.#nextName++ === index) return name;
    }
  }

  names(): string[] {
    const names: string[] = [];
    for (let i = 0; i < this.size; i++) names.push(this.nameAt(i).text);
    return names;
  }

  /** The index of a field, or -1. Fields are mostly used in their order, so the search begins behind the last one. */
  indexOf(text: string): number {
    const { bytes, size } = this;
    const wanted = this.#table.codeOf(text);
    for (let left = size, i = this.#nextName, at = this.#names.position; left > 0; left--, i++) {
      if (i === size) at = this.#namesAt;
      if (i === size) i = 0;
      let code = bytes[at++] as number;
      if (code > 127) code = (code & 127) | ((bytes[at++] as number) << 7);
      const start = at + 1;
      if (code === SPELLED) at = start + (bytes[at] as number);
      if (code === SPELLED ? nameIn(bytes, start, at)?.text !== text : code !== wanted) continue;
      this.#names.position = at;
      this.#nextName = i + 1;
      return i;
    }
    return -1;
  }

  /** Moves to a field. Returns false if the row lacks it. */
  find(text: string): boolean {
    const index = this.indexOf(text);
    if (index >= 0) this.seek(index);
    return index >= 0;
  }

  get value(): Value {
    const { bytes, start, end } = this;
    return primitive.read(bytes, start) ? primitive.value : readCheckedValue(new Reader(bytes.subarray(start, end)));
  }
}
