/** The rows of `live` for totals: a viewer follows the total of a prefix while its counters change. */
import { setTimeout as pause } from 'node:timers/promises';
import { connect, type Database } from 'merganser/client';
import { startMeter } from './byte-meter.js';
import { cpuMs } from './cpu.js';
import type { Figure } from './figure.js';
import { scaled } from './options.js';
import { startRegion } from './peer.js';

const WRITES_PER_SECOND = 500;
const PATIENT = { timeout: 60_000 };

interface Outcome {
  readonly firstMs: number;
  readonly firstCpuMs: number;
  readonly longestWaitMs: number;
  readonly changeUs: number;
  readonly bytesPerSecond: number;
}

/** The longest wait of another client until `work` has ended. */
export async function longestWait(db: Database, work: Promise<unknown>): Promise<number> {
  let longest = 0;
  const ended = work.then(() => true);
  while (!(await Promise.race([ended, pause(50, false)]))) {
    const began = performance.now();
    await db.counter('other').value();
    longest = Math.max(longest, performance.now() - began);
  }
  return longest;
}

async function measure(keys: number): Promise<Outcome> {
  const region = await startRegion('us');
  const cpu = (): number => cpuMs(region.pid as number);
  const meter = await startMeter(region.port);
  const [db, viewer] = [await connect(region.clientUrl, PATIENT), await connect(meter.url, PATIENT)];
  let writes = 0;
  const write = (): Promise<void> =>
    db.counter(`calls/account-${(++writes * 7919) % keys}`).increment(1 + (writes % 97));
  // Both sizes get the same number of writes, so that their code is compiled alike.
  for (let i = 0; i < scaled(100); i++) await Promise.all(Array.from({ length: 1000 }, write));

  // The node packs and compiles for a while after the writes.
  await pause(scaled(2000));
  let seen: () => void;
  const nextValue = (): Promise<void> => new Promise((resolve) => (seen = resolve));
  const [began, cpuAtStart] = [performance.now(), cpu()];
  const stop = viewer.totals('calls/').subscribe(() => seen());
  const longestWaitMs = await longestWait(db, nextValue());
  const [firstMs, firstCpuMs] = [performance.now() - began, cpu() - cpuAtStart];

  const change = async (count: number): Promise<number> => {
    const before = cpu();
    for (let i = 0; i < count; i++) await Promise.all([nextValue(), write()]);
    return (1000 * (cpu() - before)) / count;
  };
  await change(scaled(500));
  const changeUs = await change(scaled(1000));

  viewer.totals('calls/').subscribe(() => undefined, { throttle: '1s' });
  stop();
  await viewer.token();
  const [since, bytesBefore, pending] = [performance.now(), meter.bytes(), [] as Promise<void>[]];
  for (let i = 0; i < scaled(5 * WRITES_PER_SECOND); i++) {
    const dueIn = since + (1000 * i) / WRITES_PER_SECOND - performance.now();
    if (dueIn > 0) await pause(dueIn);
    pending.push(write());
  }
  await Promise.all(pending);
  const bytesPerSecond = (1000 * (meter.bytes() - bytesBefore)) / (performance.now() - since);
  await Promise.all([db.close(), viewer.close()]);
  meter.close();
  await region.stop();
  return { firstMs, firstCpuMs, longestWaitMs, changeUs, bytesPerSecond };
}

export async function ofTotals(): Promise<Figure[]> {
  const [few, many] = [await measure(scaled(1000)), await measure(scaled(100_000))];
  return [
    { name: 'totals: a change among 1,000 keys', value: few.changeUs, unit: 'µs of CPU' },
    {
      name: 'totals: a change among 100,000 keys',
      value: many.changeUs,
      unit: 'µs of CPU',
      atMost: 1.5 * few.changeUs,
    },
    { name: 'totals: traffic of a throttled viewer', value: many.bytesPerSecond, unit: 'bytes/s', atMost: 1000 },
    { name: 'totals: first value of 100,000 keys', value: many.firstMs, unit: 'ms', atMost: 1000 },
    { name: 'totals: first value of 100,000 keys', value: many.firstCpuMs, unit: 'ms of CPU' },
    { name: 'totals: longest wait of another client meanwhile', value: many.longestWaitMs, unit: 'ms' },
  ];
}
