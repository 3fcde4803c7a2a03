/** Tests lists of pieces, whose writers share a buffer. */
import { expect, it } from 'vitest';
import { PieceWriter } from '../../src/protocol/pieces.js';

it.each([3, 200, 40_000])('keeps the content of alternating writers apart: %i bytes', (length) => {
  const writers = [new PieceWriter(), new PieceWriter()];
  for (let round = 0; round < 3; round++) {
    for (const [i, one] of writers.entries()) one.writer.byte(round + i);
    for (const [i, one] of writers.entries()) one.add([new Uint8Array(length).fill(round + i)]);
    for (const [i, one] of writers.entries()) {
      const { size } = one;
      expect(Buffer.alloc(length + 1, round + i).equals(one.takeInPlace().subarray(0, size))).toBe(true);
    }
  }
});
