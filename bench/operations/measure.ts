/** Times a row in a world. The figure is the CPU time of this thread, in which both the node and its client run. */
import { setTimeout as pause } from 'node:timers/promises';
import { mainThreadMs } from '../cpu.js';
import { growsWithSize, type Row } from './row.js';
import type { World } from './world.js';

const IDLE_SHARE = 0.5;
const IDLE_MS = 10;

/** Waits for the cleanup after a fixture was filled. */
async function untilIdle(): Promise<void> {
  for (let share = 1; share > IDLE_SHARE;) {
    const before = performance.eventLoopUtilization();
    await pause(IDLE_MS);
    share = performance.eventLoopUtilization(before).utilization;
  }
}

/** Makes the calls of a row. Returns the result of `timed` for each. */
export async function callsOf(
  row: Row,
  world: World,
  count: number,
  timed: (call: () => unknown) => Promise<number>,
): Promise<number[]> {
  const { run } = row;
  if (typeof run === 'string') return [];
  const results: number[] = [];
  await world.prepare(row.uses);
  const end = await row.around?.(world);
  let hasWritten = false;
  for (let i = 0; i < count; i++) {
    // A write whose cost grows with the data has usually removed it.
    if (hasWritten && growsWithSize(row) && end === undefined) world.noteChanged(row.uses);
    await world.prepare(row.uses);
    const token = world.store.token();
    results.push(await timed(() => run(world, i)));
    hasWritten ||= world.store.token() !== token;
  }
  end?.();
  if (hasWritten) world.noteChanged(row.uses);
  return results;
}

/** Returns the microseconds of the fastest call, because the node's work in the background falls into the others. */
export async function microsecondsOf(row: Row, world: World): Promise<number> {
  await world.prepare(row.uses);
  await untilIdle();
  const times = await callsOf(row, world, growsWithSize(row) ? 3 : 20, async (call) => {
    const before = mainThreadMs();
    await call();
    return 1000 * (mainThreadMs() - before);
  });
  return Math.min(...times);
}
