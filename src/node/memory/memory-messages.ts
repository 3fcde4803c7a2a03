/** The parts of error messages that describe the memory use of a node to its operator. */
import { shareOf } from './memory-gauge.js';
import type { MemoryUse } from './process-memory.js';

/** How an operator raises each limit. */
export const REMEDIES: Readonly<Record<MemoryUse['kind'], string>> = {
  heap: 'start the node with a larger --max-old-space-size',
  process: 'give the machine or the container more memory',
  maxMemory: 'start the node with a larger --max-memory',
};

export const LIMIT_NAMES: Readonly<Record<MemoryUse['kind'], string>> = {
  heap: 'its JavaScript heap',
  process: 'the usable memory of its machine or container',
  maxMemory: 'its --max-memory',
};

/** Example: "76 % of its JavaScript heap (760 of 1000 MB)". */
export function describeUse(use: MemoryUse): string {
  const [used, limit] = [use.usedBytes, use.limitBytes].map((bytes) => Math.round(bytes / 1e6));
  return `${formatPercent(shareOf(use))} of ${LIMIT_NAMES[use.kind]} (${used} of ${limit} MB)`;
}

export function formatPercent(share: number): string {
  return `${Math.round(100 * share)} %`;
}
