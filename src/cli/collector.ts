/**
 * Adjusts the garbage collector of V8 for a process that only runs a node in front of a backing store.
 *
 * V8 counts the buffers that pass through towards the growth of the heap, and lets a small heap grow by only a tenth if
 * the program creates few other objects. It then collects the whole heap after every few megabytes of objects, which
 * takes a third of the CPU time. V8's own choice is up to a factor of four, so a fixed factor of three needs no more
 * memory than it might have taken. A large heap is left to V8, because a tenth of it is enough.
 */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';

const SMALL_HEAP_BYTES = 64 << 20;
const GROWTH_PERCENT = 200;
/** The value with which V8 chooses the growth. */
const AUTOMATIC = 0;
const CHECK_MS = 1_000;

export function collectSmallHeapLessOften(): void {
  let percent = AUTOMATIC;
  setInterval(() => {
    const wanted = getHeapStatistics().used_heap_size < SMALL_HEAP_BYTES ? GROWTH_PERCENT : AUTOMATIC;
    if (wanted !== percent) setFlagsFromString(`--heap-growing-percent=${(percent = wanted)}`);
  }, CHECK_MS).unref();
}
