/** Writes backups of a running node, and merges them into it. backup.ts has their format. */
import { MerganserError } from '../../base/error.js';
import { toTimestamp } from '../../base/hlc.js';
import type { Engine } from '../../store/engine.js';
import type { ClusterSecret } from '../access/secret.js';
import type { NodeLog } from '../runtime/log.js';
import type { ConnectionMemory } from '../memory/connection-memory.js';
import { restoreBackup } from './backup-reader.js';
import { writeBackup } from './backup.js';
import type { BackupSummary, RestoreOptions } from './backup-summary.js';
import { DownloadLimit } from './download-limit.js';
import { StreamedFile } from './streamed-file.js';
import { Undelete } from './undelete.js';
import type { BackupSlices } from '../../objects/backup-slices.js';
import type { BackedCollections } from '../../objects/backed-collections.js';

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

  /** Merges a backup, completely or not at all. Errors: OVER_BUDGET, and those of `restoreBackup`. */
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
      const { replica } = store;
      const protectObjects = await this.#options.collections()?.beginRestore();
      // Replication continues while the backup arrives, and only its last message changes the store.
      let before = replica.vv.clone();
      const readMessage = (read: () => void): void => {
        before = replica.vv.clone();
        around(read);
      };
      const undeletion = undelete ? new Undelete(store, log) : undefined;
      // Without a secret, `restoreBackup` does not verify the signature.
      const { writes, ...summary } = await restoreBackup(
        store,
        file,
        unsigned ? undefined : secret,
        readMessage,
        undeletion?.reader,
        this.#options.slices()?.beginRestore(),
      );
      log.info({ ...summary }, 'merged a backup');
      onRestored();
      // Fall back to the current time if the backup's time is invalid (NaN), or comes from a clock that was ahead.
      const time = Date.parse(summary.time);
      const timestamp = time < replica.clock.wall ? toTimestamp(time + 1) : replica.clock.next();
      protectObjects?.(timestamp, { before, backup: writes });
      const undeleted = (await undeletion?.run(prefix)) ?? 0;
      return { ...summary, deleted: Math.max(0, summary.deleted - undeleted), undeleted };
    };
    return connectionMemory.countDuring('a restore', () => file.bufferedBytes, merge(), released);
  }
}
