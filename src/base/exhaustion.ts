/** Recognises an exhausted bounded counter by the text of its refusal, because clients get only code and message. */

/** The refusal of store/data-types/handles/bounded.ts. `.*` is greedy, to skip any key. */
const REFUSAL = /^(\d+) cannot be (added)?.*value is (-?\d+), its bounds (?:min (-?\d+), )?(?:max (-?\d+))?/;

/** The value of the bounded counter if the refused change would take it beyond its bound; otherwise undefined. */
export function exhaustedValueIn(message: string): number | undefined {
  const [, n, isAdded, value, min, max] = REFUSAL.exec(message) ?? [];
  const room = isAdded ? Number(max) - Number(value) : Number(value) - Number(min);
  return Number(n) > room ? Number(value) : undefined;
}
