/**
 * Counters with `durableOnly` under reboots and restored snapshots of one, two and all nodes. The rights of a confirmed
 * debit that a crash has erased stay frozen, and a node that crashes alone freezes nothing.
 *
 * Each first node debits an account of its own, so that rights which another node freezes cannot hide a wrong thaw. These
 * balances are so large that every published limit covers all debits. A small, shared one is sold out through the SDK.
 */
import { partitionOfKey } from '../../../src/base/hash-slot.js';
import type { Counter } from '../../../src/store/data-types/handles/counter.js';
import type { Store } from '../../../src/store/api/store.js';
import { CheckFailed } from '../../../src/testing/simulator/check-failed.js';
import { Client, type Outcome } from '../clients.js';
import { excuse } from '../excuses.js';
import { converge, isCalm } from '../settling.js';
import { hasCode, holdingsOf, type Process, type World } from '../world.js';
import { SAVED_MS } from '../incidents.js';
import { explain, sumOfAmounts } from './doubts.js';
import { Receipts } from './receipts.js';
import { erasedUses } from './stock.js';
import { findOutside, readEverywhere, type Workload } from './workload.js';

const OPTIONS = { min: 0, durableOnly: true };
const [LARGE, SMALL] = [1e12, 600];
const SHARED = 'credit';

interface Account {
  readonly key: string;
  /** The node that debits it. */
  readonly home?: string;
  readonly paidIn: number;
  readonly debits: Receipts;
}

function confirmedOf({ debits }: Account): number {
  return -sumOfAmounts(debits.done);
}

/** What the faults so far allow. */
class History {
  /** Whether a node has started or ended while a crashed one had not recovered. */
  hasOverlap = false;
  /** Whether a snapshot may have erased a published limit, which lets any bounded counter use rights twice. */
  mayLackLimit = false;
  /** Whether a snapshot was taken while a node was between two limits, so that even a large balance had none. */
  hasUnsteadySnapshot = false;

  constructor(world: World) {
    const { loop } = world;
    let [isRecovering, calmSince, hasSnapshot] = [false, 0, false];
    const noteOverlap = (): void => {
      this.hasOverlap ||= isRecovering;
      this.mayLackLimit ||= isRecovering && hasSnapshot;
    };
    world.onFault.add((kind) => {
      hasSnapshot ||= kind === 'snapshot';
      this.hasUnsteadySnapshot ||= kind === 'snapshot' && (!isCalm(world) || loop.now - calmSince < SAVED_MS);
      noteOverlap();
      calmSince = loop.now;
    });
    world.onCrash.add(() => {
      noteOverlap();
      if (!isRecovering && world.processes.size - world.running.length > 1) this.hasOverlap = true;
      this.hasOverlap ||= world.network.cuts.size > 0 || world.running.some((one) => !one.isReady || one.isEnding);
      [isRecovering, calmSince] = [true, loop.now];
    });
    world.runIn(loop.operator, async () => {
      for (; !world.isHealed; await loop.pass(100)) {
        if (!isCalm(world)) calmSince = loop.now;
        isRecovering &&= loop.now - calmSince < 400;
      }
    });
  }
}

/**
 * Debits through the embedded API, in whichever process the node has, and checks the claim of witnesses.ts itself.
 * Returns a search for a balance that differs from the receipts of its debits.
 */
function debitAtHome(world: World, account: Account): () => string | undefined {
  const { loop, plan, random } = world;
  const { key, home = '' } = account;
  const confirmedBy = new Map<number, number>();
  let count = 0;
  const receipts = (store: Store, incarnation: number): Counter => store.counter(`${key}/${incarnation}`);
  const debit = async (process: Process): Promise<void> => {
    const holding = holdingsOf(process).find(({ partition }) => partition === partitionOfKey(key, plan.partitions));
    if (holding === undefined || process.isEnding === true) return;
    const { incarnation } = holding.parts.engine.replica;
    const { witnessedSince } = holding.parts.engine.rights.evidence;
    for (const [earlier, sum] of confirmedBy)
      if (earlier >= witnessedSince && receipts(holding.node.store, earlier).value() < sum)
        throw new CheckFailed(`oversold: ${home} trusts its witnesses, but lacks debits that ${earlier} has confirmed`);
    const n = random.between(1, 9);
    confirmedBy.getOrInsert(incarnation, 0);
    const charge = (store: Store): void => {
      store.bounded(key, OPTIONS).decrement(n);
      receipts(store, incarnation).increment(n);
    };
    const outcome = process.node!.acquire(charge, { key, durable: 1, timeoutMs: 1_000 }).then(
      (): Outcome => 'done',
      (error: unknown) => (hasCode(error) ? (error.mayBeDone ? 'unknown' : 'refused') : Promise.reject(error)),
    );
    if ((await account.debits.follow(`debit ${++count}`, outcome, -n)) !== 'done') return;
    confirmedBy.set(incarnation, (confirmedBy.get(incarnation) ?? 0) + n);
    world.say(`debit ${n} from ${key}`);
  };
  world.runIn(loop.operator, async () => {
    for (; !world.isHealed; await loop.pass(random.below(400)))
      for (const process of world.running) if (process.name === home) world.runIn(process, () => debit(process));
  });
  const paidIn = (store: Store): number =>
    confirmedBy.keys().reduce((sum, one) => sum + receipts(store, one).value(), store.bounded(key).value());
  return () => findOutside(world, key, paidIn, account.paidIn);
}

function frozenIn(world: World, { key, home }: Account): number {
  const all = readEverywhere(world, key, (store) => store.bounded(key).lost().down);
  // Rights follow a partition to other nodes.
  const own = all.filter(({ node }) => home === undefined || world.plan.partitions > 1 || node === home);
  return own.reduce((sum, { value }) => sum + value, 0);
}

/** Undefined once the frozen rights cover the confirmed debits that the value lacks. */
function findUncovered(world: World, account: Account, isUnknowable: boolean): string | undefined {
  const { key, paidIn, debits } = account;
  const [value = 0] = readEverywhere(world, key, (store) => store.bounded(key).value()).map((one) => one.value);
  const [erased, frozen] = [value - (paidIn - confirmedOf(account)), frozenIn(world, account)];
  if (erased <= frozen || (isUnknowable && explain(world, erased - frozen, erasedUses(debits)))) return undefined;
  return `${key} lacks confirmed debits of ${erased}, but only ${frozen} are frozen`;
}

export const credit: Workload = async (world) => {
  const { loop, plan, random } = world;
  const shared: Account = { key: SHARED, paidIn: SMALL, debits: new Receipts(world, SHARED) };
  const own = world.running.map(({ name }): Account => ({
    key: `credit/{${name}}`,
    home: name,
    paidIn: LARGE,
    debits: new Receipts(world, `credit/{${name}}`),
  }));
  const client = new Client(world, 'switch');
  const db = await client.connect({ durable: 1 });
  for (const { key, home, paidIn } of [shared, ...own]) {
    const payer = home === undefined ? db : await client.connect({ durable: 1 }, home);
    await client.run(() => payer.bounded(key, OPTIONS).increment(paidIn));
    if (payer !== db) await client.run(() => payer.close());
  }
  const history = new History(world);
  const sell = async (n: number): Promise<boolean> => {
    const debit = db.bounded(SHARED, OPTIONS).decrement(n, { timeoutMs: 1_000 });
    if ((await shared.debits.send(`spend ${n}`, debit, -n)) !== 'done') return false;
    const excess = confirmedOf(shared) - SMALL;
    if (excess > 0 && !(history.mayLackLimit && explain(world, excess, erasedUses(shared.debits))))
      throw new CheckFailed(`oversold: ${SMALL + excess} of ${SMALL} were spent`);
    return true;
  };
  client.repeat(300, () => sell(random.between(1, 9)));
  const searches = own.map((account) => debitAtHome(world, account));
  await loop.pass(2 * SAVED_MS);
  return async () => {
    // Rights that exist twice show only when all are used.
    await client.run(async () => {
      for (let n = 64; n >= 1;) if (!(await sell(n))) n /= 4;
    });
    await converge(world);
    const isUnknowable = history.mayLackLimit && history.hasUnsteadySnapshot;
    for (const account of own)
      await world.eventually('oversold', () => findUncovered(world, account, isUnknowable), 10_000);
    for (const { key, paidIn, debits } of [shared, ...own])
      await world.eventually('balance', () => debits.findWrongSum((store) => store.bounded(key).value() - paidIn));
    for (const findWrong of searches) await world.eventually('balance', findWrong);
    const frozen = [shared, ...own].find((account) => frozenIn(world, account) > 0);
    // A partition is repaired by a new copy, which is a further start.
    const mayFreeze = history.hasOverlap || (plan.partitions > 1 && plan.repairAfterMs < 60_000);
    if (frozen !== undefined && !excuse(world, 'frozen rights', frozen.key, mayFreeze))
      throw new CheckFailed(
        `frozen: ${frozenIn(world, frozen)} of ${frozen.key}, although each node has crashed alone`,
      );
  };
};
