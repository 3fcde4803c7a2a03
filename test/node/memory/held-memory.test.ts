import { expect, it, onTestFinished, vi } from 'vitest';
import { remedyOf } from '../../../src/console/remedies.js';
import { MemoryControl } from '../../../src/node/memory/memory-control.js';
import { cellsOf, pair } from '../../sync/lab.js';

it('the status and the refusal of a write name the absent member for which memory is held, until it is evicted', () => {
  const { lab, a, b } = pair();
  a.store.map('session').set('user', 'ann', { ttl: 10_000 });
  lab.wait(500);
  lab.kill(b);
  const log = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const memory = new MemoryControl(a.store, {
    maxBytes: Infinity,
    folder: undefined,
    log,
    fullMember: () => undefined,
  });
  onTestFinished(() => memory.close());
  const held = (): string[] => memory.problems().filter((problem) => problem.startsWith('memory is held'));
  lab.wait(5000);
  expect(held()).toEqual([]);

  lab.wait(15_000);
  expect(held()).toEqual([expect.stringContaining('for the absent b (expired keys: 1, removals: 0)')]);
  expect(remedyOf(held()[0]!)).toContain('#a-region-is-down');
  const isFull = vi.spyOn(memory.limit, 'isFull', 'get').mockReturnValue(true);
  expect(() => memory.limit.admit()).toThrow(/this node uses .*absent b .*merganser evict/);
  isFull.mockRestore();

  a.replicator.membership.evict('b', false, lab.now);
  lab.wait(5000);
  expect(held()).toEqual([]);
  a.store.frontier.memory = { share: 0.7, isShort: true, isFull: false };
  lab.wait(8000);
  // The records of the eviction and of giving up stay.
  expect([held(), a.store.replica.expiryIndex.unremoved, cellsOf(a)]).toEqual([[], 0, 2]);
});
