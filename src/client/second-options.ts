/**
 * Refuses a second object of options, as in `set(id, doc, { ttl }, { durable: 1 })`. JavaScript would drop it, and the
 * write would not be durable.
 *
 * Only a method itself sees its surplus arguments, so each handwritten method is wrapped. Its options are its last
 * parameter. None of its parameters may have a default value, because `length` would not count it.
 * test/options.test.ts fails for a method that breaks these rules, and for a class without the check.
 */
import { isPlainObject } from '../base/argument.js';
import { MerganserError } from '../base/error.js';
import { IN_PAGE } from '../base/in-page.js';

/** Options whose check fails. So each method reports the error as it does others: it throws, or rejects. */
const REFUSED: object = /* @__PURE__ */ new Proxy(
  {},
  {
    ownKeys() {
      throw new MerganserError('BAD_ARGUMENT', 'one argument too many: put all options into one object');
    },
  },
);

/** The argument at this position, or options that are refused if an object follows it. */
export function optionsAt(given: readonly unknown[], position: number): unknown {
  const options = given[position];
  if ((!IN_PAGE && given.length <= position + 1) || !isPlainObject(given[position + 1])) return options;
  // Any other argument in the place of the options is the first mistake, which the method reports itself.
  return options === undefined || isPlainObject(options) ? REFUSED : options;
}

/** Adds the check to a method. */
export function withOneObjectOfOptions(method: (...given: never[]) => unknown): typeof method {
  const position = method.length - 1;
  function checked(this: unknown, ...given: unknown[]): unknown {
    if (IN_PAGE || given.length > position + 1) given[position] = optionsAt(given, position);
    return method.apply(this, given as never[]);
  }
  return IN_PAGE ? checked : Object.defineProperty(checked, 'length', { value: position + 1 });
}

/**
 * Methods that applications do not call. They are keys, so that the build for web pages shortens them together with the
 * methods. `in` also finds the constructor.
 */
const INTERNAL = {
  dependentCalls: true,
  document: true,
  handle: true,
  keyOf: true,
  promised: true,
  start: true,
  write: true,
};

/** Adds the check to the methods that a class defines itself. The class must have no public getters. */
export function refuseSecondOptions({ prototype }: { prototype: object }): void {
  const methods = prototype as Record<string, () => unknown>;
  for (const name of Object.getOwnPropertyNames(methods))
    if (!(name in INTERNAL)) methods[name] = withOneObjectOfOptions(methods[name]!);
}
