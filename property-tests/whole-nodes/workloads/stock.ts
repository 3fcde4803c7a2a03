/** A bounded counter is never oversold, and no node shows a value below its limit. */
import { partitionOfKey } from '../../../src/base/hash-slot.js';
import { CheckFailed } from '../../../src/testing/simulator/check-failed.js';
import { Client } from '../clients.js';
import { converge, isCalm } from '../settling.js';
import type { World } from '../world.js';
import { SAVED_MS } from '../incidents.js';
import { type Doubt, explain } from './doubts.js';
import { Receipts } from './receipts.js';
import { findOutside, type Workload } from './workload.js';

const KEY = 'stock';

/** Whether a crash erases the log of the rights that its node has used. */
function isForgetful({ plan }: World, losesPower: boolean): boolean {
  return !plan.hasDisks || (losesPower && plan.fsync !== 'always');
}

/**
 * Returns a test for whether rights may have been used twice: a node has crashed together with all that knew its
 * reserved amount. A crash is over once all nodes have been ready and linked for a while.
 */
export function watchForgetfulCrashes(world: World, key: string): () => boolean {
  const { loop, plan } = world;
  let [isRecovering, haveOverlapped, disturbedAt] = [false, false, 0];
  world.onCrash.add((_, losesPower) => {
    if (!isForgetful(world, losesPower) || plan.severity !== 'any') return;
    // Only the disk of a lone node knows its reserved amount.
    haveOverlapped ||=
      isRecovering || (plan.nodes === 1 && world.incidents.since(loop.now - SAVED_MS, 'disk').length > 0);
    [isRecovering, disturbedAt] = [true, loop.now];
  });
  world.runIn(loop.operator, async () => {
    for (; !world.isHealed; await loop.pass(250)) {
      if (!isRecovering) continue;
      if (!isCalm(world)) disturbedAt = loop.now;
      isRecovering = loop.now - disturbedAt < SAVED_MS;
    }
  });
  return () => haveOverlapped || world.lostPartitions.has(partitionOfKey(key, plan.partitions));
}

/** The rights of each debit that a crash may have erased can be used again, also in part. */
export function erasedUses(writes: Receipts): Doubt[] {
  const debits = writes.losses('erased use').filter(({ amount }) => amount > 0);
  return debits.map((debit) => ({ ...debit, isPartial: true }));
}

export function noteSoldOut(world: World): void {
  world.noteTrial(world.incidents.hasCrashSince(0) ? 'sold out after a crash' : 'sold out');
}

export const stock: Workload = async (world) => {
  const { loop, plan, random } = world;
  const limits = { min: 0, initial: random.pick([20, 100, 400]) };
  const sales = new Receipts(world, KEY);
  let sold = 0;
  const mayRepeatRights = watchForgetfulCrashes(world, KEY);
  const check = (): void => {
    const wrong = findOutside(world, KEY, (store) => store.bounded(KEY, limits).value(), 0, limits.initial);
    if (wrong !== undefined) throw new CheckFailed(`oversold: ${wrong}`);
    if (sold > limits.initial && !(mayRepeatRights() && explain(world, sold - limits.initial, erasedUses(sales))))
      throw new CheckFailed(`oversold: ${sold} of ${limits.initial} were sold`);
  };
  const finishers: (() => Promise<void>)[] = [];
  for (const client of [new Client(world, 'shop'), new Client(world, 'shop')]) {
    const db = await client.connect();
    db.on('connected', ({ node }) => world.say(`connected to ${node}`));
    const sell = async (n: number): Promise<boolean> => {
      const sale = db.bounded(KEY, limits).decrement(n, { timeoutMs: 300 });
      const isSold = (await sales.send(`sell ${n}`, sale, -n)) === 'done';
      if (isSold) sold += n;
      check();
      return isSold;
    };
    client.repeat(500, () => sell(random.between(1, 4)));
    // Rights that exist twice show only when all are used.
    finishers.push(() =>
      client.run(async () => {
        for (let n = 64; n >= 1;) if (!(await sell(n))) n /= 4;
      }),
    );
  }
  await loop.pass(plan.hasDisks ? 1_500 : 500);
  return async () => {
    await Promise.all(finishers.map((finish) => finish()));
    await converge(world);
    await world.eventually('balance', () =>
      sales.findWrongSum((store) => store.bounded(KEY, limits).value() - limits.initial),
    );
    if (sold > 0 && !mayRepeatRights()) noteSoldOut(world);
  };
};
