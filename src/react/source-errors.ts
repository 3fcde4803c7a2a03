/** The present errors of the subscriptions that hooks have opened on one handle or collection. */
import type { MerganserError, Unsubscribe } from '../client/index.js';

export class SourceErrors {
  /** By the subscription or member that has failed. */
  readonly #errors = new Map<unknown, MerganserError>();
  readonly #listeners = new Set<() => void>();

  /** Sets or clears an error. Returns whether a component shows it. */
  set(owner: unknown, error: MerganserError | undefined): boolean {
    if (error !== undefined) this.#errors.set(owner, error);
    else if (!this.#errors.delete(owner)) return false;
    for (const listener of this.#listeners) listener();
    return this.#listeners.size > 0;
  }

  readonly first = (): MerganserError | undefined => this.#errors.values().next().value;

  readonly subscribe = (changed: () => void): Unsubscribe => {
    this.#listeners.add(changed);
    return () => this.#listeners.delete(changed);
  };
}

const BY_SOURCE = new WeakMap<object, SourceErrors>();

export function errorsOf(source: object): SourceErrors {
  const errors = BY_SOURCE.get(source) ?? new SourceErrors();
  BY_SOURCE.set(source, errors);
  return errors;
}
