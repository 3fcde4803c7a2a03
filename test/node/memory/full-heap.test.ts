/** Fills regions with little memory in separate processes until they refuse writes. */
import { on, once } from 'node:events';
import { expect, it, onTestFailed, vi } from 'vitest';
import { WebSocket } from 'ws';
import { CLIENT_PROTOCOL, encodeHello } from '../../../src/protocol/request.js';
import type { Database, MerganserError } from '../../../src/client/index.js';
import type { NodeStatus } from '../../../src/node/index.js';
import { Cluster } from '../../processes/cluster.js';
import { freePort } from '../../processes/free-port.js';
import { RegionProcess } from '../../processes/region-process.js';
import { aClient, aNode, atTheEnd, urlOf } from '../nodes.js';
import { RawClient } from '../frontends/redis/raw-client.js';
import { extent } from '../../../property-tests/runs.js';

const PATIENT = { timeout: 60_000, interval: 200 };
const TEXT = 'x'.repeat(100_000);
const AT_ONCE = 10;

const REGIONS = ['us', 'eu', 'ap'] as const;
type Region = (typeof REGIONS)[number];
/** Heap limits in megabytes. */
const HEAPS: Readonly<Record<Region, number>> = { us: 64, eu: 44, ap: 52 };
/** The defaults of Node.js 20, 24 and 26, in megabytes. */
const SEMI_SPACES: Readonly<Record<Region, number>> = { us: 16, eu: 64, ap: 32 };

/** The kind of memory that is filled, and the data for it: the items of tops are in the JavaScript heap, values of registers are not. */
const LIMITS = [
  {
    limit: 'JavaScript heap',
    flags: [],
    nodeFlags: (region: Region) => [
      `--max-old-space-size=${HEAPS[region]}`,
      `--max-semi-space-size=${SEMI_SPACES[region]}`,
    ],
    write: (db: Database, key: string): Promise<unknown> =>
      Promise.all(Array.from({ length: 100 }, (_, i) => db.top(key, { items: 100 }).add(`${i}${TEXT.slice(0, 900)}`))),
    erase: (db: Database, key: string): Promise<unknown> => db.delete(key),
  },
  {
    limit: '--max-memory',
    flags: ['--max-memory', extent('192mb', '256mb')],
    nodeFlags: () => [],
    write: (db: Database, key: string): Promise<unknown> => db.register(key).set(key + TEXT),
    erase: (db: Database, key: string): Promise<unknown> => db.register(key).delete(),
  },
];
type Limit = (typeof LIMITS)[number];

/** Writes until a write is refused. Returns the keys that were written, those that may exist, and the error. */
async function fill(
  db: Database,
  name: string,
  write: Limit['write'],
): Promise<{ readonly keys: string[]; readonly tried: string[]; readonly refusal: MerganserError }> {
  const keys: string[] = [];
  const tried: string[] = [];
  for (;;) {
    const batch = Array.from({ length: AT_ONCE }, (_, i) => `${name}/${keys.length + i}`);
    tried.push(...batch);
    const results = await Promise.allSettled(batch.map((key) => write(db, key)));
    keys.push(...batch.filter((_, i) => results[i]?.status === 'fulfilled'));
    for (const result of results)
      if (result.status === 'rejected') return { keys, tried, refusal: result.reason as MerganserError };
  }
}

it.each(LIMITS)(
  'regions that fill their $limit at the same time refuse writes, keep running, and accept writes again after data was deleted',
  async ({ limit, flags, nodeFlags, write, erase }) => {
    const died = vi.fn();
    const cluster = await Cluster.start({
      name: `full-${process.pid}-${flags.length}`,
      regions: REGIONS,
      oneWayMs: () => 1,
      flags,
      nodeFlags,
      died,
    });
    atTheEnd(() => cluster.stop());
    const clients = await Promise.all(REGIONS.map((region) => aClient(cluster.region(region).clientUrl)));
    const statusOf = async (region: Region): Promise<NodeStatus> =>
      (await (await fetch(`${cluster.region(region).url}/status`)).json()) as NodeStatus;

    const filled = await Promise.all(clients.map((db, i) => fill(db, REGIONS[i] as string, write)));
    for (const { keys, refusal } of filled) {
      expect(refusal).toMatchObject({
        code: 'OUT_OF_MEMORY',
        message: expect.stringMatching(/delete data/i) as string,
      });
      expect(keys.length).toBeGreaterThan(0);
    }
    const problems = (await Promise.all(REGIONS.map(statusOf))).flatMap((status) => status.problems);
    expect(problems).toContainEqual(
      expect.stringMatching(new RegExp(`^OUT_OF_MEMORY: this node uses \\d+ % of its ${limit}`)),
    );
    expect(died).not.toHaveBeenCalled();

    // Each region deletes its own writes.
    await Promise.all(clients.map((db, i) => Promise.all((filled[i]?.tried ?? []).map((key) => erase(db, key)))));
    await vi.waitFor(async () => {
      for (const [i, db] of clients.entries()) await db.register(`again/${i}`).set('accepted');
      for (const region of REGIONS) expect((await statusOf(region)).keys).toBe(REGIONS.length);
    }, PATIENT);
    expect(died).not.toHaveBeenCalled();
  },
);

it('regions that fill their heaps during a partition keep running when it heals', async () => {
  const died = vi.fn();
  const regions = ['us', 'eu'] as const;
  const nodeFlags = (): string[] => ['--max-old-space-size=96'];
  const cluster = await Cluster.start({ name: `apart-${process.pid}`, regions, oneWayMs: () => 1, nodeFlags, died });
  atTheEnd(() => cluster.stop());
  cluster.mesh.link('us-eu').cut();
  // Two kilobytes on the link take sixty in the heap.
  const meta = { objects: Array.from({ length: 900 }, () => ({})) };
  const join = (db: Database, member: string): Promise<unknown> => db.presence('room').join(member, meta);
  const options = { heartbeat: Number.POSITIVE_INFINITY };
  await Promise.all(
    regions.map(async (region) => fill(await aClient(cluster.region(region).clientUrl, options), region, join)),
  );
  cluster.mesh.link('us-eu').heal();
  for (const region of regions)
    await vi.waitFor(async () => {
      if (died.mock.calls.length > 0) return;
      const { peers } = (await (await fetch(`${cluster.region(region).url}/status`)).json()) as NodeStatus;
      expect(peers).toMatchObject([{ postponed: true }]);
    }, PATIENT);
  expect(died).not.toHaveBeenCalled();
});

it('a region with free memory refuses writes before a smaller one is full', async () => {
  const died = vi.fn();
  const limits = { us: '2gb', eu: '192mb' };
  const cluster = await Cluster.start({
    name: `smallest-${process.pid}`,
    regions: ['us', 'eu'] as const,
    oneWayMs: () => 1,
    regionFlags: (region) => ['--max-memory', limits[region]],
    died,
  });
  atTheEnd(() => cluster.stop());
  const us = await aClient(cluster.region('us').clientUrl);
  const { keys, refusal } = await fill(us, 'us', (db, key) => db.register(key).set(key + TEXT));
  expect(refusal).toMatchObject({
    code: 'OUT_OF_MEMORY',
    message: expect.stringMatching(/^eu-1 in eu uses \d+ % of its memory/) as string,
  });
  const eu = await aClient(cluster.region('eu').clientUrl);
  const last = keys.at(-1) as string;
  await vi.waitFor(async () => expect(await eu.register(last).get()).toBe(last + TEXT), PATIENT);
  expect(died).not.toHaveBeenCalled();
});

it('a node that joins receives data that takes more than a quarter of its memory', async () => {
  const cluster = `rejoin-${process.pid}`;
  const us = await aNode({ region: 'us', cluster, compress: false });
  for (let i = 0; i < 110; i++) us.store.register(`key/${i}`).set(new Uint8Array(500_000));
  const flags = ['--max-memory', '200mb', '--no-compress'];
  const port = await freePort(new Set());
  const eu = new RegionProcess({ region: 'eu', port, join: [urlOf(us)], cluster, flags }, () => undefined);
  atTheEnd(() => eu.kill());
  await eu.start();
  expect(await (await aClient(eu.clientUrl)).keys()).toHaveLength(110);
});

/** Starts a node in its own process, and returns its URL. A test that fails shows its log, and how it has ended. */
async function aNodeWithHeap(megabytes: number): Promise<string> {
  let log = '';
  onTestFailed(() => console.error(log));
  const cluster = await Cluster.start({
    name: `heap-${megabytes}-${process.pid}`,
    regions: ['us'],
    oneWayMs: () => 1,
    nodeFlags: () => [`--max-old-space-size=${megabytes}`],
    onOutput: (_, text) => (log += text),
    died: ({ message }) => (log += message),
  });
  atTheEnd(() => cluster.stop());
  return cluster.region('us').url;
}

it('Redis clients that read a large list at the same time do not fill the heap', async () => {
  const url = await aNodeWithHeap(64);
  const clients = await Promise.all(Array.from({ length: 8 }, () => RawClient.open(url)));
  const [first] = clients as [RawClient];
  const growTo = async (length: number): Promise<void> => {
    for (let n = Number(await first.call('LLEN', 'list')) + 1; n <= length; n++)
      expect(await first.call('RPUSH', 'list', TEXT.repeat(5))).toBe(n);
  };
  await growTo(40);
  expect(await Promise.all(clients.map((client) => client.call('LPOS', 'list', 'a')))).toEqual(clients.map(() => null));
  await growTo(65);
  expect(String(await first.call('LRANGE', 'list', '0', '-1'))).toContain('read the key in parts');
});

it('HTTP clients that write long JSON at the same time do not fill the heap', async () => {
  const url = `${await aNodeWithHeap(40)}/v1/registers/numbers`;
  // The spaces take memory, and little time.
  const body = Buffer.from(JSON.stringify(Array.from({ length: 40_000 }, (_, i) => i)).padEnd(900_000));
  const write = async (): Promise<string> => {
    const response = await fetch(url, { method: 'PUT', body });
    return response.ok ? 'done' : ((await response.json()) as { code: string }).code;
  };
  const outcomes = await Promise.all(Array.from({ length: 60 }, write));
  expect(new Set([...outcomes, 'OVER_BUDGET'])).toEqual(new Set(['done', 'OVER_BUDGET']));
});

it('clients whose answers together exceed the memory for connections all receive them, while another one writes', async () => {
  const url = await aNodeWithHeap(40);
  const [writer, ...readers] = (await Promise.all(Array.from({ length: 31 }, () => aClient(url)))) as [Database];
  for (let i = 0; i < 10; i++) await writer.collection('docs').set(`${i}`, { text: TEXT });
  const finds = readers.map(async (db: Database) => (await db.collection('docs').find()).length);
  const queries = readers.map(async () => ((await (await fetch(`${url}/v1/collections/docs`)).json()) as []).length);
  const reading = Promise.all([...finds, ...queries]);
  for (let i = 0; i < 20; i++) await writer.register('small').set(i);
  expect(new Set(await reading)).toEqual(new Set([10]));
});

it.each([
  ['OVER_BUDGET', false],
  ['TOO_MANY_SESSIONS', true],
])('a small node refuses idle clients with %s before they fill its heap', async (code, exactlyOnce) => {
  const url = await aNodeWithHeap(88);
  const writer = await aClient(url);
  const refusalOf = async (session: string): Promise<string | undefined> => {
    const socket = new WebSocket(`${url}/client`);
    atTheEnd(() => socket.terminate());
    const messages = on(socket, 'message');
    await once(socket, 'open');
    socket.send(encodeHello({ version: CLIENT_PROTOCOL, session, acked: 0, isResumed: false, exactlyOnce }));
    const nextRefusal = async (): Promise<string | undefined> =>
      /OVER_BUDGET|TOO_MANY_SESSIONS/.exec(String((await messages.next()).value))?.[0];
    // The greeting, and then the answer to the hello.
    return (await nextRefusal()) ?? nextRefusal();
  };
  let refusal: string | undefined;
  for (let i = 0; refusal === undefined; i++) refusal = await refusalOf(`session-of-client-number-${i}`);
  expect(refusal).toBe(code);
  await writer.register('small').set('accepted');
});
