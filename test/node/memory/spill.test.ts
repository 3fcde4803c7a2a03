/** Writes more than the memory of a node with a data folder, kills it, and starts it again. */
import { execFileSync } from 'node:child_process';
import { cp, mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import type { Database } from '../../../src/client/index.js';
import type { NodeStatus } from '../../../src/node/index.js';
import { DiskSpillFile } from '../../../src/node/memory/spill-file.js';
import { Cluster } from '../../processes/cluster.js';
import { run } from '../../example-code.js';
import { aClient, aFolder, atTheEnd } from '../nodes.js';
import { extent } from '../../../property-tests/runs.js';
import { SPILL_KINDS, spillStoreIn } from '../../../src/node/memory/spill-store.js';
import { Random } from '../../../src/testing/random.js';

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

/** Declares a node with 192 MB of memory, and `wrong`, which counts the first n values that differ from the written. */
async function spillingProgram(spill: string): Promise<string> {
  return `
    import { createNode } from 'merganser';
    const node = await createNode({ data: ${JSON.stringify(await aFolder())}, maxMemory: 192e6, spill: '${spill}' });
    const valueOf = (i) => new Uint8Array(100_000 + i).fill(i);
    const at = (i) => node.store.register('document/' + i);
    const wrong = (n) => [...Array(n).keys()].filter((i) => Buffer.compare(at(i).get(), valueOf(i)) !== 0).length;
  `;
}

describe.each(SPILL_KINDS)('with the spill %s', (spill) => {
  it('a program writes five times its memory in one turn, reads it, and writes on', async () => {
    const printed = run(`${await spillingProgram(spill)}
      for (let i = 0; i < 9600; i++) at(i).set(valueOf(i));
      const before = wrong(9600);
      for (let i = 0; i < 500; i++) at(i).set(valueOf(i));
      const { memory, problems } = node.status();
      console.log(before, wrong(1000), memory.diskBytes > 850e6, problems);
      process.exit();
    `);
    expect(printed).toBe('0 0 true []\n');
  });

  it('a full disk loses no value, refuses writes and shows in the status', async () => {
    const program = `${await spillingProgram(spill)}
      let n = 0;
      try {
        for (; n < 9600; n++) at(n).set(valueOf(n));
      } catch ({ code }) {
        const { memory, problems } = node.status();
        console.log(code, wrong(n), memory.diskBytes > 10e6, problems.some((one) => one.startsWith('DISK_FAILED')));
      }
      process.exit();
    `;
    // A limit on the size of files fails writes as a full disk does, and needs no privileges.
    const limited = ['-c', 'ulimit -f 40000 && exec "$0" --input-type=module -e "$1"', process.execPath, program];
    expect(execFileSync('sh', limited, { encoding: 'utf8', stdio: 'pipe' })).toBe('OUT_OF_MEMORY 0 true true\n');
  });

  it('overlapping writes at any position are read back, and no file stays in the folder', async () => {
    const folder = await aFolder();
    const store = spillStoreIn(folder, spill);
    atTheEnd(() => store.close());
    const random = Random.seeded(1);
    const model = Buffer.alloc(100_000);
    store.write(model, 0);
    for (let i = 1; i < 200; i++) {
      const [at, from] = [random.below(70_000), random.below(70_000)];
      const bytes = Uint8Array.from({ length: random.below(30_000) }, (_, j) => i * j);
      model.set(bytes, at);
      expect(store.write(bytes, at)).toBe(true);
      const read = Buffer.alloc(random.below(30_000));
      store.read(read, from);
      expect(read.compare(model, from, from + read.length)).toBe(0);
    }
    expect(await readdir(folder)).toEqual([]);
  });
});

it('without the package lmdb, a node runs, and the spill lmdb says how to install it', async () => {
  const folder = await aFolder();
  await cp('package.json', join(folder, 'package.json'));
  await cp('dist/bundle', join(folder, 'dist/bundle'), { recursive: true });
  await mkdir(join(folder, 'node_modules'));
  for (const name of await readdir('node_modules'))
    if (name !== 'lmdb') await symlink(resolve('node_modules', name), join(folder, 'node_modules', name));
  const program = `
    import { createNode } from 'merganser';
    await (await createNode({ data: 'data' })).close();
    await createNode({ data: 'data', spill: 'lmdb' }).catch(({ message }) => console.log(message));
  `;
  const printed = execFileSync(process.execPath, ['--input-type=module', '-e', program], { cwd: folder, env: {} });
  expect(String(printed)).toContain('npm install lmdb');
});

it.each(SPILL_KINDS)(
  'a node with the spill %s has documents that exceed its memory, also after it was killed',
  { timeout: 600_000 },
  async (spill) => {
    const data = await mkdtemp(join(tmpdir(), 'merganser-'));
    atTheEnd(() => rm(data, { recursive: true }));
    const died = vi.fn();
    const cluster = await Cluster.start({
      name: `spill-${process.pid}`,
      regions: ['eu'],
      oneWayMs: () => 0,
      flags: ['--max-memory', MEMORY, '--spill', spill],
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
