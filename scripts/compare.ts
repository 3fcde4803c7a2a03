/** Runs the same seeded programs on two builds, and fails on each difference that is not intended. */
import { availableParallelism } from 'node:os';
import { INTENDED_DIFFERENCES } from '../test/release/intended-differences.js';
import { inWorkers, reportOf } from './compare/campaign.js';
import { programOf } from './compare/programs.js';
import { optionsOf } from './options.js';
import { PREVIOUS } from './previous.js';

const USAGE = `usage: npm run --silent compare -- [options]

  --seeds N        the number of programs (2000)
  --first N        the first seed (1)
  --previous NAME  a revision, or the folder of a build (${PREVIOUS})
  --present NAME   the same for the other side (this build)
  --all            goes on after a failure
  --workers N      the number of processes (one for each core)`;

const options = optionsOf(USAGE, {
  seeds: { type: 'string', default: '2000' },
  first: { type: 'string', default: '1' },
  previous: { type: 'string', default: PREVIOUS },
  present: { type: 'string', default: '.' },
  all: { type: 'boolean', default: false },
  workers: { type: 'string', default: `${availableParallelism()}` },
});
const [count, first, workers] = [Number(options.seeds), Number(options.first), Number(options.workers)];
if (![count, first, workers].every((number) => Number.isSafeInteger(number) && number > 0)) {
  console.error(`--seeds, --first and --workers take positive whole numbers\n${USAGE}`);
  process.exit(2);
}

const programs = Array.from({ length: count }, (_, i) => programOf(first + i));
const order = { previous: options.previous, present: options.present, programs };
const uses = INTENDED_DIFFERENCES.map(() => 0);
const began = performance.now();
let [done, failed] = [0, 0];
const summary = (): string => `${done} programs, ${failed} failed, ${Math.round((performance.now() - began) / 1000)} s`;

await inWorkers('judge', order, workers, ({ failure, rows }, index) => {
  done++;
  for (const row of rows) uses[row]!++;
  if (failure !== undefined) {
    failed++;
    console.log(`${reportOf(first + index, failure, order)}\n`);
  }
  if (done % 250 === 0 && done < count) console.error(summary());
  return options.all || failure === undefined;
});
for (const [i, { issue, corrects }] of INTENDED_DIFFERENCES.entries())
  console.log(`intended ${uses[i]} times (${issue}): ${corrects}`);
console.log(summary());
process.exitCode = failed === 0 ? 0 : 1;
