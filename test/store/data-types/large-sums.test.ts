/** Tests sums whose parts are safe integers, but whose partial sums are not. Each replica adds in another order. */
import { expect, it } from 'vitest';
import { replicate } from '../../../property-tests/store/exchange.js';
import { updateRow } from '../../../src/crdt/bounded/bounded.js';
import { inheritedRow, rightsOf } from '../../../src/crdt/bounded/bounded-rights.js';
import { type Account, EMPTY_ACCOUNT, EMPTY_ROW, position, type Row } from '../../../src/crdt/bounded/escrow.js';
import { NO_SLOT, type Slots } from '../../../src/crdt/memory/slots.js';
import type { Engine } from '../../../src/store/engine.js';
import { store } from '../a-store.js';

const MAX = Number.MAX_SAFE_INTEGER;
const NOW = 1_700_000_000_000;
const DAY_MS = 86_400_000;

/** Three replicas, each of which has added one of the amounts, and then received the two others. */
function merged(amounts: readonly number[], add: (db: Engine, n: number, i: number) => void): Engine[] {
  const replicas = amounts.map((n, i) => {
    const db = store(`node-${i}`);
    add(db, n, i);
    return db;
  });
  for (const to of replicas) for (const from of replicas) if (from !== to) replicate(from, to);
  return replicas;
}

const windowOf = (db: Engine): ReturnType<Engine['window']> => db.window('k', { bucket: 1000, keep: DAY_MS });
const inOwnBucket = (db: Engine, n: number, i: number): void => windowOf(db).add(n, NOW - 1000 * i);

it.each<[string, (db: Engine, n: number, i: number) => void, (db: Engine) => unknown]>([
  ['a gauge', (db, n) => db.gauge('k').set(n), (db) => db.gauge('k').value()],
  ['a register', (db, n) => db.register('k').increment(n), (db) => db.register('k').get()],
  ['a bucket', (db, n) => windowOf(db).add(n), (db) => windowOf(db).sum(0, 2 * NOW)],
  ['a range of a window', inOwnBucket, (db) => windowOf(db).sum(0, 2 * NOW)],
  ['a step of a series', inOwnBucket, (db) => windowOf(db).series(NOW - 5000, NOW + 5000, 10_000)[0]],
  ['a day of a window', inOwnBucket, (db) => windowOf(db).today('UTC')],
])('%s has the exact sum in all regions, or the nearest safe integer', (_, add, read) => {
  expect(merged([MAX, 2, -MAX], add).map(read)).toEqual([2, 2, 2]);
  expect(merged([MAX, 2, MAX], add).map(read)).toEqual([MAX, MAX, MAX]);
});

it('a score and a register beyond the safe integers can be lowered', () => {
  const [db] = merged([MAX, 2, 2], (replica, n) => {
    replica.sorted('scores').increment('ann', n);
    replica.register('calls').increment(n);
  }) as [Engine];
  for (const n of [-1, -MAX]) {
    db.sorted('scores').increment('ann', n);
    db.register('calls').increment(n);
  }
  expect([db.sorted('scores').score('ann'), db.register('calls').get()]).toEqual([3, 3]);
});

const BOUNDS = { min: 0, max: undefined, initial: 0 };

/** A bounded counter with one row for each of these. The actors are numbered from 0. */
function withRows(...rows: readonly Row[]): [Slots, number] {
  const { slots } = store().replica;
  return [slots, rows.reduce((head, row, actor) => updateRow(slots, head, actor, 1, BOUNDS, () => row), NO_SLOT)];
}

const withDown = (account: Partial<Account>, net = 0): Row => ({
  ...EMPTY_ROW,
  net,
  down: { ...EMPTY_ACCOUNT, ...account },
});

it.each([2, 4])('passing rights back and forth neither creates nor loses one (%i more)', (more) => {
  // The first actor has received MAX and `more`, and has given all of it back.
  const [slots, head] = withRows(
    withDown({
      given: new Map([
        [1, MAX],
        [2, more],
      ]),
    }),
    withDown({ given: new Map([[0, MAX]]) }),
    withDown({ given: new Map([[0, more]]) }),
  );
  expect(rightsOf(slots, head, 0, 'down')).toBe(0);
});

it('a node has no unspent rights once crashes have lost more than its row can record', () => {
  // Of the MAX + 10 rights, MAX were lost before, and the other 10 may have been spent before the last crash.
  const giver = withDown({ given: new Map([[0, MAX]]) });
  const crashed = inheritedRow(...withRows(withDown({ lost: MAX, publishedLimit: 0 }, 10), giver), 0, BOUNDS);
  const [slots, head] = withRows(crashed, giver);
  expect(rightsOf(slots, head, 0, 'down') - position(crashed, 'down')).toBe(0);
});
