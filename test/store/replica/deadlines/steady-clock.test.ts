import { expect, it } from 'vitest';
import { SteadyClock } from '../../../../src/store/replica/deadlines/steady-clock.js';

const HOUR_MS = 3_600_000;

it('a jump directly after an adopted jump waits for ten minutes of its own', () => {
  let wall = 0;
  const clock = new SteadyClock(() => wall);
  const adopts = (now: number, hoursAhead: number): boolean => {
    wall = now + hoursAhead * HOUR_MS;
    return clock.update(now, () => false);
  };
  expect([adopts(0, 0), adopts(100, 1), adopts(600_100, 1)]).toEqual([false, false, true]);
  expect([adopts(600_200, 2), adopts(1_200_200, 2)]).toEqual([false, true]);
});
