/** The parts of `npm run timing`. No time is asserted. */
import { expect, it } from 'vitest';
import { runMainJob } from '../../bench/releases/main-job.js';
import { verdictOf } from '../../bench/releases/verdict.js';
import { buildOf, PREVIOUS } from '../../scripts/previous.js';

const STEADY = [99, 100, 100, 101, 102];

it.each([
  ['equal runs', STEADY, STEADY, 'ok'],
  ['a clear gain', STEADY, [50, 51, 52, 53, 54], 'ok'],
  ['a clear loss below a tenth', STEADY, [107, 108, 109, 110, 111], 'ok'],
  ['two disturbed runs', STEADY, [99, 100, 101, 300, 400], 'ok'],
  ['a clear loss of a tenth', STEADY, [110, 111, 111, 112, 113], 'WORSE'],
  ['a count that never varies', [9, 9, 9, 9, 9], [10, 10, 10, 10, 10], 'WORSE'],
  ['a loss within the noise', [70, 85, 100, 115, 130], [80, 100, 120, 140, 160], 'noisy'],
  ['a loss beside one disturbed run of five', [99, 100, 100, 101, 300], [120, 121, 122, 123, 124], 'noisy'],
  ['the same with more runs', [...STEADY, 98, 99, 100, 300], [120, 121, 122, 123, 124, 125, 126, 127, 128], 'WORSE'],
])('the verdict on %s', (_, before, now, verdict) => {
  expect(verdictOf(before, now)).toBe(verdict);
});

it.each(['.', PREVIOUS])('the main job gives each figure on the build %s', async (release) => {
  const figures = await runMainJob(buildOf(release), { backlog: 500, scheduleMs: 200, lone: 32, batched: 200 });
  expect(Object.keys(figures)).toHaveLength(35);
  expect(Object.entries(figures).filter(([, value]) => !(value > 0 && value < Infinity))).toEqual([]);
});
