/**
 * What must hold before a release, beyond `.ci/run`: all tests at their full extent, the drill, the timing beside the
 * previous release, and campaigns with new seeds.
 * Each part is sized for less than 30 minutes on two cores. A failure does not stop the others.
 */
import { spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { existsSync } from 'node:fs';
import { CREDIT, SPLIT } from '../property-tests/whole-nodes/plan.js';
import { SUITES } from '../test/suites.js';
import { PREVIOUS } from './previous.js';

const SEED = Number(process.env['SEED'] ?? randomInt(1e6, 1e9));
const FULL = 'FULL=1 npx vitest run --mode';
const SIM = `npx tsx scripts/sim.ts --all --first ${SEED}`;
const CHAOS = `npx tsx scripts/chaos.ts --seconds 30 --seed ${SEED % 1_000_000}`;
const SPLITS = JSON.stringify({ ...SPLIT, hasKnobs: true });
const LARGE = SUITES['large'] ?? [];
const REPLAY = 'test/examples/replay.test';
/** A month of real calls. It is not part of the project, and is replayed if it lies beside the clone. */
const CALLS = '../shared/data/calls-1999-01';

/** Commands for the shell. */
const PARTS: Readonly<Record<string, readonly string[]>> = {
  'regular-1': [`${FULL} regular --shard 1/2`],
  'regular-2': [`${FULL} regular --shard 2/2`],
  long: [`${FULL} long`],
  // The replay's 64 partitions keep two cores busy, so it would starve the other files.
  large: [`${FULL} large ${LARGE.filter((start) => start !== REPLAY).join(' ')}`, `${FULL} large ${REPLAY}`],
  previous: ['FULL=1 npm run --silent test:release', `${SIM} --seeds 300 --previous '${PREVIOUS}'`],
  compare: [`npx tsx scripts/compare.ts --all --first ${SEED} --previous '${PREVIOUS}'`],
  // Run it on a quiet machine.
  timing: [`npx tsx bench/releases/main.ts --full --previous '${PREVIOUS}'`],
  drill: ['npx tsx scripts/drill.ts'],
  chaos: [
    CHAOS,
    `${CHAOS} --nodes 3`,
    `${CHAOS} --queues`,
    ...(existsSync(`${CALLS}.txt.gz`) ? [`npx tsx scripts/replay-truth.ts ${CALLS}.txt.gz ${CALLS}.truth.json`] : []),
  ],
  fuzz: [
    `FUZZ=20000 FUZZ_FIRST=${SEED} ${FULL} regular property-tests/decoders`,
    `STREAMS=5000 SEED=${SEED} ${FULL} regular property-tests/sync/streams`,
  ],
  sim: [`${FULL} sim ${(SUITES['sim'] ?? []).filter((start) => !start.includes('whole-nodes')).join(' ')}`],
  histories: ['npx tsx scripts/histories.ts'],
  replication: [`${SIM} --seeds 1000`],
  // Unlike a test file, the command spreads its seeds over all cores.
  nodes: [`${SIM} --nodes --seeds 300`],
  splits: [`${SIM} --plan '${SPLITS}' --seeds 150`],
  credit: [`${SIM} --plan '${JSON.stringify(CREDIT)}' --seeds 1000`],
  scenarios: [`${FULL} sim whole-nodes/ -t '^(?!.*(finds no fault|has put each promise|finds the bug))'`],
  bugs: [`${FULL} sim whole-nodes/ -t 'finds the bug'`],
};

const words = process.argv.slice(2);
if (!words.every((word) => Object.hasOwn(PARTS, word)) || !Number.isSafeInteger(SEED)) {
  console.log('usage: [SEED=n] npm run release-check -- [PART…]\n\nWithout a name, all parts run:');
  for (const [name, commands] of Object.entries(PARTS))
    console.log(`  ${name.padEnd(12)}${commands.join(`\n${' '.repeat(14)}`)}`);
  process.exit(words.includes('--help') ? 0 : 2);
}

const summary: string[] = [];
for (const name of words.length > 0 ? words : Object.keys(PARTS))
  for (const command of PARTS[name] ?? []) {
    console.log(`\n== ${name}: ${command}`);
    const began = performance.now();
    const { status } = spawnSync(command, { shell: true, stdio: 'inherit', env: { ...process.env, SEED: undefined } });
    const seconds = Math.round((performance.now() - began) / 1000);
    summary.push(`${status === 0 ? 'passed' : 'FAILED'} ${String(seconds).padStart(5)} s  ${name}: ${command}`);
    if (status !== 0) process.exitCode = 1;
  }
if (!existsSync(`${CALLS}.txt.gz`)) summary.push(`skipped: the replay of ${CALLS}.txt.gz, which is missing`);
console.log(`\n${summary.join('\n')}`);
