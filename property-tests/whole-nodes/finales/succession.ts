/** A former primary of the global port takes the role again, while only a region beyond its reach has the last write. */
import { CheckFailed } from '../../../src/testing/simulator/check-failed.js';
import { Client, RedisConnection } from '../clients.js';
import { GLOBAL_PORT } from '../environment/network.js';
import { settle } from '../settling.js';
import { regionOf, type World } from '../world.js';

export async function succession(world: World): Promise<void> {
  const { loop, network, plan, random } = world;
  const client = new Client(world, 'worker');
  const draw = async (node: string): Promise<number> => {
    const redis = new RedisConnection(world, () => node, GLOBAL_PORT);
    let id: unknown;
    await world.eventually('recovers', async () => {
      [id] = await client.run(() => redis.send('INCR terms').finally(() => redis.close()));
      return typeof id === 'number' ? undefined : `${node} answers INCR on the global port with ${String(id)}`;
    });
    return id as number;
  };
  await draw(world.running[0]!.name);
  const former = world.primary!;
  const region = regionOf(former.name);
  if (world.namesIn(region).length === 1) world.start(world.newName(region));
  await settle(world);
  network.cuts.add([[former.name], [...world.processes.keys()].filter((name) => name !== former.name)]);

  await loop.pass(9_000);
  network.cuts.clear();
  await settle(world);
  await loop.pass(1_000);
  await draw(former.name);
  const primary = world.primary!;
  if (primary === former || regionOf(primary.name) !== region) return;
  const informed = [primary.name, ...world.namesIn(random.pick(plan.regions.filter((other) => other !== region)))];
  network.cuts.add([informed, [...world.processes.keys()].filter((name) => !informed.includes(name))]);
  const last = await draw(primary.name);
  world.kill(primary, /* losesPower */ true);
  loop.after(12_000, () => network.cuts.clear());
  const next = await draw(former.name);
  if (next <= last) throw new CheckFailed(`granted: ${former.name} gives out the ID ${next} after ${last}`);
  world.noteTrial('second term');
}
