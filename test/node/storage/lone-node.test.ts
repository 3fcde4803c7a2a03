/** A node without peers sells nothing twice, and a hung disk stops only the calls that need it. */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createNode, type MerganserNode } from '../../../src/node/index.js';
import { SlowDiskError, timedFs } from '../../../src/node/runtime/timed-fs.js';
import { hashOfKey } from '../../../src/store/data-types/escrow/doubt.js';
import { OwnRights } from '../../../src/store/data-types/escrow/own-rights.js';
import { runLoneNode } from '../../../src/testing/simulator/run.js';
import { newStatistics } from '../../../src/testing/simulator/statistics.js';
import { code } from '../../error-code.js';
import { aFolder, atTheEnd } from '../nodes.js';

async function aLoneNode(data: string): Promise<MerganserNode> {
  const node = await createNode({ node: 'shop', data, fsync: 'always' });
  atTheEnd(() => node.close());
  return node;
}

const failuresOfSeeds = (): string[] =>
  Array.from({ length: 40 }, (_, seed) => runLoneNode(seed, newStatistics())?.message ?? []).flat();

it('a simulated lone node never oversells, but does without its log of uses', () => {
  expect(failuresOfSeeds()).toEqual([]);
  const spy = vi.spyOn(OwnRights.prototype, 'recordSpending').mockReturnValue();
  onTestFinished(() => spy.mockRestore());
  expect(failuresOfSeeds()).toContainEqual(expect.stringContaining('than it ever had'));
});

it.each(['spending', 'overdrafts'])(
  'a copied .%s file with an overdraft freezes its counter until it is recovered',
  async (kind) => {
    const [data, crashed] = [await aFolder(), await aFolder()];
    const node = await aLoneNode(data);
    node.store.bounded('stock', { min: 0 }).increment(1000);
    await vi.waitUntil(() => node.parts.dataFolder?.journal.synced.get(0) === 2, 60_000);
    node.store.bounded('stock').decrement(900);
    node.store.bounded('seats', { max: 60 }).increment(50);
    for (const name of fs.readdirSync(data))
      if (name.endsWith('.journal') || name.endsWith(kind)) fs.copyFileSync(join(data, name), join(crashed, name));
    // The format of release 0.4.
    for (const key of kind === 'overdrafts' ? ['stock', 'seats'] : []) {
      const entry = Buffer.alloc(20);
      entry.writeDoubleLE(3);
      entry.writeInt32LE(hashOfKey(key), 8);
      fs.appendFileSync(join(crashed, `${node.parts.engine.replica.incarnation}.overdrafts`), entry);
    }
    await node.close();

    const { store } = await aLoneNode(crashed);
    const [stock, seats] = [store.bounded('stock'), store.bounded('seats', { max: 60 })];
    await vi.waitFor(() => expect(stock.lost().down).toBe(1000));
    expect([code(() => stock.decrement()), code(() => seats.increment())]).toEqual(
      Array(2).fill('INSUFFICIENT_RIGHTS'),
    );
    stock.recover(1000);
    stock.decrement(900);
    expect(stock.value()).toBe(100);
  },
);

it('a counter that a crash has erased reports its lost rights, and recovers them', async () => {
  const [data, crashed] = [await aFolder(), await aFolder()];
  const node = await aLoneNode(data);
  node.store.bounded('seats', { max: 60 }).increment(50);
  for (const name of fs.readdirSync(data))
    if (/\.(journal|spending)$/.test(name)) fs.copyFileSync(join(data, name), join(crashed, name));
  await node.close();

  const { store } = await aLoneNode(crashed);
  const seats = store.bounded('seats', { max: 60 });
  expect([seats.value(), seats.availableUp(), seats.lost()]).toEqual([0, 0, { down: 0, up: 60 }]);
  expect(store.bounded('other', { max: 60 }).lost()).toEqual({ down: 0, up: 0 });
  seats.recoverUp(10);
  expect([seats.availableUp(), seats.lost().up]).toEqual([10, 50]);
});

it('a bounded counter is refused while the disk hangs, and other keys are written', async () => {
  const { store } = await aLoneNode(await aFolder());
  const stock = store.bounded('stock', { min: 0 });
  stock.increment(10);
  // Opening a pipe without a reader hangs as a disk does.
  const pipe = join(await aFolder(), 'pipe');
  execFileSync('mkfifo', [pipe]);
  expect(() => timedFs().openSync(pipe, 'w')).toThrow(SlowDiskError);
  try {
    await vi.waitFor(() => expect(code(() => stock.decrement())).toBe('DISK_FAILED'));
    store.increment('calls');
  } finally {
    fs.closeSync(fs.openSync(pipe, 'r'));
  }
  await vi.waitFor(() => stock.decrement());
  expect([stock.value(), store.counter('calls').value()]).toEqual([9, 1]);
});
