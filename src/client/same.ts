/**
 * Deep comparison and deep copy. Successive values of a subscribed list share their unchanged items, so the application
 * gets copies, which it may modify.
 */
import { mapLeaves } from '../base/argument.js';
import { isBytes } from '../base/byte-array.js';

export function deepCopy<T>(value: T): T {
  return mapLeaves(value, (leaf) => (isBytes(leaf) ? new Uint8Array(leaf) : leaf)) as T;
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
