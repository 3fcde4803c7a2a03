/** Connects the deletion of a prefix and the compaction to the parts of a node, or of a partition's copy. */
import { whenSettled } from '../cluster/settled.js';
import type { Erasure } from '../service/erasure.js';
import { Compaction, type CompactionOptions } from '../storage/compaction.js';
import { deletePrefix } from '../storage/prefix-deletion.js';
import type { NodeParts } from './node-parts.js';

/** A deletion waits this long for a region that is linked, but slow. */
const CATCH_UP_MS = 60_000;

export function createCompaction(parts: NodeParts, routine: CompactionOptions['routine']): Compaction {
  return new Compaction({
    store: parts.engine,
    routine,
    now: () => parts.driver.now(),
    pause: (ms) => parts.waits.waitUntil(() => false, Math.ceil(ms)),
    onError: (error) => parts.internalErrors.reportTask(error),
    async rewriteFiles() {
      const left = (await parts.dataFolder?.rewrite()) ?? [];
      if (parts.host === undefined) await parts.objects.deleteGarbage();
      return left;
    },
  });
}

/** The parts may be incomplete when this is called, but not when its result is used. */
export function erasureOf(parts: NodeParts): Erasure {
  const catchUp = async (signal: AbortSignal): Promise<string[]> => [
    ...(await parts.waits.fresh({ timeoutMs: CATCH_UP_MS, signal })).unreachable,
    ...parts.waits.unmetSeeds(),
  ];
  return {
    async deletePrefix(request, signal) {
      const collections = parts.role.hasObjectWork ? parts.objects.collections : undefined;
      const answer = await deletePrefix(
        {
          store: parts.engine,
          collections: collections?.hasStores === true ? collections : undefined,
          catchUp,
          complete: () => parts.compaction.requestPurge(),
        },
        request,
        signal,
      );
      await parts.waits.durability.written();
      return answer;
    },
    compact: () => parts.partitions?.wholeRegion.compact() ?? parts.compaction.compact(),
    obstacles: () => parts.compaction.obstacles(),
    async settled() {
      const { engine, waits } = parts;
      await whenSettled({ fresh: (wait) => waits.fresh(wait), waits, stores: () => [engine] }, {});
    },
  };
}
