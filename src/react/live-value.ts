/**
 * A subscription that any number of components share. It ends a moment after the last component has gone, so a
 * component that is mounted again at once, as React does in strict mode, costs no message.
 *
 * Invariant: a subscription is opened and stored only when React calls `subscribe` in an effect, never during a render.
 * Server rendering runs no effects, so it leaks no subscriptions. Each call of `subscribe` looks the subscription up
 * again, because the previous subscription may have ended while the component was hidden.
 */
import type { OpenSubscription } from '../client/calls.js';
import type { Unsubscribe } from '../client/index.js';
import { errorsOf, type SourceErrors } from './source-errors.js';

/** How long a subscription without components continues. */
const LINGER_MS = 1_000;

/** Opens a subscription. */
export type Subscribe<T> = (listener: (value: T) => void) => OpenSubscription;

export interface Current<T> {
  /** Undefined until the first value has arrived, and null if nothing exists. */
  readonly value: T | null | undefined;
}

/** One subscription, its latest value, and the components that share it. */
class LiveValue<T> {
  /** Undefined until the first value has arrived. */
  current: Current<T> | undefined;
  /** For each subscribed component, the callback that notifies React of a new value. */
  readonly #listeners = new Set<() => void>();
  readonly #open: Subscribe<T>;
  #close: OpenSubscription;
  readonly #errors: SourceErrors;
  /** Removes this subscription from SHARED. */
  readonly #onEnded: () => void;
  #lingerTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(open: Subscribe<T>, errors: SourceErrors, onEnded: () => void) {
    this.#errors = errors;
    this.#onEnded = onEnded;
    this.#open = open;
    this.#close = this.#openSubscription();
  }

  #openSubscription(): OpenSubscription {
    const close = this.#open((value) => {
      this.current = { value: value ?? null };
      this.#errors.set(this, undefined);
      for (const listener of this.#listeners) listener();
    });
    // Users can pass any object with `subscribe`.
    if (typeof close === 'function') close.handleError = (error) => this.#errors.set(this, error);
    return close;
  }

  /** Adds a component. Returns the function that removes it. */
  add(changed: () => void): Unsubscribe {
    // Reopen a subscription that has timed out or was refused. The existing components receive its values too.
    if (this.#close.hasEnded?.() === true) this.#close = this.#openSubscription();
    clearTimeout(this.#lingerTimer);
    this.#listeners.add(changed);
    return () => {
      this.#listeners.delete(changed);
      if (this.#listeners.size === 0) this.#lingerTimer = setTimeout(() => this.#end(), LINGER_MS);
    };
  }

  #end(): void {
    this.#close();
    this.#errors.set(this, undefined);
    this.#onEnded();
  }
}

/** The open subscriptions of each handle or collection, by their names. */
const SHARED = new WeakMap<object, Map<string, LiveValue<unknown>>>();

/** The arguments for `useSyncExternalStore`. */
export interface SharedValue<T> {
  readonly subscribe: (changed: () => void) => Unsubscribe;
  /** Returns the same object until another value arrives. */
  readonly current: () => Current<T>;
}

/**
 * Gives a component access to a shared subscription. Components share it if they pass the same `source` and `name`.
 * @param source the watched handle, such as `db.counter('calls')`, or the watched collection
 * @param name distinguishes the subscriptions of one source, for example by their arguments as JSON
 * @param open opens the subscription if no other component has done so
 */
export function sharedValue<T>(source: object, name: string, open: Subscribe<T>): SharedValue<T> {
  if (typeof source !== 'object' || source === null)
    throw new TypeError(
      `a hook takes a handle or a collection, as in useValue(db.counter('calls')), not ${String(source)}`,
    );
  const subscriptions = (SHARED.get(source) ?? new Map()) as Map<string, LiveValue<T>>;
  SHARED.set(source, subscriptions);
  // Create a separate placeholder for each call. React compares snapshots by identity, so with a shared constant it
  // would not notice that a component has switched to another subscription.
  const waiting: Current<T> = { value: undefined };
  return {
    subscribe(changed) {
      const subscription =
        subscriptions.get(name) ?? new LiveValue(open, errorsOf(source), () => subscriptions.delete(name));
      subscriptions.set(name, subscription);
      return subscription.add(changed);
    },
    current: () => subscriptions.get(name)?.current ?? waiting,
  };
}
