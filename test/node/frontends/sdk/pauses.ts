/** Holds a long operation between two of its steps. */
import { vi } from 'vitest';
import { TurnQueue } from '../../../../src/node/runtime/turn-queue.js';
import { TurnShare } from '../../../../src/node/runtime/turn-share.js';
import { atTheEnd } from '../../nodes.js';

/** Pauses clients after each step. Holds the first pause with the condition, and resolves with a function that ends it. */
export function pauseWhen(condition: () => boolean): Promise<() => void> {
  vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockReturnValue(true);
  const pauses = vi.spyOn(TurnQueue.prototype, 'add');
  atTheEnd(() => void vi.restoreAllMocks());
  return new Promise((resolve) => {
    pauses.mockImplementation((work) => {
      if (!condition()) return void setImmediate(work);
      pauses.mockRestore();
      resolve(work);
    });
  });
}
