/**
 * A patch turns a list that a subscriber has into a later one. It is a sequence of edits of encoded rows:
 *
 *   REMOVE    index
 *   INSERT    index, row
 *   REPLACE   index, lengths of the start and end of the old row that stay, the bytes between them
 *
 * A row that a later edit of the same patch removes or replaces is sent empty, and is never decoded.
 */
import { joinBytes } from '../base/byte-array.js';
import { Reader } from '../base/bytes.js';
import { MerganserError } from '../base/error.js';

export const REMOVE = 0;
export const INSERT = 1;
export const REPLACE = 2;
/** An edit begins with `index * EDIT_KINDS + kind`. */
export const EDIT_KINDS = 3;

/** A subscriber's copy of a list. Rows that a patch leaves alone keep the identity of their values. */
export class PatchedList {
  readonly #rows: Uint8Array[] = [];
  /** Parallel to `#rows`. */
  readonly #values: unknown[] = [];

  /** Reads an encoded array. */
  constructor(reader: Reader) {
    reader.byte();
    for (let left = reader.uint(); left > 0; left--) {
      const start = reader.position;
      this.#values.push(reader.any());
      this.#rows.push(reader.source.subarray(start, reader.position));
    }
  }

  /** A new array, whose items must not be modified. */
  get values(): unknown[] {
    return this.#values.slice();
  }

  /** Errors: MALFORMED_MESSAGE. */
  apply(patch: Uint8Array): void {
    const reader = new Reader(patch);
    while (!reader.done) {
      const code = reader.uint();
      const [kind, index] = [code % EDIT_KINDS, Math.floor(code / EDIT_KINDS)];
      const old = kind === INSERT ? new Uint8Array() : this.#rows[index];
      if (old === undefined) throw new MerganserError('MALFORMED_MESSAGE', 'a patch does not fit its list');
      if (kind === REMOVE) {
        this.#rows.splice(index, 1);
        this.#values.splice(index, 1);
        continue;
      }
      const [start, end] = kind === REPLACE ? [reader.uint(), reader.uint()] : [0, 0];
      const row = joinBytes([old.subarray(0, start), reader.bytes(reader.left), old.subarray(old.length - end)]);
      const replaced = kind === REPLACE ? 1 : 0;
      this.#rows.splice(index, replaced, row);
      this.#values.splice(index, replaced, row.length === 0 ? undefined : new Reader(row).any());
    }
  }
}
