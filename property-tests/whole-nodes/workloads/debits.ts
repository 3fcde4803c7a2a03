/** A debit that the balance covers, and that is retried while all members are linked, succeeds. */
import type { BoundedOptions } from '../../../src/store/data-types/handles/bounded.js';
import { CheckFailed } from '../../../src/testing/simulator/check-failed.js';
import { Client, outcomeOf } from '../clients.js';
import { excuse } from '../excuses.js';
import type { Period } from '../incidents.js';
import type { World } from '../world.js';
import { readEverywhere, type Workload } from './workload.js';

const RETRY_MS = 300;

export interface Account {
  readonly key: string;
  readonly limits: BoundedOptions;
  readonly min: number;
}

/** What the balance covers, apart from frozen rights. */
function coveredBy(world: World, { key, limits, min }: Account): number {
  const copies = readEverywhere(world, key, (store) => {
    const counter = store.bounded(key, limits);
    return { value: counter.value(), frozen: counter.lost().down };
  }).map(({ value }) => value);
  return Math.min(...copies.map(({ value }) => value)) - min - copies.reduce((sum, { frozen }) => sum + frozen, 0);
}

/**
 * In a healed cluster, a client of each node wants a large part of the balance, and some want more than all. Each
 * retries until the rest covers no debit. Returns the sum of the granted ones.
 */
export async function contend(world: World, account: Account): Promise<number> {
  const { key, limits } = account;
  const { loop, random } = world;
  const covered = coveredBy(world, account);
  if (covered <= 0) return 0;
  const debits = await Promise.all(
    world.running.map(async ({ name }) => {
      const client = new Client(world, 'debtor');
      const n = Math.ceil((covered * random.pick([30, 55, 70, 90, 100, 100, 150])) / 100);
      return { name, client, n, db: await client.connect({}, name), isDone: false };
    }),
  );
  const over = new AbortController();
  const retries = debits.map((debit) =>
    debit.client.run(async () => {
      const { db, n } = debit;
      for (; !over.signal.aborted && !debit.isDone; await loop.pass(random.below(RETRY_MS))) {
        const debiting = db.bounded(key, limits).decrement(n, { timeoutMs: 0 });
        debit.isDone = (await outcomeOf(world, `debit ${n} from ${key}`, debiting)) === 'done';
      }
      await db.close();
    }),
  );
  await world.eventually('debit', () => {
    const left = coveredBy(world, account);
    const waiting = debits.find(({ isDone, n }) => !isDone && n <= left);
    return waiting && `${waiting.name} refuses ${waiting.n} of ${key}, although ${left} can be spent`;
  });
  over.abort();
  await Promise.all(retries);
  if (debits.length > 1) world.noteTrial('contended debit');
  return debits.reduce((sum, { isDone, n }) => sum + (isDone ? n : 0), 0);
}

/** Lets the nodes contend for a new account. */
export async function contendForDeposit(world: World, client: Client, key: string): Promise<void> {
  const account = { key, limits: { min: 0 }, min: 0 };
  const deposit = world.random.pick([1, 10, 100, 10_000]);
  const db = await client.connect({}, world.random.pick(world.running).name);
  await client.run(() => db.bounded(key, account.limits).increment(deposit));
  await world.eventually('debit', () => (coveredBy(world, account) === deposit ? undefined : `${key} is not paid in`));
  const sold = await contend(world, account);
  if (sold > deposit) throw new CheckFailed(`oversold: ${sold} of ${deposit} were spent of ${key}`);
}

/**
 * A switch admits each phone call with a transaction that debits a balance, and hangs up without waiting. The deposits
 * arrive at any node, so most debits wait for rights. The hang-up must still follow its admission.
 */
export const admissions: Workload = async (world) => {
  const { loop, plan, random } = world;
  const limits = { min: 0 };
  const client = new Client(world, 'switch');
  const [db, bank] = [await client.connect(), await client.connect()];
  const hungUp = new Map<string, Period>();
  let [calls, connections] = [0, 0];
  db.on('connected', () => connections++);
  client.repeat(1_000, async () => {
    const [id, key] = [`{admission}${++calls}`, `{admission}balance ${calls % 3}`];
    const durable = plan.regions.length > 1 ? random.below(2) : 0;
    await outcomeOf(world, `deposit to ${key}`, bank.bounded(key, limits).increment(100));
    const [from, connection] = [loop.now, connections];
    const admission = db.transaction(
      (tx) => {
        tx.bounded(key, limits).decrement(random.pick([10, 90, 150]));
        tx.collection('admitted').set(id, { state: 'ringing' });
      },
      { durable, timeoutMs: 500 },
    );
    const hangUp = db.collection('admitted').delete(id);
    const [admitted, ended] = await Promise.all([
      outcomeOf(world, `admit ${id}`, admission),
      outcomeOf(world, `hang up ${id}`, hangUp),
    ]);
    world.exposure.sample();
    if (ended === 'done') hungUp.set(id, { from, until: loop.now });
    // After a failover, the deletion can reach a node that lacks the admission. lives/ checks the repair of that.
    const hasStayed = plan.partitions > 1 ? !world.wasUnsettled({ from, until: Infinity }) : connection === connections;
    if (admitted !== 'done' || ended !== 'done' || !hasStayed) return;
    if (!(await hangUp)) throw new CheckFailed(`overtaken: the hang-up of ${id} has found no call`);
    world.noteTrial('hang-up behind a debit');
  });
  const isBack = ([id, period]: [string, Period]): boolean =>
    readEverywhere(world, id, (store) => store.collection('admitted').get(id)).some(
      ({ value }) => value !== undefined,
    ) && !excuse(world, 'unsaved write', `the hang-up of ${id}`, world.exposure.mayBeLost(id, period));
  return () =>
    world.eventually('returned', () => hungUp.entries().find(isBack)?.[0].concat(' exists after its hang-up'));
};
