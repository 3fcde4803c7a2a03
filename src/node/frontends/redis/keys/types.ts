/** The types of keys, as Redis clients see them. */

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
