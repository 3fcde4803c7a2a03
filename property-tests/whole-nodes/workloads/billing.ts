/**
 * What was billed plus what remains equals what was booked. Each switch stays at one node and has its own account, so
 * an account lies idle on the other side of a cut. A call is booked on two counters: one is taken, and one invoiced.
 *
 * Neither an eviction nor a timeout excuses a difference. Only the end of the cashier's node, or a second copy of a
 * partition, can excuse single takes.
 */
import type { Database } from '../../../src/client/index.js';
import type { Store } from '../../../src/store/api/store.js';
import { Client, outcomeOf } from '../clients.js';
import { hasCode, type World } from '../world.js';
import { type Doubt, findUnexplained, sumOfAmounts } from './doubts.js';
import { Receipts } from './receipts.js';
import { Takes } from './takes.js';
import { findOutside, readEverywhere, type Workload } from './workload.js';

const TIMEOUT_MS = 700;
/** The account of `runJobs`. */
const JOBS = 'jobs';

/** The sets `booked` and `invoices` change in one transaction with their counters, so they tell what has survived. */
function keyOf(account: string, name: 'booked' | 'invoices' | 'to take' | 'to invoice'): string {
  return `{billing ${account}}${name}`;
}

/** An entry is an amount, and a number that makes it unique. */
function sumOfEntries(store: Store, key: string): number {
  return store
    .set<string>(key)
    .values()
    .reduce((sum, entry) => sum + Number.parseInt(entry, 10), 0);
}

/** Short, to provoke retries. But a first write may have to connect to its partition, which takes several round trips. */
function timeoutOfBookings({ plan }: World): number {
  return Math.max(TIMEOUT_MS, 15 * plan.networkMs);
}

function book(world: World, db: Database, account: string, id: string): Promise<unknown> {
  return db.transaction(
    (tx) => {
      tx.set(keyOf(account, 'booked')).add(id);
      for (const name of ['to take', 'to invoice'] as const)
        tx.counter(keyOf(account, name)).increment(Number.parseInt(id, 10));
    },
    { id, timeout: timeoutOfBookings(world) },
  );
}

async function runSwitch(world: World, account: string): Promise<Receipts> {
  const { random } = world;
  const bookings = new Receipts(world, keyOf(account, 'booked'));
  const client = new Client(world, 'switch');
  const [db, elsewhere] = [await client.connect({}, account), await client.connect()];
  let calls = 0;
  client.repeat(1_500, async () => {
    const id = `${random.between(1, 99)} #${++calls}`;
    const cents = Number.parseInt(id, 10);
    await bookings.deliver(id, book(world, db, account, id), cents);
    if (world.doIdsLast && random.chance(10)) await bookings.deliver(id, book(world, elsewhere, account, id), cents);
  });
  return bookings;
}

/** Short jobs charge with `exactlyOnce` and close, so their sums are folded while the cashier takes. */
function runJobs(world: World): Receipts {
  const client = new Client(world, 'job');
  const charges = new Receipts(world, keyOf(JOBS, 'to take'));
  client.repeat(1_000, async () => {
    const db = await client.connect({ exactlyOnce: true, timeout: TIMEOUT_MS, connectTimeout: 600_000 });
    const n = world.random.between(1, 99);
    await charges.send(`charge ${n}`, db.counter(charges.key).increment(n), n);
    await db.close();
  });
  return charges;
}

/** Subtracts each invoice from its counter, with an id. */
async function runInvoices(world: World, accounts: readonly string[], durable: number): Promise<void> {
  const client = new Client(world, 'invoices');
  const db = await client.connect({ durable, durableTimeout: TIMEOUT_MS });
  const open = new Map<string, string>();
  let invoices = 0;
  const settle = async (account: string): Promise<void> => {
    const key = keyOf(account, 'to invoice');
    const id = open.get(account) ?? `${await db.counter(key).value()} #${++invoices}`;
    if (world.doIdsLast) open.set(account, id);
    await db.transaction(
      (tx) => {
        tx.set(keyOf(account, 'invoices')).add(id);
        tx.counter(key).decrement(Number.parseInt(id, 10));
      },
      { id },
    );
    open.delete(account);
  };
  client.repeat(2_000, () => {
    const account = world.random.pick(accounts);
    return outcomeOf(world, `invoice for ${account}`, settle(account));
  });
}

/** What the cashier has got of an account, and the takes that may rightly be wrong. */
type Taken = (account: string, bookings: Receipts) => { sum: number; doubts: Doubt[] };

async function runCashier(world: World, accounts: readonly string[], durable: number): Promise<Taken> {
  const { exposure, plan } = world;
  const client = new Client(world, 'cashier');
  const home = world.random.pick(world.running);
  const db = await client.connect({ durable, timeout: TIMEOUT_MS, durableTimeout: TIMEOUT_MS }, home.name);
  const takes = new Map(accounts.map((account) => [account, new Takes(world, keyOf(account, 'to take'))]));
  const waiting = new Set<string>();
  let hasCrashed = false;
  world.onCrash.add(({ name }) => void (hasCrashed ||= name === home.name));
  const take = async (account: string): Promise<void> => {
    waiting.add(account);
    await takes
      .get(account)!
      .take(db)
      .catch((error: unknown) => {
        if (!hasCode(error)) throw error;
        world.say(`take of ${account}: ${error.code}`);
      });
    waiting.delete(account);
  };
  // A take waits for its node, which may never return.
  client.repeat(2_500, async () => {
    for (const account of accounts) if (!waiting.has(account)) void take(account);
  });
  const hasKeptData = (): boolean =>
    home.isAlive || (!hasCrashed && plan.hasDisks && !world.faults.some((kind) => /leave|ambush/.test(kind)));
  return (account, bookings) => {
    const own = takes.get(account)!;
    if (plan.partitions === 1 && hasKeptData()) return { sum: own.sum, doubts: [] };
    const doubts = [...own.undelivered(), ...own.repeatable(() => true)];
    const duplicates = doubts.length === 0 ? [] : bookings.repeats('take', (one) => exposure.wasDisturbed(one));
    return { sum: own.sum, doubts: [...doubts, ...own.corrections(account === JOBS ? [] : duplicates)] };
  };
}

export const billing: Workload = async (world) => {
  const accounts = world.running.map(({ name }) => name);
  const durable = world.plan.regions.length > 1 ? world.random.below(2) : 0;
  const bookings = await Promise.all(accounts.map((account) => runSwitch(world, account)));
  await runInvoices(world, accounts, durable);
  const charges = runJobs(world);
  const takenOf = await runCashier(world, [...accounts, JOBS], durable);
  const findWrongRest = (account: string, writes: Receipts, booked: number, others: Doubt[]): string | undefined => {
    const [key, { sum, doubts }] = [keyOf(account, 'to take'), takenOf(account, writes)];
    const copies = readEverywhere(world, key, (store) => store.counter(key).value());
    return findUnexplained(world, key, copies, booked - sum, [...others, ...doubts]);
  };
  const findDifference = (account: string, writes: Receipts): string | undefined => {
    const sumOf = (key: string): number => readEverywhere(world, key, (store) => sumOfEntries(store, key))[0]!.value;
    const [booked, key] = [sumOf(writes.key), keyOf(account, 'to invoice')];
    return (
      writes.findWrongId((store) => store.set(writes.key).values()) ??
      findOutside(world, key, (store) => store.counter(key).value(), booked - sumOf(keyOf(account, 'invoices'))) ??
      findWrongRest(account, writes, booked, [])
    );
  };
  return async () => {
    for (const [i, account] of accounts.entries())
      await world.eventually('billed', () => findDifference(account, bookings[i]!));
    await world.eventually('billed', () =>
      findWrongRest(JOBS, charges, sumOfAmounts(charges.done), [...charges.unanswered(), ...charges.losses()]),
    );
    const { sum, doubts } = takenOf(JOBS, charges);
    if (sum > 0 && doubts.length === 0) world.noteTrial('take of a closed session');
  };
};
