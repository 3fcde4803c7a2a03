/**
 * Whether growing pays: a region of two plain nodes beside one of four with partitions. Both run at the same time, and
 * get the calls of day.ts from one client at each node.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { USUAL_PARTITIONS } from '../src/cli/plan/sizing.js';
import type { RegionProcess } from '../test/processes/region-process.js';
import { cpuMs, deviceBytes } from './cpu.js';
import type { Figure } from './figure.js';
import { openLoop } from './open-loop.js';
import { scaled } from './options.js';
import { startRegion, statusOf } from './peer.js';

const PHASE_MS = 20_000;

interface Caller {
  call(): Promise<unknown>;
  close(): unknown;
}

type Region = RegionProcess[];

/** Returns a function that tells how much the sum over the nodes has grown. */
function meter(nodes: Region, read: (pid: number) => number): () => number {
  const sum = (): number => nodes.reduce((total, { pid }) => total + read(pid!), 0);
  const before = sum();
  return () => sum() - before;
}

async function startNodes(nodes: Region, count: number, partitions: number, root: string | undefined): Promise<void> {
  while (nodes.length < count) {
    const seeds = nodes.slice(0, 1).map(({ port }) => `ws://127.0.0.1:${port}`);
    const disk = root === undefined ? [] : ['--data', mkdtempSync(join(root, 'data-'))];
    nodes.push(
      await startRegion('us', seeds, ['--node', `us-${nodes.length}`, '--partitions', `${partitions}`, ...disk], {
        advertises: true,
      }),
    );
  }
  while ((await statusOf(nodes[0]!)).partitions?.isBalanced === false) await pause(200);
}

async function costsOf(
  nodes: Region,
  open: (url: string) => Promise<Caller>,
  perSecond: number,
): Promise<{ cpu: number; bytes: number; idle: number }> {
  const callers = await Promise.all(nodes.map(({ url }) => open(url)));
  const ms = scaled(PHASE_MS);
  let turn = 0;
  const work = async (): Promise<number> =>
    (await openLoop(perSecond, 0, ms, () => callers[turn++ % callers.length]!.call())).measured.length;
  await work();
  const [busyMs, written] = [meter(nodes, cpuMs), meter(nodes, deviceBytes)];
  const calls = await work();
  const [cpu, bytes] = [(1000 * busyMs()) / calls / nodes.length, written() / calls];
  for (const caller of callers) await caller.close();
  await pause(ms);
  const idleMs = meter(nodes, cpuMs);
  await pause(ms);
  return { cpu, bytes, idle: (1000 * idleMs()) / ms / nodes.length };
}

export async function growth(
  hasDisk: boolean,
  perSecond: number,
  open: (url: string) => Promise<Caller>,
): Promise<Figure[]> {
  const root = hasDisk ? mkdtempSync(join(tmpdir(), 'merganser-growth-')) : undefined;
  const [plain, grown]: [Region, Region] = [[], []];
  try {
    await startNodes(plain, 2, 1, root);
    await startNodes(grown, 4, USUAL_PARTITIONS, root);
    const [before, after] = await Promise.all([costsOf(plain, open, perSecond), costsOf(grown, open, perSecond)]);
    const figure = (name: string, unit: string, cost: keyof typeof before, factor: number): Figure => ({
      name,
      unit,
      value: after[cost],
      rivals: { 'two plain nodes': before[cost] },
      atMost: factor * before[cost],
    });
    return [
      figure('CPU per call and node', 'µs', 'cpu', 0.75),
      ...(hasDisk ? [figure('to the devices per call', 'B', 'bytes', 3)] : []),
      figure('CPU of an idle node', 'ms/s', 'idle', 1.5),
    ];
  } finally {
    await Promise.all([...plain, ...grown].map((node) => node.kill()));
    if (root !== undefined) rmSync(root, { recursive: true });
  }
}
