/** The command line of the simulator; `--help` prints its options. */
import { writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { NODE_BREAKS } from '../property-tests/whole-nodes/breaks.js';
import { describeExcuses } from '../property-tests/whole-nodes/excuses.js';
import type { Plan } from '../property-tests/whole-nodes/plan.js';
import { CAMPAIGN_SEEDS, describeTrials, untried } from '../property-tests/whole-nodes/promises.js';
// Not testing/index.js, which loads the whole node. That takes seconds, and only the workers need the engine.
import { BREAKS, breakNamed } from '../src/testing/simulator/breaks.js';
import type { Failure } from '../src/testing/simulator/run.js';
import type { Statistics } from '../src/testing/simulator/statistics.js';
import { optionsOf } from './options.js';
import { replayCommand, runSeeds, type Worlds } from './seeds.js';

const USAGE = `usage: npm run --silent sim -- [--seeds N] [--first K] [--verbose | --transcript FILE] [--all] [--previous RELEASE]
    [--break NAME] [--workers W] [--nodes] [--partitions P] [--plan JSON]

  --seeds N           number of worlds (default 2000)
  --first K           first seed (default 1)
  --verbose           print the complete transcript of a failing world, not only its end
  --transcript FILE   write the complete transcript to a file
  --all               continue after a failure
  --previous RELEASE  some of the nodes run another release: a revision, or the folder of a build
  --break NAME        reintroduce a known bug, which the checks must detect; "list" prints all names
  --workers W         number of processes (default: one per core); it does not change the result
  --nodes             simulate whole nodes with their clients, instead of replication alone
  --partitions P      whole nodes that share P partitions; 4 is a good number
  --plan JSON         whole nodes with some fixed settings, such as {"hasDisks":true,"workloads":["stock"]}

exit status: 0 no seed failed; 1 a seed failed, or ${CAMPAIGN_SEEDS} or more worlds of --nodes left a promise untested;
  2 wrong command line`;

const values = optionsOf(USAGE, {
  seeds: { type: 'string', default: '2000' },
  first: { type: 'string', default: '1' },
  verbose: { type: 'boolean', default: false },
  transcript: { type: 'string' },
  all: { type: 'boolean', default: false },
  previous: { type: 'string' },
  nodes: { type: 'boolean', default: false },
  plan: { type: 'string' },
  partitions: { type: 'string' },
  break: { type: 'string' },
  workers: { type: 'string', default: String(availableParallelism()) },
});
const seeds = wholeNumber('seeds', values.seeds);
const first = wholeNumber('first', values.first);
const workers = Math.max(1, wholeNumber('workers', values.workers));
const partitions = values.partitions === undefined ? undefined : wholeNumber('partitions', values.partitions);
const hasWholeNodes = values.nodes || values.plan !== undefined || partitions !== undefined;
const plan = hasWholeNodes ? { ...planOf(values.plan), ...(partitions !== undefined && { partitions }) } : undefined;
if (partitions === 0 || (hasWholeNodes && values.previous !== undefined)) {
  console.error('--partitions must be at least 1, and whole nodes cannot be combined with --previous');
  process.exit(2);
}
const breaks: Record<string, { bug: string; hole?: string }> = plan === undefined ? BREAKS : NODE_BREAKS;
const isKnownBreak = (name: string): boolean => (plan === undefined ? breakNamed(name) !== undefined : name in breaks);
if (values.break !== undefined && !isKnownBreak(values.break)) {
  if (values.break !== 'list') console.error(`--break: unknown bug ${values.break}; the known bugs are`);
  for (const [name, { bug, hole = '' }] of Object.entries(breaks))
    console.error(`${hole.padEnd(4)} ${name.padEnd(20)} ${bug}`);
  process.exit(values.break === 'list' ? 0 : 2);
}
const started = performance.now();
const worlds: Worlds = {
  previous: values.previous,
  plan,
  breakage: values.break,
  lines: values.verbose || values.transcript !== undefined ? Number.MAX_SAFE_INTEGER : 60,
};
const { statistics, trials, excuses, failures } = await runSeeds(
  { ...worlds, first, seeds, workers, all: values.all },
  progress,
);
if (process.stderr.isTTY) process.stderr.write('\r\u001b[K');
const [failed] = failures;
if (failed !== undefined) {
  const events = [...failed.plan, ...failed.transcript].join('\n');
  if (values.transcript === undefined) console.error(events);
  else writeFileSync(values.transcript, `${events}\n${failed.message}\n`);
  console.error(`\nseed ${failed.seed} failed: ${failed.message}`);
  console.error(`to run it again: ${replayCommand(failed.seed, worlds)}`);
  process.exitCode = 1;
}
if (plan !== undefined) console.log(`put to the test: ${describeTrials(trials)}`);
if (plan !== undefined) console.log(describeExcuses(excuses));
const isCampaign =
  plan !== undefined && Object.keys(plan).length === 0 && values.break === undefined && seeds >= CAMPAIGN_SEEDS;
if (isCampaign && failed === undefined && untried(trials).length > 0) {
  console.error(`never put to the test: ${untried(trials).join(', ')}`);
  process.exitCode = 1;
}
console.log(summary(statistics, failures.length));

function wholeNumber(name: string, value: string): number {
  const n = Number(value);
  if (Number.isSafeInteger(n) && n >= 0) return n;
  console.error(`--${name} must be a whole number; got ${value}`);
  process.exit(2);
}

function planOf(json = '{}'): Partial<Plan> {
  try {
    return JSON.parse(json) as Partial<Plan>;
  } catch {
    console.error(`--plan must be a JSON object with fields of property-tests/whole-nodes/plan.ts; got ${json}`);
    process.exit(2);
  }
}

function progress(done: number, steps: number, failure: Failure | undefined): void {
  if (values.all && failure !== undefined) console.error(`seed ${failure.seed}: ${failure.message.split('\n')[0]}`);
  const line = `${done} of ${seeds} seeds, ${steps} steps`;
  if (done % 20 !== 0) return;
  if (process.stderr.isTTY) process.stderr.write(`\r${line}`);
  // Whole nodes take so long that a log needs to show progress too.
  else if (plan !== undefined && done < seeds) console.error(line);
}

function summary(done: Statistics, failing: number): string {
  const { steps, messages, transactions, faults, transferred, needed, reusedActors, emptyRestarts } = done;
  const seconds = ((performance.now() - started) / 1000).toFixed(1);
  const kinds = [...faults].map(([fault, count]) => `${fault} ${count}`).join(', ');
  const times = needed === 0 ? '' : `, each transferred ${(transferred / needed).toFixed(2)} times in healthy meshes`;
  const restarts = plan === undefined ? `; ${reusedActors} reused actors, ${emptyRestarts} nodes restarted empty` : '';
  const totals = `${steps} steps, ${messages} messages, ${transactions} transactions${times}${restarts}`;
  return `${seeds} seeds from ${first}, ${failing} failed; ${totals}; faults: ${kinds || 'none'}; ${seconds} s`;
}
