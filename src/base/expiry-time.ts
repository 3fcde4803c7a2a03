/** The options with which writes set the expiry of a key, for the store and its clients. */
import { describeValue, wrongArgument } from './argument.js';
import { MerganserError } from './error.js';
import { type Duration, parseDuration } from './units.js';

/** When a key expires. Without either option a write leaves the expiry as it is; `register.set` removes it. */
export interface ExpiryOptions {
  /** Milliseconds from now, or a time like `'1h30m'`; Infinity for never. */
  readonly ttl?: Duration | undefined;
  /** Milliseconds since 1970; Infinity for never. */
  readonly expireAt?: number | undefined;
}

/** The expiry time of a key that never expires. */
export const NEVER: number = Number.MAX_SAFE_INTEGER;
/**
 * A sentinel that is stored as the expiry time while an import has written only a part of the key. `wholeTime` ensures
 * that no `ttl` or `expireAt` results in this number.
 */
export const INCOMPLETE: number = NEVER - 1;
/** The start of the year 2000. An earlier time is refused, because it was probably given in seconds. */
const EARLIEST = 946_684_800_000;

/**
 * The time that the options set: milliseconds since 1970, or NEVER; undefined if they set none. Errors: BAD_ARGUMENT.
 * @param now milliseconds since 1970
 */
export function expiryTimeOf(options: ExpiryOptions, now: number): number | undefined {
  checkExpiry(options);
  const { ttl, expireAt } = options;
  if (ttl !== undefined) return timeAfter(ttl, now);
  return expireAt === undefined ? undefined : wholeTime(expireAt);
}

/** Errors: BAD_ARGUMENT. */
export function checkExpiry({ ttl, expireAt }: ExpiryOptions): void {
  if (ttl !== undefined && expireAt !== undefined)
    throw new MerganserError('BAD_ARGUMENT', 'a write takes ttl or expireAt, not both');
  if (ttl !== undefined) checkTtl(ttl);
  if (expireAt !== undefined) checkExpireAt(expireAt);
}

/** The time `ttl` milliseconds after `now`, or NEVER. Errors: BAD_ARGUMENT. */
export function timeAfter(ttl: Duration, now: number): number {
  return wholeTime(now + checkTtl(ttl));
}

/** Returns milliseconds. Errors: BAD_ARGUMENT. */
export function checkTtl(ttl: Duration): number {
  const ms = typeof ttl === 'string' ? parseDuration(ttl) : ttl;
  if (typeof ms === 'number' && ms > 0) return ms;
  throw wrongArgument('ttl must be a positive number of milliseconds, a time like 30m, or Infinity for never', ttl);
}

/** A time in whole milliseconds since 1970, or NEVER. Errors: BAD_ARGUMENT. */
export function checkExpiryTime(time: number): number {
  return wholeTime(checkExpireAt(time));
}

/** Errors: BAD_ARGUMENT. */
export function checkExpireAt(time: number): number {
  if (typeof time === 'number' && time >= EARLIEST) return time;
  const isInSeconds = typeof time === 'number' && time * 1000 >= EARLIEST;
  const remedy = isInSeconds ? `; for a time in seconds, pass ${time} * 1000` : '';
  const message = `a key expires at a time in milliseconds since 1970, not ${describeValue(time)}${remedy}`;
  throw new MerganserError('BAD_ARGUMENT', message);
}

/** Rounds a time up to whole milliseconds. A time so late that it could become INCOMPLETE counts as NEVER. */
function wholeTime(time: number): number {
  return time < INCOMPLETE - 1 ? Math.ceil(time) : NEVER;
}
