/**
 * Glob patterns of Redis for keys, elements and channels: `*` matches any text, `?` one character, `[a-c]` a character
 * in that range, `[^a]` any character except `a`. A backslash makes the next character literal.
 *
 * Cost: at most the length of the pattern times that of the text, whatever the pattern: some milliseconds for the
 * longest ones.
 */
import { SMALL_KEY_BYTES } from '../../../../base/limits.js';
import { RedisError } from '../resp/redis-error.js';

const ANY_TEXT = '*';
const ANY_CHARACTER = '?';
const FIRST_SURROGATE = 0xd800;

/** Precedes each literal in a parsed pattern, so that a literal `*` or `?` differs from the wildcards. */
const LITERAL = '\\';

/** An item of a parsed pattern: `ANY_TEXT`, `ANY_CHARACTER`, `LITERAL` plus a character, or a set in brackets. */
type Part = string | { readonly isNegated: boolean; readonly ranges: readonly (readonly [string, string])[] };

export class Glob {
  /** All matching texts begin with this. */
  readonly prefix: string;
  readonly #parts: readonly Part[];

  /** Errors: ERR for a pattern that is longer than a key. */
  constructor(pattern: string) {
    if (pattern.length > SMALL_KEY_BYTES)
      throw new RedisError(`ERR a pattern can have at most ${SMALL_KEY_BYTES} characters`);
    this.#parts = parsePattern(Array.from(pattern));
    const firstWildcard = this.#parts.findIndex((part) => typeof part !== 'string' || !part.startsWith(LITERAL));
    const literals = firstWildcard < 0 ? this.#parts : this.#parts.slice(0, firstWildcard);
    this.prefix = (literals as string[]).map((part) => part.slice(LITERAL.length)).join('');
  }

  /**
   * Matches from left to right, and backtracks only to the last `*`. Example: for `*ab` and the text "aab", the `*`
   * first covers nothing, and `ab` fails against "aa". The `*` then covers "a", and the rest matches.
   */
  matches(text: string): boolean {
    const parts = this.#parts;
    if (parts.length === 1 && parts[0] === ANY_TEXT) return true;
    let textAt = 0;
    let partAt = 0;
    // The last `*` so far (-1: none), and the end of the text that it covers.
    let starAt = -1;
    let starEnd = 0;
    while (textAt < text.length) {
      const part = parts[partAt];
      if (part === ANY_TEXT) {
        starAt = partAt++;
        if (partAt === parts.length) return true;
        textAt = starEnd = nextCandidate(parts[partAt] as Part, text, textAt);
      } else if (part !== undefined && matchesPart(part, text, textAt)) {
        textAt = afterCharacter(text, textAt);
        partAt++;
      } else if (starAt >= 0) {
        // A mismatch: the last `*` covers more characters, and the comparison starts again after it.
        partAt = starAt + 1;
        textAt = starEnd = nextCandidate(parts[partAt] as Part, text, afterCharacter(text, starEnd));
      } else return false;
    }
    // The text is used up, so only stars may remain in the pattern.
    return parts.slice(partAt).every((part) => part === ANY_TEXT);
  }
}

function afterCharacter(text: string, at: number): number {
  return at + ((text.codePointAt(at) as number) > 0xffff ? 2 : 1);
}

/** Skips the characters that cannot match a literal. A surrogate is not searched, because it could be half of a pair. */
function nextCandidate(part: Part, text: string, from: number): number {
  if (typeof part !== 'string' || !part.startsWith(LITERAL) || part.charCodeAt(LITERAL.length) >= FIRST_SURROGATE)
    return from;
  const at = text.indexOf(part.charAt(LITERAL.length), from);
  return at < 0 ? text.length : at;
}

function matchesPart(part: Part, text: string, at: number): boolean {
  if (typeof part === 'string')
    return part === ANY_CHARACTER || part.codePointAt(LITERAL.length) === text.codePointAt(at);
  const character = text.slice(at, afterCharacter(text, at));
  return part.ranges.some(([from, to]) => from <= character && character <= to) !== part.isNegated;
}

function parsePattern(pattern: readonly string[]): Part[] {
  const parts: Part[] = [];
  for (let i = 0; i < pattern.length; i++) {
    const character = pattern[i] as string;
    if (character === '[') {
      const { part, end } = parseCharacterSet(pattern, i + 1);
      parts.push(part);
      i = end;
    } else if (character === ANY_TEXT || character === ANY_CHARACTER) {
      const isRepeatedStar = character === ANY_TEXT && parts.at(-1) === ANY_TEXT;
      if (!isRepeatedStar) parts.push(character);
    } else {
      const escapesNext = character === '\\' && i + 1 < pattern.length;
      if (escapesNext) i++;
      parts.push(`${LITERAL}${pattern[i]}`);
    }
  }
  return parts;
}

/** Parses a set such as `[^a-c]`. `start` is the position after the `[`, and `end` is the position of the `]`. */
function parseCharacterSet(pattern: readonly string[], start: number): { readonly part: Part; readonly end: number } {
  const isNegated = pattern[start] === '^';
  const ranges: [string, string][] = [];
  let i = isNegated ? start + 1 : start;
  for (; i < pattern.length && pattern[i] !== ']'; i++) {
    if (pattern[i] === '\\' && i + 1 < pattern.length) i++;
    const from = pattern[i] as string;
    const isRange = pattern[i + 1] === '-' && i + 2 < pattern.length;
    if (isRange) i += 2;
    const to = pattern[i] as string;
    ranges.push(from <= to ? [from, to] : [to, from]);
  }
  return { part: { isNegated, ranges }, end: i };
}
