import { expect, it } from 'vitest';
import { oldGenerationMb } from '../../../src/node/memory/heap-limit.js';

const LARGE = 24_000;

// The sums were measured with Node.js 20.20, 24.16 and 26.10.
it.each([
  { version: 20, heapMb: 4144, flags: '', old: 4096 },
  { version: 24, heapMb: 4288, flags: '', old: 4096 },
  { version: 26, heapMb: 4192, flags: '', old: 4096 },
  { version: 20, heapMb: 148, flags: '--max-old-space-size=100', old: 100 },
  { version: 24, heapMb: 292, flags: '--max-old-space-size=100', old: 100 },
  { version: 26, heapMb: 196, flags: '--max-old-space-size=148 --max_old_space_size=100', old: 100 },
  { version: 20, heapMb: 196, flags: '--max-old-space-size=100 --max-semi-space-size=20', old: 100 },
  { version: 24, heapMb: 2602, flags: '--max-old-space-size-percentage=10', old: 2410 },
])('finds the old generation of Node.js $version with the options $flags', ({ heapMb, flags, old }) => {
  expect(oldGenerationMb({ heapMb, flags, machineMb: LARGE })).toBe(old);
});

it.each([
  { machineMb: 512, sums: [259, 268], old: 256 },
  { machineMb: 1024, sums: [524, 560, 536], old: 512 },
  { machineMb: 2048, sums: [1048, 1120, 1072], old: 1024 },
  { machineMb: 4096, sums: [2096, 2240, 2144], old: 2048 },
])('never overestimates the old generation on a machine with $machineMb MB', ({ machineMb, sums, old }) => {
  const estimates = sums.map((heapMb) => oldGenerationMb({ heapMb, machineMb, flags: '' }));
  expect(Math.max(...estimates)).toBeLessThanOrEqual(old);
  expect(Math.min(...estimates)).toBeGreaterThan(0.8 * old);
});

it('uses the limit of a worker thread', () => {
  expect(oldGenerationMb({ heapMb: 112, machineMb: LARGE, flags: '', workerMb: 64 })).toBe(64);
});

it.each([512, 8192])('ignores a limit of %i MB that was added to NODE_OPTIONS after the start', (ineffective) => {
  expect(oldGenerationMb({ heapMb: 4144, machineMb: LARGE, flags: `--max-old-space-size=${ineffective}` })).toBe(4096);
});

it('assumes at least half of --max-heap-size for the old generation', () => {
  expect(oldGenerationMb({ heapMb: 200, machineMb: LARGE, flags: '--max-heap-size=200' })).toBe(100);
});
