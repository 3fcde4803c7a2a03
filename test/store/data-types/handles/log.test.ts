import { describe, expect, it } from 'vitest';
import { EncodedValue } from '../../../../src/base/encoded-value.js';
import { Engine } from '../../../../src/store/engine.js';
import type { Log, LogEntry } from '../../../../src/store/data-types/handles/log.js';
import { Lab, pair } from '../../../sync/lab.js';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
const NOON = Date.parse('2026-06-15T12:00Z');

/** A store, and its clock. */
function aStore(): { db: Engine; clock: { now: number } } {
  const clock = { now: NOON };
  return { db: new Engine({ node: 'n', incarnation: 1, clock: () => clock.now }), clock };
}

it('a log keeps large entries encoded, and returns copies of them', () => {
  const { lab, a, b } = pair();
  const large = { rows: Array.from({ length: 1000 }, (_, i) => ({ i })), bytes: Uint8Array.of(1) };
  a.store.log('l').append(large);
  a.store.log('l').append('small');
  lab.run(1000);
  for (const { store } of [a, b]) {
    const log = store.log('l');
    const [kept] = log.listLast(2);
    expect(EncodedValue.is(kept?.value)).toBe(true);
    for (const entries of [log.last(2), log.since().entries]) {
      expect(entries.map(({ value }) => value)).toEqual([large, 'small']);
      const [first] = entries as [LogEntry<typeof large>];
      first.value.bytes[0] = 2;
    }
  }
  expect(a.store.digest()).toBe(b.store.digest());
});

describe('a log after appends with a wrong clock', () => {
  it.each([
    ['ahead', 3 * DAY_MS],
    ['four minutes ahead', 4 * MINUTE_MS],
    ['two minutes ahead', 2.1 * MINUTE_MS],
    ['behind', -3 * DAY_MS],
  ])('%s, shows what was appended last as the newest, with its own time', (_, wrong) => {
    const { db, clock } = aStore();
    const log = db.log('l', { cap: 3 });
    log.append('before');
    clock.now += wrong;
    log.append('wrong');
    clock.now -= wrong - MINUTE_MS;
    for (const value of ['one', 'two']) log.append(value);
    expect(log.last(3).map(({ value }) => value)).toEqual(['wrong', 'one', 'two']);
    expect(log.last(2).map(({ at }) => Math.floor(at))).toEqual([NOON + MINUTE_MS, NOON + MINUTE_MS]);
    log.clear();
    log.append('anew');
    expect(log.last(3).map(({ at, value }) => [Math.floor(at), value])).toEqual([[NOON + MINUTE_MS, 'anew']]);
  });

  it.each([20_000, 70_000, 290_000])('places an append after the entry of a node that is %i ms ahead', (ahead) => {
    const { lab, a, b } = pair();
    a.ahead = ahead;
    a.store.log('l', { cap: 1 }).append('wrong');
    lab.run(50);
    b.store.log('l').append('right');
    lab.run(50);
    expect(a.store.log('l').last()).toMatchObject([{ value: 'right' }]);
  });

  it('stays sorted by time if the clock of a client is some seconds ahead', () => {
    const log = aStore().db.log('l');
    log.append(20, { at: NOON + 20_000 });
    log.append(0);
    for (const seconds of [10, -10]) log.append(seconds, { at: NOON + 1000 * seconds });
    expect(log.last().map(({ value }) => value)).toEqual([-10, 0, 10, 20]);
  });

  it('keeps all new entries although it is full of entries with future times', () => {
    const { db, clock } = aStore();
    const log = db.log('l', { cap: 3 });
    clock.now += DAY_MS;
    for (const value of ['a', 'b', 'c', 'd']) log.append(value);
    const { cursor } = log.since();
    clock.now = NOON;
    for (let i = 0; i < 5; i++) {
      clock.now += MINUTE_MS;
      log.append(i, i % 2 === 0 ? {} : { at: clock.now - 10 });
    }
    expect(log.last(3).map(({ value }) => value)).toEqual([2, 3, 4]);
    expect(log.since(cursor)).toMatchObject({ entries: [{ value: 2 }, { value: 3 }, { value: 4 }], missed: true });
  });

  it('keeps the order of appending, although one clock was wrong for a day', () => {
    const lab = new Lab();
    const [right, wrong] = [lab.start('right'), lab.start('wrong')];
    lab.link(right, wrong);
    lab.run(50);
    const expected: string[] = [];
    for (let hour = 0; hour < 72; hour++) {
      right.ahead = hour * HOUR_MS;
      wrong.ahead = right.ahead + (hour >= 24 && hour < 48 ? 3 * DAY_MS : 0);
      for (const [name, { store }] of Object.entries({ right, wrong })) {
        store.log('l', { cap: 10 }).append(`${name} ${hour}`);
        expected.push(`${name} ${hour}`);
        lab.run(50);
      }
      for (const { store } of [right, wrong])
        expect(
          store
            .log('l')
            .last(10)
            .map(({ value }) => value),
        ).toEqual(expected.slice(-10));
    }
    expect(right.store.digest()).toBe(wrong.store.digest());
  });
});

describe('a register after a write with a wrong clock', () => {
  it('loses to a concurrent write once the clock is right', () => {
    const lab = new Lab();
    const [one, other] = [lab.start('one'), lab.start('other')];
    lab.link(one, other);
    lab.run(50);
    one.ahead = 3 * DAY_MS;
    one.store.register('r').set('wrong');
    one.ahead = 0;
    lab.run(50);
    other.store.register('r').set('seen');
    lab.run(50);
    expect(one.store.register('r').get()).toBe('seen');
    lab.cut(one, other);
    one.store.register('r').set('first');
    lab.run(50);
    other.store.register('r').set('last');
    lab.link(one, other);
    lab.run(1000);
    expect([one, other].map(({ store }) => store.register('r').get())).toEqual(['last', 'last']);
  });
});

it('a log refuses to grow beyond the size that a joining node can receive, whichever node has appended', () => {
  const { lab, a, b } = pair();
  const [here, there] = [a, b].map(({ store }) => store.log('l', { cap: 4 })) as [Log, Log];
  a.store.host.maxCellBytes = 3500;
  const [long, short] = ['x'.repeat(1000), 'x'];
  const tooLarge = expect.objectContaining({ code: 'VALUE_TOO_LARGE' }) as Error;
  there.append(long);
  there.append({ long });
  lab.run(100);
  here.append(long);
  expect(() => here.append(long)).toThrow(tooLarge);
  here.append(short);
  // These displace long entries.
  for (let i = 0; i < 3; i++) here.append(long);
  expect(() => here.append(long)).toThrow(tooLarge);
  here.clear();
  for (let i = 0; i < 3; i++) here.append(long);
  expect(here.size()).toBe(3);
});

it('the limit of a log counts the memory of short entries, and the bytes of all characters', () => {
  const { store } = pair().a;
  store.host.maxCellBytes = 3500;
  const fill = (key: string, value: unknown): number => {
    const log = store.log(key, { cap: 1000 });
    expect(() => {
      for (let i = 0; i < 1000; i++) log.append(value);
    }).toThrow('would take more than');
    return log.size();
  };
  expect([fill('short', 1), fill('wide', '語'.repeat(300))]).toEqual([32, 3]);
});

it('a `top` has the same limit, for the items of all regions together', () => {
  const { lab, a, b } = pair();
  a.store.host.maxCellBytes = 3500;
  const top = a.store.top('t', { items: 3 });
  const long = (letter: string): string => letter.repeat(1000);
  b.store.top('t').add(long('a'));
  lab.run(100);
  for (const item of [long('b'), long('c')]) top.add(item);
  expect(() => top.add(long('d'))).toThrow('would take more than');
  // These are tracked, short, or replace a long item.
  for (const item of [long('b'), 'short', 'short', long('d')]) top.add(item);
  top.clear();
  for (const letter of 'xyz') top.add(long(letter));
  expect(top.total()).toBe(3);
});
