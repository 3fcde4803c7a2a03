/**
 * The terms of a view, so that each can be taken out of the tally when its key changes. They are stored by column,
 * with numbers in typed arrays. Cost: about 30 bytes per term, and 10 for each input.
 */
import { bytesOfInput, type Input } from './figures/aggregate.js';
import { IntMap } from './figures/int-map.js';
import type { Tally } from './tally.js';
import type { Term } from './terms.js';

/** Includes the spare capacity of an array. */
const ELEMENT_BYTES = 10;

export class KeptTerms {
  readonly tally: Tally;
  /** By cell: one more than the place of its term. */
  readonly #places = new IntMap();
  readonly #free: number[] = [];
  /** Undefined for a term that does not count. */
  readonly #groups: unknown[] = [];
  readonly #columns: InputColumn[] = [];
  /** Ends with the last place that has had notes. */
  readonly #notes: string[] = [];
  readonly #times: number[] | undefined;

  constructor(tally: Tally, keepsTimes: boolean) {
    this.tally = tally;
    this.#times = keepsTimes ? [] : undefined;
  }

  get size(): number {
    return this.#places.size;
  }

  get bytes(): number {
    const elements = this.#groups.length + this.#notes.length + (this.#times?.length ?? 0);
    return (
      ELEMENT_BYTES * elements +
      this.#places.bytes +
      this.#columns.reduce((sum, { bytes }) => sum + bytes, 0) +
      this.tally.bytes
    );
  }

  has(cell: number): boolean {
    return this.#places.get(cell) !== 0;
  }

  forEach(visit: (cell: number, time: number) => void): void {
    this.#places.forEach((cell, place) => visit(cell, this.#times?.[place - 1] ?? Number.NaN));
  }

  set(cell: number, { key, inputs, notes, time }: Term): void {
    let place = this.#places.get(cell) - 1;
    if (place < 0) this.#places.add(cell, (place = this.#free.pop() ?? this.#groups.push(undefined) - 1) + 1);
    // Add first, so that a group and its distinct values outlast the replacement.
    const group = key && this.tally.add(key, inputs, this.#groups[place]);
    const sharedNotes = this.tally.notes.add(notes, 1);
    this.#takeOut(place);
    this.#groups[place] = group;
    for (let i = 0; i < inputs.length; i++) (this.#columns[i] ??= new InputColumn()).put(place, inputs[i] as Input);
    if (this.#times !== undefined) this.#times[place] = time;
    if (notes === '') return;
    while (this.#notes.length < place) this.#notes.push('');
    this.#notes[place] = sharedNotes;
  }

  /** The cell must have a term. */
  delete(cell: number): void {
    const place = this.#places.get(cell) - 1;
    this.#places.add(cell, -1 - place);
    this.#takeOut(place);
    this.#free.push(place);
  }

  #takeOut(place: number): void {
    if (place < this.#notes.length) {
      this.tally.notes.add(this.#notes[place] as string, -1);
      this.#notes[place] = '';
    }
    const group = this.#groups[place];
    if (group === undefined) return;
    this.#groups[place] = undefined;
    this.tally.remove(
      group,
      this.#columns.map((column) => column.take(place)),
    );
  }
}

class InputColumn {
  #numbers = new Float64Array(4);
  #others: Map<number, Input> | undefined;
  #otherBytes = 0;

  get bytes(): number {
    return this.#numbers.byteLength + this.#otherBytes;
  }

  put(place: number, input: Input): void {
    if (typeof input !== 'number') {
      (this.#others ??= new Map()).set(place, input);
      this.#otherBytes += bytesOfInput(input);
      return;
    }
    if (place >= this.#numbers.length) {
      const old = this.#numbers;
      (this.#numbers = new Float64Array(Math.ceil(1.5 * place))).set(old);
    }
    this.#numbers[place] = input;
  }

  take(place: number): Input {
    const other = this.#others?.get(place);
    if (other === undefined) return this.#numbers[place] as number;
    this.#others?.delete(place);
    this.#otherBytes -= bytesOfInput(other);
    return other;
  }
}
