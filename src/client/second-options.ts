/**
 * Refuses a second object of options, as in `set(id, doc, { ttl }, { durable: 1 })`. JavaScript would drop it, and the
 * write would not be durable.
 *
 * `refuseSecondOptions` wraps each method of a client class in a function that looks for the extra argument. The
 * wrapper finds the options by the method's arity (`length`). So the options must be the last parameter, and no
 * parameter may have a default value, because `length` would not count it. test/options.test.ts fails for a method that
 * breaks these rules, and for a class without the check.
 */
import { isPlainObject } from '../base/argument.js';
import { MerganserError } from '../base/error.js';

/**
 * A stand-in for the options that throws when a method lists its keys to validate them. The error thus takes the
 * method's usual path: a synchronous method throws, and an asynchronous method rejects.
 */
const REFUSED: object = /* @__PURE__ */ new Proxy(
  {},
  {
    ownKeys() {
      throw new MerganserError('BAD_ARGUMENT', 'one argument too many: put all options into one object');
    },
  },
);

/** Returns the options, which are the argument at `position`. Returns `REFUSED` if a second object follows them. */
export function optionsAt(args: readonly unknown[], position: number): unknown {
  const options = args[position];
  // No second object follows. The length check is only a fast path for the check after it.
  if (args.length <= position + 1 || !isPlainObject(args[position + 1])) return options;
  // If the options are not even an object, pass them on, so that the method reports that mistake first.
  return options === undefined || isPlainObject(options) ? REFUSED : options;
}

/** Wraps a method, so that it receives `REFUSED` as its options if the caller passes a second object. */
export function withOneObjectOfOptions(method: (...args: never[]) => unknown): typeof method {
  const position = method.length - 1;
  function checked(this: unknown, ...args: unknown[]): unknown {
    // Skip the check unless there is a surplus argument.
    if (args.length > position + 1) args[position] = optionsAt(args, position);
    return method.apply(this, args as never[]);
  }
  // Give the wrapper the method's arity.
  return Object.defineProperty(checked, 'length', { value: position + 1 });
}

/** Internal methods, which are not wrapped. `in` also matches the inherited `constructor`. */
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
