/** Limits the wait for a promise, without ending its work. */

/** The result of a promise that never rejects, or 'timeout' if it takes longer than `ms`. */
export function within<T>(ms: number, result: Promise<T>): Promise<T | 'timeout'> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms, 'timeout');
    void result.then(resolve).finally(() => clearTimeout(timer));
  });
}
