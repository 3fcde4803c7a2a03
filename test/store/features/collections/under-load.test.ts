/** Queries of clients run in steps. These tests let other work happen between the steps. */
import { describe, expect, it } from 'vitest';
import { listInSteps, type Steps } from '../../../../src/base/steps.js';
import type { Collection } from '../../../../src/store/features/collections/collection.js';
import type { Engine } from '../../../../src/store/engine.js';
import { itAtSize } from '../../../at-size.js';
import { store } from '../../a-store.js';

/** Calls `between` in each pause. Returns 'starved' if the steps have not ended after 500 pauses. */
function interleave<T>(steps: Steps<T>, between: () => void): T | 'starved' {
  for (let pauses = 0; pauses < 500; pauses++) {
    const step = steps.next();
    if (step.done === true) return step.value;
    between();
  }
  return 'starved';
}

describe('while others take the documents that a long search has found', () => {
  const query = { state: 'queued', language: 'fr', order: 'at' } as const;

  /** The first 600 calls do not match. Of the others, every 40th does. */
  function calls(): Collection {
    const collection = store().collection('calls', { indexes: [['state', 'at']] });
    for (let at = 0; at < 1200; at++)
      collection.set(`${at}`, { state: 'queued', at, language: at >= 600 && at % 40 === 0 ? 'fr' : 'de' });
    collection.buildIndexes();
    return collection;
  }

  it('each caller of take gets one', () => {
    const collection = calls();
    const taken: (string | undefined)[] = [];
    let callers = Array.from({ length: 12 }, () =>
      collection.takeInSteps(query, { atLeastOnce: true }, (take) => taken.push(take()?.id)),
    );
    while (callers.length > 0) callers = callers.filter((steps) => steps.next().done !== true);
    expect(taken).toEqual(Array.from({ length: 12 }, (_, i) => `${600 + 40 * i}`));
  });

  it.each([{}, { after: null }])('find returns as many as its limit allows: %j', (page) => {
    const collection = calls();
    const steps = listInSteps(collection.findInSteps({ ...query, ...page, limit: 4 }));
    let pauses = 0;
    const found = interleave(steps, () => {
      if (++pauses === 12) for (const id of ['600', '640']) collection.delete(id);
    });
    expect(found).toEqual(collection.find({ ...query, limit: 4 }));
  });
});

describe('a node with many keys', () => {
  const KEYS = 50_000;

  /** Returns a store with one document, and a function that changes the next of its other keys. */
  function largeStore(): { db: Engine; write: (keys: number) => void } {
    const db = store();
    db.collection('calls').set('c1', { state: 'queued' });
    let next = 0;
    const write = (keys: number): void => {
      for (let i = 0; i < keys; i++) db.increment(`visits:${next++ % KEYS}`);
    };
    write(KEYS);
    return { db, write };
  }

  it.each(['calls', 'new'])('answers a query of %s while the keys change all the time', (name) => {
    const { db, write } = largeStore();
    const count = interleave(db.collection(name).countInSteps(), () => {
      write(2500);
      db.updateIndexes();
    });
    expect(count).toBe(name === 'calls' ? 1 : 0);
  });

  itAtSize('keeps a live query up to date while many keys are created in each turn', () => {
    const db = store();
    const calls = db.collection('calls');
    let reported = 0;
    calls.watch({}, (changes) => (reported += changes.length));
    for (let turn = 0; turn < 16; turn++) {
      for (let i = 0; i < 8000; i++) db.increment(`visits:${turn}/${i}`);
      calls.set(`${turn}`, { state: 'up' });
      db.notifyWatchers();
    }
    expect(reported).toBeGreaterThan(8);
  });

  it('completes collections and indexes while new collections appear all the time', () => {
    const { db } = largeStore();
    for (let at = 0; at < 10_100; at++) db.map(`orders:${at}`).set('at', at);
    let tenants = 0;
    const addTenant = (): void => {
      db.collection(`tenant${tenants++}`).set('a', { n: 1 });
      db.updateIndexes();
    };
    const orders = db.collection('orders');
    expect(interleave(orders.countInSteps({ at: 7, scan: true }), addTenant)).toBe(1);
    expect(interleave(db.collection('tenant5').countInSteps(), addTenant)).toBe(1);
    orders.configure({ indexes: ['at'] });
    expect(interleave(orders.countInSteps({ at: 7 }), addTenant)).toBe(1);
  });
});
