/** Connects the deletion of a prefix and the compaction to the parts of a node, or of a partition's copy. */
import { whenSettled } from '../cluster/settled.js';
import type { Erasure } from '../service/erasure.js';
import { Compaction, type CompactionOptions } from '../storage/compaction.js';
import { deletePrefix } from '../storage/prefix-deletion.js';
import type { Objects } from '../../objects/index.js';
import type { Engine } from '../../store/engine.js';
import type { Driver } from '../cluster/driver.js';
import type { Waits } from '../cluster/waits.js';
import type { InternalErrors } from '../runtime/internal-errors.js';
import type { StoredData } from '../storage/stored-data.js';
import type { CopyHost, PartitionsPort } from './partition-ports.js';

interface NodeParts {
  readonly engine: Engine;
  readonly driver: Driver;
  readonly waits: Waits;
  readonly internalErrors: InternalErrors;
  readonly compaction: Compaction;
  readonly dataFolder: StoredData | undefined;
  readonly objects: Objects;
  readonly role: { readonly hasObjectWork: boolean };
  readonly host: CopyHost | undefined;
  readonly partitions: PartitionsPort | undefined;
}

/** A deletion waits this long for a region that is linked, but slow. */
const CATCH_UP_MS = 60_000;

export function createCompaction(parts: NodeParts, routine: CompactionOptions['routine']): Compaction {
  return new Compaction({
    store: parts.engine,
    routine,
    now: () => parts.driver.now(),
    pause: (ms) => parts.waits.waitUntil(() => false, Math.ceil(ms)),
    onError: (error) => parts.internalErrors.reportTask(error),
    setAside: async () => (await parts.dataFolder?.setAside()) ?? [],
    async rewriteFiles() {
      const left = (await parts.dataFolder?.rewrite()) ?? [];
      const slices = parts.host === undefined ? await parts.objects.deleteGarbage() : 0;
      return slices === 0 ? left : [...left, `${slices} files belong to no known object, and go within an hour`];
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
