/**
 * Compares the outcomes of a program on two builds, and decides whether their differences are intended.
 *
 * Each difference shrinks by itself, and a row must match what is left. Behind an intended difference another one could
 * hide, at the same key. So the program then runs again without the write that has caused it, until none is left.
 */
import type { IntendedDifference } from '../../test/release/intended-differences.js';
import { linesOf, type Program, STEP_SECONDS } from './programs.js';
import { ABSENT, type Outcome, run } from './run.js';
import { shrink } from './shrink.js';
import type { Build } from './world.js';

export interface Difference {
  readonly what: IntendedDifference['what'] | 'fault';
  /** Such as `the value of a.map`. */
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
  /** The indexes of the rows that were needed. */
  readonly rows: readonly number[];
  /** The forms of the writes that the present build has accepted. */
  readonly accepted: readonly string[];
}

export async function judge(
  builds: readonly [previous: Build, present: Build],
  whole: Program,
  table: readonly IntendedDifference[],
): Promise<Verdict> {
  const known = new Map<string, readonly [Outcome, Outcome]>();
  const outcomesOf = async (program: Program): Promise<readonly [Outcome, Outcome]> => {
    const name = JSON.stringify(program);
    if (!known.has(name)) known.set(name, [await run(builds[0], program), await run(builds[1], program)]);
    return known.get(name)!;
  };
  const compare = async (program: Program): Promise<Difference[]> => differencesOf(...(await outcomesOf(program)));
  /** The shortest beginning of the program that ends differently, since later writes often overwrite a difference. */
  const differing = async (program: Program): Promise<Program> => {
    const [before, now] = await outcomesOf(program);
    for (const [length, data] of now.stages) {
      const steps = program.steps.slice(0, length);
      const beginning = { ...program, steps, end: steps.at(-1)!.second + STEP_SECONDS };
      if (data !== before.stages.get(length) && (await compare(beginning)).length > 0) return beginning;
    }
    return program;
  };
  const [, { refusals }] = await outcomesOf(whole);
  const accepted = whole.steps.flatMap(({ id, forms }) => (refusals.has(id) ? [] : forms));
  const rows = new Set<number>();
  for (let program = whole; ;) {
    const gained = intendedAnswers(program, await outcomesOf(program), table);
    if (gained.size > 0) {
      for (const row of gained.values()) rows.add(row);
      program = { ...program, steps: program.steps.filter(({ id }) => !gained.has(id)) };
      continue;
    }
    const part = await differing(program);
    const differences = await compare(part);
    if (differences.length === 0) return { failure: undefined, rows: [...rows], accepted };
    const causes = new Set<number>();
    for (const { subject } of differences) {
      // A shorter program must not differ merely because it has gained an intended refusal.
      const find = async (one: Program): Promise<Difference | undefined> =>
        one !== part && intendedAnswers(one, await outcomesOf(one), table).size > 0
          ? undefined
          : (await compare(one)).find((other) => other.subject === subject);
      const step = part.steps.find(({ id }) => subject === `step ${id}`);
      const key = (step === undefined ? / of ([^:]+)/.exec(subject) : /'\w+(\.\w+)/.exec(step.code))?.[1] ?? '';
      const shrunk = await shrink(part, key, async (one) => (await find(one)) !== undefined);
      const failure = { program: shrunk, difference: (await find(shrunk))! };
      const row = table.findIndex((one) => matches(one, failure));
      const cause = shrunk.steps.findLast(({ forms }) => forms.length > 0);
      if (row < 0 || cause === undefined) return { failure, rows: [...rows], accepted };
      rows.add(row);
      causes.add(cause.id);
      // The data is compared once neither build has that write.
      if (failure.difference.what === 'refusal') break;
    }
    program = { ...program, steps: program.steps.filter(({ id }) => !causes.has(id)) };
  }
}

/** By step, the rows for writes that only one build accepts, and that are their own story. Such a step need not shrink. */
function intendedAnswers(
  program: Program,
  [before, now]: readonly [Outcome, Outcome],
  table: readonly IntendedDifference[],
): Map<number, number> {
  const rows = new Map<number, number>();
  for (const step of now.fault === undefined ? program.steps : []) {
    const [code, is] = [before.refusals.get(step.id), now.refusals.get(step.id)];
    // A durable write that times out was executed.
    const was = code === 'TIMEOUT' && is !== undefined && is !== code ? undefined : code;
    if ((was === undefined) === (is === undefined)) continue;
    const what = is === undefined ? 'acceptance' : 'refusal';
    const difference = { what, subject: `step ${step.id}`, before: was ?? 'accepted', now: is ?? 'accepted' } as const;
    const story = { program: { ...program, steps: [step] }, difference };
    const row = table.findIndex((one) => matches(one, story));
    if (row >= 0) rows.set(step.id, row);
  }
  return rows;
}

/** Refusals come first, because they often explain the data. */
function differencesOf(before: Outcome, now: Outcome): Difference[] {
  if ((before.fault ?? now.fault) !== undefined)
    return [{ what: 'fault', subject: 'the run', before: before.fault ?? 'ends', now: now.fault ?? 'ends' }];
  const differences: Difference[] = [];
  for (const [id, code] of now.refusals)
    if (!before.refusals.has(id))
      differences.push({ what: 'refusal', subject: `step ${id}`, before: 'accepted', now: code });
  for (const subject of new Set([...before.data.keys(), ...now.data.keys()])) {
    const [was, is] = [before.data.get(subject) ?? ABSENT, now.data.get(subject) ?? ABSENT];
    const what = subject.startsWith('the value') ? 'value' : 'expiry';
    // A missing key is a difference of its value alone.
    if (was !== is && (what === 'value' || (was !== ABSENT && is !== ABSENT)))
      differences.push({ what, subject, before: was, now: is });
  }
  return differences;
}

function matches(row: IntendedDifference, { program, difference }: Failure): boolean {
  const lines = linesOf(program);
  return (
    row.what === difference.what &&
    row.before.test(difference.before) &&
    row.now.test(difference.now) &&
    row.needs.every((pattern) => lines.filter((line) => pattern.test(line)).length >= (row.steps ?? 1)) &&
    !lines.some((line) => row.without?.test(line))
  );
}
