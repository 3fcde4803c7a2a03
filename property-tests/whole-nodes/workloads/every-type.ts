/**
 * An event counts once in every type. Two consumers get each event with its id, and the SDK resends other writes by
 * itself. The set `events` changes in the same transaction, so it tells which events have survived.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Database } from '../../../src/client/index.js';
import type { Store } from '../../../src/store/api/store.js';
import { Client, outcomeOf } from '../clients.js';
import { excuse } from '../excuses.js';
import type { World } from '../world.js';
import { explain } from './doubts.js';
import { Receipts } from './receipts.js';
import { readEverywhere, type Workload } from './workload.js';

/** Fewer than the log and the top keep. */
const MAX_EVENTS = 400;

const keyOf = (name: string): string => `{every type}${name}`;
const itemOf = (event: number): string => `item ${event % 5}`;
const sumOf = (values: readonly number[]): number => values.reduce((sum, value) => sum + value, 0);
const ascending = (values: readonly unknown[]): number[] => values.map(Number).sort((a, b) => a - b);
const valuesOf = (entries: readonly { readonly value: unknown }[]): number[] =>
  ascending(entries.map(({ value }) => value));

function deliver(db: Database, event: number): Promise<unknown> {
  const write = (tx): void => {
    tx.set(keyOf('events')).add(String(event));
    tx.counter(keyOf('counter')).increment(event);
    tx.register(keyOf('register')).increment(event);
    tx.map(keyOf('map')).increment('sum', event);
    tx.sorted(keyOf('sorted')).increment('sum', event);
    tx.bounded(keyOf('bounded'), { min: 0 }).increment(event);
    tx.window(keyOf('window')).add(event);
    tx.log(keyOf('log'), { cap: 2 * MAX_EVENTS }).append(event);
    tx.list(keyOf('list')).append(event);
    tx.stream(keyOf('stream')).append(event);
    tx.quantiles(keyOf('quantiles')).add(event);
    tx.top(keyOf('top')).add(itemOf(event));
    tx.unique(keyOf('unique')).add(itemOf(event));
    tx.peak(keyOf('peak')).report(event);
    tx.flag(keyOf('flag')).enable();
  };
  return db.transaction(write, { id: `event ${event}`, ...(event % 2 === 0 && { scope: 'every type' }) });
}

/** The events that count, as often as they may. The log shows which ones count twice. */
function eventsIn(world: World, store: Store, deliveries: Receipts): number[] {
  const logged = valuesOf(store.log(keyOf('log')).last(2 * MAX_EVENTS));
  const mayRepeat = (event: number): boolean =>
    [...deliveries.done, ...deliveries.unknown].some(
      (one) => one.amount === event && excuse(world, 'given up', one.what, world.exposure.mayBeGivenUp(one)),
    );
  const repeated = logged.filter((event, i) => event === logged[i - 1] && mayRepeat(event));
  return ascending([...store.set(keyOf('events')).values(), ...repeated]);
}

/** Describes the first type that differs from the events. */
function findWrongType(world: World, store: Store, deliveries: Receipts): string | undefined {
  const events = eventsIn(world, store, deliveries);
  const [sum, items] = [sumOf(events), events.map(itemOf).sort()];
  const { count = 0, sum: measured = 0 } = store.quantiles(keyOf('quantiles')).summary() ?? {};
  const top = store.top(keyOf('top')).largest();
  const figures: Record<string, readonly [shown: unknown, expected: unknown]> = {
    counter: [store.counter(keyOf('counter')).value(), sum],
    register: [store.register(keyOf('register')).get() ?? 0, sum],
    map: [store.map(keyOf('map')).get('sum') ?? 0, sum],
    sorted: [store.sorted(keyOf('sorted')).score('sum') ?? 0, sum],
    window: [store.window(keyOf('window')).sum(0, Number.MAX_SAFE_INTEGER), sum],
    log: [valuesOf(store.log(keyOf('log')).last(2 * MAX_EVENTS)), events],
    list: [ascending(store.list(keyOf('list')).values()), events],
    stream: [valuesOf(store.stream(keyOf('stream')).last(2 * MAX_EVENTS)), events],
    quantiles: [
      [count, measured],
      [events.length, sum],
    ],
    top: [top.flatMap(({ item, count: n }) => Array<string>(n).fill(item)).sort(), items],
    unique: [store.unique(keyOf('unique')).count(), new Set(items).size],
    peak: [store.peak(keyOf('peak')).value(), events.at(-1)],
    flag: [store.flag(keyOf('flag')).enabled(), events.length > 0],
  };
  // The undoing of a deposit needs its rights.
  const balance = store.bounded(keyOf('bounded'), { min: 0 }).value();
  const stuck = deliveries.repeats(
    'frozen rights',
    (event) => world.exposure.wasDisturbed(event) && world.incidents.hasCrashSince(event.from),
  );
  if (!explain(world, balance - sum, stuck)) figures['bounded'] = [balance, sum];
  const [type, [shown, expected] = []] = Object.entries(figures).find(([, [a, b]]) => !isDeepStrictEqual(a, b)) ?? [];
  return type && `the ${type} shows ${JSON.stringify(shown)}, instead of ${JSON.stringify(expected)}`;
}

/** Each write without an id has a value of its own. */
function findRepeated(store: Store): string | undefined {
  const counts = store.top(keyOf('plain top')).largest(1);
  const lists = [
    ascending(store.list(keyOf('plain list')).values()),
    valuesOf(store.stream(keyOf('plain stream')).last(2 * MAX_EVENTS)),
  ];
  const repeated = lists.flatMap((values) => values.filter((value, i) => value === values[i - 1]));
  return repeated.length > 0 || counts.some(({ count }) => count > 1)
    ? `a resent write counts twice: ${JSON.stringify([repeated, counts])}`
    : undefined;
}

export const everyType: Workload = async (world: World) => {
  const client = new Client(world, 'consumer');
  const [db, elsewhere] = [await client.connect(), await client.connect({}, world.random.pick(world.running).name)];
  const deliveries = new Receipts(world, keyOf('events'));
  let events = 0;
  client.repeat(1_200, async () => {
    if (events === MAX_EVENTS) return;
    const event = ++events;
    const consumers = world.doIdsLast ? [db, elsewhere] : [db];
    const delivered = consumers.map((consumer) =>
      deliveries.deliver(`event ${event}`, deliver(consumer, event), event),
    );
    const plain = [
      db.list(keyOf('plain list')).append(event),
      db.stream(keyOf('plain stream')).append(event),
      db.top(keyOf('plain top')).add(String(event)),
    ];
    await Promise.all([
      ...delivered,
      ...plain.map((write, i) => outcomeOf(world, `write ${i} of event ${event}`, write)),
    ]);
  });
  const findWrong = (store: Store): string | undefined =>
    findWrongType(world, store, deliveries) ?? findRepeated(store);
  return () =>
    world.eventually('once', () => {
      const wrong = readEverywhere(world, keyOf(''), findWrong).find(({ value }) => value !== undefined);
      if (wrong !== undefined) return `at ${wrong.node}, ${wrong.value}`;
      return deliveries.findWrongId((store) => ascending(store.set(keyOf('events')).values()).map((n) => `event ${n}`));
    });
};
