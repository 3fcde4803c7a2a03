/**
 * Tunes V8's garbage collector for a process that only runs a node.
 *
 * A node passes many buffers, but allocates few JavaScript objects. V8 then starts a full collection each time
 * the heap has grown by 10%, and it counts the buffers as growth. With a small heap, that is a full collection every
 * few megabytes, which takes a third of the CPU time.
 *
 * So a small heap may double or triple between collections. This does not raise the worst-case memory use, because V8
 * itself chooses factors of up to four. A large heap keeps V8's default, because 10% of it is enough headroom.
 */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { exposeGc } from '../node/runtime/garbage-collector.js';

const SMALL_HEAP_BYTES = 64 << 20;
/** The value of `--heap-growing-percent` that lets V8 choose. */
const AUTOMATIC = 0;
const CHECK_MS = 1_000;

/** Releases the garbage of loading the program, which an idle server would keep. A heap with data would take too long. */
export function compactHeapAfterStart(): void {
  // Older versions of V8 lack this flavour.
  if (Number.parseInt(process.versions.node, 10) < 24) return;
  if (getHeapStatistics().used_heap_size < SMALL_HEAP_BYTES / 2) exposeGc()({ type: 'major', flavor: 'last-resort' });
}

/** @param hasBackingStore streaming objects needs more headroom, which would cost other nodes memory */
export function collectSmallHeapLessOften(hasBackingStore: boolean): void {
  const growthPercent = hasBackingStore ? 200 : 100;
  let percent = AUTOMATIC;
  setInterval(() => {
    const wanted = getHeapStatistics().used_heap_size < SMALL_HEAP_BYTES ? growthPercent : AUTOMATIC;
    if (wanted === percent) return;
    percent = wanted;
    setFlagsFromString(`--heap-growing-percent=${percent}`);
  }, CHECK_MS).unref();
}
