/** Times checkpoints and transfers, which announce neither their beginning nor their end. */
import { noteWork } from './long-work.js';
import type { World } from './world.js';

const LOOK_MS = 200;

/** Never returns. */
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
