/** One way to call an operation, with the complexity that the manual promises for it. */
import type { World } from './world.js';

/** n is the size of the data, and k the number of items in the request or the answer. */
export const COSTS = ['1', 'k', 'log n', 'log n + k', 'k log n', 'n', 'n log n', 'n × m'] as const;
export type Cost = (typeof COSTS)[number];

export interface Row {
  readonly via: 'embedded' | 'sdk' | 'http' | 'redis' | 's3';
  /** The heading under which the manual lists it. */
  readonly group: string;
  readonly name: string;
  readonly cost: Cost;
  /** The entries of the product's lists that it stands for. */
  readonly covers: readonly string[];
  /** The fixtures that it needs. */
  readonly uses: readonly string[];
  /** Calls it for the time number `i`; or the reason why it cannot be timed. */
  readonly run: ((world: World, i: number) => unknown) | string;
  /** Runs before the first call, and returns a function for after the last one. */
  readonly around?: (world: World) => Promise<() => void>;
}

export function growsWithSize({ cost }: Row): boolean {
  return cost.startsWith('n');
}

/** The fixtures that a text names as `@name`. */
export function fixturesIn(text: string): string[] {
  return Array.from(text.matchAll(/@(\w+)/g), ([, name]) => name);
}

/** Puts in the keys of fixtures, and the number of the call for `$i`. */
export function filledIn(text: string, i: number): string {
  return text.replaceAll('@', '').replaceAll('$i', `${i}`);
}
