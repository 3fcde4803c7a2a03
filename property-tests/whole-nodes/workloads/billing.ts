/**
 * What was billed plus what remains equals what was booked. Each switch stays at one node and has its own account, so
 * an account lies idle on the other side of a cut. A call is booked on two counters: one is taken, and one invoiced.
 *
 * Neither an eviction nor a timeout excuses a difference. Only the end of the cashier's node can excuse one, for takes.
 */
import { DEFAULT_ID_RETENTION_MS } from '../../../src/base/limits.js';
import type { Database } from '../../../src/client/index.js';
import type { Store } from '../../../src/store/api/store.js';
import { excuse } from '../excuses.js';
import { Client, outcomeOf } from '../clients.js';
import { hasCode, type World } from '../world.js';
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

/** After a shorter retention, a second delivery is rightly a new write. */
function doIdsLast(world: World): boolean {
  return !excuse(world, 'forgotten id', world.plan.idRetentionMs < DEFAULT_ID_RETENTION_MS);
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

async function runSwitch(world: World, account: string): Promise<void> {
  const { random } = world;
  const client = new Client(world, 'switch');
  const [db, elsewhere] = [await client.connect({}, account), await client.connect()];
  let calls = 0;
  client.repeat(1_500, async () => {
    const id = `${random.between(1, 99)} #${++calls}`;
    await outcomeOf(world, `book ${id} for ${account}`, book(world, db, account, id));
    if (doIdsLast(world) && random.chance(10))
      await outcomeOf(world, `book ${id} again`, book(world, elsewhere, account, id));
  });
}

/**
 * Short jobs charge with `exactlyOnce` and close, so their sums are folded while the cashier takes. Returns a function for
 * the least and the most that they have charged.
 */
function runJobs(world: World): () => readonly [least: number, most: number] {
  const client = new Client(world, 'job');
  let [least, most] = [0, 0];
  client.repeat(1_000, async () => {
    const db = await client.connect({ exactlyOnce: true, timeout: TIMEOUT_MS, connectTimeout: 600_000 });
    const n = world.random.between(1, 99);
    const outcome = await outcomeOf(world, `charge ${n}`, db.counter(keyOf(JOBS, 'to take')).increment(n));
    if (outcome === 'done') least += n;
    if (outcome !== 'refused') most += n;
    await db.close();
  });
  // No set tells which charges have survived a crash.
  return () => [world.incidents.hasCrashSince(0) ? 0 : least, most];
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
    if (doIdsLast(world)) open.set(account, id);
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

/** Returns a function for the sum that the cashier has got of an account; undefined if that may rightly be wrong. */
async function runCashier(
  world: World,
  accounts: readonly string[],
  durable: number,
): Promise<(account: string) => number | undefined> {
  // Two copies of a partition can both hand out an amount.
  const { partitions, splits = 0 } = world.plan;
  if (excuse(world, 'take', partitions > 1 || splits > 0)) return () => undefined;
  const client = new Client(world, 'cashier');
  const home = world.random.pick(world.running);
  const db = await client.connect({ durable, timeout: TIMEOUT_MS, durableTimeout: TIMEOUT_MS }, home.name);
  const billed = new Map(accounts.map((account) => [account, 0]));
  const waiting = new Set<string>();
  let hasCrashed = false;
  world.onCrash.add(({ name }) => void (hasCrashed ||= name === home.name));
  const take = async (account: string): Promise<void> => {
    waiting.add(account);
    const amount = await db
      .counter(keyOf(account, 'to take'))
      .take()
      .catch((error: unknown) => {
        if (!hasCode(error)) throw error;
        world.say(`take of ${account}: ${error.code}`);
        return Number(error.result ?? 0);
      });
    world.say(`has taken ${amount} of ${account}`);
    billed.set(account, billed.get(account)! + amount);
    waiting.delete(account);
  };
  // A take waits for its node, which may never return.
  client.repeat(2_500, async () => {
    for (const account of accounts) if (!waiting.has(account)) void take(account);
  });
  const hasKeptData = (): boolean =>
    home.isAlive || (!hasCrashed && world.plan.hasDisks && !world.faults.some((kind) => /leave|ambush/.test(kind)));
  return (account) => (excuse(world, 'take', !hasKeptData()) ? undefined : billed.get(account));
}

export const billing: Workload = async (world) => {
  const accounts = world.running.map(({ name }) => name);
  const durable = world.plan.regions.length > 1 ? world.random.below(2) : 0;
  await Promise.all(accounts.map((account) => runSwitch(world, account)));
  await runInvoices(world, accounts, durable);
  const charged = runJobs(world);
  const takenOf = await runCashier(world, [...accounts, JOBS], durable);
  const findDifference = (account: string): string | undefined => {
    const sumOf = (key: string): number => readEverywhere(world, key, (store) => sumOfEntries(store, key))[0]!.value;
    const [booked, taken] = [sumOf(keyOf(account, 'booked')), takenOf(account)];
    const compare = (key: string, billed: number): string | undefined =>
      findOutside(world, key, (store) => store.counter(key).value(), booked - billed);
    return (
      compare(keyOf(account, 'to invoice'), sumOf(keyOf(account, 'invoices'))) ??
      (taken === undefined ? undefined : compare(keyOf(account, 'to take'), taken))
    );
  };
  return async () => {
    for (const account of accounts) await world.eventually('billed', () => findDifference(account));
    const [[least, most], taken, key] = [charged(), takenOf(JOBS), keyOf(JOBS, 'to take')];
    if (taken === undefined) return;
    await world.eventually('billed', () =>
      findOutside(world, key, (store) => store.counter(key).value(), least - taken, most - taken),
    );
    if (taken > 0) world.noteTrial('take of a closed session');
  };
};
