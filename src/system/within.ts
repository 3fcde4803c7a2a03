/** Limits the wait for a promise, without ending its work. */
import { MAX_TIMER_MS } from '../base/limits.js';

/** Resolves with the value of `result`, or with 'timeout' after `ms`. */
export function within<T>(ms: number, result: Promise<T>): Promise<T | 'timeout'> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => resolve('timeout'), Math.min(ms, MAX_TIMER_MS));
    void result.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
