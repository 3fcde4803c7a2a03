/** Freeing a peer's removals ahead of its frame gives the same data as merging the frame with ample memory. */
import { expect, it } from 'vitest';
import type { Engine } from '../src/store/engine.js';
import { Random } from '../src/testing/random.js';
import { Lab } from '../test/sync/lab.js';
import { extent, seeds } from './runs.js';

const WRITES: ((store: Engine, key: string, n: number) => unknown)[] = [
  (store, key, n) => store.register(key).set(n),
  (store, key, n) => store.register(key).set('x'.repeat(100 * n)),
  (store, key, n) => store.counter(key).increment(n + 1),
  (store, key, n) => store.set(key).add(`${n}`),
  (store, key, n) => store.map(key).set(`${n % 2}`, n),
  (store, key, n) => store.sorted(key).increment(`${n % 2}`, 1),
  (store, key, n) => store.log(key).append(n),
  (store, key, n) => store.window(key).add(n + 1),
  (store, key, n) => store.top(key).add(`${n}`),
  (store, key, n) => store.unique(key).add(`${n}`),
];

function write(store: Engine, random: Random, count: number) {
  for (let i = 0; i < count; i++) {
    const kind = random.below(WRITES.length);
    const key = `${kind}/${random.below(3)}`;
    if (random.chance(30)) store.delete(key);
    else if (random.chance(15)) store.expire(key, 1e7 + i);
    else if (kind === 0 && store.type(key) === 'register' && random.chance(50)) store.register(key).increment();
    else WRITES[kind]!(store, key, random.below(4));
  }
}

function play(seed: number, isShort: boolean) {
  const random = Random.seeded(seed);
  const lab = new Lab();
  let isFull = false;
  let hasShed = false;
  // Only the estimates of a survey are fractions or negative, so each frame is refused but seems worth the room.
  const memory = { share: 0, isFull: false, hasRoomFor: (bytes: number) => !isFull || bytes < 0 || bytes % 1 !== 0 };
  const options = {
    sheds: true,
    newcomerMs: 0,
    postponeMs: 200,
    maxGhosts: random.pick([0, 1000]),
    sliceCells: random.pick([4, 2000]),
  };
  const [a, b, c] = [lab.start('a', options), lab.start('b', { ...options, memory }), lab.start('c', options)];
  for (const node of [a, c]) lab.link(node, b);
  lab.run(500, 50);
  for (const node of [a, b, c]) {
    write(node.store, random, 30);
    lab.run(500, 50);
  }
  for (const node of [a, c]) lab.cut(node, b);
  for (const node of [a, a, a, a, b, c]) write(node.store, random, 12);
  lab.run(5000, 100);
  isFull = isShort;
  for (const node of [a, c]) {
    lab.link(node, b);
    for (let i = 0; i < 40; i++, lab.run(100, 50)) hasShed ||= b.store.replica.shedFor !== undefined;
  }
  isFull = false;
  lab.run(15_000, 100);
  expect(new Set([a, b, c].map(({ store }) => store.digest())).size).toBe(1);
  expect(b.store.replica.shedFor).toBeUndefined();
  // Whether a change of the expiry outlives its value depends on the order of frames, so registers count by value.
  const data = b.store
    .keys()
    .map((key) => [key, b.store.type(key) === 'register' ? b.store.register(key).values() : b.store.version(key)]);
  return { hasShed, data };
}

it.each(seeds(extent(25, 500)))('seed %i', (seed) => {
  expect(play(seed, true)).toEqual({ ...play(seed, false), hasShed: true });
});
