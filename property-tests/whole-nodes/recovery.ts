/** Once the faults have ended and the live data fits, each node accepts writes again, on all ports. */
import { Client, outcomeOf, RedisConnection } from './clients.js';
import { type Excuse, excuse } from './excuses.js';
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
      if (world.plan.isUnattended !== true || world.hasLostRegion) replaceLostPrimary(world);
      return `${node} answers SET on the global port with ${String(reply)}`;
    });
    if (world.plan.severity === 'any') world.noteTrial('recovery of the global port');
    await db.close();
  };
  await client.run(() => Promise.all(world.running.map(({ name }) => probe(name))));
}

/** The reports of `status` that may stay, each with the fault that explains it. */
function lastingReports(world: World): readonly (readonly [RegExp, Excuse, boolean])[] {
  const { faults, incidents, plan, running } = world;
  const hasLostRegion = new Set(running.map(({ name }) => regionOf(name))).size < 3;
  return [
    [
      /^(?!.*serves no clients).*stays in the cluster/,
      'failed leave',
      faults.some((kind) => /leave|ambush/.test(kind)),
    ],
    [/it needs 3 regions/, 'lost machine', hasLostRegion],
    [/^seed .* PEER_LEFT/, 'lost machine', !plan.hasDisks && incidents.hasCrashSince(0)],
    [/^CLOCK_SKEW/, 'wrong clock', plan.skewMs > 0],
    [/frozen/, 'frozen rights', incidents.since(0, 'crash', 'disk').length > 0],
    [/for the evicted/, 'given up', world.evicted.size > 0 && world.mayHaveBeenFull(0)],
    [/memory/i, 'full', world.mayHaveBeenFull(world.loop.now)],
  ];
}

/** Without any command, `status` ends up with nothing to report. In no world does it give up without a shortage. */
export async function checkHealth(world: World): Promise<void> {
  const isExcused = (problem: string): boolean =>
    lastingReports(world).some(([report, name, applies]) =>
      excuse(world, name, problem.replaceAll(/\d[\d,.]*/g, 'N'), applies && report.test(problem)),
    );
  await world.eventually('healthy', () => {
    for (const one of world.running) {
      const problem = world.loop.inspect(one, () => one.node!.status().problems).find((text) => !isExcused(text));
      if (problem !== undefined) return `${one.name} reports: ${problem}`;
    }
    return undefined;
  });
  if (world.plan.isUnattended === true) world.noteTrial('unattended recovery');
}

/** Orders a failover, as an operator would, but only if the primary region, its predecessor or a majority is gone. */
function replaceLostPrimary(world: World): void {
  const process = world.running[0]!;
  world.runIn(process, async () => {
    const { primaries } = process.node!.parts;
    const { name, pending } = primaries.region;
    const isGone = (who: string): boolean => !world.processes.has(who) && world.namesIn(who).length === 0;
    const { regions } = world.plan;
    const hasLostMajority = regions.length > 2 && regions.filter(isGone).length > regions.length / 2;
    if (!hasLostMajority && ![name!, ...(pending?.awaited ?? [])].some(isGone)) return;
    excuse(world, 'lost machine', `the primary region ${name}`);
    world.say('FAILOVER');
    await primaries.failOver(regionOf(process.name), /* force */ true).catch((error: unknown) => {
      if (!hasCode(error)) throw error;
    });
  });
}
