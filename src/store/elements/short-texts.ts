/** Encodes the write of a short ASCII text in one pass, into the buffer from which the arena copies whole words. */
import { ANY_STRING, Writer } from '../../base/bytes.js';
import type { Span } from '../../base/span.js';
import { STAGED_BYTES, STAGED_WORDS } from '../../crdt/byte-arena.js';

export const NOT_STAGED: number = 0;
/** The longest text whose length takes one byte. */
const MAX_BYTES = 127;
/** The last timestamp, which the fields of one command share, and its encoding. */
const lastTime = new Float64Array(1);
const header = new Writer();
const headerWords = new Int32Array(header.buffer.buffer, 0, 2);

/** Returns the length of the write in STAGED_BYTES, or NOT_STAGED for any other text. */
export function stageText(time: number, { bytes, start, end }: Span): number {
  if (end - start > MAX_BYTES) return NOT_STAGED;
  if (time !== lastTime[0]) {
    header.restart();
    header.uint(time);
    lastTime[0] = time;
  }
  let at = header.length;
  // Zeros as padding let the value be packed tightly.
  STAGED_WORDS[(at + 2 + end - start) >>> 2] = 0;
  STAGED_WORDS[0] = headerWords[0] as number;
  STAGED_WORDS[1] = headerWords[1] as number;
  STAGED_BYTES[at++] = ANY_STRING;
  STAGED_BYTES[at++] = end - start;
  let bits = 0;
  for (let i = start; i < end; i++) bits |= STAGED_BYTES[at++] = bytes[i] as number;
  return bits < 128 ? at : NOT_STAGED;
}
