/** The main job: wallboards follow counters and logs over WebSocket while writes flow. NATS does the same by pub/sub. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { setPriority } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { connect } from 'merganser/client';
import { cpuMs } from './cpu.js';
import { type Benchmark, type Figure, quantile } from './figure.js';
import { NatsClient, startNats } from './nats.js';
import { chosenRows, scaled } from './options.js';
import { memoryMb, startRegion } from './peer.js';
import type { Shown } from './wallboards.js';
import { startMeter } from './byte-meter.js';
import { ofTotals } from './totals.js';
import { ofTables } from './tables.js';

const SAMPLE = 50;
const LOW_PRIORITY = 10;
const [COUNTERS, KEYS] = [16, 20];
const WRITES_PER_SECOND = 500;
const [WARM_UP_S, MEASURED_S] = [4, 15];
const CALL = { id: 'call-123456', from: '+15550100', to: '+15550199', queue: 'billing' };

type CrowdRole = 'crowd' | 'crowd of SDKs';

interface Server {
  readonly name: 'merganser' | 'nats';
  readonly url: string;
  readonly pid: number;
  readonly crowd: CrowdRole;
  /** Makes the `n`th write of a key. */
  write(key: number, n: number): Promise<unknown>;
}

interface Outcome {
  readonly writeMs: number;
  /** From a write until a board shows it, and until it shows that value or a later one. */
  readonly ageMs: number;
  readonly lagMs: number;
  /** Of a core: the server's, and that of all boards. */
  readonly cpuPercent: number;
  readonly boardsCpuPercent: number;
  readonly memoryMb: number;
}

const now = (): number => performance.timeOrigin + performance.now();

async function openBoards({ url, name }: Server, role: 'sample' | CrowdRole, count: number): Promise<ChildProcess> {
  const words = [url, name, role, ...[count, COUNTERS, KEYS].map(String)];
  const boards = fork(new URL('wallboards.ts', import.meta.url), words, { execArgv: ['--import', 'tsx'] });
  await once(boards, 'message');
  return boards;
}

async function measure(server: Server, boardCount: number): Promise<Outcome> {
  const idleMb = memoryMb(server, 'VmRSS');
  // Real boards have machines of their own. So the sample must not queue behind the crowd, nor the server yield to it.
  const crowd = await openBoards(server, server.crowd, scaled(boardCount - SAMPLE));
  setPriority(crowd.pid as number, LOW_PRIORITY);
  const boards = await openBoards(server, 'sample', scaled(SAMPLE));
  const writtenAt = Array.from({ length: KEYS }, (): number[] => [0]);
  const write = async (seconds: number): Promise<number[]> => {
    const [began, waits]: [number, Promise<number>[]] = [now(), []];
    for (let i = 0; i < seconds * WRITES_PER_SECOND; i++) {
      const dueIn = began + (1000 * i) / WRITES_PER_SECOND - now();
      if (dueIn > 0) await pause(dueIn);
      const [key, at] = [i % KEYS, now()];
      waits.push(server.write(key, (writtenAt[key] as number[]).push(at) - 1).then(() => now() - at));
    }
    return Promise.all(waits);
  };
  await write(WARM_UP_S);
  const boardsCpuMs = (): number => cpuMs(crowd.pid as number) + cpuMs(boards.pid as number);
  const [began, cpuBefore, boardsCpuBefore] = [now(), cpuMs(server.pid), boardsCpuMs()];
  const waits = await write(MEASURED_S);
  const cpuPercent = (100 * (cpuMs(server.pid) - cpuBefore)) / (now() - began);
  const boardsCpuPercent = (100 * (boardsCpuMs() - boardsCpuBefore)) / (now() - began);
  await pause(1000);
  boards.send('report');
  const [records] = (await once(boards, 'message')) as [Shown[][]];
  const peakMb = memoryMb(server, 'VmHWM');
  boards.disconnect();
  crowd.disconnect();
  const [ages, lags]: [number[], number[]] = [[], []];
  for (const record of records) {
    const counts = Array<number>(KEYS).fill(0);
    for (const [key, count, at] of record) {
      const times = (writtenAt[key] as number[])
        .slice((counts[key] as number) + 1, count + 1)
        .filter((time) => time >= began);
      counts[key] = count;
      lags.push(...times.map((time) => at - time));
      if (times.length > 0) ages.push(at - (times.at(-1) as number));
    }
  }
  const [writeMs, ageMs, lagMs] = [waits, ages, lags].map((all) => quantile(all, 0.99)) as [number, number, number];
  return { writeMs, ageMs, lagMs, cpuPercent, boardsCpuPercent, memoryMb: peakMb - idleMb };
}

async function ofMerganser(boards: number, crowd: CrowdRole): Promise<Outcome> {
  const region = await startRegion('us');
  const db = await connect(region.clientUrl, { timeout: 60_000 });
  const server: Server = {
    name: 'merganser',
    crowd,
    url: region.clientUrl,
    pid: region.pid as number,
    write: (key, n) => (key < COUNTERS ? db.counter(`k${key}`).increment() : db.log(`k${key}`).append({ n, ...CALL })),
  };
  const outcome = await measure(server, boards);
  await db.close();
  await region.stop();
  return outcome;
}

async function ofNats(boards: number): Promise<Outcome | undefined> {
  const nats = await startNats();
  if (nats === undefined) return undefined;
  const client = await NatsClient.connect(nats.url);
  const write = (key: number, n: number): Promise<void> => {
    const json = JSON.stringify(key < COUNTERS ? { n } : { n, ...CALL });
    return client.send(`PUB ${key} ${json.length}\r\n${json}\r\n`);
  };
  const outcome = await measure({ ...nats, name: 'nats', crowd: 'crowd', write }, boards);
  client.close();
  nats.stop();
  return outcome;
}

/** Changes one field at a time, and waits for the watcher. The CPU time includes the write. */
async function ofOneField(documents: number): Promise<Figure[]> {
  const region = await startRegion('us');
  const meter = await startMeter(region.port);
  const [db, board] = [await connect(region.clientUrl), await connect(meter.url)];
  const agents = db.collection('agents');
  await Promise.all(
    Array.from({ length: documents }, (_, i) =>
      agents.set(`a${i}`, { name: `Agent ${i}`, team: `team-${i % 20}`, calls: 0 }),
    ),
  );
  let seen: () => void;
  const nextChange = (): Promise<void> => new Promise((resolve) => (seen = resolve));
  board.collection('agents').watch({}, () => seen());
  await nextChange();
  let calls = 0;
  const change = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++)
      await Promise.all([nextChange(), agents.update(`a${(++calls * 7) % documents}`, { calls })]);
  };
  const count = scaled(500);
  await change(count);
  const [cpuBefore, bytesBefore] = [cpuMs(region.pid as number), meter.bytes()];
  await change(count);
  const name = `one changed field among ${documents} watched documents`;
  const figures = [
    { name, value: (meter.bytes() - bytesBefore) / count, unit: 'bytes' },
    { name, value: (1000 * (cpuMs(region.pid as number) - cpuBefore)) / count, unit: 'µs of CPU' },
  ];
  await Promise.all([db.close(), board.close()]);
  meter.close();
  await region.stop();
  return figures;
}

async function ofWallboards(boards: number, crowd: CrowdRole = 'crowd'): Promise<Figure[]> {
  const [ours, nats] = [await ofMerganser(boards, crowd), await ofNats(boards)];
  const figure = (name: string, field: keyof Outcome, unit: string, atMost?: number): Figure => ({
    name: `${boards} wallboards${crowd === 'crowd' ? '' : ' with SDKs'}: ${name}`,
    value: ours[field],
    unit,
    ...(atMost !== undefined && { atMost }),
    ...(nats === undefined ? { note: 'nats-server is not installed' } : { rivals: { NATS: nats[field] } }),
  });
  return [
    figure('wait of a writer, p99', 'writeMs', 'ms', nats?.writeMs),
    figure('age of a value when it is shown, p99', 'ageMs', 'ms'),
    figure('from a write until it is shown, p99', 'lagMs', 'ms', nats && 2 * nats.lagMs),
    figure('CPU time of the server', 'cpuPercent', '% of a core', nats && nats.cpuPercent / 2),
    figure('CPU time of the boards', 'boardsCpuPercent', '% of a core'),
    figure('memory of the server above idle', 'memoryMb', 'MB', nats && 2 * nats.memoryMb),
  ];
}

const ROWS: Readonly<Record<string, () => Promise<Figure[]>>> = {
  wallboards: async () => [...(await ofWallboards(500)), ...(await ofWallboards(2000))],
  sdks: () => ofWallboards(500, 'crowd of SDKs'),
  documents: async () => [...(await ofOneField(1000)), ...(await ofOneField(10_000))],
  totals: ofTotals,
  tables: ofTables,
};

async function run(): Promise<Figure[]> {
  const figures: Figure[] = [];
  for (const [, row] of chosenRows(ROWS)) figures.push(...(await row()));
  return figures;
}

export const live: Benchmark = { run };
