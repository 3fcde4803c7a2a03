/**
 * Builds objects with very many fields without blocking the event loop. `Object.keys` takes 50 ms for 100,000 fields
 * and cannot pause. `objectInSteps` therefore caches the field names, and the encoders that send the object to a client
 * get them from `namesOf`.
 */
import { forEachInSteps, ITEMS_PER_STEP, type Steps } from './steps.js';

const NAMES = new WeakMap<object, readonly string[]>();

/** Like `Object.fromEntries`, with pauses. @param names must not contain duplicates */
export function* objectInSteps<T>(names: readonly string[], values: readonly T[]): Steps<Record<string, T>> {
  if (names.length <= ITEMS_PER_STEP) return Object.fromEntries(names.map((name, i) => [name, values[i] as T]));
  const object: Record<string, T> = {};
  // Use `defineProperty`, because assigning a field named `__proto__` would change the prototype.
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
