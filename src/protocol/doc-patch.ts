/**
 * A patch of the bytes of an encoded value, by which a subscriber follows a doc. It is a sequence of *rewrites*, each of
 * which applies to the result of the one before:
 *
 *   rewrite = number of edits, edits…
 *   edit    = length of the old bytes that stay, length of those that go, the new bytes
 */
import { joinBytes } from '../base/byte-array.js';
import { Reader } from '../base/bytes.js';

/** A subscriber's copy of a doc. */
export class PatchedDoc {
  #bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  /** Shares nothing with earlier results. Errors: MALFORMED_MESSAGE. */
  get values(): unknown {
    return new Reader(this.#bytes).any();
  }

  /** Errors: MALFORMED_MESSAGE. */
  apply(patch: Uint8Array): void {
    for (const reader = new Reader(patch); !reader.done;) {
      const pieces: Uint8Array[] = [];
      let at = 0;
      for (let left = reader.uint(); left > 0; left--) {
        pieces.push(this.#bytes.subarray(at, (at += reader.uint())));
        at += reader.uint();
        pieces.push(reader.view(reader.left));
      }
      this.#bytes = joinBytes([...pieces, this.#bytes.subarray(at)]);
    }
  }
}
