/**
 * A settled read: this node has the earlier writes of every member, and nothing that it shows counts twice.
 *
 * A barrier brings the writes. Each execution of a write travels with its record, so a replica that shows both executions
 * knows of the duplicate, until the correction arrives from whichever node answers for it (store/features/ids).
 *
 * Cost: one barrier, and one more for each retry.
 */
import { checkDuration } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import type { Engine } from '../../store/engine.js';
import { performance, setTimeout } from '../runtime/real-time.js';
import { DEFAULT_WAIT_MS, type Fresh, type WaitOptions } from './waits.js';

const RETRY_MS = 100;

export interface SettledRead<T> {
  fresh(options: WaitOptions): Promise<Fresh>;
  readonly waits: { unmetSeeds(): readonly string[] };
  /** The stores that must be settled. With partitions, they can change during the wait. */
  stores(): readonly Engine[];
  /** The key of a counter or window, if no other key is read. */
  readonly key?: string | undefined;
  /** Runs in the moment in which the stores are settled. */
  readonly read?: (() => T) | undefined;
}

/** Errors: TIMEOUT, BAD_ARGUMENT, SHUTTING_DOWN, and those of `read`. */
export async function whenSettled<T>(source: SettledRead<T>, options: WaitOptions): Promise<T | undefined> {
  const { timeoutMs = DEFAULT_WAIT_MS } = options;
  const deadline = performance.now() + checkDuration('timeoutMs', timeoutMs);
  let obstacle: string | undefined;
  for (let leftMs = timeoutMs; ; leftMs = Math.max(1, Math.ceil(deadline - performance.now()))) {
    const { unreachable } = await source.fresh({ ...options, timeoutMs: leftMs });
    const [seed] = source.waits.unmetSeeds();
    if (
      unreachable.length === 0 &&
      seed === undefined &&
      source.stores().every((store) => countsOnce(store, source.key))
    )
      return source.read?.();
    const isLast = performance.now() + RETRY_MS >= deadline;
    // The last barrier may merely have had too little time.
    if (!isLast || obstacle === undefined) obstacle = describeObstacle(unreachable, seed);
    if (isLast) throw new MerganserError('TIMEOUT', `the read is not settled within ${timeoutMs} ms: ${obstacle}`);
    await new Promise((resolve) => void setTimeout(resolve, RETRY_MS));
  }
}

/** A correction that a bounded counter has no room for does not count here, because it can wait for ever. */
function countsOnce({ ids, replica }: Engine, key: string | undefined): boolean {
  // The index of the records lacks those of a large frame until that is merged.
  if (replica.overlay !== undefined) return false;
  return key === undefined ? !ids.hasDuplicates && !ids.hasStaleVersions : !ids.hasDuplicatesAt(key);
}

function describeObstacle(unreachable: readonly string[], seed: string | undefined): string {
  if (unreachable.length === 0 && seed !== undefined)
    return `this node has not reached its seed ${seed}, and may lack its writes; try again when it is reachable`;
  return unreachable.length === 0
    ? 'duplicates are still being undone; try again'
    : `writes of ${unreachable.join(', ')} may be missing; try again when all nodes are reachable, or evict those that are gone`;
}
