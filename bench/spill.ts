/** The two spills side by side: a program writes five times its memory, and reads values at random. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Benchmark, Figure } from './figure.js';

const PROGRAM = `
  import { createNode } from 'merganser';
  const [spill, data] = process.argv.slice(1);
  const node = await createNode({ data, spill, maxMemory: 200e6 });
  const count = 100_000;
  const value = new Uint8Array(10_000).fill(1);
  function microseconds(work) {
    const before = process.cpuUsage();
    for (let i = 0; i < count; i++) work(i);
    const { user, system } = process.cpuUsage(before);
    return (user + system) / count;
  }
  const write = microseconds((i) => node.store.register('k' + i).set(value));
  const read = microseconds((i) => node.store.register('k' + ((i * 7919) % count)).get());
  console.log(JSON.stringify([write, read, process.memoryUsage.rss() / 1e6]));
  process.exit();
`;

const ROWS = [
  { name: 'file: write of 10 kB', unit: 'µs of CPU' },
  { name: 'file: read of 10 kB', unit: 'µs of CPU' },
  { name: 'file: resident memory with 1 GB of values', unit: 'MB' },
];

function measure(kind: string): number[] {
  const folder = mkdtempSync(join(tmpdir(), 'merganser-spill-'));
  try {
    const flags = ['--input-type=module', '-e', PROGRAM, kind, folder];
    return JSON.parse(execFileSync(process.execPath, flags, { encoding: 'utf8' })) as number[];
  } finally {
    rmSync(folder, { recursive: true });
  }
}

export const spill: Benchmark = {
  run(): Promise<Figure[]> {
    const [file, lmdb] = [measure('file'), measure('lmdb')];
    return Promise.resolve(
      ROWS.map((row, i) => ({ ...row, value: file[i] as number, rivals: { lmdb: lmdb[i] as number } })),
    );
  },
};
