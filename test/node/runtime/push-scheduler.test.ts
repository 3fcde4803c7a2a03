import { describe, expect, it, vi } from 'vitest';
import { StepIntervals } from '../../../src/node/cluster/step-pace.js';
import { PushWindow } from '../../../src/node/frontends/sdk/push-window.js';
import { PushScheduler } from '../../../src/node/runtime/push-scheduler.js';
import { TimedLoop } from '../timed-loop.js';

const pauses = vi.hoisted((): number[] => []);
vi.mock('../../../src/node/runtime/real-time.js', async (original) => ({
  ...(await original<object>()),
  setTimeout: (run: () => void, ms: number) => (pauses.push(ms), setImmediate(run), { unref: () => undefined }),
}));

/** Serves receivers whose pushes take these times. Returns the time of the pushes in each turn, and the pauses. */
async function serve(pushesMs: number[], otherMs: number): Promise<{ slices: number[]; pauses: number[] }> {
  const [loop, scheduler, slices] = [new TimedLoop(otherMs), new PushScheduler(), new Map<number, number>()];
  let left = pushesMs.length;
  for (const ms of pushesMs)
    scheduler.add({
      pushChanges: () => {
        slices.set(loop.turn, (slices.get(loop.turn) ?? 0) + ms);
        loop.now += ms;
        left--;
      },
    });
  for (let turn = 0; turn < 1000; turn++) if (left > 0) await new Promise(setImmediate);
  expect(left).toBe(0);
  return { slices: [...slices.values()], pauses: pauses.splice(0) };
}
const times = (count: number, ms: number): number[] => Array<number>(count).fill(ms);

describe('pushes', () => {
  it('count as idle time, so that replication does not pause as under load', async () => {
    const intervals = new StepIntervals();
    intervals.next(0, 0);
    await serve(times(80, 0.25), 0);
    expect(intervals.next(20, 1).idleMs).toBeGreaterThanOrEqual(20);
  });

  it('wait for no timer on an idle node, and let requests in after a few of them', async () => {
    expect(await serve(times(1000, 1 / 32), 0)).toEqual({ slices: times(500, 1 / 16), pauses: [] });
  });

  it.each([
    [3, 1],
    [30, 2],
  ])('beside %i ms of other work take %i ms of a turn', async (otherMs, sliceMs) => {
    expect((await serve(times(640, 1 / 32), otherMs)).slices).toEqual(times(20 / sliceMs, sliceMs));
  });

  it('leave half of the time to requests if each is long', async () => {
    expect((await serve(times(4, 5), 0)).pauses.map(Math.round)).toEqual([5, 5, 5]);
  });

  it('do not pause after a single long one', async () => {
    expect((await serve([50, ...times(10, 1 / 32)], 0)).pauses).toEqual([]);
  });
});

it('a client gets twice as many pushes after each quick receipt, and one after a late receipt', () => {
  const [loop, window] = [new TimedLoop(), new PushWindow()];
  const counts = [1, 1, 1, 1, 1, 200, 1, 1].map((receiptMs) => {
    let count = 1;
    while (!window.count(10)) count++;
    loop.now += receiptMs;
    window.receipt();
    // One that was not asked for changes nothing.
    window.receipt();
    return count;
  });
  expect(counts).toEqual([1, 2, 4, 8, 16, 16, 1, 2]);
});
