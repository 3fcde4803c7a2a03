/** Compares two plain values (numbers, strings, arrays, plain objects, bytes). */
export function deepEqual(a: unknown, b: unknown): boolean {
  // `Object.is` makes NaN equal to NaN, and `===` makes 0 equal to -0.
  if (Object.is(a, b) || a === b) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (Array.isArray(a) !== Array.isArray(b)) return false;
  const keys = Object.keys(a);
  if (keys.length !== Object.keys(b).length) return false;
  return keys.every((key) => deepEqual((a as Record<string, unknown>)[key], (b as Record<string, unknown>)[key]));
}
