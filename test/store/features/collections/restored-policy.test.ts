import { expect, it } from 'vitest';
import { Lab, pair } from '../../../sync/lab.js';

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

it('a repeated ttl of Infinity is the longest one, in any order and across regions', () => {
  const { lab, a, b } = pair();
  for (const ttl of [1000, Infinity, 2000]) a.store.restorePolicy('pages', { ttl });
  expect(a.store.collection('pages').policy()).toEqual({ indexes: [] });
  for (const [i, { store }] of [a, b].entries()) {
    store.restorePolicy('first', { ttl: i === 0 ? 3000 : 1000 });
    store.restorePolicy('second', { ttl: i === 0 ? 1000 : 3000 });
  }
  lab.run(100);
  expect(['first', 'second'].map((name) => a.store.collection(name).policy().ttl)).toEqual([3000, 3000]);
});

it('a declaration keeps a restored policy, but does not spread it over the policy of another region', () => {
  const lab = new Lab();
  const [a, b] = [lab.start('a'), lab.start('b')];
  a.store.collection('pages').configure({});
  lab.run(100);
  b.store.restorePolicy('pages', { unique: ['site'], ttl: 1000, backing: 'archive' });
  b.store.collection('pages', { indexes: ['size'] });
  expect(b.store.collection('pages', { indexes: ['url'] }).policy()).toEqual({
    indexes: [['site'], ['size'], ['url']],
    unique: [['site']],
    ttl: 1000,
    backing: 'archive',
  });
  lab.link(a, b);
  lab.run(200);
  for (const { store } of [a, b]) expect(store.collection('pages').policy()).toEqual({ indexes: [['size'], ['url']] });
});

it.each([5000, Infinity])('a restored policy does not conflict with the declared ttl %d', (ttl) => {
  const { store } = new Lab().start('a');
  for (const name of ['first', 'second']) {
    store.restorePolicy(name, { indexes: ['site'], ttl: 1000, backing: 'old' });
    if (name === 'second') store.collection(name, { indexes: ['site'] });
    const policy = store.collection(name, { ttl, backing: 'new' }).policy();
    expect(policy).toEqual({ indexes: [['site']], backing: 'new', ...(ttl < Infinity && { ttl }) });
    expect(() => store.collection(name, { ttl: 1000 })).toThrow('have the ttl');
  }
});

it('a declaration that equals the restored policy protects it from repetitions, and configure ends it', () => {
  const { store } = new Lab().start('a');
  store.restorePolicy('pages', { indexes: ['site'], ttl: 1000 });
  const pages = store.collection('pages', { ttl: 1000 });
  const token = store.token();
  store.restorePolicy('pages', { ttl: 3000 });
  store.collection('pages', { ttl: 1000 });
  expect([store.token(), pages.policy().ttl]).toEqual([token, 1000]);
  pages.configure({});
  expect(pages.policy()).toEqual({ indexes: [] });
});
