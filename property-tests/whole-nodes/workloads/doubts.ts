/** Explains the difference between a sum and its writes by single writes. */
import { type Excuse, excuse } from '../excuses.js';
import type { World } from '../world.js';

/** A write that may have changed a sum by `amount` more than expected. */
export interface Doubt {
  readonly what: string;
  readonly amount: number;
  /** None if its client was told that the outcome is unknown. */
  readonly excuse?: Excuse;
  /** Whether any part of the amount is possible, because the amount is itself a sum. */
  readonly isPartial?: boolean;
}

export function sumOfAmounts(writes: readonly { readonly amount: number }[]): number {
  return writes.reduce((sum, { amount }) => sum + amount, 0);
}

/** Whether some of the doubts add up to the difference. Applies their excuses, and prefers doubts that need none. */
export function explain(world: World, difference: number, doubts: readonly Doubt[]): boolean {
  const used = choose(difference, doubts);
  for (const one of used ?? []) if (one.excuse !== undefined) excuse(world, one.excuse, one.what);
  return used !== undefined;
}

function choose(difference: number, doubts: readonly Doubt[]): readonly Doubt[] | undefined {
  const whole = doubts
    .filter(({ isPartial }) => isPartial !== true)
    .sort((a, b) => Number(a.excuse !== undefined) - Number(b.excuse !== undefined));
  // Subset sum: the doubt with which each sum was first reached.
  const reached = new Map<number, Doubt | undefined>([[0, undefined]]);
  const subsetOf = (sum: number): Doubt[] => {
    const doubt = reached.get(sum);
    return doubt === undefined ? [] : [doubt, ...subsetOf(sum - doubt.amount)];
  };
  const [falls, rises] = [-1, 1].map((sign) => sumOfAmounts(doubts.filter(({ amount }) => amount * sign > 0)));
  if (difference < falls! || difference > rises!) return undefined;
  // The other doubts could not lead back from a sum that is further away.
  const isNear = (sum: number): boolean => sum + falls! <= difference && sum + rises! >= difference;
  for (const doubt of whole) {
    if (reached.has(difference)) break;
    for (const sum of reached.keys().toArray())
      if (isNear(sum + doubt.amount)) reached.getOrInsert(sum + doubt.amount, doubt);
  }
  if (reached.has(difference)) return subsetOf(difference);
  const parts = doubts.filter(({ isPartial }) => isPartial === true);
  for (const sum of reached.keys()) {
    const rest = cover(difference - sum, parts);
    if (rest !== undefined) return [...subsetOf(sum), ...rest];
  }
  return undefined;
}

function cover(difference: number, parts: readonly Doubt[]): Doubt[] | undefined {
  const used: Doubt[] = [];
  let left = Math.abs(difference);
  for (const part of parts) {
    if (left <= 0 || part.amount * difference <= 0) continue;
    used.push(part);
    left -= Math.abs(part.amount);
  }
  return left <= 0 ? used : undefined;
}

/** Uses `explain` at each copy of a number. */
export function findUnexplained(
  world: World,
  key: string,
  copies: readonly { node: string; value: number }[],
  expected: number,
  doubts: readonly Doubt[],
): string | undefined {
  const wrong = copies.find(({ value }) => !explain(world, value - expected, doubts));
  if (wrong === undefined) return undefined;
  const listed = doubts.map(({ what, amount }) => `${what} (${amount})`).join(', ');
  return `${key} is ${wrong.value} at ${wrong.node}, instead of ${expected}; in doubt: ${listed || 'nothing'}`;
}
