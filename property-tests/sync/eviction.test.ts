/**
 * Regions write to the same cache and evict from it at random moments, while links are cut. No region may show a value
 * that a visible write has replaced or deleted, an eviction must not reach other regions, and nothing may be left when
 * all values are gone.
 */
import { describe, expect, it } from 'vitest';
import { isEvicted } from '../../src/crdt/memory/evicted.js';
import type { Random } from '../../src/testing/random.js';
import type { LabNode } from '../../test/sync/lab.js';
import { findsBug, must, QUIET_MS, smallestBug, ThreeRegions } from './three-regions.js';
import { extent } from '../runs.js';

const KEYS = ['cache/a', 'cache/b', 'cache/c', 'cache/d'];

type Seen = Readonly<Record<string, number>>;

interface Write {
  readonly key: string;
  readonly node: string;
  readonly dot: number;
  /** The writes that its author had seen. */
  readonly seen: Seen;
  /** Undefined for a deletion. */
  readonly value: string | undefined;
}

/** Known bugs, which the test must detect. */
const BUGS: Readonly<Record<string, (node: LabNode) => void>> = {
  'replicates evictions': ({ store }) => {
    const { caches } = store.replica;
    if (caches !== undefined)
      caches.evict = () => {
        const key = store.keys().find((name) => name.startsWith('cache/'));
        return key !== undefined && store.delete(key);
      };
  },
  'forgets evicted writes before others have them': ({ store }) => {
    const { cells, slots } = store.replica;
    const notifyWatchers = store.notifyWatchers.bind(store);
    store.notifyWatchers = () => {
      notifyWatchers();
      cells.forEach((cell) => {
        if (isEvicted(slots.value(cells.head(cell)))) cells.setHead(cell, 0);
      });
    };
  },
  'deletes only what it still has': ({ store }) => {
    const deleteKey = store.delete.bind(store);
    store.delete = (key) => store.type(key) !== undefined && deleteKey(key);
  },
};

class World {
  readonly #random: Random;
  readonly #regions: ThreeRegions;
  readonly #writes: Write[] = [];

  constructor(random: Random, bug: (node: LabNode) => void) {
    this.#random = random;
    this.#regions = new ThreeRegions((node) => {
      node.store.cachePrefixes = ['cache/'];
      bug(node);
    });
  }

  run(): void {
    for (let round = 0; round < 4; round++) {
      for (let i = 0; i < 30; i++) this.#step();
      this.#regions.heal();
      this.#check();
      this.#checkLocality();
    }
    for (const { store } of this.#regions.nodes) evictAll(store);
    this.#regions.lab.run(2 * QUIET_MS);
    for (const { store } of this.#regions.nodes) {
      let cells = 0;
      store.replica.cells.forEach((cell) => {
        if (store.replica.cells.name(cell).startsWith('cache/')) cells++;
      });
      must(cells === 0, `${cells} cells are left`);
    }
  }

  #step(): void {
    const node = this.#random.pick(this.#regions.nodes);
    const action = this.#random.below(12);
    if (action < 4) this.#write(node, this.#random.pick(KEYS));
    else if (action === 4) this.#write(node, this.#random.pick(KEYS), true);
    else if (action < 8) node.store.replica.caches?.evict();
    else if (action === 8) node.store.register('kept').set(this.#writes.length);
    else if (action < 11) this.#regions.toggle(this.#random);
    this.#regions.lab.run(this.#random.below(20) * 10);
    this.#check();
  }

  #write({ store }: LabNode, key: string, isDeletion = false): void {
    const seen = store.vv();
    const value = isDeletion ? undefined : `value ${this.#writes.length}`;
    if (value === undefined) store.delete(key);
    else store.register(key).set(value);
    this.#writes.push({ key, node: `${store.replica.node}@1`, dot: store.dot, seen, value });
  }

  /** A region shows nothing, or writes that nothing visible has replaced. */
  #check(): void {
    for (const { store } of this.#regions.nodes) {
      const vv = store.vv();
      for (const key of KEYS) {
        const visible = this.#writes.filter((write) => write.key === key && covers(vv, write));
        const left = visible.filter((write) => !visible.some((other) => other !== write && covers(other.seen, write)));
        const shown = store.register(key).values();
        const wrong = shown.filter((value) => !left.some((write) => write.value === value));
        must(wrong.length === 0, `${store.replica.node} shows ${String(wrong)} in ${key}`);
      }
    }
  }

  /** What one region evicts stays in the others, whatever they write and whichever links fail. */
  #checkLocality(): void {
    const [first, ...others] = this.#regions.nodes as [LabNode, ...LabNode[]];
    for (const key of KEYS) this.#write(first, key);
    this.#regions.lab.run(QUIET_MS);
    for (const { store } of others)
      must(
        KEYS.every((key) => store.type(key) !== undefined),
        'a write is missing',
      );
    const victim = this.#random.pick(this.#regions.nodes);
    evictAll(victim.store);
    must(
      KEYS.every((key) => victim.store.type(key) === undefined),
      'values are left',
    );
    for (let i = 0; i < 5; i++) {
      this.#random.pick(this.#regions.nodes).store.register('kept').set(i);
      this.#regions.toggle(this.#random);
      this.#regions.lab.run(100);
    }
    this.#regions.heal();
    for (const { store } of this.#regions.nodes) {
      if (store === victim.store) continue;
      must(
        KEYS.every((key) => store.register(key).get() !== undefined),
        'an eviction reached another region',
      );
    }
    const digests = new Set(this.#regions.nodes.map(({ store }) => store.digest()));
    must(digests.size === 1, 'the regions differ');
    this.#write(victim, KEYS[0] as string, true);
    this.#regions.lab.run(QUIET_MS);
    for (const { store } of this.#regions.nodes)
      must(store.type(KEYS[0] as string) === undefined, 'a deleted value is left');
  }
}

function evictAll({ replica }: LabNode['store']): void {
  for (let isAnyLeft = true; isAnyLeft;) isAnyLeft = replica.caches?.evict() === true;
}

function covers(seen: Seen, { node, dot }: Write): boolean {
  return dot <= (seen[node] ?? 0);
}

const NOTHING = (): void => undefined;

describe('a cache in several regions', () => {
  it('shows no replaced value, and loses only what the region itself evicts', async () => {
    expect(await smallestBug(extent(1, 15, 5), (random) => new World(random, NOTHING).run())).toBeUndefined();
  });

  it.each(Object.entries(BUGS))('is wrong at a node that %s', (_, bug) => {
    expect(findsBug((random) => new World(random, bug).run())).toBe(true);
  });
});
