import { expect, it, vi } from 'vitest';
import { extent } from '../../../../property-tests/runs.js';
import { Containers } from '../../../../src/store/replica/indexes/containers.js';
import { MAX_VERSIONED_ELEMENTS } from '../../../../src/base/limits.js';
import { versionOf } from '../../../../src/store/writes/key-version.js';
import { Random } from '../../../../src/testing/random.js';
import { itAtSize } from '../../../at-size.js';
import { store } from '../../a-store.js';

function ascending(a: number, b: number): number {
  return a - b;
}

it('lists the elements of small and large sets after any changes', () => {
  const random = Random.seeded(7);
  const containers = new Containers(() => false);
  const known = new Map<number, Set<number>>([1, 2, 3].map((parent) => [parent, new Set()]));
  const free = Array.from({ length: 20_000 }, (_, i) => i + 10);
  const said: boolean[] = [];
  const expected: boolean[] = [];
  for (let i = 0; i < 60_000; i++) {
    const parent = random.between(1, 3);
    const elements = known.get(parent) as Set<number>;
    // The third set stays small.
    const grows = elements.size < (parent === 3 ? 60 : 9000) && random.chance(i < 40_000 ? 70 : 20);
    if (grows) {
      const element = free.splice(random.below(free.length), 1)[0] as number;
      containers.add(parent, element);
      elements.add(element);
    } else if (elements.size > 0) {
      const [element] = elements as Iterable<number> as [number];
      elements.delete(element);
      free.push(element);
      said.push(containers.remove(parent, element));
      expected.push(elements.size === 0);
    }
  }
  expect(said).toEqual(expected);
  for (const [parent, elements] of known) {
    expect([...containers.children(parent)].toSorted(ascending)).toEqual([...elements].toSorted(ascending));
    expect(containers.size(parent)).toBe(elements.size);
  }
  expect(containers.size(1)).toBeGreaterThan(1000);
});

it('lists the elements of a small set in the order in which they became live', () => {
  const containers = new Containers(() => false);
  for (const element of [11, 12, 13]) {
    containers.add(1, element);
    containers.setLive(1, element, true);
  }
  containers.setLive(1, 11, false);
  containers.setLive(1, 11, true);
  expect(containers.children(1)).toEqual([12, 13, 11]);
});

it('keeps the order and the counts of a container while it grows, shrinks, and its number is used again', () => {
  const random = Random.seeded(11);
  const containers = new Containers(() => false);
  const live = new Set<number>();
  let listed: number[] = [];
  let isLarge = false;
  for (let i = 0; i < extent(6000, 20_000); i++) {
    const element = random.between(2, Math.floor(i / 2000) % 2 === 0 ? 100 : 6);
    const other = listed[random.below(listed.length + 1)] ?? element;
    if (!listed.includes(element) && random.chance(Math.floor(i / 1000) % 2 === 0 ? 90 : 10)) {
      containers.add(1, element);
      listed.push(element);
    } else if (live.delete(other)) containers.setLive(1, other, false);
    else if (listed.includes(other)) {
      listed = listed.filter((each) => each !== other);
      if (random.chance(60)) containers.remove(1, other);
      else {
        containers.setLive(1, other, true);
        live.add(other);
        listed.push(other);
      }
    }
    isLarge = listed.length > (isLarge ? 0 : 64);
    const found = [[...containers.children(1)], containers.size(1), containers.live(1)];
    expect(found.join(' ')).toBe([isLarge ? listed.toSorted(ascending) : listed, listed.length, live.size].join(' '));
  }
});

itAtSize('has all live elements among few candidates, however many are removed', () => {
  const random = Random.seeded(13);
  const live = new Set<number>();
  const listed = new Set<number>();
  const containers = new Containers((element) => live.has(element));
  for (let i = 0; i < 30_000; i++) {
    const element = random.between(2, 2000);
    // Phases with few and with many live elements alternate.
    const isAdded = random.chance(Math.floor(i / 5000) % 2 === 0 ? 3 : 80);
    if (!listed.has(element)) {
      listed.add(element);
      containers.add(1, element);
    } else if (isAdded !== live.has(element)) {
      live[isAdded ? 'add' : 'delete'](element);
      containers.setLive(1, element, isAdded);
    } else if (!isAdded && random.chance(10) && listed.delete(element)) containers.remove(1, element);
    if (i % 100 !== 99) continue;
    const candidates = [...containers.candidates(1)];
    expect(candidates.filter((each) => live.has(each)).toSorted(ascending)).toEqual([...live].toSorted(ascending));
    expect(candidates.length).toBeLessThanOrEqual(Math.max(256, 4 * live.size));
    expect([containers.candidateCount(1), containers.candidateAt(1, candidates.length - 1)]).toEqual([
      candidates.length,
      candidates.at(-1),
    ]);
  }
});

it('lets reads of a small set or map skip the many elements that were removed', () => {
  const db = store();
  const [calls, agents] = [db.set('calls'), db.map('agents')];
  for (let i = 0; i <= MAX_VERSIONED_ELEMENTS; i++) {
    calls.add(`${i}`);
    calls.delete(`${i - 1}`);
    agents.set(`${i}`, i);
    agents.delete(`${i - 1}`);
  }
  const reads = [
    () => calls.values(),
    () => agents.fields(),
    () => versionOf(db.replica, 'calls'),
    () => db.snapshot().set('calls').values(),
    () => calls.clear(),
  ];
  // The first reads find the live elements.
  expect(reads.slice(0, 2).map((read) => read())).toEqual([
    [`${MAX_VERSIONED_ELEMENTS}`],
    [`${MAX_VERSIONED_ELEMENTS}`],
  ]);
  const resolveTree = vi.spyOn(db.replica, 'resolveTree');
  for (const read of reads) read();
  expect(resolveTree.mock.calls.length).toBeLessThan(30);
});

it('lets a snapshot find elements that were removed after it was taken, among many removed before', () => {
  const db = store();
  for (let i = 0; i < 1000; i++) db.set('calls').add(`${i}`);
  for (let i = 2; i < 1000; i++) db.set('calls').delete(`${i}`);
  const snapshot = db.snapshot();
  db.set('calls').delete('1');
  expect(snapshot.set('calls').values().toSorted()).toEqual(['0', '1']);
});
