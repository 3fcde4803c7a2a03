/**
 * Tunes V8's garbage collector for a process that only runs a node.
 *
 * A node passes many buffers, but allocates few JavaScript objects. V8 then starts a full collection each time
 * the heap has grown by 10%, and it counts the buffers as growth. With a small heap, that is a full collection every
 * few megabytes, which takes a third of the CPU time.
 *
 * When objects are allocated quickly, V8 instead lets the heap grow fourfold, and that memory stays resident. So the
 * heap gets a fixed headroom between collections, and a large heap a share of its size.
 */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { exposeGc } from '../node/runtime/garbage-collector.js';

const SMALL_HEAP_BYTES = 64 << 20;
const HEADROOM_BYTES = 16 << 20;
const STREAMING_HEADROOM_BYTES = 128 << 20;
const MIN_GROWTH_PERCENT = 20;
const CHECK_MS = 1_000;

/** Releases the garbage of loading the program, which an idle server would keep. A heap with data would take too long. */
export function compactHeapAfterStart(): void {
  if (getHeapStatistics().used_heap_size < SMALL_HEAP_BYTES / 2) exposeGc()({ type: 'major', flavor: 'last-resort' });
}

/** @param hasBackingStore streaming objects needs more headroom, which would cost other nodes memory */
export function limitHeapGrowth(hasBackingStore: boolean): void {
  const [headroom, maxPercent] = hasBackingStore ? [STREAMING_HEADROOM_BYTES, 200] : [HEADROOM_BYTES, 100];
  let percent: number | undefined;
  const adjust = (): void => {
    const tenths = Math.ceil((10 * headroom) / getHeapStatistics().used_heap_size);
    const wanted = Math.min(maxPercent, Math.max(MIN_GROWTH_PERCENT, 10 * tenths));
    if (wanted !== percent) setFlagsFromString(`--heap-growing-percent=${wanted}`);
    percent = wanted;
  };
  setInterval(adjust, CHECK_MS).unref();
}
