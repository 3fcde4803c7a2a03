/** Splits a stream of UTF-8 text into lines. Cost: linear, even if a line spans many chunks. */
import { joinBytes } from '../../base/byte-array.js';
import { MerganserError } from '../../base/error.js';

const NEWLINE = 0x0a;
/** About half of the longest string that JavaScript allows. */
const MAX_LINE_BYTES = 1 << 28;
const UTF8 = new TextDecoder('utf-8', { fatal: true });

/**
 * Yields each line without its `\n`. Errors: BAD_ARGUMENT for invalid UTF-8, and for a line that is too long.
 * @param unfinished kept up to date with the buffered bytes of the incomplete line, for the caller's memory accounting
 * @param signal aborts the reading; checked whenever a chunk arrives
 */
export async function* linesIn(
  chunks: AsyncIterable<Uint8Array>,
  unfinished: { bytes: number } = { bytes: 0 },
  signal?: AbortSignal,
): AsyncGenerator<string, void, undefined> {
  // The beginning of the present line, from earlier chunks.
  const pieces: Uint8Array[] = [];
  for await (const chunk of chunks) {
    signal?.throwIfAborted();
    let from = 0;
    for (let end = chunk.indexOf(NEWLINE); end !== -1; end = chunk.indexOf(NEWLINE, from)) {
      const last = chunk.subarray(from, end);
      yield pieces.length === 0 ? textOf(last) : takeText(pieces, last);
      unfinished.bytes = 0;
      from = end + 1;
    }
    pieces.push(chunk.subarray(from));
    unfinished.bytes += chunk.length - from;
    if (unfinished.bytes > MAX_LINE_BYTES)
      throw new MerganserError('BAD_ARGUMENT', `the line is longer than ${MAX_LINE_BYTES >> 20} MB`);
  }
  if (unfinished.bytes > 0) yield takeText(pieces);
}

/** Decodes `pieces` and `last` as one line. Empties `pieces`, to free their memory while the caller uses the line. */
function takeText(pieces: Uint8Array[], last: Uint8Array = new Uint8Array()): string {
  return textOf(joinBytes([...pieces.splice(0), last]));
}

/** Decodes a line, without a byte order mark. Errors: BAD_ARGUMENT. */
function textOf(line: Uint8Array): string {
  try {
    return UTF8.decode(line);
  } catch {
    throw new MerganserError('BAD_ARGUMENT', 'the text is not in UTF-8; save the file in this encoding');
  }
}
