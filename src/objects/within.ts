/** Limits the wait for a promise, without ending its work. */

/** Resolves with the value of `result`, or with 'timeout' after `ms`. The promise `result` must never reject. */
export function within<T>(ms: number, result: Promise<T>): Promise<T | 'timeout'> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms, 'timeout');
    void result.then(resolve).finally(() => clearTimeout(timer));
  });
}
