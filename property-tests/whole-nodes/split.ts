/**
 * A rolling restart with more partitions. The first nodes are split in order, and must sell. The rest is split beside
 * the other faults, and some nodes are killed while they convert.
 */
import { CheckFailed } from '../../src/testing/simulator/check-failed.js';
import { strike } from './faults.js';
import { SplitDebits } from './split-debits.js';
import type { Process, World } from './world.js';

/** Longer than the time for which holders can renew after a split. */
const LINGER_MS = 35_000;

/** @param beginFaults is called after the orderly part. Without it, there is none */
export async function split(world: World, beginFaults?: () => void): Promise<void> {
  const { loop, plan, random } = world;
  const debits = new SplitDebits(world);
  if (beginFaults !== undefined) await debits.payIn();
  await loop.pass(random.below(4_000));
  // Every start from now on has the new setting.
  Object.assign(plan, { partitions: plan.partitions * random.pick([2, 2, 3]) });
  world.say(`SPLIT into ${plan.partitions}`);
  world.faults.push('split');
  const names = [...world.processes.keys()];
  const cut = world.incidents.note('cut', names, Infinity, names);
  const isOld = ({ layout = plan.partitions }: Process): boolean => layout < plan.partitions;
  if (beginFaults !== undefined) {
    for (let left = 1 + random.below(Math.max(1, names.length - 1)); left > 0; left--) {
      const victim = random.pick(world.running.filter(isOld));
      strike(world, 'stop', victim, 0);
      await world.eventually('starts', () => {
        const next = world.processes.get(victim.name)!;
        return next !== victim && next.isReady === true ? undefined : `${victim.name} is not ready after its split`;
      });
      await debits.expectSale(victim.name);
    }
    if (world.running.some(isOld) && random.chance(30)) await linger(world, isOld);
    beginFaults();
  }
  for (let old = world.running.filter(isOld); old.length > 0; old = world.running.filter(isOld)) {
    const victim = random.pick(old);
    strike(world, random.pick(['stop', 'stop', 'kill']), victim, 0);
    await loop.pass(random.below(60 * plan.diskMs));
    const next = world.processes.get(victim.name);
    if (next?.isAlive === true && next.node === undefined && random.chance(50)) strike(world, 'kill', next, 0);
    await loop.pass(random.below(random.pick([1_000, 12_000])));
  }
  cut.until = loop.now;
  world.noteTrial('split');
}

/** The operator takes a break. The split nodes get no renewals from the others, so they must end no lease. */
async function linger(world: World, isOld: (process: Process) => boolean): Promise<void> {
  world.quietUntil = world.loop.now + LINGER_MS;
  await world.loop.pass(LINGER_MS);
  const early = world.running.find((one) => !isOld(one) && one.node?.parts.engine.leaseSource.pausedAt === Infinity);
  if (early !== undefined) throw new CheckFailed(`leases: ${early.name} lets them lapse in the middle of a split`);
}
