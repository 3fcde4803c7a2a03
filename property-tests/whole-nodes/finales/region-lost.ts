/** One region stays away for good, and no operator comes. The others go on, also after a reboot of all their machines. */
import { CheckFailed } from '../../../src/testing/simulator/check-failed.js';
import { Client } from '../clients.js';
import { strike } from '../faults.js';
import { demandService } from '../workloads/service.js';
import { holdingsOf, regionOf, type World } from '../world.js';

export async function regionLost(world: World): Promise<void> {
  const { loop, random } = world;
  const lost = regionOf(random.pick(world.running).name);
  for (const name of world.namesIn(lost)) {
    world.kill(world.processes.get(name)!, /* losesPower */ true);
    world.processes.delete(name);
  }
  await goOn(world);
  if (random.chance(50)) {
    await loop.pass(random.below(3_000));
    strike(world, 'all killed', world.running[0]!, random.below(2_000));
    await loop.pass(2_500);
    await goOn(world);
  }
  world.noteTrial('region lost for good');
}

async function goOn(world: World): Promise<void> {
  const { loop } = world;
  await world.eventually('survives', () =>
    world.running.find(({ isReady }) => isReady !== true)?.name.concat(' is not ready'),
  );
  const client = new Client(world, 'survivor');
  const key = `survivors/${client.process.name}`;
  const durable = new Set(world.running.map(({ name }) => regionOf(name))).size > 1 ? 1 : 'disk';
  const ttl = 5_000 + 2 * world.plan.skewMs;
  // Until then, a node may take the lost ones for present, and a partition may lack a copy.
  await loop.pass(12_000);
  const dbs = await Promise.all(world.running.map(({ name }) => client.connect({ durable }, name)));
  await client.run(async () => {
    for (const process of world.running) await demandService(world, client, process);
    for (const db of dbs) await db.counter(key).increment(1, { ttl }).catch(fail);
  });
  const shown = () => client.run(() => Promise.all(dbs.map((db) => db.counter(key).value())));
  await world.eventually(
    'survives',
    async () => ((await shown()).every((n) => n === dbs.length) ? undefined : `${key} differs`),
    4_000,
  );
  // The lost region cannot have seen this key, so its memory does not wait.
  const isKept = () =>
    world.running.some((one) =>
      loop.inspect(one, () =>
        holdingsOf(one).some(({ parts }) =>
          parts.engine.replica.cells
            .cellsOfKey(key)
            .some(
              (cell) =>
                !parts.engine.replica
                  .type(cell)
                  .isGhost(parts.engine.replica.slots, parts.engine.replica.cells.head(cell)),
            ),
        ),
      ),
    );
  await world.eventually('survives', () => (isKept() ? `the expired ${key} is not removed` : undefined));
}

function fail(error: unknown): never {
  throw new CheckFailed(`survives: ${String(error)}`);
}
