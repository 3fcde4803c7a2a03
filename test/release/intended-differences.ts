/** The tests of the previous release that the present build fails on purpose, each with the wrong result that it corrects. */
export const INTENDED = [
  {
    test: 'a subscriber stays through a quiet cut, and is disconnected if it has missed a message',
    corrects: 'a short cut lost the message, and ended the subscriber',
  },
];
