/** The tests of the previous release that the present build fails on purpose, each with the wrong result that it corrects. */
export const INTENDED: readonly { test: string; corrects: string }[] = [
  {
    test: 'counts once over HTTP and in MULTI, in regions that are cut apart',
    corrects: 'a known Idempotency-Key was executed again on the same key if the body differed',
  },
];

/** Places in its programs that expect a wrong result, with the right one. */
export const INTENDED_EDITS: readonly { file: string; from: string; to: string; corrects: string }[] = [
  {
    file: 'test/client/totals.test.ts',
    from: '{conditions}`)).body).toEqual({ count: 0, sum: 0, top: []',
    to: '{conditions}`)).body).toEqual({ count: 0, sum: 0, top: [], reasons: expect.arrayContaining([expect.stringMatching(/for "time"/)])',
    corrects: 'a condition on a field that no document has gave 0 without a reason',
  },
];
