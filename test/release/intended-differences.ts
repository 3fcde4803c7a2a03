/** The tests of the previous release that the present build fails on purpose, each with the wrong result that it corrects. */
export const INTENDED: readonly { test: string; corrects: string }[] = [];

/** Places in its programs that expect a wrong result, with the right one. */
export const INTENDED_EDITS: readonly { file: string; from: string; to: string; corrects: string }[] = [];

/** The calls of random-calls.ts that get another answer on purpose. `before` and `now` narrow an entry to such answers. */
export const CORRECTED_ANSWERS: readonly { call: RegExp; before?: RegExp; now?: RegExp; corrects: string }[] = [];
