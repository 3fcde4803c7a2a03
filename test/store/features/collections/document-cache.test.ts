import { describe, expect, it } from 'vitest';
import type { Collection } from '../../../../src/store/features/collections/collection.js';
import { itAtSize } from '../../../at-size.js';
import { store } from '../../a-store.js';

interface Page {
  readonly text: string;
}

/** Documents with the ids 0 and up, whose writes a step has ended. */
function pages(count: number, cacheBytes?: number, text = 'a'): Collection<Page> {
  const db = store();
  if (cacheBytes !== undefined) db.host.documentCacheBytes = cacheBytes;
  const collection = db.collection<Page>('pages');
  for (let i = 0; i < count; i++) collection.set(`${i}`, { text });
  db.replica.changes.seal();
  return collection;
}

/** A cached document is the same object at each read. */
function isCached(collection: Collection<Page>, id: number): boolean {
  return collection.get(`${id}`) === collection.get(`${id}`);
}

function countCached(collection: Collection<Page>, count: number): number {
  return Array.from({ length: count }, (_, id) => id).filter((id) => isCached(collection, id)).length;
}

describe('the cache of documents', () => {
  itAtSize('holds 20,000 small documents', () => {
    expect(countCached(pages(20_000), 20_000)).toBe(20_000);
  });

  it('holds fewer documents the larger they are', () => {
    expect(countCached(pages(100, 10_000), 100)).toBe(63);
    expect(countCached(pages(15, 10_000, 'a'.repeat(1000)), 15)).toBe(8);
    expect(countCached(pages(1, undefined, 'a'.repeat(3000)), 1)).toBe(0);
  });

  it('gives the room of a changed document to another one', () => {
    const collection = pages(64, 10_000);
    countCached(collection, 64);
    expect(isCached(collection, 63)).toBe(false);
    collection.set('0', { text: 'b' });
    expect(isCached(collection, 63)).toBe(true);
    expect(collection.get('0')).toEqual({ text: 'b' });
  });

  it('begins anew when readers have turned to other documents', () => {
    const collection = pages(64, 10_000);
    countCached(collection, 64);
    for (let i = 0; i < 300; i++) collection.get('63');
    expect(isCached(collection, 63)).toBe(true);
  });

  it('caches for a program that writes and then reads without a pause, and shows its next write', () => {
    const collection = pages(0);
    collection.set('0', { text: 'a' });
    for (let i = 0; i < 300; i++) collection.get('0');
    expect(isCached(collection, 0)).toBe(true);
    collection.set('0', { text: 'b' });
    expect(collection.get('0')).toEqual({ text: 'b' });
  });
});
