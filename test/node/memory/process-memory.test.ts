import { expect, it, onTestFinished, vi } from 'vitest';
import { connectionBudget, defaultMaxMemory } from '../../../src/node/memory/budgets.js';
import { ProcessMemory } from '../../../src/node/memory/process-memory.js';
import { engineOf } from '../../../src/store/engine.js';
import { Cells } from '../../../src/store/replica/cells/cells.js';
import { aNode } from '../nodes.js';

it.each([256 << 20, 1 << 30, defaultMaxMemory()])(
  'the largest Yjs document fits into the budget for connections of an empty node with %i bytes',
  async (maxMemory) => {
    const { store } = await aNode({ maxMemory });
    const memoryOfTests = process.memoryUsage.rss() - (64 << 20);
    expect(engineOf(store).docBudgets.memory.limit).toBeLessThan(connectionBudget(maxMemory, memoryOfTests));
  },
);

it('counts released buffers as free as soon as garbage was collected', () => {
  const memory = new ProcessMemory({ reusable: () => 0, uncounted: () => 0 }, Number.POSITIVE_INFINITY);
  const buffers = Array.from({ length: 1000 }, () => new Uint8Array(100_000).fill(1));
  memory.collectGarbage();
  const before = memory.inUse();
  buffers.length = 0;
  memory.collectGarbage();
  expect(before - memory.inUse()).toBeGreaterThan(90e6);
});

it('does not count the holes that a released copy has left, until they are gone', () => {
  let [borrowed, holes] = [100e6, 100e6];
  const memory = new ProcessMemory({ reusable: () => 0, uncounted: () => 0, borrowed: () => borrowed }, 1e12);
  const neededBytes = 40 << 20;
  vi.spyOn(memory, 'inUse').mockReturnValue(0);
  const rss = vi.spyOn(process.memoryUsage, 'rss').mockImplementation(() => neededBytes + holes);
  onTestFinished(() => rss.mockRestore());
  expect(memory.measureProcess().usedBytes).toBe(neededBytes);
  borrowed = 0;
  expect(memory.measureProcess().usedBytes).toBe(neededBytes);
  holes = 0;
  memory.collectGarbage();
  holes = 100e6;
  expect(memory.measureProcess().usedBytes).toBe(neededBytes + 25e6);
});

it('counts the records of the store, which V8 does not', () => {
  const cells = new Cells();
  const memory = new ProcessMemory({ reusable: () => 0, uncounted: () => cells.recordBytes }, Number.POSITIVE_INFINITY);
  memory.collectGarbage();
  const before = memory.inUse();
  for (let i = 0; i < 200_000; i++) cells.create(1, cells.encode(`key ${i}`, 0), 0, 0);
  memory.collectGarbage();
  expect(memory.inUse() - before).toBeGreaterThan(200_000 * 64);
});
