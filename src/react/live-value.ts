/**
 * A subscription that any number of components share. It ends a moment after the last component has gone, so a
 * component that is mounted again at once, as React does in strict mode, costs no message.
 *
 * Invariant: a subscription is opened and stored only when React calls `subscribe` in an effect, never during a render.
 * So server rendering leaks nothing. And a component that was hidden for long looks the subscription up again, instead
 * of using one that has ended.
 */
import type { Unsubscribe } from '../client/index.js';

/** How long a subscription without components continues. */
const LINGER_MS = 1_000;

/** Opens a subscription. */
export type Subscribe<T> = (listener: (value: T) => void) => Close;

/** Closes a subscription. The SDK adds `hasEnded`, which is true after a timeout or refusal has ended it. */
type Close = Unsubscribe & { readonly hasEnded?: () => boolean | undefined };

export interface Current<T> {
  /** Undefined until the first value has arrived, and null if nothing exists. */
  readonly value: T | null | undefined;
}

class LiveValue<T> {
  /** Undefined until the first value has arrived. */
  current: Current<T> | undefined;
  /** For each subscribed component, the callback that notifies React of a new value. */
  readonly #components = new Set<() => void>();
  readonly #open: Subscribe<T>;
  #close: Close;
  /** Removes this subscription from SHARED. */
  readonly #onEnded: () => void;
  #lingerTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(open: Subscribe<T>, ended: () => void) {
    this.#onEnded = ended;
    this.#open = open;
    this.#close = this.#subscribe();
  }

  #subscribe(): Close {
    return this.#open((value) => {
      this.current = { value: value ?? null };
      for (const component of this.#components) component();
    });
  }

  /** Adds a component. Returns the function that removes it. */
  add(changed: () => void): Unsubscribe {
    // Reopen a subscription that has timed out or was refused. The existing components receive its values too.
    if (this.#close.hasEnded?.() === true) this.#close = this.#subscribe();
    clearTimeout(this.#lingerTimer);
    this.#components.add(changed);
    return () => {
      this.#components.delete(changed);
      if (this.#components.size === 0) this.#lingerTimer = setTimeout(() => this.#end(), LINGER_MS);
    };
  }

  #end(): void {
    this.#close();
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

/** Gives a component access to the shared subscription with this name, which `open` opens if there is none. */
export function sharedValue<T>(source: object, name: string, open: Subscribe<T>): SharedValue<T> {
  if (typeof source !== 'object' || source === null)
    throw new TypeError(
      `a hook takes a handle or a collection, as in useValue(db.counter('calls')), not ${String(source)}`,
    );
  const values = (SHARED.get(source) ?? new Map()) as Map<string, LiveValue<T>>;
  SHARED.set(source, values);
  // Create a separate placeholder for each call. React compares snapshots by identity, so with a shared constant it
  // would not notice that a component has switched to another subscription.
  const waiting: Current<T> = { value: undefined };
  return {
    subscribe(changed) {
      const value = values.get(name) ?? new LiveValue(open, () => values.delete(name));
      values.set(name, value);
      return value.add(changed);
    },
    current: () => values.get(name)?.current ?? waiting,
  };
}
