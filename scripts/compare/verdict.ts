/**
 * Compares the outcomes of a program on two builds, and decides whether their differences are intended.
 *
 * Each difference shrinks by itself, to a story with the very same two results. So shrinking cannot turn a fault into an
 * intended difference. A row must then compute the present result from that story, and it explains no other result.
 */
import type { IntendedDifference } from '../../test/release/intended-differences.js';
import type { Program } from './programs.js';
import { ABSENT, type Outcome } from './run.js';
import { shrink } from './shrink.js';
import { storyFrom } from './stories.js';
import { REFUSED } from './world.js';

export type Runner = (program: Program) => Promise<Outcome>;

export interface Sides {
  readonly previous: Runner;
  readonly present: Runner;
  readonly table: readonly IntendedDifference[];
}

export interface Difference {
  /** One of an outcome, or `the run`. */
  readonly subject: string;
  readonly before: string;
  readonly now: string;
}

export interface Failure {
  /** Shrunk. */
  readonly program: Program;
  readonly difference: Difference;
}

export interface Verdict {
  readonly failure: Failure | undefined;
  /** The index of a row, for each result that it has explained. */
  readonly rows: readonly number[];
  /** The forms of the calls that the present build has accepted. */
  readonly accepted: readonly string[];
}

const RUN = 'the run';

export async function judge(sides: Sides, whole: Program): Promise<Verdict> {
  const { results } = await sides.present(whole);
  const accepted = whole.steps.flatMap(({ id, forms }) => (results.get(`step ${id}`)?.includes(REFUSED) ? [] : forms));
  const rows: number[] = [];
  const explained = new Set<string>();
  const refusals = new Map<string, string>();
  for (;;) {
    const difference = (await compare(sides, whole, refusals)).find((one) => !explained.has(nameOf(one)));
    if (difference === undefined) return { failure: undefined, rows, accepted };
    const { subject, before, now } = difference;
    const call = whole.steps.find(({ id }) => subject === `step ${id}`)?.code ?? subject;
    const program = await shrink(whole, /\w(\.[a-z]+)\b(?!\()/.exec(call)?.[1] ?? '', async (part) =>
      (await compare(sides, part, refusals)).some(
        (one) => one.subject === subject && nameOf(one) === nameOf(difference),
      ),
    );
    const question = {
      story: storyFrom(program),
      subject: program.steps.find(({ id }) => subject === `step ${id}`)?.code ?? withoutStage(subject),
      before,
    };
    const row = subject === RUN ? -1 : sides.table.findIndex(({ intended }) => intended(question) === now);
    if (row < 0) return { failure: { program, difference }, rows, accepted };
    rows.push(row);
    if (now.startsWith(REFUSED) && !now.includes('may be done')) refusals.set(subject, now);
    else explained.add(nameOf(difference));
  }
}

function withoutStage(subject: string): string {
  return subject.replace(/ after step \d+$/, '');
}

/** A key that keeps its two results from one reading to the next has one difference. */
function nameOf({ subject, before, now }: Difference): string {
  return JSON.stringify([withoutStage(subject), before, now]);
}

/**
 * @param refusals those that are intended. A refused write must change nothing, so only the present build is sent it.
 * @returns the differences in the order of time, because an early one often explains the others
 */
async function compare(sides: Sides, program: Program, refusals: ReadonlyMap<string, string>): Promise<Difference[]> {
  const present = await sides.present(program);
  const isRefused = (subject: string): boolean =>
    refusals.has(subject) && refusals.get(subject) === present.results.get(subject);
  const previous = await sides.previous(without(program, (id) => isRefused(`step ${id}`)));
  if ((previous.fault ?? present.fault) !== undefined)
    return [{ subject: RUN, before: previous.fault ?? 'ends', now: present.fault ?? 'ends' }];
  const stepOf = (subject: string): number => Number(/step (\d+)$/.exec(subject)?.[1] ?? Number.MAX_SAFE_INTEGER);
  return [...new Set([...previous.results.keys(), ...present.results.keys()])]
    .toSorted((a, b) => stepOf(a) - stepOf(b))
    .map((subject) => ({
      subject,
      before: previous.results.get(subject) ?? ABSENT,
      now: present.results.get(subject) ?? ABSENT,
    }))
    .filter(({ subject, before, now }) => before !== now && !isRefused(subject));
}

/** These steps do nothing, and the others keep their times. */
export function without(program: Program, isOmitted: (id: number) => boolean): Program {
  const steps = program.steps.map((step) => (isOmitted(step.id) ? { ...step, code: 'undefined' } : step));
  return { ...program, steps };
}
