/** Reads the live fields of a row in place (row.ts). A reader is valid until the next change or safe point of the store. */
import { Reader } from '../../base/bytes.js';
import { EncodedPrimitive } from '../../base/encoded-primitive.js';
import { readCheckedValue, type Value } from '../../base/value.js';
import type { Slots } from '../memory/slots.js';
import { NO_BYTES } from './fields.js';
import { type FieldName, NameTable } from './names.js';
import { liveCountOf, namesOf, openBlock, readName } from './stored-row.js';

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

  /** Errors: DISK_FAILED. */
  open(slots: Slots, head: number): this {
    const r = (this.#names = openBlock(slots, head));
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
    for (let left = this.size, i = this.#nextName; left > 0; left--, i++) {
      if (i >= this.size) i = 0;
      if (this.nameAt(i).text === text) return i;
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
