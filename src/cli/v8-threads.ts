/**
 * Lowers the priority of V8's threads once the heap is large. To mark such a heap, they occupy all cores of a small
 * machine for a tenth of a second, in which requests wait for their time slices.
 *
 * A small node keeps their priority. Beside a busy neighbour, starved threads would cost it about 30 MB.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { getPriority, setPriority } from 'node:os';
import { getHeapStatistics } from 'node:v8';

const THREADS = '/proc/self/task';
const NAME = 'node-V8Worker';
const NICER_BY = 10;
const NICEST = 19;
const LARGE_HEAP_BYTES = 56 << 20;
const CHECK_MS = 1000;

export function restrainThreadsOfLargeHeap(): void {
  const timer = setInterval(() => {
    if (getHeapStatistics().used_heap_size < LARGE_HEAP_BYTES) return;
    clearInterval(timer);
    lowerPriority();
  }, CHECK_MS).unref();
}

/** Only Linux has priorities per thread. */
function lowerPriority(): void {
  try {
    const priority = Math.min(NICEST, getPriority() + NICER_BY);
    for (const id of readdirSync(THREADS))
      if (readFileSync(`${THREADS}/${id}/comm`, 'utf8').includes(NAME)) setPriority(Number(id), priority);
  } catch {
    // There is no /proc, or a sandbox refuses the call.
  }
}
