/** The stored widths of windows, and raised settings of windows and logs. */
import { describe, expect, it } from 'vitest';
import { replicate } from '../../../../property-tests/store/exchange.js';
import { Engine } from '../../../../src/store/engine.js';
import { code } from '../../../error-code.js';
import { exportKeys, importKeys } from '../../../../src/node/storage/export.js';

const [MINUTE, DAY] = [60_000, 86_400_000];
const ZONE = 'America/New_York';

function twoStores(): { us: Engine; eu: Engine; clock: { now: number }; sync: () => void } {
  const clock = { now: Date.parse('2027-02-03T16:20Z') };
  const [us, eu] = ['us', 'eu'].map((node) => new Engine({ node, incarnation: 1, clock: () => clock.now })) as [
    Engine,
    Engine,
  ];
  const sync = (): void => {
    replicate(us, eu);
    replicate(eu, us);
    expect(us.digest()).toEqual(eu.digest());
  };
  return { us, eu, clock, sync };
}

describe('the width of buckets', () => {
  it('is exported with the former ones', async () => {
    const { us, eu, clock } = twoStores();
    us.window('w', { bucket: '1d', keep: '30d' }).add(5);
    clock.now += 7 * DAY;
    us.window('w', { bucket: '15m', keep: '30d' }).add(2);
    await importKeys(eu, exportKeys(us, ''), { replace: false, dryRun: false });
    expect(eu.totals('w', { today: ZONE }).value().sum).toBe(2);
    expect(() => eu.totals('w', { span: '8d', step: '1h' }).value()).toThrow(/bucket/);
  });

  it('makes every reader refuse a day that begins within a bucket', () => {
    const { us, eu, sync } = twoStores();
    us.window('calls/a', { bucket: '1d', keep: '30d' }).add(42);
    sync();
    for (const store of [us, eu]) {
      expect(() => store.window('calls/a').today(ZONE)).toThrow('within a bucket');
      expect(() => store.window('calls/a', { bucket: '15m' }).days(ZONE, 2)).toThrow('within a bucket');
      expect(() => store.totals('calls/', { today: ZONE }).value()).toThrow('"calls/a"');
      expect(store.window('calls/a').today('UTC')).toBe(42);
    }
  });

  it('refuses a shorter span', () => {
    const { us, clock } = twoStores();
    us.window('calls/a', { bucket: '30m' }).add(7);
    expect(() => us.window('calls/a').recent(15 * MINUTE, MINUTE)).toThrow('buckets of 30m');
    expect(() => us.totals('calls/', { span: '15m' }).value()).toThrow('the sum of 15m');
    expect(us.totals('calls/', { span: '30m' }).value().sum).toBe(7);
    expect(() => us.window('calls/a').series(clock.now - 20 * MINUTE, clock.now - 18 * MINUTE, MINUTE)).toThrow(
      'buckets of 30m',
    );
  });

  it.each(['us', 'eu'] as const)('counts until its buckets have passed, if %s changes to another', (writer) => {
    const stores = twoStores();
    const { us, eu, clock, sync } = stores;
    us.window('w', { bucket: '1d', keep: '30d' }).add(1);
    const narrow = stores[writer].window('w', { bucket: '15m' });
    narrow.add(2);
    sync();
    expect(code(() => eu.window('w').today(ZONE))).toBe('BAD_ARGUMENT');
    clock.now += DAY;
    narrow.add(4);
    sync();
    expect([eu.window('w').today(ZONE), eu.window('w').sum(0, clock.now)]).toEqual([4, 7]);
    expect(code(() => eu.window('w').days(ZONE, 2))).toBe('BAD_ARGUMENT');
  });

  it('ends with a clear, and is not coarsened by a writer that names none', () => {
    const { us } = twoStores();
    us.window('w', { bucket: '1d' }).add(1);
    us.window('w').clear();
    us.window('w', { bucket: '10s' }).add(2);
    us.window('w').add(3);
    expect(us.window('w').recent(10_000, 10_000).sums).toEqual([5]);
  });
});

describe('raise', () => {
  const former = { bucket: '1d', keep: '7d' };
  const next = { bucket: '1d', keep: '30d', raise: true };

  it.each(['the former', 'the next', 'either'])('keeps more history if %s release creates the keys', (creator) => {
    const { us, eu, clock, sync } = twoStores();
    const writes = [
      () => [us.window('w', former).add(1), us.log('l', { cap: 3 }).append(1)],
      () => [eu.window('w', next).add(1), eu.log('l', { cap: 20, raise: true }).append(1)],
    ];
    for (const write of creator === 'the next' ? writes.toReversed() : writes) {
      write();
      if (creator !== 'either') sync();
    }
    sync();
    for (let day = 0; day < 70; day++) {
      clock.now += DAY;
      writes[0]?.();
    }
    sync();
    expect(
      eu
        .window('w')
        .days('UTC', 30)
        .map(({ sum }) => sum),
    ).toEqual(Array.from({ length: 30 }, () => 1));
    expect(eu.log('l').size()).toBe(20);
  });

  it('is named by a conflict, needs its setting, and lowers nothing', () => {
    const { us } = twoStores();
    us.window('w', former).add(1);
    us.log('l', { cap: 3 }).append(1);
    expect(() => us.window('w', { ...next, raise: false }).add(1)).toThrow('raise: true');
    expect(() => us.log('l', { cap: 4 }).append(1)).toThrow('raise: true');
    expect(() => us.window('w', { raise: true })).toThrow('raise needs the new keep');
    us.window('w', { ...next, keep: '2d' }).add(1);
    us.log('l', { cap: 1, raise: true }).append(2);
    expect([us.window('w').days('UTC', 7).length, us.log('l').size()]).toEqual([7, 2]);
  });
});
