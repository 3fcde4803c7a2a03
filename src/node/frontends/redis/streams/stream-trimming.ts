/** The options MAXLEN and MINID of XADD and XTRIM: their syntax, and how many of the oldest entries they remove. */
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { parseId } from './stream-arguments.js';
import type { ElementCursor } from '../../../../store/api/element-cursor.js';

/**
 * Inexact trimming (`MAXLEN ~`) removes entries in blocks of this size, as Redis does. A stream that is trimmed with
 * every new entry then costs little.
 */
const TRIM_BLOCK_SIZE = 100;
/** The most entries that inexact trimming removes without the option LIMIT. */
const DEFAULT_TRIM_LIMIT = 100 * TRIM_BLOCK_SIZE;

/** Which of the oldest entries are removed. `maxLength` applies if there is no `minId`. */
export interface Trimming {
  readonly maxLength: number;
  readonly minId: string | undefined;
  /** The sign `~`: whether some entries beyond the threshold may stay. */
  readonly isInexact: boolean;
  /** The most entries to remove. */
  readonly limit: number;
}

/** Reads MAXLEN|MINID [=|~] threshold [LIMIT n] at argument `from`. `end` is the position after it. Errors: ERR. */
export function parseTrimming(request: Request, from: number): { readonly trimming: Trimming; readonly end: number } {
  const isInexact = request.is(from + 1, '~');
  const thresholdAt = isInexact || request.is(from + 1, '=') ? from + 2 : from + 1;
  if (thresholdAt >= request.count) throw syntaxError();
  const minId = request.is(from, 'minid') ? parseId(request.text(thresholdAt)) : undefined;
  const maxLength = minId === undefined ? request.clamped(thresholdAt) : 0;
  if (maxLength < 0) throw new RedisError('ERR The MAXLEN argument must be >= 0.');
  const hasLimit = request.is(thresholdAt + 1, 'limit') && thresholdAt + 2 < request.count;
  if (hasLimit && !isInexact)
    throw new RedisError('ERR syntax error, LIMIT cannot be used without the special ~ option');
  const limit = hasLimit ? request.clamped(thresholdAt + 2) : DEFAULT_TRIM_LIMIT;
  if (limit < 0) throw new RedisError('ERR The LIMIT argument must be >= 0.');
  // The limit applies only to inexact trimming, and LIMIT 0 means no limit.
  const trimming = { maxLength, minId, isInexact, limit: isInexact && limit > 0 ? limit : Infinity };
  return { trimming, end: thresholdAt + (hasLimit ? 3 : 1) };
}

/** Number of the oldest entries that must be removed. */
export function excessOf(stream: ElementCursor, { maxLength, minId, isInexact, limit }: Trimming): number {
  const size = stream.entryCount;
  const excess = minId === undefined ? size - maxLength : stream.rankOfId(minId, /* orEqual */ false);
  const count = Math.min(excess, limit);
  if (count <= 0) return 0;
  if (!isInexact || count >= size) return count;
  // Round down, so that the total of removed entries is a whole number of blocks. Example: with 200 removed earlier
  // and an excess of 130, this removes 100.
  const beyondLastBlock = (stream.trimmedCount + count) % TRIM_BLOCK_SIZE;
  return Math.max(0, count - beyondLastBlock);
}
