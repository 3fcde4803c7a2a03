import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { StepPace } from '../../../src/node/cluster/step-pace.js';
import { pair } from '../../sync/lab.js';
import { aNode } from '../nodes.js';

/** The pause after half a second in which the event loop was busy for the share `busy` of the time. */
function underLoad(pace: StepPace, busy: number, writes = 500, isAwaited = false, rttMs = 0): number {
  for (let i = 0; i < 50; i++) pace.afterStep(0.25, { ms: 10, idleMs: 10 * (1 - busy), writes }, isAwaited, rttMs);
  return pace.pauseMs;
}

describe('the pause between steps', () => {
  it('follows how busy the node is, not its rate of writes', () => {
    const pace = new StepPace(12);
    expect([underLoad(pace, 0.3, 1), underLoad(pace, 0.3, 500), underLoad(pace, 0.9, 1)]).toEqual([0.75, 0.75, 12]);
    expect(underLoad(pace, 0.65)).toBeCloseTo((0.75 + 12) / 2, 0);
  });

  it('stays short after a single batch', () => {
    const pace = new StepPace(12);
    pace.afterStep(0.25, { ms: 100, idleMs: 0, writes: 5000 }, false, 0);
    expect(pace.pauseMs).toBe(0.75);
  });

  it('is longer if all peers are distant, unless a client waits', () => {
    const pace = new StepPace(12);
    expect([underLoad(pace, 0.3, 500, false, 60), underLoad(pace, 0.3, 500, true, 60)]).toEqual([3, 0.75]);
  });

  it('is longer on a node that only acknowledges', () => {
    expect(underLoad(new StepPace(12), 0.3, 0)).toBe(4);
  });

  it('is up to 12 ms while nobody waits, unless frames are full or the limit is lower', () => {
    const unawaited = (flushMs: number, writes: number) => {
      const pace = new StepPace(flushMs);
      underLoad(pace, 0.3, writes);
      return pace.unawaitedMs;
    };
    expect([unawaited(12, 40), unawaited(25, 40), unawaited(12, 12_000), unawaited(2, 40)]).toEqual([12, 12, 5, 2]);
  });

  it('is shortest for the writes of the node at which a client waits', () => {
    const { lab, a, b } = pair();
    const pace = new StepPace(12);
    underLoad(pace, 0.3, 40);
    const pauses = (isAwaitedAtB: boolean) => {
      for (const node of [a, b, a]) {
        node.replicator.urgency.update(isAwaitedAtB && node === b, 0);
        lab.run(20);
      }
      return [a, b].map(({ replicator }) => pace.pauseOfWrites(replicator.urgency, false));
    };
    expect(pauses(false)).toEqual([12, 12]);
    expect(pauses(true)).toEqual([4, 0.75]);
  });

  it('stays short if a client waits, if frames are full, or if the limit is low', () => {
    expect(underLoad(new StepPace(12), 1, 500, true)).toBe(4);
    expect(underLoad(new StepPace(12), 1, 12_000)).toBe(5);
    expect(underLoad(new StepPace(0), 1)).toBe(0);
  });
});

it('the steps of a node are awaited only while a user watches a key', async () => {
  const afterStep = vi.spyOn(StepPace.prototype, 'afterStep');
  onTestFinished(() => afterStep.mockRestore());
  const isAwaited = (): boolean | undefined => afterStep.mock.lastCall?.[2];
  const unwatch = (await aNode()).store.watch('counter', 'calls', () => undefined);
  await expect.poll(isAwaited).toBe(true);
  unwatch();
  await expect.poll(isAwaited).toBe(false);
});
