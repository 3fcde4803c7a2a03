/** All short histories obey the model, and the model rejects wrong results. `npm run histories` checks longer ones. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { extent } from '../runs.js';
import { ALPHABETS } from './alphabets.js';
import { type Outcome, play } from './cluster.js';
import { historiesOf } from './enumeration.js';
import { falsificationsOf } from './falsifications.js';
import { History } from './history.js';
import { Report } from './report.js';
import { TOLERANCES } from './tolerances.js';
import { verdictOf } from './verdict.js';

const LENGTH = extent(4, 5);

interface Played {
  readonly report: Report;
  readonly right: readonly (readonly [steps: readonly string[], Outcome])[];
}

/** Playing takes most of the time, so all tests share it. */
const PLAYED = new Map<string, Played>();

function played(name: string): Played {
  return PLAYED.getOrInsertComputed(name, () => {
    const [alphabet, report] = [ALPHABETS[name]!, new Report(name)];
    const right: [readonly string[], Outcome][] = [];
    for (const steps of historiesOf(alphabet, LENGTH)) {
      const outcome = play(alphabet, steps);
      const verdict = verdictOf(new History(alphabet, steps), outcome);
      report.add(steps, verdict);
      if (verdict.fault === undefined) right.push([steps, outcome]);
    }
    return { report, right };
  });
}

it.each(Object.keys(ALPHABETS))('all short histories of %s are right, or fail as expected', (name) => {
  const { report } = played(name);
  expect(report.count).toBeGreaterThan(50);
  expect(report.surprises(LENGTH)).toEqual([]);
});

it('each tolerance is needed, and the manual states it', () => {
  const reports = Object.keys(ALPHABETS).map((name) => played(name).report);
  const rows = Object.entries(TOLERANCES).map(([tolerance, { page, sentence }]) => ({
    tolerance,
    histories: reports.reduce((sum, { tolerated }) => sum + (tolerated.get(tolerance as never) ?? 0), 0),
    isStated: readFileSync(new URL(`../../docs/${page}`, import.meta.url), 'utf8').includes(sentence),
  }));
  console.table(rows, ['tolerance', 'histories']);
  expect(rows.filter(({ histories, isStated }) => histories === 0 || !isStated)).toEqual([]);
});

it('the model rejects each falsified result that is certainly forbidden', () => {
  const [forbidden, doubtful] = [{}, {}] as Record<string, { tried: number; accepted: number }>[];
  const accepted: string[] = [];
  for (const [name, alphabet] of Object.entries(ALPHABETS))
    for (const [steps, outcome] of played(name).right) {
      const history = new History(alphabet, steps);
      for (const { kind, shown, doubt } of falsificationsOf(history, outcome.shown[0]!)) {
        const isAccepted = verdictOf(history, { ...outcome, shown: [shown] }).fault === undefined;
        const row = ((doubt === undefined ? forbidden : doubtful)![doubt ?? kind] ??= { tried: 0, accepted: 0 });
        row.tried++;
        row.accepted += Number(isAccepted);
        if (isAccepted && doubt === undefined) accepted.push(`${kind}: ${steps.join('. ')}: ${JSON.stringify(shown)}`);
      }
    }
  console.table(forbidden);
  console.table(doubtful);
  expect(Object.keys(forbidden!)).toHaveLength(10);
  expect(accepted.slice(0, 10)).toEqual([]);
});
