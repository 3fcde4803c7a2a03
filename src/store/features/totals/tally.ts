/** The running result of a total. Its `Body` has the groups: those of a ranking (ranking.ts), or of a table (table.ts). */
import type { Span } from '../../../base/calendar.js';
import type { Input, StepSums } from './figures/aggregate.js';
import { type Amount, AmountSum } from './figures/amounts.js';
import { type Findings, type NoteCounts, Notes } from './notes.js';
import { MAX_TOTAL_TOP } from '../../../base/limits.js';
import { DEFAULT_TOP, type GroupKey, type Totals, type TotalsTable } from './totals-request.js';

export type TotalsResult = Totals | TotalsTable;

export interface PartialExtras {
  readonly notes: NoteCounts;
  readonly findings?: Findings;
  /** Whether the rows of a ranking are all its groups. */
  readonly hasAllGroups?: boolean;
  readonly series?: { readonly from: number; readonly step: number; readonly sums: readonly string[] };
}

/**
 * The totals of one partition, with exact decimals. It is a list, so that subscribers get only its changed rows. The
 * `state` of a ranking is its sum.
 */
export type PartialTotals = readonly [
  head: readonly [count: number, state: unknown, extras: PartialExtras],
  ...rows: unknown[],
];

/** What a body adds to them. */
export type PartialBody = readonly [head: readonly [count: number, state: unknown], ...rows: unknown[]];

export interface Body<Group = unknown> {
  /** Approximate memory. */
  readonly bytes: number;
  /** Adds a term, and returns its group. Errors: VALUE_TOO_LARGE. @param former the group of the term that it replaces */
  add(key: GroupKey[], inputs: readonly Input[], former: Group | undefined): Group;
  remove(group: Group, inputs: readonly Input[]): void;
  /** The number of the groups of a ranking with `by`. */
  readonly groups?: number | undefined;
  result(top: number): TotalsResult;
  /** Errors: VALUE_TOO_LARGE. */
  partial(top: number): PartialBody;
}

const NOTES_BYTES = 500;
const STEP_BYTES = 60;

/** A caller who has chosen a shorter list knows that it is cut. */
export function omittedGroups(groups: number | undefined, top: number | undefined): Pick<Totals, 'omitted'> {
  const omitted = top === undefined || top === MAX_TOTAL_TOP ? (groups ?? 0) - (top ?? DEFAULT_TOP) : 0;
  return omitted > 0 ? { omitted } : {};
}

export class Tally {
  readonly notes: Notes = new Notes();
  /** The terms that count. */
  count = 0;
  readonly #body: Body;
  readonly #step: number | undefined;
  readonly #series: AmountSum[] = [];

  constructor(body: Body, step: number | undefined) {
    this.#body = body;
    this.#step = step;
  }

  get bytes(): number {
    return this.#body.bytes + NOTES_BYTES * this.notes.size + STEP_BYTES * this.#series.length;
  }

  add(key: GroupKey[], inputs: readonly Input[], former?: unknown): unknown {
    this.count++;
    this.#addToSeries(inputs, 1);
    return this.#body.add(key, inputs, former);
  }

  remove(group: unknown, inputs: readonly Input[]): void {
    this.count--;
    this.#addToSeries(inputs, -1);
    this.#body.remove(group, inputs);
  }

  /** Errors: those of `Notes.summary`. */
  result(top: number | undefined, period: Span | undefined): TotalsResult {
    const result = { ...this.#body.result(top ?? DEFAULT_TOP), ...omittedGroups(this.#body.groups, top) };
    return { ...result, ...this.#seriesIn(period, ({ value }) => value), ...this.notes.summary(result.count) };
  }

  partial(top: number, period: Span | undefined): PartialTotals {
    const [[count, state], ...rows] = this.#body.partial(top);
    const { findings } = this.notes;
    const known = { ...(findings && { findings }), ...(this.#body.groups !== undefined && { hasAllGroups: true }) };
    return [
      [count, state, { notes: this.notes.state(), ...known, ...this.#seriesIn(period, ({ text }) => text) }],
      ...rows,
    ];
  }

  #addToSeries(inputs: readonly Input[], sign: number): void {
    if (this.#step === undefined || !Array.isArray(inputs.at(-1))) return;
    const sums = inputs.at(-1) as StepSums;
    for (let i = 0; i < sums.length; i += 2)
      (this.#series[sums[i] as number] ??= new AmountSum()).add(sums[i + 1] as Amount, sign);
  }

  #seriesIn<T>(
    period: Span | undefined,
    show: (sum: AmountSum) => T,
  ): { series?: { from: number; step: number; sums: T[] } } {
    const step = this.#step;
    if (step === undefined || period === undefined) return {};
    const length = Math.ceil((period.to - period.from) / step);
    return {
      series: {
        from: period.from,
        step,
        sums: Array.from({ length }, (_, i) => show(this.#series[i] ?? new AmountSum())),
      },
    };
  }
}
