/**
 * Decodes the text of users' files and of standard input: UTF-8, or UTF-16 as Windows writes it, without the byte order
 * mark. Other encodings cannot be told apart, so the caller must name them.
 */
import { joinBytes } from './byte-array.js';
import { MerganserError } from './error.js';

interface Decoder {
  readonly encoding: string;
  decode(bytes?: Uint8Array, options?: { stream: boolean }): string;
}
declare const TextDecoder: new (encoding: string, options?: { fatal: boolean }) => Decoder;

/** The encoding is detected from this many bytes. */
const HEAD_BYTES = 4;

export interface Decoding {
  /** Applies unless the file shows another encoding. */
  readonly encoding?: string | undefined;
  /** Ends the error message. */
  readonly remedy?: string;
  /** Whether invalid bytes become U+FFFD instead of an error. */
  readonly isLenient?: boolean;
}

export class FileDecoder {
  readonly #options: Decoding;
  #decoder: Decoder | undefined;
  #head: Uint8Array = new Uint8Array();
  #line = 1;

  constructor(options: Decoding = {}) {
    this.#options = options;
  }

  /** Decodes the next bytes. Errors: BAD_ARGUMENT, which names the line. */
  decode(chunk: Uint8Array, isLast: boolean): string {
    const bytes = this.#decoder === undefined ? joinBytes([this.#head, chunk]) : chunk;
    if (this.#decoder === undefined && bytes.length < HEAD_BYTES && !isLast) {
      this.#head = bytes;
      return '';
    }
    const { encoding = 'utf-8', remedy = 'save it as UTF-8', isLenient = false } = this.#options;
    const decoder = (this.#decoder ??= decoderFor(encodingOf(bytes) ?? encoding, !isLenient));
    try {
      const text = decoder.decode(bytes, { stream: true }) + (isLast ? decoder.decode() : '');
      this.#line += lineBreaksIn(text);
      return text;
    } catch {
      // A chunk can begin within a character, which is not the fault.
      const lenient = new TextDecoder(decoder.encoding).decode(bytes).replace(/^\uFFFD+/, '');
      const line = this.#line + lineBreaksIn(lenient.slice(0, lenient.indexOf('\uFFFD') + 1));
      throw lineError(line, `the text is not in ${decoder.encoding.toUpperCase()}; ${remedy}`);
    }
  }
}

/** Errors: BAD_ARGUMENT. */
export function decodeFile(bytes: Uint8Array): string {
  return new FileDecoder().decode(bytes, true);
}

export function lineError(line: number, cause: string): MerganserError {
  return new MerganserError('BAD_ARGUMENT', `line ${line}: ${cause}`);
}

export function lineBreaksIn(text: string): number {
  let count = 0;
  for (let at = text.indexOf('\n'); at !== -1; at = text.indexOf('\n', at + 1)) count++;
  return count;
}

/** Without a byte order mark, UTF-16 shows in the zero bytes of two Latin characters. */
function encodingOf([a, b, c, d]: Uint8Array): string | undefined {
  if ((a === 0xff && b === 0xfe) || (a && b === 0 && c && d === 0)) return 'utf-16le';
  if ((a === 0xfe && b === 0xff) || (a === 0 && b && c === 0 && d)) return 'utf-16be';
  return a === 0xef && b === 0xbb && c === 0xbf ? 'utf-8' : undefined;
}

function decoderFor(encoding: string, fatal: boolean): Decoder {
  try {
    return new TextDecoder(encoding, { fatal });
  } catch {
    throw new MerganserError('BAD_ARGUMENT', `"${encoding}" is not an encoding; it looks like windows-1252`);
  }
}
