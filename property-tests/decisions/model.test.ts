/** Every history of the model of decisions has at most one winner, and the planted bugs break that. */
import { expect, it } from 'vitest';
import { extent } from '../runs.js';
import { type Bounds, enumerate } from './model.js';

const THREE: Bounds = {
  nodes: ['a', 'b', 'c'],
  voters: ['a', 'b', 'c'],
  origins: ['c', 'a'],
  elections: 0,
  reboots: 0,
  takeovers: 0,
  timeouts: 0,
};
const LATE: Bounds = { ...THREE, origins: ['c', 'b'], elections: 1, takeovers: 1, timeouts: 1, steps: 10 };
const CASES: Record<string, Bounds> = {
  'an election': { ...THREE, elections: 1 },
  'a takeover and a timeout': { ...THREE, takeovers: 1, timeouts: 1 },
  'a reboot': { ...THREE, reboots: 1 },
  'a handover between two servers': {
    ...THREE,
    nodes: ['a', 'c'],
    voters: ['a'],
    wanted: ['c'],
    elections: 2,
    reboots: 1,
    takeovers: 1,
  },
  'a change from one voter to three': { ...THREE, voters: ['a'], wanted: ['a', 'b', 'c'], elections: extent(0, 1) },
  ...extent(
    {},
    {
      'an election and a reboot': { ...THREE, elections: 1, reboots: 1, steps: 13 },
      'an election, a takeover and a timeout': LATE,
    },
  ),
};

it.each(Object.entries(CASES))('one write wins beside %s', (_, bounds) => {
  const { failure, decided } = enumerate(bounds);
  expect(failure).toBeUndefined();
  expect(decided).toBeGreaterThan(100);
});

it.each<Bounds>([
  { ...THREE, elections: 1, bug: 'unchosen grant' },
  { ...THREE, elections: 1, bug: 'forgotten grants' },
  { ...THREE, nodes: ['a', 'c'], voters: ['a'], elections: 1, reboots: 1, takeovers: 1, bug: 'unsaved vote' },
  { ...LATE, bug: 'withdrawn request' },
])('finds the bug "$bug"', (bounds) => {
  expect(enumerate(bounds).failure).toMatch(/stands/);
});
