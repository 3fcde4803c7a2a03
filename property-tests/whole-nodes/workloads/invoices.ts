/**
 * Each invoice is right when it is written: the recipe of docs/build/billing.md. A queue delivers many calls to two nodes,
 * so both sides of a network partition count them.
 */
import type { Database } from '../../../src/client/index.js';
import { CheckFailed } from '../../../src/testing/simulator/check-failed.js';
import { Client } from '../clients.js';
import { hasCode, type World } from '../world.js';
import { explain, sumOfAmounts } from './doubts.js';
import { Receipts } from './receipts.js';
import type { Workload } from './workload.js';

const TIMEOUT_MS = 3_000;

/** Undefined if there is no final value yet. */
type Read = (db: Database, key: string) => Promise<number | undefined>;

async function runQueue(world: World, accounts: readonly Receipts[]): Promise<void> {
  const { plan, random } = world;
  const client = new Client(world, 'queue');
  const consumers = await Promise.all(world.running.map(({ name }) => client.connect({}, name)));
  const timeout = Math.max(TIMEOUT_MS, 15 * plan.networkMs);
  let calls = 0;
  client.repeat(150, async () => {
    const [account, cents, id] = [random.pick(accounts), random.between(1, 99), `call ${++calls}`];
    const deliveries = Array.from({ length: world.doIdsLast && random.chance(60) ? 2 : 1 }, () => {
      const write = random.pick(consumers).counter(account.key).increment(cents, { id, scope: 'charge', timeout });
      return account.deliver(id, write, cents);
    });
    await Promise.all(deliveries);
  });
}

/** Returns whether the invoice was written. */
async function writeInvoice(world: World, db: Database, account: Receipts, read: Read): Promise<boolean> {
  const { exposure, loop } = world;
  const [{ key, done }, began] = [account, loop.now];
  const value = await read(db, key).catch((error: unknown) => {
    if (!hasCode(error)) throw error;
    world.say(`no invoice for ${key}: ${error.message}`);
    return undefined;
  });
  if (value === undefined) return false;
  world.say(`invoice for ${key}: ${value}`);
  const due = sumOfAmounts(done);
  const doubts = [
    ...account.unanswered(),
    ...account.done.filter((call) => !done.includes(call)),
    ...account.losses('unsaved write', (call) => done.includes(call) && account.mayBeLost(call)),
    ...account.losses(
      'evicted writes',
      (call) => done.includes(call) && !account.mayBeLost(call) && exposure.wasInEviction(call, began),
    ),
    ...account.repeats('given up', (call) => exposure.mayBeGivenUp(call)),
  ];
  if (explain(world, value - due, doubts)) return true;
  const most = due + sumOfAmounts(doubts.filter(({ amount }) => amount > 0));
  const reason = value > most ? `its calls cost only ${most}` : `no calls explain the difference from ${due}`;
  throw new CheckFailed(`invoiced: ${key} is billed up to ${value}, but ${reason}`);
}

function invoicing(read: Read): Workload {
  return async (world) => {
    const accounts = ['ann', 'bob'].map((name) => new Receipts(world, `unbilled/{${name}}`));
    await runQueue(world, accounts);
    for (const { name } of world.running) {
      const client = new Client(world, 'invoices');
      const db = await client.connect({}, name);
      client.repeat(100, () => writeInvoice(world, db, world.random.pick(accounts), read));
    }
    return async () => {
      const client = new Client(world, 'last invoices');
      const db = await client.connect();
      for (const account of accounts)
        if (!(await client.run(() => writeInvoice(world, db, account, read))))
          throw new CheckFailed(`invoiced: ${account.key} gets no invoice after the faults`);
    };
  };
}

export const invoices: Workload = invoicing((db, key) => db.counter(key).settledValue());

/** A mistake that the check must find: the writes of all regions are here, but their duplicates are not undone yet. */
export const freshInvoices: Workload = invoicing(async (db, key) =>
  (await db.fresh()).unreachable.length === 0 ? db.counter(key).value() : undefined,
);
