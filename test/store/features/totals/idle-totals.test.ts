/** A large view outlives its last reader, and a polled total gets one. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { MAX_TOTALS_OF_PREFIX } from '../../../../src/base/limits.js';
import { finish } from '../../../../src/base/steps.js';
import { Engine } from '../../../../src/store/engine.js';
import { DocumentTerms } from '../../../../src/store/features/totals/document-terms.js';
import { LINGER_MS } from '../../../../src/store/features/totals/polled-totals.js';

const CALLS = 1200;
const REQUEST = { name: 'calls', options: { sum: 'talk' } };

function aDay() {
  const clock = { now: 1_700_000_000_000 };
  const db = new Engine({ node: 'a', incarnation: 1, clock: () => clock.now });
  const calls = db.collection('calls');
  for (let i = 0; i < CALLS; i++) calls.set(`${i}`, { talk: 1 });
  const terms = vi.spyOn(DocumentTerms.prototype, 'termOf');
  onTestFinished(() => terms.mockRestore());
  /** Returns the sum, and the number of documents that were read for it. */
  const counted = (steps) => (terms.mockClear(), [finish<{ sum: number }>(steps).sum, terms.mock.calls.length]);
  const load = () => {
    const reader = db.openTotals.follow(REQUEST, () => {});
    const result = counted(reader.read());
    reader.end();
    return result;
  };
  return { clock, db, calls, load, poll: () => counted(db.openTotals.read(REQUEST)) };
}

it('reads only the changes for a reloaded board, until the view has been idle for long', () => {
  const { clock, db, calls, load } = aDay();
  expect(load()).toEqual([CALLS, CALLS]);
  calls.update('7', { talk: 6 });
  expect(load()).toEqual([CALLS + 5, 1]);
  clock.now += LINGER_MS;
  db.notifyWatchers();
  expect(db.openTotals.memory.usedBytes).toBe(0);
});

it('keeps a view from the second poll on', () => {
  const { db, calls, poll } = aDay();
  poll();
  expect(db.openTotals.memory.usedBytes).toBe(0);
  poll();
  calls.delete('7');
  expect(poll()).toEqual([CALLS - 1, 1]);
});

it('answers a poll by a scan if a view has no room, and does not try again at once', () => {
  const { db, poll } = aDay();
  Object.assign(db.openTotals.memory, { stores: 100, hasRoom: () => false });
  expect([poll()[0], poll()[0], poll()]).toEqual([CALLS, CALLS, [CALLS, CALLS]]);
});

it.each([
  ['memory is short', (db) => db.openTotals.shrink()],
  [
    'subscribers need its place',
    (db) => {
      for (let i = 0; i < MAX_TOTALS_OF_PREFIX; i++)
        db.openTotals.follow({ name: 'calls', options: { sum: `f${i}` } }, () => {});
    },
  ],
])('ends an idle view if %s', (_, press) => {
  const { db, load } = aDay();
  load();
  expect(db.openTotals.memory.usedBytes).toBeGreaterThan(0);
  press(db);
  expect(db.openTotals.memory.usedBytes).toBe(0);
});

it('makes replication urgent only for a subscriber that reads often', () => {
  const { clock, db } = aDay();
  const reader = db.openTotals.follow(REQUEST, () => {});
  const isUrgentAfter = (ms) => ((clock.now += ms), finish(reader.read()), db.isFollowed);
  expect([1000, 1000, 20, 1000].map(isUrgentAfter)).toEqual([false, false, true, false]);
});
