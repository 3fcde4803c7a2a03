/** Counts the turns of the event loop, and replaces `performance.now` by a clock that only the test advances. */
import { vi } from 'vitest';
import { atTheEnd } from './nodes.js';

export class TimedLoop {
  turn = 0;
  /** Milliseconds. */
  now = Math.ceil(performance.now());
  afterTurn: (() => void) | undefined;

  /** @param otherWorkMs the time that passes in each turn */
  constructor(otherWorkMs = 0) {
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => this.now);
    const next = (): void => {
      this.afterTurn?.();
      this.turn++;
      this.now += otherWorkMs;
      waiting = setImmediate(next);
    };
    let waiting = setImmediate(next);
    atTheEnd(() => {
      clearImmediate(waiting);
      clock.mockRestore();
    });
  }
}
