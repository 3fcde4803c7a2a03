/** Work on collections that could keep other clients waiting. These tests count the work of a step. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { Reader } from '../../../../src/base/bytes.js';
import { EncodedValue } from '../../../../src/base/encoded-value.js';
import { finish, isSteps, listAll, type Steps } from '../../../../src/base/steps.js';
import { writeDocument } from '../../../../src/node/service/collections.js';
import { Op } from '../../../../src/protocol/methods.js';
import type { Operation } from '../../../../src/protocol/operands.js';
import { Cells } from '../../../../src/store/replica/cells/cells.js';
import type { AnyDocument, Collection } from '../../../../src/store/features/collections/collection.js';
import { Documents } from '../../../../src/store/features/collections/documents.js';
import type { Query } from '../../../../src/store/features/collections/query.js';
import { ValueIndex } from '../../../../src/store/features/collections/value-index.js';
import type { Engine } from '../../../../src/store/engine.js';
import { MapHandle } from '../../../../src/store/data-types/handles/map.js';
import { code } from '../../../error-code.js';
import { aClient, aNode, urlOf } from '../../../node/nodes.js';
import { store } from '../../a-store.js';

afterEach(() => void vi.restoreAllMocks());

function times<T>(length: number, item: (i: number) => T): T[] {
  return Array.from({ length }, (_, i) => item(i));
}

describe('the live queries of clients', () => {
  /** Follows a query, and reads it once. */
  function follow(collection: Collection, query: Query<AnyDocument>) {
    const changed = vi.fn<() => void>();
    const follower = collection.follow(query, changed);
    listAll(collection.findInSteps(query, follower));
    return { changed, follower };
  }

  /** Runs steps while the store requests them. Returns the most fields that one of them has read. */
  function runSteps(db: Engine): number {
    const reads = vi.spyOn(Documents.prototype, 'valueOf');
    const requests = vi.spyOn(db.replica.changes, 'requestStep');
    let most = 0;
    do {
      reads.mockClear();
      requests.mockClear();
      db.notifyWatchers();
      most = Math.max(most, reads.mock.calls.length);
    } while (requests.mock.calls.length > 0);
    return most;
  }

  it('are notified within a few steps while writes are faster than the comparisons', () => {
    const db = store();
    const calls = db.collection('calls');
    times(200, (i) => follow(calls, { state: 'queued', at: { lt: -i } }));
    const { changed } = follow(calls, { agent: 'ann' });
    for (let step = 0; step < 120; step++) {
      if (step === 80) {
        changed.mockClear();
        calls.set('of ann', { agent: 'ann' });
      }
      for (let i = 0; i < 60; i++) calls.set(`${step} ${i}`, { state: 'queued', at: step });
      db.notifyWatchers();
    }
    expect(changed).toHaveBeenCalled();
  });

  /** A document so large that a step compares it with only a few queries. */
  const LARGE = { state: 'queued', text: 'x'.repeat(200_000) };
  const ofLarge = (i: number): Query<AnyDocument> => ({ state: 'queued', text: { lt: `a${i}` } });

  it.each([
    ['the same anchor', (i: number) => ({ state: 'queued', at: { gt: 1000 + i } })],
    ['different fields', (i: number) => ({ [`f${i}`]: 1 })],
  ])('are compared with many documents in several steps: %s', (_, queryOf) => {
    const db = store();
    const calls = db.collection('calls');
    const others = times(200, (i) => follow(calls, queryOf(i)));
    const matching = [follow(calls, { at: 99 }), follow(calls, { state: 'queued' })];
    for (let at = 0; at < 100; at++) calls.set(`${at}`, { state: 'queued', at });
    expect(runSteps(db)).toBeLessThan(6000);
    for (const { changed } of matching) expect(changed).toHaveBeenCalledOnce();
    expect(others.filter(({ changed }) => changed.mock.calls.length > 0)).toEqual([]);
  });

  it('are compared with large documents in several steps, in all collections together', () => {
    const db = store();
    const collections = times(4, (i) => db.collection(`c${i}`));
    const matching = collections.map((collection) => {
      times(30, (i) => follow(collection, ofLarge(i)));
      return follow(collection, { state: 'queued', text: { gt: 'a' } });
    });
    for (const collection of collections) collection.set('x', LARGE);
    expect(runSteps(db)).toBeLessThan(30);
    for (const { changed } of matching) expect(changed).toHaveBeenCalledOnce();
  });

  it('are found by any element of a long array', () => {
    const db = store();
    const calls = db.collection('calls');
    const conditions = [7, 'a', { lt: 1 }, { gt: 50, lt: 52 }, { startsWith: 'a' }, 7.5, { gt: 100 }, { gt: 'a' }];
    const followed = conditions.map((condition) => follow(calls, { 'tags[]': condition }));
    calls.set('x', { tags: [5, {}, 'a', null, ...times(100, (i) => i)] });
    runSteps(db);
    expect(followed.map(({ changed }) => changed.mock.calls.length)).toEqual([1, 1, 1, 1, 1, 0, 0, 0]);
  });

  it('are not up to date during a pause, and one that ends meanwhile is not notified', () => {
    const db = store();
    const calls = db.collection('calls');
    times(30, (i) => follow(calls, ofLarge(i)));
    const { changed, follower } = follow(calls, { state: 'queued' });
    calls.set('x', LARGE);
    expect(follower.catchUp()).toBe(false);
    follower.end();
    runSteps(db);
    expect(changed).not.toHaveBeenCalled();
  });

  it('notice a document that changes during their read, while its comparison waits', () => {
    const db = store();
    const calls = db.collection('calls');
    times(30, (i) => follow(calls, ofLarge(i)));
    calls.set('large', LARGE);
    calls.set('x', { state: 'held' });
    db.notifyWatchers();
    const changed = vi.fn<() => void>();
    const follower = calls.follow({ state: 'held' }, changed);
    const read = calls.findInSteps({ state: 'held' }, follower);
    expect(read.next().value).toHaveLength(1);
    calls.set('x', { state: 'up' });
    runSteps(db);
    changed.mockClear();
    read.next();
    expect(changed).toHaveBeenCalledOnce();
  });
});

describe('new indexes in a small node', () => {
  it.each([
    ['long arrays', ['tags[]'], { tags: times(200, (i) => i) }],
    ['many indexes', times(64, (i) => `f${i}`), { f0: 1 }],
  ])('are built in steps for a client, and at once for an embedded query: %s', (_, indexes, doc) => {
    const collection = store().collection('c');
    for (let i = 0; i < 300; i++) collection.set(`${i}`, doc);
    collection.count();
    collection.configure({ indexes });
    const puts = vi.spyOn(ValueIndex.prototype, 'put');
    for (let i = 0; i < 5; i++) collection.countInSteps().next();
    expect(puts.mock.calls.length).toBeLessThan(150 * indexes.length);
    puts.mockRestore();
    expect(collection.explain({ [indexes[0] as string]: 1 }).index).toEqual([indexes[0]]);
  });

  it('begin with a short step, also if many documents have just changed', () => {
    const db = store();
    const collection = db.collection('c', { indexes: ['a'] });
    for (let i = 0; i < 500; i++) collection.set(`${i}`, { a: i, b: i });
    collection.configure({ indexes: ['b'] });
    const puts = vi.spyOn(ValueIndex.prototype, 'put');
    db.updateIndexes();
    expect(puts.mock.calls.length).toBeLessThan(100);
  });
});

describe('unique values', () => {
  it('wait for a backlog of few documents with many index entries', () => {
    const db = store();
    const users = db.collection('users', { unique: ['email'], indexes: ['tags[]'] });
    users.buildIndexes();
    for (let i = 0; i < 30; i++) users.set(`${i}`, { tags: times(200, (tag) => tag) });
    db.updateIndexes();
    expect(users.prepareWriteInSteps()).toBeDefined();
    users.count();
    expect(users.prepareWriteInSteps()).toBeUndefined();
  });

  it('are limited for a write, in all indexes together', () => {
    const users = store().collection('users', { unique: times(11, (i) => ['phones[]', `f${i}`]) });
    const doc = { phones: times(1000, (i) => i), ...Object.fromEntries(times(10, (i) => [`f${i}`, 1])) };
    expect(code(() => users.set('u', { ...doc, f10: 1 }))).toBe('BAD_VALUE');
    users.set('u', doc);
  });

  it('are limited for the transaction of a client', async () => {
    const db = await aClient(urlOf(await aNode()));
    await db.collection('users').configure({ unique: ['phones[]'] });
    const write = (users: number): Promise<unknown> =>
      db.transaction((tx) => {
        for (let i = 0; i < users; i++)
          tx.collection('users').set(`${i}`, { phones: times(1000, (j) => 1000 * i + j) });
      });
    await expect(write(11)).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
    expect(await db.collection('users').count()).toBe(0);
    await write(10);
  });
});

it('a path into a large object decodes none of its other fields', () => {
  const collection = store().collection('c');
  const others = Object.fromEntries(times(1000, (i) => [`k${i}`, { i }]));
  collection.set('x', { o: { ...others, größe: { cm: 5 }, '': 1 } });
  const names = vi.spyOn(Reader.prototype, 'string');
  expect(collection.count({ 'o.k7.i': 7, 'o.größe.cm': 5, 'o.k': null })).toBe(1);
  expect(names.mock.calls.length).toBeLessThan(10);
});

it('a query ends during a bulk load into a collection with many indexes', () => {
  const db = store();
  const fields = times(16, (i) => `f${i}`);
  const [loaded, other] = [db.collection('loaded', { indexes: fields }), db.collection('other')];
  other.set('one', { n: 1 });
  for (const collection of [loaded, other]) collection.buildIndexes();
  const steps = other.countInSteps();
  let turns = 0;
  do for (let i = 0; i < 150; i++) loaded.set(`${turns} ${i}`, Object.fromEntries(fields.map((name) => [name, i])));
  while (steps.next().done !== true && ++turns < 50);
  expect(turns).toBeLessThan(50);
});

it('two first queries do not replace each other at the limit of collections', () => {
  const db = store();
  for (let i = 0; i < 10_000; i++) db.collection(`c${i}`).count();
  for (let i = 0; i < 10_000; i++) db.collection(`c${i}`).set('one', { a: 1, b: 2, c: 3 });
  db.collection('c0').count();
  let waiting = ['first', 'second'].map((name) => db.collection(name).countInSteps());
  for (let step = 0; step < 200 && waiting.length > 0; step++) {
    waiting = waiting.filter((steps) => steps.next().done !== true);
    db.updateIndexes();
  }
  expect(waiting).toHaveLength(0);
});

it('a paused query does not continue in an index that was removed meanwhile', () => {
  const db = store();
  const calls = db.collection('calls', { indexes: ['at'] });
  for (let at = 0; at < 5000; at++) calls.set(`${at}`, { at, state: 'up' });
  calls.buildIndexes();
  const steps = calls.findInSteps({ state: 'queued', order: 'at', limit: 1 });
  steps.next();
  calls.configure({});
  calls.set('new', { at: 9000, state: 'queued' });
  expect(listAll(steps).map(({ id }) => id)).toEqual(['new']);
});

it('a query of a snapshot brings the indexes up to date in steps', () => {
  const db = store();
  const collection = db.collection('c', { indexes: ['n'] });
  collection.count();
  for (let n = 0; n < 10_000; n++) collection.set(`${n}`, { n });
  const steps = db.snapshot().collection('c').findInSteps({ n: 7 });
  const puts = vi.spyOn(ValueIndex.prototype, 'put');
  let step;
  do {
    puts.mockClear();
    step = steps.next();
    expect(puts.mock.calls.length).toBeLessThan(1100);
  } while (step.done !== true);
  expect(step.value).toEqual([{ id: '7', doc: { n: 7 } }]);
});

describe('a document with more fields than `set` accepts', () => {
  const FIELDS = { ...Object.fromEntries(times(2100, (i) => [`f${i}`, i])), state: 'open', tags: ['a', 'b'] };

  function fill(db: Pick<Engine, 'map'>): void {
    for (const [name, value] of Object.entries(FIELDS)) if (name !== 'tags') db.map('calls:wide').set(name, value);
    for (const tag of FIELDS.tags) db.map('calls:wide').add('tags', tag);
  }

  it('is read in steps for clients', async () => {
    const node = await aNode();
    fill(node.store);
    const client = await aClient(urlOf(node));
    const calls = client.collection('calls');
    const snapshots = [await client.snapshot(), await client.snapshot()];
    const atOnce = [vi.spyOn(Documents.prototype, 'read'), vi.spyOn(MapHandle.prototype, 'fields')];
    const found = [{ id: 'wide', doc: FIELDS }];
    expect(await calls.find({ state: 'open' })).toEqual(found);
    expect(await snapshots[0]?.collection('calls').find({ state: 'open' })).toEqual(found);
    expect(await (await fetch(`${urlOf(node).replace('ws', 'http')}/v1/collections/calls/wide`)).json()).toEqual(
      FIELDS,
    );
    for (const spy of atOnce) expect(spy).not.toHaveBeenCalled();
    await calls.set('wide', { f1: 1, tags: ['b', 'c'] });
    expect(await calls.get('wide')).toEqual({ f1: 1, tags: ['b', 'c'] });
    for (const spy of atOnce) spy.mockClear();
    expect(await snapshots[1]?.collection('calls').find({ state: 'open' })).toEqual(found);
    for (const spy of atOnce) expect(spy).not.toHaveBeenCalled();
  });

  it('is read as it was when the read began', () => {
    const db = store();
    fill(db);
    const steps = db.collection('calls').getInSteps('wide') as Steps<object>;
    steps.next();
    db.delete('calls:wide');
    expect([finish(steps), db.replica.beforeImages.open]).toEqual([FIELDS, []]);
  });

  it('has the fields of the later one of two replacements by clients', () => {
    const db = store();
    fill(db);
    const results = [{ f1: 1 }, { f2000: 2000 }].map((value) => {
      const result = writeDocument(db, 'calls:wide', { code: Op.store.setDocument, value } as Operation);
      if (isSteps(result)) result.next();
      return result;
    });
    for (const result of results) if (isSteps(result)) finish(result);
    expect(db.collection('calls').get('wide')).toEqual({ f2000: 2000 });
  });

  it('is updated without a list of its fields, although another key has a conflict of types', () => {
    const db = store();
    fill(db);
    db.replica.conflicts.add('other[field]');
    const lists = [vi.spyOn(MapHandle.prototype, 'fields'), vi.spyOn(MapHandle.prototype, 'listFields')];
    expect(db.collection('calls').update('wide', { state: 'done' })).toBe(true);
    for (const spy of lists) expect(spy).not.toHaveBeenCalled();
  });
});

describe('a document with a large set', () => {
  const TAGS = times(5000, (i) => `t${i}`);

  function aStoreWithTags(): Engine {
    const db = store();
    for (const tag of TAGS) db.map('calls:a').add('tags', tag);
    db.collection('calls').set('b', { tags: ['t1', 'other'] });
    return db;
  }

  /** Runs the steps of a query. Returns its result, and the most names that a step has read. */
  function run<T>(db: Engine, steps: Iterator<unknown, T>): [result: T, names: number] {
    const names = vi.spyOn(Cells.prototype, 'name');
    for (let most = 0; ;) {
      names.mockClear();
      const step = steps.next();
      if (step.value === 'later') db.runBackgroundWork(0);
      most = Math.max(most, names.mock.calls.length);
      if (step.done === true) return [step.value, most];
    }
  }

  it('is tested without a list of the elements', () => {
    const db = aStoreWithTags();
    db.map('calls:a').remove('tags', 't2');
    const queries = [{ 'tags[]': 't1' }, { 'tags[]': 't2' }, { 'tags[]': { in: [5, '', 't4999'] } }, { tags: 't1' }];
    const results = queries.map((query) => run(db, db.collection('calls').countInSteps(query)));
    expect(results.map(([count]) => count)).toEqual([2, 0, 1, 0]);
    for (const [, names] of results) expect(names).toBeLessThan(100);
    expect(db.collection('calls').count({ 'tags[]': { gt: 't998' } })).toBe(1);
  });

  it('is read in steps for clients', () => {
    const db = aStoreWithTags();
    for (const tag of TAGS) db.map('calls:a').add('more', tag);
    const [fields, names] = run(db, db.collection('calls').getInSteps('a') as Steps<object>);
    expect([fields, names < 1000]).toEqual([{ tags: TAGS.toSorted(), more: TAGS.toSorted() }, true]);
  });

  it.each([0, 1, 4900])('enters an index in steps, while %i elements are removed', (removed) => {
    const db = aStoreWithTags();
    const calls = db.collection('calls', { indexes: ['tags[]'] });
    calls.buildIndexes();
    db.map('calls:a').add('tags', 'new');
    const steps = calls.countInSteps({ 'tags[]': 'new' });
    for (let i = 0; i < 5; i++) expect(steps.next().done).toBe(false);
    for (const tag of ['new', ...TAGS.slice(0, removed)]) db.map('calls:a').remove('tags', tag);
    const [count, names] = run(db, steps);
    expect([count, names < 2500]).toEqual([0, true]);
    calls.delete('b');
    expect(TAGS.filter((tag) => calls.count({ 'tags[]': tag }) === 1)).toEqual(TAGS.slice(removed));
  });
});

it('leaves the objects in a document encoded for a client if they are long together', () => {
  const db = store();
  const calls = db.collection('calls');
  const object = times(100, (i) => ({ i }));
  calls.set('a', Object.fromEntries(times(200, (i) => [`f${i}`, object])));
  // Puts the decoded objects into the cache of values.
  db.map('calls:a').value();
  expect(Object.values(calls.getInSteps('a') as object).filter((value) => !EncodedValue.is(value)).length).toBe(0);
  expect(calls.get('a')?.['f0']).toEqual(object);
});

describe('a document that is too large for one step', () => {
  const TOO_LARGE = { code: 'VALUE_TOO_LARGE', message: expect.stringContaining('"jobs:large"') as string };
  const NAMES = times(10_001, (i) => `n${i}`);
  const GROW = {
    fields: (map: MapHandle) => NAMES.forEach((name) => map.set(name, 1)),
    elements: (map: MapHandle) => NAMES.forEach((name) => map.add('tags', name)),
    bytes: (map: MapHandle) => NAMES.slice(0, 69).forEach((name) => map.set(name, new Uint8Array(1e6))),
    'long elements': (map: MapHandle) => {
      for (const name of NAMES.slice(0, 67)) map.set(name, new Uint8Array(1e6));
      for (const name of NAMES.slice(0, 500)) map.add('tags', name.padEnd(4000));
    },
  };

  async function aQueue(grow: (map: MapHandle) => void) {
    const node = await aNode();
    node.store.collection('jobs').set('large', { at: 0 });
    const map = node.store.map('jobs:large');
    grow(map);
    const client = await aClient(urlOf(node));
    return { map, client, jobs: client.collection('jobs') };
  }

  it.each(Object.entries(GROW))('does not block a queue with its %s, and is reported last', async (_, grow) => {
    const { map, jobs } = await aQueue(grow);
    const size = map.size();
    await jobs.set('small', { at: 1 });
    const take = (): Promise<unknown> => jobs.take({ order: 'at' }, { atLeastOnce: true }).then((job) => job?.id);
    expect(await take()).toBe('small');
    await expect(take()).rejects.toMatchObject(TOO_LARGE);
    expect(map.size()).toBe(size);
  });

  it.each(['fields', 'elements'] as const)('keeps its %s when a client tries to replace them', async (kind) => {
    const { map, client, jobs } = await aQueue(GROW[kind]);
    const before = map.value();
    await expect(jobs.set('large', { at: 1 })).rejects.toMatchObject(TOO_LARGE);
    const replaced = client.transaction((tx) => tx.collection('jobs').set('large', { at: 1 }));
    await expect(replaced).rejects.toMatchObject(TOO_LARGE);
    expect(await jobs.update('large', { at: 2 })).toBe(true);
    expect(map.value()).toEqual({ ...before, at: 2 });
    await jobs.delete('large');
    await jobs.set('large', { at: 3 });
    expect(map.value()).toEqual({ at: 3 });
  });

  it('cannot get or lose a large set by an update', async () => {
    const { map, jobs } = await aQueue((small) => small.add('tags', 'n0'));
    await expect(jobs.update('large', { tags: NAMES })).rejects.toMatchObject(TOO_LARGE);
    await expect(jobs.take({ at: 0 }, { set: { at: 1, tags: NAMES }, atLeastOnce: true })).rejects.toMatchObject(
      TOO_LARGE,
    );
    expect(await jobs.update('large', { tags: NAMES.slice(1), array: NAMES })).toBe(true);
    map.add('tags', 'n0');
    await expect(jobs.update('large', { tags: undefined })).rejects.toMatchObject(TOO_LARGE);
  });
});
