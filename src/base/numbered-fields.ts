/**
 * Creates objects that take memory in proportion to the number of their fields, regardless of the names that a client
 * has chosen.
 *
 * If the name of a field is a small integer, V8 keeps the field in an array: an assignment to the field `1000` of an
 * empty object allocates 12 kB. A value of 1 MB that consists of such objects would take more than a gigabyte.
 * `addField` prevents this by switching the object to a hash table before it adds such a field.
 */
import { charCodeAt } from './text.js';

/** From this index on, V8 avoids a mostly empty array by itself, so no workaround is needed. */
const CHECKED_INDEX = 8192;
/** The minimum capacity of V8's array for numbered fields. */
const LEAST_ARRAY_LENGTH = 16;
/** An object that has ever had this field keeps its numbered fields in a hash table. */
const HUGE_INDEX = 2 ** 30;
/** The character code of '9'. A name that begins with a higher code cannot be an array index. */
const NINE = 0x39;

/** Adds a field to an object. @param count the number of fields that the object will have */
export function addField(fields: Record<string, unknown>, name: string, value: unknown, count: number): void {
  const index = charCodeAt.call(name, 0) <= NINE ? Number(name) : 0;
  // If the index would leave the array mostly empty, force a hash table by adding and deleting HUGE_INDEX. Skip this if
  // the object really has a field HUGE_INDEX, which must not be deleted.
  if (index > count + LEAST_ARRAY_LENGTH && index < CHECKED_INDEX && !(HUGE_INDEX in fields)) {
    fields[HUGE_INDEX] = undefined;
    delete fields[HUGE_INDEX];
  }
  // Define `__proto__` explicitly, because assigning it would replace the prototype. A Yjs map can have this field.
  if (name === '__proto__')
    Object.defineProperty(fields, name, { value, enumerable: true, writable: true, configurable: true });
  else fields[name] = value;
}

/** Like `Object.fromEntries`. */
export function objectWith<T>(entries: readonly (readonly [string, T])[]): Record<string, T> {
  const fields: Record<string, T> = {};
  for (const [name, value] of entries) addField(fields, name, value, entries.length);
  return fields;
}
