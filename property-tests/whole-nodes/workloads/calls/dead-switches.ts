/** Switches that die after their first call. Each call must end, however often nodes pause or start meanwhile. */
import { LEASE_PREFIX } from '../../../../src/store/data-types/shares/leases.js';
import { Client, outcomeOf } from '../../clients.js';
import { findOutside, type Workload } from '../workload.js';

const KEY = 'abandoned';
const LEASE_MS = 3_000;

export const deadSwitches: Workload = async (world) => {
  const client = new Client(world, 'dying');
  const db = await client.connect();
  const awaitsEvicted = (one): boolean =>
    world.loop.inspect(one, () => one.node.parts.engine.frontier.evicted.length > 0);
  let count = 0;
  client.repeat(LEASE_MS / 2, () => {
    const lease = `dead ${count++}`;
    const writes = [db.lease(lease, LEASE_MS), db.presence(KEY).join(lease, {}, { lease })];
    return Promise.all(writes.map((write) => outcomeOf(world, `call of ${lease}`, write)));
  });
  return async () => {
    await world.eventually('lapses', () => findOutside(world, KEY, (store) => store.presence(KEY).count(), 0));
    await world.eventually('lapses', () => {
      const leasesAt = (one): string[] => one.node.parts.engine.reservedNames(`${LEASE_PREFIX}dead`);
      const keeper = world.running.find((one) => world.loop.inspect(one, () => leasesAt(one).length > 0));
      return keeper && !awaitsEvicted(keeper) ? `${keeper.name} keeps the lease of a dead switch` : undefined;
    });
    world.noteTrial('dead switch');
  };
};
