/** With `exactlyOnce`, each increment counts once, whatever happens to the nodes, also after the client has closed. */
import { Client } from '../clients.js';
import { converge } from '../settling.js';
import { Receipts } from './receipts.js';
import type { Workload } from './workload.js';

export const totals: Workload = async (world) => {
  const sums = ['billed/a', 'billed/b'].map((key) => new Receipts(world, key));
  const closers: (() => Promise<void>)[] = [];
  for (const client of [new Client(world, 'biller'), new Client(world, 'biller')]) {
    const db = await client.connect({ exactlyOnce: true, timeout: Infinity });
    db.on('connected', ({ node, known, missing }) => {
      world.say(`connected to ${node}, which lacks ${missing}`);
      if (!known) world.noteTrial('exact total after a move');
    });
    const bill = async (): Promise<void> => {
      const [sum, amount] = [world.random.pick(sums), world.random.between(1, 999)];
      await sum.send(`+ ${amount}`, db.counter(sum.key).increment(amount), amount);
    };
    client.repeat(500, () => Promise.all(Array.from({ length: world.random.between(1, 2) }, bill)));
    closers.push(() => client.run(() => db.close()));
  }
  const findWrong = (): string | undefined =>
    sums.map((sum) => sum.findWrongSum((store) => store.counter(sum.key).value(), [])).find(Boolean);
  return async () => {
    await world.eventually('total', findWrong);
    await Promise.all(closers.map((close) => close()));
    await world.loop.pass(1_000);
    await converge(world);
    await world.eventually('total', findWrong, 0);
  };
};
