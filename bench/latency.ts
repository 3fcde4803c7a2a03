/**
 * Measures how long after a write another region shows it, without the distance of 40 ms. One client of the first region makes 50,000 increments
 * per second and occasionally writes a probe, which a subscriber in the second region receives. Both clients run in this process, and the result includes
 * both client connections.
 *
 * Also measures how far an embedded node is behind its peer while the application keeps the event loop busy.
 */
import { spawn } from 'node:child_process';
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import { connect } from 'merganser/client';
import { Cluster } from '../src/testing/real/cluster.js';
import { waitUntilLinked } from '../src/testing/real/status.js';
import { type Benchmark, type Figure, quantile } from './figure.js';
import { keyOf } from './keys.js';
import { linkedNodes, waitUntil } from './peer.js';

const ONE_WAY_MS = 40;
const PER_SECOND = 50_000;
const WARM_UP_MS = 1_000;
const MEASURED_MS = 8_000;
const PROBE_EVERY_MS = 15;
/** The time that the busy application takes in each turn of the event loop. */
const BUSY_MS = 20;

/** A program that writes the time to a register each millisecond, at the node with the address in its argument. */
const WRITER = `
  import { connect } from 'merganser/client';
  const db = await connect(process.argv[1]);
  setInterval(() => db.register('time').set(Date.now()), 1);
`;

/** The median age of the newest write that a busy application sees, in milliseconds. */
async function lagWhileBusy(): Promise<number> {
  const { node, peer, close } = await linkedNodes();
  const options = { cwd: new URL('..', import.meta.url), stdio: 'inherit' } as const;
  const writer = spawn(process.execPath, ['--input-type=module', '--eval', WRITER, peer.clientUrl], options);
  const time = node.store.register<number>('time');
  const lags: number[] = [];
  try {
    await waitUntil(() => time.get() !== undefined);
    while (lags.length < MEASURED_MS / BUSY_MS) {
      for (const end = performance.now() + BUSY_MS; performance.now() < end;);
      await nextTurn();
      lags.push(Date.now() - (time.get() as number));
    }
  } finally {
    writer.kill();
  }
  await close();
  return quantile(lags, 0.5);
}

async function run(): Promise<Figure[]> {
  const cluster = await Cluster.start({
    name: 'bench',
    regions: ['us', 'eu'],
    oneWayMs: () => ONE_WAY_MS,
    died: (reason) => {
      console.error(reason.message);
      process.exit(1);
    },
  });
  await waitUntilLinked(cluster);
  const here = await connect(cluster.region('us').clientUrl);
  const there = await connect(cluster.region('eu').clientUrl);

  const calledAt: number[] = [];
  const took: number[] = [];
  let seen = 0;
  const probe = here.register<number>('probe');
  there.register<number>('probe').subscribe((n) => {
    if (n === undefined) return;
    // A skipped value counts as seen when its successor arrives.
    for (; seen <= n; seen++) took.push(performance.now() - (calledAt[seen] as number));
  });

  const counters = Array.from({ length: 1_000 }, (_, i) => here.counter(keyOf(i)));
  const failed = (error: unknown): never => {
    throw error;
  };
  const begin = performance.now();
  let written = 0;
  let nextProbe = begin + WARM_UP_MS;
  while (performance.now() < begin + WARM_UP_MS + MEASURED_MS) {
    const due = Math.floor(((performance.now() - begin) / 1000) * PER_SECOND);
    for (; written < due; written++) counters[written % 1_000]?.increment().catch(failed);
    if (performance.now() >= nextProbe) {
      nextProbe = performance.now() + PROBE_EVERY_MS * (0.5 + Math.random());
      calledAt.push(performance.now());
      probe.set(calledAt.length - 1).catch(failed);
    }
    await pause(1);
  }
  const perSecond = written / ((performance.now() - begin) / 1000);
  await pause(10 * ONE_WAY_MS);
  await here.close();
  await there.close();
  await cluster.stop();
  const beyond = took.map((ms) => ms - ONE_WAY_MS);
  const note = `${took.length} of ${calledAt.length} probes seen, ${Math.round(perSecond)} writes/s`;
  return [
    { name: 'visible in another region, without the distance: p50', value: quantile(beyond, 0.5), unit: 'ms', note },
    {
      name: 'visible in another region, without the distance: p99',
      value: quantile(beyond, 0.99),
      unit: 'ms',
      atMost: 10,
    },
    { name: `lag of a node that is busy for ${BUSY_MS} ms in each turn: p50`, value: await lagWhileBusy(), unit: 'ms' },
  ];
}

export const latency: Benchmark = { run };
