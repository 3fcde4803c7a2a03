/**
 * `npm run bench [-- NAME…] [options]` runs each benchmark in a process of its own, so that none inherits the heap of another. A missed target is
 * reported but is no failure, because the machine may be busy. `--help` lists all benchmarks.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpus } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { type Benchmark, type Figure, line } from './figure.js';
import { Unusable } from './options.js';

interface Entry {
  /** Description in one line. */
  readonly summary: string;
  /** Loads the benchmark only when it runs, so that its imports do not affect others. */
  readonly load: () => Promise<Benchmark>;
  /** Set if the benchmark runs only when it is named. */
  readonly isLong?: true;
}

const BENCHMARKS: Readonly<Record<string, Entry>> = {
  day: {
    summary: 'calls of 5,000 accounts that have a day of logs and windows, compared with Redis',
    load: async () => (await import('./day.js')).day,
  },
  embedded: {
    summary: 'counters in your own process, linked to a second node',
    load: async () => (await import('./embedded.js')).embedded,
  },
  collections: {
    summary: 'documents, queries and indexes in your own process, compared with SQLite',
    load: async () => (await import('./collections.js')).collections,
  },
  memory: {
    summary: 'bytes per key, and the cost of growing',
    load: async () => (await import('./memory.js')).memory,
  },
  link: {
    summary: 'bytes that changes take between regions',
    load: async () => (await import('./link.js')).link,
  },
  live: {
    summary: '500 and 2,000 wallboards over WebSocket, compared with NATS; the cost of one changed field',
    load: async () => (await import('./live.js')).live,
  },
  waits: {
    summary: 'waits of requests, and the lag until another region shows a write, compared with Redis',
    load: async () => (await import('./waits.js')).waits,
  },
  server: {
    summary: 'increments through one client connection, compared with Redis',
    load: async () => (await import('./server.js')).server,
  },
  commands: {
    summary: 'fifteen Redis commands per CPU second, compared with Redis',
    load: async () => (await import('./commands.js')).commands,
  },
  shapes: {
    summary: 'memory of strings, hashes, sets, lists and streams, compared with Redis',
    load: async () => (await import('./shapes.js')).shapes,
  },
  programs: {
    summary: 'BullMQ jobs, sessions and a rate limiter, compared with Redis',
    load: async () => (await import('./programs.js')).programs,
  },
  regions: {
    summary: 'clients in three regions, compared with Redis and its replicas; draws the chart of the README',
    load: async () => (await import('./regions.js')).regions,
  },
  http: {
    summary: 'GET requests, compared with a bare server of node:http',
    load: async () => (await import('./http.js')).http,
  },
  conditions: {
    summary: 'compare-and-sets in three regions, compared with etcd (needs etcd)',
    load: async () => (await import('./conditions.js')).conditions,
    isLong: true,
  },
  failover: {
    summary: 'writes on the global port, with and without the wait for a majority',
    load: async () => (await import('./failover.js')).failover,
  },
  uploads: {
    summary: 'whether a bucket 100 ms away keeps up with small objects, in both orders (needs minio)',
    load: async () => (await import('./uploads.js')).uploads,
  },
  idle: {
    summary: 'an idle node: start, CPU, memory, disk',
    load: async () => (await import('./idle.js')).idle,
  },
  durability: {
    summary: 'data on disk: writes and restarts, compared with Redis',
    load: async () => (await import('./durability.js')).durability,
  },
  spill: {
    summary: 'values beyond the memory limit: a file, compared with lmdb',
    load: async () => (await import('./spill.js')).spill,
  },
  bootstrap: {
    summary: 'a node joins a region with a million keys, compared with Redis',
    load: async () => (await import('./bootstrap.js')).bootstrap,
  },
  operations: {
    summary: 'every operation through each interface, on small and on large data (only if named)',
    load: async () => (await import('./operations.js')).operations,
    isLong: true,
  },
  partitions: {
    summary: '64 partitions beside one, balance, a joining node, forwarding (only if named)',
    load: async () => (await import('./partitions.js')).partitions,
    isLong: true,
  },
  cliffs: {
    summary: 'the guides, subscriptions, an import and a backup, with and without partitions (only if named)',
    load: async () => (await import('./cliffs.js')).cliffs,
    isLong: true,
  },
  sizing: {
    summary: 'merganser plan beside a simulation, up to 20 regions × 100 nodes (only if named)',
    load: async () => (await import('./sizing.js')).sizing,
    isLong: true,
  },
};
const OPTIONS = {
  json: { type: 'boolean', default: false },
  keys: { type: 'string' },
  partitions: { type: 'string' },
  scale: { type: 'string' },
  row: { type: 'string' },
  help: { type: 'boolean', short: 'h', default: false },
  /** Set in the process of a single benchmark, which prints its results as JSON. */
  alone: { type: 'boolean', default: false },
} as const;
const HELP = `npm run bench [-- NAME…] [options]

Prints results with those of competitors and targets. Without names it runs all that are not marked "only if named".

${Object.entries(BENCHMARKS)
  .map(([name, { summary }]) => `  ${name.padEnd(13)} ${summary}`)
  .join('\n')}

options
  --json        print the results as JSON (with npm run --silent)
  --keys=N      durability, partitions: number of keys; day: of accounts
  --row=NAME    partitions: only operations, memory, idle, balance, join or forwarding
                operations: only the rows with this text in their names
                sizing: only small, links, moves, copies or regions
                live, day, commands, shapes, programs, waits, cliffs: only the row of this name
  --scale=X     operations, day, commands, shapes, programs, waits, regions, cliffs: multiplies counts and durations; 0.1 for a trial
  --partitions=N  cliffs: in place of 16
  -h, --help    print this help`;
const LOOK_MS = 500;
/** If less of the machine is idle, other processes distort the times. */
const QUIET = 0.9;

/** Throws Unusable for an unknown option or name. */
function read(words: readonly string[]): { names: string[]; values: ReturnType<typeof parse>['values'] } {
  try {
    const { values, positionals: names } = parse(words);
    const unknown = names.find((name) => !Object.hasOwn(BENCHMARKS, name));
    if (unknown !== undefined)
      throw new Unusable(`unknown benchmark ${unknown}; the benchmarks are ${Object.keys(BENCHMARKS).join(', ')}`);
    if (values.keys !== undefined && !(Number.isSafeInteger(Number(values.keys)) && Number(values.keys) > 0))
      throw new Unusable(`--keys must be a number of keys; got ${values.keys}`);
    if (values.scale !== undefined && !(Number.isFinite(Number(values.scale)) && Number(values.scale) > 0))
      throw new Unusable(`--scale must be a positive number; got ${values.scale}`);
    return { names, values };
  } catch (error) {
    if (error instanceof TypeError) throw new Unusable(error.message);
    throw error;
  }
}

function parse(words: readonly string[]) {
  return parseArgs({ args: [...words], options: OPTIONS, allowPositionals: true });
}

async function apart(program: string, name: string, passedOn: readonly string[]): Promise<Figure[]> {
  const words = ['--expose-gc', program, '--alone', name, ...passedOn];
  const child = spawn(process.execPath, words, { stdio: ['ignore', 'pipe', 'inherit'] });
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  const [status] = (await once(child, 'close')) as [number | null];
  // The benchmark has refused an option, and has said why.
  if (status === 2) process.exit(status);
  if (status !== 0) throw new Error(`the benchmark ${name} ended with status ${status ?? 'none'}`);
  return JSON.parse(output) as Figure[];
}

/** Returns the idle share of the machine's CPU time at this moment. */
async function idleShare(): Promise<number> {
  const times = (): { idle: number; all: number } => {
    const sum = { idle: 0, all: 0 };
    for (const { times: one } of cpus()) {
      sum.idle += one.idle;
      sum.all += one.idle + one.user + one.nice + one.sys + one.irq;
    }
    return sum;
  };
  const before = times();
  await pause(LOOK_MS);
  const after = times();
  return (after.idle - before.idle) / (after.all - before.all);
}

async function measure(names: readonly string[], json: boolean, passedOn: readonly string[]): Promise<void> {
  const all: Record<string, Figure[]> = {};
  const idle: Record<string, number> = {};
  const { bundleOf } = await import('./bundle.js');
  const program = await bundleOf(import.meta.filename);
  for (const name of names) {
    idle[name] = await idleShare();
    const figures = await apart(program, name, passedOn);
    all[name] = figures;
    const busy =
      idle[name] < QUIET ? `   the machine was busy (${Math.round(100 * idle[name])}% idle): times are unreliable` : '';
    if (!json) console.log(`\n${name}${busy}\n${figures.map((figure) => `  ${line(figure)}`).join('\n')}`);
  }
  const machine = { cpus: cpus().length, model: cpus()[0]?.model ?? 'unknown', node: process.version };
  if (json) console.log(JSON.stringify({ machine, idle, benchmarks: all }, undefined, 2));
  else console.log(`\n${machine.cpus} × ${machine.model}, Node ${machine.node}`);
}

async function main(words: readonly string[]): Promise<void> {
  const { names, values } = read(words);
  const [first] = names;
  if (values.help) console.log(HELP);
  else if (values.alone && first !== undefined) {
    const benchmark = await (BENCHMARKS[first] as Entry).load();
    console.log(JSON.stringify(await benchmark.run()));
    process.exit(0);
  } else {
    const passedOn = [
      ...(values.row === undefined ? [] : [`--row=${values.row}`]),
      ...(values.scale === undefined ? [] : [`--scale=${values.scale}`]),
      ...(values.partitions === undefined ? [] : [`--partitions=${values.partitions}`]),
      ...(values.keys === undefined ? [] : [`--keys=${values.keys}`]),
    ];
    const usual = Object.keys(BENCHMARKS).filter((name) => BENCHMARKS[name]?.isLong !== true);
    await measure(names.length > 0 ? names : usual, values.json, passedOn);
  }
}

try {
  await main(process.argv.slice(2));
} catch (error) {
  if (!(error instanceof Unusable)) throw error;
  console.error(`${error.message}\n\nrun npm run bench -- --help for a list`);
  process.exitCode = 2;
}
