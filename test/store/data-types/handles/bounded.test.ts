import { describe, expect, it, vi } from 'vitest';
import { EncodedFrame, replicate } from '../../../../property-tests/store/exchange.js';
import { MAX_KEY_BYTES } from '../../../../src/base/limits.js';
import { finish } from '../../../../src/base/steps.js';
import { Engine } from '../../../../src/store/engine.js';
import { Random } from '../../../../src/testing/random.js';
import { itAtSize } from '../../../at-size.js';
import { code } from '../../../error-code.js';
import { store } from '../../a-store.js';

describe('a bounded counter on a single node', () => {
  it('advises raiseMax and lowerMin only for a declaration that they make valid', () => {
    const db = store();
    db.bounded('quota', { min: 0, max: 50, initial: 30 }).decrement();
    const use = (options: object) => (): void => db.bounded('quota', options).decrement();
    expect(use({ min: 0, max: 50, initial: 40 })).toThrow(/; initial cannot change: (?!.*raiseMax)/);
    for (const options of [{ min: 0 }, { min: 1, max: 50 }, { min: 1, max: 90 }])
      expect(use({ ...options, initial: 30 })).toThrow(
        /; a bound cannot be narrowed, added or removed: (?!.*raiseMax)/,
      );
    const wider = { min: -5, max: 90, initial: 30 };
    expect(use(wider)).toThrow('raiseMax and lowerMin widen bounds');
    db.bounded('quota').raiseMax(90);
    db.bounded('quota').lowerMin(-5);
    use(wider)();
    expect(db.bounded('quota').value()).toBe(28);
  });

  it('reaches its limits and never exceeds them', () => {
    const trunk = store().bounded('trunk', { min: 0, max: 480 });
    expect([trunk.value(), trunk.available(), trunk.availableUp()]).toEqual([0, 0, 480]);
    expect(code(() => trunk.decrement())).toBe('INSUFFICIENT_RIGHTS');
    trunk.increment(480);
    expect([trunk.value(), trunk.available(), trunk.availableUp()]).toEqual([480, 480, 0]);
    expect(code(() => trunk.increment())).toBe('INSUFFICIENT_RIGHTS');
    trunk.decrement(480);
    for (let i = 0; i < 1000; i++) {
      trunk.increment(480);
      trunk.decrement(480);
    }
    expect([trunk.value(), trunk.available(), trunk.availableUp()]).toEqual([0, 0, 480]);
  });

  it('can get other bounds after a delete, also if its only operation was refused', () => {
    const db = store();
    expect(code(() => db.bounded('trunk', { min: 0, max: 10 }).increment(20))).toBe('INSUFFICIENT_RIGHTS');
    db.runBackgroundWork(1000);
    db.delete('trunk');
    db.bounded('trunk', { min: 0, max: 100 }).increment(20);
    expect(db.bounded('trunk').value()).toBe(20);
  });

  it('without an upper limit accepts increments up to the safe integers', () => {
    const account = store().bounded('account', { min: -500 });
    expect([account.value(), account.available(), account.availableUp()]).toEqual([-500, 0, Number.MAX_SAFE_INTEGER]);
    account.increment(Number.MAX_SAFE_INTEGER);
    expect(code(() => account.increment(501))).toBe('COUNTER_OVERFLOW');
    account.decrement(Number.MAX_SAFE_INTEGER);
    expect([account.value(), code(() => account.decrement())]).toEqual([-500, 'INSUFFICIENT_RIGHTS']);
  });

  it('starts at its initial value', () => {
    const db = store();
    const stock = db.bounded('stock', { min: 0, initial: 7 });
    expect([stock.value(), stock.available()]).toEqual([7, 7]);
    stock.decrement(3);
    expect([stock.value(), stock.available()]).toEqual([4, 4]);
    expect(db.bounded('debts', { max: -5 }).value()).toBe(-5);
    expect(db.bounded('loads', { max: 5 }).value()).toBe(0);
  });

  it('names invalid limits and amounts', () => {
    const db = store();
    const wrong = [
      { min: 1.5 },
      { min: '0' },
      { min: 5, max: 4 },
      { min: 0, initial: -1 },
      { max: 5, initial: 6 },
      { initial: 3 },
      { min: 5, max: 4, initial: 5 },
      { min: Number.NaN },
      { max: Number.POSITIVE_INFINITY },
      { min: 2 ** 53 },
      { min: -(2 ** 52), max: 2 ** 52 },
      { min: -(2 ** 53) + 1, initial: 1 },
      { max: 2 ** 53 - 1, initial: -1 },
      { min: null },
    ];
    for (const options of wrong) expect(code(() => db.bounded('k', options as never))).toBe('BAD_ARGUMENT');
    const counter = db.bounded('k', { max: 5 });
    for (const n of [0, -1, 1.5, Number.NaN, '1', 2 ** 53]) {
      expect(code(() => counter.increment(n as never))).toBe('BAD_ARGUMENT');
      expect(code(() => counter.decrement(n as never))).toBe('BAD_ARGUMENT');
    }
    expect(code(() => db.bounded('k').increment())).toBe('BAD_ARGUMENT');
    expect([db.size, db.dot]).toEqual([0, 0]);
  });

  it('refuses transfers to unknown nodes, and the recovery of rights that were not lost', () => {
    const db = store();
    const counter = db.bounded('k', { min: 0, initial: 5 });
    for (const node of ['', 'a', 'nobody', 7, undefined]) {
      expect(code(() => counter.transfer(node as never, 1))).toBe('BAD_ARGUMENT');
      expect(code(() => counter.transferUp(node as never, 1))).toBe('BAD_ARGUMENT');
    }
    for (const n of [0, -1, 1.5, Number.NaN, '1', 2 ** 53]) {
      expect(code(() => counter.recover(n as never))).toBe('BAD_ARGUMENT');
      expect(code(() => counter.recoverUp(n as never))).toBe('BAD_ARGUMENT');
    }
    expect([code(() => counter.recover(1)), code(() => counter.recoverUp(1))]).toEqual([
      'INSUFFICIENT_RIGHTS',
      'INSUFFICIENT_RIGHTS',
    ]);
    expect([counter.lost(), counter.available(), db.size, db.dot]).toEqual([{ down: 0, up: 0 }, 5, 0, 0]);
  });

  it('cannot be used as another type, and is listed like any other key', () => {
    const db = store();
    db.counter('calls').increment();
    const taken = db.bounded('calls', { min: 0 });
    const deeds = [() => taken.increment(), () => taken.decrement(), () => taken.recover(1)];
    for (const deed of deeds) expect(code(deed)).toBe('TYPE_CONFLICT');
    for (const key of ['', 7, '\0session']) expect(code(() => db.bounded(key as string, { min: 0 }))).toBe('BAD_KEY');
    expect(code(() => db.bounded('x'.repeat(MAX_KEY_BYTES + 1), { min: 0 }))).toBe('KEY_TOO_LONG');
    expect(db.size).toBe(1);
  });

  it('keeps both its value and its rights within the safe integers', () => {
    const deep = store().bounded('deep', { min: -Number.MAX_SAFE_INTEGER });
    deep.increment(Number.MAX_SAFE_INTEGER);
    expect([deep.value(), deep.available()]).toEqual([0, Number.MAX_SAFE_INTEGER]);
    expect(code(() => deep.increment())).toBe('COUNTER_OVERFLOW');
    const high = store().bounded('high', { max: Number.MAX_SAFE_INTEGER });
    expect(code(() => high.decrement())).toBe('COUNTER_OVERFLOW');
    high.increment(Number.MAX_SAFE_INTEGER);
    expect(code(() => high.increment())).toBe('INSUFFICIENT_RIGHTS');
    high.decrement(Number.MAX_SAFE_INTEGER);
    expect([high.value(), high.availableUp()]).toEqual([0, Number.MAX_SAFE_INTEGER]);
  });

  it('keeps the limits of its first use until it is deleted', () => {
    const db = store();
    db.bounded('k', { min: 0, max: 5 }).increment(2);
    expect(code(() => db.bounded('k', { min: 0, max: 6 }).increment())).toBe('CONFIG_CONFLICT');
    db.bounded('k').increment(3);
    expect(code(() => db.bounded('k').increment())).toBe('INSUFFICIENT_RIGHTS');
    expect([db.type('k'), db.delete('k'), db.type('k'), db.size]).toEqual(['bounded', true, undefined, 0]);
    db.bounded('k', { min: 0, max: 6 }).increment(6);
    expect(db.bounded('k').value()).toBe(6);
  });

  it('is unchanged after a transaction that throws', () => {
    const db = store();
    const stock = db.bounded('stock', { min: 0, initial: 10 });
    stock.decrement(2);
    const before = db.digest();
    const sale = (): void => {
      stock.decrement(5);
      stock.decrement(5);
    };
    expect(code(() => db.transaction(sale))).toBe('INSUFFICIENT_RIGHTS');
    expect([stock.value(), stock.available(), db.digest()]).toEqual([8, 8, before]);
    stock.decrement(8);
    expect([stock.value(), stock.available()]).toEqual([0, 0]);
  });
});

itAtSize('a restarted node searches for its counters in steps, after it has merged its data', () => {
  const before = store();
  before.bounded('first', { min: 0 }).increment();
  const db = new Engine({ node: 'a', incarnation: 2, clock: Date.now });
  db.replica.apply([finish(new EncodedFrame(before, undefined, false).decodeInSteps(db, Random.seeded(1)))]);
  db.runBackgroundWork(0);
  expect(db.replica.overlay).toBeDefined();
  db.replica.finishMerging();
  for (let n = 0; n < 100_000; n++) db.counter(`${n}`).increment();
  const other = store('b');
  other.bounded('last', { min: 0 }).increment();
  replicate(other, db);
  const queued = vi.spyOn(db.rights, 'rebalanceSoon');
  const counts = [1, 2, 3].map((now) => {
    db.runBackgroundWork(now);
    return queued.mock.calls.length;
  });
  expect(counts).toEqual([1, 2, 2]);
});
