/**
 * Stores the strings of Redis. A Redis string is a text and a number at once, whereas the store has a type for each:
 *
 *   SET                      creates a register with a text, or with bytes if they are not valid UTF-8
 *   INCR of an absent key    creates a counter
 *
 * GET, SET and INCR work on both types, and SDK clients can use the same keys. Increments of all regions add up; a
 * concurrent SET wins over them. SET replaces a key of any type. If an SDK client has set a register to another JSON
 * value, GET returns it as JSON text.
 *
 * The functions after the class also serve hashes and other types. They do the arithmetic of INCR and INCRBYFLOAT, and
 * convert stored values to `Text`. A stored value (`unknown`) has one of three forms:
 *
 *   a plain value       a string, bytes, or another JSON value
 *   an `EncodedValue`   not decoded yet, as `getInSteps` may return it. Only arrays and objects (`isNested`) are slow
 *                       to convert
 *   a generator         lists the elements of a set
 */
import { isUtf8 } from 'node:buffer';
import { LARGE_BYTES } from '../../base/encoded-items.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { MAX_VALUE_BYTES } from '../../base/limits.js';
import { finish, isSteps, ITEMS_PER_STEP, type Steps } from '../../base/steps.js';
import { decodeShort } from '../../base/text.js';
import { toStorable } from '../../base/value.js';
import type { Move } from '../../store/moved-key.js';
import { jsonPieces } from '../../store/export/json-text.js';
import { toJson } from '../../store/export/json-value.js';
import type { Engine } from '../../store/engine.js';
import type { ExpiryOptions } from '../../base/expiry-time.js';
import type { Permissions } from '../access/permissions.js';
import { ITEMS_AT_ONCE } from './long-replies.js';
import type { ReplyWriter } from './reply-writer.js';
import { NOT_FLOAT, NOT_INTEGER, RedisError, wrongType } from './redis-error.js';
import { floatIn, integerIn, MAX_INT64, MIN_INT64, type Request } from './request.js';
import { contentOf, encodedEdit } from './string-edits.js';

const LARGEST_SAFE = BigInt(Number.MAX_SAFE_INTEGER);

/** A value up to this length needs no exact size check: even when encoded, it stays well below the limit. */
const ALWAYS_FITTING_BYTES = MAX_VALUE_BYTES / 2;

/** The decimals in a sum of INCRBYFLOAT, as in Redis. */
const DECIMALS = 17;

/** Whether a key of this type of the store is a string for Redis. */
export function isString(type: string | undefined): boolean {
  return type === 'register' || type === 'counter';
}

/** Text for docs/redis.md (`mergeNote`): the outcome if two regions increment the same number concurrently. */
export const BOTH_COUNT = 'both count; a write that replaces the number wins over increments';

/** A string of Redis: any bytes. A JavaScript string stands for its UTF-8. */
export type Text = string | Uint8Array;

export class Strings {
  readonly #store: Engine;

  constructor(store: Engine) {
    this.#store = store;
  }

  /** The value of a key; undefined if there is none. Errors: WRONGTYPE. */
  get(key: string): Text | undefined {
    const type = this.#store.type(key);
    if (type === undefined) return undefined;
    if (type === 'register') return textOf(this.#store.register(key).getInSteps());
    if (type === 'counter') return `${this.#store.counter(key).value()}`;
    throw wrongType();
  }

  /** Like `get`, but a long value stays encoded; `textOf` converts it. */
  lazyValue(key: string): unknown {
    return this.#store.type(key) === 'register' ? this.#store.register(key).getInSteps() : this.get(key);
  }

  /** The value of a key as bytes, which must not be changed; empty if the key does not exist. Errors: WRONGTYPE. */
  bytes(key: string): Buffer {
    const value = this.lazyValue(key);
    // `contentOf` returns the bytes of an encoded string without decoding or copying them.
    return bytesOf(contentOf(value) ?? textOf(value) ?? '');
  }

  /** `set` deletes a key that is not a string, which requires the permission to delete. Errors: NOT_ALLOWED. */
  checkReplacement(permissions: Permissions, key: string): void {
    if (permissions.isAdmin) return;
    const type = this.#store.type(key);
    if (type !== undefined && !isString(type)) permissions.check('delete', key);
  }

  /** Replaces a key of any type. Without an expiry, the new value does not expire. Errors: those of the store. */
  set(key: string, value: Uint8Array, expiry?: ExpiryOptions): void {
    if (this.#hasOtherType(key)) this.setAll([key], [value], expiry);
    else this.#store.register(key).set(storedValueOf(value), expiry);
  }

  /** Like `set`, for all keys or none. */
  setAll(keys: readonly string[], values: readonly Uint8Array[], expiry?: ExpiryOptions): void {
    this.#store.transaction(() => {
      for (const [i, key] of keys.entries()) {
        if (this.#hasOtherType(key)) this.delete(key);
        this.#store.register(key).set(storedValueOf(values[i] as Uint8Array), expiry);
      }
    });
  }

  /** Whether the key exists as anything but a register. Regions may have created it with several types. */
  #hasOtherType(key: string): boolean {
    const type = this.#store.type(key);
    return type === 'register' ? this.#store.replica.conflicts.has(key) : type !== undefined;
  }

  /**
   * Calls `write`, which replaces or deletes keys of any type. If the keys have many elements, or an expired one is
   * still to be removed, returns steps that remove the elements first and then call `write`. Other clients then see the
   * elements vanish before the new strings appear.
   * @param values the strings that `write` stores
   */
  replace(keys: readonly string[], values: readonly Uint8Array[], write: () => void): Steps<void> | undefined {
    let elements = 0;
    let isAnyExpired = false;
    for (const key of keys) {
      elements += this.#store.elementCount(key);
      // This only tests for an expired key. The returned steps are not run.
      isAnyExpired ||= this.#store.removeExpiredInSteps(key) !== undefined;
    }
    if (elements > ITEMS_AT_ONCE || isAnyExpired) return this.#replaceInSteps(keys, values, write);
    write();
    return undefined;
  }

  *#replaceInSteps(keys: readonly string[], values: readonly Uint8Array[], write: () => void): Steps<void> {
    // Check the size of the values and the free memory first, so that a refused write leaves the old elements in place.
    for (const value of values) checkSize(value);
    if (values.length > 0) this.#store.checkMemory();
    for (const key of keys) {
      if (!isString(this.#store.type(key))) yield* this.deleteInSteps(key);
      yield;
    }
    // The old content is gone, so let the write use the node's memory reserve if memory has become full meanwhile.
    this.#store.withReplicationMemoryLimit(write);
  }

  /**
   * Deletes a key of any type. A register can hide a counter that another region has created at the same time under the
   * same name. This deletes both.
   */
  delete(key: string): void {
    const type = this.#store.type(key);
    this.#store.delete(key);
    if (type === 'register' && this.#store.type(key) === 'counter') this.#store.delete(key);
  }

  /**
   * Like `delete`, in steps, for a key that can have many elements. Also removes the elements of an expired key.
   * @param move given if the key was just copied, as by RENAME. Writes that are newer than the copy are then preserved,
   *   except those to a counter that a register hides
   */
  *deleteInSteps(key: string, move?: Move): Steps<void> {
    const store = this.#store;
    yield* store.removeExpiredInSteps(key) ?? [];
    const type = store.type(key);
    yield* store.deleteInSteps(key, move);
    // Delete a hidden counter without `move`, because deleting the register has itself been a write after the copy.
    if (type === 'register' && store.type(key) === 'counter') store.delete(key);
  }

  /**
   * Deletes a key that a command will fill with `size` new elements. Errors: OUT_OF_MEMORY, before the old content is
   * lost.
   */
  *clearTargetInSteps(key: string, size: number): Steps<void> {
    if (size > 0) this.#store.checkMemory();
    yield* this.deleteInSteps(key);
  }

  /**
   * Stores an edited string, and keeps the key's expiry. A long string stays encoded, so the next edit need not convert
   * it.
   */
  setKeepingExpiry(key: string, value: Uint8Array): void {
    const isLong = value.length >= LARGE_BYTES && value.length <= MAX_VALUE_BYTES;
    if (isLong && !this.#hasOtherType(key)) this.#store.register(key).set(encodedEdit(value), this.expiryOf(key));
    else this.set(key, value, this.expiryOf(key));
  }

  /** The options with which a write keeps the expiry of a key. */
  expiryOf(key: string): ExpiryOptions | undefined {
    const expireAt = this.#store.expiryTime(key);
    return expireAt === undefined ? undefined : { expireAt };
  }

  /** Adds to a number, and returns the result. An absent one starts at 0. Errors: WRONGTYPE, ERR. */
  add(key: string, n: bigint): bigint {
    const store = this.#store;
    return addTo(n, this.get(key), {
      increment(amount) {
        if (store.type(key) === 'register') store.register(key).increment(amount);
        else store.counter(key).increment(amount);
      },
      replace: (sum) => this.setKeepingExpiry(key, sum),
    });
  }
}

/** The two ways to change a stored number, which is a key or a field of a hash. */
interface NumberChange {
  increment(n: number): void;
  /** Overwrites the number with the text of the sum. Used beyond ±2^53, where increments would not be exact. */
  replace(sum: Buffer): void;
}

/**
 * Adds to a number that is kept as a counter or as a text, and returns the sum. Errors: ERR.
 * @param value undefined if there is none yet
 */
export function addTo(n: bigint, value: Text | undefined, change: NumberChange, error: string = NOT_INTEGER): bigint {
  const sum = integerOf(value ?? '0', error) + n;
  if (sum > MAX_INT64 || sum < MIN_INT64) throw new RedisError('ERR increment or decrement would overflow');
  if (isSafe(n) && isSafe(sum)) change.increment(Number(n));
  else change.replace(Buffer.from(`${sum}`));
  return sum;
}

/**
 * Adds to a number that is stored as a text, and returns the text of the sum. Errors: ERR.
 *
 * Redis adds with more precision than a double has: 12.3 − 13.1 gives `-0.8`, not `-0.7999999999999989`. To match that,
 * both operands are scaled to integers, added exactly, and scaled back.
 */
export function addFloat(value: Text | undefined, n: number, error: string = NOT_FLOAT): string {
  const before = value === undefined ? 0 : floatIn(bytesOf(value).toString());
  if (before === undefined) throw new RedisError(error);
  const sum = Number.isFinite(before + n) ? Number(`${fixedPointOf(before) + fixedPointOf(n)}e-${DECIMALS}`) : NaN;
  if (!Number.isFinite(sum)) throw new RedisError('ERR increment would produce NaN or Infinity');
  return formatDecimal(sum);
}

/** Formats a number with up to DECIMALS decimals, without an exponent or trailing zeros. */
function formatDecimal(n: number): string {
  const digits = `${fixedPointOf(Math.abs(n))}`.padStart(DECIMALS + 1, '0');
  const text = `${digits.slice(0, -DECIMALS)}.${digits.slice(-DECIMALS)}`.replace(/\.?0*$/, '');
  return n < 0 ? `-${text}` : text;
}

/** The shortest decimal form of a number, times 10^DECIMALS and rounded. */
function fixedPointOf(n: number): bigint {
  if (n < 0) return -fixedPointOf(-n);
  // Example: 12.3 is '1.23e+1'. Its digits 123 are shifted left by 17 + 1 − 2 = 16 places.
  const [mantissa = '', exponent] = n.toExponential().split('e');
  const digits = mantissa.replace('.', '');
  const shift = DECIMALS + Number(exponent) - (digits.length - 1);
  const factor = 10n ** BigInt(Math.abs(shift));
  return shift >= 0 ? BigInt(digits) * factor : (BigInt(digits) + factor / 2n) / factor;
}

function isSafe(n: bigint): boolean {
  return n <= LARGEST_SAFE && n >= -LARGEST_SAFE;
}

function integerOf(text: Text, error: string): bigint {
  const n = typeof text === 'string' ? integerIn(text) : undefined;
  if (n === undefined) throw new RedisError(error);
  return n;
}

/** The value to store for these bytes: a string if they are valid UTF-8. `decodeShort` is a fast path for ASCII. */
export function storedValueOf(bytes: Uint8Array): Text {
  return decodeShort(bytes, 0, bytes.length) ?? (isUtf8(bytes) ? bytesOf(bytes).toString() : bytes);
}

/**
 * Checks all values of a request such as HSET, before the first is written. Errors: VALUE_TOO_LARGE.
 * @param step the distance between two values in the request
 */
export function checkValues(request: Request, first: number, step = 1): void {
  for (let i = first; i < request.count; i += step)
    if (request.length(i) > ALWAYS_FITTING_BYTES) checkSize(request.bytesAt(i));
}

/** Throws VALUE_TOO_LARGE if the store would refuse these bytes. */
function checkSize(bytes: Uint8Array): void {
  toStorable(storedValueOf(bytes));
}

/** Converts the value of a register or field to the string that Redis clients receive. */
export function textOf(value: unknown): Text | undefined {
  if (EncodedValue.is(value)) return value.isNested ? finish(textInSteps(value)) : textOf(value.decode());
  if (value === undefined || typeof value === 'string' || value instanceof Uint8Array) return value;
  return JSON.stringify(toJson(value));
}

/** Like `textOf`, with pauses. `value` can also be a generator that lists the elements of a set. */
export function* textInSteps(value: unknown): Steps<Text | undefined> {
  if (!needsSteps(value)) return textOf(value);
  if (!EncodedValue.is(value)) return textOf(yield* value as Steps<unknown>);
  const pieces: Uint8Array[] = [];
  for (const piece of jsonPieces(value)) {
    pieces.push(piece);
    yield;
  }
  return Buffer.concat(pieces).toString();
}

/** Like `textInSteps` for each value. An absent one gives an empty text. */
export function* textsInSteps(values: readonly unknown[]): Steps<Text[]> {
  const texts: Text[] = [];
  for (const value of values) {
    const text = (needsSteps(value) ? yield* textInSteps(value) : textOf(value)) ?? '';
    texts.push(text);
    if (texts.length % ITEMS_PER_STEP === 0 || text.length > LARGE_BYTES) yield;
  }
  return texts;
}

/** Whether converting a value to a text can take long. */
export function needsSteps(value: unknown): boolean {
  return typeof value === 'object' && (EncodedValue.is(value) ? value.isNested : isSteps(value));
}

/** Replies with one value, in steps if it is long. Accepts the same values as `textInSteps`. */
export function replyValue(reply: ReplyWriter, value: unknown): Steps<void> | void {
  return needsSteps(value) ? replyInSteps(reply, value) : reply.bulk(textOf(value));
}

function* replyInSteps(reply: ReplyWriter, value: unknown): Steps<void> {
  reply.bulk(yield* textInSteps(value));
}

export function bytesOf(text: Text): Buffer {
  return typeof text === 'string' ? Buffer.from(text) : Buffer.from(text.buffer, text.byteOffset, text.length);
}
