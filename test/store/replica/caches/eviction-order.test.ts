import { describe, expect, it } from 'vitest';
import { extent } from '../../../../property-tests/runs.js';
import { EvictionOrder } from '../../../../src/store/replica/caches/eviction-order.js';
import { Random } from '../../../../src/testing/random.js';

/** Answers whether a key is in the cache, and puts it there. */
type Cache = (key: number) => boolean;

function s3Fifo(capacity: number): Cache {
  const keys = new Map<number, number>();
  const entries = new Map<number, number>();
  const order = new EvictionOrder((entry) => Math.imul(keys.get(entry) ?? 0, 0x9e3779b1));
  let next = 1;
  return (key) => {
    const known = entries.get(key);
    if (known !== undefined) {
      order.noteUse(known);
      return true;
    }
    let entry = next;
    if (entries.size < capacity) next++;
    else {
      entry = order.take();
      entries.delete(keys.get(entry) as number);
    }
    keys.set(entry, key);
    entries.set(key, entry);
    order.add(entry);
    return false;
  };
}

function lru(capacity: number): Cache {
  const keys = new Set<number>();
  return (key) => {
    const isKnown = keys.delete(key);
    if (keys.size === capacity) keys.delete(keys.values().next().value as number);
    keys.add(key);
    return isKnown;
  };
}

/** The share of reads that find their key, if a few keys are read most of the time. */
function hitRatio(cache: Cache, { scans }: { readonly scans: boolean }): number {
  const random = Random.seeded(7);
  const [reads, keys] = [100_000, 10_000];
  let hits = 0;
  for (let i = 0; i < reads; i++) {
    if (cache(Math.floor(keys ** (random.below(1_000_000) / 1_000_000)))) hits++;
    if (scans && i % 4 === 0) cache(keys + i);
  }
  return hits / reads;
}

describe('the order of eviction', () => {
  it.each([{ scans: false }, { scans: true }])('keeps what is used better than LRU: $scans', (how) => {
    expect(hitRatio(s3Fifo(500), how)).toBeGreaterThan(hitRatio(lru(500), how));
  });

  it('contains exactly the entries that were added and neither removed nor taken', () => {
    const random = Random.seeded(3);
    const order = new EvictionOrder((entry) => entry);
    const expected = new Set<number>();
    const wrong: number[] = [];
    for (let i = 0; i < extent(4000, 20_000); i++) {
      const entry = random.between(1, 40_000);
      if (random.chance(30)) order.noteUse(entry);
      if (random.chance(50) && !expected.has(entry)) {
        order.add(entry);
        expected.add(entry);
      } else if (random.chance(50)) {
        order.remove(entry);
        expected.delete(entry);
      } else {
        const taken = order.take();
        if (expected.delete(taken) !== (taken !== 0)) wrong.push(taken);
      }
      expect(order.size).toBe(expected.size);
      expect(order.has(entry)).toBe(expected.has(entry));
    }
    expect(wrong).toEqual([]);
    while (expected.size > 0) expect(expected.delete(order.take())).toBe(true);
    expect(order.take()).toBe(0);
  });
});
