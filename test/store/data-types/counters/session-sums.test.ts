/** Tests counters to which client sessions have added with `exactlyOnce`. */
import { describe, expect, it, vi } from 'vitest';
import { assign } from '../../../../src/crdt/register/register.js';
import { forgetExpired } from '../../../../src/node/service/result-window.js';
import type { Engine } from '../../../../src/store/engine.js';
import { finish } from '../../../../src/base/steps.js';
import { code } from '../../../error-code.js';
import { type LabNode, pair } from '../../../sync/lab.js';
import { SessionTotals } from '../../../../src/store/data-types/counters/session-totals.js';

const SESSION = 'a-session-of-some-length';

/** Adds to `calls` as the given write of the session. */
function add(store: Engine, write: number, n: number, session = SESSION): void {
  store.incrementOnce(store.counter('calls'), session, write, n);
}

function calls({ store }: LabNode): number {
  return store.counter('calls').value();
}

describe('a counter with the sum of a session', () => {
  it('includes each write once, whichever nodes have executed it', () => {
    const { lab, a, b } = pair();
    a.store.increment('calls', 100);
    lab.run(100);
    add(a.store, 1, 2);
    add(a.store, 2, 3);
    add(b.store, 1, 2);
    expect([calls(a), calls(b)]).toEqual([105, 102]);
    lab.run(100);
    expect([calls(a), calls(b)]).toEqual([105, 105]);
    add(b.store, 2, 3);
    add(b.store, 3, -1);
    lab.run(100);
    expect([calls(a), calls(b)]).toEqual([104, 104]);
    expect(a.store.digest()).toBe(b.store.digest());
  });

  it('loses with a reset exactly what the reset has seen', () => {
    const { lab, a, b } = pair();
    add(a.store, 1, 5);
    lab.run(100);
    b.store.counter('calls').reset();
    add(a.store, 2, 3);
    expect([calls(a), calls(b), b.store.type('calls')]).toEqual([8, 0, undefined]);
    lab.run(100);
    expect([calls(a), calls(b)]).toEqual([3, 3]);
    add(b.store, 3, 1);
    lab.run(100);
    expect([calls(a), calls(b)]).toEqual([4, 4]);
  });

  it('keeps its value when one node takes over the sum, and nothing is left of the session', () => {
    const { lab, a, b } = pair();
    add(a.store, 1, 5);
    a.store.increment('calls');
    lab.run(100);
    expect(finish(b.store.takeOverSums(SESSION))).toBe(false);
    lab.run(100);
    expect(finish(b.store.takeOverSums(SESSION))).toBe(true);
    lab.run(5000);
    expect([calls(a), calls(b)]).toEqual([6, 6]);
    expect([
      a.store.replica.parts.of(SessionTotals).byMap.size,
      b.store.replica.parts.of(SessionTotals).byMap.size,
    ]).toEqual([0, 0]);
  });

  it('leaves nothing behind if it is reset while another node takes over the sum', () => {
    const { lab, a, b } = pair();
    add(a.store, 1, 5);
    lab.run(100);
    finish(a.store.takeOverSums(SESSION));
    b.store.counter('calls').reset();
    do lab.run(100);
    while (!finish(a.store.takeOverSums(SESSION)));
    b.store.counter('calls').reset();
    lab.run(5000);
    expect([calls(a), calls(b)]).toEqual([0, 0]);
    expect(forgetExpired(a.store, 0, 0, { isForgotten: () => false, close: () => undefined })).toBe(0);
    lab.run(5000);
    expect([
      a.store.replica.parts.of(SessionTotals).byMap.size,
      b.store.replica.parts.of(SessionTotals).byMap.size,
    ]).toEqual([0, 0]);
  });

  it('notifies watchers, and appears complete in snapshots', () => {
    const { a } = pair();
    const { store } = a;
    add(store, 1, 5);
    const seen: number[] = [];
    const stop = store.watch('counter', 'calls', () => seen.push(store.counter('calls').value()));
    const snapshot = store.snapshot();
    add(store, 2, 1);
    store.notifyWatchers();
    expect(seen).toEqual([6]);
    expect(snapshot.counter('calls').value()).toBe(5);
    snapshot.close();
    stop();
  });

  it('is not created by a refused write', () => {
    const { store } = pair().a;
    store.register('calls').set('text');
    expect(code(() => add(store, 1, 5))).toBe('TYPE_CONFLICT');
    store.delete('calls');
    add(store, 2, Number.MAX_SAFE_INTEGER);
    expect(code(() => add(store, 3, 1))).toBe('COUNTER_OVERFLOW');
    expect(store.counter('calls').value()).toBe(Number.MAX_SAFE_INTEGER);
  });

  it('is read without a visit to the entries of all sessions', () => {
    const { store } = pair().a;
    for (let i = 1; i <= 100; i++) add(store, 1, i, `${SESSION}-${i}`);
    const visits = vi.spyOn(store.replica.containers, 'children');
    expect(store.counter('calls').value()).toBe(5050);
    expect(visits).not.toHaveBeenCalled();
  });

  it('is exact again after its sum has left the safe integers', () => {
    const { store } = pair().a;
    add(store, 1, Number.MAX_SAFE_INTEGER);
    add(store, 1, 2, `${SESSION}-2`);
    expect(store.counter('calls').value()).toBe(Number.MAX_SAFE_INTEGER);
    add(store, 2, -Number.MAX_SAFE_INTEGER);
    expect(store.counter('calls').value()).toBe(2);
  });

  it('has its earlier value after a transaction that is undone', () => {
    const { store } = pair().a;
    add(store, 1, 5);
    const undone = (): void =>
      store.transaction(() => {
        store.counter('calls').reset();
        throw new Error('undo');
      });
    expect(undone).toThrow('undo');
    expect(store.counter('calls').value()).toBe(5);
  });

  it('ignores entries that no node has written', () => {
    const { store } = pair().a;
    add(store, 1, 5);
    const entries = store.replica.parts.of(SessionTotals).byMap.keys().next().value as number;
    const [entry] = store.replica.containers.children(entries) as [number];
    const { slots, cells, self, clock } = store.replica;
    for (const invalid of ['text', 7]) {
      cells.setHead(entry, assign(slots, cells.head(entry), self, store.dot + 1, clock.next(), invalid));
      store.replica.reindex(entry);
      expect(store.counter('calls').value()).toBe(0);
    }
  });

  it('ends with its expiry, and begins again at 0', () => {
    const { lab, a } = pair();
    add(a.store, 1, 5);
    a.store.expire('calls', 1000);
    lab.run(2000);
    expect(calls(a)).toBe(0);
    add(a.store, 2, 1);
    lab.run(100);
    expect(calls(a)).toBe(1);
  });
});

describe('the takeover of the sums of an ended session', () => {
  it('does not revive an expired counter that another node removes at the same moment', () => {
    const { lab, a, b } = pair();
    add(a.store, 1, 5);
    a.store.expire('calls', 1000);
    lab.run(100);
    lab.cut(a, b);
    lab.run(2000);
    finish(b.store.takeOverSums(SESSION));
    // A write removes an expired key without waiting for other nodes.
    a.store.increment('calls');
    lab.link(a, b);
    lab.run(1000);
    expect([calls(a), calls(b)]).toEqual([1, 1]);
  });

  it('keeps a sum that does not fit into the counter, and continues with other counters', () => {
    const { store } = pair().a;
    store.increment('calls', Number.MAX_SAFE_INTEGER);
    add(store, 1, 5);
    store.incrementOnce(store.counter('seconds'), SESSION, 2, 60);
    finish(store.takeOverSums(SESSION));
    store.increment('calls', -10);
    expect([store.counter('calls').value(), store.counter('seconds').value()]).toEqual([
      Number.MAX_SAFE_INTEGER - 5,
      60,
    ]);
    store.counter('calls').reset();
    forgetExpired(store, 0, 0, { isForgotten: () => false, close: () => undefined });
    expect([...store.replica.parts.of(SessionTotals).byMap.values()].map(({ value }) => value)).not.toContain(5n);
  });
});
