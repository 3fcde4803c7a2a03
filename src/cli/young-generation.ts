/**
 * Keeps V8's young generation small in a server. V8 lets it grow to 64 MB, which stay resident. Its rare
 * collections then take long, and the buffers that wait for them trigger full collections.
 *
 * A running process cannot set `--max-semi-space-size`, but V8 reads the factor of growth each time.
 */
import { PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';
import { hasSemiSpaceFlag } from '../node/memory/heap-limit.js';

/** Both semi-spaces together. */
const MAX_BYTES = 8 << 20;
/** The space grows only while collections follow each other within this time. */
const FREQUENT_MS = 100;
const [NO_GROWTH, USUAL_GROWTH] = [1, 2];

let growth: number | undefined;

export function limitYoungGeneration(): void {
  if (hasSemiSpaceFlag()) return releaseYoungGeneration();
  // So small a collection is over before the helper threads get a core.
  setFlagsFromString('--no-parallel-scavenge');
  let collectedAt = Number.NEGATIVE_INFINITY;
  new PerformanceObserver(() => {
    const now = performance.now();
    setGrowth(now - collectedAt < FREQUENT_MS && youngBytes() < MAX_BYTES ? USUAL_GROWTH : NO_GROWTH);
    collectedAt = now;
  }).observe({ type: 'gc' });
}

/** Leaves the size to V8. The executable (merganser.ts) has stopped its growth. */
export function releaseYoungGeneration(): void {
  setGrowth(USUAL_GROWTH);
}

function setGrowth(factor: number): void {
  if (factor !== growth) setFlagsFromString(`--semi-space-growth-factor=${factor}`);
  growth = factor;
}

/** The committed size would not do, because V8 releases the unused semi-space at times. */
function youngBytes(): number {
  const space = getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space');
  return space === undefined ? 0 : 2 * 2 ** Math.round(Math.log2(space.space_used_size + space.space_available_size));
}
