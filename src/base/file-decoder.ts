/**
 * Decodes the text of users' files and of standard input. A byte order mark is obeyed and removed. Without one, the text
 * is in UTF-8 unless the caller names its encoding.
 */
import { joinBytes } from './byte-array.js';
import { MerganserError } from './error.js';

interface Decoder {
  readonly encoding: string;
  decode(bytes?: Uint8Array, options?: { stream: boolean }): string;
}
declare const TextDecoder: new (encoding: string, options?: { fatal: boolean }) => Decoder;

/** The longest byte order mark. */
const HEAD_BYTES = 3;
const OPTION_REMEDY = 'save it as UTF-8, or name its encoding, as in --encoding windows-1252 or --encoding utf-16le';

export interface Decoding {
  /** Applies unless the file has a byte order mark. */
  readonly encoding?: string | undefined;
  /** Whether the command has `--encoding`. */
  readonly hasOption?: boolean;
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
    const { encoding, hasOption = false, isLenient = false } = this.#options;
    const remedy = hasOption ? OPTION_REMEDY : 'save it as UTF-8';
    const marked = this.#decoder === undefined ? markedEncodingOf(bytes) : this.#decoder.encoding;
    // Latin letters in UTF-16 are valid UTF-8, with a zero beside each.
    if (hasOption && (marked ?? encoding) === undefined && bytes.subarray(0, HEAD_BYTES).includes(0))
      throw lineError(1, `the text is not in UTF-8; ${remedy}`);
    const decoder = (this.#decoder ??= decoderFor(marked ?? encoding ?? 'utf-8', !isLenient));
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

function markedEncodingOf([a, b, c]: Uint8Array): string | undefined {
  if (a === 0xff && b === 0xfe) return 'utf-16le';
  if (a === 0xfe && b === 0xff) return 'utf-16be';
  return a === 0xef && b === 0xbb && c === 0xbf ? 'utf-8' : undefined;
}

function decoderFor(encoding: string, fatal: boolean): Decoder {
  try {
    return new TextDecoder(encoding, { fatal });
  } catch {
    throw new MerganserError('BAD_ARGUMENT', `"${encoding}" is not an encoding; it looks like windows-1252`);
  }
}
