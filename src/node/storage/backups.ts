/** Writes backups of a running node, and merges them into it. backup.ts has their format. */
import { MerganserError } from '../../base/error.js';
import { toTimestamp } from '../../base/hlc.js';
import type { Engine } from '../../store/engine.js';
import type { ClusterSecret } from '../access/secret.js';
import type { NodeLog } from '../runtime/log.js';
import type { ConnectionMemory } from '../memory/connection-memory.js';
import { restoreBackup } from './backup-reader.js';
import { writeBackup } from './backup.js';
import {
  type BackupEnd,
  type BackupSummary,
  joinDocumentReports,
  joinSkipReports,
  type RestoreOptions,
} from './backup-summary.js';
import { DocumentFilter } from './document-filter.js';
import { DownloadLimit } from './download-limit.js';
import { StreamedFile } from './streamed-file.js';
import { Undelete } from './undelete.js';
import type { BackupSlices } from '../../objects/blobs/backup-slices.js';
import type { BackedCollections } from '../../objects/documents/backed-collections.js';
import type { RestoredDocuments } from '../../objects/documents/document-restore.js';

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
    const slices = await this.#options.slices()?.beginBackup();
    try {
      yield* writeBackup(store.replica, cluster, secret, slices);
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
    { unsigned = false, undelete = false, prefix = '' }: RestoreOptions = {},
    around = (merge: () => void): void => merge(),
  ): Promise<BackupSummary> {
    const { store, secret, log, connectionMemory, onRestored } = this.#options;
    // `connectionMemory` aborts this controller if the node needs the memory of the restore.
    const released = new AbortController();
    const file = new StreamedFile(backup, released.signal);
    const merge = async (): Promise<BackupSummary> => {
      const collections = this.#options.collections();
      const filter = collections?.hasStores === true ? new DocumentFilter(store) : undefined;
      const undeletion = undelete ? new Undelete(store, log, filter && collections?.unloaded) : undefined;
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
      const undeleted = (await undeletion?.run(prefix)) ?? 0;
      return {
        ...summary,
        deleted: Math.max(0, summary.deleted + deleted - undeleted),
        undeleted,
        ...joinSkipReports([undeletion?.skipped ?? {}]),
        ...joinDocumentReports([
          { skippedDocuments: skipped.length, skippedKeys: skipped, unstoredCollections: [...unstored] },
        ]),
      };
    };
    return connectionMemory.countDuring('a restore', () => file.bufferedBytes, merge(), released);
  }

  /** Falls back to the current time if the backup's time is invalid (NaN), or comes from a clock that was ahead. */
  #timestampAfter(time: string): number {
    const { clock } = this.#options.store.replica;
    return Date.parse(time) < clock.wall ? toTimestamp(Date.parse(time) + 1) : clock.next();
  }
}
