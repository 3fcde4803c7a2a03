/**
 * Tests the comparison itself: makes each result of a program wrong, and asks for a verdict on it.
 *
 * A falsified result needs all steps of the program, like a fault that only this story meets. So the rows of the table
 * see the whole story, and none can reject the result merely because shrinking has removed what the row looks for.
 */
import type { Program, Step } from './programs.js';
import { ABSENT, type Outcome } from './run.js';
import { judge, type Sides, without } from './verdict.js';
import { REFUSED } from './world.js';

export const FAULTS = [
  'a write is lost',
  'an amount is doubled',
  'a key ends early',
  'a key never ends',
  'a deleted key returns',
  'a second caller wins',
] as const;

interface Falsehood {
  readonly fault: (typeof FAULTS)[number];
  readonly subject: string;
  readonly wrong: string;
}

export interface Trial extends Falsehood {
  readonly isRejected: boolean;
}

const ADDS = /increment|decrement|\.add\(|append|INCR|PUSH|APPEND/;
const REMOVES = /delete|DEL|clear|reset|take|disable/;
const UNTIL = /, until \d+ s$/;
const LOST_RACE = new RegExp(`^${REFUSED}(VERSION_CHANGED|UNIQUE_VIOLATION)`);

export async function falsify(sides: Sides, program: Program): Promise<Trial[]> {
  const { failure } = await judge(sides, program);
  if (failure !== undefined) throw new Error(`the true results differ: ${JSON.stringify(failure.difference)}`);
  const [before, right] = [await sides.previous(program), await sides.present(program)];
  const all = [...(await wrongWrites(sides, program)), ...wrongEnds(program, right), ...wrongWinners(program, right)];
  const trials = new Map<string, Trial>();
  for (const falsehood of all) {
    const { subject, wrong } = falsehood;
    const name = JSON.stringify(falsehood);
    // The former result is no difference. The test of a row's example notices if it returns.
    if (trials.has(name) || [before, right].some(({ results }) => (results.get(subject) ?? ABSENT) === wrong)) continue;
    const present = async (part: Program): Promise<Outcome> => {
      const outcome = await sides.present(part);
      if (JSON.stringify(part) !== JSON.stringify(program)) return outcome;
      return { ...outcome, results: new Map(outcome.results).set(subject, wrong) };
    };
    trials.set(name, { ...falsehood, isRejected: (await judge({ ...sides, present }, program)).failure !== undefined });
  }
  return [...trials.values()];
}

function keysOf({ results }: Outcome): string[] {
  return [...results.keys()].filter((subject) => !/step \d+$/.test(subject));
}

/** The data with which the build itself ends if it skips a confirmed write, or executes it twice. */
async function wrongWrites({ present }: Sides, program: Program): Promise<Falsehood[]> {
  const right = await present(program);
  const changes = async (other: Program): Promise<Omit<Falsehood, 'fault'>[]> => {
    const outcome = await present(other);
    const keys = [...keysOf(right), ...keysOf(outcome)];
    return keys.map((subject) => ({ subject, wrong: outcome.results.get(subject) ?? ABSENT }));
  };
  const all: Falsehood[] = [];
  for (const [i, step] of program.steps.entries()) {
    if (step.forms.length === 0 || right.results.get(`step ${step.id}`)!.startsWith(REFUSED)) continue;
    for (const change of await changes(without(program, (id) => id === step.id))) {
      const returns = REMOVES.test(step.code) && !right.results.has(change.subject);
      all.push({ fault: returns ? 'a deleted key returns' : 'a write is lost', ...change });
    }
    if (ADDS.test(step.code))
      for (const change of await changes({ ...program, steps: program.steps.with(i, doubled(step)) }))
        all.push({ fault: 'an amount is doubled', ...change });
  }
  return all;
}

function doubled(step: Step): Step {
  return { ...step, code: `Promise.all([${step.code}, ${step.code.replace(/\bid: '\w+',?|MG\.ONCE \w+; /, '')}])` };
}

function wrongEnds({ end }: Program, right: Outcome): Falsehood[] {
  return keysOf(right).flatMap((subject) => {
    const value = right.results.get(subject)!.replace(UNTIL, '');
    return [
      { fault: 'a key ends early', subject, wrong: ABSENT },
      { fault: 'a key ends early', subject, wrong: `${value}, until ${end + 1} s` },
      { fault: 'a key never ends', subject, wrong: value },
    ];
  });
}

/** The loser is told that it has won, or gets what an earlier `take` has got. Often the data does not show that. */
function wrongWinners({ steps }: Program, { results }: Outcome): Falsehood[] {
  const takes = steps.filter(({ code }) => /\btake\b/.test(code));
  return steps.flatMap((step) => {
    const subject = `step ${step.id}`;
    const earlier = takes.includes(step) ? takes.slice(0, takes.indexOf(step)) : [];
    const answers = earlier.map(({ id }) => results.get(`step ${id}`)!).filter((one) => !one.startsWith(REFUSED));
    if (LOST_RACE.test(results.get(subject) ?? '')) answers.push('undefined');
    return answers.map((wrong) => ({ fault: 'a second caller wins', subject, wrong }));
  });
}
