/**
 * A JSON-like value in the encoding of messages (`Writer.any`). Values travel in this form between clients, the store
 * and peers, so a node copies their bytes instead of decoding and encoding them again. encoded-items.ts reads parts of
 * such a value.
 *
 * The constructor checks nothing. Its callers pass bytes that they have encoded or checked (`skipEncoded`).
 */
import { ANY_ARRAY, ANY_OBJECT, Reader } from './bytes.js';

export class EncodedValue {
  readonly #encoded: Uint8Array;

  constructor(encoded: Uint8Array) {
    this.#encoded = encoded;
  }

  /**
   * Whether the value is an `EncodedValue`. Callers can pass any value, even a revoked proxy, for which `instanceof`
   * throws.
   */
  static is(this: void, value: unknown): value is EncodedValue {
    return typeof value === 'object' && value !== null && #encoded in value;
  }

  get encoded(): Uint8Array {
    return this.#encoded;
  }

  /** Whether it is an object with fields. */
  get isObject(): boolean {
    return this.#encoded[0] === ANY_OBJECT;
  }

  /** Whether it is an array or an object. Only these take long to decode. */
  get isNested(): boolean {
    return this.isObject || this.#encoded[0] === ANY_ARRAY;
  }

  /** A new JavaScript value. */
  decode(): unknown {
    return new Reader(this.#encoded).any();
  }
}
