/**
 * Lists the ids of documents by their beginning, a range or a pattern, in order and in pages. Cost: O(log n) and some
 * 0.2 microseconds per id that is read. A pattern reads the ids that share the characters before its first wildcard.
 */
import { checkWhole } from '../../base/argument.js';
import { checkName } from '../../base/element.js';
import { checkKnown } from '../../base/known-options.js';
import type { Steps } from '../../base/steps.js';
import { compareStrings } from '../../base/text-order.js';

export interface CollectionKeysOptions {
  /** Lists only ids after this one, usually the last id of the previous page. */
  readonly after?: string;
  /** Lists only ids before this one. */
  readonly before?: string;
  /** A pattern for the whole id: `*` stands for any characters, `?` for one. */
  readonly match?: string;
  /** Maximum number of ids; all by default. */
  readonly limit?: number;
}

const OPTIONS = { after: true, before: true, match: true, limit: true };
const PAGE = 1000;
/** Characters to compare with a pattern before the caller may pause; a few milliseconds. */
const COMPARISONS_PER_STEP = 1_000_000;

/** Lists keys in order. Fewer than `limit` mean that there are no more. */
type KeyPages = (prefix: string, after: string, limit: number) => Steps<string[]>;

/**
 * Lists the ids that begin with `prefix` and fulfil the options. Errors: BAD_ARGUMENT.
 * @param pages lists the keys
 * @param isDocument whether a key is a document
 * @param keyPrefix the part of the keys before the id
 */
export function* listIds(
  pages: KeyPages,
  isDocument: (key: string) => boolean,
  keyPrefix: string,
  prefix: string,
  options: CollectionKeysOptions,
): Steps<string[]> {
  const { after = '', before, match = '*', limit = Number.POSITIVE_INFINITY } = checkKnown(options, OPTIONS);
  if (limit !== Number.POSITIVE_INFINITY) checkWhole('limit', limit, 0);
  if (before !== undefined) checkName('before', before);
  // The characters before the first wildcard narrow the listing, as the prefix does.
  const literal = checkName('match', match).slice(0, match.search(/[*?]|$/u));
  const start = combinePrefixes(checkName('a prefix', prefix), literal);
  const found: string[] = [];
  const pattern = match.split('').map((character) => character.charCodeAt(0));
  let comparisons = 0;
  if (start === undefined) return found;
  for (let last = checkName('after', after); found.length < limit;) {
    const pageSize = match === '*' ? Math.min(PAGE, limit - found.length) : PAGE;
    // The first page begins after the key that consists of `keyPrefix` alone, which has no id.
    const page = yield* pages(keyPrefix + start, keyPrefix + last, pageSize);
    for (const key of page) {
      const id = key.slice(keyPrefix.length);
      if (before !== undefined && compareStrings(id, before) >= 0) return found;
      if (match !== '*') comparisons += id.length * match.length;
      if (comparisons > COMPARISONS_PER_STEP) {
        comparisons = 0;
        yield;
      }
      if ((match === '*' || isMatch(id, pattern)) && isDocument(key)) found.push(id);
      if (found.length === limit) return found;
      last = id;
    }
    if (page.length < pageSize) return found;
    yield;
  }
  return found;
}

/** The prefix that implies both: the longer one if it begins with the other. Undefined if no id can have both. */
function combinePrefixes(one: string, other: string): string | undefined {
  if (one.startsWith(other)) return one;
  return other.startsWith(one) ? other : undefined;
}

const ANY_TEXT = 42; // *
const ANY_CHARACTER = 63; // ?

/**
 * Whether a text matches a pattern, given as its character codes. Cost: the product of both lengths at most, because
 * only the last `*` is ever extended.
 */
function isMatch(text: string, pattern: readonly number[]): boolean {
  /** The positions in the text and in the pattern. */
  let [at, i] = [0, 0];
  /** The position behind the last `*`, and the end of the text that it stands for. */
  let [star, starEnd] = [-1, 0];
  while (at < text.length) {
    const code = pattern[i];
    if (code === ANY_TEXT) [star, starEnd] = [++i, at];
    else if (code === ANY_CHARACTER || code === text.charCodeAt(at)) {
      i++;
      // `?` takes both halves of a surrogate pair, such as an emoji.
      at += code === ANY_CHARACTER && (text.codePointAt(at) as number) > 0xffff ? 2 : 1;
    } else if (star < 0) return false;
    else {
      // A mismatch: the last `*` takes one more character, and the rest of the pattern is tried again.
      at = ++starEnd;
      i = star;
    }
  }
  while (pattern[i] === ANY_TEXT) i++;
  return i === pattern.length;
}
