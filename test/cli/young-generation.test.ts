import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';

const MODULE = new URL('../../dist/cli/young-generation.js', import.meta.url).href;
const PROGRAM = `
  import { getHeapSpaceStatistics } from 'node:v8';
  import { limitYoungGeneration } from '${MODULE}';
  limitYoungGeneration();
  const kept = [];
  let peak = 0;
  for (let turn = 0; turn < 2000; turn++) {
    kept[turn % 1000] = Array.from({ length: 2000 }, (_, i) => ({ i }));
    peak = Math.max(peak, getHeapSpaceStatistics().find((space) => space.space_name === 'new_space').space_size);
    await new Promise(setImmediate);
  }
  console.log(String(peak >> 20));`;

const peakMb = (...flags) => Number(execFileSync(process.execPath, [...flags, '--input-type=module', '-e', PROGRAM]));

it('the young generation of a server stays small, unless the operator has sized it', () => {
  // The space can exceed its capacity by a few pages, so the bound is the next doubling.
  expect(peakMb()).toBeLessThan(16);
  expect(peakMb('--max-semi-space-size=16')).toBeGreaterThanOrEqual(16);
});
