/** The tests of the previous release that the present build fails on purpose, each with the wrong result that it corrects. */
export const INTENDED: readonly { test: string; corrects: string }[] = [];

/** Places in its programs that expect a wrong result, with the right one. */
export const INTENDED_EDITS: readonly { file: string; from: string; to: string; corrects: string }[] = [];

/** The calls of random-calls.ts that get another answer on purpose. `before` and `now` narrow an entry to such answers. */
export const CORRECTED_ANSWERS: readonly { call: RegExp; before?: RegExp; now?: RegExp; corrects: string }[] = [];

/** A row matches a difference of `npm run compare` once its program has shrunk, so that each step in it is needed. */
export interface IntendedDifference {
  /** The letters of the issue that has ordered it. */
  readonly issue: string;
  readonly corrects: string;
  readonly what: 'value' | 'expiry' | 'refusal';
  /** Each matches a step of the story. */
  readonly needs: readonly RegExp[];
  /** Matches no step. */
  readonly without?: RegExp;
  /** These match the two results below the story. */
  readonly before: RegExp;
  readonly now: RegExp;
}

/** Where the programs of `npm run compare` end otherwise than on the previous release, on purpose. */
export const INTENDED_DIFFERENCES: readonly IntendedDifference[] = [];
