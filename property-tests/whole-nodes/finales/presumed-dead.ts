/** Two nodes with generated names are cut off together, and evicted as by their timeout. Both sides sell all they can. */
import { CheckFailed } from '../../../src/testing/simulator/check-failed.js';
import { hasCode, type Process, type World } from '../world.js';

const PAID_IN = 1_000;

export async function presumedDead(world: World): Promise<void> {
  const { loop, network, running: members } = world;
  const names = [world.newName(), world.newName()];
  for (const name of names) world.start(name, /* isUnnamed */ true);
  const guests = names.map((name) => world.processes.get(name)!);
  await world.eventually('starts', () => guests.find(({ isReady }) => isReady !== true)?.name.concat(' is not ready'));
  await loop.call(guests[0]!, () => guests[0]!.node!.store.bounded('estate', { min: 0 }).increment(PAID_IN));
  await loop.pass(2_000);
  network.cuts.add([names, members.map(({ name }) => name)]);
  await loop.call(members[0]!, () => guests.map(({ node }) => members[0]!.node!.evict(node!.name, { force: true })));
  let sold = 0;
  for (let round = 0; round < 50; round++, await loop.pass(200))
    for (const seller of [guests[0]!, members[0]!]) sold += await loop.call(seller, () => sellAll(seller));
  if (sold > PAID_IN) throw new CheckFailed(`oversold: ${sold} of ${PAID_IN} were sold after an eviction`);
  if (sold > PAID_IN / 2) world.noteTrial('presumed dead');
}

function sellAll({ node }: Process): number {
  let sold = 0;
  try {
    for (; sold <= PAID_IN; sold += 10) node!.store.bounded('estate', { min: 0 }).decrement(10);
  } catch (error) {
    if (!hasCode(error)) throw error;
  }
  return sold;
}
