/** Counts the work that has outlasted the grace period, the short lease and the retention of ids. */
import type { SpoolPort } from '../../src/store/frames/spool.js';
import type { World } from './world.js';

const LOOK_MS = 200;

export function noteWork(
  world: World,
  work: 'load' | 'checkpoint' | 'spool' | 'transfer' | 'stop',
  from: number,
): void {
  const { graceMs, idRetentionMs, leaseMs } = world.plan;
  if (world.loop.now - from > Math.max(graceMs, idRetentionMs, leaseMs)) world.noteTrial(`long ${work}`);
}

/** Applies `spoolBytes`, and times each spool. */
export function tuneSpools(world: World, spools: SpoolPort): void {
  const [isDue, open] = [spools.isDue.bind(spools), spools.open.bind(spools)];
  spools.isDue = (bytes) => bytes >= (world.plan.spoolBytes ?? Infinity) || isDue(bytes);
  spools.open = () => {
    const [file, from] = [open(), world.loop.now];
    const close = (): void => {
      noteWork(world, 'spool', from);
      file.close();
    };
    return { ...file, close };
  };
}

/** Times checkpoints and transfers. Never returns. */
export async function watchWork(world: World): Promise<void> {
  const began = { checkpoint: new Map<object, number>(), transfer: new Map<object, number>() };
  const look = (work: keyof typeof began, parts: object, isRunning: boolean): void => {
    const from = began[work].get(parts);
    if (isRunning) began[work].set(parts, from ?? world.loop.now);
    else if (began[work].delete(parts)) noteWork(world, work, from! + LOOK_MS);
  };
  for (; ; await world.loop.pass(LOOK_MS))
    for (const { node, partitions } of world.running)
      for (const { parts } of node === undefined ? [] : [node, ...(partitions?.copies() ?? [])]) {
        look('checkpoint', parts, parts.dataFolder?.status.checkpoint !== undefined);
        look('transfer', parts, parts.engine.replica.merger.stagedBytes > 0);
      }
}
