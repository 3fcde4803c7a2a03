import { expect, it } from 'vitest';
import { ReadAllowance } from '../../../src/node/memory/read-allowance.js';

/** The use that counts after each step, in a process with a limit of 1,000. */
function counted(...steps: readonly (readonly [data: number, overhead: number, process?: number])[]): number[] {
  const allowance = new ReadAllowance();
  return steps.map(([dataBytes, overhead, processBytes = 800]) => {
    const usedBytes = dataBytes + overhead + 50;
    return usedBytes - allowance.update({ usedBytes, limitBytes: 1000, dataBytes, heapBytes: 50, processBytes });
  });
}

it('memory that grows without the data does not count, up to 8 % of the limit', () => {
  expect(counted([460, 200], [460, 260], [480, 260], [480, 320], [480, 200])).toEqual([710, 710, 750, 770, 730]);
});

it('all memory counts while the data grows, at a node with room, and in a process beyond its limit', () => {
  expect(counted([400, 200], [450, 250])).toEqual([650, 750]);
  expect(counted([100, 100], [100, 200])).toEqual([250, 350]);
  expect(counted([460, 200], [460, 260, 1200])).toEqual([710, 770]);
});
