/**
 * Decides which new documents become rows. A row that is unfolded later costs more than cells from the start, so each
 * shape has a credit, which its rows earn and their unfolding spends.
 */
import type { Writer } from '../../base/bytes.js';
import { findShape, hashOf, internShape, MAX_ROW_FIELDS, type Shape } from '../../crdt/row/shape.js';

/** With fewer fields, packed cells are about as small. */
export const MIN_ROW_FIELDS = 4;
/** Field names can be data, such as ids. So beyond a few shapes, only those are admitted that recur. */
const FEW_SHAPES = 8;
const RECURRENCES = 16;
const MAX_SHAPES = 512;
const MAX_CREDIT = 256;
/** Rows pay while at most one in this many is unfolded. */
const UNFOLDING_COST = 3;
/** A shape without credit regains it slowly, in case the program has changed. */
const RECOVERY = 1 / 64;

/** The first row closes the version gate to older releases, which so few documents are not worth. Simulations lower it. */
export const ROW_DEFAULTS = { patience: 1000 };

export class RowPolicy {
  /** The number of documents that still get cells. */
  patience: number = ROW_DEFAULTS.patience;
  minFields: number = MIN_ROW_FIELDS;
  readonly #credits = new Map<Shape, number>();

  /** By the hash of names that have no credit yet. */
  readonly #sightings = new Map<number, number>();

  considers(fields: number): boolean {
    return fields >= this.minFields && fields <= MAX_ROW_FIELDS && this.patience-- <= 0;
  }

  /** The shape for a new row with these encoded names; undefined if the document should get cells. */
  admit({ buffer, length }: Writer): Shape | undefined {
    let shape = findShape(buffer, 0, length);
    if (shape === undefined || !this.#credits.has(shape))
      shape = this.#isWelcome(hashOf(buffer, 0, length)) ? internShape(buffer, 0, length) : undefined;
    if (shape === undefined) return undefined;
    const credit = this.#credits.get(shape) ?? MAX_CREDIT;
    this.#credits.set(shape, Math.min(MAX_CREDIT, credit + (credit > 0 ? 1 : RECOVERY)));
    return credit > 0 ? shape : undefined;
  }

  #isWelcome(hash: number): boolean {
    const sightings = 1 + (this.#sightings.get(hash) ?? 0);
    if (this.#sightings.size === MAX_SHAPES) this.#sightings.clear();
    this.#sightings.set(hash, sightings);
    return this.#credits.size < (sightings < RECURRENCES ? FEW_SHAPES : MAX_SHAPES);
  }

  noteUnfolded(shape: Shape): void {
    const credit = this.#credits.get(shape);
    if (credit !== undefined) this.#credits.set(shape, Math.max(-MAX_CREDIT, credit - UNFOLDING_COST));
  }
}
