/**
 * Each invoice is right when it is written: the recipe of docs/build/billing.md. A queue delivers many calls to two nodes,
 * so both sides of a network partition count them.
 */
import { DEFAULT_ID_RETENTION_MS } from '../../../src/base/limits.js';
import type { Database } from '../../../src/client/index.js';
import { CheckFailed } from '../../../src/testing/simulator/check-failed.js';
import { Client, outcomeOf } from '../clients.js';
import { excuse } from '../excuses.js';
import { hasCode, type World } from '../world.js';
import type { Workload } from './workload.js';

const TIMEOUT_MS = 3_000;

interface Account {
  readonly key: string;
  /** The sums of the calls that may have been recorded, and of those that were answered. */
  sent: number;
  answered: number;
  /** What has been billed. */
  mark: number;
}

/** Undefined if there is no final value yet. */
type Read = (db: Database, key: string) => Promise<number | undefined>;

async function runQueue(world: World, accounts: readonly Account[]): Promise<void> {
  const { plan, random } = world;
  const client = new Client(world, 'queue');
  const consumers = await Promise.all(world.running.map(({ name }) => client.connect({}, name)));
  const redelivers = !excuse(world, 'forgotten id', plan.idRetentionMs < DEFAULT_ID_RETENTION_MS);
  const timeout = Math.max(TIMEOUT_MS, 15 * plan.networkMs);
  let calls = 0;
  client.repeat(150, async () => {
    const [account, cents, id] = [random.pick(accounts), random.between(1, 99), `call ${++calls}`];
    account.sent += cents;
    const deliveries = Array.from({ length: redelivers && random.chance(60) ? 2 : 1 }, () => {
      const write = random.pick(consumers).counter(account.key).increment(cents, { id, scope: 'charge', timeout });
      return outcomeOf(world, `record ${id} of ${cents} for ${account.key}`, write);
    });
    if ((await Promise.all(deliveries)).includes('done')) account.answered += cents;
  });
}

/** Returns whether the invoice was written. */
async function writeInvoice(world: World, db: Database, account: Account, read: Read): Promise<boolean> {
  const { key, answered } = account;
  const value = await read(db, key).catch((error: unknown) => {
    if (!hasCode(error)) throw error;
    world.say(`no invoice for ${key}: ${error.message}`);
    return undefined;
  });
  if (value === undefined) return false;
  world.say(`invoice for ${key}: ${value} after ${account.mark}`);
  account.mark = Math.max(account.mark, value);
  if (value > account.sent && !excuse(world, 'given up', world.evicted.size > 0 && world.mayHaveBeenFull(0)))
    throw new CheckFailed(`invoiced: ${key} is billed up to ${value}, but its calls cost only ${account.sent}`);
  const isShort =
    value < answered &&
    !excuse(world, 'unsaved write', world.incidents.hasCrashSince(0)) &&
    !excuse(world, 'evicted writes', world.evicted.size > 0);
  if (isShort) throw new CheckFailed(`invoiced: ${key} is billed up to ${value}, but ${answered} were answered before`);
  return true;
}

function invoicing(read: Read): Workload {
  return async (world) => {
    const accounts = ['ann', 'bob'].map((name) => ({ key: `unbilled/{${name}}`, sent: 0, answered: 0, mark: 0 }));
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
