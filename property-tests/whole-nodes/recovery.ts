/** Once the faults have ended and the live data fits, each node accepts writes again, on all ports. */
import { Client, outcomeOf, RedisConnection } from './clients.js';
import { hasCode, regionOf, type World } from './world.js';
import { GLOBAL_PORT } from './environment/network.js';

export async function checkRecovery(world: World): Promise<void> {
  const client = new Client(world, 'probe');
  const probe = async (node: string): Promise<void> => {
    const db = await client.connect({}, node);
    const redis = new RedisConnection(world, () => node);
    await world.eventually('recovers', async () => {
      const outcome = await outcomeOf(world, `write at ${node}`, db.register(`probe/${node}`).set('sdk'));
      if (outcome !== 'done') return `${node} does not accept writes of the SDK`;
      const [reply] = await redis.send(`SET probe/${node} redis`);
      return reply === 'OK' ? undefined : `${node} answers SET with ${String(reply)}`;
    });
    redis.close();
    const global = new RedisConnection(world, () => node, GLOBAL_PORT);
    await world.eventually('recovers', async () => {
      const [reply] = await global.send(`SET probe/${node} global`);
      global.close();
      if (reply === 'OK') return undefined;
      replaceLostPrimary(world);
      return `${node} answers SET on the global port with ${String(reply)}`;
    });
    if (world.plan.severity === 'any') world.noteTrial('recovery of the global port');
    await db.close();
  };
  await client.run(() => Promise.all(world.running.map(({ name }) => probe(name))));
}

/** Orders a failover, as an operator would, but only if the primary region, its predecessor or a majority is gone. */
function replaceLostPrimary(world: World): void {
  const process = world.running[0]!;
  world.runIn(process, async () => {
    const { primaries } = process.node!.parts;
    const { name, pending } = primaries.region;
    const isGone = (who: string): boolean => !world.processes.has(who) && world.namesIn(who).length === 0;
    const { failoverAfterMs, regions } = world.plan;
    const hasLostMajority = failoverAfterMs > 0 && regions.filter(isGone).length > regions.length / 2;
    if (!hasLostMajority && ![name!, ...(pending?.awaited ?? [])].some(isGone)) return;
    world.say('FAILOVER');
    await primaries.failOver(regionOf(process.name), /* force */ true).catch((error: unknown) => {
      if (!hasCode(error)) throw error;
    });
  });
}
