import { once } from 'node:events';
import { readdirSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { type Flags, readSettings } from '../../src/cli/settings/settings.js';
import { JointOrders } from '../../src/cli/threads/joint-orders.js';
import { optionsOfFirst, optionsOfThread, planThreads, usableCores } from '../../src/cli/threads/plan.js';
import type { MerganserNode } from '../../src/node/index.js';
import type { NodeStatus } from '../../src/node/cluster/status.js';
import { ALONE, Copies } from '../../src/objects/blobs/copies.js';
import type { Blob } from '../../src/objects/slices/slice.js';
import { aFolder } from '../node/nodes.js';
import { aHolder, PARTITIONS, partitionsOf, settled } from '../node/partitions/region.js';
import { aServerWith, type Server } from './run.js';

const KEYS = Array.from({ length: 40 }, (_, i) => `key${i}`);

async function aServer(flags: readonly string[], env: Record<string, string> = {}): Promise<Server> {
  const common = `--node big --partitions ${PARTITIONS} --copies 1 --weight 4`.split(' ');
  const server = await aServerWith(env, ...common, ...flags);
  const answers: string[] = [];
  await vi.waitFor(async () => {
    answers.push(await (await fetch(`${server.url}/readyz`)).text());
    expect(answers.at(-1)).toBe('ok\n');
  });
  expect(answers).not.toContain('refused: undefined\n');
  return server;
}

/** A node with keys, most of which have moved to a server with two threads. */
async function aPair(flags: readonly string[] = [], env = {}): Promise<[MerganserNode, Server]> {
  const small = await aHolder('small');
  for (const key of KEYS) small.storeOf(key).counter(key).increment(1);
  const server = await aServer(['--threads', '2', '--join', small.url as string, ...flags], env);
  await vi.waitFor(() => expect(partitionsOf(small).held.size).toBeLessThan(3));
  await expect.poll(() => partitionsOf(small).map.nodes.size).toBe(3);
  return [small, server];
}

function expectAllKeysAt(node: MerganserNode): void {
  expect(KEYS.map((key) => node.storeOf(key).counter(key).value())).toEqual(KEYS.map(() => 1));
}

async function statusAt(url: string): Promise<NodeStatus> {
  return (await (await fetch(`${url}/status`)).json()) as NodeStatus;
}

async function order({ url }: Server, name: string): Promise<string> {
  return (await fetch(`${url}/v1/admin/${name}`, { method: 'POST' })).text();
}

async function exitStatus({ child, log }: Server, signal?: NodeJS.Signals): Promise<unknown> {
  if (signal !== undefined) child.kill(signal);
  return child.exitCode ?? (await once(child, 'close'))[0] ?? `ended by ${child.signalCode}:\n${log()}`;
}

describe('a server with threads', () => {
  it('divides its memory, and hands the keys and objects of all threads to another process when it stops', async () => {
    const [small, server] = await aPair(['--max-memory', '600mb']);
    expect((await statusAt(server.url)).memory.limitBytes).toBe(300e6);
    expect(partitionsOf(small).map.nodes.get('big.thread1')).toMatchObject({ machine: 'big', weight: 2 });
    const blob = await fetch(`${server.url}/v1/blobs`, { method: 'POST', body: 'x'.repeat(100_000) });
    expect(await exitStatus(server, 'SIGTERM')).toBe(0);
    expect(await (await fetch(`${small.url}${blob.headers.get('location')}`)).text()).toHaveLength(100_000);
    expectAllKeysAt(small);
    expect(server.log()).toMatch(/ready +thread=1/);
  });

  it('is drained and leaves as one unit', async () => {
    const [small, server] = await aPair();
    const states = (): string[] => small.members().flatMap(({ node, state }) => (node === 'small' ? [] : [state]));
    expect(await order(server, 'drain')).toContain('drained');
    expectAllKeysAt(small);
    await expect.poll(states).toEqual(['stopping', 'stopping']);
    expect(await order(server, 'leave')).toContain('"left"');
    expect(await exitStatus(server)).toBe(0);
    await vi.waitFor(() => expect(states()).toEqual(['closed', 'closed']));
  });

  it('does not count its own threads as other nodes, and keeps all keys when it restarts with fewer', async () => {
    const data = await aFolder();
    const [small, before] = await aPair(['--data', data]);
    await small.leave();
    expect(await order(before, 'drain')).toContain('it is connected to none');
    expect(await order(before, 'leave')).toMatch(/BAD_ARGUMENT.*no other server|no other server.*BAD_ARGUMENT/s);
    expect(await exitStatus(before, 'SIGTERM')).toBe(0);
    const after = await aServer(['--data', data]);
    await vi.waitFor(() => expect(readdirSync(join(data, 'threads'))).toEqual([]));
    const far = await aHolder('far', undefined, { region: 'far', join: [after.url] });
    await settled([far]);
    expectAllKeysAt(far);
  });

  it('does not create empty partitions while it reaches only its own threads', async () => {
    const flags = '--node big --partitions 2 --threads 2 --join 127.0.0.1:1 --join-timeout 100';
    const { url } = await aServerWith({}, ...flags.split(' '));
    const joined = { ready: true, members: [{ state: 'alive' }, { state: 'alive' }], partitions: { nodes: [{}, {}] } };
    await vi.waitFor(async () => expect(await statusAt(url)).toMatchObject(joined));
    expect(await (await fetch(`${url}/v1/counters/calls`)).text()).toContain('has not reached its cluster');
  });

  it('ends with an error if a thread crashes', async () => {
    const crash = join(await aFolder(), 'crash.cjs');
    // The reload that SIGHUP causes is the trigger.
    const source = `const { parentPort, workerData } = require('node:worker_threads');
      if (workerData?.index === 1) parentPort.on('message', ({ kind }) => { if (kind === 'reload') throw Error('boom'); });`;
    writeFileSync(crash, source);
    const server = await aServer(['--threads', '2', '--stop-timeout', '0'], { NODE_OPTIONS: `--require ${crash}` });
    // `/readyz` of thread 0 has waited for thread 1.
    expect((await statusAt(server.url)).partitions?.nodes).toHaveLength(2);
    expect(await exitStatus(server, 'SIGHUP')).toBe(1);
    expect(server.log()).toMatch(/a thread has crashed.*thread=1.*boom/);
  });

  it('lets no thread proceed with an order after another has failed', () => {
    const send = vi.fn<(thread: number, message: object) => void>();
    const orders = new JointOrders(() => [0, 1], send);
    const failure = { code: 'TIMEOUT', message: 'no room' } as const;
    orders.request('leave');
    orders.noteWaiting(0, 0);
    orders.noteDone(1, failure);
    expect(send.mock.calls.slice(2)).toEqual([[0, { kind: 'proceed', slices: 0, failure }]]);
  });

  it('keeps the copies of an object on different machines', async () => {
    const sent: string[] = [];
    const others = () => ['a1', 'a2', 'b0', 'b1', 'c0'].map((name) => ({ name, isNear: true, isSibling: name < 'b' }));
    const send = (node: string) => Promise.resolve(sent.push(node.charAt(0)) > 0);
    const cluster = {
      ...ALONE,
      self: 'a0',
      others,
      send,
      hasAddress: () => true,
      machineOf: (node: string) => node[0],
    };
    const copies = new Copies(cluster, 4, () => Promise.resolve());
    const blob = { id: 'blob', node: 'a1' } as Blob;
    await copies.send(blob, 'slice', Buffer.of(1));
    expect(sent.sort()).toEqual(['b', 'c']);
    expect(copies.isOwner(blob)).toBe(false);
    expect(copies.receiversOf(blob, false).sort()).toEqual(['b0', 'b1', 'c0']);
  });
});

describe('the settings of threads', () => {
  it.each<[Flags, string]>([
    [{ partitions: '1', threads: 'auto' }, 'add --partitions 16'],
    [{ partitions: '2' }, 'cannot divide 2 partitions'],
    [{ maxMemory: '256mb' }, 'need 512mb'],
    [{ redisPort: '7403' }, 'ports 7400 to 7403'],
    [{ advertise: ['none'] }, '--advertise none'],
  ])('refuse %j', (flags, message) => {
    expect(() => planThreads(readSettings({ partitions: '64', threads: '4', ...flags }, {}))).toThrow(message);
  });

  it('give each thread its own ports and folder', () => {
    const { node } = readSettings({ redisPort: '6379', s3Port: '9000', advertise: ['wss://db'], data: '/d' }, {});
    expect(optionsOfThread(optionsOfFirst(node, 4), 'db', 'http://127.0.0.1:7400', 2)).toMatchObject({
      node: 'db.thread2',
      listen: { port: 7402 },
      redisPort: 6381,
      s3Port: 9002,
      advertise: ['wss://db:445/peer'],
      join: ['wss://db/peer'],
      data: '/d/threads/2',
    });
  });

  it('respect the CPU quota of a container', async () => {
    const cgroup = await aFolder();
    writeFileSync(join(cgroup, 'cpu.max'), '50000 100000\n');
    expect(usableCores(cgroup)).toBe(1);
    writeFileSync(join(cgroup, 'cpu.max'), 'max 100000\n');
    expect(usableCores(cgroup)).toBe(availableParallelism());
  });
});
