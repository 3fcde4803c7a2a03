import { expect, it } from 'vitest';
import type { MemoryPort } from '../../../src/sync/options.js';
import { Lab, type LabNode } from '../lab.js';

/** A memory limit that the test controls. */
class Memory implements MemoryPort {
  share = 0;
  isFull = false;
  room = Number.POSITIVE_INFINITY;

  hasRoomFor(bytes: number): boolean {
    return bytes <= this.room;
  }
}

/** Returns two linked nodes; the second has a memory limit. */
function pairWith(options: { readonly joining?: boolean } = {}): { lab: Lab; a: LabNode; b: LabNode; memory: Memory } {
  const lab = new Lab();
  const memory = new Memory();
  const a = lab.start('a');
  const b = lab.start('b', { memory, ...options });
  lab.link(a, b);
  lab.run(100);
  return { lab, a, b, memory };
}

const text = 'x'.repeat(50_000);

it.each([
  ['a frame in parts', 1],
  ['a frame in chunks', 5000],
])('puts off %s for which it has no memory, and takes it once it has', (_, keys) => {
  const { lab, a, b, memory } = pairWith();
  memory.room = 1000;
  for (let i = 0; i < keys; i++) a.store.register(`k${i}`).set(keys === 1 ? text : i);
  lab.run(10_000);
  expect(b.store.size).toBe(0);
  expect(b.replicator.peers(lab.now)).toMatchObject([{ state: 'live', postponed: true }]);
  expect(a.closed.concat(b.closed)).toEqual([]);

  memory.room = Number.POSITIVE_INFINITY;
  lab.run(60_000);
  expect(b.store.size).toBe(keys);
  expect(b.store.digest()).toBe(a.store.digest());
  expect(b.replicator.peers(lab.now)).toMatchObject([{ postponed: false }]);
});

it('accepts removals while it is short of memory', () => {
  const { lab, a, b, memory } = pairWith();
  a.store.register('large').set(text);
  lab.run(100);
  memory.room = 1000;
  a.store.register('larger').set(text);
  lab.run(100);
  a.store.delete('large');
  a.store.delete('larger');
  lab.run(60_000);
  expect(b.store.keys()).toEqual([]);
  expect(b.replicator.peers(lab.now)).toMatchObject([{ postponed: false }]);
});

it('requests postponed frames less and less often', () => {
  const { lab, a, b, memory } = pairWith();
  memory.room = 1000;
  a.store.register('large').set(text);
  const attempts = (ms: number): number => {
    const before = a.replicator.peers(lab.now)[0]?.sentBytes ?? 0;
    lab.run(ms);
    return Math.round(((a.replicator.peers(lab.now)[0]?.sentBytes ?? 0) - before) / text.length);
  };
  expect(attempts(60_000)).toBeLessThan(7);
  expect(attempts(240_000)).toBeLessThan(6);
  expect(b.closed).toEqual([]);
});

it('does not wait longer for deletions because garbage collections have made it try early', () => {
  const { lab, a, b, memory } = pairWith();
  Object.assign(memory, { room: 1000, share: 0.99 });
  a.store.register('large').set(text);
  for (let i = 0; i < 6; i++) {
    lab.run(1500);
    memory.share -= 0.15;
  }
  lab.run(1500);
  a.store.delete('large');
  lab.run(5000);
  expect(b.replicator.peers(lab.now)).toMatchObject([{ postponed: false }]);
});

it('reports a shortage of memory and its end to its peers at once', () => {
  const { lab, a, memory } = pairWith();
  expect(a.replicator.fullMember).toBeUndefined();
  Object.assign(memory, { share: 0.8, isFull: true });
  lab.run(20);
  expect(a.replicator.fullMember).toEqual({ node: 'b', region: 'region of b', share: 0.8 });
  Object.assign(memory, { share: 0.6, isFull: false });
  lab.run(20);
  expect(a.replicator.fullMember).toBeUndefined();
});

it('does not stop other nodes from writing while it is still joining', () => {
  const { lab, a, memory } = pairWith({ joining: true });
  memory.isFull = true;
  lab.run(2_000);
  expect(a.replicator.fullMember).toBeUndefined();
});

it.each([
  ['there are too many', { maxGhosts: 0 }, 1],
  // The rule for full memory ends below 1,000 ghosts.
  ['memory is full', { memory: Object.assign(new Memory(), { isFull: true }) }, 999],
])('drops ghosts, except of sums, although a joining node stays behind, if %s', (_, options, kept) => {
  const lab = new Lab();
  const memory = new Memory();
  const [a, b] = [lab.start('a', options), lab.start('b', { memory, joining: true })];
  lab.link(a, b);
  // The data outweighs the ghosts.
  a.store.register('large').set(text.repeat(2));
  for (let i = 0; i < 1000; i++) a.store.register(`k${i}`).set(i);
  b.store.counter('sum').increment(5);
  lab.run(200);
  memory.room = -1;
  for (const key of a.store.keys()) if (key !== 'large') a.store.delete(key);
  lab.wait(20_000);
  expect(a.store.replica.ghosts.count).toBe(1001);
  lab.wait(15_000);
  expect(a.store.replica.ghosts.count).toBeLessThanOrEqual(kept);

  b.store.counter('sum').increment();
  memory.room = Number.POSITIVE_INFINITY;
  lab.wait(40_000);
  expect([b.store.size, a.store.counter('sum').value()]).toEqual([2, 1]);
  expect(b.store.digest()).toBe(a.store.digest());
});

it('lets neither bounded counters nor caches wait for a joining node that stays behind', () => {
  const { lab, a, memory } = pairWith({ joining: true });
  const { cluster, vv } = a.store.replica;
  memory.room = -1;
  lab.link(a, lab.start('c'));
  a.store.increment('k');
  lab.wait(35_000);
  a.store.increment('k');
  lab.run(50);
  expect([cluster.ensureBackedUp(a.store.dot), cluster.acknowledged(vv).covers(vv)]).toEqual([true, true]);
});

// Hashing would choose the joining node in one of the two cases.
it.each([
  ['e1', 'e2'],
  ['e2', 'e1'],
])('%s does not wait for the joining %s to relay the writes of another region', (serving, joining) => {
  const lab = new Lab();
  const memory = Object.assign(new Memory(), { room: -1 });
  const [us, eu] = [lab.start('us'), lab.start(serving, { region: 'eu' })];
  const small = lab.start(joining, { region: 'eu', joining: true, memory });
  lab.link(us, eu);
  for (const node of [us, eu]) lab.link(small, node);
  lab.run(1000);
  us.store.increment('k');
  lab.run(50);
  expect(eu.store.counter('k').value()).toBe(1);
});
