/** The figures of a total for all its terms, and for each group. A result computes only the rows that have changed. */
import { MerganserError } from '../../../base/error.js';
import { MAX_TOTAL_ROWS } from '../../../base/limits.js';
import type { Aggregate, Input } from './figures/aggregate.js';
import { newAggregate } from './figures/aggregates.js';
import { compareKeys } from './group-sums.js';
import type { CheckedFigure } from './shape.js';
import type { Body, PartialBody } from './tally.js';
import type { GroupKey, TotalsRow, TotalsTable } from './totals-request.js';

export type PartialRow = readonly [key: GroupKey[], count: number, states: readonly unknown[]];

interface Row {
  readonly key: GroupKey[];
  readonly aggregates: readonly Aggregate[];
  count: number;
  /** The part of `Table.bytes` that the aggregates have. */
  bytes: number;
  values: TotalsRow['values'] | undefined;
  partial: PartialRow | undefined;
}

/** Approximate memory of an empty row, and of each of its aggregates. */
const PART_BYTES = 400;

export class Table implements Body<Row> {
  bytes = 0;
  readonly #figures: readonly CheckedFigure[];
  readonly #isLive: boolean;
  readonly #all: Row;
  readonly #rows = new Map<GroupKey, Row>();
  /** Has removed rows, and new ones at its end, until the next result. */
  #ordered: Row[] = [];
  #isOrdered = true;

  /** @param isLive whether terms may be removed */
  constructor(figures: readonly CheckedFigure[], isLive: boolean) {
    this.#figures = figures;
    this.#isLive = isLive;
    this.#all = this.#newRow([]);
  }

  /** Adds and removes rows of partitions. Errors: VALUE_TOO_LARGE, after which the table is useless. */
  merge(added: readonly PartialRow[], removed: readonly PartialRow[]): void {
    // A row that only changes keeps its place, and new ones may need the room of those that end.
    const isKnown = added.map(([key]) => key.length === 0 || this.#rows.has(idOf(key)));
    for (const [i, partial] of added.entries()) if (isKnown[i]) this.#mergeRow(partial, 1);
    for (const partial of removed) this.#mergeRow(partial, -1);
    for (const [i, partial] of added.entries()) if (!isKnown[i]) this.#mergeRow(partial, 1);
  }

  #mergeRow([key, count, states]: PartialRow, sign: number): void {
    const group = this.#open(key);
    for (const row of group === this.#all ? [group] : [this.#all, group]) {
      row.count += sign * count;
      row.aggregates.forEach((aggregate, i) => aggregate.merge(states[i], sign));
      row.values = undefined;
    }
    if (group !== this.#all && group.count === 0) this.#close(group);
  }

  add(key: GroupKey[], inputs: readonly Input[]): Row {
    const row = this.#open(key);
    this.#change(this.#all, inputs, 1);
    if (row !== this.#all) this.#change(row, inputs, 1);
    return row;
  }

  remove(row: Row, inputs: readonly Input[]): void {
    this.#change(this.#all, inputs, -1);
    if (row === this.#all) return;
    this.#change(row, inputs, -1);
    if (row.count === 0) this.#close(row);
  }

  #close(row: Row): void {
    this.#rows.delete(idOf(row.key));
    this.#isOrdered = false;
    this.bytes -= row.bytes + this.#fixedBytes(row.key);
  }

  result(): TotalsTable {
    const rows = this.#inOrder().map((row) => ({ key: [...row.key], count: row.count, values: this.#valuesOf(row) }));
    return { count: this.#all.count, values: this.#valuesOf(this.#all), rows };
  }

  partial(): PartialBody {
    const rows = this.#inOrder();
    const partialOf = (row: Row): PartialRow =>
      (row.partial ??= [row.key, row.count, row.aggregates.map((one) => one.state())]);
    return [[this.#all.count, this.#figures], ...(rows.length > 0 ? rows : [this.#all]).map(partialOf)];
  }

  #open(key: GroupKey[]): Row {
    if (key.length === 0) return this.#all;
    const id = idOf(key);
    let row = this.#rows.get(id);
    if (row !== undefined) return row;
    if (this.#rows.size >= MAX_TOTAL_ROWS)
      throw new MerganserError(
        'VALUE_TOO_LARGE',
        `a table has at most ${MAX_TOTAL_ROWS} rows; narrow its query or period, or group by fewer values`,
      );
    this.#rows.set(id, (row = this.#newRow(key)));
    this.#ordered.push(row);
    this.#isOrdered = false;
    return row;
  }

  #newRow(key: GroupKey[]): Row {
    this.bytes += this.#fixedBytes(key);
    const aggregates = this.#figures.map(({ kind }) => newAggregate(kind, this.#isLive));
    return { key, aggregates, count: 0, bytes: 0, values: undefined, partial: undefined };
  }

  #fixedBytes(key: readonly GroupKey[]): number {
    return PART_BYTES * (1 + this.#figures.length) + 2 * key.join().length;
  }

  #change(row: Row, inputs: readonly Input[], sign: number): void {
    let bytes = 0;
    for (let i = 0; i < row.aggregates.length; i++) {
      const aggregate = row.aggregates[i] as Aggregate;
      const input = inputs[(this.#figures[i] as CheckedFigure).column] as Input;
      if (!Number.isNaN(input)) aggregate.add(input, sign);
      bytes += aggregate.bytes;
    }
    this.bytes += bytes - row.bytes;
    row.bytes = bytes;
    row.count += sign;
    row.values = row.partial = undefined;
  }

  #valuesOf(row: Row): TotalsRow['values'] {
    row.values ??= Object.fromEntries(
      this.#figures.map(({ name }, i) => [name, (row.aggregates[i] as Aggregate).value]),
    );
    return { ...row.values };
  }

  #inOrder(): readonly Row[] {
    if (!this.#isOrdered) this.#ordered = this.#ordered.filter(({ count }) => count > 0).sort(compareRows);
    this.#isOrdered = true;
    return this.#ordered;
  }
}

function idOf(key: readonly GroupKey[]): GroupKey {
  return key.length === 1 ? (key[0] as GroupKey) : JSON.stringify(key);
}

function compareRows(a: Row, b: Row): number {
  const i = a.key.findIndex((part, at) => part !== b.key[at]);
  return compareKeys(a.key[i] as GroupKey, b.key[i] as GroupKey);
}
