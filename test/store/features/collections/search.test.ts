/** How queries of large collections use their indexes. */
import { describe, expect, it, vi } from 'vitest';
import { finish, listAll } from '../../../../src/base/steps.js';
import type { AnyDocument, Collection, Entry } from '../../../../src/store/features/collections/collection.js';
import { DocumentsByPlace } from '../../../../src/store/features/collections/documents-by-place.js';
import { ListedCollection } from '../../../../src/store/features/collections/listed-collections.js';
import type { Query } from '../../../../src/store/features/collections/query.js';
import { MAX_SKIPPED } from '../../../../src/store/features/collections/skipped-documents.js';
import { store } from '../../a-store.js';

function ids(entries: readonly Entry<unknown>[]): string[] {
  return entries.map(({ id }) => id);
}

describe('in a large collection', () => {
  const COUNT = MAX_SKIPPED + 2000;
  const calls = store().collection('calls', {
    indexes: ['state', ['state', 'prio'], ['account', 'at'], ['team', 'name'], 'tags[]', 'name', 'at'],
  });
  for (let at = 0; at < COUNT; at++) {
    const groups = { account: `a${at % 2}`, team: `t${at % 100}` };
    calls.set(`${at}`, { state: 'queued', prio: 1, at, name: `n${at}`, tags: [`t${at}`, `t${at}x`], ...groups });
  }
  calls.buildIndexes();

  /** The ids that a query finds, which must be the same at once and in steps. */
  function found(query: Query<AnyDocument>): string[] {
    const atOnce = ids(calls.find(query));
    expect(ids(listAll(calls.findInSteps(query)))).toEqual(atOnce);
    return atOnce;
  }

  it('pages can be read although all documents have the same value of the order', () => {
    const query = { state: 'queued', order: 'prio', limit: 3 };
    expect(found({ ...query, after: null })).toEqual(['0', '1', '10']);
    expect(found({ ...query, after: { id: '9997', doc: { prio: 1 } } })).toEqual(['9998', '9999']);
  });

  it('the index of an array answers a range, with each document once', () => {
    const query = { 'tags[]': { startsWith: 't1199' } };
    expect(found(query)).toEqual(['1199', ...Array.from({ length: 10 }, (_, i) => `1199${i}`)]);
    expect(calls.count(query)).toBe(11);
    expect(finish(calls.countInSteps({ 'tags[]': { startsWith: 't2' } }))).toBe(1111);
  });

  it.each([
    [{ state: 'queued', account: 'a1' }, ['account', 'at']],
    [{ state: 'queued', team: 't5' }, ['team', 'name']],
    [{ state: 'up', team: 't5' }, ['state']],
    [{ account: 'a1', team: 't5' }, ['team', 'name']],
    [{ name: { gte: 'n' }, at: { lt: 5 } }, ['at']],
    [{ name: { gte: 'n9999' }, at: { gt: 5 } }, ['name']],
  ])('the query %j uses the index that lists the fewest documents', (query, index) => {
    expect(calls.explain(query).index).toEqual(index);
  });

  it.each([{}, { after: null }])('an ordered query with several values reads a part of each: %j', (page) => {
    expect(found({ account: { in: ['a0', 'a1'] }, order: '-at', limit: 600, ...page })).toEqual(
      Array.from({ length: 600 }, (_, i) => `${COUNT - 1 - i}`),
    );
  });

  it.each([{}, { order: 'name' }, { order: '-name', after: null }])(
    'a long query with a limit lists only a part of the index: %j',
    (order) => {
      const listed = vi.spyOn(DocumentsByPlace.prototype, 'every');
      listAll(calls.findInSteps({ name: { gte: 'n' }, limit: 600, ...order }));
      const { length } = listed.mock.calls;
      listed.mockRestore();
      expect(length).toBeLessThan(COUNT / 2);
    },
  );

  it.each([{}, { after: null }])('a long query lists more of the index if too few documents match: %j', (page) => {
    expect(found({ name: { startsWith: 'n500' }, order: 'at', limit: 3, ...page })).toEqual(['500', '5000', '5001']);
  });

  it('a refusal does not ask for an index that the collection has', () => {
    expect(() => calls.find({ at: { gte: 0 }, prio: { gt: 1 } })).toThrow("despite the index 'at'");
  });
});

describe('a page that is read in steps', () => {
  it.each([
    ['moves behind it', (items: Collection) => items.update('99', { at: 5000 })],
    ['moves before it', (items: Collection) => items.update('99', { at: -1 })],
    ['is deleted', (items: Collection) => items.delete('99')],
  ])('is full and ends at the right place if its last document %s', (_, change) => {
    const items = store().collection('items', { indexes: ['at'] });
    for (let at = 0; at < 200; at++) items.set(`${at}`, { at });
    const page: Entry<AnyDocument>[] = [];
    for (const part of items.findInSteps({ order: 'at', limit: 100, after: null })) {
      if (Array.isArray(part)) page.push(...part);
      change(items);
      // This document is on the page already, and must not fill it up.
      items.update('0', { at: 99.5 });
    }
    expect(page.map(({ doc }) => doc['at'])).toEqual([...Array.from({ length: 99 }, (_each, at) => at), 100]);
  });
});

describe.each([{}, { indexes: ['url'] }])('with the policy %j, long strings', (policy) => {
  const start = 'ü'.repeat(1024);
  const pages = store().collection('pages', policy);
  const urls = { a: start, b: `${start}b`, c: `${start}𝄞z`, d: `${start}𝄞y`, e: '€'.repeat(5000), f: '𝄞' };
  for (const [id, url] of Object.entries(urls)) pages.set(id, { url });
  const found = (url: unknown): string => ids(pages.find({ url, order: 'url', after: null })).join('');

  it('fulfil conditions as short ones do', () => {
    const conditions = [{ startsWith: 'üü' }, { startsWith: start }, { gt: start }, { lte: start }, start];
    expect(conditions.map(found)).toEqual(['abcd', 'abcd', 'bcdef', 'a', 'a']);
  });

  it.each([
    ['url', 'abcdef'],
    ['-url', 'fecdba'],
  ])('are on one page each in the order %s', (order, expected) => {
    let all = '';
    for (let after: Entry<AnyDocument> | null | undefined = null; after !== undefined; all += after?.id ?? '')
      [after] = pages.find({ order, limit: 1, after });
    expect(all).toBe(expected);
  });
});

it('a new collection causes no work for the others', () => {
  const db = store();
  for (let i = 0; i < 100; i++) db.collection(`c${i}`).count();
  const asked = vi.spyOn(ListedCollection.prototype, 'hasUnbuiltIndex', 'get');
  db.collection('new').count();
  const { length } = asked.mock.calls;
  asked.mockRestore();
  expect(length).toBeLessThan(10);
});

it('explain in steps waits for an index that is being built', () => {
  const db = store();
  const items = db.collection('items');
  items.set('a', { at: 1 });
  for (let i = 0; i < 40_000; i++) db.increment(`visits:${i}`);
  items.configure({ indexes: ['at'] });
  const steps = items.explainInSteps({ at: 1 });
  let step = steps.next();
  for (; step.done !== true; step = steps.next()) if (step.value !== undefined) db.updateIndexes();
  expect(step.value.index).toEqual(['at']);
});
