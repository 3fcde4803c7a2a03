/**
 * Decides which new documents become rows. A row that is unfolded later costs more than cells from the start, so each
 * kind of document has a credit, which its rows earn and their unfolding spends. The first field tells the kind.
 */
import { MAX_ROW_FIELDS } from '../../../crdt/row/row.js';
import { isSameShape, type Shape } from '../../../crdt/row/uniform-codec.js';

/** With fewer fields, packed cells are about as small. */
export const MIN_ROW_FIELDS = 4;
const MAX_KINDS = 512;
const MAX_CREDIT = 256;
/** Rows pay while at most one in this many is unfolded. */
const UNFOLDING_COST = 3;
/** A kind without credit regains it slowly, in case the program has changed. */
const RECOVERY = 1 / 64;
/** Each write copies the whole row, so one that is written more often gets cells. */
const MAX_WRITES_PER_SECOND = 200;
const MAX_HOT_ROWS = 1024;
/** Release 0.7 never forgets the names of a uniform row. So beyond a few shapes, only those are admitted that recur. */
const FEW_SHAPES = 8;
const RECURRENCES = 16;
const MAX_SHAPES = 512;

/** The first row closes the version gate to older releases, which so few documents are not worth. Simulations lower it. */
export const ROW_DEFAULTS = { patience: 1000 };

export class RowPolicy {
  /** The number of documents that still get cells. */
  patience: number = ROW_DEFAULTS.patience;
  minFields: number = MIN_ROW_FIELDS;
  /** Only those below MAX_CREDIT. */
  readonly #credits = new Map<string, number>();
  readonly #shapes = new Set<string>();
  #lastShape: Shape = [];
  readonly #sightings = new Map<string, number>();
  /** By cell: the writes to its row in `#second`. */
  readonly #writes = new Map<number, number>();
  #second = 0;

  /** Whether a new document should be a row. @param kind the name of its first field */
  admits(fields: number, kind: string): boolean {
    if (fields < this.minFields || fields > MAX_ROW_FIELDS || this.patience-- > 0) return false;
    const credit = this.#credits.get(kind);
    if (credit === undefined) return true;
    if (credit + 1 >= MAX_CREDIT) this.#credits.delete(kind);
    else this.#credits.set(kind, credit + (credit > 0 ? 1 : RECOVERY));
    return credit > 0;
  }

  /** Whether a row with these names may have the form of protocol 6. */
  admitsUniform(names: Shape): boolean {
    if (!isSameShape(names, this.#lastShape) && !this.#admitsShape(names.map(({ text }) => text).join('\0')))
      return false;
    this.#lastShape = names;
    return true;
  }

  #admitsShape(shape: string): boolean {
    if (this.#shapes.has(shape)) return true;
    const sightings = 1 + (this.#sightings.get(shape) ?? 0);
    if (this.#sightings.size === MAX_SHAPES) this.#sightings.clear();
    this.#sightings.set(shape, sightings);
    if (this.#shapes.size >= (sightings < RECURRENCES ? FEW_SHAPES : MAX_SHAPES)) return false;
    this.#shapes.add(shape);
    return true;
  }

  /** Counts a write to a row, and tells whether cells would serve it better. @param now in milliseconds */
  isHot(cell: number, now: number): boolean {
    const second = Math.floor(now / 1000);
    if (second !== this.#second || this.#writes.size === MAX_HOT_ROWS) this.#writes.clear();
    this.#second = second;
    const writes = 1 + (this.#writes.get(cell) ?? 0);
    this.#writes.set(cell, writes);
    return writes > MAX_WRITES_PER_SECOND;
  }

  noteUnfolded(kind: string): void {
    const credit = this.#credits.get(kind) ?? MAX_CREDIT;
    if (this.#credits.size === MAX_KINDS) this.#credits.clear();
    this.#credits.set(kind, Math.max(-MAX_CREDIT, credit - UNFOLDING_COST));
  }
}
