/**
 * LCS: the longest common subsequence of two strings. Example: that of "abxcd" and "abcyd" is "abcd", which consists of
 * the *matches* "ab", "c" and "d". A match is contiguous in both strings.
 *
 * Source: dynamic programming over all pairs of positions. Cost: proportional to the product of both lengths, which is
 * therefore limited.
 */
import { atLeast, type Commands, type Context, TWO_KEYS } from '../execution/command.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';

/** Pairs of positions that are compared within some 20 ms. */
const MAX_PAIRS = 1 << 22;

/** The first and the last position of a match in each of the two strings. */
interface Match {
  readonly a: readonly [number, number];
  readonly b: readonly [number, number];
}

export const COMMON_TEXT: Commands = {
  lcs: { arity: atLeast(3), keys: TWO_KEYS, effects: ['read'], run: lcs },
};

/** LCS KEY KEY [LEN] [IDX [MINMATCHLEN n] [WITHMATCHLEN]] */
function lcs({ strings, reply }: Context, request: Request): void {
  const words = new Set<string>();
  let minMatchLength = 1;
  for (let i = 3; i < request.count; i++) {
    const word = request.word(i);
    if (!['len', 'idx', 'minmatchlen', 'withmatchlen'].includes(word)) throw syntaxError();
    words.add(word);
    if (word === 'minmatchlen') minMatchLength = request.integer(++i);
  }
  if (words.has('len') && words.has('idx'))
    throw new RedisError('ERR If you want both the length and indexes, please just use IDX.');
  const [a, b] = [strings.bytes(request.key(1)), strings.bytes(request.key(2))];
  const matches = findMatches(a, b);
  const length = matches.reduce((sum, match) => sum + lengthOf(match), 0);
  if (words.has('len')) return reply.integer(length);
  if (!words.has('idx')) {
    const parts = matches.map(({ a: [from, to] }) => a.subarray(from, to + 1));
    return reply.bulk(Buffer.concat(parts.reverse()));
  }
  const shown = matches.filter((match) => lengthOf(match) >= minMatchLength);
  reply.map(2);
  reply.bulk('matches');
  reply.array(shown.length);
  for (const match of shown) writeMatch(reply, match, words.has('withmatchlen'));
  reply.bulk('len');
  return reply.integer(length);
}

function writeMatch(reply: Context['reply'], match: Match, withLength: boolean): void {
  reply.array(withLength ? 3 : 2);
  for (const range of [match.a, match.b]) {
    reply.array(2);
    for (const position of range) reply.integer(position);
  }
  if (withLength) reply.integer(lengthOf(match));
}

function lengthOf({ a: [from, to] }: Match): number {
  return to - from + 1;
}

/** The matches of the longest common subsequence, the last one first. Errors: ERR for long strings. */
function findMatches(a: Buffer, b: Buffer): Match[] {
  const width = b.length + 1;
  if (a.length * b.length > MAX_PAIRS) throw new RedisError('ERR the strings are too long for LCS');
  // `at(i, j)` is the length of the result for the first `i` bytes of `a` and the first `j` bytes of `b`.
  const lengths = new Uint16Array((a.length + 1) * width);
  const at = (i: number, j: number): number => lengths[i * width + j] as number;
  for (let i = 1; i <= a.length; i++) {
    const byte = a[i - 1];
    // `left` is the previous entry of the row, `at(i, j - 1)`.
    for (let j = 1, left = 0; j <= b.length; j++) {
      if (byte === b[j - 1]) left = at(i - 1, j - 1) + 1;
      else left = Math.max(at(i - 1, j), left);
      lengths[i * width + j] = left;
    }
  }
  // Walk back from the ends of both strings, along the entries that gave the longest result.
  const matches: Match[] = [];
  let [i, j] = [a.length, b.length];
  while (i > 0 && j > 0) {
    if (a[i - 1] !== b[j - 1]) {
      if (at(i - 1, j) > at(i, j - 1)) i--;
      else j--;
      continue;
    }
    const [lastOfA, lastOfB] = [i - 1, j - 1];
    while (i > 0 && j > 0 && a[i - 1] === b[j - 1]) [i, j] = [i - 1, j - 1];
    matches.push({ a: [i, lastOfA], b: [j, lastOfB] });
  }
  return matches;
}
