/** What differs from the previous release on purpose. The tables begin empty whenever that release changes. */
import type { Story } from '../../scripts/compare/stories.js';

/** Places in the programs of the previous release that expect a wrong result, with the right one. */
export const INTENDED_EDITS: readonly { file: string; from: string; to: string; corrects: string }[] = [];

interface Correction {
  /** The letters of the issue that has ordered it. */
  readonly issue: string;
  readonly corrects: string;
}

export interface CorrectedAnswer extends Correction {
  /** Returns the one answer that this call must get now, or undefined if the row is about other calls. */
  readonly intended: (question: { earlier: readonly string[]; call: string; before: string }) => string | undefined;
}

/** The calls of random-calls.ts that get another answer. */
export const CORRECTED_ANSWERS: readonly CorrectedAnswer[] = [];

export interface Question {
  /** It has shrunk: without any one of its steps or options, one of the two builds would have another result. */
  readonly story: Story;
  /** A key, or the code of the step whose answer differs. */
  readonly subject: string;
  /** The result of the previous release, such as `counter 5, until 45 s`, `absent` or `refused: NO_DECIDER`. */
  readonly before: string;
}

export interface IntendedDifference extends Correction {
  /** A story to which the row applies. The tests check that it does, and that no falsified result of it passes. */
  readonly example: Story;
  /** Returns the one result that this build must have, or undefined if the row is about other stories. */
  readonly intended: (question: Question) => string | undefined;
}

/** Where the programs of `npm run compare` have another result. A row never sees the present one. */
export const INTENDED_DIFFERENCES: readonly IntendedDifference[] = [];
