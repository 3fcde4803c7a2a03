/**
 * Stores the strings of Redis. A Redis string is a text and a number at once, whereas the store has a type for each:
 *
 *   SET                      creates a register with a text, or with bytes if they are not valid UTF-8
 *   INCR of an absent key    creates a counter
 *
 * GET, SET and INCR work on both types, and SDK clients can use the same keys. Increments of all regions add up; a
 * concurrent SET wins over them. SET replaces a key of any type. If an SDK client has set a register to another JSON
 * value, GET returns it as JSON text.
 */
import { LARGE_BYTES } from '../../../../base/encoded-items.js';
import { MAX_VALUE_BYTES } from '../../../../base/limits.js';
import type { Engine } from '../../../../store/engine.js';
import type { ExpiryOptions } from '../../../../base/expiry-time.js';
import type { Permissions } from '../../../access/permissions.js';
import { type StoredNumber, textOfCount } from './increments.js';
import { wrongType } from '../resp/redis-error.js';
import { bytesOf, storedValueOf, type Text, textOf } from './stored-text.js';
import { contentOf, encodedEdit } from './string-edits.js';
import { isInteger } from '../../../../crdt/register-sums.js';

const MAX_INTEGER_CHARACTERS = 20;

/** Whether a key of this type of the store is a string for Redis. */
export function isString(type: string | undefined): boolean {
  return type === 'register' || type === 'counter';
}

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
    if (type === 'counter') return textOfCount(this.#store.counter(key).value(), this.#store, key);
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
    const write = (): void => {
      for (const [i, key] of keys.entries()) {
        if (this.#hasOtherType(key)) this.delete(key);
        this.#store.register(key).set(storedValueOf(values[i] as Uint8Array), expiry);
      }
    };
    this.#store.withCheckedMemory(() => this.#store.transaction(write));
  }

  /** Whether the key exists as anything but a register. Regions may have created it with several types. */
  #hasOtherType(key: string): boolean {
    const type = this.#store.type(key);
    return type === 'register' ? this.#store.replica.conflicts.has(key) : type !== undefined;
  }

  /**
   * Deletes a key of any type. A register can hide a counter that another region has created at the same time under the
   * same name. This deletes both.
   */
  delete(key: string): void {
    this.#store.removeIfExpired(key);
    const type = this.#store.type(key);
    this.#store.delete(key);
    if (type === 'register' && this.#store.type(key) === 'counter') this.#store.delete(key);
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

  /** Sets a key because it is absent. If regions do that at once with an integer, the increments of all of them count. */
  create(key: string, value: Uint8Array, expiry?: ExpiryOptions): void {
    const text = value.length <= MAX_INTEGER_CHARACTERS ? bytesOf(value).toString() : '';
    if (!isInteger(text) || !this.#store.numbers.initialize(key, text, expiry)) this.set(key, value, expiry);
  }

  /** Errors: WRONGTYPE. */
  number(key: string): StoredNumber {
    const store = this.#store;
    return {
      store,
      key,
      text: this.get(key),
      increment(amount) {
        if (store.type(key) === 'register') store.register(key).increment(amount);
        else store.counter(key).increment(amount);
      },
      replace: (sum) => this.setKeepingExpiry(key, sum),
    };
  }
}
