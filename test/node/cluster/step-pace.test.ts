import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { StepPace } from '../../../src/node/cluster/step-pace.js';
import { aNode } from '../nodes.js';

function underLoad(pace: StepPace, writes: number, tookMs = 0.5, isAwaited = false): number | undefined {
  return Array.from({ length: 50 }, () => pace.afterStep(tookMs, writes, 10, isAwaited)).at(-1);
}

describe('the pause between steps', () => {
  it('reaches its limit only under lasting heavy load', () => {
    const pace = new StepPace(12);
    expect(pace.afterStep(0.5, 5000, 100, false)).toBe(4);
    expect([underLoad(pace, 40), underLoad(pace, 500)]).toEqual([4, 12]);
    expect(pace.afterStep(0.5, 1, 12, false)).toBe(4);
  });

  it('stays short if a client waits, if frames are full, or if the limit is low', () => {
    expect(underLoad(new StepPace(12), 500, 0.5, true)).toBe(4);
    expect(underLoad(new StepPace(12), 12_000)).toBe(5);
    expect(underLoad(new StepPace(0), 500)).toBe(0);
  });
});

it('the steps of a node are awaited only while a user watches a key', async () => {
  const afterStep = vi.spyOn(StepPace.prototype, 'afterStep');
  onTestFinished(() => afterStep.mockRestore());
  const isAwaited = (): boolean | undefined => afterStep.mock.lastCall?.[3];
  const unwatch = (await aNode()).store.watch('counter', 'calls', () => undefined);
  await expect.poll(isAwaited).toBe(true);
  unwatch();
  await expect.poll(isAwaited).toBe(false);
});
