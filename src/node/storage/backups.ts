/** Writes backups of a running node, and merges them into it. backup.ts has their format. */
import { MerganserError } from '../../base/error.js';
import { toTimestamp } from '../../base/hlc.js';
import type { Engine } from '../../store/engine.js';
import type { ClusterSecret } from '../access/secret.js';
import type { NodeLog } from '../runtime/log.js';
import type { ConnectionMemory } from '../memory/connection-memory.js';
import { restoreBackup } from './backup-reader.js';
import { writeBackup } from './backup.js';
import { type BackupEnd, type BackupSummary, joinDocumentReports } from './backup-summary.js';
import { joinCopyReports } from './copy-report.js';
import { exportKeys, importKeys } from './export.js';
import type { CopySummary } from './key-copy.js';
import { DocumentFilter } from './document-filter.js';
import { DownloadLimit } from './download-limit.js';
import { StreamedFile } from './streamed-file.js';
import { Undelete } from './undelete.js';
import type { BackedCollections, BackupSlices, RestoredDocuments } from '../../objects/index.js';
import type { RestoreRequest } from './copy-options.js';

export interface BackupsOptions {
  readonly store: Engine;
  readonly cluster: string;
  /** Signs backups; undefined if the cluster has none. */
  readonly secret: ClusterSecret | undefined;
  readonly log: NodeLog;
  /** The memory budget for connections. The buffer of a restore counts against it. */
  readonly connectionMemory: ConnectionMemory;
  /** Undefined in the copy of a partition, which has no objects. */
  readonly slices: () => BackupSlices | undefined;
  /** Undefined if the node saves no documents in backing stores. */
  readonly collections: () => BackedCollections | undefined;
  /** Resolves once the store has no traces of the keys whose deletion all members have, with those for which others wait. */
  readonly purge: () => Promise<readonly string[]>;
  /** A settled read. */
  readonly settled: () => Promise<void>;
  /** Called in the turn of the event loop in which a backup has been merged. */
  readonly onRestored: () => void;
}

export class Backups {
  readonly #options: BackupsOptions;
  readonly #limit = new DownloadLimit('backups');

  constructor(options: BackupsOptions) {
    this.#options = options;
  }

  /**
   * Streams a backup. Errors: those of `DownloadLimit.admit`; OUT_OF_MEMORY from a read.
   */
  write(): AsyncGenerator<Uint8Array, void, undefined> {
    return this.#limit.admit(this.#stream());
  }

  async *#stream(): AsyncGenerator<Uint8Array, void, undefined> {
    const { store, cluster, secret, log } = this.#options;
    const deletionsWaitFor = await this.#options.purge();
    if (deletionsWaitFor.length > 0) log.warn({ deletionsWaitFor }, 'a backup still names deleted keys');
    const slices = await this.#options.slices()?.beginBackup();
    try {
      yield* writeBackup(store.replica, cluster, secret, { slices, deletionsWaitFor });
    } catch (error) {
      // Log the reason, because a download that has begun can no longer report it to the client.
      if (error instanceof MerganserError) log.warn({ code: error.code }, `ended a backup: ${error.message}`);
      throw error;
    } finally {
      slices?.close();
    }
  }

  /** Merges a backup, completely or not at all. Errors: OVER_BUDGET, BACKING_STORE_FAILED, and those of `restoreBackup`. */
  async restore(
    backup: AsyncIterable<Uint8Array>,
    options: RestoreRequest = {},
    around = (merge: () => void): void => merge(),
  ): Promise<BackupSummary> {
    const { store, secret, log, connectionMemory, onRestored } = this.#options;
    const { unsigned = false, undelete = false, dryRun = false } = options;
    // Another node may have added the same keys in an attempt that was interrupted.
    if (options.add === true) await this.#options.settled();
    if (dryRun || options.to !== undefined) return this.#copyWithoutMerge(backup, options);
    // `connectionMemory` aborts this controller if the node needs the memory of the restore.
    const released = new AbortController();
    const file = new StreamedFile(backup, released.signal);
    const merge = async (): Promise<BackupSummary> => {
      const collections = this.#options.collections();
      const filter = collections?.hasStores === true ? new DocumentFilter(store) : undefined;
      const undeletion = undelete ? new Undelete(store, log, this.#documents) : undefined;
      let documents: RestoredDocuments | undefined;
      const beforeMerge = async ({ time }: BackupEnd): Promise<() => void> => {
        await filter?.prepare(async (copy) => {
          documents = await collections?.restore(copy, this.#timestampAfter(time), released.signal);
        });
        return () => filter?.apply();
      };
      // Without a secret, `restoreBackup` does not verify the signature.
      const summary = await restoreBackup(store, file, unsigned ? undefined : secret, {
        around,
        copies: [filter?.reader, undeletion?.reader].filter((reader) => reader !== undefined),
        slices: this.#options.slices()?.beginRestore(),
        beforeMerge,
      }).finally(() => filter?.close());
      // `time` is the log's own field.
      const { time: backupTime, ...counts } = summary;
      log.info({ ...counts, backupTime }, 'merged a backup');
      onRestored();
      const { skipped = [], deleted = 0, unstored = [] } = documents ?? {};
      for (const key of skipped) log.warn({ key }, 'left out an unsaved change of the backup; a later version stays');
      const copied = await undeletion?.run(summary, options);
      const undeleted = copied?.imported ?? 0;
      return {
        ...summary,
        deleted: Math.max(0, summary.deleted + deleted - undeleted),
        undeleted,
        ...joinCopyReports([copied ?? {}], dryRun),
        ...joinDocumentReports([
          { skippedDocuments: skipped.length, skippedKeys: skipped, unstoredCollections: [...unstored] },
        ]),
      };
    };
    return connectionMemory.countDuring('a restore', () => file.bufferedBytes, merge(), released);
  }

  async #copyWithoutMerge(backup: AsyncIterable<Uint8Array>, options: RestoreRequest): Promise<BackupSummary> {
    const { replace = false, dryRun = false, prefix = '', to } = options;
    const [summary, undeletion] = await this.read(backup, options.unsigned === true);
    let copied: CopySummary;
    if (to === undefined) copied = await undeletion.run(summary, options);
    else {
      const lines = exportKeys(undeletion.backup, prefix);
      copied = await importKeys(
        this.#options.store,
        lines,
        { ...options, replace, dryRun },
        undefined,
        this.#documents,
      );
    }
    return { ...summary, deleted: 0, undeleted: copied.imported, ...joinCopyReports([copied], dryRun) };
  }

  /** Reads a backup into a temporary store only. Errors: OVER_BUDGET, and those of `restoreBackup`. */
  async read(backup: AsyncIterable<Uint8Array>, unsigned: boolean): Promise<[BackupSummary, Undelete]> {
    const { store, secret, log, connectionMemory } = this.#options;
    const released = new AbortController();
    const file = new StreamedFile(backup, released.signal);
    const undeletion = new Undelete(store, log, this.#documents);
    const around = (merge: () => void): void => {
      store.replica.host.transfers.checkMemoryForFrame();
      merge();
    };
    const reading = restoreBackup(undeletion.backup, file, unsigned ? undefined : secret, { around, isOwnData: true });
    const summary = await connectionMemory.countDuring('a restore', () => file.bufferedBytes, reading, released);
    await undeletion.load();
    return [summary, undeletion];
  }

  get #documents(): BackedCollections['unloaded'] | undefined {
    const collections = this.#options.collections();
    return collections?.hasStores === true ? collections.unloaded : undefined;
  }

  /** Falls back to the current time if the backup's time is invalid (NaN), or comes from a clock that was ahead. */
  #timestampAfter(time: string): number {
    const { clock } = this.#options.store.replica;
    return Date.parse(time) < clock.wall ? toTimestamp(Date.parse(time) + 1) : clock.next();
  }
}
