/** Writes more than the memory of a node with a data folder, kills it, and starts it again. */
import { mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import type { Database } from '../../../src/client/index.js';
import type { NodeStatus } from '../../../src/node/index.js';
import { DiskSpillFile } from '../../../src/node/memory/spill-file.js';
import { Cluster } from '../../../src/testing/real/cluster.js';
import { run } from '../../example-code.js';
import { aClient, atTheEnd } from '../nodes.js';
import { extent } from '../../../property-tests/runs.js';

const [DOCUMENTS, MEMORY] = extent([2000, '192mb'] as const, [3000, '256mb'] as const);
const AT_ONCE = 20;
const TEXT = 'x'.repeat(100_000);

function valueOf(i: number): { readonly id: number; readonly text: string } {
  return { id: i, text: TEXT.slice(i) };
}

/** Calls `act` for all documents, some at a time. */
async function forAll(act: (key: string, i: number) => Promise<unknown>): Promise<void> {
  for (let first = 0; first < DOCUMENTS; first += AT_ONCE)
    await Promise.all(Array.from({ length: AT_ONCE }, (_, i) => act(`document/${first + i}`, first + i)));
}

/** Documents with another content than was written. */
async function wrong(db: Database): Promise<string[]> {
  const found: string[] = [];
  await forAll(async (key, i) => {
    const value = (await db.register(key).get()) as { readonly id: number; readonly text: string } | undefined;
    if (value?.id !== i || value.text.length !== TEXT.length - i) found.push(key);
  });
  return found;
}

it('a program that writes more than its memory in one turn is slowed down, but not refused', async () => {
  const data = await mkdtemp(join(tmpdir(), 'merganser-'));
  atTheEnd(() => rm(data, { recursive: true }));
  const printed = run(`
    import { createNode } from 'merganser';
    const node = await createNode({ data: ${JSON.stringify(data)}, maxMemory: 192e6 });
    for (let i = 0; i < ${extent(2000, 2500)}; i++) node.store.register('document/' + i).set(i + 'x'.repeat(100_000));
    const { memory, problems } = node.status();
    console.log(memory.diskBytes > 50e6, problems);
    await node.close();
  `);
  expect(printed).toBe('true []\n');
});

it(
  'a node with a data folder has documents that exceed its memory, also after it was killed',
  { timeout: 600_000 },
  async () => {
    const data = await mkdtemp(join(tmpdir(), 'merganser-'));
    atTheEnd(() => rm(data, { recursive: true }));
    const died = vi.fn();
    const cluster = await Cluster.start({
      name: `spill-${process.pid}`,
      regions: ['eu'],
      oneWayMs: () => 0,
      flags: ['--max-memory', MEMORY],
      data,
      died,
    });
    atTheEnd(() => cluster.stop());
    const region = cluster.region('eu');
    const db = await aClient(region.clientUrl);
    await forAll((key, i) => db.register(key).set(valueOf(i), { durable: 'disk' }));
    expect(await wrong(db)).toEqual([]);
    const { memory } = (await (await fetch(`${region.url}/status`)).json()) as NodeStatus;
    expect(memory.diskBytes).toBeGreaterThan(50e6);

    await region.kill();
    await region.start();
    expect(await wrong(db)).toEqual([]);
    expect(died).not.toHaveBeenCalled();
  },
);

it('does not write values through a symbolic link in the data folder', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'merganser-spill-'));
  atTheEnd(() => rm(folder, { recursive: true }));
  await writeFile(join(folder, 'other'), 'unchanged');
  await symlink('other', join(folder, 'spill'));
  const file = new DiskSpillFile(folder);
  atTheEnd(() => file.close());
  expect(file.write(Buffer.from('value'), 0)).toBe(true);
  expect(await readFile(join(folder, 'other'), 'utf8')).toBe('unchanged');
});
