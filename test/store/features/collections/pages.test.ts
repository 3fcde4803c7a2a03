import { describe, expect, it } from 'vitest';
import { finish, listInSteps } from '../../../../src/base/steps.js';
import type { Value } from '../../../../src/base/value.js';
import type { Collection, Entry } from '../../../../src/store/features/collections/collection.js';
import { listIds } from '../../../../src/store/features/collections/ids.js';
import type { CollectionPolicy } from '../../../../src/store/features/collections/policy.js';
import { MAX_SKIPPED } from '../../../../src/store/features/collections/skipped-documents.js';
import { compareValues } from '../../../../src/store/features/collections/value-order.js';
import { itAtSize } from '../../../at-size.js';
import { store } from '../../a-store.js';

/** Values of all kinds, many of them equal, in their order. */
const VALUES: readonly (Value | undefined)[] = [
  undefined,
  null,
  null,
  false,
  true,
  -1,
  2,
  2,
  2,
  10,
  'a',
  'b',
  'b',
  'é',
  ['x'],
  ['y'],
];

function aCollection(policy: CollectionPolicy, db = store()): Collection {
  const items = db.collection('items', policy);
  VALUES.forEach((rank, i) => {
    const fields = { state: i % 3 === 0 ? 'old' : 'new' };
    items.set(`i${(i * 7) % VALUES.length}`, rank === undefined ? fields : { ...fields, rank });
  });
  return items;
}

function* pagesOf(
  items: Pick<Collection, 'find'>,
  query: object,
  limit: number,
): Generator<Entry<Record<string, Value>>[]> {
  let after: Entry<Record<string, Value>> | null = null;
  for (;;) {
    const page: Entry<Record<string, Value>>[] = items.find({ ...query, limit, after });
    yield page;
    if (page.length < limit) return;
    after = page.at(-1) ?? null;
  }
}

describe.each([
  ['no index', {}],
  ['an index', { indexes: ['rank'] }],
  ['an index of two fields', { indexes: [['state', 'rank']] }],
])('with %s, the pages of a query', (_, policy) => {
  it.each(['rank', '-rank'])('have each document once, in the order %s', (order) => {
    const items = aCollection(policy);
    for (const conditions of [
      {},
      { state: 'new' },
      { state: { in: ['old', 'new'] } },
      { rank: { gte: 0 } },
      { rank: 2 },
    ]) {
      const query = { ...conditions, order };
      const sorted = items.find({ ...query, after: null });
      const all = sorted.map(({ id }) => id);
      const sign = order === 'rank' ? 1 : -1;
      expect(sorted.toSorted((a, b) => sign * compareValues(a.doc['rank'], b.doc['rank']))).toEqual(sorted);
      for (const limit of [1, 2, 5]) expect([...pagesOf(items, query, limit)].flat().map(({ id }) => id)).toEqual(all);
      expect(new Set(all).size).toBe(items.count(conditions));
    }
  });
});

it('a loop over pages can begin with an undefined `after`', () => {
  const items = store().collection('items', { indexes: ['rank'] });
  for (const id of 'dbeacf') items.set(id, { rank: 1 });
  const first = items.find({ order: 'rank', limit: 2, after: undefined });
  const rest = items.find({ order: 'rank', after: first.at(-1) });
  expect([...first, ...rest].map(({ id }) => id).join('')).toBe('abcdef');
  expect(items.find({ after: undefined })).toHaveLength(6);
  expect(items.count({ order: 'rank', after: undefined })).toBe(6);
});

it('a page begins after a document that was deleted or changed meanwhile', () => {
  const items = aCollection({ indexes: ['rank'] });
  const all = items.find({ order: 'rank', after: null }).map(({ id }) => id);
  const page = items.find({ order: 'rank', limit: 8, after: null });
  items.delete(all[7] as string);
  items.delete(all[2] as string);
  const next = items.find({ order: 'rank', limit: 8, after: page.at(-1) ?? null });
  expect(next.map(({ id }) => id)).toEqual(all.slice(8));
});

it('the pages of a snapshot show its moment', () => {
  const db = store();
  const items = aCollection({ indexes: ['rank'] }, db);
  const query = { order: 'rank', limit: 3 };
  const before = [...pagesOf(items, query, 3)];
  const snapshot = db.snapshot();
  before.flat().forEach(({ id }, i) => (i % 2 === 0 ? items.delete(id) : i % 3 === 0 && items.set(id, { rank: i })));
  items.set('new', { rank: 2 });
  expect([...pagesOf(snapshot.collection('items'), query, 3)]).toEqual(before);
});

it('a query with pages needs an order, and the last document of a page', () => {
  const items = aCollection({});
  expect(() => items.find({ after: null })).toThrow('a query with after needs an order');
  expect(() => items.find({ order: 'rank', after: 'i1' as never })).toThrow(
    'after must be the last document of a page',
  );
});

describe('a page of a large collection', () => {
  function large(policy: CollectionPolicy): Collection {
    const items = store().collection('items', policy);
    for (let rank = 0; rank < MAX_SKIPPED + 1000; rank++)
      items.set(`${rank}`, { rank, half: rank % 2, tier: rank >> 3 });
    items.buildIndexes();
    return items;
  }

  itAtSize('is refused if no index has its order', () => {
    const items = large({ indexes: ['half'] });
    const query = { order: 'rank', limit: 2, after: null };
    expect(() => items.find(query)).toThrow("declare the index 'rank'");
    expect(() => items.find({ ...query, half: { in: [0, 1] } })).toThrow("declare the index ['half', 'rank']");
    expect(items.find({ ...query, scan: true }).map(({ id }) => id)).toEqual(['0', '1']);
  });

  it('is read in steps if an index has its order, however long the page is', () => {
    const items = large({ indexes: ['tier'] });
    for (const order of ['tier', '-tier']) {
      const first = { order, limit: 603, after: null };
      const second = { ...first, after: items.find(first).at(-1) ?? null };
      for (const query of [first, second])
        expect(finish(listInSteps(items.findInSteps(query)))).toEqual(items.find(query));
    }
  });

  it('omits no document if others move behind the page while it is read in steps', () => {
    const items = large({ indexes: ['tier'] });
    const query = { order: 'tier', limit: 603, after: null };
    const steps = listInSteps(items.findInSteps(query));
    steps.next();
    for (const id of ['500', '602', '604']) items.update(id, { tier: 1_000_000 });
    expect(finish(steps)).toEqual(items.find(query));
  });
});

it('a listing of ids can pause after each page, although its pattern matches none', () => {
  let pages = 0;
  const steps = listIds(
    function* (_prefix, _after, limit) {
      if (++pages === 5) yield;
      return Array.from({ length: limit }, () => 'calls:a');
    },
    () => true,
    'calls:',
    '',
    { match: '*z' },
  );
  expect([steps.next().done, pages]).toEqual([false, 1]);
});
