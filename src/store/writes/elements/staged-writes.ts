/** Encodes the write of an element into the buffer from which the arena copies whole words. */
import { ANY_BYTES, ANY_STRING, Writer } from '../../../base/bytes.js';
import { appendSpan, copyShort, type Span, writeSpan } from '../../../base/span.js';
import { STAGING } from '../../../crdt/memory/byte-arena.js';
import { isUtf8 } from '../../../base/is-utf8.js';

/** The longest text whose length takes one byte. */
const MAX_SHORT_BYTES = 127;
/** The last timestamp, which the fields of one command share, and its encoding of up to eight bytes. */
const lastTime = Float64Array.of(Number.NaN);
const header = new Writer();

export function stageText(time: number, text: Span): void {
  stageTime(time);
  writeText(STAGING, text);
}

export function stageValue(time: number, { buffer, length, view }: Writer): void {
  stageTime(time);
  appendSpan(STAGING, { bytes: buffer, start: 0, end: length, view });
}

/** Writes bytes as a value: a string if they are valid UTF-8. */
export function writeText(w: Writer, text: Span): void {
  const length = text.end - text.start;
  if (length > MAX_SHORT_BYTES) {
    w.byte(codeOf(text));
    return writeSpan(w, text);
  }
  const at = w.extend(2 + length);
  const { view } = w;
  const isAscii = copyShort(text, view, at + 2);
  const code = isAscii ? ANY_STRING : codeOf(text);
  view.setUint16(at, code | (length << 8), true);
}

function codeOf({ bytes, start, end }: Span): number {
  return isUtf8(bytes, start, end) ? ANY_STRING : ANY_BYTES;
}

function stageTime(time: number): void {
  if (time !== lastTime[0]) {
    header.restart();
    header.uint(time);
    lastTime[0] = time;
  }
  STAGING.restart();
  STAGING.extend(header.length);
  // V8 does not inline a method of a view if its arguments branch, as these getters do.
  const { view: from } = header;
  const { view: to } = STAGING;
  to.setUint32(0, from.getInt32(0, true), true);
  to.setUint32(4, from.getInt32(4, true), true);
}
