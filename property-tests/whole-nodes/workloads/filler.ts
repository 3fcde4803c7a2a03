/**
 * Nodes hold invoices in two thirds of their room. During the faults, a client renames them all, and then fills the
 * rest. Afterwards it deletes only that rest, so the live data fits, though not twice.
 */
import type { Database } from '../../../src/client/index.js';
import type { Store } from '../../../src/store/api/store.js';
import { Client, outcomeOf } from '../clients.js';
import { converge, settle } from '../settling.js';
import type { World } from '../world.js';
import { Custody } from './custody.js';
import type { Workload } from './workload.js';

const VALUE = new Uint8Array(400_000);
const LIVE_SHARE = 0.65;
/** A node takes about this much growth for garbage, before it notices that it is full. */
const UNNOTICED_BYTES = 7e6;

export const filler: Workload = async (world) => {
  const { loop, loops, network, plan } = world;
  const client = new Client(world, 'filler');
  const db = await client.connect({ timeout: Infinity });
  const invoices = Array.from({ length: (LIVE_SHARE * plan.roomBytes) / VALUE.length }, (_, id) => id);
  const read = (store: Store): number[] =>
    invoices.filter((id) => (store.type(`open/${id}`) ?? store.type(`paid/${id}`)) !== undefined);
  const custody = new Custody(world, 'invoices', read);
  const write = async (id: number): Promise<void> => {
    custody.expect(id);
    custody.noteAnswer(id, await outcomeOf(world, `invoice ${id}`, db.register(`open/${id}`).set(VALUE)));
  };
  await client.run(() => Promise.all(invoices.map(write)));
  loops.running++;
  world.runIn(client.process, async () => {
    for (let i = 0; i < 30 && network.cuts.size === 0; i++) await loop.pass(250);
    for (const id of invoices) {
      void outcomeOf(world, `rename ${id}`, rename(db, id));
      await loop.pass(30);
    }
    await fill(world, db);
    await deleteFilling(world, db);
    loops.running--;
  });
  return async () => {
    await custody.checkFinal();
    await client.run(() => db.close());
  };
};

/** At a node that has restarted without the invoice, the condition fails. Otherwise the live data could double. */
async function rename(db: Database, id: number): Promise<void> {
  const version = await db.version(`open/${id}`);
  if (version === '0') return;
  await db.transaction(
    (tx) => {
      tx.delete(`open/${id}`);
      tx.register(`paid/${id}`).set(VALUE);
    },
    { if: { [`open/${id}`]: version } },
  );
}

async function fill(world: World, db: Database): Promise<void> {
  const count = ((1 - LIVE_SHARE) * world.plan.roomBytes + UNNOTICED_BYTES) / VALUE.length;
  for (let i = 0; i < count; i++) {
    const outcome = await outcomeOf(world, `filler/${i}`, db.register(`filler/${i}`).set(VALUE));
    if (outcome === 'refused' && !world.faults.includes('full memory')) world.faults.push('full memory');
    await world.loop.pass(30);
  }
  if (world.faults.includes('full memory')) world.noteTrial('recovery of a full node');
  while (!world.isHealed) await world.loop.pass(250);
}

/** A deletion removes only the writes that its node has seen, and a node that is too full does not become ready. */
async function deleteFilling(world: World, db: Database): Promise<void> {
  let hasAllWrites = false;
  world.runIn(world.loop.operator, async () => {
    await settle(world);
    await converge(world);
    hasAllWrites = true;
  });
  for (let isLast = false; !isLast; await world.loop.pass(1_000)) {
    isLast = hasAllWrites;
    await Promise.all((await db.keys('filler/')).map((key) => db.delete(key)));
  }
}
