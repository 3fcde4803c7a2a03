/**
 * Checks arguments of public functions, and describes wrong ones in errors. An argument can be anything: plain
 * JavaScript has no types, and remote clients send arbitrary values. `${x}` and `String(x)` throw for symbols, for
 * objects without a prototype or with a throwing `toString`, and for some proxies; `describeValue` never throws.
 *
 * Invariants: a description has at most 60 characters and takes constant time, however large the value. Getters and
 * proxy traps of the caller may run; their exceptions are caught.
 * Cost: nothing unless a check fails.
 */
import { isBytes } from './byte-array.js';
import { MerganserError } from './error.js';
import { MAX_AHEAD_MS, MAX_TIMER_MS } from './limits.js';
import { printable } from './printable.js';

/** Length of a description, in characters. */
const MAX_CHARACTERS = 60;
/** Larger BigInts are not written out, because converting one takes quadratic time in its length. */
const LARGE_BIGINT: bigint = 2n ** 64n;
/** Classes whose instances callers often pass by mistake; descriptions name them. */
const NAMED_CLASSES: ReadonlySet<string> = new Set(['Date', 'Map', 'Set', 'Promise', 'RegExp', 'Error']);

/** Describes any value for an error message, in one line of at most 60 characters. */
export function describeValue(value: unknown): string {
  switch (typeof value) {
    case 'string':
      return quote(value);
    case 'bigint':
      return value > -LARGE_BIGINT && value < LARGE_BIGINT ? `${value}n` : 'a large BigInt';
    case 'symbol':
    case 'function':
      return `a ${typeof value}`;
    case 'object':
      return value === null ? 'null' : kindOf(value);
    default:
      return String(value);
  }
}

function quote(text: string): string {
  // Truncate twice: before escaping, to bound the cost, and after it, because one character can become six (\uXXXX).
  const quoted = JSON.stringify(printable(text.slice(0, MAX_CHARACTERS)));
  if (text.length <= MAX_CHARACTERS && quoted.length <= MAX_CHARACTERS) return quoted;
  return `${quoted.slice(0, MAX_CHARACTERS - 2)}…"`;
}

function kindOf(value: object): string {
  try {
    if (Array.isArray(value)) return `an array of ${value.length}`.slice(0, MAX_CHARACTERS);
    if (isBytes(value)) return `${value.length} bytes`.slice(0, MAX_CHARACTERS);
    const name = Object.prototype.toString.call(value).slice('[object '.length, -1);
    if (NAMED_CLASSES.has(name)) return `a ${name}`;
  } catch {
    // A revoked proxy, or a getter that throws: the value is still an object.
  }
  return 'an object';
}

/** Returns a BAD_ARGUMENT error: `wanted`, followed by ", not" and a description of the value. */
export function wrongArgument(wanted: string, got: unknown): MerganserError {
  return new MerganserError('BAD_ARGUMENT', `${wanted}, not ${describeValue(got)}`);
}

/** Errors: BAD_ARGUMENT. */
export function checkSafeInteger(name: string, value: unknown): number {
  if (Number.isSafeInteger(value)) return value as number;
  throw wrongArgument(`${name} must be a safe integer`, value);
}

/** Errors: BAD_ARGUMENT. */
export function checkWhole(name: string, value: unknown, min: number, max: number = Number.MAX_SAFE_INTEGER): number {
  if (Number.isInteger(value) && (value as number) >= min && (value as number) <= max) return value as number;
  const end = max === Number.MAX_SAFE_INTEGER ? 'up' : `to ${max}`;
  throw wrongArgument(`${name} must be a whole number from ${min} ${end}`, value);
}

/** Errors: BAD_ARGUMENT. */
export function checkFinite(name: string, value: unknown): number {
  if (Number.isFinite(value)) return value as number;
  throw wrongArgument(`${name} must be a finite number`, value);
}

/** Checks a number, which may be infinite. Errors: BAD_ARGUMENT. */
export function checkNumber(name: string, value: unknown): number {
  if (typeof value === 'number' && !Number.isNaN(value)) return value;
  throw wrongArgument(`${name} must be a number`, value);
}

/**
 * Checks a duration in milliseconds. JavaScript fires a timer at once if its delay is beyond the range of timers, so
 * every duration from outside must pass this check. Errors: BAD_ARGUMENT, which names the option and its range.
 */
export function checkDuration(name: string, value: unknown, max: number = MAX_TIMER_MS): number {
  if (typeof value === 'number' && value >= 0 && value <= max) return value;
  throw wrongArgument(`${name} takes milliseconds, from 0 to ${max}`, value);
}

/**
 * Times in this range were probably given in seconds: as seconds they are the years 2001 to 2286, as milliseconds only
 * some months of 1970.
 */
const FIRST_SECOND = 1e9;
const LAST_SECOND = 1e10;

/**
 * Checks a time in milliseconds since 1970, and refuses one that looks like seconds. That frequent mistake would
 * otherwise go unnoticed: the time would fall in 1970, before any data that a key retains. Errors: BAD_ARGUMENT.
 */
export function checkTime(name: string, value: unknown): number {
  const time = checkFinite(name, value);
  if (time < FIRST_SECOND || time >= LAST_SECOND) return time;
  throw wrongArgument(`${name} must be in milliseconds since 1970; multiply seconds by 1000`, value);
}

/** Checks that the time of an event is at most MAX_AHEAD_MS ahead of this node's clock. Errors: BAD_ARGUMENT. */
export function checkAhead(at: unknown, now: number): number {
  const time = checkTime('at', at);
  if (time <= now + MAX_AHEAD_MS) return time;
  throw wrongArgument(`at must be at most ${MAX_AHEAD_MS / 60_000} minutes ahead of this node's clock`, at);
}

/** Errors: BAD_ARGUMENT. */
export function checkString(name: string, value: unknown): string {
  if (typeof value === 'string') return value;
  throw wrongArgument(`${name} must be a string`, value);
}

/** Errors: BAD_ARGUMENT. */
export function checkBoolean(name: string, value: unknown): boolean {
  if (typeof value === 'boolean') return value;
  throw wrongArgument(`${name} must be true or false`, value);
}

/** Errors: BAD_ARGUMENT. */
export function checkFunction<F extends (...args: never[]) => unknown>(name: string, value: F): F {
  if (typeof value === 'function') return value;
  throw wrongArgument(`${name} must be a function`, value);
}

/**
 * Checks the options with which a key is opened. A caller may pass a value by mistake, because
 * `db.set(key, value)` looks like a write. Errors: BAD_ARGUMENT.
 */
export function checkKeyOptions<O extends object>(type: string, value: O): O {
  if (isPlainObject(value)) return value;
  const remedy = 'to store a value, call register(key).set(value)';
  throw new MerganserError(
    'BAD_ARGUMENT',
    `options of a ${type} are a plain object, not ${describeValue(value)}; ${remedy}`,
  );
}

/**
 * Checks that options are a plain object, also one from another realm such as a browser frame. Errors: BAD_ARGUMENT.
 */
export function checkOptions<O extends object>(value: O): O {
  if (isPlainObject(value)) return value;
  throw wrongArgument('options must be a plain object', value);
}

/** Unlike `Array.isArray`, does not throw for a revoked proxy. */
export function isArray(value: unknown): value is readonly unknown[] {
  try {
    return Array.isArray(value);
  } catch {
    return false;
  }
}

/** Errors: BAD_ARGUMENT. @param wanted the beginning of the error message, such as "keys must be an array" */
export function checkArray<T>(
  wanted: string,
  value: readonly T[],
  maxLength: number = Number.POSITIVE_INFINITY,
): readonly T[] {
  if (isArray(value) && value.length <= maxLength) return value;
  throw wrongArgument(wanted, value);
}

/** Whether the value is an object literal, of any realm, or an object without a prototype. */
export function isPlainObject(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) return false;
  try {
    const prototype: unknown = Object.getPrototypeOf(value);
    if (prototype === null) return true;
    // Another realm has its own `Object.prototype`, which is recognised by having no prototype itself.
    return (prototype === Object.prototype || Object.getPrototypeOf(prototype) === null) && !Array.isArray(value);
  } catch {
    return false;
  }
}

/** The object without its undefined fields, as in JSON. Returns the object itself if it has none. */
export function withoutUndefined(fields: object): Readonly<Record<string, unknown>> {
  return Object.values(fields).includes(undefined)
    ? Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined))
    : (fields as Readonly<Record<string, unknown>>);
}

/** Deep-copies arrays and plain objects, and replaces every other value in them (a leaf) with `convert(leaf)`. */
export function mapLeaves(
  value: unknown,
  convert: (leaf: unknown) => unknown,
  selectFields: (fields: object) => object = (all) => all,
): unknown {
  if (Array.isArray(value)) return value.map((item) => mapLeaves(item, convert, selectFields));
  if (!isPlainObject(value)) return convert(value);
  return Object.fromEntries(
    Object.entries(selectFields(value)).map(([name, field]) => [name, mapLeaves(field, convert, selectFields)]),
  );
}

/** Whether `await` would wait for the value, that is, whether it has a method `then`. */
export function isThenable(value: unknown): boolean {
  return typeof (value as Partial<PromiseLike<unknown>> | null | undefined)?.then === 'function';
}
