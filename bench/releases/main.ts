/** Times this build beside the previous release on the main job, and fails if it has become worse. */
import { optionsOf } from '../../scripts/options.js';
import { buildOf, PREVIOUS } from '../../scripts/previous.js';
import { median } from '../figure.js';
import { type Figures, runMainJob, type Size } from './main-job.js';
import { MIN_RUNS, verdictOf } from './verdict.js';

const USAGE = `usage: npm run timing -- [--full] [--runs N] [--previous RELEASE] [--present RELEASE]

Needs Linux and a quiet machine. Takes 10 to 15 minutes, and with --full about thirty.
A release is a revision, or the folder of a build. Give at least ${MIN_RUNS} runs.`;

const SHORT: Size = { backlog: 25_000, scheduleMs: 6000, lone: 3000, batched: 60_000 };
const FULL: Size = { backlog: 100_000, scheduleMs: 15_000, lone: 6000, batched: 120_000 };

const options = optionsOf(USAGE, {
  full: { type: 'boolean', default: false },
  runs: { type: 'string', default: `${MIN_RUNS}` },
  previous: { type: 'string', default: PREVIOUS },
  present: { type: 'string', default: '.' },
});
const runs = Number(options.runs);
if (!Number.isInteger(runs) || runs < MIN_RUNS) {
  console.error(USAGE);
  process.exit(2);
}

// Each server adds a listener for the exit of this process.
process.setMaxListeners(0);
const sides = [options.previous, options.present].map((name) => ({ name, build: buildOf(name), all: [] as Figures[] }));
for (let run = 1; run <= runs; run++)
  // Each build is first in turn, so a machine that gets slower favours neither.
  for (const { name, build, all } of run % 2 === 1 ? sides : sides.toReversed()) {
    console.error(`run ${run} of ${runs}: ${name} (after ${Math.round(performance.now() / 1000)} s)`);
    all.push(await runMainJob(build, options.full ? FULL : SHORT));
  }

const short = (n: number): string => (n >= 100 ? n.toFixed(0) : n.toPrecision(3));
const describe = (values: readonly number[]): string =>
  `${short(median(values))} (${short(Math.min(...values))} to ${short(Math.max(...values))})`.padEnd(26);

console.log(`${'median (range)'.padEnd(40)}${sides.map(({ name }) => name.padEnd(26)).join('')}ratio`);
const verdicts = Object.keys(sides[0]!.all[0]!).map((name) => {
  const [before, now] = sides.map(({ all }) => all.map((figures) => figures[name]!)) as [number[], number[]];
  const verdict = verdictOf(before, now);
  const ratio = (median(now) / median(before)).toFixed(2);
  console.log(`${name.padEnd(40)}${describe(before)}${describe(now)}${ratio}  ${verdict}`);
  return verdict;
});
const countOf = (verdict: string): number => verdicts.filter((one) => one === verdict).length;
console.log(`\n${countOf('WORSE')} of ${verdicts.length} figures are a tenth worse, beyond their noise.`);
if (countOf('noisy') > 0)
  console.log(`${countOf('noisy')} more are a tenth worse within it. More --runs can decide them.`);
if (countOf('WORSE') > 0) process.exitCode = 1;
