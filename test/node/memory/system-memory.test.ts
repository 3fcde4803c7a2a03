import { expect, it, onTestFinished, vi } from 'vitest';
import { ProcessMemory } from '../../../src/node/memory/process-memory.js';
import { systemMemory } from '../../../src/node/memory/system-memory.js';

it('a process that can open no more files continues with the last values', () => {
  const before = systemMemory();
  const rss = vi.spyOn(process.memoryUsage, 'rss').mockImplementation(() => {
    throw new Error('EMFILE: too many open files');
  });
  expect(systemMemory()).toBe(before);
  const { usedBytes, limitBytes } = new ProcessMemory({ reusable: () => 0, uncounted: () => 0 }, Infinity).measure();
  expect(usedBytes / limitBytes).toBeLessThan(1);
  rss.mockRestore();
});

it.each([
  { container: 512, maxMemory: Infinity, limit: 384 },
  { container: 512, maxMemory: 512, limit: 384 },
  { container: 512, maxMemory: 256, limit: 256 },
  { container: 128, maxMemory: Infinity, limit: 128 },
])(
  'a node in a container of $container MB with the limit $maxMemory uses $limit MB',
  ({ container, maxMemory, limit }) => {
    const constrained = vi.spyOn(process, 'constrainedMemory').mockReturnValue(container * 2 ** 20);
    onTestFinished(() => constrained.mockRestore());
    const memory = new ProcessMemory({ reusable: () => 0, uncounted: () => 0 }, maxMemory * 2 ** 20);
    expect(memory.measure().limitBytes).toBe(limit * 2 ** 20);
  },
);
