/**
 * Lists the ids of documents in order and in pages, filtered by a prefix, a range or a glob pattern. The key of a
 * document is the prefix of its collection followed by its id, so this file scans a range of the store's sorted keys.
 *
 * Cost: O(log n) plus about 0.2 microseconds per id that is read. With a pattern, all ids are read that begin with the
 * characters before its first wildcard.
 */
import { checkWhole } from '../../../base/argument.js';
import { checkWellFormed } from '../../../base/element.js';
import { checkKnown } from '../../../base/known-options.js';
import type { Steps } from '../../../base/steps.js';
import { compareUtf8 } from '../../../base/text-order.js';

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
/** The number of keys that are fetched at a time. */
const PAGE = 1000;
/** Characters to compare with a pattern before the caller may pause; a few milliseconds. */
const COMPARISONS_PER_STEP = 1_000_000;

/** Returns up to `limit` keys with `prefix` that sort after `after`, in order. A short page is the last one. */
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
  if (before !== undefined) checkWellFormed('before', before);
  // The characters before the first wildcard narrow the listing, as the prefix does.
  const literal = checkWellFormed('match', match).slice(0, match.search(/[*?]|$/u));
  const idPrefix = combinePrefixes(checkWellFormed('a prefix', prefix), literal);
  const found: string[] = [];
  const pattern = match.split('').map((character) => character.charCodeAt(0));
  const matchesAll = match === '*';
  let comparisons = 0;
  if (idPrefix === undefined) return found;
  for (let last = checkWellFormed('after', after); found.length < limit;) {
    const pageSize = matchesAll ? Math.min(PAGE, limit - found.length) : PAGE;
    // With `last` empty, the page begins after `keyPrefix` itself. That key has no id, so it is not a document.
    const page = yield* pages(keyPrefix + idPrefix, keyPrefix + last, pageSize);
    for (const key of page) {
      const id = key.slice(keyPrefix.length);
      if (before !== undefined && compareUtf8(id, before) >= 0) return found;
      // Charge the worst case of `isMatch`, so that long ids and patterns cause a pause within a page.
      if (!matchesAll) comparisons += id.length * match.length;
      if (comparisons > COMPARISONS_PER_STEP) {
        comparisons = 0;
        yield;
      }
      if ((matchesAll || isMatch(id, pattern)) && isDocument(key)) found.push(id);
      if (found.length === limit) return found;
      last = id;
    }
    if (page.length < pageSize) return found;
    yield;
  }
  return found;
}

/** Combines two required prefixes into the longer one. Returns undefined if they conflict, so that no id has both. */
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
  /** `at` is the position in the text, `i` the position in the pattern. */
  let [at, i] = [0, 0];
  /** For backtracking: the pattern position after the last `*` (-1 if none), and where its match ends in the text. */
  let [star, starEnd] = [-1, 0];
  while (at < text.length) {
    const code = pattern[i];
    if (code === ANY_TEXT) {
      // Let the `*` match nothing at first.
      i++;
      star = i;
      starEnd = at;
    } else if (code === ANY_CHARACTER || code === text.charCodeAt(at)) {
      i++;
      // `?` takes both halves of a surrogate pair, such as an emoji.
      at += code === ANY_CHARACTER && (text.codePointAt(at) as number) > 0xffff ? 2 : 1;
    } else if (star < 0) return false;
    else {
      // A mismatch: the last `*` takes one more character, and the rest of the pattern is tried again.
      starEnd++;
      at = starEnd;
      i = star;
    }
  }
  while (pattern[i] === ANY_TEXT) i++;
  return i === pattern.length;
}
