/** Reads the expiry in the arguments of a command: in seconds or milliseconds, as a duration or a Unix time. */
import type { ExpiryOptions } from '../../../../base/expiry-time.js';
import type { FrontendStore } from '../../../../store/api/frontend-store.js';
import { NOT_INTEGER, RedisError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';

/** How a command states an expiry. */
export interface TimeUnit {
  /** Milliseconds per unit. */
  readonly ms: number;
  /** Whether the number is a Unix time, and not a duration from now. */
  readonly isAbsolute: boolean;
}

export const SECONDS: TimeUnit = { ms: 1000, isAbsolute: false };
export const MILLISECONDS: TimeUnit = { ms: 1, isAbsolute: false };
export const AT_SECOND: TimeUnit = { ms: 1000, isAbsolute: true };
export const AT_MILLISECOND: TimeUnit = { ms: 1, isAbsolute: true };

/** The options of SET and GETEX. */
export const UNITS: ReadonlyMap<string, TimeUnit> = new Map([
  ['ex', SECONDS],
  ['px', MILLISECONDS],
  ['exat', AT_SECOND],
  ['pxat', AT_MILLISECOND],
]);

/** Redis keeps times as signed integers with 64 bits, and refuses later ones. */
const MAX_TIME_MS = 2 ** 63;

/** Stands for an expiry that is not in the future, so the key must be deleted at once. */
export const PAST = 'past';

export type Expiry = ExpiryOptions | typeof PAST;

/** Like `expiryIn`, for SET and its variants, which refuse zero and negative numbers. Errors: ERR. */
export function positiveExpiryIn(request: Request, i: number, unit: TimeUnit, store: FrontendStore): Expiry {
  const time = millisecondsIn(request, i, unit);
  if (time <= 0) throw invalidTime(request);
  return expiryOf(time, unit, store);
}

/** When a key expires according to argument `i`. Errors: ERR. */
export function expiryIn(request: Request, i: number, unit: TimeUnit, store: FrontendStore): Expiry {
  return expiryOf(millisecondsIn(request, i, unit), unit, store);
}

/** Converts argument `i` to milliseconds. Errors: ERR if it is no integer, or the expiry would overflow 64 bits. */
function millisecondsIn(request: Request, i: number, unit: TimeUnit): number {
  const usual = request.clamped(i) * unit.ms;
  if (Math.abs(usual) < Number.MAX_SAFE_INTEGER) return usual;
  const time = Number(request.bigint(i, NOT_INTEGER)) * unit.ms;
  const origin = unit.isAbsolute ? 0 : Date.now();
  // A Unix time in milliseconds is exempt from the check. Every 64-bit integer is valid there, but `Number` rounds the
  // largest ones up to `MAX_TIME_MS`.
  if (unit !== AT_MILLISECOND && origin + Math.abs(time) >= MAX_TIME_MS) throw invalidTime(request);
  return time;
}

function invalidTime(request: Request): RedisError {
  return new RedisError(`ERR invalid expire time in '${request.word(0)}' command`);
}

function expiryOf(time: number, unit: TimeUnit, store: FrontendStore): Expiry {
  if (!unit.isAbsolute) return time <= 0 ? PAST : { ttl: time };
  // `nowForWrite` is the current Unix time in milliseconds, as the store uses it for new expiries.
  return time <= store.commands.nowForWrite() ? PAST : { expireAt: time };
}
