/** Work in steps, while other callers change the store between two steps. */
import { describe, expect, it } from 'vitest';
import { finish, listAll, type Steps } from '../../src/base/steps.js';
import { days } from '../../src/store/calendar.js';
import { Engine } from '../../src/store/engine.js';
import { EncodedFrame } from '../../property-tests/store/exchange.js';
import { store } from './a-store.js';

/** Elements for several steps. */
const MANY = 200;

function repeat(count: number, work: (i: number) => void): void {
  for (let i = 0; i < count; i++) work(i);
}

/** Drops the cells of everything that was removed, so that new cells get their numbers. */
function dropGhosts({ replica: { ghosts, vv } }: Engine): void {
  while (ghosts.collect(vv, vv) > 0);
}

function send(from: Engine, to: Engine): void {
  to.replica.apply([new EncodedFrame(from).decodeFor(to)]);
}

function countSteps(steps: Iterable<unknown>): number {
  return [...steps].length;
}

describe('a cell number that another key gets during a pause', () => {
  // Which new cell gets a number depends on the cells that are created before it.
  it.each([0, 1, 2])('does not show that key as a field of a map (%i cells before)', (before) => {
    const db = store();
    db.map('user').add('roles', 'guest');
    const [[, roles] = []] = listAll(db.map('user').entriesInSteps());
    db.delete('user');
    dropGhosts(db);
    repeat(before, (i) => db.register(`${i}`).set(i));
    db.set('secrets').add('password');
    expect(finish(roles as Steps<unknown>)).toEqual([]);
  });

  it('does not remove that key with a field that has two types', () => {
    const [db, other] = [store('a'), store('b')];
    repeat(MANY, (i) => db.map('user').add('roles', `${i}`));
    other.map('user').enable('roles');
    send(other, db);
    const steps = db.map('user').deleteInSteps('roles');
    steps.next();
    db.map('user').delete('roles');
    dropGhosts(db);
    repeat(2 * MANY, (i) => db.register(`${i}`).set(i));
    finish(steps);
    expect(db.size).toBe(2 * MANY);
  });

  it('does not show that key as a document of a collection', () => {
    const db = store();
    const calls = db.collection('calls');
    repeat(600, (i) => calls.set(`${i}`, { state: 'up' }));
    calls.buildIndexes();
    const pauses = [...calls.findInSteps()].findIndex(Array.isArray);
    const steps = calls.findInSteps();
    repeat(pauses, () => steps.next());
    repeat(10, (i) => calls.delete(`${i}`));
    dropGhosts(db);
    repeat(20, (i) => db.map(`other:secret${i}`).set('password', 'x'));
    expect(listAll(steps).filter(({ doc }) => doc.state !== 'up')).toEqual([]);
  });

  it('does not continue the removal of an expired key that was written again', () => {
    let now = 1_700_000_000_000;
    const db = new Engine({ node: 'a', incarnation: 1, clock: () => now });
    repeat(MANY + 500, (i) => db.set('tags').add(`${i}`, { ttl: 10 }));
    now += 20;
    const removal = db.removeBeforeCreation(['tags']) as Steps<void>;
    removal.next();
    repeat(MANY, (i) => db.set('tags').add(`${i}`));
    dropGhosts(db);
    db.register('token').set('x', { ttl: 10 });
    now += 20;
    finish(removal);
    expect(db.set('tags').size()).toBe(MANY);
  });
});

describe('a stream', () => {
  function aStream(): { db: Engine; stream: ReturnType<Engine['stream']> } {
    const db = store();
    const stream = db.stream('jobs');
    repeat(MANY, (i) => stream.add(i, { id: `${i + 1}-0` }));
    stream.group('workers').startAfter();
    stream.group('workers').read('ann', MANY);
    return { db, stream };
  }

  it('counts an entry once that two callers trim', () => {
    const { stream } = aStream();
    const first = stream.trimInSteps(10);
    first.next();
    stream.trim(10);
    finish(first);
    expect([stream.size(), stream.history().removed]).toEqual([10, MANY - 10]);
  });

  it('keeps an entry pending that another consumer takes over while its consumer is deleted', () => {
    const group = aStream().stream.group('workers');
    const steps = group.deleteConsumerInSteps('ann');
    steps.next();
    group.assign('1-0', 'bob');
    expect(finish(steps)).toBe(MANY - 1);
    expect(group.pending()).toMatchObject([{ id: '1-0', consumer: 'bob' }]);
  });

  it('removes a group with its last step, so that a new group of that name begins empty and stays whole', () => {
    const pauses = countSteps(aStream().stream.group('workers').clearInSteps());
    const group = aStream().stream.group('workers');
    const steps = group.clearInSteps();
    repeat(pauses, (i) => {
      steps.next();
      expect(group.exists()).toBe(true);
      if (i === pauses - 1) group.assign('1-0', 'bob');
    });
    finish(steps);
    expect([group.exists(), group.pending(), group.consumers()]).toEqual([false, [], []]);
  });

  it('finds no late entries of a group among the metadata, after a trim', () => {
    // Another replica has no bookmark for the group, so its search begins with the first entry.
    const other = store('b');
    send(aStream().db, other);
    const stream = other.stream('jobs');
    const steps = stream.group('workers').lateInSteps();
    steps.next();
    stream.trim(0);
    expect(finish(steps)).toEqual([]);
  });
});

it('a query of a snapshot pauses while it reads the documents that have changed', () => {
  const db = store();
  const calls = db.collection('calls', { indexes: ['state'] });
  repeat(MANY, (i) => calls.set(`${i}`, { state: 'queued' }));
  const snapshot = db.snapshot().collection('calls');
  repeat(MANY, (i) => calls.update(`${i}`, { state: 'up' }));
  snapshot.find({ state: 'none' });
  expect([...snapshot.findInSteps({ state: 'none' })].length).toBeGreaterThan(MANY / 10);
});

it('a snapshot lists no later key that is deleted and dropped during a pause', () => {
  const db = store();
  db.register('old').set(1);
  const view = db.snapshotView();
  repeat(MANY, (i) => db.register(`new${i}`).set(1));
  db.keys('');
  const steps = view.keysInSteps('', '', 1000);
  steps.next();
  db.delete('old');
  repeat(MANY, (i) => db.delete(`new${i}`));
  dropGhosts(db);
  expect(finish(steps)).toEqual(['old']);
});

it('a page of a query has a document once, although it is dropped and set again during a pause', () => {
  const db = store();
  const calls = db.collection('calls', { indexes: ['at'] });
  repeat(MANY, (at) => calls.set(`c${at}`, { at }));
  calls.buildIndexes();
  const ids: string[] = [];
  for (const part of calls.findInSteps({ order: 'at', limit: 100, after: null })) {
    if (!Array.isArray(part)) continue;
    if (ids.length === 0) {
      for (const id of ['c0', 'c90']) calls.delete(id);
      dropGhosts(db);
      db.register('takes the number').set(1);
      calls.set('c0', { at: 99.5 });
    }
    ids.push(...part.map(({ id }) => id));
  }
  expect([ids.length, new Set(ids).size]).toEqual([100, 100]);
});

it('a window finds many days in steps', () => {
  const window = store().window('calls', { bucket: 3_600_000, keep: 100 * 86_400_000 });
  expect(countSteps(window.daysInSteps('Europe/Berlin', 100))).toBeGreaterThanOrEqual(3);
  const found = window.days('Europe/Berlin', 100).map(({ from, to }) => ({ from, to }));
  expect(found).toEqual(days('Europe/Berlin', 1_700_000_000_000, 100));
});
