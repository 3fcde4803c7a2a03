/** Repeats faults that users of similar databases have reported, with every data type that could have them. */
import { describe, expect, it } from 'vitest';
import * as Y from 'yjs';
import { Engine } from '../../src/store/engine.js';
import { code } from '../error-code.js';
import { Lab, type LabNode } from '../sync/lab.js';

const NOON = Date.parse('2026-06-15T12:00Z');

function aStore(clock: () => number = () => NOON): Engine {
  return new Engine({ node: 'n', incarnation: 1, clock });
}

/** Returns linked nodes with these names. */
function mesh(...names: string[]): { lab: Lab; nodes: LabNode[] } {
  const lab = new Lab();
  const nodes = names.map((name) => lab.start(name));
  nodes.forEach((a, i) => nodes.slice(i + 1).forEach((b) => lab.link(a, b)));
  lab.run(100);
  return { lab, nodes };
}

/** Lets each node write while it is disconnected, and links all of them. Returns the value at each node. */
function apart<T>(
  before: (store: Engine) => void,
  parts: readonly ((store: Engine) => void)[],
  read: (store: Engine) => T,
): T[] {
  const { lab, nodes } = mesh(...parts.map((_, i) => `n${i}`));
  before((nodes[0] as LabNode).store);
  lab.run(100);
  nodes.forEach((a, i) => nodes.slice(i + 1).forEach((b) => lab.cut(a, b)));
  nodes.forEach(({ store }, i) => parts[i]?.(store));
  nodes.forEach((a, i) => nodes.slice(i + 1).forEach((b) => lab.link(a, b)));
  lab.run(2000);
  expect(new Set(nodes.map(({ store }) => store.digest())).size).toBe(1);
  return nodes.map(({ store }) => read(store));
}

describe('a counter', () => {
  it('adds up decimals exactly, without binary rounding', () => {
    const money = aStore().counter('money', { scale: 2 });
    money.increment(5200);
    money.increment(10.43);
    expect(money.value()).toBe(5210.43);
    money.reset();
    for (let i = 0; i < 1000; i++) money.increment(1.8);
    expect(money.value()).toBe(1800);
  });

  it('refuses to exceed the largest integer instead of wrapping around', () => {
    const db = aStore();
    db.increment('c', Number.MAX_SAFE_INTEGER);
    db.map('m').increment('c', -Number.MAX_SAFE_INTEGER);
    expect(code(() => db.increment('c'))).toBe('COUNTER_OVERFLOW');
    expect(code(() => db.map('m').increment('c', -1))).toBe('COUNTER_OVERFLOW');
    expect([db.counter('c').value(), db.map('m').get('c')]).toEqual([
      Number.MAX_SAFE_INTEGER,
      -Number.MAX_SAFE_INTEGER,
    ]);
  });

  it('that regions took past the largest whole number together shows the same everywhere', () => {
    const add = (n: number) => (store: Engine) => store.increment('c', n);
    const values = apart(
      () => undefined,
      [add(Number.MAX_SAFE_INTEGER), add(1), add(2), add(Number.MAX_SAFE_INTEGER)],
      (store) => store.counter('c').value(),
    );
    expect(new Set(values).size).toBe(1);
  });
});

describe('a set', () => {
  it('does not restore an element that both sides removed', () => {
    const { lab, nodes } = mesh('a', 'b', 'c');
    const [a, b, c] = nodes as [LabNode, LabNode, LabNode];
    const cutAll = (): void => {
      lab.cut(a, b);
      lab.cut(b, c);
      lab.cut(a, c);
    };
    const meet = (one: LabNode, other: LabNode): void => {
      lab.link(one, other);
      lab.run(500);
      lab.cut(one, other);
    };
    cutAll();
    a.store.set('s').add('x');
    b.store.set('s').add('x');
    meet(a, c);
    a.store.set('s').delete('x');
    meet(b, a);
    expect(b.store.set('s').has('x')).toBe(true);
    b.store.set('s').delete('x');
    meet(a, b);
    meet(b, c);
    meet(a, c);
    expect(nodes.map(({ store }) => store.set('s').values())).toEqual([[], [], []]);
  });
});

describe('a map', () => {
  it('loses exactly the part of a field that its removal had seen', () => {
    const entries = apart(
      (store) => store.map('m').add('agents', 'X'),
      [
        (store) => {
          store.map('m').delete('agents');
          store.map('m').add('agents', 'Z');
        },
        (store) => store.map('m').add('agents', 'Y'),
      ],
      (store) => store.map('m').value(),
    );
    for (const value of entries) expect(value).toEqual({ agents: ['Y', 'Z'] });
  });

  it('keeps exactly the increments that a concurrent removal of the field had not seen', () => {
    const values = apart(
      (store) => store.map('m').increment('n', 100),
      [(store) => store.map('m').delete('n'), (store) => store.map('m').increment('n', 5)],
      (store) => store.map('m').get('n'),
    );
    expect(values).toEqual([5, 5]);
  });

  it('that is assigned keeps concurrent changes of fields whose values the assignment does not change', () => {
    for (const a of [1, 'a long text '.repeat(1000), [1, { a: 2 }]]) {
      const values = apart(
        (store) => store.map('m').assign({ a, b: 2 }),
        [(store) => store.map('m').set('a', 3), (store) => store.map('m').assign({ a, b: 4 })],
        (store) => store.map('m').value(),
      );
      for (const value of values) expect(value).toEqual({ a: 3, b: 4 });
    }
  });
});

describe('a register', () => {
  it('that two regions set in the same millisecond has the same value everywhere, and both values can be read', () => {
    const values = apart(
      () => undefined,
      [(store) => store.register('r').set('first'), (store) => store.register('r').set('second')],
      (store) => [store.register('r').get(), store.register('r').values().length],
    );
    expect(values[0]).toEqual(values[1]);
    expect(values[0]?.[1]).toBe(2);
  });

  it('that is deleted and set again does not return to an earlier value', () => {
    const values = apart(
      (store) => store.register('r').set('old'),
      [
        (store) => {
          store.register('r').delete();
          store.register('r').set('new');
        },
        () => undefined,
      ],
      (store) => store.register('r').get(),
    );
    expect(values).toEqual(['new', 'new']);
  });
});

describe('a sorted set', () => {
  it('never contains NaN as a score', () => {
    const scores = aStore().sorted('s');
    expect(code(() => scores.set('a', Number.NaN))).toBe('BAD_ARGUMENT');
    expect(code(() => scores.increment('a', Number.NaN))).toBe('BAD_ARGUMENT');
    scores.set('a', Infinity);
    expect(code(() => scores.increment('a', -Infinity))).toBe('BAD_ARGUMENT');
    expect(scores.rangeByScore(-Infinity, Infinity)).toEqual([{ member: 'a', score: Infinity }]);
  });

  it('is empty between reversed limits', () => {
    const scores = aStore().sorted('s');
    scores.set('a', 42);
    expect([scores.rangeByScore(50, 2), scores.count(50, 2), scores.range(5, 0)]).toEqual([[], 0, []]);
  });

  it('distinguishes the smallest numbers, but not zero and negative zero', () => {
    const scores = aStore().sorted('s');
    scores.set('tiny', 5e-324);
    scores.set('minus zero', -0);
    scores.set('zero', 0);
    expect(scores.range(0, 3).map(({ member }) => member)).toEqual(['minus zero', 'zero', 'tiny']);
    expect(scores.count(0, 0)).toBe(2);
  });
});

describe('a log', () => {
  it('whose first entry is very old keeps later ones when it is cut', () => {
    let now = NOON;
    const log = aStore(() => now).log('l', { cap: 4 });
    log.append('ancient', { at: 10 });
    for (const value of ['a', 'b', 'c', 'd']) {
      now += 1000;
      log.append(value);
    }
    expect(log.last(9).map(({ value }) => value)).toEqual(['a', 'b', 'c', 'd']);
  });

  it('that was cleared can be read from its end', () => {
    const log = aStore().log('l');
    log.append('a');
    const { cursor } = log.since();
    log.clear();
    expect([log.last(1), log.since(cursor).entries, log.since(cursor).missed]).toEqual([[], [], false]);
  });
});

describe('a window', () => {
  it('admits no more requests around the change of a minute than within one', () => {
    let now = NOON + 59_000;
    const calls = aStore(() => now).window('w', { bucket: 1000, keep: 120_000 });
    const allowed = (): boolean => {
      const { sums } = calls.recent(60_000, 1000);
      if (sums.reduce((a, b) => a + b, 0) >= 60) return false;
      calls.add(1);
      return true;
    };
    let passed = 0;
    for (let i = 0; i < 100; i++) if (allowed()) passed++;
    now += 2000;
    for (let i = 0; i < 100; i++) if (allowed()) passed++;
    expect(passed).toBe(60);
    now += 60_000;
    expect(allowed()).toBe(true);
  });

  it('counts every request once although the clocks of two nodes differ by a second', () => {
    const lab = new Lab();
    const [one, other] = [lab.start('one'), lab.start('other', { ahead: -1000 })];
    lab.link(one, other);
    lab.run(100);
    for (let i = 0; i < 50; i++) {
      one.store.window('w', { bucket: 1000 }).add(1);
      other.store.window('w', { bucket: 1000 }).add(1);
      lab.run(50);
    }
    for (const { store } of [one, other]) expect(store.window('w').sum(0, Number.MAX_SAFE_INTEGER)).toBe(100);
  });
});

describe('how many different ones there are', () => {
  it('is not more after two regions that counted the same meet', () => {
    const add = (from: number) => (store: Engine) => {
      for (let i = from; i < from + 800; i++) store.unique('u').add(`user ${i}`);
    };
    const counts = apart(
      () => undefined,
      [add(0), add(0), add(200)],
      (store) => store.unique('u').count(),
    );
    for (const count of counts) expect(Math.abs(count - 1000)).toBeLessThan(40);
  });

  it('is one for any single element, and never decreases', () => {
    const db = aStore();
    const wrong: string[] = [];
    for (let i = 0; i < 2_000; i++) {
      const one = db.unique(`one ${i % 7}`);
      one.clear();
      one.add(`element ${i}`);
      if (one.count() !== 1) wrong.push(`element ${i}`);
    }
    expect(wrong).toEqual([]);
    let before = 0;
    for (let i = 0; i < 20_000; i++) {
      db.unique('all').add(`element ${i}`);
      if (i % 50 !== 0) continue;
      const count = db.unique('all').count();
      expect(count).toBeGreaterThanOrEqual(before);
      before = count;
    }
  });
});

describe('quantiles', () => {
  it('of a single value equal that value', () => {
    const one = aStore().quantiles('q');
    one.add(1234);
    expect([0, 0.5, 0.99, 1].map((share) => one.quantile(share))).toEqual([1234, 1234, 1234, 1234]);
  });

  it('of regions that saw negative numbers or zeros are those of all numbers', () => {
    const add = (values: readonly number[]) => (store: Engine) => {
      for (const value of values) store.quantiles('q').add(value);
    };
    const summaries = apart(
      () => undefined,
      [add([-20, -10, -5]), add([0, 0, 0]), add([5, 10, 20])],
      (store) => [
        ...[0, 0.5, 1].map((share) => store.quantiles('q').quantile(share)),
        store.quantiles('q').summary()?.count,
      ],
    );
    for (const summary of summaries) expect(summary).toEqual([-20, 0, 20, 9]);
  });

  it('count every value, however large the range', () => {
    const all = aStore().quantiles('q');
    for (const value of [1e15, 1e-300, 1, -1e15, 0, 1e-9]) all.add(value);
    const count = all.summary()?.count;
    expect([count, all.quantile(0), all.quantile(1)]).toEqual([6, -1e15, 1e15]);
  });
});

describe('the most frequent items', () => {
  it('are listed once each, with counts that exceed their errors', () => {
    const truth = new Map<string, number>();
    const add = (seed: number) => (store: Engine) => {
      let state = seed;
      for (let i = 0; i < 3000; i++) {
        state = (state * 1_103_515_245 + 12_345) % 2 ** 31;
        const item = `item ${Math.floor(Math.log2(state + 1) ** 3) % 97}`;
        truth.set(item, (truth.get(item) ?? 0) + 1);
        store.top('t', { items: 10 }).add(item);
      }
    };
    const lists = apart(
      () => undefined,
      [add(1), add(2), add(3)],
      (store) => store.top('t').largest(10),
    );
    for (const list of lists) {
      expect(new Set(list.map(({ item }) => item)).size).toBe(list.length);
      for (const { item, count, error } of list) {
        expect(count).toBeGreaterThanOrEqual(truth.get(item) ?? 0);
        expect(count - error).toBeLessThanOrEqual(truth.get(item) ?? 0);
      }
    }
  });
});

describe('a document', () => {
  it('in which two regions make the same list at once shows one of the two everywhere, and nothing twice', () => {
    const make = (more: readonly string[]) => (store: Engine) =>
      store.doc('d').transact((doc) => doc.getMap('top').set('elements', Y.Array.from(['text', 'image', ...more])));
    const shown = apart(
      () => undefined,
      [make([]), make(['mask'])],
      (store) => store.doc('d').toJSON(),
    );
    expect(shown[0]).toEqual(shown[1]);
    expect([
      ['text', 'image'],
      ['text', 'image', 'mask'],
    ]).toContainEqual((shown[0] as { top: { elements: unknown } }).top.elements);
  });
});
