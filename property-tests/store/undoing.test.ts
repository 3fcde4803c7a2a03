/**
 * The model of undoing: however often and wherever events are delivered, each type ends as if each had come once. Three
 * regions get events again and again, while links come and go and processes restart.
 */
import { expect, it } from 'vitest';
import type { BuiltIn } from '../../src/crdt/schema.js';
import { JournalReader } from '../../src/sync/journal/journal-reader.js';
import { JournalWriter } from '../../src/sync/journal/journal-writer.js';
import { Random } from '../../src/testing/random.js';
import { EPOCH_MS, Lab } from '../../test/sync/lab.js';
import { extent, seeds } from '../runs.js';

const sorted = (values) => values.toSorted((a, b) => a - b);
const itemOf = (event) => `page ${event % 7}`;

/** By type: the write of an event, and what readers see. Shares belong to sessions, and a doc takes no id. */
const TYPES = {
  counter: [(key, event) => key.increment(event), (key) => key.value()],
  register: [(key, event) => key.increment(event), (key) => key.get()],
  set: [(key, event) => key.add(itemOf(event)), (key) => key.values().toSorted()],
  log: [(key, event) => key.append(event), (key) => sorted(key.last(100).map(({ value }) => value))],
  window: [(key, event) => key.add(event, EPOCH_MS), (key) => key.sum(0, 2e12)],
  flag: [(key) => key.enable(), (key) => key.enabled()],
  map: [(key, event) => key.increment(itemOf(event), event), (key) => key.value()],
  sorted: [(key, event) => key.increment(itemOf(event), event), (key) => key.top(100)],
  bounded: [(key, event) => key.increment(event), (key) => key.value()],
  unique: [(key, event) => key.add(itemOf(event)), (key) => key.count()],
  quantiles: [
    (key, event) => key.add(event, 1 + (event % 2)),
    (key) => [key.summary(), key.quantiles([0.2, 0.5, 0.9])],
  ],
  top: [(key, event) => key.add(itemOf(event), 1 + (event % 2)), (key) => [key.total(), key.largest(100)]],
  peak: [(key, event) => key.report(event), (key) => key.value()],
  list: [(key, event) => key[event % 2 === 0 ? 'append' : 'prepend'](event), (key) => sorted(key.values())],
  stream: [(key, event) => key.append(event), (key) => sorted(key.last(100).map(({ value }) => value))],
} satisfies Record<Exclude<BuiltIn, 'gauge' | 'presence' | 'doc'>, unknown>;

const keyOf = (store, type) => store[type](type, type === 'bounded' ? { min: 0 } : undefined);
const smallTop = (store) => store.top('small', { items: 3 });
const read = (store) => Object.entries(TYPES).map(([type, [, show]]) => [type, show(keyOf(store, type))]);

function write(store, event) {
  for (const [type, [add]] of Object.entries(TYPES)) add(keyOf(store, type), event);
  smallTop(store).add(itemOf(event));
}

function play(seed) {
  const [random, lab] = [Random.seeded(seed), new Lab()];
  const nodes = ['a', 'b', 'c'].map((name) => lab.start(name));
  const isUp = [false, false, false];
  const toggle = (i) => {
    lab[isUp[i] ? 'cut' : 'link'](nodes[i], nodes[(i + 1) % 3]);
    isUp[i] = !isUp[i];
  };
  const restart = (i) => {
    const { replica } = nodes[i].store;
    const journal = new JournalWriter(replica).next(0);
    lab.kill(nodes[i]);
    isUp[i] = isUp[(i + 2) % 3] = false;
    nodes[i] = lab.start(replica.node, { incarnation: replica.incarnation + 1 });
    new JournalReader(nodes[i].store.replica).read(journal);
  };
  [0, 1, 2].forEach(toggle);
  lab.run(1000, 50);
  const events = new Set<number>();
  for (let step = 0; step < 70; step++) {
    const event = 1 + (step >> 2) + random.below(3);
    if (random.chance(18)) toggle(random.below(3));
    else if (random.chance(3)) restart(random.below(3));
    else {
      random.pick(nodes).store.transaction((tx) => write(tx, event), { id: event });
      events.add(event);
    }
    lab.run(random.pick([0, 0, 50, 50, 600]), 50);
  }
  [0, 1, 2].filter((i) => !isUp[i]).forEach(toggle);
  lab.run(12_000, 100);
  return { nodes, events: [...events] };
}

it('each type ends as if each event had come once, and a top that has dropped items states its error', () => {
  for (const seed of seeds(extent(6, 60))) {
    const { nodes, events } = play(seed);
    const model = new Lab().start('model').store;
    for (const event of events) write(model, event);
    for (const { store } of nodes) {
      // Only the amounts of a bounded counter can wait for rights that a restart has frozen.
      const waits = store.problems().some((problem) => problem.includes('bounded counters'));
      const shown = (one) => read(one).filter(([type]) => !waits || type !== 'bounded');
      expect([seed, shown(store)]).toEqual([seed, shown(model)]);
      expect([seed, smallTop(store).total(), store.digest()]).toEqual([seed, events.length, nodes[0].store.digest()]);
      const isOutside = ({ item, count, error }) => {
        const { length } = events.filter((event) => itemOf(event) === item);
        return length > count || length < count - error;
      };
      expect([seed, smallTop(store).largest(100).filter(isOutside)]).toEqual([seed, []]);
    }
  }
});
