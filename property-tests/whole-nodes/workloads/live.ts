/** A subscription and a followed prefix end equal to a read. */
import type { Database } from '../../../src/client/index.js';
import type { Random } from '../../../src/testing/random.js';
import { Client, outcomeOf } from '../clients.js';
import { describeDifference, type Workload } from './workload.js';

const PREFIX = 'invoices:';
const TOP = 5;

export const live: Workload = async (world) => {
  const [writer, reader] = [new Client(world, 'writer'), new Client(world, 'reader')];
  const [written, db] = [await writer.connect(), await reader.connect()];
  writer.repeat(400, () => Promise.all([1, 2].map(() => outcomeOf(world, 'write', write(written, world.random)))));
  const shown: Record<string, unknown> = {};
  const table = new Map<string, unknown>();
  world.runIn(reader.process, async () => {
    db.on('error', (error) => (world.failure ??= error));
    db.counter('calls').subscribe((value) => (shown.calls = value));
    db.map('agents').subscribe((value) => (shown.agents = value));
    db.sorted('ranking').subscribe((value) => (shown.ranking = value), TOP);
    for await (const { changes, reset } of db.changes(PREFIX)) {
      if (reset) table.clear();
      for (const { key, value, deleted } of changes)
        if (deleted === true) table.delete(key);
        else table.set(key, value);
    }
  });
  return () =>
    reader.run(async () => {
      await world.eventually('subscription', async () => {
        const reads = [db.counter('calls').value(), db.map('agents').value(), db.sorted('ranking').top(TOP)];
        const [calls, agents, ranking] = await Promise.all(reads);
        return describeDifference(shown, { calls, agents, ranking });
      });
      await world.eventually('prefix', async () => {
        const rows = (await db.keys(PREFIX)).map(async (key) => [key, await db.register(key).get()]);
        const read = Object.fromEntries(await Promise.all(rows)) as object;
        return describeDifference(Object.fromEntries(table), read);
      });
      world.noteTrial('followed prefix');
    });
};

function write(db: Database, random: Random): Promise<unknown> {
  const [name, n] = [`n${random.below(8)}`, random.below(100)];
  return random.pick<() => Promise<unknown>>([
    () => db.counter('calls').increment(),
    () => db.map('agents').assign({ [name]: n }),
    () => db.sorted('ranking').increment(name, n),
    () => db.sorted('ranking').delete(name),
    () => db.register(PREFIX + name).set(n),
    () => db.register(PREFIX + name).set(n, { ttl: 2_000 }),
    () => db.delete(random.pick([PREFIX + name, PREFIX + name, 'agents'])),
  ])();
}
