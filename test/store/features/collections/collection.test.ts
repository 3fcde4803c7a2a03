import { describe, expect, it, vi } from 'vitest';
import { MerganserError } from '../../../../src/base/error.js';
import { finish, listAll, listInSteps } from '../../../../src/base/steps.js';
import type { AnyDocument, Collection, Entry } from '../../../../src/store/features/collections/collection.js';
import { Documents } from '../../../../src/store/features/collections/documents.js';
import { DocumentsByPlace } from '../../../../src/store/features/collections/documents-by-place.js';
import type { Query } from '../../../../src/store/features/collections/query.js';
import type { StandardSchema } from '../../../../src/store/features/collections/schema.js';
import type { Engine } from '../../../../src/store/engine.js';
import { code } from '../../../error-code.js';
import { Lab, type LabNode, pair } from '../../../sync/lab.js';
import { mesh, most } from '../../../sync/trunk.js';
import { store } from '../../a-store.js';

interface Call {
  readonly state: string;
  readonly account: string;
  readonly at: number;
  readonly agent?: string;
  readonly skills?: readonly string[];
}

function calls(db: Engine = store()): Collection<Call> {
  const collection = db.collection<Call>('calls', { indexes: ['state', ['state', 'at'], 'skills[]'] });
  collection.set('c1', { state: 'queued', account: 'acme', at: 3, skills: ['billing', 'french'] });
  collection.set('c2', { state: 'up', account: 'acme', at: 1, agent: 'ann' });
  collection.set('c3', { state: 'queued', account: 'bell', at: 2, skills: ['french'] });
  return collection;
}

function ids(entries: readonly Entry<unknown>[]): string[] {
  return entries.map(({ id }) => id);
}

it.each(['before', 'after'])('a map without an id, written %s the first query, is no document', (when) => {
  const db = store();
  const writeMap = (): void => db.map('calls:').set('state', 'queued');
  if (when === 'before') writeMap();
  const collection = calls(db);
  collection.count();
  if (when === 'after') writeMap();
  const snapshot = db.snapshot().collection<Call>('calls');
  db.map('calls:').set('at', 0);
  for (const reader of [collection, snapshot]) {
    expect([reader.keys('', { limit: 1 }), reader.keys('c', { limit: 1 }), reader.count()]).toEqual([
      ['c1'],
      ['c1'],
      3,
    ]);
    expect(ids(reader.find({ state: 'queued', order: 'at' }))).toEqual(['c3', 'c1']);
  }
  expect(collection.take({ state: 'queued', order: 'at' })?.id).toBe('c3');
  expect(db.map('calls:').get('at')).toBe(0);
});

describe('a long list', () => {
  const skills = (from: number): string[] => Array.from({ length: 10_000 }, (_, i) => `skill ${from + i}`);
  const call = { state: 'up', account: 'acme', at: 1 };

  function callsWithSkills(): { db: Engine; collection: Collection<Call>; found: (skill: number) => string[] } {
    const db = store();
    const collection = calls(db);
    collection.set('long', { ...call, skills: skills(0) });
    return { db, collection, found: (skill) => ids(collection.find({ 'skills[]': `skill ${skill}` })) };
  }

  it('enters and leaves an index in short steps, in the background and for a query of a client', () => {
    const { db, collection, found } = callsWithSkills();
    const changes = [vi.spyOn(DocumentsByPlace.prototype, 'add'), vi.spyOn(DocumentsByPlace.prototype, 'delete')];
    const changesOfSteps: number[] = [];
    const endStep = (): number =>
      changesOfSteps.push(changes.reduce((sum, spy) => sum + spy.mock.calls.splice(0).length, 0));
    do {
      db.updateIndexes();
      endStep();
    } while (db.hasIndexWork);
    expect(found(9999)).toEqual(['long']);
    collection.delete('long');
    const counting = collection.countInSteps({ 'skills[]': 'skill 0' });
    let step = counting.next();
    for (; step.done !== true; step = counting.next()) endStep();
    endStep();
    expect(step.value).toBe(0);
    expect(changesOfSteps.reduce((sum, n) => sum + n)).toBeGreaterThan(20_000);
    expect(Math.max(...changesOfSteps)).toBeLessThan(1100);
  });

  it('is not kept decoded while it waits for others, but read when its turn comes', () => {
    const db = store();
    const collection = db.collection('c', { indexes: ['t[]', ['n', 't[]']] });
    collection.count();
    for (let n = 0; n < 3; n++) collection.set(`${n}`, { n, t: skills(n).slice(0, 2000) });
    const reads = vi.spyOn(Documents.prototype, 'valueOf');
    const readsOfSteps: number[] = [];
    do {
      db.updateIndexes();
      readsOfSteps.push(reads.mock.calls.splice(0).length);
    } while (db.hasIndexWork);
    reads.mockRestore();
    // One array takes at most 8 steps, and all of them far more.
    expect(readsOfSteps.length).toBeGreaterThan(20);
    expect(Math.max(...readsOfSteps.slice(-8))).toBeGreaterThan(0);
    expect(ids(collection.find({ 't[]': 'skill 2000' }))).toEqual(['1', '2']);
  });

  it.each(['deleted', 'no longer indexed', 'replaced by another type'])('can be %s while it waits', (change) => {
    const { db, collection, found } = callsWithSkills();
    collection.set('waiting', { ...call, skills: skills(0).slice(0, 1000) });
    for (let i = 0; i < 4; i++) db.updateIndexes();
    if (change === 'no longer indexed') collection.configure({});
    collection.delete('waiting');
    if (change === 'replaced by another type') db.increment('calls:waiting');
    expect(finish(collection.countInSteps({ 'skills[]': 'skill 5' }))).toBe(1);
    expect(found(5)).toEqual(['long']);
  });

  it.each([1, 5, 25, 45, 55])('can be replaced %i steps after its last change', (steps) => {
    const { db, collection, found } = callsWithSkills();
    collection.count();
    collection.set('long', { ...call, skills: skills(8000) });
    for (let i = 0; i < steps; i++) db.updateIndexes();
    collection.set('long', { ...call, skills: ['skill 1', 'skill 1', 'skill 9000', 'skill 17000'] });
    expect([0, 1, 7999, 9000, 9001, 17_000, 17_999].filter((skill) => found(skill).length > 0)).toEqual([
      1, 9000, 17_000,
    ]);
  });
});

describe('a document', () => {
  it.each([{ 'meta.team': 'y' }, { 'meta.team': undefined }, { 'skills[]': 'french' }])(
    'is not changed by a path: %o',
    (changes) => {
      const collection = calls();
      expect(() => collection.update('c1', changes as never)).toThrow('only whole fields can be changed');
      expect(() => collection.take({ state: 'none' }, { set: changes as never })).toThrow('only whole fields');
    },
  );

  it.each(['set', 'add', 'update', 'delete', 'take', 'configure'] as const)('of a snapshot refuses %s', (method) => {
    expect(code(() => store().snapshot().collection('calls')[method]())).toBe('READ_ONLY');
  });

  it('is a map whose fields are merged one by one', () => {
    const { lab, a, b } = pair();
    const here = calls(a.store);
    lab.run(100);
    const there = b.store.collection<Call>('calls');
    here.update('c1', { state: 'up' });
    there.update('c1', { agent: 'bob' });
    lab.run(100);
    const merged = { state: 'up', account: 'acme', agent: 'bob', at: 3, skills: ['billing', 'french'] };
    expect([here.get('c1'), there.get('c1'), a.store.map('calls:c1').value()]).toEqual([merged, merged, merged]);
  });

  it('has the fields of one region where two have changed all of them at once', () => {
    const { lab, a, b } = pair();
    const here = calls(a.store);
    lab.run(100);
    here.set('c2', { state: 'done', account: 'here', at: 11 });
    b.store.collection<Call>('calls').set('c2', { at: 12, account: 'there', state: 'lost' });
    lab.run(100);
    expect([11, 12]).toContain(here.get('c2')?.at);
    expect(here.get('c2')).toEqual(
      here.get('c2')?.at === 11
        ? { state: 'done', account: 'here', at: 11 }
        : { state: 'lost', account: 'there', at: 12 },
    );
  });

  it('is replaced by set, and changed in part by update', () => {
    const collection = calls();
    collection.set('c2', { state: 'done', account: 'acme', at: 1 });
    expect(collection.get('c2')).toEqual({ state: 'done', account: 'acme', at: 1 });
    expect(collection.update('c2', { agent: 'bob' })).toBe(true);
    expect(collection.update('c2', { agent: undefined as never, at: 5 })).toBe(true);
    expect(collection.get('c2')).toEqual({ state: 'done', account: 'acme', at: 5 });
    expect([collection.update('none', { at: 1 }), collection.get('none')]).toEqual([false, undefined]);
  });

  it.each([10, 500])('with %i fields has them in the order of their names', (count) => {
    const names = Array.from({ length: count }, (_, i) => `field ${(i * 7) % count}`);
    const collection = store().collection('wide');
    collection.set('a', Object.fromEntries(names.map((name, i) => [name, i])));
    expect(Object.entries(collection.get('a')!)).toEqual(
      [...names.entries()].map(([i, name]) => [name, i]).sort(([a], [b]) => (a! < b! ? -1 : 1)),
    );
  });

  it.each([2 ** 32, 1_700_000_000_000, 2 ** 32 + 2 ** 31])('can have a counter with the value %d', (n) => {
    const db = store();
    db.map('files:a').increment('bytes', n);
    expect(db.collection('files').find()).toEqual([{ id: 'a', doc: { bytes: n } }]);
  });

  it('stays as it is if the store has no room for its expiry', () => {
    const db = store();
    const collection = db.collection('calls');
    collection.set('c1', { state: 'queued' });
    db.replica.cells.room = 0;
    expect(code(() => collection.set('c1', { state: 'up' }, { ttl: 1000 }))).toBe('TOO_MANY_KEYS');
    expect(collection.get('c1')).toEqual({ state: 'queued' });
  });

  it.each([{}, { pages: 1000 }])('keeps its expiry if update replaces its only field; defaults: %j', (defaults) => {
    const db = store();
    db.defaultTtls = defaults;
    db.map('pages:a').increment('visits', 1, { ttl: 5000 });
    db.map('pages:b').add('tags', 'old', { ttl: 5000 });
    db.map('pages:c').enable('isNew', { ttl: 5000 });
    const changes = { a: { visits: 7 }, b: { tags: ['new'] }, c: { isNew: false, size: 1 } };
    for (const [id, fields] of Object.entries(changes)) db.collection('pages').update(id, fields);
    expect(['a', 'b', 'c'].map((id) => db.ttl(`pages:${id}`))).toEqual([5000, 5000, 5000]);
  });

  it('cannot be changed through what get returns', () => {
    expect(Object.isFrozen(calls().get('c1'))).toBe(true);
  });

  it('gets an id of its own from add, in the order of time', () => {
    const db = store();
    const jobs = db.collection('jobs');
    const added = [1, 2, 3].map((n) => jobs.add({ n }));
    expect(jobs.keys()).toEqual(added);
    expect(added.map((id) => jobs.get(id))).toEqual([{ n: 1 }, { n: 2 }, { n: 3 }]);
    expect(store('b').collection('jobs').add({ n: 1 })).not.toBe(added[0]);
  });

  it('leaves nothing behind when it is deleted', () => {
    const db = store();
    const collection = calls(db);
    expect([collection.delete('c1'), collection.delete('c1')]).toEqual([true, false]);
    expect([collection.get('c1'), collection.count(), db.keys()]).toEqual([undefined, 2, ['calls:c2', 'calls:c3']]);
  });

  it('is refused without fields, without an id, or as anything but an object, and then nothing changes', () => {
    const db = store();
    const collection = db.collection<object>('calls');
    expect(code(() => collection.set('c', {}))).toBe('BAD_ARGUMENT');
    expect(code(() => collection.set('c', [1]))).toBe('BAD_ARGUMENT');
    expect(code(() => collection.set('', { a: 1 }))).toBe('BAD_KEY');
    expect(code(() => collection.set('c', { a: 1, b: new Date(0) }))).toBe('BAD_VALUE');
    expect(db.keys()).toEqual([]);
    for (const name of ['', 'a:b', '\u0000a']) expect(code(() => db.collection(name))).toBe('BAD_KEY');
  });
});

it('a document keeps to its limit of fields, and a refused change leaves it as it was', () => {
  const pages = store().collection('pages');
  const fields = (from: number, count: number): Record<string, number> =>
    Object.fromEntries(Array.from({ length: count }, (_, i) => [`f${from + i}`, i]));
  expect(code(() => pages.set('a', fields(0, 2001)))).toBe('BAD_ARGUMENT');
  pages.set('a', fields(0, 2000));
  expect(code(() => pages.update('a', fields(1999, 2)))).toBe('BAD_ARGUMENT');
  expect(pages.get('a')).toEqual(fields(0, 2000));
});

it('a document that has grown beyond its limit of fields as a map can still be changed and taken', () => {
  const db = store();
  for (let i = 0; i < 2002; i++) db.map('pages:a').set(`f${i}`, 0);
  const pages = db.collection('pages');
  expect(pages.update('a', { f0: undefined })).toBe(true);
  expect(pages.take({ f1: 0 }, { set: { f1: 1 }, atLeastOnce: true })?.id).toBe('a');
  expect(code(() => pages.update('a', { another: 1 }))).toBe('BAD_ARGUMENT');
});

it('a query in steps uses an index that becomes complete after the query has begun', () => {
  const pages = store().collection('pages');
  for (let at = 0; at < 20_000; at++) pages.set(`${at}`, { at });
  pages.buildIndexes();
  pages.configure({ indexes: ['at'] });
  const steps = pages.countInSteps({ at: -1 });
  expect(steps.next().done).toBe(false);
  pages.buildIndexes();
  expect(finish(steps)).toBe(0);
});

describe('a schema', () => {
  const schema: StandardSchema<{ n: number }> = {
    '~standard': {
      version: 1,
      vendor: 'test',
      validate: (value) => {
        const { n } = value as { n: unknown };
        return typeof n === 'number' ? { value: { n } } : { issues: [{ message: 'must be a number', path: ['n'] }] };
      },
    },
  };

  it('checks documents before they are written, and can change them', () => {
    const collection = store().collection('numbers', { schema });
    collection.set('a', { n: 1, extra: true } as { n: number });
    expect(collection.get('a')).toEqual({ n: 1 });
    expect(() => collection.set('a', { n: '2' } as never)).toThrow('"numbers:a" is not valid: n: must be a number');
    expect(code(() => collection.update('a', { n: undefined as never }))).toBe('BAD_VALUE');
    expect(collection.get('a')).toEqual({ n: 1 });
  });
});

describe('a query', () => {
  it('uses an index for conditions and order, and says so', () => {
    const collection = calls();
    expect(ids(collection.find({ state: 'queued', order: 'at' }))).toEqual(['c3', 'c1']);
    expect(ids(collection.find({ state: 'queued', order: '-at', limit: 1 }))).toEqual(['c1']);
    expect(ids(collection.find({ state: 'queued', at: { gt: 2 } }))).toEqual(['c1']);
    expect(collection.explain({ state: 'queued', order: 'at', limit: 1 })).toEqual({
      index: ['state', 'at'],
      tested: [],
      sortsResult: false,
      skipped: 0,
      returned: 1,
    });
  });

  it('finds the elements of arrays and sets', () => {
    const db = store();
    const collection = calls(db);
    db.map('calls:c2').add('skills', 'french');
    expect(ids(collection.find({ 'skills[]': 'french', order: 'at' }))).toEqual(['c2', 'c3', 'c1']);
    expect(collection.count({ 'skills[]': { in: ['billing', 'french'] } })).toBe(3);
    expect(collection.explain({ 'skills[]': 'billing' }).index).toEqual(['skills[]']);
  });

  it('finds numbers that are less than one away from the limit, with and without an index', () => {
    const numbers = store().collection<{ a: number; b: number }>('numbers', { indexes: ['a'] });
    numbers.set('n', { a: 1.5, b: 1.5 });
    const queries = [{ a: { gt: 1, lt: 2 } }, { b: { gt: 1, lt: 2 } }, { b: { gt: 1.5 } }, { b: { lt: 1.5 } }];
    expect(queries.map((query) => numbers.count(query))).toEqual([1, 1, 0, 0]);
  });

  it('uses an index for thousands of values', () => {
    const at = { in: Array.from({ length: 2000 }, (_, i) => i) };
    expect(calls().explain({ state: 'queued', at })).toMatchObject({ index: ['state', 'at'], tested: [], returned: 2 });
  });

  it('finds documents without a field by null', () => {
    expect(ids(calls().find({ agent: null, order: 'at' }))).toEqual(['c3', 'c1']);
  });

  it('sees the writes of its transaction, and none of one that failed', () => {
    const db = store();
    const collection = calls(db);
    const fail = (): void =>
      db.transaction((tx) => {
        tx.collection('calls').set('c4', { state: 'queued' });
        expect(tx.collection('calls').count({ state: 'queued' })).toBe(3);
        throw new Error('to roll back');
      });
    expect(fail).toThrow('to roll back');
    expect([collection.count({ state: 'queued' }), collection.count()]).toEqual([2, 3]);
  });

  it('can name fields that are called like an option', () => {
    const lines = store().collection('lines');
    lines.set('a', { order: 7, limit: 1 });
    lines.set('b', { order: 8, limit: 1 });
    expect(ids(lines.find({ where: { order: 8, limit: 1 }, limit: 5 }))).toEqual(['b']);
  });

  it('names an index that is still being built, which buildIndexes completes', () => {
    const db = store();
    for (let n = 0; n < 30_000; n++) db.map(`numbers:${n}`).set('n', n);
    const numbers = db.collection('numbers');
    expect(() => numbers.count()).toThrow(/being listed .* buildIndexes/);
    numbers.buildIndexes();
    expect(numbers.count()).toBe(30_000);
    numbers.configure({ indexes: ['n'] });
    expect(() => numbers.find({ n: 1 })).toThrow("the index 'n' of numbers is still being built");
    expect(() => numbers.find({ m: 1 })).toThrow("declare the index 'm'");
    numbers.buildIndexes();
    expect(ids(numbers.find({ n: 1 }))).toEqual(['1']);
  });

  it('tells an index of two fields from that of one field with a comma in its name', () => {
    const collection = store().collection('c', { indexes: ['a,b'] });
    collection.set('1', { a: 1, b: 2, 'a,b': 3 });
    expect(collection.explain({ 'a,b': 3 }).index).toEqual(['a,b']);
    collection.configure({ indexes: [['a', 'b']] });
    expect(collection.explain({ a: 1, b: 2 }).index).toEqual(['a', 'b']);
  });

  it('finds the documents of a small collection at once, however many other keys there are', () => {
    const db = store();
    for (let n = 0; n < 40_000; n++) db.counter(`visits:${n}`).increment();
    const filled = (name: string): Collection => {
      db.collection(name, { indexes: ['n'] }).set('a', { n: 1 });
      return db.collection(name);
    };
    expect(ids(filled('found').find({ n: 1 }))).toEqual(['a']);
    expect(filled('counted').count()).toBe(1);
    expect(filled('taken').take({}, { atLeastOnce: true })?.id).toBe('a');
    filled('watched').watch({}, () => undefined);
    filled('old');
    expect(db.snapshot().collection('old').count()).toBe(1);
  });

  it('is refused if it would read too many documents, with the index that it lacks', () => {
    const numbers = store().collection<{ n: number; m: number }>('numbers');
    for (let n = 0; n <= 10_001; n++) numbers.set(`${n}`, { n, m: 0 });
    expect(numbers.count()).toBe(10_002);
    expect(() => numbers.find({ n: 1, order: 'm' })).toThrow("declare the index ['n', 'm'], or allow");
    expect(code(() => numbers.find({ n: 1 }))).toBe('MISSING_INDEX');
    expect(ids(numbers.find({ n: 1, scan: true }))).toEqual(['1']);
    numbers.configure({ indexes: ['n'] });
    expect(ids(numbers.find({ n: 1 }))).toEqual(['1']);
  });

  it.each([
    { state: { gt: 1, gte: 2 } },
    { state: { gt: 1, lt: 'a' } },
    { state: {} },
    { state: { not: 1 } },
    { state: ['a'] },
    { state: Number.NaN },
    { state: '\ud800' },
    { state: { startsWith: 1 } },
    { 'a..b': 1 },
    { 'allocs[].node': 1 },
    { order: 'skills[]' },
    { order: 'at desc' },
    { order: 'at:ASC' },
    { order: 'state,at desc' },
    { order: '+at' },
    { limit: -1 },
    { scan: 1 },
  ])('is refused if it is wrong: %j', (query) => {
    expect(
      code(() =>
        store()
          .collection('calls')
          .find(query as never),
      ),
    ).toBe('BAD_ARGUMENT');
  });

  it('forgets documents that were released before it looked', () => {
    const db = store();
    const collection = calls(db);
    expect(collection.count({ state: 'queued' })).toBe(2);
    collection.delete('c1');
    db.replica.ghosts.collect(db.replica.vv, db.replica.vv);
    // Takes over the numbers of the released cells.
    db.map('other').set('state', 'queued');
    collection.set('c9', { state: 'up', account: 'acme', at: 1 });
    expect(ids(collection.find({ state: 'queued' }))).toEqual(['c3']);
    expect(collection.count()).toBe(3);
  });
});

describe('a followed query', () => {
  /** Returns a function that tells whether the query was reported since the last call. */
  function follow(db: Engine, name: string, query: Query<AnyDocument>): () => boolean {
    let isReported = false;
    const collection = db.collection(name);
    const follower = collection.follow(query, () => (isReported = true));
    const read = (): unknown => listAll(collection.findInSteps(query, follower));
    read();
    return () => {
      isReported = false;
      db.notifyWatchers();
      if (isReported) read();
      return isReported;
    };
  }

  it('is reported after changes that concern its result', () => {
    const db = store();
    const collection = calls(db);
    const isReported = follow(db, 'calls', { state: 'queued', order: 'at', limit: 1 });
    expect(isReported()).toBe(false);
    collection.update('c2', { agent: 'bob' });
    expect(isReported()).toBe(false);
    collection.update('c1', { agent: 'bob' });
    expect(isReported()).toBe(false);
    collection.update('c3', { agent: 'bob' });
    expect(isReported()).toBe(true);
    collection.delete('c3');
    expect(isReported()).toBe(true);
  });

  it('is reported after every change in its collection only while it has very many results', () => {
    const db = store();
    const numbers = db.collection('numbers');
    for (let n = 0; n < 4098; n++) numbers.set(`${n}`, { n });
    const isReported = follow(db, 'numbers', { n: { gt: 0 } });
    expect(isReported()).toBe(false);
    numbers.update('0', { n: -1 });
    expect([isReported(), isReported()]).toEqual([true, false]);
    numbers.delete('4000');
    expect(isReported()).toBe(true);
    numbers.update('0', { n: -2 });
    expect(isReported()).toBe(false);
    const isFirstReported = follow(db, 'numbers', { order: 'n', limit: 1 });
    numbers.update('4001', { n: 4002 });
    expect(isFirstReported()).toBe(false);
    numbers.delete('0');
    expect(isFirstReported()).toBe(true);
  });

  it('takes a large count from the index, and is reported if any of its documents leaves', () => {
    const db = store();
    const jobs = db.collection('jobs', { indexes: ['state'] });
    const query = { state: 'queued' };
    const changed = vi.fn<() => void>();
    const follower = jobs.follow(query, changed);
    expect(finish(jobs.countInSteps(query, follower))).toBe(0);
    for (let n = 0; n < 1000; n++) jobs.set(`${n}`, query);
    expect(finish(jobs.countInSteps(query, follower))).toBe(1000);
    db.notifyWatchers();
    for (const [i, id] of ['0', '700', '999'].entries()) {
      jobs.delete(id);
      changed.mockClear();
      db.notifyWatchers();
      expect(changed).toHaveBeenCalledOnce();
      expect(jobs.countInSteps(query, follower).next()).toEqual({ done: true, value: 999 - i });
    }
  });

  it('is reported if a document changes in a pause, after the read has found it', () => {
    const db = store();
    const collection = calls(db);
    const changed = vi.fn<() => void>();
    const follower = collection.follow({ state: 'held' }, changed);
    finish(collection.countInSteps({ state: 'held' }, follower));
    collection.update('c1', { state: 'held' });
    for (const part of collection.findInSteps({ state: 'held' }, follower)) {
      if (!Array.isArray(part)) continue;
      collection.update('c1', { state: 'up' });
      db.notifyWatchers();
    }
    expect(changed).toHaveBeenCalledOnce();
  });
});

describe('a live query', () => {
  /** Records the reports of a query as lines. */
  function follow(collection: Collection<Call>, query: Parameters<Collection<Call>['watch']>[0]): string[][] {
    const reports: string[][] = [];
    collection.watch(query, (changes) => reports.push(changes.map(({ id, doc }) => `${id} ${doc?.state ?? 'left'}`)));
    return reports;
  }

  it('reports only committed documents if it begins within a transaction', () => {
    const db = store();
    const collection = calls(db);
    const ended = vi.fn<() => void>();
    let reports: string[][] = [];
    const work = (): never => {
      collection.set('c4', { state: 'up', account: 'acme', at: 1 });
      collection.delete('c2');
      reports = follow(collection, { state: 'up' });
      collection.watch({}, ended)();
      throw new Error('abort');
    };
    expect(() => db.transaction(work)).toThrow('abort');
    db.notifyWatchers();
    collection.delete('c2');
    db.notifyWatchers();
    expect(reports).toEqual([['c2 up'], ['c2 left']]);
    expect(ended).not.toHaveBeenCalled();
  });

  it('reports the result, and then once per turn what has changed in it', () => {
    const db = store();
    const collection = calls(db);
    const reports = follow(collection, { state: 'queued' });
    collection.update('c2', { state: 'queued' });
    collection.update('c1', { at: 7 });
    collection.update('c1', { at: 8 });
    collection.delete('c3');
    collection.set('c4', { state: 'up', account: 'acme', at: 1 });
    db.notifyWatchers();
    db.notifyWatchers();
    expect(reports.map((lines) => lines.sort())).toEqual([
      ['c1 queued', 'c3 queued'],
      ['c1 queued', 'c2 queued', 'c3 left'],
    ]);
  });

  it('learns of all documents that changed in a turn, also of those that a query with a limit reads first', () => {
    const db = store();
    const numbers = db.collection('numbers', { indexes: ['n'] });
    numbers.set('0', { n: 0, isOdd: false });
    const odd = new Set<string>();
    numbers.watch({ order: 'n', limit: 2000 }, () => undefined);
    numbers.watch({ isOdd: true }, (changes) => changes.forEach(({ id }) => odd.add(id)));
    for (let n = 1; n <= 1500; n++) numbers.set(`${n}`, { n, isOdd: n % 2 === 1 });
    for (let turn = 0; turn < 10; turn++) db.notifyWatchers();
    expect(odd.size).toBe(750);
  });

  it('reports nothing before watch has returned, and can be ended by its first report', () => {
    const db = store();
    const collection = calls(db);
    const sizes: number[] = [];
    const stop = collection.watch({ state: 'queued' }, (changes) => {
      sizes.push(changes.length);
      stop();
    });
    collection.watch({}, () => sizes.push(-1))();
    collection.delete('c1');
    expect(sizes).toEqual([]);
    db.notifyWatchers();
    expect(sizes).toEqual([2]);
  });

  it('reports no document that an earlier watcher has just removed from the result', () => {
    const db = store();
    const collection = calls(db);
    collection.watch({ state: 'held' }, (changes) => {
      if (changes.length === 0) return;
      collection.delete('c1');
      collection.update('c3', { state: 'up' });
    });
    const reports = follow(collection, { state: 'held' });
    db.notifyWatchers();
    for (const id of ['c1', 'c2', 'c3']) collection.update(id, { state: 'held' });
    db.notifyWatchers();
    expect(reports.flat().filter((line) => !line.endsWith('left'))).toEqual(['c2 held']);
  });

  it('reports nothing about a document that an earlier watcher has taken from the result', () => {
    const db = store();
    const collection = calls(db);
    collection.watch({ state: 'held' }, ([first]) => first?.doc && collection.delete(first.id));
    const reports = follow(collection, { state: 'held' });
    db.notifyWatchers();
    collection.update('c1', { state: 'held' });
    db.notifyWatchers();
    db.notifyWatchers();
    expect(reports).toEqual([[]]);
  });

  it('is reported once per turn although watchers write', () => {
    const db = store();
    const collection = calls(db);
    let at = 100;
    const write = vi.fn(() => at < 200 && collection.update('c2', { at: at++ }));
    for (let i = 0; i < 2; i++) collection.watch({ state: 'up', limit: 5 }, write);
    db.notifyWatchers();
    for (let turn = 0; turn < 3; turn++) {
      write.mockClear();
      db.notifyWatchers();
      expect(write).toHaveBeenCalledTimes(2);
    }
  });

  it.each([1000, 12_000])('reports a transaction of %i documents at once', (size) => {
    const db = store();
    const collection = db.collection('c');
    const sizes: number[] = [];
    collection.watch({}, ({ length }) => sizes.push(length));
    db.transaction(() => {
      for (let n = 0; n < size; n++) collection.set(`${n}`, { a: n, b: n });
    });
    for (let turn = 0; turn < 40; turn++) db.notifyWatchers();
    expect(sizes).toEqual([0, size]);
  });

  it('is reported although each turn writes many indexed arrays', () => {
    const db = store();
    const posts = db.collection('posts', { indexes: ['tags[]'] });
    const changed = vi.fn<() => void>();
    posts.watch({ state: 'draft' }, changed);
    let id = 0;
    for (const writes of [34_000, 2000, 2000]) {
      for (let n = 0; n < writes; n++) posts.set(`${id++}`, { tags: [1] });
      db.notifyWatchers();
    }
    expect(changed).toHaveBeenCalledOnce();
  });

  it('is not tested against a document only because they share a condition with many queries', () => {
    const db = store();
    const collection = calls(db);
    for (let n = 0; n < 100; n++) collection.watch({ state: 'queued', agent: `${n}` }, () => undefined);
    db.notifyWatchers();
    const matches = vi.spyOn(Documents.prototype, 'matches');
    collection.update('c1', { agent: '7' });
    db.notifyWatchers();
    const tests = matches.mock.calls.length;
    matches.mockRestore();
    expect(tests).toBe(2);
  });

  it('keeps to its limit', () => {
    const db = store();
    const collection = calls(db);
    const reports = follow(collection, { order: 'at', limit: 1 });
    collection.update('c3', { at: 0 });
    db.notifyWatchers();
    collection.update('c1', { at: 9 });
    db.notifyWatchers();
    expect(reports).toEqual([['c2 up'], ['c2 left', 'c3 queued']]);
  });

  it('reports changes of other regions, and nothing after its end', () => {
    const { lab, a, b } = pair();
    const there = calls(a.store);
    lab.run(100);
    const seen: string[] = [];
    const stop = b.store.collection<Call>('calls').watch({ state: 'up' }, (changes) => {
      for (const { id } of changes) seen.push(id);
    });
    there.update('c1', { state: 'up' });
    lab.run(100);
    stop();
    there.update('c3', { state: 'up' });
    lab.run(100);
    expect(seen).toEqual(['c2', 'c1']);
  });

  it('reports the others if the function of one throws', () => {
    const db = store();
    const collection = calls(db);
    const fail = vi
      .fn<() => void>()
      .mockReturnValueOnce(undefined)
      .mockImplementation(() => {
        throw new Error('from the application');
      });
    collection.watch({ state: 'up' }, fail);
    const reports = follow(collection, { state: 'up' });
    collection.update('c2', { at: 2 });
    expect(() => db.notifyWatchers()).toThrow('from the application');
    expect(reports).toHaveLength(2);
  });
});

describe('take', () => {
  it('hands out documents in the order of the query, and deletes them', () => {
    const collection = calls();
    const query = { state: 'queued', order: 'at' } as const;
    expect([collection.take(query)?.id, collection.take(query)?.id, collection.take(query)]).toEqual([
      'c3',
      'c1',
      undefined,
    ]);
    expect(collection.keys()).toEqual(['c2']);
  });

  it('changes a document that stays, so that the query no longer finds it', () => {
    const collection = calls();
    const taken = collection.take({ 'skills[]': 'french', state: 'queued' }, { set: { state: 'up', agent: 'bob' } });
    expect(taken).toEqual({ id: 'c1', doc: collection.get('c1') });
    expect(taken?.doc).toMatchObject({ state: 'up', agent: 'bob', at: 3 });
    expect(code(() => collection.take({ state: 'up' }, { set: { at: 0 } }))).toBe('BAD_ARGUMENT');
    expect(collection.get('c2')?.at).toBe(1);
  });

  it('is undone with its transaction', () => {
    const db = store();
    const collection = calls(db);
    const failing = (): void =>
      db.transaction(() => {
        collection.take({ state: 'up' });
        throw new Error('undo');
      });
    expect(failing).toThrow('undo');
    expect(collection.take({ state: 'up' })?.id).toBe('c2');
  });

  it('changes nothing if it fails in a transaction that catches the error', () => {
    const db = store();
    const collection = calls(db);
    const take = (options: object): unknown => code(() => collection.take({ state: 'queued', order: 'at' }, options));
    expect(code(() => db.transaction(() => take({ set: { agent: 'ann' } })))).toBe('BAD_ARGUMENT');
    expect(collection.get('c3')?.agent).toBeUndefined();
    // A failure before the first change does not concern the transaction.
    expect(db.transaction(() => take({ atLeastOnce: 1 }))).toBe('BAD_ARGUMENT');
  });

  it('succeeds at a temporary node, whose documents return when it is evicted', () => {
    const lab = new Lab();
    const a = lab.start('a', { temporaryMs: 1000 });
    a.store.rights.assignInitialRights();
    const worker = lab.start('worker', { temporary: true });
    lab.link(a, worker);
    const jobs = a.store.collection('jobs');
    for (const id of ['1', '2']) jobs.set(id, { id });
    lab.run(500);
    const take = (id: string): unknown => worker.store.collection('jobs').take({ id })?.id;
    for (const id of ['1', '2']) expect(code(() => take(id))).toBe('INSUFFICIENT_RIGHTS');
    lab.run(500);
    expect([take('1'), code(() => jobs.take({ id: '2' }))]).toEqual(['1', 'INSUFFICIENT_RIGHTS']);
    lab.run(100);
    lab.kill(worker);
    for (let i = 0; i < 20 && code(() => jobs.take()) !== undefined; i++) lab.run(5000);
    expect(jobs.keys()).toEqual([]);
  });

  it('is refused with a limit', () => {
    expect(code(() => calls().take({ limit: 2 }))).toBe('BAD_ARGUMENT');
  });

  it('is refused while only an unreachable region can hand out the document, unless it may be taken twice', () => {
    const { lab, nodes } = mesh(['a', 'b']);
    const [a, b] = nodes as [LabNode, LabNode];
    lab.run(500);
    const here = a.store.collection('jobs');
    // Of so many documents, each node can hand out some.
    for (let i = 0; i < 50; i++) here.set(`${i}`, { i });
    lab.run(100);
    lab.cut(a, b);
    lab.run(5000);
    const takeAll = (jobs: typeof here): string[] => {
      const taken: string[] = [];
      most(() => taken.push((jobs.take() as Entry<object>).id));
      return taken;
    };
    const [byA, byB] = [takeAll(here), takeAll(b.store.collection('jobs'))];
    expect([Math.min(byA.length, byB.length) > 0, new Set([...byA, ...byB]).size]).toEqual([true, 50]);
    expect(byB).toContain(here.take({}, { atLeastOnce: true })?.id);
  });
});

describe('a collection in a snapshot', () => {
  it('has the documents of one moment, however they change', () => {
    const db = store();
    const collection = calls(db);
    const before = db.snapshot().collection<Call>('calls');
    collection.update('c1', { state: 'up' });
    collection.delete('c2');
    collection.set('c4', { state: 'queued', account: 'acme', at: 0 });
    expect(ids(before.find({ state: 'queued', order: 'at' }))).toEqual(['c3', 'c1']);
    expect([before.count(), before.keys(), before.get('c2')?.agent]).toEqual([3, ['c1', 'c2', 'c3'], 'ann']);
    expect([before.get('c4'), before.keys('c', { after: 'c1', limit: 1 })]).toEqual([undefined, ['c2']]);
    expect(ids(collection.find({ state: 'queued', order: 'at' }))).toEqual(['c4', 'c3']);
  });
});

describe('the ids of a collection', () => {
  it('are found by beginning, range and pattern, and in pages', () => {
    const db = store();
    const jobs = db.collection('jobs');
    for (const id of ['web/1', 'web/2', 'web/10', 'db/1', 'db/2']) jobs.set(id, { n: 1 });
    db.counter('jobs:web/3').increment();
    expect(jobs.keys()).toEqual(['db/1', 'db/2', 'web/1', 'web/10', 'web/2']);
    expect(jobs.keys('web/')).toEqual(['web/1', 'web/10', 'web/2']);
    expect(jobs.keys('', { after: 'db/1', before: 'web/10' })).toEqual(['db/2', 'web/1']);
    expect(jobs.keys('', { match: '*/?' })).toEqual(['db/1', 'db/2', 'web/1', 'web/2']);
    expect(jobs.keys('', { match: 'w*b/*0' })).toEqual(['web/10']);
    expect(jobs.keys('db', { match: 'web/*' })).toEqual([]);
    jobs.set('🦆/1', { n: 1 });
    expect(jobs.keys('', { match: '*🦆/?' })).toEqual(['🦆/1']);
    jobs.delete('🦆/1');
    expect(jobs.keys('', { match: '*/1', limit: 1 })).toEqual(['db/1']);
    const page = jobs.keys('', { limit: 2 });
    jobs.delete('db/2');
    jobs.set('db/0', { n: 1 });
    expect(jobs.keys('', { limit: 2, after: page[1] as string })).toEqual(['web/1', 'web/10']);
  });

  it('are compared with a long pattern in steps', () => {
    const jobs = store().collection('jobs');
    for (let i = 0; i < 100; i++) jobs.set(`${'a'.repeat(900)}${i}`, { n: 1 });
    const stepsOf = (match: string): number => {
      const steps = jobs.keysInSteps('', { match });
      let count = 0;
      while (steps.next().done !== true) count++;
      return count;
    };
    const short = stepsOf('*b');
    expect(stepsOf(`*${'a'.repeat(500)}b`)).toBeGreaterThan(20 + short);
  });
});

describe('the policy of a collection', () => {
  it('reaches other regions, which build the indexes themselves', () => {
    const { lab, a, b } = pair();
    calls(a.store);
    lab.run(100);
    const there = b.store.collection<Call>('calls');
    expect(there.policy()).toEqual({ indexes: [['state'], ['state', 'at'], ['skills[]']] });
    expect(there.explain({ state: 'queued' }).index).toEqual(['state']);
  });

  it('gets the indexes that each program declares, also if regions declare them at once', () => {
    const { lab, a, b } = pair();
    a.store.collection('calls', { indexes: ['state'] });
    b.store.collection('calls', { indexes: ['at'] });
    lab.run(100);
    for (const { store: db } of [a, b])
      expect(db.collection('calls').policy().indexes.flat().sort()).toEqual(['at', 'state']);
    a.store.collection('calls', { indexes: ['agent'] });
    lab.run(100);
    expect(b.store.collection('calls').policy().indexes.flat().sort()).toEqual(['agent', 'at', 'state']);
  });

  it('has at most 64 indexes from all declarations of a region together', () => {
    const { lab, a, b } = pair();
    const fields = (prefix: string): string[] => Array.from({ length: 64 }, (_, i) => `${prefix}${i}`);
    a.store.collection('c', { indexes: fields('a') });
    expect(code(() => a.store.collection('c', { indexes: ['other'] }))).toBe('CONFIG_CONFLICT');
    b.store.collection('c', { indexes: fields('b') });
    lab.run(100);
    expect(a.store.collection('c', { indexes: fields('a') }).policy().indexes).toHaveLength(128);
  });

  describe('while memory is full', () => {
    function setFull(db: Engine, isFull: boolean): void {
      db.host.memory.isMemoryFull = () => isFull;
      db.admitWrites = () => {
        if (isFull) throw new MerganserError('OUT_OF_MEMORY', 'full');
        return 0;
      };
    }

    it('can shrink but not grow, except by the declaration of a program that must still read and delete', () => {
      const db = store();
      const collection = calls(db);
      setFull(db, true);
      expect(code(() => db.collection('new').configure({ indexes: ['a'] }))).toBe('OUT_OF_MEMORY');
      collection.configure({ indexes: ['state'] });
      expect(code(() => collection.configure({ indexes: ['state', 'at'] }))).toBe('OUT_OF_MEMORY');
      expect(db.collection('calls', { indexes: ['at'] }).count({ at: 1 })).toBe(1);
      db.host.transfers.checkMemoryForFrame = () => {
        throw new MerganserError('OUT_OF_MEMORY', 'no room for frames');
      };
      expect(code(() => db.collection('calls', { indexes: ['agent'] }))).toBe('OUT_OF_MEMORY');
    });

    it('gives a small collection its new indexes only later', () => {
      const db = store();
      db.collection('users').set('u1', { email: 'a' });
      const users = db.collection('users', { unique: ['email'] });
      db.host.memory.isMemoryFull = () => true;
      expect(users.explain({ email: 'a' })).toMatchObject({ index: undefined, returned: 1 });
      expect(users.findUnique({ email: 'a' })?.id).toBe('u1');
      expect(code(() => users.set('u2', { email: 'a' }))).toBe('OUT_OF_MEMORY');
      setFull(db, false);
      expect(code(() => users.set('u2', { email: 'a' }))).toBe('UNIQUE_VIOLATION');
    });

    it.each([
      ['is new', false],
      ['grows', true],
    ])('drops the largest index if it %s and exhausts the heap, until the policy changes', (_, isDeclaredFirst) => {
      const db = store();
      const small = calls(db);
      const policy = { indexes: ['n'], unique: ['t[]'] };
      const large = db.collection('large', isDeclaredFirst ? policy : {});
      large.count();
      for (const id of ['a', 'b', 'c']) db.map(`large:${id}`).set('t', [...Array(5000).keys()]);
      large.configure(policy);
      large.set('d', { n: 1 });
      db.host.memory.isMemoryFull = () => true;
      db.host.memory.isHeapExhausted = () => true;
      expect(code(() => large.set('e', { t: [4999] }))).toBe('OUT_OF_MEMORY');
      expect(large.explain({ 't[]': 4999 })).toMatchObject({ index: undefined, returned: 3 });
      expect([large.explain({ n: 1 }).index, small.explain({ state: 'up' }).index]).toEqual([['n'], ['state']]);
      expect(db.problems()).toEqual([expect.stringContaining('an index of large did not fit')]);
      setFull(db, false);
      large.configure(policy);
      expect(code(() => large.set('e', { t: [4999] }))).toBe('UNIQUE_VIOLATION');
      expect(db.problems()).toEqual([]);
    });

    it('drops an index whose memory outside the heap exhausts the process', () => {
      const db = store();
      const collection = db.collection('c', { indexes: ['state'] });
      for (let n = 0; n < 30_000; n++) collection.set(`${n}`, { state: 'up', name: `name ${n}` });
      collection.buildIndexes();
      collection.configure({ indexes: ['state', 'name'] });
      db.host.memory.isMemoryFull = () => true;
      db.host.memory.exhaustsProcess = () => true;
      while (db.hasIndexWork) db.updateIndexes();
      expect(db.problems()).toEqual([expect.stringContaining('an index of c did not fit')]);
      expect(code(() => collection.find({ name: 'none' }))).toBe('MISSING_INDEX');
      expect(collection.explain({ state: 'up', limit: 1 }).index).toEqual(['state']);
    });

    it('lets the unique write of a client wait until the documents are listed', () => {
      const db = store();
      for (let n = 0; n < 40_000; n++) db.increment(`other ${n}`);
      db.host.memory.isMemoryFull = () => true;
      expect(db.collection('users', { unique: ['email'] }).prepareWriteInSteps()).toBeDefined();
    });

    it('drops an index that exhausts the heap within a single query', () => {
      const db = store();
      const collection = db.collection('c', { indexes: ['t[]'] });
      collection.count();
      for (let n = 0; n < 60; n++)
        collection.set(`${n}`, { t: Array.from({ length: 500 }, (_, i) => 500 * (n >> 1) + i) });
      db.host.memory.isMemoryFull = () => true;
      db.host.memory.isHeapExhausted = () => true;
      expect(collection.explain({ 't[]': 1 })).toMatchObject({ index: undefined, returned: 2 });
    });

    it('gives a large collection its indexes, because its queries need them', () => {
      const db = store();
      for (let n = 0; n < 10_001; n++) db.map(`c:${n}`).set('n', n);
      const collection = db.collection('c', { indexes: ['n'] });
      setFull(db, true);
      collection.buildIndexes();
      expect(collection.explain({ n: 5 })).toMatchObject({ index: ['n'], returned: 1 });
    });
  });

  it('cannot be declared within a transaction, whose rollback would remove it from under the handle', () => {
    const db = store();
    expect(() => db.transaction(calls as never)).toThrow('declare the policy of calls before the transaction');
    calls(db);
    expect(db.transaction(() => calls(db).count())).toBe(3);
  });

  it('names only fields of the type of the documents', () => {
    interface Job {
      readonly priority: number;
      readonly tags?: readonly string[];
      readonly owner: { readonly name: string; readonly boss?: Job['owner'] };
      readonly labels: Readonly<Record<string, string>>;
    }
    const db = store();
    const jobs = db.collection<Job>('jobs', { indexes: ['tags[]', ['owner.boss.name', 'priority'], 'labels.any'] });
    // @ts-expect-error: a misspelt field
    db.collection<Job>('jobs', { indexes: ['priorty'] });
    // @ts-expect-error: a misspelt path in a compound index
    db.collection<Job>('jobs', { indexes: [['priority', 'owner.nme']] });
    // @ts-expect-error: a number has no elements
    db.collection<Job>('jobs', { indexes: ['priority[]'] });
    // @ts-expect-error: a number has no first characters
    expect(jobs.find({ priority: { startsWith: 'a' } })).toEqual([]);
    expect(() => jobs.find({ order: { priority: 1 } as never })).toThrow('order is one field');
  });

  it('cannot be declared with another ttl, but changed', () => {
    const db = store();
    db.collection('pages', { ttl: 1000 });
    expect(() => db.collection('pages', { ttl: 2000 })).toThrow(
      "documents of pages have the ttl 1000, not 2000; to change it, call collection('pages').configure({ … })",
    );
    db.collection('pages').configure({ ttl: 2000, indexes: ['url'] });
    expect(db.collection('pages', { ttl: 2000 }).policy()).toEqual({ indexes: [['url']], ttl: 2000 });
  });

  it('applies to the next write', () => {
    const db = store();
    const pages = db.collection('pages', { ttl: 1000 });
    const ttls = [1000, Number.POSITIVE_INFINITY, 2000];
    for (const ttl of ttls) {
      pages.configure({ ttl });
      pages.set(`${ttl}`, { size: 1 });
    }
    expect(ttls.map((ttl) => db.ttl(`pages:${ttl}`))).toEqual(ttls);
  });

  it('decides the expiry unless the options do, and otherwise the default of the node does', () => {
    const db = store();
    db.defaultTtls = { pages: 5000, sessions: 5000 };
    db.collection('pages', { ttl: 1000 }).set('a', { size: 1 }, {});
    db.collection('sessions').set('a', { size: 1 });
    db.collection('sessions').set('b', { size: 1 }, { ttl: Number.POSITIVE_INFINITY });
    const ttls = ['pages:a', 'sessions:a', 'sessions:b'].map((key) => db.ttl(key));
    expect(ttls).toEqual([1000, 5000, Number.POSITIVE_INFINITY]);
  });

  it('lets documents expire after they were last set', () => {
    const { lab, a, b } = pair();
    const pages = a.store.collection('pages', { ttl: 1000, indexes: ['size'] });
    pages.set('a', { size: 1 });
    pages.set('b', { size: 1 }, { ttl: 5000 });
    pages.set('c', { size: 1 });
    lab.run(600);
    pages.set('a', { size: 1 });
    pages.update('c', { size: 1 });
    lab.run(600);
    for (const { store: db } of [a, b]) {
      expect(db.collection('pages').keys()).toEqual(['a', 'b']);
      expect(db.collection('pages').count({ size: 1 })).toBe(2);
    }
  });

  it.each([
    { indexes: 'state' },
    { indexes: [[]] },
    { indexes: [['a[]', 'b[]']] },
    { indexes: [['a', 'a']] },
    { ttl: 0 },
    { index: [] },
  ])('is refused if it is wrong: %j', (policy) => {
    expect(code(() => store().collection('calls', policy as never))).toBe('BAD_ARGUMENT');
  });
});

describe('a node with many collections', () => {
  const MANY = 10_100;

  it('answers queries of others after a client asked for many that do not exist', () => {
    const db = store();
    const jobs = db.collection('jobs');
    jobs.set('j1', { state: 'queued' });
    const seen: number[] = [];
    db.collection('watched').watch({}, (changes) => seen.push(changes.length));
    for (let i = 0; i < MANY; i++) db.collection(`none${i}`).count();
    db.collection('none5').set('n1', { state: 'new' });
    db.collection('watched').set('w1', { state: 'new' });
    db.notifyWatchers();
    expect([db.collection('none5').count({ state: 'new' }), jobs.count({ state: 'queued' })]).toEqual([1, 1]);
    expect(seen).toEqual([0, 1]);
  });

  it('finds new documents of an empty collection while another one is declared', () => {
    const db = store();
    for (let i = 0; i < MANY; i++) db.collection(`none${i}`).count();
    const jobs = db.collection('jobs');
    expect(jobs.count()).toBe(0);
    jobs.set('j1', { state: 'queued' });
    db.collection('orders', { indexes: ['state'] });
    expect(jobs.count()).toBe(1);
  });

  it('continues when other regions declare more than it can list', () => {
    const { lab, a, b } = pair();
    for (let i = 0; i < MANY; i++) a.store.collection(`c${i}`, { indexes: ['state'] });
    const last = b.store.collection(`c${MANY - 1}`);
    while (last.policy().indexes.length === 0 || b.store.hasIndexWork) lab.run(100);
    last.set('d1', { state: 'new' });
    expect(last.explain({ state: 'new' })).toMatchObject({ index: ['state'], returned: 1 });
  });

  it('searches more than it can keep listed, by replacing those that were queried least recently', () => {
    const db = store();
    const jobs = db.collection('jobs', { indexes: ['state'] });
    for (const id of ['a', 'b', 'c']) jobs.set(id, { state: 'queued' });
    for (let i = 0; i < MANY; i++) {
      db.collection(`c${i}`, { indexes: [] });
      db.map(`c${i}:d`).set('i', i);
    }
    const last = db.collection(`c${MANY - 1}`);
    // Replaces the jobs.
    expect(last.count()).toBe(1);
    jobs.set('a', { state: 'done' });
    jobs.delete('b');
    jobs.set('d', { state: 'queued' });
    last.set('e', { i: 0 });
    expect(jobs.find({ state: 'queued' }).map(({ id }) => id)).toEqual(['c', 'd']);
    expect(jobs.explain({ state: 'queued' })).toMatchObject({ index: ['state'], returned: 2 });
    expect([last.count(), last.keys()]).toEqual([2, ['d', 'e']]);
  });
});

describe('a long query of a client', () => {
  interface Job {
    readonly n: number;
    readonly group: number;
    readonly tags: readonly string[];
  }

  function jobs(): Collection<Job> {
    const collection = store().collection<Job>('jobs', { indexes: ['group', ['group', 'n'], 'tags[]'] });
    for (let i = 0; i < 3000; i++)
      collection.set(`${i}`, { n: (i * 7) % 1000, group: i % 2, tags: i % 3 === 0 ? ['a', 'b'] : ['b'] });
    return collection;
  }

  it.each<Query<Job>>([
    {},
    { n: { lt: 500 } },
    { n: { gte: 999 }, limit: 2 },
    { order: 'n' },
    { order: '-n', limit: 700 },
    { group: 1, order: 'n', limit: 700 },
    { group: { in: [0, 1] }, order: '-n', limit: 900 },
    { 'tags[]': { in: ['a', 'b'] }, n: { gt: 3 } },
    { order: 'n', after: null, limit: 600 },
    { order: '-n', after: { id: '5', doc: { n: 700 } }, limit: 600 },
  ])('pauses, and finds the same as a short one: %o', (query) => {
    const collection = jobs();
    const steps = listInSteps(collection.findInSteps(query));
    let pauses = 0;
    let step = steps.next();
    for (; step.done !== true; step = steps.next()) pauses++;
    expect(step.value).toEqual(collection.find(query));
    expect(pauses).toBeGreaterThan(5);
    const { limit: _limit, after: _after, ...conditions } = query;
    expect(finish(collection.countInSteps(conditions))).toBe(collection.count(conditions));
    const { index, returned } = collection.explain(query);
    expect(finish(collection.explainInSteps(query))).toMatchObject({ index, returned });
  });

  it('returns no document that has changed or was deleted before it ends', () => {
    const collection = jobs();
    const steps = listInSteps(collection.findInSteps({ n: { lt: 2 } }));
    for (let i = 0; i < 20; i++) steps.next();
    expect(ids(collection.find({ n: { lt: 2 } }))).toEqual(['0', '143', '1000', '1143', '2000', '2143']);
    collection.update('0', { n: 5 });
    collection.delete('143');
    expect(ids(finish(steps))).toEqual(['1000', '1143', '2000', '2143']);
  });

  it('finds as many documents in a snapshot as its limit allows, whatever changes meanwhile', () => {
    const db = store();
    const collection = db.collection('jobs');
    for (let i = 0; i < 1000; i++) collection.set(`${i}`, { isOpen: i > 0 });
    const steps = db.snapshot().collection('jobs').findInSteps({ isOpen: true, limit: 600 });
    // The query reads the first document while it is open, and tests it again after that.
    steps.next();
    collection.update('0', { isOpen: true });
    steps.next();
    collection.update('0', { isOpen: false });
    expect(ids(finish(steps))).toEqual(Array.from({ length: 600 }, (_, i) => `${i + 1}`));
  });

  it('is refused if it reads too many documents in vain', () => {
    const collection = jobs();
    for (let i = 0; i < 9000; i++) collection.set(`more ${i}`, { n: 0, group: 0, tags: [] });
    collection.count();
    expect(code(() => finish(listInSteps(collection.findInSteps({ n: 1001 }))))).toBe('MISSING_INDEX');
    expect(finish(listInSteps(collection.findInSteps({ n: 1001, scan: true })))).toEqual([]);
  });
});

it('a query compares the parts of large values, and pauses after each of them', () => {
  const collection = store().collection('jobs');
  const filler = Array.from({ length: 20_000 }, (_, i) => ({ i }));
  for (let n = 0; n < 8; n++) collection.set(`${n}`, { large: { filler, n, tags: [`tag ${n}`, {}] } });
  const idsOf = (query: Parameters<typeof collection.find>[0]): string[] => collection.find(query).map(({ id }) => id);
  expect(idsOf({ 'large.n': { gte: 6 }, order: '-large.n' })).toEqual(['7', '6']);
  expect([idsOf({ 'large.tags[]': 'tag 3' }), idsOf({ 'large.tags.0': 'tag 4' })]).toEqual([['3'], ['4']]);
  expect([...collection.countInSteps({ 'large.n': 9 })].length).toBeGreaterThan(6);
});

it('set keeps names and values together if a field is undefined, or a getter deletes one', () => {
  const collection = store().collection<Record<string, unknown>>('c');
  collection.set('undefined', { a: undefined, b: 2, c: [3] });
  const doc: Record<string, unknown> = {
    get a() {
      delete doc['b'];
      return 1;
    },
    b: 2,
    c: 3,
  };
  collection.set('getter', doc);
  expect([collection.get('undefined'), collection.get('getter')]).toEqual([
    { b: 2, c: [3] },
    { a: 1, c: 3 },
  ]);
});
