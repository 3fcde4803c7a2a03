/** What survives a deletion in a network partition keeps its expiry, and a whole `set` survives whole. */
import { isDeepStrictEqual } from 'node:util';
import type { Store } from '../../../src/store/api/store.js';
import { cut, DOWN_MS } from '../faults.js';
import { settle } from '../settling.js';
import type { World } from '../world.js';
import { readEverywhere, type Workload } from './workload.js';

const TAG = '{deletions}';
const [LIMITER, RECREATED] = [`${TAG}limiter`, `${TAG}recreated`];
const PHONE = { user: 'ann', address: '10.0.0.1' };

function writeAt(world: World, name: string, write: (store: Store) => unknown): Promise<void> {
  const { value: store } = readEverywhere(world, TAG, (one) => one).find(({ node }) => node === name)!;
  return world.loop.call(world.processes.get(name)!, () => void write(store));
}

function expectEverywhere(world: World, requests: number, at: number, doesRecreatedExpire: boolean): Promise<void> {
  const expected = [requests, true, { ...PHONE, at }, doesRecreatedExpire];
  const read = (store: Store): unknown[] => [
    store.counter(LIMITER).value(),
    store.ttl(LIMITER) !== Infinity,
    store.collection('phones').get(TAG),
    store.ttl(RECREATED) !== Infinity,
  ];
  return world.eventually('deletions', () => {
    const wrong = readEverywhere(world, TAG, read).find(({ value }) => !isDeepStrictEqual(value, expected));
    return wrong && `${wrong.node} shows ${JSON.stringify(wrong.value)}, instead of ${JSON.stringify(expected)}`;
  });
}

/** It runs in the cluster that the faults have left. */
export const deletions: Workload = async (world) => async () => {
  const { loop, random } = world;
  const holders = readEverywhere(world, TAG, () => undefined).map(({ node }) => node);
  if (holders.length < 2) return;
  const deleter = random.pick(holders);
  const writer = random.pick(holders.filter((name) => name !== deleter));
  await writeAt(world, random.pick(holders), (store) => {
    for (const key of [LIMITER, RECREATED]) store.counter(key).increment(5, { ttl: '1h' });
    store.collection('phones').set(TAG, { ...PHONE, at: 1 });
  });
  await expectEverywhere(world, 5, 1, true);

  const names = world.running.map(({ name }) => name);
  const near = names.filter((name) => name === deleter || (name !== writer && random.chance(50)));
  const far = names.filter((name) => !near.includes(name));
  const ms = random.below(5_000);
  cut(world, near, far, DOWN_MS + ms);
  await writeAt(world, deleter, (store) => {
    for (const key of [LIMITER, RECREATED, `phones:${TAG}`]) store.delete(key);
    store.counter(RECREATED).increment();
  });
  await writeAt(world, writer, (store) => store.counter(LIMITER).increment());
  // An equal field is skipped until the node has noticed the partition.
  await loop.pass(DOWN_MS - 500);
  await writeAt(world, writer, (store) => store.collection('phones').set(TAG, { ...PHONE, at: 2 }));
  await loop.pass(500 + ms);
  await settle(world);
  await expectEverywhere(world, 1, 2, false);
};
