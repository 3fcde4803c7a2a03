/** A reserved register that detects, without decoding its value, whether another write has followed its last `set`. */
import { Writer } from '../../base/bytes.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { NO_BLOCK } from '../../crdt/slots.js';
import { Register } from './register.js';

const draft = new Writer();

export class OwnRegister<T> extends Register<T> {
  #actor = -1;
  #dot = 0;

  /** Checks only the size of the value, so the caller must make sure that it is JSON-like. */
  override set(value: T): void {
    draft.restart();
    draft.any(value);
    // The register copies the bytes.
    super.set(new EncodedValue(draft.buffer.subarray(0, draft.length)) as T);
    const { self, vv } = this.access.replica;
    this.#actor = self;
    this.#dot = vv.get(self);
  }

  /** True only if the register has exactly the value of the last `set` of this handle. False proves nothing. */
  get isUnchanged(): boolean {
    const { slots } = this.access.replica;
    const { head } = this;
    return slots.soleBlock(head) !== NO_BLOCK && slots.actor(head) === this.#actor && slots.dot(head) === this.#dot;
  }
}
