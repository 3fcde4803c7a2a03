/** Tables equal a plain calculation: for a subscriber, for a read among writes, and merged from partitions. */
import { expect, it } from 'vitest';
import { finish } from '../../src/base/steps.js';
import { totalsMerger } from '../../src/protocol/partitions/merge-totals.js';
import { Engine } from '../../src/store/engine.js';
import { Random } from '../../src/testing/random.js';
import { extent, seeds } from '../runs.js';

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];
const ZONE = 'Europe/Berlin';
const values = {
  level: { share: { state: 'a', wait: { lte: 200 } } },
  all: { sum: 'wait' },
  average: { avg: 'wait' },
  least: { min: 'wait' },
  longest: { max: 'wait' },
  slow: { p90: 'wait' },
  callers: { distinct: 'caller' },
};
const LOCAL = new Intl.DateTimeFormat('sv-SE', { timeZone: ZONE, dateStyle: 'short', timeStyle: 'medium' });
const dayOf = (at) => LOCAL.format(at).slice(0, 10);

function figuresOf(calls) {
  const waits = calls.flatMap(({ wait }) => wait ?? []).sort((a, b) => a - b);
  const all = waits.length === 0 ? null : waits.reduce((a, b) => a + b);
  const level =
    calls.length === 0 ? null : calls.filter(({ state, wait }) => state === 'a' && wait <= 200).length / calls.length;
  const [least = null, longest = null, slow = null] = [0, -1, Math.ceil((9 * waits.length) / 10) - 1].map((i) =>
    waits.at(i),
  );
  const callers = new Set(calls.map(({ caller }) => caller)).size || null;
  return {
    count: calls.length,
    values: { level, all, average: all && all / waits.length, least, longest, slow, callers },
  };
}

function tableOf(calls, keyOf) {
  const keys = keyOf ? [...new Set(calls.map((call) => keyOf(call).join()))].sort((a, b) => (a < b ? -1 : 1)) : [];
  return {
    ...figuresOf(calls),
    rows: keys.map((key) => ({
      key: key.split(','),
      ...figuresOf(calls.filter((call) => keyOf(call).join() === key)),
    })),
  };
}

/** The query, the options, which calls count at a time, and their keys. */
const TOTALS: [object, object, (now, today) => (call) => boolean, ((call) => string[])?][] = [
  [{}, {}, () => () => true],
  [
    { state: 'a' },
    { by: ['queue', 'at:day'], timeZone: ZONE },
    () =>
      ({ state }) =>
        state === 'a',
    ({ queue, day }) => [queue, day],
  ],
  [
    {},
    { time: 'at', today: ZONE, by: ['queue'] },
    (_, today) =>
      ({ day }) =>
        day === today,
    ({ queue }) => [queue],
  ],
  [
    { state: 'b' },
    { time: 'at', today: ZONE, ago: '1d' },
    (_, today) =>
      ({ state, day }) =>
        state === 'b' && Date.parse(today) - Date.parse(day) === DAY,
  ],
  [
    {},
    { time: 'at', span: '6h', ago: '2h', timeZone: ZONE, by: 'state' },
    (now) =>
      ({ ms }) =>
        ms > now - 8 * HOUR && ms <= now - 2 * HOUR,
    ({ state }) => [state],
  ],
];

it.each(seeds(extent(2, 4)))('seed %i', (seed) => {
  const random = Random.seeded(seed);
  // The clocks change in the next night.
  let now = Date.parse('2026-03-28T12:00Z');
  const [store, ...parts] = ['all', 'a', 'b'].map((node) => new Engine({ node, incarnation: 1, clock: () => now }));
  store.collection('calls', { indexes: seed % 2 === 0 ? [] : ['at', ['state', 'at']] });
  const calls = new Map();
  const write = () => {
    const id = random.below(900);
    const ms = now + MINUTE * random.between(-2000, 300);
    const at = random.pick([ms, ms / 1000, new Date(ms).toISOString(), new Date(ms).toUTCString(), LOCAL.format(ms)]);
    const doc = {
      at,
      state: random.pick(['a', 'b']),
      queue: `q${random.below(4)}`,
      caller: random.below(300),
      ...(random.chance(90) && { wait: random.below(2000) }),
    };
    const isDeleted = random.chance(25);
    if (isDeleted) calls.delete(id);
    else calls.set(id, { ...doc, ms, day: dayOf(ms) });
    for (const one of [store, parts[id % 2]])
      if (isDeleted) one.collection('calls').delete(`${id}`);
      else one.collection('calls').set(`${id}`, doc);
  };
  for (let i = 0; i < 1500; i++) write();
  const requests = TOTALS.map(([query, options]) => ({ name: 'calls', query, options: { ...options, values } }));
  // `scan` has no effect, but keeps the plain reads from sharing these views.
  const readers = requests.map((request) =>
    store.openTotals.follow({ ...request, query: { ...request.query, scan: true } }, () => undefined),
  );
  const amongWrites = (steps) => {
    for (let step = steps.next(); ; step = steps.next()) {
      if (step.done) return step.value;
      for (let i = random.below(6); i > 0; i--) write();
    }
  };
  for (let round = 0; round < extent(6, 16); round++) {
    now += MINUTE * random.between(-30, 360);
    for (const [i, [, , counts, keyOf]] of TOTALS.entries()) {
      const truth = () => tableOf([...calls.values()].filter(counts(now, dayOf(now))), keyOf);
      expect(amongWrites(readers[i].read())).toMatchObject(truth());
      store.collection('calls').buildIndexes();
      const before = truth();
      const partials = parts.map((part) =>
        JSON.parse(JSON.stringify(finish(part.openTotals.read({ ...requests[i], partial: true })))),
      );
      expect(totalsMerger()(partials)).toMatchObject(before);
      expect(amongWrites(store.openTotals.read(requests[i]))).toMatchObject(before);
    }
  }
  for (const reader of readers) reader.end();
  expect([store.openTotals.memory.usedBytes, store.replica.beforeImages.open, store.feeds.isInUse]).toEqual([
    0,
    [],
    false,
  ]);
});

it('estimates many distinct values and the percentiles of fractions from partitions', () => {
  const partials = [0, 1].map((part) => {
    const store = new Engine({ node: 'n', incarnation: 1, clock: () => 0 });
    for (let i = 0; i < 3000; i++)
      store.collection('calls').set(`${i}`, { caller: `+49 30 ${i + 2000 * part}`, wait: i / 7 });
    return finish(store.openTotals.read({ name: 'calls', options: { values }, partial: true }));
  });
  const { callers, slow } = totalsMerger()(partials).values;
  expect(Math.abs(callers / 5000 - 1)).toBeLessThan(0.03);
  expect(Math.abs(slow / (2699 / 7) - 1)).toBeLessThan(0.005);
});
