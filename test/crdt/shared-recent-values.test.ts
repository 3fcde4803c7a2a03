import { expect, it } from 'vitest';
import { RecentValues } from '../../src/crdt/memory/recent-values.js';

it('a cache keeps only its share of the values, even if it had more before', () => {
  const cache = new RecentValues();
  const places = new Set<number>();
  const evict = (place: number): void => {
    places.delete(place);
    cache.remove(place);
  };
  for (const caches of [1, 64, 2]) {
    cache.shareAmong(caches);
    for (let owner = 0; owner < 3000; owner++)
      places.add(cache.add({ owner, size: 10, reference: 0, encode: () => undefined }, evict));
    expect(places.size).toBe(2048 / caches);
  }
});
