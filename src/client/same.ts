/** Compares values that a client has received, to find the documents that have changed. */

/** Deep equality of two received values. Fields are compared by position, because they arrive in the same order. */
export function isSame(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  const [fieldsOfA, fieldsOfB] = [Object.entries(a), Object.entries(b)];
  return (
    fieldsOfA.length === fieldsOfB.length &&
    fieldsOfA.every(([name, value], i) => fieldsOfB[i]?.[0] === name && isSame(value, fieldsOfB[i]?.[1]))
  );
}
