/**
 * Handles the *flaws* of a Yjs update: parts that Yjs decodes, but then cannot encode again, or not on every machine.
 *
 *  - A field `__proto__` in a plain (JSON-like) value. Yjs would make the field's value the prototype of the object.
 *    Only the value `undefined` is harmless.
 *  - A plain value that is nested so deeply that the stack may overflow.
 *  - Options of a subdocument that are not an object, or that replace its `guid`.
 *  - A client (the id of an editor) or a clock (its sequence number) that is not a safe integer.
 *
 * A new update with a flaw is refused. But an earlier release may have accepted such an update, which then arrives from
 * a peer or from disk. Refusing it would also refuse all other keys in the same frame or journal. So its flaws are
 * replaced when it is read, identically on all replicas (doc-codec.ts).
 *
 * doc-operations.ts walks through an update with one of the two readers in this file, and calls `onFlaw` at each flaw.
 *
 * Invariant: no stored update has a flaw.
 */
import * as decoding from 'lib0/decoding';
import * as encoding from 'lib0/encoding';
import { joinBytes } from '../../base/byte-array.js';
import { MerganserError } from '../../base/error.js';

/** The largest safe integer, encoded. It replaces a client or clock that is too large. */
export const LAST_NUMBER: Uint8Array = encoding.encode((encoder) =>
  encoding.writeVarUint(encoder, Number.MAX_SAFE_INTEGER),
);

/** The bytes that replace those from `start` to `end` (exclusive). */
interface Repair {
  readonly start: number;
  readonly end: number;
  readonly replacement: Uint8Array;
}

export class FlawError extends MerganserError {
  constructor(flaw: string) {
    super('BAD_VALUE', `a Yjs document cannot store ${flaw}`);
  }
}

/** Reads an update, and refuses its flaws. */
export class UpdateReader extends decoding.Decoder {
  /**
   * Called when the reader stands at the start of a flaw. This class throws; `RepairingReader` overrides the method.
   * @param flaw a description for the error message
   * @param _replacement harmless bytes to put in place of the flaw
   * @param _skip advances the reader to the end of the flaw
   */
  onFlaw(flaw: string, _replacement: Uint8Array, _skip: () => unknown): void {
    throw new FlawError(flaw);
  }

  /** Reads the number of a client. */
  client(): number {
    const start = this.pos;
    const client = decoding.readVarUint(this);
    if (Number.isSafeInteger(client)) return client;
    // Rewind, because `onFlaw` expects the reader at the start of the flaw.
    this.pos = start;
    this.onFlaw(`the client ${client}`, LAST_NUMBER, () => decoding.readVarUint(this));
    return Number.MAX_SAFE_INTEGER;
  }
}

/** Reads an update, and replaces its flaws. */
export class RepairingReader extends UpdateReader {
  readonly #repairs: Repair[] = [];

  override onFlaw(_flaw: string, replacement: Uint8Array, skip: () => unknown): void {
    const start = this.pos;
    skip();
    this.#repairs.push({ start, end: this.pos, replacement });
  }

  /** Returns the update with its flaws replaced, or the original array if it has none. Read the whole update first. */
  repaired(): Uint8Array {
    if (this.#repairs.length === 0) return this.arr;
    const pieces: Uint8Array[] = [];
    let from = 0;
    for (const { start, end, replacement } of this.#repairs) {
      pieces.push(this.arr.subarray(from, start), replacement);
      from = end;
    }
    return joinBytes([...pieces, this.arr.subarray(from)]);
  }
}
