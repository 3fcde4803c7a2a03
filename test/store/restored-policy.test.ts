import { expect, it } from 'vitest';
import { Lab, pair } from '../sync/lab.js';

it('a repeated policy does not change a declared one, not even an empty one', () => {
  const { store } = new Lab().start('a');
  store.collection('pages').configure({});
  store.restorePolicy('pages', { indexes: ['site'], ttl: 1000 });
  expect(store.collection('pages').policy()).toEqual({ indexes: [] });
});

it('repeated policies add up to all indexes and the longest ttl, and a known one writes nothing', () => {
  const { store } = new Lab().start('a');
  store.restorePolicy('pages', { indexes: ['site'], ttl: 1000 });
  store.restorePolicy('pages', { unique: ['url'], ttl: 3000 });
  const token = store.token();
  store.restorePolicy('pages', { indexes: ['site'], ttl: 2000 });
  expect(store.token()).toBe(token);
  expect(store.collection('pages').policy()).toEqual({ indexes: [['site'], ['url']], unique: [['url']], ttl: 3000 });
});

it('a restored policy reaches other regions, until any of them declares one', () => {
  const { lab, a, b } = pair();
  a.store.restorePolicy('pages', { indexes: ['site'] });
  b.store.restorePolicy('pages', { indexes: ['size'] });
  lab.run(100);
  for (const { store } of [a, b]) expect(store.collection('pages').policy().indexes).toHaveLength(2);
  b.store.collection('pages').configure({ indexes: ['url'] });
  lab.run(100);
  expect(a.store.collection('pages').policy()).toEqual({ indexes: [['url']] });
});

it('an earlier policy of another region ends the expiry, unique indexes and backing store of a restored one', () => {
  const lab = new Lab();
  const [a, b] = [lab.start('a'), lab.start('b')];
  a.store.collection('pages').configure({ indexes: ['size'] });
  lab.run(100);
  b.store.restorePolicy('pages', { unique: ['site'], ttl: 600_000, backing: 'archive' });
  const pages = b.store.collection('pages');
  pages.set('first', { site: 'x' });
  expect(() => pages.set('second', { site: 'x' })).toThrow('site');
  lab.link(a, b);
  lab.run(200);
  for (const { store } of [a, b]) expect(store.collection('pages').policy()).toEqual({ indexes: [['size']] });
  pages.set('second', { site: 'x' });
  expect(b.store.ttl('pages:second')).toBe(Infinity);
});
