/** Forms of calls that the SDK had in the first release, for programs that still use them. */
import { describeValue, wrongArgument } from '../base/argument.js';
import { MerganserError } from '../base/error.js';
import { methodsOf } from '../protocol/methods.js';
import type { SubscribeOptions, WriteOptions } from './call-options.js';
import type { Calls, Unsubscribe } from './calls.js';

type Callable = (...given: unknown[]) => unknown;

export interface NamedSubscription<Value> {
  /** @deprecated Pass the listener first. */
  <T = Value>(name: string, listener: (value: T | undefined) => void): Unsubscribe;
  (listener: (value: Value | undefined) => void, name: string, options?: SubscribeOptions): Unsubscribe;
}

/** `subscribeField` and `subscribeRank` took the listener second. */
export function withListenerFirst(given: readonly unknown[]): readonly unknown[] {
  const [first, second, ...rest] = given;
  return typeof first === 'string' && typeof second === 'function' ? [second, first, ...rest] : given;
}

/** The handles of `db.open` took the name of a method as an argument. */
export interface CallsByName {
  /** @deprecated Call the method itself. */
  write(method: string, operands?: readonly unknown[], options?: WriteOptions): Promise<void>;
  write(...given: unknown[]): Promise<unknown>;
  /** @deprecated Call the method itself. */
  read<T = unknown>(method: string, ...operands: unknown[]): Promise<T>;
  read(...given: unknown[]): Promise<unknown>;
  /** @deprecated Name the read in `live` of the type, and call that subscription. */
  subscribe<T = unknown>(method: string, listener: (value: T) => void, ...operands: unknown[]): Unsubscribe;
  subscribe(...given: unknown[]): Promise<unknown>;
}

/** The former names are those of the store's handle. */
function codeOf({ target: { type } }: Calls, kind: 'reads' | 'writes', name: string): number {
  const methods = Object.entries(methodsOf(type)[kind] ?? {});
  const wanted = type === 'doc' && name === 'toJSON' ? 'toJson' : name;
  const found = methods.find(([own, { handleMethod = own }]) => handleMethod === wanted);
  if (found !== undefined) return found[1].code;
  throw new MerganserError('BAD_ARGUMENT', `${describeValue(name)} is none of the ${kind} of a ${type}`);
}

/** Adds `CallsByName` to a handle. A type keeps its own methods with these names. */
export function addCallsByName(handle: object): void {
  if (Object.hasOwn(handle, 'subscribe')) return;
  const { calls, subscribe, value } = handle as { calls: Calls; subscribe?: Callable; value?: Callable };
  // The client now assembles the value of a map, so that read has no code.
  const isMapValue = (name: string): boolean => calls.target.type === 'map' && name === 'value';
  const byName = {
    write: (name: string, operands: unknown = [], options?: WriteOptions): unknown =>
      calls.promised(() => {
        if (!Array.isArray(operands)) throw wrongArgument('the operands must be an array', operands);
        return calls.write(codeOf(calls, 'writes', name), options, ...(operands as unknown[]));
      }),
    read: (name: string, ...operands: unknown[]): unknown =>
      isMapValue(name)
        ? value?.call(handle)
        : calls.promised(() => calls.read(codeOf(calls, 'reads', name), undefined, ...operands)),
  };
  const subscribeEitherWay = (...given: unknown[]): unknown => {
    const [name, listener, ...operands] = given as [string, Callable, ...unknown[]];
    const isByName = typeof name === 'string' && typeof listener === 'function';
    if (!isByName && subscribe !== undefined) return subscribe.apply(handle, given);
    if (isMapValue(name)) return subscribe?.call(handle, listener);
    return calls.subscribe(codeOf(calls, 'reads', name), listener, undefined, ...operands);
  };
  Object.defineProperty(handle, 'subscribe', { value: subscribeEitherWay });
  for (const [name, method] of Object.entries(byName))
    if (!(name in handle)) Object.defineProperty(handle, name, { value: method });
}
