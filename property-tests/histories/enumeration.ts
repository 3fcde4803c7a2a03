/**
 * Checks all histories over an alphabet of steps against the model, shortest first. Of those that reach the same state
 * (history.ts), only the first is played and continued.
 *
 * Source: Zhang and others, "MET: Model Checking-Driven Explorative Testing of CRDT Designs and Implementations", 2022.
 */
import { play } from './cluster.js';
import { History } from './history.js';
import { faultOf } from './model.js';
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

/** The story of a history that breaks the model; undefined if it is right. */
export function failureOf(setting: Setting, steps: readonly string[]): string | undefined {
  const outcome = play(setting, steps);
  const fault = faultOf(new History(setting, steps), outcome);
  if (fault === undefined) return undefined;
  const { type, nodes, isLinked, dropsTombstones } = setting;
  return [
    `A ${type} at ${nodes.join(', ')}, ${isLinked ? 'behind slow links' : 'in a network partition'}${dropsTombstones ? ', without tombstones' : ''}:`,
    ...steps.map((step, i) => `  ${i + 1}. ${step}`),
    `All nodes meet, and show ${[...new Set(outcome.shown.map((shown) => JSON.stringify(shown)))].join(' or ')}.`,
    `That breaks the rule "${fault}".`,
  ].join('\n');
}
