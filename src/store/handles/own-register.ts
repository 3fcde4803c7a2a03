/**
 * A reserved register for a record that one writer updates often, such as that of a client's session. It detects
 * without decoding whether another write has followed its own, and can change the first fields of the record in place.
 */
import { Writer } from '../../base/bytes.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { NO_BLOCK } from '../../crdt/slots.js';
import { Register } from './register.js';

/** An encoded object begins with its kind and the number of its fields, which must be below 128 here. */
const OBJECT_HEADER_BYTES = 2;

const draft = new Writer();

export class OwnRegister<T extends object> extends Register<T> {
  #actor = -1;
  #dot = 0;
  /** The encoded sizes of the last record, and of its `first` fields as an object of their own. */
  #recordBytes = 0;
  #firstBytes = 0;

  /** Sets the value to the fields of both objects. Checks only their size, so the caller must pass JSON-like values. */
  write<K extends keyof T>(first: Pick<T, K>, rest: Omit<T, K>): void {
    const firstBytes = encode(first);
    // With spread syntax, V8 would create new hidden classes in each call.
    const recordBytes = encode(Object.assign({}, first, rest));
    // The register copies the bytes.
    this.set(new EncodedValue(draft.buffer.subarray(0, recordBytes)) as T);
    const { self, vv } = this.access.replica;
    this.#actor = self;
    this.#dot = vv.get(self);
    this.#firstBytes = firstBytes;
    this.#recordBytes = recordBytes;
  }

  /**
   * Writes the last record again, with new values of its `first` fields, but with its old timestamp. Returns false, and
   * changes nothing, if the caller must use `write`.
   */
  rewrite(first: Partial<T>): boolean {
    const { changes, self, slots, vv } = this.access.replica;
    const isPlainWrite = !this.access.guard.isActive && self === this.#actor && this.isUnchanged;
    if (!isPlainWrite || encode(first) !== this.#firstBytes) return false;
    const { head } = this;
    const block = slots.soleBlock(head);
    const stored = slots.arena.bufferOf(block);
    // The record is at the end of the block, after the timestamp.
    const start = slots.arena.startOf(block) + slots.arena.lengthOf(block) - this.#recordBytes;
    const { buffer, length } = draft;
    for (let i = OBJECT_HEADER_BYTES; i < length; i++) stored[start + i] = buffer[i] as number;
    this.#dot = vv.dots[self] = vv.get(self) + 1;
    slots.setDot(head, this.#dot);
    changes.touch(this.lastCell);
    return true;
  }

  /** True only if the register has exactly the last record of this handle. False proves nothing. */
  get isUnchanged(): boolean {
    const { slots } = this.access.replica;
    const { head } = this;
    return slots.soleBlock(head) !== NO_BLOCK && slots.actor(head) === this.#actor && slots.dot(head) === this.#dot;
  }
}

/** Encodes a value into `draft`, and returns its size. */
function encode(value: object): number {
  draft.restart();
  draft.any(value);
  return draft.length;
}
