/** What a figure of a table keeps about the inputs of one row. */
import type { Registers } from '../../../../crdt/sketches/hyperloglog.js';
import type { Amount } from './amounts.js';

/** The content of a key of the type `quantiles`. */
export interface Distribution {
  readonly count: number;
  readonly sum: number;
  /** Ascending, from the exact minimum to the exact maximum. */
  readonly values: readonly number[];
  readonly counts: readonly number[];
}

/** The sums of a window in the steps of a series: the number of each step, followed by its amount. */
export type StepSums = readonly Amount[];

/** What one key or document adds to a figure. */
export type Input = Amount | Distribution | Registers | StepSums;

/** Stands for a missing input. Unlike undefined, it fits into a typed array. */
export const NO_INPUT: number = Number.NaN;

/** Invariant: the value depends only on the present inputs, and not on their order or history. */
export interface Aggregate {
  /** @param sign −1 removes an input that was added */
  add(input: Input, sign: number): void;
  /** Null without inputs. */
  readonly value: number | null;
  /** Approximate memory that grows with the inputs. */
  readonly bytes: number;
  /** JSON data, for `merge` of an aggregate of the same kind. */
  state(): unknown;
  /** @param sign −1 removes a state that was merged */
  merge(state: unknown, sign: number): void;
}

/** Approximate memory of an input that is no number. */
export function bytesOfInput(input: Input): number {
  if (typeof input !== 'object') return 80;
  if ('used' in input) return 300 + Math.min(16_384, 8 * input.used);
  return 'counts' in input ? 200 + 16 * input.counts.length : 50 + 12 * input.length;
}
