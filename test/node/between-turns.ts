/** Lets a test act wherever a node could serve another client. */
import { vi } from 'vitest';
import { TurnShare } from '../../src/node/runtime/turn-share.js';

/** Runs `call` while every time slice is used up, and `other` in each turn of the event loop. */
export async function betweenTurns<T>(other: () => unknown, call: () => PromiseLike<T>): Promise<T> {
  const slices = vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockReturnValue(true);
  let next = setImmediate(function repeat() {
    other();
    next = setImmediate(repeat);
  });
  try {
    return await call();
  } finally {
    clearImmediate(next);
    slices.mockRestore();
  }
}
