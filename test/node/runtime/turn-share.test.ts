import { expect, it, vi } from 'vitest';
import { TurnQueue } from '../../../src/node/runtime/turn-queue.js';
import { TurnShare } from '../../../src/node/runtime/turn-share.js';

/** Returns the number of operations before the time is checked, if each takes this many milliseconds. */
function operationsBeforeCheck(ms: number): number {
  let now = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now);
  const share = new TurnShare(new TurnQueue());
  share.beginWork();
  share.beginBatch();
  let operations = 0;
  do {
    operations++;
    now += ms;
  } while (!share.countOperation());
  clock.mockRestore();
  return operations;
}

it('the time is checked after about 4 ms of work, or a thousand fast operations', () => {
  expect([1, 0.125, 0.0625, 0.001].map(operationsBeforeCheck)).toEqual([8, 32, 64, 1024]);
});

it('quick operations do not read the clock, and do not delay the check after slow ones', () => {
  let now = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now);
  const share = new TurnShare(new TurnQueue());
  share.beginWork();
  share.beginBatch();
  let slow = 0;
  do {
    for (let i = 0; i < 7; i++) share.countQuickOperation();
    slow++;
    now++;
  } while (!share.countOperation());
  const reads = clock.mock.calls.length;
  clock.mockRestore();
  expect([slow, reads]).toEqual([8, 3]);
});

it('a small batch is not interrupted, however much its client has done before', () => {
  const share = new TurnShare(new TurnQueue());
  let now = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now);
  share.beginWork();
  now += 100;
  share.endWork();
  share.beginWork();
  share.beginBatch();
  const isChecked = [share.countOperation(), share.countOperation()];
  clock.mockRestore();
  expect(isChecked).toEqual([false, false]);
});
