/** Switches that die after their first call. Each call must end, however often nodes pause or start meanwhile. */
import { Client, outcomeOf } from '../../clients.js';
import { findOutside, type Workload } from '../workload.js';

const KEY = 'abandoned';
const LEASE_MS = 3_000;

export const deadSwitches: Workload = async (world) => {
  const client = new Client(world, 'dying');
  const db = await client.connect();
  let count = 0;
  client.repeat(LEASE_MS / 2, () => {
    const lease = `dead ${count++}`;
    const writes = [db.lease(lease, LEASE_MS), db.presence(KEY).join(lease, {}, { lease })];
    return Promise.all(writes.map((write) => outcomeOf(world, `call of ${lease}`, write)));
  });
  return async () => {
    await world.eventually('lapses', () => findOutside(world, KEY, (store) => store.presence(KEY).count(), 0));
    world.noteTrial('dead switch');
  };
};
