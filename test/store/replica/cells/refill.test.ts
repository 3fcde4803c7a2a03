import { describe, expect, it } from 'vitest';
import type { Engine } from '../../../../src/store/engine.js';
import { Lab } from '../../../sync/lab.js';

const LONG = 'x'.repeat(3000);

describe('a key that keeps running empty', () => {
  it.each<[string, (store: Engine) => unknown]>([
    ['list', (store) => store.list('q').append('job')],
    ['list of long values', (store) => store.list('q').append(LONG)],
    ['sorted set', (store) => store.sorted('q').set('job', 1)],
    ['stream', (store) => store.stream('q').add('job')],
    ['map of long values', (store) => store.map('q').set('job', LONG)],
    ['long value', (store) => store.register('q').set(LONG)],
  ])('reuses its memory: %s', (_name, fill) => {
    const { store } = new Lab().start('a');
    const { orderTrees, slots } = store.replica;
    const sizes = new Set<number>();
    for (let i = 0; i < 10; i++) {
      if (i % 2 === 0) fill(store);
      else store.delete('q');
      // Encodes the values, as a frame does.
      store.digest();
      slots.compact();
      sizes.add(orderTrees.bytes + slots.arena.bytes);
    }
    expect([...sizes]).toHaveLength(1);
  });
});

it('a busy queue reuses its cells without waiting for a heartbeat', () => {
  const lab = new Lab();
  const [a, b] = [lab.start('a', { heartbeatMs: 1000 }), lab.start('b', { heartbeatMs: 1000 })];
  lab.link(a, b);
  lab.run(100);
  for (let step = 0; step < 30; step++) {
    for (let i = 0; i < 500; i++) a.store.list('q').append(i);
    a.store.delete('q');
    lab.run(20);
  }
  expect(a.store.replica.cells.end).toBeLessThan(10_000);
});
