/** The types of keys, as Redis clients see them. */
import { MerganserError } from '../../../../base/error.js';
import type { Steps } from '../../../../base/steps.js';
import type { Engine } from '../../../../store/engine.js';

/**
 * Type of the store → its name in Redis. For a type without an entry, TYPE returns the name that the store uses. Redis
 * clients can still delete, rename and expire such keys.
 */
const NAMES: Readonly<Record<string, string>> = {
  register: 'string',
  counter: 'string',
  unique: 'string',
  map: 'hash',
  set: 'set',
  sorted: 'zset',
  list: 'list',
};

export function redisTypeOf(type: string | undefined): string {
  return type === undefined ? 'none' : (NAMES[type] ?? type);
}

/** Throws TYPE_CONFLICT (WRONGTYPE) if the handle's key has another type. Any read checks that, so `size` will do. */
export function checkType(handle: { size(): number }): void {
  handle.size();
}

/**
 * For commands that accept a key of any type, and so must not reply with WRONGTYPE. Repeats `read` if another client
 * deletes the key or gives it another type during a pause.
 */
export function* readAnyType<T>(store: Engine, key: string, read: () => Steps<T>): Steps<T> {
  for (;;) {
    const type = store.type(key);
    try {
      const result = yield* read();
      if (store.type(key) === type) return result;
    } catch (error) {
      const isConflict = error instanceof MerganserError && error.code === 'TYPE_CONFLICT';
      if (!isConflict || store.type(key) === type) throw error;
    }
  }
}
