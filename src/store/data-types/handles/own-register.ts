/**
 * A reserved register for a record that one writer updates often, such as that of a client's session. It detects
 * without decoding whether another write has followed its own, and can change the first fields of the record in place.
 */
import { Writer } from '../../../base/bytes.js';
import { EncodedValue } from '../../../base/encoded-value.js';
import { NO_BLOCK } from '../../../crdt/memory/slots.js';
import { Register } from './register.js';

/** An encoded object begins with its kind and the number of its fields, which must be below 128 here. */
const OBJECT_HEADER_BYTES = 2;

const draft = new Writer();

export class OwnRegister<T extends object> extends Register<T> {
  #actor = -1;
  #dot = 0;
  #recordBytes = 0;
  /** Where the value of each `first` field begins and ends in the last record. */
  #bounds: number[] = [];

  /** Sets the value to the fields of both objects. Checks only their size, so the caller must pass JSON-like values. */
  write<K extends keyof T>(first: Pick<T, K>, rest: Omit<T, K>): void {
    // With spread syntax, V8 would create new hidden classes in each call.
    const recordBytes = encode(Object.assign({}, first, rest));
    // The register copies the bytes.
    this.set(new EncodedValue(draft.buffer.subarray(0, recordBytes)) as T);
    const { self, vv } = this.access.replica;
    this.#actor = self;
    this.#dot = vv.get(self);
    this.#bounds = boundsOfValues(first);
    this.#recordBytes = recordBytes;
  }

  /**
   * Writes the last record again, with new values of its `first` fields in their order, but with its old timestamp.
   * Returns false, and changes nothing, if the caller must use `write`.
   */
  rewrite(values: readonly (number | Uint8Array)[]): boolean {
    const { self, slots } = this.access.replica;
    if (this.access.guard.isActive || self !== this.#actor) return false;
    const { head } = this;
    if (!this.#isLastRecord(head)) return false;
    const bounds = this.#bounds;
    if (bounds.length !== 2 * values.length) return false;
    draft.restart();
    for (let i = 0; i < values.length; i++) {
      draft.extend(bounds[2 * i]! - draft.length);
      draft.any(values[i]);
      if (draft.length !== bounds[2 * i + 1]) return false;
    }
    const block = slots.soleBlock(head);
    const stored = slots.arena.bufferOf(block);
    // The record is at the end of the block, after the timestamp.
    const start = slots.arena.startOf(block) + slots.arena.lengthOf(block) - this.#recordBytes;
    const { buffer } = draft;
    for (let i = 0; i < bounds.length; i += 2)
      for (let at = bounds[i]!; at < bounds[i + 1]!; at++) stored[start + at] = buffer[at]!;
    this.#dot = this.access.recordOverwrite(this.lastCell);
    slots.setDot(head, this.#dot);
    return true;
  }

  /** True only if the register has exactly the last record of this handle. False proves nothing. */
  get isUnchanged(): boolean {
    return this.#isLastRecord(this.head);
  }

  #isLastRecord(head: number): boolean {
    const { slots } = this.access.replica;
    return slots.soleBlock(head) !== NO_BLOCK && slots.actor(head) === this.#actor && slots.dot(head) === this.#dot;
  }
}

function boundsOfValues(fields: object): number[] {
  draft.restart();
  draft.extend(OBJECT_HEADER_BYTES);
  return Object.entries(fields).flatMap(([name, value]) => {
    draft.string(name);
    const start = draft.length;
    draft.any(value);
    return [start, draft.length];
  });
}

/** Encodes a value into `draft`, and returns its size. */
function encode(value: object): number {
  draft.restart();
  draft.any(value);
  return draft.length;
}
