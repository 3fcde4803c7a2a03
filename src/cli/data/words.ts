/**
 * Splits a line of the prompt into words, as a shell does: quotes hold a word with spaces together, and a backslash
 * takes the next character literally. JSON objects and arrays need no quotes.
 * Example: `set cart {"a": 1}` has three words.
 */
import { MerganserError } from '../../base/error.js';

const OPENING = new Set(['{', '[']);
const CLOSING = new Set(['}', ']']);

/**
 * Refuses input that was not valid UTF-8. Node.js has already replaced the invalid bytes with U+FFFD, so different
 * names could collide. Errors: BAD_ARGUMENT.
 */
export function checkUtf8(text: string): void {
  if (!text.includes('\u{fffd}')) return;
  const remedy = String.raw`convert it, or set the terminal to UTF-8. In a JSON value, write U+FFFD itself as \ufffd`;
  throw new MerganserError('BAD_ARGUMENT', `the command is not in UTF-8; ${remedy}`);
}

/** Errors: BAD_ARGUMENT if a quote or bracket is not closed, and those of `checkUtf8`. */
export function wordsOf(line: string): string[] {
  checkUtf8(line);
  const words: string[] = [];
  let at = afterSpaces(line, 0);
  while (at < line.length) {
    const word = OPENING.has(line[at] as string) ? jsonAt(line, at) : wordAt(line, at);
    words.push(word.text);
    at = afterSpaces(line, word.end);
  }
  return words;
}

/** The index of the first character from `start` on that is no white space; the length of the line if there is none. */
function afterSpaces(line: string, start: number): number {
  return line.length - line.slice(start).trimStart().length;
}

interface Word {
  readonly text: string;
  /** The index after the word. */
  readonly end: number;
}

/** Reads a word up to the next space outside quotes. Within single quotes, a backslash has no special meaning. */
function wordAt(line: string, start: number): Word {
  let text = '';
  // The quote that is open; empty outside quotes.
  let quote = '';
  let at = start;
  for (; at < line.length && (quote !== '' || !/\s/.test(line[at] as string)); at++) {
    const character = line[at] as string;
    if (character === quote) quote = '';
    else if (quote === '' && (character === '"' || character === "'")) quote = character;
    else if (character === '\\' && quote !== "'" && at + 1 < line.length) text += line[++at];
    else text += character;
  }
  if (quote !== '') throw new MerganserError('BAD_ARGUMENT', `the quote ${quote} is not closed`);
  return { text, end: at };
}

/** Reads a JSON object or array up to its closing bracket. */
function jsonAt(line: string, start: number): Word {
  let depth = 0;
  // Matches each bracket, and each string as a whole, so that brackets within strings do not count.
  for (const { 0: part, index } of line.slice(start).matchAll(/"(?:[^"\\]|\\.)*"|[[\]{}]/g)) {
    if (OPENING.has(part)) depth++;
    else if (CLOSING.has(part)) depth--;
    const end = start + index + 1;
    if (depth === 0) return { text: line.slice(start, end), end };
  }
  throw new MerganserError('BAD_ARGUMENT', `the bracket ${line[start]} is not closed`);
}
