/**
 * Lists all histories over an alphabet of steps, shortest first. Of those that reach the same state
 * (history.ts), only the first is played and continued.
 *
 * Source: Zhang and others, "MET: Model Checking-Driven Explorative Testing of CRDT Designs and Implementations", 2022.
 */
import { History } from './history.js';
import type { Setting } from './steps.js';

export interface Alphabet extends Setting {
  readonly steps: readonly string[];
  /** Every history begins with these steps, which do not count towards its length. */
  readonly start?: readonly string[];
}

export function* historiesOf(alphabet: Alphabet, length: number): Generator<readonly string[]> {
  const visited = new Set<string>();
  let level = [alphabet.start ?? []];
  for (let left = length; left > 0; left--) {
    const next: string[][] = [];
    for (const steps of level.flatMap((before) => alphabet.steps.map((step) => [...before, step]))) {
      const { executions, isPossible, state } = new History(alphabet, steps);
      if (!isPossible || executions.length === 0 || visited.has(state)) continue;
      visited.add(state);
      next.push(steps);
      // Only writes at several nodes can cause a repair.
      if (executions.some(({ node }) => node !== executions[0]!.node)) yield steps;
    }
    level = next;
  }
}

/** The story of a wrong history. */
export function storyOf(
  { type, nodes, isLinked, dropsTombstones }: Setting,
  steps: readonly string[],
  fault: string,
): string {
  return [
    `A ${type} at ${nodes.join(', ')}, ${isLinked ? 'behind slow links' : 'in a network partition'}${dropsTombstones ? ', without tombstones' : ''}:`,
    ...steps.map((step, i) => `  ${i + 1}. ${step}`),
    `All nodes meet: ${fault}.`,
  ].join('\n');
}
