/** The ranges of totals, and what a total says about the things that it leaves out or assumes. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { finish } from '../../../../src/base/steps.js';
import { totalsMerger } from '../../../../src/protocol/partitions/merge-totals.js';
import { Engine } from '../../../../src/store/engine.js';
import { DocumentTerms } from '../../../../src/store/features/totals/document-terms.js';

const NOW = Date.parse('2026-12-15T12:00Z');
const TODAY = { time: 'at', today: 'UTC' };

function aStore(docs, indexes = []) {
  const store = new Engine({ node: 'n', incarnation: 1, clock: () => NOW });
  const calls = store.collection('calls', { indexes });
  for (const [i, doc] of docs.entries()) calls.set(`${i}`, doc);
  return { store, calls };
}

/** The result of a scan, after a check that an index and a subscriber from the start give the same. */
function totalOf(docs, query, options = {}) {
  const result = aStore(docs).calls.totals(query, options).value();
  expect(aStore(docs, ['x', 'at']).calls.totals(query, options).value()).toEqual(result);
  const { store, calls } = aStore([]);
  let live;
  calls.totals(query, options).subscribe((value) => (live = value));
  for (const [i, doc] of docs.entries()) calls.set(`${i}`, doc);
  store.openTotals.notify();
  expect(live).toEqual(result);
  return result;
}

/** With one partition for each document, and an empty one. */
function merged(docs, query, options = {}) {
  const parts = [[], ...docs.map((doc) => [doc])].map((part) =>
    finish(aStore(part).store.openTotals.read({ name: 'calls', query, options, partial: true })),
  );
  return totalsMerger(options.top)(JSON.parse(JSON.stringify(parts)));
}

it.each([
  [{ gt: 60 }, ['00:01:30', 61, '2:00', '1h'], ['00:01:00', 60, '', null]],
  [{ gt: '00:01:00' }, ['0:01:30', 61], ['9s', 7]],
  [{ gte: '2:00' }, ['10:00', '1:00:00'], ['1:59']],
  [{ lt: '$10' }, ['$9.50', 3], ['$1,250.00']],
  [{ gte: '01/12/2026', lt: '01/01/2027' }, ['01/12/2026', '31/12/2026 23:59'], ['13/01/2026', '02/11/2026']],
  [{ gte: '01/12/2026', lte: '31/12/2026' }, ['2026-12-05'], ['2026-11-05']],
  [
    { gte: '2026-12', lt: '2027-01' },
    ['05/12/2026', NOW, NOW / 1000, '2026-12-01T00:30+01:00', '2026-12-31T23:30-12:00'],
    ['25/11/2026', '2026-11-30T23:00-02:00', '2027-01-01T00:00+14:00'],
  ],
  [
    { gte: '2026-12-01T00:00:00+01:00', lt: '2027-01-01T00:00:00+01:00' },
    ['2026-12-01T00:00:00', '2026-12-31T23:30:00', '2026-11-30T23:30:00Z', Date.parse('2026-11-30T23:30Z')],
    ['2026-11-30T23:30:00', '2027-01-01T00:00:00', '2026-12-31T23:30:00Z', '2026-12-01T00:30:00+02:00'],
  ],
  [
    { gt: '2026-12-01T00:00-08:00', lte: '2026-12-02' },
    ['2026-12-01T00:01', '2026-12-02T00:00-05:00'],
    ['2026-12-01T00:00', '2026-12-01T01:00-05:00', '2026-12-02T00:01+09:00'],
  ],
  [{ lt: '1969-06-01' }, ['1965-01-01', 'May 5, 1969'], ['1969-07-01', NOW]],
  [{ gte: '1965-01-01', lte: '9999-12-31' }, ['1966-01-01', 'May 5, 2026'], ['1964-01-01']],
  [{ gte: NOW }, ['2026-12-15 12:00:00', NOW], ['2026-12-15T11:59:59Z']],
  [{ gte: '09:00', lt: '17:00' }, ['09:30', '16:59:59'], ['08:00:00', '17:00']],
  [{ gte: '2026-01', lte: '2026-03' }, ['2026-01', '2026-02', '2026-03'], ['2025-12', '2026-04', 'none']],
  [{ gte: '2026-12-01T09', lt: '2026-12-01T11' }, ['2026-12-01T09', '2026-12-01 10'], ['2026-12-01T11']],
  [{ gte: '2.0' }, ['2.1.3', '2.0', '3.0-beta'], ['1.9.9']],
  [{ gte: '1.2.10' }, ['2.1.10', '1.3.0'], ['1.1.11']],
  [{ gte: '01/01/2026', lte: '01/31/2026' }, ['01/05/2026'], ['02/01/2026']],
  [{ gte: '09:00', lte: '17:00' }, ['9:30:15', '9:30', '17:00:00'], ['0:10:00']],
  [{ gte: '09:00:00', lt: '17:00:00' }, ['09:30', '09:00'], ['17:00']],
  [{ gte: '09:00:00' }, ['09:30', '10:15:20'], ['08:59']],
  [{ gte: '00:00:00', lt: '00:30:00' }, ['00:10'], ['09:30']],
  [{ gte: '4930', lt: '4931' }, ['49301234'], ['4940', 4930]],
  [{ gte: 'b' }, ['bolt'], ['acme', 5]],
])('the range %j has %j, but not %j', (x, within, others) => {
  const docs = [...within.map((x) => ({ x, n: 1 })), ...others.map((x) => ({ x, n: 100 }))];
  expect(totalOf(docs, { x }, { sum: 'n' })).toEqual({ count: within.length, sum: within.length, top: [] });
  expect(totalOf(docs, {}, { values: { part: { share: { x } } } }).values.part).toBe(within.length / docs.length);
});

it('a limit without an offset is in the zone of the total, and find keeps its rules', () => {
  const [docs, query] = [[{ x: '2026-11-30T23:30Z' }], { x: { gte: '2026-12-01' } }];
  expect(totalOf(docs, query, { timeZone: 'Europe/Berlin' }).count).toBe(1);
  expect(totalOf([{ x: '2026-12-01T00:30+01:00' }], query, { timeZone: 'UTC' }).count).toBe(0);
  expect(aStore([{ x: '00:02:00' }]).calls.find({ x: { gt: 60 } })).toEqual([]);
});

it.each([
  ['16.123456789s', 16.123456789],
  ['PT1M2.123456789S', 62.123456789],
  ['00:00:16.123456789', 16.123456789],
  ['1.07:45:46', 114_346],
  ['0d 00:00:16', 16],
])('reads the duration %s', (x, sum) => {
  expect(totalOf([{ x }], {}, { sum: 'x' })).toEqual({ count: 1, sum, top: [] });
});

describe.each([
  ['one store', totalOf],
  ['partitions', merged],
])('with %s, a total', (_, read) => {
  it('names the values that a range cannot read', () => {
    expect(
      read(
        [
          { x: 'long', y: 1 },
          { x: 'long', y: 0 },
          { x: 70, y: 1 },
        ],
        { x: { gt: 60 }, y: { gt: 0 } },
      ),
    ).toMatchObject({ count: 1, skipped: 1 });
  });

  it('names the documents without a time', () => {
    expect(read([{ at: NOW }, { n: 1 }], {}, TODAY)).toMatchObject({
      count: 1,
      skipped: 1,
      reasons: [expect.stringContaining('"at" in 1')],
    });
  });

  it.each([1, { gt: 5 }, { ne: 1 }])('names the field of the condition %j only if no document has it', (x) => {
    expect(read([{ y: 1 }], { x }).reasons).toEqual([expect.stringContaining('for "x"')]);
    for (const other of [2, null, false, {}]) expect(read([{ y: 1 }, { x: other }], { x }).reasons).toBeUndefined();
    expect([read([], { x }).reasons, read([{ y: 1 }], { x: null }).reasons]).toEqual([undefined, undefined]);
  });

  it('takes a field that is empty so far today for no mistake', () => {
    const docs = [{ at: NOW }, { at: NOW - 3e8, talk: 5 }];
    expect(read(docs, {}, { ...TODAY, sum: 'talk' })).toEqual({ count: 1, sum: 0, top: [] });
    expect(read(docs, {}, { ...TODAY, sum: 'tlak' }).skipped).toBe(1);
  });

  it('says that it takes local times for UTC', () => {
    const [docs, span] = [[{ at: '2026-12-15 05:55:00' }], { time: 'at', span: '15m' }];
    expect(read(docs, {}, span)).toMatchObject({ count: 0, reasons: [expect.stringContaining('timeZone')] });
    expect(read(docs, {}, { ...span, timeZone: 'America/Chicago' })).toEqual({ count: 1, sum: 1, top: [] });
  });

  it('says how many groups it has cut off unasked', () => {
    const docs = Array.from({ length: 14 }, (_, x) => ({ x }));
    expect([undefined, 3].map((top) => read(docs, {}, { by: 'x', top }).omitted)).toEqual([4, undefined]);
  });

  it('finds the first and the last time in texts', () => {
    const docs = [{ at: '15/12/2026 13:00' }, { at: '2026-12-15T12:00:01Z' }];
    const values = { first: { min: 'at' }, last: { max: 'at' } };
    expect(read(docs, {}, { values, timeZone: 'Europe/Berlin' })).toEqual({
      count: 2,
      values: { first: NOW, last: NOW + 1000 },
      rows: [],
    });
    expect(read(docs, {}, { values }).reasons).toEqual([expect.stringContaining('timeZone')]);
  });
});

it('a subscriber loses the note on a field once any document has it', () => {
  const { store, calls } = aStore([{ y: 1 }]);
  const seen = [];
  calls.totals({ x: 1 }).subscribe(({ reasons = [] }) => seen.push(reasons.length));
  calls.set('other', { x: 2 });
  store.openTotals.notify();
  expect(seen).toEqual([1, 0]);
});

it('max reads the times in registers', () => {
  const { store } = aStore([]);
  store.register('agents/ann').set('2026-12-15T12:00Z');
  expect(store.totals('agents/', { values: { last: { max: '*' } } }).value().values.last).toBe(NOW);
});

it.each([
  [{ at: { gte: '2026-12-15T11:55:00Z', lt: '2026-12-15T12:00:00Z' } }, {}],
  [{}, { time: 'at', span: '5m', timeZone: 'UTC' }],
])('an index lists few times outside five minutes: %j %j', (query, options) => {
  const within = ['15T11:57:00Z', '16T01:57+14:00', '16T1:57+14:00', '14T23:57-12:00', '15 11:57'];
  const others = Array.from({ length: 80 }, (_, i) => new Date(NOW - (i + 1) * 1_800_000).toISOString());
  const times = [...within.map((time) => `2026-12-${time}`), ...others, '2026-12-14T20:00+01:00'];
  const { calls } = aStore(
    times.map((at) => ({ at })),
    ['at'],
  );
  const reads = vi.spyOn(DocumentTerms.prototype, 'termOf');
  onTestFinished(() => reads.mockRestore());
  expect([calls.totals(query, options).value().count, reads.mock.calls.length]).toEqual([5, 5]);
});

it('the search for a field reads little more than the total does', () => {
  const { calls } = aStore(
    Array.from({ length: 1500 }, (_, account) => ({ account })),
    ['account'],
  );
  expect(calls.totals({ account: 1, deleted: { ne: true } }).value()).toEqual({ count: 1, sum: 1, top: [] });
  expect(calls.totals({ acount: 1 }).value().reasons).toHaveLength(1);
  expect(calls.totals({ account: 1 }, { sum: 'tlak' }).value().skipped).toBe(1);
});

it.each([true, false, { ne: true }])('a subscriber of %j remembers a field that it has seen', (held) => {
  const { store, calls } = aStore([{ held: true }, { y: 1 }]);
  const notes = [];
  calls.totals({ held }).subscribe(({ reasons = [] }) => notes.push(...reasons));
  calls.set('0', { y: 1 });
  calls.set('1', { held: false });
  store.openTotals.notify();
  calls.set('1', { y: 1 });
  store.openTotals.notify();
  expect(notes).toEqual([]);
});
