import { expect, it, onTestFinished, vi } from 'vitest';
import { finish } from '../../../../src/base/steps.js';
import { MAX_TOTALS_OF_PREFIX } from '../../../../src/base/limits.js';
import { Engine } from '../../../../src/store/engine.js';
import { DocumentTerms } from '../../../../src/store/features/totals/document-terms.js';
import { itAtSize } from '../../../at-size.js';

function aStore() {
  const clock = { now: Date.parse('2030-01-01T22:59:00Z') };
  const store = new Engine({ node: 'a', incarnation: 1, clock: () => clock.now });
  const pass = (ms = 0) => {
    clock.now += ms;
    store.runBackgroundWork(clock.now);
    store.notifyWatchers();
  };
  return { store, pass };
}

function follow(handle) {
  const seen = [];
  handle.subscribe((totals) => seen.push(totals));
  return seen;
}

const pairs = ({ top }) => top.map(({ key, value }) => [key, value]);

it('adds the numbers of all types exactly, and leaves other keys out', () => {
  const { store } = aStore();
  store.counter('p/counter', { scale: 2 }).increment(0.1);
  store.window('p/window', { scale: 1 }).add(0.2);
  store.register('p/redis').set('-0.3');
  store.gauge('p/gauge').set(5);
  store.peak('p/peak').report(7);
  store.set('p/set').add('a');
  store.sorted('p/sorted').set('a', 99);
  store.presence('p/presence').join('a');
  store.register('p/text').set('many');
  store.log('p/log').append(3);
  store.increment('q', 100);
  const totals = store.totals('p/', { top: 3 }).value();
  expect([totals.count, totals.sum, ...pairs(totals)]).toEqual([
    8,
    15,
    ['p/peak', 7],
    ['p/gauge', 5],
    ['p/presence', 1],
  ]);
  expect([totals.skipped, store.replica.changedKeys.hasListeners]).toEqual([1, false]);
});

it('follows spans, midnight and expiry without a write', () => {
  const { store, pass } = aStore();
  store.window('p/w', { bucket: 1000 }).add(4);
  store.counter('p/c').increment(1, { ttl: 20_000 });
  const seen = [{ span: '10s' }, { today: 'Europe/Berlin' }, {}].map((options) => follow(store.totals('p/', options)));
  for (let i = 0; i < 61; i++) pass(1000);
  expect(seen.map((all) => all.map(({ sum }) => sum))).toEqual([
    [4, 0, 0],
    [4, 4, 0],
    [5, 4],
  ]);
  expect(() => store.totals('p/', { span: '30d' }).value()).toThrow('"p/w" keeps');
});

it('never drifts, and forgets a transaction that is undone', () => {
  const { store, pass } = aStore();
  const calls = store.collection('calls');
  const revenue = calls.totals({ state: 'answered' }, { by: 'account', sum: 'price' });
  const seen = follow(revenue);
  calls.set('1', { state: 'answered', account: 'a', price: 0.1 });
  calls.set('2', { state: 'answered' });
  for (const price of [1e21, 0.7, 1e-7, '0.20']) {
    calls.set('3', { state: 'answered', account: 'a', price });
    pass();
  }
  const undone = () =>
    store.transaction(() => {
      calls.delete('1');
      throw new Error(`saw ${revenue.value().sum}`);
    });
  expect(undone).toThrow('saw 0.2');
  pass();
  expect(seen.at(-1)).toEqual({
    count: 3,
    sum: 0.3,
    top: [
      { key: 'a', value: 0.3 },
      { key: null, value: 0 },
    ],
  });
});

it('groups by the day or hour of a time in any usual form', () => {
  const calls = aStore().store.collection('calls');
  const at = Date.parse('2026-03-28T18:40:00Z');
  const forms = [
    at,
    at / 1000,
    `${at}000`,
    '2026-03-28T18:40:00.5Z',
    '2026-03-28 13:40-05',
    '2026-03-29 0:10:00',
    'soon',
  ];
  for (const [i, start] of forms.entries()) calls.set(`${i}`, { start });
  expect(pairs(calls.totals({}, { by: 'start:hour', timeZone: 'Asia/Kolkata' }).value())).toEqual([
    ['2026-03-29T00', 6],
    [null, 1],
  ]);
  expect(pairs(calls.totals({}, { by: 'start:day', top: 1 }).value())).toEqual([['2026-03-28', 5]]);
});

// The smaller store is listed by its index, and the larger one by a scan.
it.each([0, 2000])('is built in steps, and shows one moment under many writes, beside %i other keys', (others) => {
  const { store } = aStore();
  for (let i = 0; i < others; i++) store.increment(`q/${i}`);
  store.map('q').set('p/field', 1);
  for (let i = 0; i < 3000; i++) store.increment(`p/${i}`, 1000);
  const reads = [0, 1].map(() => store.openTotals.read({ prefix: 'p/', options: { top: 0 } }));
  let [pauses, step] = [0, reads[0].next()];
  for (; !step.done; step = reads[0].next(), pauses++) {
    if (pauses < 10) reads[1].next();
    else reads[1].return();
    for (let i = 0; i < 100; i++) store.increment(`p/${(pauses * 131 + i * 29) % 3000}`, i % 2 === 0 ? 1 : -1);
  }
  expect([step.value, pauses > 15, store.replica.changedKeys.hasListeners]).toEqual([
    { count: 3000, sum: 3_000_000, top: [] },
    true,
    false,
  ]);
});

it('releases a total for which memory lacks, and builds it again later', () => {
  const { store, pass } = aStore();
  for (let i = 0; i < 8000; i++) store.increment(`p/${i}`);
  const { memory } = store.openTotals;
  const reader = store.openTotals.follow({ prefix: 'p/', options: {} }, () => undefined);
  memory.hasRoom = () => false;
  expect(() => finish(reader.read())).toThrow('keeps for writes');
  expect([store.totals('p/').value().sum, memory.usedBytes]).toEqual([8000, 0]);
  pass(30_000);
  expect(() => reader.read().next()).toThrow('keeps for writes');
  memory.hasRoom = () => true;
  pass(30_000);
  expect(finish(reader.read()).sum).toBe(8000);
  expect([store.openTotals.shrink(), memory.usedBytes, store.openTotals.shrink()]).toEqual([true, 0, false]);
});

it('refuses wrong arguments, and too many totals of one collection', () => {
  const { store } = aStore();
  const calls = store.collection('calls');
  for (const options of [
    { top: -1 },
    { span: 15 },
    { today: true },
    { today: 'Mars' },
    { span: '1h', today: 'UTC' },
    { by: 'a' },
  ])
    expect(() => store.totals('p/', options)).toThrow(expect.objectContaining({ code: 'BAD_ARGUMENT' }));
  expect(() => calls.totals({ limit: 3 })).toThrow('the option top');
  expect(() => calls.totals({}, { by: 'skills[]' })).toThrow('single value');
  for (let n = 0; n < MAX_TOTALS_OF_PREFIX; n++) follow(calls.totals({}, { sum: `f${n}` }));
  expect(follow(calls.totals({}, { sum: 'f0', top: 1 }))).toHaveLength(1);
  expect(() => follow(calls.totals())).toThrow('different totals');
  expect([calls.totals().value().count, follow(calls.totals({ n: 1 })).length]).toEqual([0, 1]);
});

it('is delivered although the watcher of a key throws', () => {
  const { store, pass } = aStore();
  const seen = follow(store.totals('p/'));
  store.watch('counter', 'p/a', () => {
    throw new Error('mine');
  });
  store.increment('p/a');
  expect(pass).toThrow('mine');
  expect(seen.at(-1).sum).toBe(1);
});

function spyOnReads() {
  const reads = vi.spyOn(DocumentTerms.prototype, 'termOf');
  onTestFinished(() => reads.mockRestore());
  return reads;
}

itAtSize('5,000 agents follow their own totals, and a write reaches only those that it concerns', () => {
  const { store, pass } = aStore();
  const calls = store.collection('calls', { indexes: ['agent'] });
  calls.set('1', { state: 'up', agent: 7 });
  const seen = Array.from({ length: 5000 }, (_, agent) => follow(calls.totals({ agent, state: 'up' })));
  pass();
  const reads = spyOnReads();
  calls.update('1', { agent: 8 });
  pass();
  expect([reads.mock.calls.length, seen[7].at(-1).count, seen[8].at(-1).count]).toEqual([2, 0, 1]);
});

it.each([
  ['milliseconds', (at) => at],
  ['seconds', (at) => at / 1000],
  ['texts', (at) => new Date(at).toISOString()],
])('reads only the recent documents of an index of %s', (_, written) => {
  const { store } = aStore();
  const now = store.replica.clock.wall;
  const calls = store.collection('calls', { indexes: ['at'] });
  for (let i = 0; i < 1000; i++) calls.set(`${i}`, { at: written(now - i * 86_400_000) });
  calls.set('odd', { at: 'soon' });
  const reads = spyOnReads();
  expect(calls.totals({}, { time: 'at', span: '15m', ago: '7d' }).value()).toMatchObject({ count: 1, skipped: 1 });
  expect(calls.totals({ at: { gte: written(now), lte: written(now) } }).value().count).toBe(1);
  expect(reads.mock.calls.length).toBeLessThan(8);
});

it('gives the trend, the groups and the merged sketches of a prefix', () => {
  const { store, pass } = aStore();
  const now = store.replica.clock.wall;
  for (const [i, queue] of ['sales', 'support'].entries()) {
    const offered = store.window(`q/${queue}/offered`, { bucket: '15m', keep: '8d', scale: 1 });
    for (const hours of [0, 1, 7 * 24]) offered.add(i + 0.1, now - hours * 3_600_000);
    store.peak(`q/${queue}/longest`).report(100 * (i + 1));
    for (const caller of ['both', queue]) store.unique(`q/${queue}/callers`).add(caller);
    store.quantiles(`q/${queue}/waits`).add(240 * i, 8 - 6 * i);
  }
  const values = {
    offered: { sum: 'offered' },
    longest: { max: 'longest' },
    callers: { distinct: 'callers' },
    slow: { p90: 'waits' },
    average: { avg: 'waits' },
  };
  const table = store.totals('q/', { span: '3h', step: '1h', by: 1, values });
  const plain = table.value();
  const seen = follow(table);
  expect(seen).toEqual([plain]);
  expect(plain).toMatchObject({
    values: { offered: 2.4, longest: 200, callers: 3, slow: 240, average: 48 },
    rows: [{ key: ['sales'], count: 4, values: { offered: 0.2, slow: 0 } }, { key: ['support'] }],
    series: { from: Date.parse('2030-01-01T20:00Z'), step: 3_600_000, sums: [0, 1.2, 1.2] },
  });
  const lastWeek = store.totals('q/', { today: 'UTC', ago: '7d', step: '12h', by: 2 }).value();
  expect([lastWeek.series.sums, ...pairs(lastWeek)]).toEqual([
    [0, 1.2],
    ['offered', 1.2],
  ]);
  for (const name of ['longest', 'callers', 'waits']) store.delete(`q/support/${name}`);
  pass(60_000);
  expect(seen.at(-1)).toMatchObject({ values: { longest: 100, callers: 2, slow: 0 }, series: { sums: [1.2, 1.2, 0] } });
  expect(() => store.totals('q/', { span: '1h', step: '5m' }).value()).toThrow('step must be a multiple');
  expect(() => store.totals('q/', { span: '1h', ago: '8d' }).value()).toThrow('keeps');
});

it.each([
  [{ by: 'at:week' }, 'unknown unit'],
  [{ by: ['a', 'b', 'c', 'd'] }, 'at most 3'],
  [{ values: { m: { median: 'wait' } } }, 'a percentile like p90'],
  [{ values: { m: { share: 'wait' } } }, 'takes conditions'],
  [{ values: {}, top: 3 }, 'omit top'],
  [{ today: 'UTC' }, 'needs both time'],
  [{ time: 'at', today: 'UTC', ago: '1h' }, 'whole days'],
  [{ ago: '7d' }, 'needs a period'],
  [{ dates: 'us' }, 'dmy or mdy'],
])('refuses %j', (options, message) => {
  expect(() => aStore().store.collection('calls').totals({}, options)).toThrow(message);
});
