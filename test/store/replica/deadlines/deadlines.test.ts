import { expect, it, onTestFinished, vi } from 'vitest';
import { NO_CELL } from '../../../../src/store/replica/cells/cells.js';
import { Deadlines } from '../../../../src/store/replica/deadlines/deadlines.js';

const MONTH = 30 * 24 * 3_600_000;

it('a large bucket loses its stale entries in small portions, and keeps the others', () => {
  const deadlines = new Deadlines(0);
  const cells = Array.from({ length: 40_000 }, (_, i) => i + 1);
  for (const cell of cells) deadlines.schedule(cell, MONTH, 0);
  const takeAll = (now: number): number[] => {
    const taken: number[] = [];
    for (let cell = deadlines.take(now); cell !== NO_CELL; cell = deadlines.take(now)) taken.push(cell);
    return taken.sort((a, b) => a - b);
  };
  // A bucket allocates a chunk for every thousand entries that it receives.
  let chunks = 0;
  const construct = (Original: Int32ArrayConstructor, [length]: [number]): Int32Array => {
    chunks++;
    return new Original(length);
  };
  vi.stubGlobal('Int32Array', new Proxy(Int32Array, { construct }));
  onTestFinished(() => void vi.unstubAllGlobals());
  const bytesBefore = deadlines.bytes;
  let mostChunks = 0;
  for (const cell of cells.filter((each) => each % 10 !== 0)) {
    chunks = 0;
    deadlines.schedule(cell, 100, 0);
    mostChunks = Math.max(mostChunks, chunks);
  }
  expect(mostChunks).toBeLessThanOrEqual(3);
  expect(takeAll(1000)).toHaveLength(36_000);
  expect(bytesBefore - deadlines.bytes).toBeGreaterThan(100_000);
  expect(takeAll(MONTH + 1000)).toEqual(cells.filter((cell) => cell % 10 === 0));
});
