/**
 * Measures how long a new node takes until it serves with all data of a region 50 ms away (one way) that holds a million counters. For
 * comparison, a Redis replica does a full synchronisation over an equal link.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { createNode } from 'merganser';
import { DelayedLink } from '../src/node/runtime/delayed-link.js';
import { freePort } from '../test/processes/free-port.js';
import type { Benchmark, Figure } from './figure.js';
import { keyOf } from './keys.js';
import { startRegion } from './peer.js';
import { fullResync } from './redis.js';

const KEYS = 1_000_000;
const ONE_WAY_MS = 50;

interface Joined {
  readonly seconds: number;
  readonly bytes: number;
  /** Longest pause of the event loop of the node that sends the data. */
  readonly stallMs: number;
}

async function joinMerganser(): Promise<Joined> {
  const port = await freePort(new Set());
  const node = await createNode({ region: 'us', cluster: 'bench', listen: `127.0.0.1:${port}`, stopMs: 0 });
  for (let i = 0; i < KEYS; i++) node.store.increment(keyOf(i));
  const link = new DelayedLink({ oneWayMs: ONE_WAY_MS });
  const door = await link.portTo(port);
  // The first `fetch` of a process loads its HTTP client, which blocks the event loop longer than the node does.
  await keysOf(`http://127.0.0.1:${port}`);
  const stalls = watchLoop();
  const begin = performance.now();
  const joined = await startRegion('eu', [`ws://127.0.0.1:${door}/peer`]);
  // The node can also become ready because its wait has ended.
  while ((await keysOf(joined.url)) < KEYS) await pause(20);
  const seconds = (performance.now() - begin) / 1000;
  const stallMs = stalls();
  const bytes = link.status().carriedBytes / KEYS;
  await joined.stop();
  await node.close();
  await link.close();
  return { seconds, bytes, stallMs };
}

async function keysOf(url: string): Promise<number> {
  const response = await fetch(`${url}/status`);
  return ((await response.json()) as { readonly keys: number }).keys;
}

/** Measures the longest interval of a timer of 1 ms, until the returned function is called. */
function watchLoop(): () => number {
  let [worst, last] = [0, performance.now()];
  const timer = setInterval(() => {
    const now = performance.now();
    worst = Math.max(worst, now - last);
    last = now;
  }, 1);
  return () => {
    clearInterval(timer);
    return worst;
  };
}

async function run(): Promise<Figure[]> {
  const { seconds, bytes, stallMs } = await joinMerganser();
  const rival = await fullResync(KEYS, ONE_WAY_MS);
  const beside = (theirs: number | undefined): Pick<Figure, 'rivals' | 'note'> =>
    theirs === undefined ? { note: 'redis-server is not installed' } : { rivals: { 'Redis, full resync': theirs } };
  return [
    {
      name: 'joining a million keys: time until the node has them',
      value: seconds,
      unit: 's',
      ...beside(rival?.seconds),
    },
    { name: 'joining a million keys: bytes per key', value: bytes, unit: 'B', ...beside(rival?.bytes) },
    {
      name: 'joining a million keys: longest pause of the sender',
      value: stallMs,
      unit: 'ms',
    },
  ];
}

export const bootstrap: Benchmark = { run };
