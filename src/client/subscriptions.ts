/**
 * Live subscriptions. Each delivers the current value, and a new one after every change; if the client reads slowly,
 * the node skips intermediate values. Subscriptions outlive connections: after a reconnect, the client opens each one
 * again, and it continues with the value of that moment.
 */
import { MerganserError } from '../base/error.js';
import { MAX_SUBSCRIPTIONS } from '../base/limits.js';
import { asError } from './emitter.js';
import { limitCall, type SubscriptionSettings } from './call-options.js';
import type { Patched } from '../protocol/answer.js';
import type { Operation } from '../protocol/operands.js';
import type { Target } from './target.js';

export interface Subscription {
  readonly kind: 'subscription';
  readonly id: number;
  /** The type and the key that are watched. */
  readonly target: Target;
  /** The read that produces the values. */
  readonly operation: Operation;
  readonly listener: (value: never) => void;
  /** The subscription's position in the order of the session's calls. */
  readonly sequence: number;
  /** The turn of the event loop in which the outbox queued the subscription. The outbox batches requests by turn. */
  turn: number;
  settings?: SubscriptionSettings;
  /** The last value, if patches may follow it. */
  list?: Patched | undefined;
  /** Whether it has ended. */
  isCancelled?: boolean;
  /** Whether the outbox has ever sent the subscription. If not, ending it needs no unsubscribe. */
  sent?: boolean;
  /** Cancels the timeout for the first value. */
  cancelTimeout?: () => void;
  /** Removes the listener of the signal. */
  removeAbortListener?: () => void;
}

export class SubscriptionTable {
  readonly #subscriptions = new Map<number, Subscription>();
  readonly #report: (error: Error) => void;

  /** @param report receives the errors of refused subscriptions and exceptions of listeners */
  constructor(report: (error: Error) => void) {
    this.#report = report;
  }

  get size(): number {
    return this.#subscriptions.size;
  }

  all(): Iterable<Subscription> {
    return this.#subscriptions.values();
  }

  /** Registers a subscription. The session sends it. Errors: TOO_MANY_SUBSCRIPTIONS. */
  open(
    id: number,
    target: Target,
    operation: Operation,
    sequence: number,
    listener: (value: never) => void,
  ): Subscription {
    if (this.size >= MAX_SUBSCRIPTIONS) {
      throw new MerganserError('TOO_MANY_SUBSCRIPTIONS', `${this.size} subscriptions are open`);
    }
    const subscription: Subscription = { kind: 'subscription', id, target, operation, sequence, listener, turn: 0 };
    this.#subscriptions.set(id, subscription);
    return subscription;
  }

  /**
   * Ends a subscription when its signal is aborted, or when its first value takes too long.
   * @param end ends the subscription here and at the node
   */
  limit(subscription: Subscription, settings: SubscriptionSettings, end: () => void): void {
    const { timeout, signal } = (subscription.settings = settings);
    const onTimeout = (ms: number): void => {
      end();
      const { type, key } = subscription.target;
      this.#fail(
        subscription,
        new MerganserError('TIMEOUT', `after ${ms} ms the subscription to ${type} "${key}" has no value`),
      );
    };
    // `limitCall` runs `onTimeout` after the timeout or `end` on abort, and returns a function that cancels the limit.
    // It is called twice, because the first value cancels the timeout, while the signal stays in effect.
    if (timeout !== undefined) subscription.cancelTimeout = limitCall({ timeout }, onTimeout, end);
    if (signal !== undefined) subscription.removeAbortListener = limitCall({ signal }, onTimeout, end);
  }

  /** Ends a subscription in the client only, without notifying the node. Returns false if it had already ended. */
  end(subscription: Subscription): boolean {
    subscription.isCancelled = true;
    subscription.cancelTimeout?.();
    subscription.removeAbortListener?.();
    return this.#subscriptions.delete(subscription.id);
  }

  clear(): void {
    for (const subscription of this.#subscriptions.values()) this.end(subscription);
  }

  /** Errors: MALFORMED_MESSAGE. */
  patch(id: number, patch: Uint8Array): void {
    const list = this.#subscriptions.get(id)?.list;
    list?.apply(patch);
    if (list !== undefined) this.deliver(id, list.values, list);
  }

  deliver(id: number, value: unknown, list?: Patched): void {
    const subscription = this.#subscriptions.get(id);
    if (subscription === undefined) return;
    subscription.list = list;
    subscription.cancelTimeout?.();
    try {
      subscription.listener(value as never);
    } catch (error) {
      this.#report(asError(error));
    }
  }

  /** Reports that the value cannot be read at the moment. The subscription continues. */
  interrupt(id: number, error: MerganserError): void {
    const subscription = this.#subscriptions.get(id);
    if (subscription !== undefined) this.#fail(subscription, error);
  }

  /** Ends a subscription that the node has refused, and reports the error. */
  refuse(id: number, error: MerganserError): void {
    const subscription = this.#subscriptions.get(id);
    if (subscription === undefined) return;
    this.end(subscription);
    this.#fail(subscription, error);
  }

  #fail({ settings }: Subscription, error: MerganserError): void {
    try {
      if (settings?.handleError?.(error) !== true) this.#report(error);
    } catch (thrown) {
      this.#report(asError(thrown));
    }
  }
}
