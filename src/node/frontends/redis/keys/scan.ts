/**
 * Lists keys and elements page by page, for SCAN, HSCAN, SSCAN and ZSCAN. The cursor is the position at which the next
 * page begins, so a scan needs no memory between two pages:
 *
 *   - The position of a key is the hash of its name. It stays the same if the key gets another type, and on all nodes.
 *   - The position of an element is the number of its *cell* in the store, which is valid only on this node.
 *
 * A key or element that exists from the first page to the last is listed exactly once; others may be missing.
 *
 * A page is built in three stages: `scanKeys` or `scanElements` collects candidates from the cursor on, `pageOf`
 * applies MATCH and COUNT to them, and `replyPage` writes the reply.
 *
 * Cost: a page visits a limited number of cells, so it can be empty although more pages follow.
 */
import type { FrontendStore } from '../../../../store/api/frontend-store.js';
import { keysFrom } from '../../../../store/api/key-scan.js';
import { Glob } from './glob.js';
import { bytesOfName } from './names.js';
import { NOT_INTEGER, RedisError, syntaxError } from '../resp/redis-error.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import type { Request } from '../resp/request.js';
import { textOf } from '../strings/stored-text.js';

const DEFAULT_COUNT = 10;
const MAX_VISITED_ELEMENTS = 10_000;
/** With a pattern, a page visits this many elements for each one that it may list. */
const VISITED_PER_MATCH = 8;
/**
 * The minimum COUNT for elements, which ensures that a small key is listed in one page. A small key cannot be resumed
 * at a cursor, because only larger keys keep their elements sorted by cell number.
 */
const SMALL_KEY_ELEMENTS = 64;
/** Redis lists a key in one page if it has at most this many names, and none is longer. Programs rely on both limits. */
const [COMPACT_ELEMENTS, COMPACT_NAME_LENGTH] = [128, 64];
/** The cursor with which a scan begins and ends. */
export const NO_CURSOR = 0;

export interface ScanOptions {
  /** The first position of the page; `NO_CURSOR` for the first page. */
  readonly cursor: number;
  readonly count: number;
  readonly pattern: Glob | undefined;
  /** The option TYPE: only keys of this Redis type are listed. */
  readonly type: string | undefined;
  /** Whether the reply contains no values or scores. */
  readonly omitsValues: boolean;
}

/** The first page, without a condition. */
export const FIRST_PAGE: ScanOptions = {
  cursor: NO_CURSOR,
  count: DEFAULT_COUNT,
  pattern: undefined,
  type: undefined,
  omitsValues: false,
};

export interface Page {
  /** The cursor of the next page; `NO_CURSOR` after the last page. */
  readonly next: number;
  readonly names: readonly string[];
}

/**
 * Reads CURSOR [MATCH pattern] [COUNT n] [TYPE name] from argument `from` on. Errors: ERR.
 * @param noValuesOption NOVALUES or NOSCORES in lower case, if the command has such an option
 */
export function scanOptions(request: Request, from: number, noValuesOption?: string): ScanOptions {
  const cursor = request.integer(from, 'ERR invalid cursor');
  // SCAN lists keys. The other commands have a key before the cursor, and list its elements.
  const listsKeys = from === 1;
  let count = DEFAULT_COUNT;
  let pattern: Glob | undefined;
  let type: string | undefined;
  let omitsValues = false;
  for (let i = from + 1; i < request.count; i++) {
    const word = request.word(i);
    if (word === noValuesOption) {
      omitsValues = true;
      continue;
    }
    // All other options have a value.
    i++;
    if (i >= request.count) throw syntaxError();
    // `request.key` adds the prefix of the client's database, with which its keys are stored.
    if (word === 'match') pattern = new Glob(listsKeys ? request.key(i) : request.name(i));
    else if (word === 'count') count = request.clamped(i, NOT_INTEGER);
    else if (word === 'type') type = request.word(i);
    else throw syntaxError();
  }
  if (count < 1) throw syntaxError();
  if (cursor < 0) throw new RedisError('ERR invalid cursor');
  return { cursor, count, pattern, type, omitsValues };
}

/**
 * A page of the elements of a key. A small key returns all its elements at once, in the order of their creation.
 * @param tag type of the key
 */
export function scanElements({ commands }: FrontendStore, tag: number, key: string, options: ScanOptions): Page {
  const folded = commands.foldedNames(tag, key);
  if (folded !== undefined)
    return { next: NO_CURSOR, names: folded.filter((name) => options.pattern?.matches(name) ?? true) };
  const count = Math.max(options.count, COMPACT_ELEMENTS);
  const maxVisited = Math.min(MAX_VISITED_ELEMENTS, options.pattern === undefined ? count : count * VISITED_PER_MATCH);
  const { cells, next = NO_CURSOR } = commands.elementsFrom(tag, key, options.cursor, maxVisited);
  const candidates = cells.map((cell) => ({ position: cell, name: commands.nameOf(cell) }));
  const isCompact = candidates.every(({ name }) => name.length <= COMPACT_NAME_LENGTH);
  return pageOf(candidates, next, {
    ...options,
    count: isCompact ? count : Math.max(options.count, SMALL_KEY_ELEMENTS),
  });
}

/**
 * A page of the keys of all databases.
 * @param accepts whether to list the key with this cell
 */
export function scanKeys({ commands }: FrontendStore, options: ScanOptions, accepts: (cell: number) => boolean): Page {
  // With a pattern, it is unknown how many keys `pageOf` needs for `count` matches.
  const wanted = options.pattern === undefined ? options.count : Number.POSITIVE_INFINITY;
  const { found, next = NO_CURSOR } = keysFrom(commands, options.cursor, wanted, accepts);
  return pageOf(found, next, options);
}

/**
 * Replies with the next cursor and the names of a page.
 * @param readValue if given, each name is followed by its value, which may still be encoded
 */
export function replyPage(reply: ReplyWriter, { next, names }: Page, readValue?: (name: string) => unknown): void {
  reply.array(2);
  reply.bulk(`${next}`);
  reply.array(readValue === undefined ? names.length : 2 * names.length);
  for (const name of names) {
    reply.bulk(bytesOfName(name));
    if (readValue !== undefined) reply.bulk(textOf(readValue(name)));
  }
}

/** A key or an element that was visited. */
interface Candidate {
  readonly position: number;
  readonly name: string;
}

/**
 * Lists the first `count` names that match the pattern. Keys with the same hash share a position, and a cursor cannot
 * point between them, so the page includes all of them even beyond `count`.
 * @param next the cursor to return if the page uses up `candidates`
 */
function pageOf(candidates: readonly Candidate[], next: number, { pattern, count }: ScanOptions): Page {
  const names: string[] = [];
  let lastListed = NO_CURSOR;
  for (const { position, name } of candidates) {
    // Continue at `lastListed + 1`. Returning `position` would reveal the hash of a key that the client may not read.
    if (names.length >= count && position !== lastListed) return { next: lastListed + 1, names };
    if (pattern === undefined || pattern.matches(name)) {
      names.push(name);
      lastListed = position;
    }
  }
  return { next, names };
}
