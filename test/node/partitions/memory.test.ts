/** The copies of a node share its memory. */
import { readdir } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { expect, it, vi } from 'vitest';
import type { ClientSession } from '../../../src/node/service/session.js';
import type { MerganserNode } from '../../../src/node/index.js';
import { ProcessMemory } from '../../../src/node/memory/process-memory.js';
import { engineOf } from '../../../src/store/engine.js';
import { aFolder, atTheEnd } from '../nodes.js';
import { aHolder, PARTITIONS, partitionsOf, settled, storesOf } from './region.js';

const TEXT = 'x'.repeat(50_000);
const LIMIT = 100e6;
const enginesOf = (node: MerganserNode) =>
  partitionsOf(node)
    .copies()
    .map(({ parts }) => parts.engine);

/** Starts a node that measures only its own copies and `otherBytes`, although it shares the process. */
async function aSmallHolder(otherBytes: number, ...args: Parameters<typeof aHolder>): Promise<MerganserNode> {
  const node = await aHolder(...args);
  const spy = vi.spyOn(ProcessMemory.prototype, 'measureProcess');
  partitionsOf(node).host.memory.limit.staysBelow(1, 0);
  const source = spy.mock.contexts[0] as ProcessMemory;
  spy.mockRestore();
  source.inUse = () => enginesOf(node).reduce((sum, one) => sum + one.bytes - one.reusableBytes, otherBytes);
  source.collectGarbage = () => undefined;
  source.measureProcess = () => {
    const usedBytes = source.inUse();
    return { kind: 'maxMemory', usedBytes, limitBytes: LIMIT, roomBytes: LIMIT - usedBytes };
  };
  partitionsOf(node).host.memory.limit.staysBelow(1, 0, true);
  // The stores still allow as many unchecked writes as fit into the real memory.
  for (const engine of enginesOf(node)) for (let i = 0; i < 1000; i++) engine.reservedRegister('columns/test').set(i);
  return node;
}

function write(nodes: readonly MerganserNode[], prefix: string, count: number): void {
  for (let i = 0; i < count; i++)
    storesOf(nodes, prefix + i)[0]!
      .register(prefix + i)
      .set(TEXT);
}

it('a dropped copy is garbage, and a copy has no lock of its own', async () => {
  const data = await aFolder();
  const options = { objects: [`file://${await aFolder()}/box`], cache: ['key1'] };
  const a = await aHolder('a', undefined, { ...options, data });
  write([a], 'key', 20);
  enginesOf(a).forEach((engine) =>
    engine
      .snapshot()
      .register(engine.keys()[0] as string)
      .get(),
  );
  await Promise.all([buffer(a.backup()), a.digest(), fetch(`${a.url}/v1/export`).then((answer) => answer.text())]);
  expect(await readdir(`${data}/partitions/0`)).not.toContain('lock');
  const replicas = enginesOf(a).map(({ replica }) => new WeakRef(replica));
  await settled([a, await aHolder('b', a, { ...options, weight: 1000 })]);
  await vi.waitFor(() => {
    new ProcessMemory({ reusable: () => 0, uncounted: () => 0 }, Infinity).collectGarbage();
    expect(replicas.filter((one) => one.deref() !== undefined).length).toBe(0);
  });
});

it('a full node accepts writes again after another has joined', async () => {
  const a = await aSmallHolder(50e6, 'a');
  expect(() => write([a], 'key', 1000)).toThrow(expect.objectContaining({ code: 'OUT_OF_MEMORY' }));
  const nodes = [a, await aHolder('b', a)];
  await settled(nodes);
  await vi.waitFor(() => write(nodes, 'more', 20));
});

it('a node fetches only the partitions that fit', async () => {
  const a = await aHolder('a');
  partitionsOf(a).pause(true);
  write([a], 'key', 300);
  const b = await aSmallHolder(63e6, 'b', a, { weight: 1000 });
  partitionsOf(a).pause(false);
  await expect.poll(() => b.status().problems.join()).toMatch(/no room for \d of its partitions/);
  await vi.waitUntil(() => partitionsOf(b).moves?.incoming === 0);
  expect(partitionsOf(b).held.size).toBeGreaterThan(0);
  expect(partitionsOf(b).host.memory.limit.staysBelow(0.73, 0)).toBe(true);
});

it.each(['cache', 'disk'])(
  'a partition takes memory from the %s of others, and no more than it needs',
  async (kind) => {
    const a = await aSmallHolder(
      30e6,
      'a',
      undefined,
      kind === 'cache' ? { cache: ['key'] } : { data: await aFolder() },
    );
    write([a], 'key', 600);
    expect(partitionsOf(a).host.memory.releasableBytes).toBeGreaterThan(20e6);
    for (let i = 0; i < 5000; i++) a.storeOf('set').set('set').add(`${i}`.padEnd(3000));
    await vi.waitUntil(() => partitionsOf(a).host.memory.limit.staysBelow(0.66, 0));
    expect(partitionsOf(a).host.memory.limit.staysBelow(0.5, 0)).toBe(false);
    const kept = Array.from({ length: 600 }, (_, i) => `key${i}`).filter(
      (key) => a.storeOf(key).register(key).get() === TEXT,
    );
    expect(kept.length === 600).toBe(kind === 'disk');
  },
);

it('snapshots, cached documents and sessions have one budget for all copies', async () => {
  const a = await aHolder('a');
  const engines = enginesOf(a);
  expect(engines[0]!.replica.host.documentCacheBytes).toBeLessThan((32 << 20) / PARTITIONS);
  write([a], 'key', 20);
  for (const engine of engines) {
    const snapshot = engine.snapshot();
    atTheEnd(() => snapshot.close());
  }
  write([a], 'key', 20);
  const images = engines.map(({ replica }) => replica.beforeImages);
  engineOf(a.storeOf('key0')).replica.beforeImages.limitKeptBytes(images.reduce((sum, { bytes }) => sum + bytes, -1));
  expect(images.flatMap(({ open }) => open).length).toBe(PARTITIONS - 1);

  const quotas = [...partitionsOf(a).host.quotas];
  const add = (i: number): void => quotas[i % PARTITIONS]!.add({ owner: '', id: `${i}` } as ClientSession, true);
  for (let i = 0; i < 500; i++) add(i);
  expect(() => add(500)).toThrow(/500 sessions/);
});
