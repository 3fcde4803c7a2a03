/** A rolling restart with more partitions, beside the other faults. Some nodes are killed while they convert. */
import { strike } from './faults.js';
import type { Process, World } from './world.js';

export async function split(world: World): Promise<void> {
  const { loop, plan, random } = world;
  await loop.pass(random.below(4_000));
  // Every start from now on has the new setting.
  Object.assign(plan, { partitions: plan.partitions * random.pick([2, 2, 3]) });
  world.say(`SPLIT into ${plan.partitions}`);
  world.faults.push('split');
  const names = [...world.processes.keys()];
  const cut = world.incidents.note('cut', names, Infinity, names);
  const isOld = ({ layout = plan.partitions }: Process): boolean => layout < plan.partitions;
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
