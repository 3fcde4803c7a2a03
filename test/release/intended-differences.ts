/** The tests of the previous release that the present build fails on purpose, each with the wrong result that it corrects. */
export const INTENDED = [
  {
    test: 'a subscriber stays through a quiet cut, and is disconnected if it has missed a message',
    corrects: 'a short cut lost the message, and ended the subscriber',
  },
];

/** Places in its programs that expect a wrong result, with the right one. */
export const INTENDED_EDITS = [
  {
    file: 'examples/call-centre/estimates.ts',
    from: 'Math.floor(share * (waits.length - 1))',
    to: 'Math.ceil(share * waits.length) - 1',
    corrects: 'fewer than 90 % of the values were at or below the p90',
  },
];
