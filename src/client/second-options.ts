/**
 * Refuses a second object of options, as in `set(id, doc, { ttl }, { durable: 1 })`. JavaScript would drop it, and the
 * write would not be durable. The client for web pages has no room for this check (base/in-page.ts).
 *
 * Only a method itself sees its surplus arguments, so each handwritten method must be listed beside its class.
 * test/options.test.ts fails for a method that is missing, or has a wrong position.
 */
import { isPlainObject } from '../base/argument.js';
import { MerganserError } from '../base/error.js';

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
  if (given.length <= position + 1 || !isPlainObject(given[position + 1])) return options;
  // Any other argument in the place of the options is the first mistake, which the method reports itself.
  return options === undefined || isPlainObject(options) ? REFUSED : options;
}

/** Adds the check to a method. @param position the position of its options, from 0 */
export function withOneObjectOfOptions(method: (...given: never[]) => unknown, position: number): typeof method {
  function checked(this: unknown, ...given: unknown[]): unknown {
    if (given.length > position + 1) given[position] = optionsAt(given, position);
    return method.apply(this, given as never[]);
  }
  return Object.defineProperty(checked, 'length', { value: position + 1 });
}

/** Adds the check to methods of a class. @param positions the position of each method's options, from 0 */
export function refuseSecondOptions<T extends object>(prototype: T, positions: Partial<Record<keyof T, number>>): void {
  for (const [name, position] of Object.entries(positions) as [string, number][]) {
    const value = withOneObjectOfOptions(Reflect.get(prototype, name) as () => unknown, position);
    Object.defineProperty(prototype, name, { value });
  }
}
