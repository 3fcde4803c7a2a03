/**
 * Tests a cluster of real processes under faults: links are cut, throttled and broken in the middle of a message, and processes
 * are killed and paused, while clients write to every data type. At the end, each acknowledged write must count exactly once.
 *
 * usage: chaos [--seconds S] [--seed K] [--regions N] [--nodes N] [--queues] [--data DIR] [--json] [--logs DIR]
 * exit status 1 on a violation
 */
import { createWriteStream, mkdirSync, mkdtempSync, rmSync, type WriteStream } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { styleText } from 'node:util';
import { partitionChaos, type PartitionChaosOutcome } from './chaos/partition-run.js';
import { chaos, type ChaosOutcome } from './chaos/run.js';
import { optionsOf } from './options.js';
import type { PrimaryChaosOutcome } from './chaos/primary-cluster.js';
import { primaryChaos } from './chaos/primary-run.js';

const USAGE =
  'usage: npm run --silent chaos -- [--seconds S] [--seed K] [--regions N] [--nodes N] [--queues] [--data DIR] [--json] [--logs DIR]';

interface Options {
  readonly seconds: number;
  readonly seed: number;
  readonly regions: number;
  /** Per region. More than one selects the run with partitions. */
  readonly nodes: number;
  readonly data: string | undefined;
  readonly queues: boolean;
  readonly json: boolean;
  readonly logs: string | undefined;
}

function readOptions(): Options {
  const values = optionsOf(USAGE, {
    seconds: { type: 'string', default: '30' },
    seed: { type: 'string', default: '1' },
    regions: { type: 'string' },
    nodes: { type: 'string', default: '1' },
    data: { type: 'string' },
    queues: { type: 'boolean', default: false },
    json: { type: 'boolean', default: false },
    logs: { type: 'string' },
  });
  const nodes = wholeNumber('--nodes', values.nodes, 1, 9);
  return {
    nodes,
    seconds: wholeNumber('--seconds', values.seconds, 1, 86_400),
    seed: wholeNumber('--seed', values.seed, 0, 1_000_000),
    regions: wholeNumber('--regions', values.regions ?? (nodes > 1 ? '2' : '5'), nodes > 1 ? 1 : 2, 9),
    data: values.data,
    queues: values.queues,
    json: values.json,
    logs: values.logs,
  };
}

function wholeNumber(option: string, text: string, least: number, most: number): number {
  const n = Number(text);
  if (!Number.isInteger(n) || n < least || n > most) {
    throw new RangeError(`${option} must be a whole number from ${least} to ${most}; got ${text}`);
  }
  return n;
}

/** Writes the output of each region's process to a file of its own. */
class Logs {
  readonly #directory: string;
  readonly #files = new Map<string, WriteStream>();

  constructor(directory: string) {
    this.#directory = directory;
    mkdirSync(directory, { recursive: true });
  }

  write(region: string, text: string): void {
    let file = this.#files.get(region);
    if (file === undefined) this.#files.set(region, (file = createWriteStream(`${this.#directory}/${region}.log`)));
    file.write(text);
  }
}

type Row = readonly [string, string];

function partitionRows({ faults, writes, acknowledged, reads }: PartitionChaosOutcome): Row[] {
  return [
    ['faults', faults.join(', ')],
    ['writes', `${writes}, of which a disk has acknowledged ${acknowledged}`],
    ['reads', `${reads} checks that no empty copy serves`],
  ];
}

function regionRows(outcome: ChaosOutcome): Row[] {
  const faults = Object.entries(outcome.faults).map(([kind, times]) => `${times} × ${kind}`);
  return [
    ['faults', faults.join(', ') || 'none'],
    [
      'writes',
      `${outcome.writes}, each stored in ${outcome.durable} other region${outcome.durable > 1 ? 's' : ''} before it was acknowledged`,
    ],
    ['reads', `${outcome.comparisons} checks that keys written together are read together`],
    ['converged', `${outcome.convergedMs} ms after the last fault`],
    ['idle', `at most ${outcome.idleBytesPerSecond} B/s on a link`],
  ];
}

type Outcome = ChaosOutcome | PartitionChaosOutcome | PrimaryChaosOutcome;

function rowsOf(outcome: Outcome): Row[] {
  if ('events' in outcome) return [['events', outcome.events.join(', ')]];
  return 'acknowledged' in outcome ? partitionRows(outcome) : regionRows(outcome);
}

function table(outcome: Outcome): string {
  const rows: Row[] = [
    ['seed', String(outcome.seed)],
    ...rowsOf(outcome),
    [
      'violations',
      outcome.violations.length === 0
        ? styleText('green', 'none')
        : styleText('red', String(outcome.violations.length)),
    ],
  ];
  return rows.map(([name, value]) => `  ${name.padEnd(11)} ${value}`).join('\n');
}

function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'merganser-chaos-'));
  process.once('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }));
  return folder;
}

async function main({ json, logs, queues, ...run }: Options): Promise<void> {
  const start = performance.now();
  const files = logs === undefined ? undefined : new Logs(logs);
  const settings = {
    ...run,
    say: (what: string) =>
      process.stderr.write(`${((performance.now() - start) / 1000).toFixed(2).padStart(7)} s  ${what}\n`),
    ...(files !== undefined && { onOutput: (region: string, text: string) => files.write(region, text) }),
  };
  const withDisks = queues ? primaryChaos : partitionChaos;
  const outcome = await (queues || run.nodes > 1
    ? withDisks({ ...settings, data: run.data ?? temporaryFolder() })
    : chaos(settings));
  process.stdout.write(json ? `${JSON.stringify(outcome, null, 2)}\n` : `${table(outcome)}\n`);
  for (const violation of outcome.violations) process.stderr.write(`${styleText('red', 'VIOLATION')} ${violation}\n`);
  if (outcome.violations.length > 0) process.exitCode = 1;
}

let options: Options;
try {
  options = readOptions();
} catch (error) {
  console.error(`${error instanceof Error ? error.message : String(error)}\n${USAGE}`);
  process.exit(2);
}
// The regions end with this process.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(1));
try {
  await main(options);
} catch (error) {
  console.error(error);
  console.error(`the run with seed ${options.seed} failed`);
  process.exitCode = 1;
}
