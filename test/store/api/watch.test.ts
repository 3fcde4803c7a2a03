import { describe, expect, it, vi } from 'vitest';
import { Engine } from '../../../src/store/engine.js';
import { pair } from '../../sync/lab.js';

function watched(): { db: Engine; told: () => number; end: () => void } {
  const db = new Engine({ node: 'a', incarnation: 1, clock: () => 1_700_000_000_000 });
  let count = 0;
  const end = db.watch('counter', 'calls', () => {
    count++;
  });
  return { db, told: () => count, end };
}

describe('a watcher', () => {
  it('is notified once for any number of changes, when they are delivered', () => {
    const { db, told } = watched();
    for (let i = 0; i < 100; i++) db.increment('calls');
    expect(told()).toBe(0);
    db.notifyWatchers();
    db.notifyWatchers();
    expect(told()).toBe(1);
  });

  it('is not notified of other keys, but of another type under the same name, which changes what a read gives', () => {
    const { db, told } = watched();
    db.increment('other');
    db.notifyWatchers();
    expect(told()).toBe(0);
    db.set('calls').add('x');
    db.notifyWatchers();
    expect(told()).toBe(1);
  });

  it('costs no scan of many other changes, and still finds its own among them', () => {
    const { db, told } = watched();
    const scan = vi.spyOn(db.replica.changes, 'scan');
    for (const keys of [
      ['a', 'b', 'c'],
      ['a', 'calls', 'c'],
    ]) {
      for (const key of keys) db.increment(key);
      db.notifyWatchers();
    }
    expect([told(), scan.mock.calls.length]).toEqual([1, 1]);
  });

  it('of a set costs no scan until the set has an element, and reports the removal of the last one', () => {
    const { db } = watched();
    const changed = vi.fn<() => void>();
    db.watch('set', 'tags', changed);
    const scan = vi.spyOn(db.replica.changes, 'scan');
    const counts = [() => undefined, () => db.set('tags').add('x'), () => db.set('tags').delete('x')].map((change) => {
      for (const key of ['a', 'b', 'c']) db.increment(key);
      change();
      db.notifyWatchers();
      return [changed.mock.calls.length, scan.mock.calls.length];
    });
    expect(counts).toEqual([0, 1, 2].map((n) => [n, n]));
  });

  it('that throws does not affect others, and is notified of the next change as well', () => {
    const { db, told } = watched();
    db.watch('counter', 'first', () => {
      throw new Error('mine');
    });
    for (let round = 1; round <= 2; round++) {
      db.increment('first');
      db.increment('calls');
      expect(() => db.notifyWatchers()).toThrow('mine');
      expect(told()).toBe(round);
    }
  });

  it('is not notified after it was removed', () => {
    const { db, told, end } = watched();
    end();
    db.increment('calls');
    db.notifyWatchers();
    expect(told()).toBe(0);
  });

  it('can remove itself or add others during a notification', () => {
    const { db } = watched();
    const seen: string[] = [];
    const end = db.watch('counter', 'calls', () => {
      seen.push('once');
      end();
      db.watch('counter', 'calls', () => seen.push('later'));
    });
    db.increment('calls');
    db.notifyWatchers();
    db.increment('calls');
    db.notifyWatchers();
    expect(seen).toEqual(['once', 'later']);
  });

  it('of a set is notified of changed elements, also from other regions', () => {
    const { lab, a, b } = pair();
    const sizes: number[] = [];
    b.store.watch('set', 'agents', () => sizes.push(b.store.set('agents').size()));
    a.store.set('agents').add('ann');
    lab.run(50);
    a.store.set('agents').add('bob');
    a.store.set('agents').delete('ann');
    lab.run(50);
    expect(sizes).toEqual([1, 1]);
  });

  it('still works after its key was deleted, forgotten and used again', () => {
    const { lab, a, b } = pair();
    const values: number[] = [];
    b.store.watch('counter', 'calls', () => values.push(b.store.counter('calls').value()));
    a.store.increment('calls', 3);
    lab.run(50);
    a.store.delete('calls');
    lab.run(3000);
    a.store.increment('calls', 2);
    lab.run(50);
    expect(values).toEqual([3, 0, 2]);
  });

  it('of a gauge is notified when a node goes down and returns', () => {
    const { lab, a, b } = pair();
    b.store.gauge('busy').set(3);
    lab.run(50);
    const values: number[] = [];
    a.store.watch('gauge', 'busy', () => values.push(a.store.gauge('busy').value()));
    lab.cut(a, b);
    lab.run(4000);
    lab.link(a, b);
    lab.run(50);
    expect(values).toEqual([0, 3]);
  });
});

it('a function that watches a key twice is stopped once by each stop', () => {
  const { db } = watched();
  const changed = vi.fn<() => void>();
  const stop = db.watch('counter', 'other', changed);
  db.watch('counter', 'other', changed);
  stop();
  db.increment('other');
  db.notifyWatchers();
  expect(changed).toHaveBeenCalledOnce();
});

it('a watcher of a gauge that starts again in its callback is called once when a node goes down', () => {
  const { lab, a, b } = pair();
  a.store.gauge('busy').set(1);
  lab.run(100);
  b.store.watch('gauge', 'busy', () => undefined);
  let calls = 0;
  const watch = (): void => {
    const stop = b.store.watch('gauge', 'busy', () => {
      stop();
      if (++calls < 10) watch();
    });
  };
  watch();
  b.store.replica.actors.nodes.setDown('a', true);
  b.store.notifyWatchers();
  expect(calls).toBe(1);
});
