/**
 * Deep comparison and deep copy. Successive values of a subscribed list share their unchanged items, so the application
 * gets copies, which it may modify.
 */
import { isPlainObject } from '../base/argument.js';
import { isBytes } from '../base/byte-array.js';

export function deepCopy<T>(value: T): T {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(deepCopy) as T;
  if (!isPlainObject(value)) return (isBytes(value) ? new Uint8Array(value) : value) as T;
  // Each update copies a whole list, and spreading is several times as fast as `Object.fromEntries`.
  const copy: Record<string, unknown> = { ...value };
  for (const name of Object.keys(copy)) if (typeof copy[name] === 'object') copy[name] = deepCopy(copy[name]);
  return copy as T;
}

/** Deep equality of two received values. Fields are compared by position, because they arrive in the same order. */
export function isSame(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (Object.getPrototypeOf(a) !== Object.getPrototypeOf(b)) return false;
  // Compare byte arrays directly, because `Object.entries` would take a hundred times as long.
  if (isBytes(a)) return a.length === (b as Uint8Array).length && a.every((byte, i) => byte === (b as Uint8Array)[i]);
  const [fieldsOfA, fieldsOfB] = [Object.entries(a), Object.entries(b)];
  return (
    fieldsOfA.length === fieldsOfB.length &&
    fieldsOfA.every(([name, value], i) => fieldsOfB[i]?.[0] === name && isSame(value, fieldsOfB[i]?.[1]))
  );
}
