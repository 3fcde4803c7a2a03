/**
 * Objects with very many fields. V8 takes 50 ms to list 100,000 fields, and cannot pause meanwhile. So the names of
 * such an object are remembered when it is built, for the encoders that send it to a client.
 */
import { forEachInSteps, ITEMS_PER_STEP, type Steps } from './steps.js';

const NAMES = new WeakMap<object, readonly string[]>();

/** Like `Object.fromEntries`, with pauses. @param names all different */
export function* objectInSteps<T>(names: readonly string[], values: readonly T[]): Steps<Record<string, T>> {
  if (names.length <= ITEMS_PER_STEP) return Object.fromEntries(names.map((name, i) => [name, values[i] as T]));
  const object: Record<string, T> = {};
  // An assignment to `__proto__` would change the prototype.
  yield* forEachInSteps(names.entries(), ([i, name]) =>
    Object.defineProperty(object, name, { value: values[i], enumerable: true, writable: true, configurable: true }),
  );
  NAMES.set(object, names);
  return object;
}

/** Like `Object.keys`, for an object that has not changed since it was built. */
export function namesOf(object: object): readonly string[] {
  return NAMES.get(object) ?? Object.keys(object);
}
