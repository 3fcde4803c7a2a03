/**
 * Remembers which writes of a session were refused, until the client acknowledges the errors. One cause usually fails
 * many writes in a row, so the write numbers are run-length encoded. Example: if the writes 4 to 9 were refused, the
 * run is `[4, 9, 'NOT_ALLOWED']`. The runs replicate with the session's record (store/features/ids/sessions/), so that another node
 * can report the errors after a failover.
 *
 * Skipped duplicates are recorded in the same way, but never stop a client. Their oldest runs are dropped instead: if
 * such an answer is lost, the client sees a plain success, as when two regions execute an id.
 */
import { DUPLICATE } from '../../protocol/methods.js';
import type { FailureRun } from '../../store/features/ids/sessions/stored-session.js';

/** A client with this many runs of refusals cannot write until it has acknowledged some. */
const MAX_RUNS = 1024;
/** The runs of duplicates that stay in memory, and in the record, which each batch rewrites. */
const KEPT_DUPLICATES = 16_384;
const STORED_DUPLICATES = 1000;

export class FailureRuns {
  /** Sorted by write number, without overlaps. */
  #runs: [from: number, to: number, code: string][] = [];
  #refusals = 0;

  constructor(runs: readonly FailureRun[] = []) {
    this.join(runs);
  }

  get isEmpty(): boolean {
    return this.#runs.length === 0;
  }

  get isFull(): boolean {
    return this.#refusals >= MAX_RUNS;
  }

  /** Adds a refused write. Its number must be higher than all earlier ones. */
  add(number: number, code: string): void {
    this.#addRun(number, number, code);
    if (this.#runs.length > 2 * KEPT_DUPLICATES) this.#runs = this.#withLastDuplicates(KEPT_DUPLICATES);
  }

  /** Changes the outcome of any write. @param code undefined if it has succeeded */
  replace(number: number, code: string | undefined): void {
    const others = this.#runs.flatMap(([from, to, old]): FailureRun[] =>
      number < from || number > to
        ? [[from, to, old]]
        : [
            [from, number - 1, old],
            [number + 1, to, old],
          ],
    );
    this.#runs = [];
    this.#refusals = 0;
    this.join(code === undefined ? others : [...others, [number, number, code]]);
  }

  /**
   * Merges the runs from another copy of the session's record. Where runs overlap, the one that begins first wins:
   * `[4, 9, A]` and `[7, 12, B]` give `[4, 9, A]` and `[10, 12, B]`.
   */
  join(others: readonly FailureRun[]): void {
    if (others.length === 0) return;
    const all = [...this.#runs, ...others].sort((a, b) => a[0] - b[0]);
    this.#runs = [];
    this.#refusals = 0;
    for (const [from, to, code] of all) {
      const [, coveredUpTo = 0] = this.#runs.at(-1) ?? [];
      const firstNew = Math.max(from, coveredUpTo + 1);
      if (firstNew <= to) this.#addRun(firstNew, to, code);
    }
  }

  /** Removes the runs that end at or before `acked`, the last write whose answer the client has received. */
  forget(acked: number): void {
    if (this.#runs.length === 0) return;
    this.#runs = this.#runs.filter(([, to]) => to > acked);
    this.#refusals = this.#runs.filter(([, , code]) => code !== DUPLICATE).length;
  }

  /** The error code of a write; undefined if it was not refused. */
  codeOf(number: number): string | undefined {
    return this.#runs.find(([from, to]) => from <= number && number <= to)?.[2];
  }

  /** A copy, by default for storage. */
  toRuns(maxDuplicates: number = STORED_DUPLICATES): FailureRun[] {
    return this.#withLastDuplicates(maxDuplicates).map(([from, to, code]) => [from, to, code]);
  }

  #withLastDuplicates(count: number): [from: number, to: number, code: string][] {
    let excess = this.#runs.length - this.#refusals - count;
    return excess <= 0 ? this.#runs : this.#runs.filter(([, , code]) => code !== DUPLICATE || excess-- <= 0);
  }

  /** Appends a run, or extends the last run if the new one follows it directly and has the same code. */
  #addRun(from: number, to: number, code: string): void {
    const last = this.#runs.at(-1);
    if (last !== undefined && last[1] === from - 1 && last[2] === code) last[1] = to;
    else {
      this.#runs.push([from, to, code]);
      if (code !== DUPLICATE) this.#refusals++;
    }
  }
}
