/**
 * Refuses a second object of options, as in `set(id, doc, { ttl }, { durable: 1 })`. JavaScript would drop it, and the
 * write would not be durable. The client for web pages has no room for this check (base/in-page.ts).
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
  return given.length > position + 1 && isPlainObject(given[position + 1]) ? REFUSED : given[position];
}

/** Adds the check to methods of a class. @param positions the position of each method's options, from 0 */
export function refuseSecondOptions<T extends object>(prototype: T, positions: Partial<Record<keyof T, number>>): void {
  for (const [name, position] of Object.entries(positions) as [string, number][]) {
    const method = Reflect.get(prototype, name) as (...given: unknown[]) => unknown;
    const value = function checked(this: T, ...given: unknown[]): unknown {
      if (given.length > position + 1) given[position] = optionsAt(given, position);
      return method.apply(this, given);
    };
    Object.defineProperty(prototype, name, { value: Object.defineProperty(value, 'length', { value: position + 1 }) });
  }
}
