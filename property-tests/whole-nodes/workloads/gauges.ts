/** A gauge counts each client once, and only while it is there. */
import { DEFAULT_GRACE_MS } from '../../../src/node/runtime/config.js';
import { CheckFailed } from '../../../src/testing/simulator/check-failed.js';
import { Client, outcomeOf, RedisConnection } from '../clients.js';
import { ANY_NODE } from '../environment/network.js';
import { settle } from '../settling.js';
import type { World } from '../world.js';
import { type Doubt, findUnexplained } from './doubts.js';
import { findOutside, readEverywhere, type Workload } from './workload.js';

/** Its reply is too long, which undoes the transaction. */
const UNDONE = [
  'MULTI',
  'MG.GAUGE.INCR lines 5',
  'SETRANGE {lines}text 70000 x',
  `MGET${' {lines}text'.repeat(1_000)}`,
  'EXEC',
];

function findWrong(world: World, key: string, expected: number): string | undefined {
  return findOutside(world, key, (store) => store.gauge(key).value(), expected);
}

export const gauges: Workload = async (world) => {
  const { plan, random } = world;
  /** Undefined after a write with an unknown outcome. */
  const shares = new Map<Client, number | undefined>();
  const clearers: (() => Promise<unknown>)[] = [];
  // Each client has its own decimal place, so a wrong sum shows whose share is wrong.
  for (const unit of [1, 100]) {
    const client = new Client(world, 'agent');
    const db = await client.connect({ timeout: Infinity });
    db.on('connected', ({ node }) => world.say(`connected to ${node}`));
    await client.run(() => db.gauge('present').add(unit));
    clearers.push(async () => shares.get(client) ?? client.run(() => db.gauge('busy').set(0)));
    client.repeat(800, async () => {
      const [share, gauge] = [unit * random.below(5), db.gauge('busy')];
      const before = shares.get(client);
      const write = before === undefined || random.chance(50) ? gauge.set(share) : gauge.add(share - before);
      const outcome = await outcomeOf(world, `share ${share}`, write);
      if (outcome !== 'refused') shares.set(client, outcome === 'done' ? share : undefined);
    });
  }
  await world.eventually('gauge', () => findWrong(world, 'present', 101));
  if (plan.severity === 'handovers')
    new Client(world, 'wallboard').repeat(100, async () => {
      if (world.wasUnsettled({ from: world.loop.now, until: Infinity })) world.noteTrial('gauge in a handover');
      // A short grace period explains a dip, but no share that counts twice.
      const shortLived = plan.graceMs < DEFAULT_GRACE_MS && world.faults.length > 0 ? [1, 100] : [];
      const dips = shortLived.map((unit): Doubt => ({
        what: `the share of ${unit}`,
        amount: -unit,
        excuse: 'short grace',
      }));
      const copies = readEverywhere(world, 'present', (store) => store.gauge('present').value());
      const wrong = findUnexplained(world, 'present', copies, 101, dips);
      if (wrong !== undefined) throw new CheckFailed(`gauge: ${wrong}`);
    });
  const redis = new RedisConnection(world, () => ANY_NODE);
  new Client(world, 'switch').repeat(2_000, async () => {
    await redis.send('MG.GAUGE.INCR lines');
    if (random.chance(3)) await redis.send(...UNDONE);
    redis.close();
  });
  return async () => {
    await Promise.all(clearers.map((clear) => clear()));
    const busy = [...shares.values()].reduce((sum: number, share = 0) => sum + share, 0);
    return world.eventually(
      'gauge',
      () => findWrong(world, 'present', 101) ?? findWrong(world, 'busy', busy) ?? findWrong(world, 'lines', 0),
    );
  };
};

/** Clients come and go. With partitions, a handover does not make a closed client's share last the grace period. */
export const visitors: Workload = async (world) => {
  const { loop, plan, random } = world;
  const client = new Client(world, 'visitor');
  const checks: Promise<void>[] = [];
  let visits = 0;
  const visit = async (): Promise<void> => {
    const key = `visit/${++visits}`;
    const db = await client.connect({ connectTimeout: 600_000 });
    await outcomeOf(world, key, db.gauge(key).add(1));
    await loop.pass(random.below(1_000));
    const began = loop.now;
    // A client without a connection closes at once.
    const isConnected = db.status().state === 'connected';
    await db.close();
    world.say(`closed ${key}`);
    const isPrompt =
      isConnected && plan.severity === 'handovers' && plan.partitions > 1 && loop.now - began < DEFAULT_GRACE_MS / 2;
    const check = world.eventually(
      'goodbye',
      () => findWrong(world, key, 0),
      isPrompt ? DEFAULT_GRACE_MS / 2 : undefined,
    );
    world.noteTrial('goodbye');
    checks.push(check.catch((error: unknown) => void (world.failure ??= error)));
  };
  client.repeat(500, visit);
  if (plan.severity === 'handovers') client.repeat(500, visit);
  return () => client.run(async () => void (await Promise.all(checks)));
};

/** A node dies with its agent. Once the grace period is over, no node that starts shows that agent again. */
export const deadAgents: Workload = async (world) => async () => {
  const { loop, plan, random } = world;
  const victim = random.pick(world.running);
  const client = new Client(world, 'agent');
  const db = await client.connect({}, victim.name);
  await client.run(() => Promise.all([db.gauge('dead calls').add(1), db.presence('dead agents').join('ann')]));
  const findOther = (expected: number): string | undefined =>
    findWrong(world, 'dead calls', expected) ??
    findOutside(world, 'dead agents', (store) => store.presence('dead agents').count(), expected);
  await world.eventually('gauge', () => findOther(1));
  await loop.pass(2_000);
  // With partitions, the client has connections to other nodes too. It dies in silence.
  client.process.isAlive = false;
  world.kill(victim, /* losesPower */ random.chance(50));
  await world.eventually('gauge', () => findOther(0));
  await loop.pass(plan.graceMs + 10_000);

  const start = async (name: string): Promise<void> => {
    world.start(name);
    for (const until = loop.now + plan.graceMs + 8_000; loop.now < until; await loop.pass(random.below(100))) {
      const wrong = findOther(0);
      if (wrong !== undefined) throw new CheckFailed(`revived: ${wrong}`);
    }
  };
  for (let left = world.running.length > 0 ? 2 : 0; left > 0; left--) {
    const restarted = random.chance(60) ? random.pick(world.running) : undefined;
    if (restarted !== undefined) world.kill(restarted, /* losesPower */ false);
    await loop.pass(random.below(2_000));
    await start(restarted?.name ?? world.newName());
  }
  await start(victim.name);
  await settle(world);
};
