/**
 * Finds out how much of the JavaScript heap long-lived objects can take: the limit of V8's old generation. V8 ends the
 * process when that is full.
 *
 * V8 reports only the sum of the old and the young generation. The young one consists of three semi-spaces, whose size
 * is a power of two that depends on the machine and on the version. With `--max-old-space-size=128` on a large machine,
 * the sum is 224 MB in Node.js 26.
 */
import { getHeapStatistics } from 'node:v8';
import { resourceLimits } from 'node:worker_threads';
import { totalBytes } from './system-memory.js';

const MB = 2 ** 20;
const SEMI_SPACES = 3;
/** The default sizes of the old generation on large machines. */
const DEFAULT_OLD_MB = [4096, 2048];
/** The largest semi-space that memory budgets count. */
const USUAL_SEMI_SPACE_MB = 16;
/** The largest semi-space that versions of V8 have chosen by themselves. */
const MAX_SEMI_SPACE_MB = 64;
/** The largest share of the machine's memory for a semi-space, before its size is rounded up to a power of two. */
const MAX_SEMI_SPACE_SHARE = 1 / 64;

/** The settings from which the limit follows. */
export interface HeapSettings {
  /** The limit of both generations together. */
  readonly heapMb: number;
  /** The memory of the machine or container. */
  readonly machineMb: number;
  /** The options of Node.js. A later one overrides an earlier one. */
  readonly flags: string;
  /** The limit of the old generation with which a worker thread was created. */
  readonly workerMb?: number | undefined;
}

/** The cached result of `oldGenerationLimit`. */
let limitBytes: number | undefined;

/** The limit of this thread's old generation, in bytes. */
export function oldGenerationLimit(): number {
  limitBytes ??=
    MB *
    oldGenerationMb({
      heapMb: getHeapStatistics().heap_size_limit / MB,
      machineMb: totalBytes() / MB,
      flags: processFlags(),
      workerMb: resourceLimits.maxOldGenerationSizeMb,
    });
  return limitBytes;
}

/**
 * The heap size from which memory budgets are derived, in bytes: the old generation, plus at most 48 MB of the young
 * generation. A larger young generation is not counted, because it has no room for long-lived objects.
 */
export function heapLimit(): number {
  return Math.min(getHeapStatistics().heap_size_limit, oldGenerationLimit() + SEMI_SPACES * USUAL_SEMI_SPACE_MB * MB);
}

/** The limit of the old generation; a low estimate if the settings do not show it. */
export function oldGenerationMb({ heapMb, machineMb, flags, workerMb }: HeapSettings): number {
  // Try the known candidates. A candidate is right only if the rest of the heap equals three semi-spaces with a power
  // of two as their size. Even the flag needs this test, because a program can change NODE_OPTIONS after its start.
  // Example: with a heap of 176 MB, the candidate 128 leaves 48 = 3 × 16 MB, so it is right.
  const candidates = [flagValue(flags, 'max-old-space-size'), workerMb, ...DEFAULT_OLD_MB];
  const exact = candidates.find(
    (oldMb) => oldMb !== undefined && Number.isInteger(Math.log2((heapMb - oldMb) / SEMI_SPACES)),
  );
  if (exact !== undefined) return exact;
  // No candidate fits. Subtract the largest young generation that V8 can have chosen.
  const largestMb = Math.min(Math.max(machineMb * MAX_SEMI_SPACE_SHARE, USUAL_SEMI_SPACE_MB), MAX_SEMI_SPACE_MB);
  const semiSpaceMb = 2 ** Math.ceil(Math.log2(flagValue(flags, 'max-semi-space-size') ?? largestMb));
  const estimate = heapMb - SEMI_SPACES * semiSpaceMb;
  // With `--max-heap-size`, V8 splits the given total itself, and the old generation gets at least half. Half is also
  // the fallback if the heap is so small that the estimate is not positive.
  const isSplitByV8 = flagValue(flags, 'max-heap-size') !== undefined;
  return isSplitByV8 || estimate <= 0 ? Math.max(estimate, heapMb / 2) : estimate;
}

/** Whether the operator has sized the young generation. */
export function hasSemiSpaceFlag(): boolean {
  return flagValue(processFlags(), 'max-semi-space-size') !== undefined;
}

function processFlags(): string {
  return [process.env['NODE_OPTIONS'], ...process.execArgv].join(' ');
}

/** The last value of an option of V8; undefined if it is absent or 0, which selects the default. */
function flagValue(flags: string, name: string): number | undefined {
  const matches = [...flags.replaceAll('_', '-').matchAll(new RegExp(`-${name}="?(\\d+)`, 'g'))];
  return Number(matches.at(-1)?.[1]) || undefined;
}
