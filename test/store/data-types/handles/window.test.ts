import { describe, expect, it, vi } from 'vitest';
import { EncodedFrame } from '../../../../property-tests/store/exchange.js';
import { finish, listAll } from '../../../../src/base/steps.js';
import type { PlainKey } from '../../../../src/store/data-types/formats/key-format.js';
import { readPlainKey } from '../../../../src/store/api/export/plain-key.js';
import { dropImpossible } from '../../../../src/store/replica/digests/repair.js';
import type { Day } from '../../../../src/store/data-types/handles/window.js';
import { Engine } from '../../../../src/store/engine.js';
import type { ReplicatorOptions } from '../../../../src/sync/options.js';
import { code } from '../../../error-code.js';
import { EPOCH_MS, Lab, type LabNode } from '../../../sync/lab.js';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;

/** A store whose clock only the test moves. */
function at(time: string): { db: Engine; go: (to: string) => void } {
  let now = Date.parse(time);
  const db = new Engine({ node: 'n', incarnation: 1, clock: () => now });
  return {
    db,
    go: (to) => {
      now = Date.parse(to);
    },
  };
}

/** One is added every half hour of UTC from one moment up to another. */
function everyHalfHour(db: Engine, from: string, to: string): void {
  for (let t = Date.parse(from); t < Date.parse(to); t += HOUR_MS / 2) db.window('made').add(1, t);
}

describe('an addition', () => {
  it('does not search the buckets while none has expired', () => {
    const { db } = at('2026-06-15T20:00Z');
    everyHalfHour(db, '2026-06-15T00:00Z', '2026-06-15T19:00Z');
    const searches = [vi.spyOn(Map.prototype, 'keys'), vi.spyOn(Map.prototype, 'entries')];
    for (const search of searches) search.mockImplementation(() => expect.unreachable());
    try {
      for (const time of ['2026-06-15T19:00Z', '2026-06-15T19:00Z', '2026-06-15T10:10Z'])
        db.window('made').add(1, Date.parse(time));
    } finally {
      for (const search of searches) search.mockRestore();
    }
    expect(db.window('made').sum(0, Date.parse('2027-01-01'))).toBe(41);
  });
});

describe('a time in seconds', () => {
  it('is refused, because it would lie in 1970', () => {
    const { db } = at('2026-06-15T20:00Z');
    const seconds = Date.parse('2026-06-15T19:00Z') / 1000;
    const remedy = 'must be in milliseconds since 1970; multiply seconds by 1000';
    expect(() => db.window('made').add(1, seconds)).toThrow(`at ${remedy}`);
    expect(() => db.log('made').append(1, { at: seconds })).toThrow(`at ${remedy}`);
    expect(() => db.window('made').sum(seconds, seconds + 60)).toThrow(`from ${remedy}`);
    expect(() => db.window('made').series(0, seconds, 60)).toThrow(`to ${remedy}`);
    expect(db.keys()).toEqual([]);
  });
});

describe('the current day', () => {
  it('has 23 hours when clocks go forward', () => {
    const { db, go } = at('2026-03-29T21:59Z');
    everyHalfHour(db, '2026-03-28T20:00Z', '2026-03-29T22:00Z');
    expect(db.window('made').today('Europe/Berlin')).toBe(46);
    go('2026-03-29T22:00Z');
    expect(db.window('made').today('Europe/Berlin')).toBe(0);
    expect(db.window('made').today('UTC')).toBe(44);
  });

  it('has 25 hours when clocks go back, within the default retention', () => {
    const { db, go } = at('2026-10-25T22:59Z');
    everyHalfHour(db, '2026-10-24T20:00Z', '2026-10-25T23:00Z');
    db.window('made').add(1, Date.parse('2026-10-25T22:59Z'));
    expect(db.window('made').today('Europe/Berlin')).toBe(51);
    go('2026-10-25T23:00Z');
    expect(db.window('made').today('Europe/Berlin')).toBe(0);
  });

  it('starts at a different time in each zone', () => {
    const { db } = at('2026-06-15T20:00Z');
    everyHalfHour(db, '2026-06-15T00:00Z', '2026-06-15T20:00Z');
    const made = db.window('made');
    expect(['UTC', 'America/New_York', 'Asia/Kolkata', 'Pacific/Auckland'].map((zone) => made.today(zone))).toEqual([
      40, 32, 3, 16,
    ]);
  });
});

describe('several days', () => {
  it('have separate sums across a change of the clocks', () => {
    const { db } = at('2026-10-26T12:00Z');
    const made = db.window('made', { bucket: HOUR_MS / 4, keep: 80 * HOUR_MS });
    for (let t = Date.parse('2026-10-23T22:00Z'); t < Date.parse('2026-10-26T12:00Z'); t += HOUR_MS) made.add(1, t);
    expect(made.days('Europe/Berlin', 3).map(({ sum }) => sum)).toEqual([24, 25, 13]);
    expect(made.days('Europe/Berlin', 1)).toEqual([
      { from: Date.parse('2026-10-25T23:00Z'), to: Date.parse('2026-10-26T23:00Z'), sum: 13 },
    ]);
  });

  it('are refused if the result would be wrong', () => {
    const { db } = at('2026-06-15T12:00Z');
    db.window('usual').add(1);
    const refused = [
      () => db.window('a', { keep: 12 * HOUR_MS }).today('UTC'),
      () => db.window('usual').days('UTC', 2),
      () => db.window('usual', { keep: 30 * DAY_MS }).days('UTC', 2),
      () => db.window('a', { bucket: HOUR_MS }).today('Asia/Kolkata'),
      () => db.window('a').today('Berlin'),
      () => db.window('a').days('UTC', 0),
      () => db.window('a').days('UTC', 1.5),
      () => db.window('a', { bucket: HOUR_MS, keep: 50_000 * HOUR_MS }).days('UTC', 1001),
    ].map(code);
    expect(new Set(refused)).toEqual(new Set(['BAD_ARGUMENT']));
    db.window('short', { keep: 2 * HOUR_MS }).add(1);
    expect(code(() => db.window('short').today('UTC'))).toBe('BAD_ARGUMENT');
    expect(db.window('a', { bucket: HOUR_MS / 4 }).today('Asia/Kolkata')).toBe(0);
  });
});

describe('the most recent period', () => {
  it('moves by whole steps, of which the last one is still open', () => {
    const { db, go } = at('2026-06-15T12:04:30Z');
    const calls = db.window('calls');
    for (let minute = 0; minute <= 4; minute++) calls.add(minute, Date.parse(`2026-06-15T12:0${minute}:10Z`));
    const from = Date.parse('2026-06-15T12:02Z');
    expect(calls.recent(3 * MINUTE_MS, MINUTE_MS)).toEqual({ from, step: MINUTE_MS, sums: [2, 3, 4] });
    go('2026-06-15T12:05:00Z');
    expect(calls.recent(3 * MINUTE_MS, MINUTE_MS).sums).toEqual([3, 4, 0]);
    expect(calls.recent(5 * MINUTE_MS, 2 * MINUTE_MS)).toMatchObject({ sums: [1, 5, 4] });
  });

  it('has a limited number of steps', () => {
    const { db } = at('2026-06-15T12:00Z');
    for (const [span, step] of [
      [HOUR_MS, 0],
      [HOUR_MS, -1],
      [-HOUR_MS, 1000],
      [Number.NaN, 1000],
      [HOUR_MS, Number.NaN],
      [100_001, 1],
    ] as const) {
      expect([span, step, code(() => db.window('w').recent(span, step))]).toEqual([span, step, 'BAD_ARGUMENT']);
    }
  });

  it('creates no key if it has too many steps', () => {
    const { db } = at('2026-06-15T12:00Z');
    expect(code(() => db.window('w', { bucket: 1 }).add(1))).toBe('BAD_ARGUMENT');
    expect([db.replica.cells.end, db.keys()]).toEqual([1, []]);
    db.window('w', { bucket: 1, keep: 1000 }).add(1);
    expect(db.window('w', { bucket: 1 }).sum(0, 2e12)).toBe(1);
  });

  it('depends on the clock and changes nothing', () => {
    const { db } = at('2026-06-15T12:00Z');
    const { last } = db.replica.clock;
    db.window('w').recent(HOUR_MS, MINUTE_MS);
    db.window('w').today('UTC');
    expect([db.replica.clock.last, db.dot]).toEqual([last, 0]);
  });
});

describe('an add with a future time', () => {
  it('counts, and expires no bucket within the retention', () => {
    const { db } = at('2026-06-15T12:00Z');
    const noon = Date.parse('2026-06-15T12:00Z');
    for (const keep of [MINUTE_MS, HOUR_MS, 25 * HOUR_MS]) {
      const made = db.window(`kept for ${keep}`, { bucket: 1000, keep: Math.min(keep, 25 * HOUR_MS) });
      made.add(1, noon - keep);
      made.add(2, noon + 5 * MINUTE_MS);
      made.add(4, noon - keep);
      expect([made.sum(noon - keep, noon), made.sum(noon, noon + HOUR_MS)]).toEqual([5, 2]);
    }
  });

  it('is refused if it is too far ahead, by windows and logs alike', () => {
    const { db } = at('2026-06-15T12:00Z');
    const late = Date.parse('2026-06-15T12:05:00.001Z');
    const refused = [
      () => db.window('w', { bucket: 1 }).add(1, late),
      () => db.window('w').add(1, Date.parse('2026-06-16T10:00Z')),
      () => db.log('l').append('x', { at: late }),
      () => db.log('l').append('x', { at: 1e300 }),
    ];
    expect(refused.map(code)).toEqual(refused.map(() => 'BAD_ARGUMENT'));
    expect(db.keys()).toEqual([]);
    db.log('l').append('x', { at: late - 1 });
    expect(db.log('l').size()).toBe(1);
  });

  it('does not affect the time of later adds after the clock was corrected', () => {
    const { db, go } = at('2026-06-15T13:00Z');
    const calls = db.window('calls');
    calls.add(1);
    db.log('l').append('x');
    go('2026-06-15T12:00:30Z');
    calls.add(2);
    expect(calls.recent(MINUTE_MS, MINUTE_MS).sums).toEqual([2]);
  });
});

describe('a day of 25 hours', () => {
  it('can be read from a window that keeps 24 hours, like the days around it', () => {
    const { db, go } = at('2026-10-24T12:00Z');
    const [day, week] = [db.window('day', { keep: DAY_MS }), db.window('week', { keep: 7 * DAY_MS })];
    const answers: [number, number][] = [];
    for (let now = Date.parse('2026-10-23T22:00Z'); now < Date.parse('2026-11-03T00:00Z'); now += HOUR_MS / 2) {
      go(new Date(now).toISOString());
      day.add(1);
      week.add(1);
      const days = week.days('Europe/Berlin', 7);
      answers.push([day.today('Europe/Berlin'), (days[0] as Day).sum]);
    }
    expect(Math.max(...answers.map(([today]) => today))).toBe(50);
    expect(Math.max(...answers.map(([, first]) => first))).toBe(50);
  });

  it('has no influence on which periods can be read', () => {
    for (const time of ['2026-06-15T22:05Z', '2026-06-15T12:00Z', '2026-10-25T22:59Z', '2026-03-29T12:00Z']) {
      const { db } = at(time);
      db.window('w', { keep: 2 * DAY_MS }).add(1);
      expect(db.window('w').days('Europe/Berlin', 2)).toHaveLength(2);
      expect(code(() => db.window('w').days('Europe/Berlin', 3))).toBe('BAD_ARGUMENT');
    }
  });
});

describe('a deleted window', () => {
  const total = ({ store }: LabNode): number => store.window('calls').sum(0, Number.MAX_SAFE_INTEGER);

  /** Two linked nodes that have both added to the window. */
  function linked(options: Partial<ReplicatorOptions> = {}): { lab: Lab; us: LabNode; eu: LabNode } {
    const lab = new Lab();
    const [us, eu] = [lab.start('us', options), lab.start('eu', options)];
    lab.link(us, eu);
    us.store.window('calls', { keep: HOUR_MS }).add(1);
    eu.store.window('calls', { keep: HOUR_MS }).add(10);
    lab.run(100);
    return { lab, us, eu };
  }

  it('leaves nothing behind, and can return with another retention', () => {
    const { lab, us, eu } = linked();
    us.store.delete('calls');
    lab.run(5000);
    for (const { store } of [us, eu]) expect(store.replica.cells.cellsOfKey('calls')).toEqual([]);
    eu.store.window('calls', { keep: DAY_MS }).add(100);
    lab.run(100);
    expect([total(us), us.store.digest()]).toEqual([100, eu.store.digest()]);
  });

  it('is the same at a node that has dropped its tombstone and at one that has not', () => {
    const { lab, us, eu } = linked();
    // A watcher keeps the cell.
    us.store.watch('window', 'calls', () => {});
    us.store.delete('calls');
    lab.run(5000);
    expect([us, eu].map(({ store }) => store.replica.cells.cellsOfKey('calls').length)).toEqual([1, 0]);
    eu.store.window('calls', { keep: DAY_MS }).add(100);
    lab.run(100);
    us.store.window('calls', { keep: DAY_MS }).add(1000);
    lab.run(100);
    expect([total(us), total(eu), us.store.digest()]).toEqual([1100, 1100, eu.store.digest()]);
  });

  it('keeps the retention of its owner, although another writer has added first without naming one', () => {
    const { lab, us, eu } = linked();
    lab.cut(us, eu);
    for (const { store } of [us, eu]) store.delete('calls');
    expect(us.store.window('calls').days('UTC', 7)).toHaveLength(7);
    us.store.window('calls').add(1);
    const owned = eu.store.window('calls', { keep: 30 * DAY_MS });
    owned.add(10, EPOCH_MS - 20 * DAY_MS);
    owned.add(100);
    lab.link(us, eu);
    lab.run(100);
    us.store.window('calls').add(1000, EPOCH_MS - HOUR_MS);
    us.store.window('calls', { keep: 30 * DAY_MS }).add(10_000);
    expect(total(us)).toBe(11_111);
  });

  it('does not return with a late frame', () => {
    const { lab, us, eu } = linked();
    const late = new EncodedFrame(eu.store);
    us.store.delete('calls');
    lab.run(5000);
    us.store.replica.apply([late.decodeFor(us.store)]);
    expect(total(us)).toBe(0);
  });

  it.each([0, 100])('does not return from a node that has missed the deletion; %i were added since', (added) => {
    const { lab, us, eu } = linked({ maxGhosts: 0 });
    lab.cut(us, eu);
    us.store.delete('calls');
    lab.run(5000);
    expect(us.store.replica.cells.cellsOfKey('calls')).toEqual([]);
    if (added > 0) us.store.window('calls').add(added);
    // This add is concurrent with the deletion, and goes to another bucket.
    eu.store.window('calls').add(1000, EPOCH_MS - 10 * MINUTE_MS);
    lab.link(us, eu);
    lab.run(5000);
    expect([total(us), total(eu), us.store.digest()]).toEqual([1000 + added, 1000 + added, eu.store.digest()]);
  });
});

describe('an exported window', () => {
  const add = (db: Engine, plain: PlainKey): void => finish(db.importKeys(false, false).add(plain));

  it('leaves the retention open if no writer has named it', () => {
    const { db } = at('2026-06-15T12:00Z');
    db.window('old').add(1);
    for (const part of listAll(db.snapshotView().listInSteps('old', readPlainKey))) add(db, { ...part, key: 'new' });
    db.window('new', { keep: 30 * DAY_MS }).add(2);
    expect(db.window('new').today('UTC')).toBe(3);
  });

  it('can take the name of an expired window with another retention', () => {
    const { db, go } = at('2026-06-15T12:00Z');
    db.window('w', { keep: HOUR_MS }).add(1, undefined, { ttl: 1000 });
    go('2026-06-15T12:00:02Z');
    add(db, { key: 'w', type: 'window', keep: 30 * DAY_MS, value: [[Date.parse('2026-06-15T12:00Z'), 5]] });
    expect(db.window('w').today('UTC')).toBe(5);
  });
});

it('a window can be sent after a repair has removed the dot of a writer', () => {
  const [{ db }, other] = [at('2026-06-15T12:00Z'), new Engine({ node: 'm', incarnation: 1, clock: () => 0 })];
  db.window('w').add(1);
  const { cells, slots, self } = db.replica;
  const [cell = 0] = cells.cellsOfKey('w');
  slots.setDot(slots.find(cells.head(cell), self), 99);
  dropImpossible(db.replica, cell);
  expect(() => new EncodedFrame(db).decodeFor(other)).not.toThrow();
});

describe('a wrong clock', () => {
  const THREE_DAYS_MS = 3 * DAY_MS;

  it('during one call affects neither earlier nor later adds', () => {
    const { db, go } = at('2026-06-15T12:00Z');
    const calls = db.window('calls');
    calls.add(100);
    go('2026-06-18T12:00Z');
    calls.add(1);
    go('2026-06-15T12:01Z');
    calls.add(12);
    expect(calls.recent(HOUR_MS, HOUR_MS).sums).toEqual([112]);
    db.delete('calls');
    calls.add(5);
    expect(calls.recent(HOUR_MS, HOUR_MS).sums).toEqual([5]);
  });

  it('for a day at one node does not affect adds with correct clocks', () => {
    const lab = new Lab();
    const [right, wrong] = [lab.start('right'), lab.start('wrong')];
    lab.link(right, wrong);
    lab.run(50);
    const options = { bucket: HOUR_MS };
    const began = Math.floor((EPOCH_MS + lab.now) / HOUR_MS) * HOUR_MS;
    for (let hour = 0; hour < 72; hour++) {
      const isWrong = hour >= 24 && hour < 48;
      right.ahead = hour * HOUR_MS;
      wrong.ahead = right.ahead + (isWrong ? THREE_DAYS_MS : 0);
      right.store.window('calls', options).add(1);
      wrong.store.window('calls', options).add(isWrong ? 1000 : 10);
      lab.run(50);
      const from = began + Math.max(0, hour - 24) * HOUR_MS;
      for (const { store } of [right, wrong]) {
        const hours = Math.min(hour, 24) + 1;
        const rightHours = Array.from({ length: hours }, (_, i) => hour - i).filter((h) => h < 24 || h >= 48).length;
        expect(store.window('calls').sum(from, from + 25 * HOUR_MS)).toBe(hours + 10 * rightHours);
      }
    }
    expect(right.store.digest()).toBe(wrong.store.digest());
  });
});

describe('old buckets', () => {
  it('expire with one writing node and with several', () => {
    const lab = new Lab();
    const [one, other] = [lab.start('one'), lab.start('other')];
    lab.link(one, other);
    const options = { bucket: MINUTE_MS, keep: HOUR_MS };
    const began = EPOCH_MS + lab.now;
    for (let minute = 0; minute < 600; minute++) {
      one.ahead = other.ahead = minute * MINUTE_MS;
      one.store.window('alone', options).add(1);
      one.store.window('both', options).add(1);
      other.store.window('both', options).add(1);
      if (minute % 10 === 0) lab.run(50);
    }
    lab.run(50);
    for (const { store } of [one, other]) {
      const [alone, both] = ['alone', 'both'].map((key) => store.window(key).sum(0, began + DAY_MS));
      expect(alone).toBeGreaterThanOrEqual(60);
      expect(alone).toBeLessThanOrEqual(122);
      expect(both).toBeGreaterThanOrEqual(120);
      expect(both).toBeLessThanOrEqual(2 * 132);
    }
  });
});

describe('with a clock that is an hour wrong', () => {
  const OPTIONS = { bucket: MINUTE_MS, keep: HOUR_MS };

  function apart(ahead: number): { lab: Lab; right: LabNode; wrong: LabNode } {
    const lab = new Lab();
    const right = lab.start('right', { maxSkewMs: 2 * HOUR_MS });
    const wrong = lab.start('wrong', { maxSkewMs: 2 * HOUR_MS, ahead });
    lab.link(right, wrong);
    lab.run(50);
    return { lab, right, wrong };
  }

  it.each([
    ['ahead', HOUR_MS],
    ['behind', -HOUR_MS],
  ])('%s, a node drops nothing that others are to keep, and every add counts once', (_, ahead) => {
    const { lab, right, wrong } = apart(ahead);
    const now = EPOCH_MS + lab.now;
    const first = Math.ceil((now - HOUR_MS) / MINUTE_MS) * MINUTE_MS;
    right.store.window('calls', OPTIONS).add(1, first);
    wrong.store.window('calls', OPTIONS).add(10);
    lab.run(50);
    right.store.window('calls', OPTIONS).add(100, first);
    right.store.window('calls', OPTIONS).add(1000);
    lab.run(50);
    for (const { store } of [right, wrong]) {
      expect(store.window('calls').sum(first, first + MINUTE_MS)).toBe(101);
      expect(store.window('calls').sum(0, 2 * now)).toBe(1111);
    }
    expect(right.store.digest()).toBe(wrong.store.digest());
  });
});
