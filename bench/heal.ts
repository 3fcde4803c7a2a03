/**
 * Measures how two regions recover from a partition during which one of them wrote a million counters (`--keys=N` for another number): the time until the other
 * region has them over a link of 100 ms (one way), and the longest pause of either event loop. Then a node without data joins. For comparison, a Redis replica
 * does a full synchronisation over an equal link.
 *
 * Each side is a separate process and measures its own pauses: the longest interval between timers of 5 ms, without the time that other
 * processes used, and not while the keys are written.
 */
import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { createNode, type MerganserNode } from '../src/node/index.js';
import { DelayedLink } from '../src/node/runtime/delayed-link.js';
import { freePort } from '../src/testing/real/free-port.js';
import type { Benchmark, Figure } from './figure.js';
import { keyOf, keysOption } from './keys.js';
import { fullResync } from './redis.js';
import { Stall } from './stall.js';
import { engineOf } from '../src/store/engine.js';

const ONE_WAY_MS = 100;
const TICK_MS = 5;
const WRITTEN_AT_ONCE = 2_000;
/** Time limit of one step, sufficient for ten million keys on a busy machine. */
const LIMIT_MS = 600_000;

type Order =
  | { readonly do: 'start'; readonly region: string; readonly port: number; readonly join: readonly string[] }
  | { readonly do: 'write'; readonly keys: number }
  | { readonly do: 'await'; readonly dot: number }
  | { readonly do: 'count' };

interface Report {
  /** The last dot of the node itself. */
  readonly dot: number;
  readonly stallMs: number;
}

/** Runs one side, controlled by messages. */
async function runSide(): Promise<void> {
  const stall = new Stall();
  let node: MerganserNode | undefined;
  process.on('message', (order: Order) => void obey(order));
  async function obey(order: Order): Promise<void> {
    if (order.do === 'start') {
      const { region, port, join } = order;
      node = await createNode({
        region,
        join,
        listen: `127.0.0.1:${port}`,
        advertise: [],
        cluster: 'bench',
        eager: true,
        joinMs: LIMIT_MS,
        returnMs: 0,
        stopMs: 0,
      });
      // Loading the modules is not a part of the transfer.
      stall.take();
      if (join.length > 0) await node.ready();
    } else if (order.do === 'write') {
      for (let i = 0; i < order.keys; i++) {
        node?.store.increment(keyOf(i));
        if (i % WRITTEN_AT_ONCE === 0) await pause(1);
      }
      stall.take();
    } else if (order.do === 'await') {
      while (!Object.values(engineOf(node!.store).vv()).includes(order.dot)) await pause(TICK_MS);
    }
    // Counting the keys merges all of them first.
    if (order.do === 'count') process.send?.({ dot: node?.store.size ?? 0, stallMs: 0 });
    if (order.do === 'count') return;
    const report: Report = { dot: node === undefined ? 0 : engineOf(node.store).dot, stallMs: stall.take() };
    process.send?.(report);
  }
}

async function execute(child: ChildProcess, order: Order): Promise<Report> {
  child.send(order);
  const [report] = (await once(child, 'message', { signal: AbortSignal.timeout(LIMIT_MS) })) as [Report];
  return report;
}

function begin(): ChildProcess {
  const child = fork(import.meta.filename, [], { execArgv: ['--import', 'tsx'] });
  process.once('exit', () => child.kill('SIGKILL'));
  return child;
}

interface Outcome {
  readonly seconds: number;
  /** The longest pause of either side. */
  readonly stallMs: number;
  /** Transferred bytes per key. */
  readonly bytes: number;
}

/** Measures the recovery after the partition, and the joining node. */
async function healMerganser(keys: number): Promise<{ healed: Outcome; joined: Outcome }> {
  const link = new DelayedLink({ oneWayMs: ONE_WAY_MS });
  const port = await freePort(new Set());
  const door = `ws://127.0.0.1:${await link.portTo(port)}/peer`;
  const us = begin();
  const eu = begin();
  await execute(us, { do: 'start', region: 'us', port, join: [] });
  await execute(eu, { do: 'start', region: 'eu', port: await freePort(new Set([port])), join: [door] });

  link.cut('reset');
  const { dot } = await execute(us, { do: 'write', keys });
  await pause(1000);
  const all = { do: 'await', dot } as const;
  await execute(us, all);
  const measured = async (there: ChildProcess, order: Order): Promise<Outcome> => {
    const before = link.status().carriedBytes;
    const began = performance.now();
    const { stallMs } = await execute(there, order);
    const seconds = (performance.now() - began) / 1000;
    const bytes = (link.status().carriedBytes - before) / keys;
    // Includes pauses while the remaining cells are merged.
    await pause(3000);
    const after = [(await execute(us, all)).stallMs, (await execute(there, all)).stallMs];
    return { seconds, stallMs: Math.max(stallMs, ...after), bytes };
  };
  link.heal();
  const healed = await measured(eu, all);
  const ap = begin();
  // Answers once its modules are loaded.
  await execute(ap, { do: 'count' });
  const ports = new Set([port]);
  const joined = await measured(ap, { do: 'start', region: 'ap', port: await freePort(ports), join: [door] });
  const { dot: arrived } = await execute(ap, { do: 'count' });
  for (const child of [us, eu, ap]) child.kill('SIGKILL');
  await link.close();
  if (arrived !== keys) throw new Error(`${arrived} of ${keys} keys arrived`);
  return { healed, joined };
}

async function run(): Promise<Figure[]> {
  const keys = keysOption();
  const { healed, joined } = await healMerganser(keys);
  // Redis does the same full synchronisation after such a partition and at the start of a replica.
  const rival = await fullResync(keys, ONE_WAY_MS);
  const beside = (theirs: number | undefined): Pick<Figure, 'rivals' | 'note'> =>
    theirs === undefined ? { note: 'redis-server is not installed' } : { rivals: { 'Redis, full resync': theirs } };
  const figures = (scenario: string, { seconds, stallMs, bytes }: Outcome, atMost: number): Figure[] => [
    {
      name: `${scenario}: time`,
      value: seconds,
      unit: 's',
      ...(keys <= 1_000_000 && { atMost }),
      ...beside(rival?.seconds),
    },
    { name: `${scenario}: bytes per key`, value: bytes, unit: 'B', ...beside(rival?.bytes) },
    { name: `${scenario}: longest pause of either side`, value: stallMs, unit: 'ms', atMost: 50 },
  ];
  return [
    ...figures(`${keys} keys written during a partition`, healed, 5),
    ...figures(`a new node receives ${keys} keys`, joined, 6),
  ];
}

export const heal: Benchmark = { run };

if (process.send !== undefined && process.argv[1] === import.meta.filename) await runSide();
