/** Judges the outcome of a history: it is right if the model gives it, with as few tolerances as possible. */
import { isDeepStrictEqual } from 'node:util';
import type { Outcome, Shown } from './cluster.js';
import { type Effect, effectsOf } from './effects.js';
import type { History } from './history.js';
import { Model } from './model.js';
import type { Tolerance } from './tolerances.js';

export interface Result {
  readonly shown: Shown;
  readonly tolerated: readonly Tolerance[];
}

export interface Verdict {
  /** Undefined if the outcome is right. */
  readonly fault: string | undefined;
  readonly tolerated: readonly Tolerance[];
}

/** All results that the manual allows. The first needs no tolerance, and none needs fewer than the one before. */
export function* resultsOf(history: History, effects: readonly Effect[], now = history.time): Generator<Result> {
  // Iteration also visits the entries that it adds.
  const choices = new Map<string, readonly string[]>([['', []]]);
  for (const granted of choices.values()) {
    const { result } = new Model(history, effects, now, (tolerance, write) => {
      const choice = `${tolerance}:${effects.indexOf(write)}`;
      if (granted.includes(choice)) return true;
      const more = [...granted, choice].sort();
      choices.set(more.join(), more);
      return false;
    });
    yield { shown: result, tolerated: granted.map((choice) => choice.split(':')[0] as Tolerance) };
  }
}

export function verdictOf(history: History, outcome: Outcome): Verdict {
  const wrong = (fault: string): Verdict => ({ fault, tolerated: [] });
  const [shown] = outcome.shown as [Shown];
  if (!outcome.shown.every((other) => isDeepStrictEqual(other, shown)))
    return wrong(`the nodes differ: ${outcome.shown.map(textOf).join('; ')}`);
  if (!outcome.isSettled) return wrong('a repair is still due');
  const effects = effectsOf(history, outcome);
  const misread = misreadingOf(history, effects, outcome);
  if (misread !== undefined) return wrong(misread);
  const right = resultsOf(history, effects).find((result) => isDeepStrictEqual(result.shown, shown));
  if (right !== undefined) return { fault: undefined, tolerated: right.tolerated };
  return wrong(`${textOf(shown)} instead of ${textOf(resultsOf(history, effects).next().value.shown)}`);
}

/**
 * The model relies on what each execution has found. That is checked too where each earlier write has seen those before it,
 * as at one server. Otherwise it depends on the progress of repairs.
 */
function misreadingOf(history: History, effects: readonly Effect[], { found }: Outcome): string | undefined {
  for (const { node, attempt, past, time } of history.executions) {
    if (new Set([...past].map((one) => one.past.size)).size < past.size) continue;
    const earlier = effects.filter((one) => past.has(one));
    const [shown, right] = [found.get(`${node} ${attempt}`)!, resultsOf(history, earlier, time).next().value.shown];
    if (!isDeepStrictEqual(shown, right))
      return `step ${attempt + 1} finds ${textOf(shown)} instead of ${textOf(right)}`;
  }
  return undefined;
}

/** Like `[1 sales ringing, an hour]`: the values in the order of their fields, and the ttl. */
export function textOf({ fields, ttl }: Shown): string {
  const values = Object.keys(fields)
    .sort()
    .map((field) => fields[field]);
  return ttl === undefined ? '[nothing]' : `[${values.join(' ')}, ${ttl}]`;
}
