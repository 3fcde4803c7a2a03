/** All machines lose their power at the moment when a disk has confirmed a write. */
import { converge, settle } from '../settling.js';
import { findOutside } from '../workloads/workload.js';
import type { World } from '../world.js';

const KEY = 'saved';

export async function blackout(world: World): Promise<void> {
  const writer = world.random.pick(world.running);
  await world.loop.call(writer, async () => {
    writer.node!.store.increment(KEY);
    await writer.node!.durable('disk');
    for (const process of world.running) world.kill(process, /* losesPower */ true);
  });
  await settle(world);
  await converge(world);
  await world.eventually('lost', () => findOutside(world, KEY, (store) => store.counter(KEY).value(), 1), 0);
  world.noteTrial('blackout after a confirmation');
}
