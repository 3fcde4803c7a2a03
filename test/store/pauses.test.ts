/** Work in steps, while other callers change the store between two steps. */
import { describe, expect, it } from 'vitest';
import { finish, listAll, type Steps } from '../../src/base/steps.js';
import { Engine } from '../../src/store/engine.js';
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

describe('a cell number that another key gets during a pause', () => {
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
