/** Collects the verdicts on the histories of one alphabet, and compares the wrong ones with the expected failures. */
import { createHash } from 'node:crypto';
import { HISTORY_FAILURES, WRONG_HISTORIES } from '../expected-failures.js';
import { ALPHABETS } from './alphabets.js';
import { storyOf } from './enumeration.js';
import type { Tolerance } from './tolerances.js';
import type { Verdict } from './verdict.js';

/** A wrong history, without the start of its alphabet. */
interface Failure {
  readonly steps: readonly string[];
  readonly fault: string;
}

export class Report {
  count = 0;
  readonly failures: Failure[] = [];
  /** The number of histories that have needed each tolerance. */
  readonly tolerated = new Map<Tolerance, number>();
  readonly #name: string;
  readonly #start: readonly string[];

  constructor(name: string) {
    this.#name = name;
    this.#start = ALPHABETS[name]!.start ?? [];
  }

  /** Histories must come shortest first. */
  add(steps: readonly string[], { fault, tolerated }: Verdict): void {
    this.count++;
    for (const one of new Set(tolerated)) this.tolerated.set(one, (this.tolerated.get(one) ?? 0) + 1);
    if (fault !== undefined) this.failures.push({ steps: steps.slice(this.#start.length), fault });
  }

  /** The wrong histories that contain no shorter wrong one. */
  get shortest(): Failure[] {
    const shortest: Failure[] = [];
    for (const one of this.failures) if (!shortest.some(({ steps }) => contains(one.steps, steps))) shortest.push(one);
    return shortest;
  }

  /** The number of wrong histories of up to `length` steps, and a hash of their steps and results. */
  totalUpTo(length: number): string {
    const lines = this.failures.filter(({ steps }) => steps.length <= length).map(lineOf);
    return `${lines.length} ${createHash('sha256').update(lines.join('\n')).digest('hex').slice(0, 8)}`;
  }

  /** How the wrong histories differ from the expected ones, once all of up to `length` steps are added. */
  surprises(length: number): string[] {
    const listed = HISTORY_FAILURES.flatMap(({ histories }) => histories[this.#name] ?? []).filter(
      (line) => line.split('. ').length <= length,
    );
    const { shortest } = this;
    const surprises = [
      ...shortest
        .filter((one) => !listed.includes(lineOf(one)))
        .map(({ steps, fault }) => storyOf(ALPHABETS[this.#name]!, [...this.#start, ...steps], fault)),
      ...listed
        .filter((line) => !shortest.map(lineOf).includes(line))
        .map((line) => `No longer fails as listed: ${line}`),
    ];
    const [total, expected] = [this.totalUpTo(length), WRONG_HISTORIES[this.#name]?.[length]];
    if (expected === undefined ? this.failures.length > 0 : total !== expected)
      surprises.push(
        `The wrong histories of up to ${length} steps are "${total}", and the list has "${expected ?? 'none'}".`,
      );
    return surprises;
  }
}

function lineOf({ steps, fault }: Failure): string {
  return `${steps.join('. ')}: ${fault}`;
}

/** Whether `steps` has all of `part` in the same order, perhaps with others between them. */
function contains(steps: readonly string[], part: readonly string[]): boolean {
  return steps.reduce((found, step) => found + Number(step === part[found]), 0) === part.length;
}
