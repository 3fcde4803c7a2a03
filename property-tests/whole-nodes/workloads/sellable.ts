/** A balance that is paid in, spent and given credit is never overdrawn, and only what crashes explain is frozen. */
import type { BoundedOptions } from '../../../src/store/data-types/handles/bounded.js';
import { CheckFailed } from '../../../src/testing/simulator/check-failed.js';
import { excuse } from '../excuses.js';
import { Client, outcomeOf } from '../clients.js';
import { contend, contendForDeposit } from './debits.js';
import { type Doubt, explain, sumOfAmounts } from './doubts.js';
import { Receipts } from './receipts.js';
import { erasedUses, noteSoldOut, watchForgetfulCrashes } from './stock.js';
import { readEverywhere, type Workload } from './workload.js';
import { converge, settle } from '../settling.js';
import { holdingsOf, type World } from '../world.js';
import { SAVED_MS } from '../incidents.js';
import { finish } from '../../../src/base/steps.js';
import type { Database } from '../../../src/client/index.js';

const KEY = 'balance';
const CREDIT = 50;

/** The most that may be frozen, by "After a crash" in docs/reference/types/bounded.md. */
class FrozenRights {
  readonly #world: World;
  readonly #uses: { readonly n: number; answeredAt: number }[] = [];
  /** The share of all rights that no crash can have frozen as a reserved amount. */
  #freeShare = 1;
  #lostUses = 0;
  readonly #deposits: { readonly n: number; readonly at: number }[] = [];
  /** A node that is cut off reserves its deposits whole, and not half of them. */
  #depositsInCuts = 0;

  constructor(world: World) {
    const { incidents, plan } = world;
    this.#world = world;
    world.onCrash.add(({ name }, losesPower) => {
      const hasDiskFailed = incidents.since(0, 'disk').some(({ nodes }) => nodes.includes(name));
      if (!plan.hasDisks || losesPower || hasDiskFailed) {
        this.#freeShare *= world.processes.size > 1 ? 1 / 2 : 0;
        const cutSince = Math.min(...incidents.since(world.loop.now, 'cut').map(({ from }) => from));
        for (const { n, at } of this.#deposits.splice(0)) if (at >= cutSince) this.#depositsInCuts += n;
      }
      const savedUntil = incidents.lastSmoothRun(name, SAVED_MS);
      for (const { n, answeredAt } of this.#uses) if (answeredAt >= savedUntil) this.#lostUses += n;
    });
  }

  during<T>(n: number, spending: Promise<T>): Promise<T> {
    const use = { n, answeredAt: Infinity };
    this.#uses.push(use);
    return spending.finally(() => (use.answeredAt = this.#world.loop.now));
  }

  noteDeposit(n: number): void {
    this.#deposits.push({ n, at: this.#world.loop.now });
  }

  check(frozen: number, allRights: number): void {
    const world = this.#world;
    const freeShare = Math.min(this.#freeShare, hasRevokedLog(world) ? 1 / 2 : 1);
    const most = Math.ceil((1 - freeShare) * allRights + freeShare * this.#depositsInCuts) + 2 * this.#lostUses;
    if (frozen > most)
      throw new CheckFailed(`frozen: ${frozen} of ${allRights} rights, but crashes explain only ${most}`);
    excuse(world, 'frozen rights', `${frozen} of ${KEY}`, frozen > 0);
    if (world.incidents.hasCrashSince(0) && most < allRights) world.noteTrial('frozen rights');
    noteSoldOut(world);
  }
}

/** A failed disk leaves a log incomplete, so that even an orderly stop in a cut freezes the reserved amount. */
function hasRevokedLog({ incidents, running }: World): boolean {
  return running
    .filter(({ name }) => incidents.since(0, 'disk').some(({ nodes }) => nodes.includes(name)))
    .flatMap(holdingsOf)
    .flatMap(({ parts }) => [...(parts.engine.rights.evidence.spendingRecord?.earlier.values() ?? [])])
    .some((log) => !log.isCompleteAfter(Infinity));
}

/** Then all their rights are frozen. `recoverAndSell` checks them later. */
function wereSeveralEvicted({ loop, running: [first] }: World): boolean {
  return loop.inspect(first!, () => first!.node!.parts.engine.rights.evicted.haveCompany);
}

/** After `merganser rights --recover` at each node, exactly the rest can be sold. It frees lost uses too, so it comes last. */
async function recoverAndSell(world: World, client: Client, balance: ReturnType<Database['bounded']>): Promise<void> {
  await converge(world);
  let left = (await client.run(() => balance.value())) + CREDIT;
  await world.eventually('sellable', async () => {
    for (const process of world.running)
      await world.loop.call(process, () => {
        const { frozenRights } = world.program.import('node/cluster/frozen-rights.js');
        const stores = holdingsOf(process).map(({ parts }) => parts.engine);
        finish(frozenRights(process.node!.parts.engine, stores, '', /* recovers */ true));
      });
    const n = Math.max(1, Math.ceil(left / 1.1));
    const outcome = await client.run(() => outcomeOf(world, `spend ${n}`, balance.decrement(n, { timeoutMs: 1_000 })));
    if (outcome === 'done' && (left -= n) < 0) throw new CheckFailed(`oversold: by ${-left} after a recovery`);
    return left <= 0 && outcome !== 'done' ? undefined : `${left} cannot be spent after a recovery`;
  });
}

/** Sells until a refusal. Returns the frozen rights, unless those of several evicted nodes make them unknown. */
async function sellOut(
  world: World,
  client: Client,
  balance: ReturnType<Database['bounded']>,
  limits: BoundedOptions,
  noteSale: (n: number) => void,
): Promise<number | undefined> {
  let most = Infinity;
  let frozen: number | undefined;
  await world.eventually('sellable', async () => {
    // The operator evicts a destroyed node once it counts as down.
    await settle(world);
    const doubts = readEverywhere(world, KEY, (store) => store.bounded(KEY, limits).lost().down).map(
      ({ value }) => value,
    );
    const doubt = doubts.reduce((sum, n) => sum + n, 0);
    const left = (await client.run(() => balance.value())) + CREDIT - doubt;
    // Rights that exist twice hide behind the doubt, so go on until a refusal.
    const n = Math.max(1, Math.min(most, Math.ceil(left / 1.1)));
    const outcome = await client.run(() => outcomeOf(world, `spend ${n}`, balance.decrement(n, { timeoutMs: 1_000 })));
    if (outcome === 'done') noteSale(n);
    if (wereSeveralEvicted(world)) {
      if (outcome !== 'done') most = n >> 2;
      return most === 0 ? undefined : `${left} are left`;
    }
    if (left > 0 || outcome === 'done') return `${left} cannot be spent beside the doubt of ${doubts.join(' + ')}`;
    frozen = doubt;
    return undefined;
  });
  return frozen;
}

export const sellable: Workload = async (world) => {
  const { loop, plan, random } = world;
  const limits = { min: 0, initial: random.pick([0, 0, 300]) };
  const mayRepeatRights = watchForgetfulCrashes(world, KEY);
  const frozen = new FrozenRights(world);
  const writes = new Receipts(world, KEY);
  const duplicates: Doubt[] = [];
  let [paidIn, credit, sold] = [limits.initial, 0, 0];
  const noteSale = (n: number): void => {
    sold += n;
    const excess = sold - paidIn - credit;
    if (excess > 0 && !explain(world, excess, [...duplicates, ...(mayRepeatRights() ? erasedUses(writes) : [])]))
      throw new CheckFailed(`oversold: ${sold} of ${paidIn + credit} were spent`);
  };
  for (const client of [new Client(world, 'switch'), new Client(world, 'switch')]) {
    const db = await client.connect();
    const balance = db.bounded(KEY, limits);
    let connections = 0;
    db.on('connected', () => connections++);
    client.repeat(600, async () => {
      const n = random.between(1, 9);
      if (paidIn === 0 || random.chance(5)) {
        const before = connections;
        paidIn += 40 * n;
        frozen.noteDeposit(40 * n);
        await writes.send(`pay in ${40 * n}`, balance.increment(40 * n), 40 * n);
        // Another node may repeat a write whose answer was lost.
        const [what, amount] = [`the deposit up to ${paidIn}`, 40 * n * (connections - before)];
        if (amount > 0) duplicates.push({ what, amount, excuse: 'used duplicate', isPartial: true });
      } else if (random.chance(2)) {
        credit = CREDIT;
        await outcomeOf(world, 'give credit', balance.lowerMin(-CREDIT));
      } else if (
        (await frozen.during(n, writes.send(`spend ${n}`, balance.decrement(n, { timeoutMs: 300 }), -n))) === 'done'
      )
        noteSale(n);
    });
  }
  await loop.pass(plan.hasDisks ? 1_500 : 500);
  return async () => {
    await world.eventually('balance', () =>
      writes.findWrongSum(
        (store) => store.bounded(KEY, limits).value() - limits.initial,
        [...writes.losses(), ...duplicates],
      ),
    );
    // After all nodes were down without data, the operator confirms the cluster again.
    const [first] = world.running;
    const isForgotten =
      !plan.hasDisks && world.running.every(({ node }) => node?.parts.engine.replica.cluster.knowsAllNodes() === false);
    if (first !== undefined && excuse(world, 'lost machine', 'the list of members', isForgotten))
      world.runIn(first, () => first.node?.bootstrap());
    const client = new Client(world, 'last');
    const balance = (await client.connect({}, random.pick(world.running).name)).bounded(KEY, limits);
    credit = CREDIT;
    await client.run(() => balance.lowerMin(-CREDIT));
    world.lastChecks.push(() => recoverAndSell(world, client, balance));
    await contendForDeposit(world, client, 'last credit');
    // The operator evicts a destroyed node once it counts as down.
    await settle(world);
    const isFrozen = excuse(world, 'frozen rights', 'those of several evicted nodes', wereSeveralEvicted(world));
    if (!isFrozen && random.chance(50)) noteSale(await contend(world, { key: KEY, limits, min: -CREDIT }));
    const rest = await sellOut(world, client, balance, limits, noteSale);
    if (rest !== undefined) frozen.check(rest, paidIn + sumOfAmounts(duplicates) + credit);
  };
};
