/** Journals on a disk that loses power at every kind of moment. */
import { expect, test } from 'vitest';
import { Random } from '../../src/testing/random.js';
import { Machine } from '../../test/node/storage/machine.js';
import { operate } from '../store/exchange.js';
import { FailingDisk } from '../../test/node/storage/failing-disk.js';
import { extent, seeds, SOAK } from '../runs.js';

test('a journal holds everything that was synced, wherever the power fails', { timeout: 300_000 * SOAK }, async () => {
  for (const seed of seeds(extent(8, 100), 0)) {
    const random = Random.seeded(seed);
    let disk = new FailingDisk(random);
    let synced = new Map<string, number>();
    for (let life = 0; life < 4; life++) {
      const machine = await Machine.start(disk, { checkpointBytes: 300 });
      const { store, journal } = machine;
      for (const [name, n] of synced)
        expect([seed, life, name, (store.vv()[name] ?? 0) >= n]).toEqual([seed, life, name, true]);
      disk.left = random.between(1, 200);
      for (let i = 0; i < 60 && disk.left > 0; i++) {
        for (let writes = random.below(20); writes > 0; writes--) operate(store, random);
        journal.step();
        for (let turns = random.below(8); turns > 0; turns--) await Promise.resolve();
        if (random.chance(10)) await machine.settle();
      }
      synced = new Map();
      for (const [actor, n] of journal.synced.dots.entries()) {
        const { node, incarnation: life } = store.replica.actors.get(actor);
        synced.set(`${node}@${life}`, n);
      }
      disk = disk.restarted();
    }
  }
});
