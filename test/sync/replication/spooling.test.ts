import { expect, it, vi } from 'vitest';
import { FreedValues } from '../../../src/node/storage/migrations/freed-values.js';
import { CHUNK, COMMIT } from '../../../src/sync/wire/message.js';
import { Lab, type LabNode } from '../lab.js';
import { MemorySpools } from '../memory-spools.js';

const KEYS = 200;
const write = ({ store }: LabNode, day: number) => {
  for (let i = 0; i < KEYS; i++) {
    store.delete(`${day - 1}/${i}`);
    store.register(`${day}/${i}`).set('x'.repeat(100));
  }
};
const shown = ({ store }: LabNode) => [1, 2].map((day) => store.keys(`${day}/`).length).join();
const [OLD, NEW] = [`${KEYS},0`, `0,${KEYS}`];

/** `a` has renamed all keys during a cut, and dropped their tombstones. */
function afterCut() {
  const lab = new Lab();
  const spools = new MemorySpools();
  const options = { sliceCells: 20, maxGhosts: 0, newcomerMs: 0 };
  const memory = { share: 0.7, isFull: false, hasRoomFor: (bytes: number) => spools.hasMemoryFor(bytes) };
  const [a, b] = [lab.start('a', options), lab.start('b', { ...options, memory })];
  lab.link(a, b);
  write(a, 1);
  for (const tag of ['old', 'kept']) a.store.set('tags').add(tag);
  lab.run(500);
  lab.cut(a, b);
  write(a, 2);
  a.store.set('tags').delete('old');
  lab.wait(5000);
  b.store.host.spools = spools;
  const received = { [CHUNK]: 0, [COMMIT]: 0 };
  lab.onMessage = (to, [kind]) => void (to === b && (kind === CHUNK || kind === COMMIT) && received[kind]++);
  lab.link(a, b);
  const runUntil = (isDone: () => boolean) => {
    for (const end = lab.now + 20_000; !isDone(); lab.run(10)) {
      expect([OLD, NEW]).toContain(shown(b));
      expect(lab.now).toBeLessThan(end);
    }
  };
  return { lab, a, b, spools, received, runUntil };
}

it('keeps the old state if the sender dies before the end of its transfer', () => {
  const { lab, a, b, spools, received, runUntil } = afterCut();
  runUntil(() => received[CHUNK] >= 5);
  lab.kill(a);
  lab.wait(70_000);
  expect([shown(b), spools.opened, spools.files.size]).toEqual([OLD, 1, 0]);
});

it.each([
  ['applies a complete transfer without its sender', false, NEW],
  ['accepts nothing from a sender that is evicted meanwhile', true, OLD],
])('%s', (_, evicts, expected) => {
  const { lab, a, b, spools, received, runUntil } = afterCut();
  runUntil(() => received[COMMIT] === 1);
  lab.kill(a);
  expect(shown(b)).toBe(OLD);
  if (evicts) b.replicator.membership.evict('a', true, lab.now);
  lab.wait(70_000);
  expect([shown(b), spools.files.size]).toEqual([expected, 0]);
});

it.each([CHUNK, COMMIT] as const)('continues the same file over the next link (after message %i)', (kind) => {
  const { lab, a, b, spools, received, runUntil } = afterCut();
  runUntil(() => received[kind] > 0);
  lab.cut(a, b);
  lab.link(a, b);
  runUntil(() => shown(b) === NEW);
  expect([b.store.digest(), spools.opened]).toEqual([a.store.digest(), 1]);
});

it('reuses the cells of removed keys if even the new names do not fit beside them, and tells the watchers', () => {
  const { lab, a, b, spools, runUntil } = afterCut();
  const { cells } = b.store.replica;
  let notices = 0;
  b.store.watch('set', 'tags', () => notices++);
  spools.hasMemoryFor = () => cells.count < 1.1 * KEYS;
  runUntil(() => shown(b) === NEW);
  lab.run(100);
  expect(cells.end).toBeLessThan(1.5 * KEYS);
  expect([b.store.digest(), notices > 0]).toEqual([a.store.digest(), true]);
});

it('ends the process if the file fails after old cells were reused', () => {
  const { b, spools, runUntil } = afterCut();
  const { cells, onDrop } = b.store.replica;
  const crash = vi.spyOn(spools, 'crash');
  spools.hasMemoryFor = () => cells.count < 1.1 * KEYS;
  onDrop.add(() => spools.files.clear());
  expect(() => runUntil(() => shown(b) === NEW)).toThrow('the process ends');
  expect(crash).toHaveBeenCalledOnce();
});

it('gives no other node the holes that 0.5 has left, until their values have arrived', () => {
  const lab = new Lab();
  const [a, b, c] = [lab.start('a'), lab.start('b'), lab.start('c')];
  lab.link(a, b);
  write(a, 1);
  lab.run(500);
  lab.cut(a, b);
  write(a, 2);
  const gaps = [{ node: 'a', top: [['a', a.store.replica.incarnation, a.store.dot]] }];
  b.replicator.receiver.missingValues = new FreedValues(b.store.replica, b.replicator.membership, gaps, () => {});
  lab.link(b, c);
  lab.run(1000);
  expect(shown(c)).toBe('0,0');
  lab.link(a, b);
  lab.wait(10_000);
  expect(shown(c)).toBe(NEW);
});

it('keeps the old state if the live data does not fit, fetches it ever more rarely, and soon after a deletion', () => {
  const { lab, a, b, spools, runUntil } = afterCut();
  spools.hasMemoryFor = (bytes) => bytes > 0 && bytes < 1000;
  a.store.register('large').set('x'.repeat(100_000));
  lab.wait(500_000);
  expect([shown(b), spools.opened, spools.files.size]).toEqual([OLD, 3, 0]);
  expect(b.replicator.peers(lab.now)).toMatchObject([{ postponed: true }]);
  a.store.delete('large');
  runUntil(() => shown(b) === NEW);
});

it.each([0, 5000])('keeps the old state with %i bytes of disk, and catches up once there is room', (bytes) => {
  const { lab, b, spools, runUntil } = afterCut();
  Object.assign(spools, { diskBytes: bytes, hasMemoryFor: () => false });
  let attempts = 0;
  lab.onMessage = (to, [kind]) => void (to === b && kind === COMMIT && attempts++);
  lab.wait(100_000);
  expect([shown(b), attempts, spools.files.size]).toEqual([OLD, 3, 0]);
  spools.diskBytes = Number.POSITIVE_INFINITY;
  runUntil(() => shown(b) === NEW);
});
