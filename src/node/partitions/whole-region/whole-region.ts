/**
 * The operations on all data of a cluster with partitions. Each one combines a result of every partition (parts.ts),
 * and fails if one is missing.
 */
import { type BackingRequest, documentKey, documentPrefix } from '../../../base/collection-name.js';
import { compareUtf16 } from '../../../base/text-order.js';
import { inParallel } from '../../../system/in-parallel.js';
import { hasHashTag } from '../../../base/hash-slot.js';
import type { ExactDigest } from '../../../store/replica/digests/exact-digest.js';
import { fromJson } from '../../../base/json/json-value.js';
import type { ImportSummary } from '../../../store/api/export/key-import.js';
import type { CollectionBacking } from '../../assembly/collection-backing.js';
import type { BackupSummary } from '../../storage/backup-summary.js';
import type { CompactionResult } from '../../storage/compaction.js';
import { DownloadLimit } from '../../storage/download-limit.js';
import type { ImportOptions } from '../../storage/export.js';
import { keepAlive } from '../../runtime/timers.js';
import { MAX_NAMES, type Verification, type WaitOptions } from '../../cluster/waits.js';
import type { Partitions } from '../partitions.js';
import type { WholeRegionPort } from '../../assembly/partition-ports.js';
import { type Bytes, type Download, Parts } from './parts.js';
import { restoreRegionBackup, writeRegionBackup } from './region-backup.js';
import { RegionImport } from './region-import.js';
import { exportSupplement } from '../../storage/export-supplement.js';
import type { RestoreRequest } from '../../storage/copy-options.js';

const COMPACTED_AT_ONCE = 16;
/** The states of a comparison, the worst first. */
const STATES = ['DIFFERENT', 'not comparable yet', 'equal'];

export class WholeRegion implements WholeRegionPort {
  readonly #partitions: Partitions;
  readonly #parts: Parts;
  readonly #backups = new DownloadLimit('backups');
  /** The running computation, which further requests share. */
  #digest: Promise<ExactDigest> | undefined;

  constructor(partitions: Partitions) {
    this.#partitions = partitions;
    this.#parts = new Parts(partitions);
  }

  servePart(partition: number, task: object, body: Bytes): Promise<Bytes> {
    return this.#parts.serve(partition, task, body);
  }

  backup(): Download {
    this.#parts.all();
    return this.#backups.admit(this.#logFailure(writeRegionBackup(this.#partitions, this.#parts)));
  }

  restore(backup: Bytes, options: RestoreRequest): Promise<BackupSummary> {
    return restoreRegionBackup(this.#partitions, this.#parts, backup, options);
  }

  exportKeys(prefix: string): Download {
    return this.#logFailure(this.#export(this.#partitionsWith(prefix), prefix));
  }

  exportSupplement(): Download {
    return this.#logFailure(this.#supplement(this.#parts.all()));
  }

  async *#supplement(partitions: readonly number[]): Download {
    yield* exportSupplement(this.#partitions.host.engine);
    for (const partition of partitions) yield* this.#parts.stream(partition, { action: 'supplement' });
  }

  importKeys(lines: Bytes, options: ImportOptions): Promise<ImportSummary> {
    return new RegionImport(this.#partitions, this.#parts, options).run(lines);
  }

  digest(): Promise<ExactDigest> {
    return (this.#digest ??= this.#computeDigest().finally(() => (this.#digest = undefined)));
  }

  async compact(): Promise<CompactionResult> {
    const waiting: string[] = [];
    await inParallel(
      this.#parts.all(),
      async (partition) => {
        const result = await this.#parts.run<CompactionResult>(partition, { action: 'compact' });
        waiting.push(...result.waiting.map((text) => `${text} (partition ${partition})`));
      },
      { workers: COMPACTED_AT_ONCE },
    );
    // The cluster store has the objects, among them those of the partitions' documents.
    return { waiting: [...(await this.#partitions.host.compaction.compact()).waiting, ...waiting.sort(compareUtf16)] };
  }

  /** Compares one copy of each partition with all others. Returns the combined results by the node of the other copy. */
  async verify(repair: boolean, options: WaitOptions): Promise<Verification[]> {
    const all = this.#parts.all();
    const ofClusterStore = this.#partitions.host.waits.verify(repair, options);
    const { timeoutMs } = options;
    const task = { action: 'verify', repair, ...(Number.isFinite(timeoutMs) && { timeoutMs }) } as const;
    const results = (
      await Promise.all([ofClusterStore, ...all.map((one) => this.#parts.run<Verification[]>(one, task))])
    ).flat();
    return [...new Set(results.map(({ node }) => node))].map((peer) =>
      combine(results.filter(({ node }) => node === peer)),
    );
  }

  backing<T>(name: string): CollectionBacking<T> {
    const prefix = documentPrefix(name);
    const run = async (method: BackingRequest['method'], id?: string): Promise<unknown[]> => {
      const results: unknown[] = [];
      const targets =
        id === undefined && method !== 'fresh'
          ? this.#partitionsWith(prefix)
          : [this.#partitions.of(documentKey(prefix, id as string))];
      for (const partition of targets) {
        const { value } = await keepAlive(
          this.#parts.run<{ value?: unknown }>(partition, { action: 'backing', method, name, id }),
        );
        if (value !== undefined) results.push(fromJson(value));
      }
      return results;
    };
    return {
      save: async (id) => void (await run('save', id)),
      fresh: async (id) => (await run('fresh', id))[0] as T | undefined,
      load: async () => ((await run('load')) as number[]).reduce((sum, count) => sum + count, 0),
    };
  }

  /** The partitions that can have keys with this beginning. */
  #partitionsWith(prefix: string): number[] {
    return hasHashTag(prefix) ? [this.#partitions.of(prefix)] : this.#parts.all();
  }

  async *#export(partitions: readonly number[], prefix: string): Download {
    for (const partition of partitions) yield* this.#parts.stream(partition, { action: 'export', prefix });
  }

  /** A download that has begun can no longer report an error to its client. */
  async *#logFailure(download: Download): Download {
    try {
      yield* download;
    } catch (error) {
      this.#partitions.host.internalErrors.reportBrokenAnswer(error);
      throw error;
    }
  }

  /** The XOR of the digests of all stores. In the version vector, the number of a partition precedes its actors. */
  async #computeDigest(): Promise<ExactDigest> {
    const all = this.#parts.all();
    const own = await this.#partitions.host.digests.compute();
    const vv = { ...own.vv };
    let sum = BigInt(`0x${own.digest}`);
    for (const partition of all) {
      const part = await this.#parts.run<ExactDigest>(partition, { action: 'digest' });
      sum ^= BigInt(`0x${part.digest}`);
      for (const [actor, dot] of Object.entries(part.vv)) vv[`${partition}/${actor}`] = dot;
    }
    return { digest: sum.toString(16).padStart(own.digest.length, '0'), vv };
  }
}

function combine(results: readonly Verification[]): Verification {
  const sumOf = (field: 'share' | 'count' | 'repaired'): number => results.reduce((sum, one) => sum + one[field], 0);
  return {
    ...results.reduce((worst, one) => (STATES.indexOf(one.state) < STATES.indexOf(worst.state) ? one : worst)),
    share: sumOf('share') / results.length,
    differing: results.flatMap(({ differing }) => differing).slice(0, MAX_NAMES),
    count: sumOf('count'),
    repaired: sumOf('repaired'),
  };
}
