/**
 * The backup of a cluster with partitions. It has the records of storage/backup.ts, under one chain of signatures:
 *
 *   header, with the number of partitions
 *   for the cluster store, and then for each partition: its messages, and a progress record with its time and keys
 *   end, with the time of the earliest part
 *
 * Between nodes, each part travels as an ordinary backup.
 * Invariant: only a backup with all parts has an end record. A restore merges each part completely or not at all.
 */
import { MerganserError } from '../../../base/error.js';
import { BackupEncoder, FORMAT, PARTITIONED_FORMAT } from '../../storage/backup.js';
import { BackupDecoder, checkPartitions, endOf, fieldsOf } from '../../storage/backup-reader.js';
import {
  type BackupEnd,
  type BackupHeader,
  type BackupSummary,
  joinDocumentReports,
  waitingFor,
} from '../../storage/backup-summary.js';
import { joinCopyReports } from '../../storage/copy-report.js';
import { exportKeys } from '../../storage/export.js';
import { RegionImport } from './region-import.js';
import { StreamedFile } from '../../storage/streamed-file.js';
import type { Partitions } from '../partitions.js';
import type { Bytes, Download, Parts } from './parts.js';
import type { RestoreRequest } from '../../storage/copy-options.js';

export async function* writeRegionBackup({ host, count }: Partitions, parts: Parts): Download {
  const { secret } = host.access;
  const output = new BackupEncoder(secret);
  const ends: BackupEnd[] = [];
  for (let part = 0; part <= count; part++) {
    const file = new StreamedFile(part === 0 ? host.backups.write() : parts.stream(part - 1, { action: 'backup' }));
    try {
      const input = new BackupDecoder(file, secret);
      const header = await input.header();
      if (part === 0)
        yield output.json({
          ...header,
          merganserBackup: Math.max(header.merganserBackup, PARTITIONED_FORMAT),
          partitions: count,
        });
      const end = yield* copyMessages(input, output);
      ends.push(end);
      yield output.json({ progress: part / count, ...end });
    } finally {
      await file.close();
    }
  }
  yield output.json({
    ...ends[0],
    keys: ends.reduce((sum, { keys }) => sum + keys, 0),
    ...waitingFor(ends.flatMap((end) => end.deletionsWaitFor ?? [])),
  });
}

/** Errors: BAD_BACKUP, PARTITION_UNAVAILABLE, and those of the restore at a copy. */
export async function restoreRegionBackup(
  partitions: Partitions,
  parts: Parts,
  backup: Bytes,
  { unsigned = false, ...options }: RestoreRequest,
): Promise<BackupSummary> {
  const { host, count, reports } = partitions;
  const { secret } = host.access;
  const { dryRun = false } = options;
  const released = new AbortController();
  const file = new StreamedFile(backup, released.signal);
  const input = new BackupDecoder(file, unsigned ? undefined : secret);
  async function* nextPart({ cluster, node, protocol, marksCopies }: BackupHeader): Download {
    const output = new BackupEncoder(secret);
    yield output.json({ merganserBackup: FORMAT, cluster, node, protocol, marksCopies });
    yield output.json(yield* copyMessages(input, output));
  }
  const restore = async (): Promise<BackupSummary> => {
    const header = await input.header();
    checkPartitions(header, count);
    const all = parts.all();
    if (dryRun || options.to !== undefined) await host.backups.read(nextPart(header), /* unsigned */ false);
    else await host.backups.restore(nextPart(header), {}, (merge) => reports.keepDuring(merge));
    let [merged, deleted, undeleted] = [0, 0, 0];
    const summaries: BackupSummary[] = [];
    try {
      for (; merged < all.length; merged++) {
        const part = await restorePart(partitions, parts, merged, nextPart(header), options);
        if (options.undelete === true && part.undeleted === undefined)
          throw new MerganserError('BAD_ARGUMENT', `the node of partition ${merged} cannot undelete; upgrade it first`);
        summaries.push(part);
        deleted += part.deleted ?? 0;
        undeleted += part.undeleted ?? 0;
      }
      return {
        ...header,
        ...endOf(fieldsOf(await input.next()) ?? {}),
        deleted,
        undeleted,
        ...joinDocumentReports(summaries),
        ...joinCopyReports(summaries, dryRun),
      };
    } catch (error) {
      if (!(error instanceof MerganserError)) throw error;
      const state = `${merged} of ${count} partitions are restored, and it is safe to repeat the restore`;
      throw new MerganserError(error.code, `${error.message}; ${state}`);
    }
  };
  try {
    return await host.connectionMemory.countDuring('a restore', () => file.bufferedBytes, restore(), released);
  } finally {
    await file.close();
  }
}

async function restorePart(
  partitions: Partitions,
  parts: Parts,
  partition: number,
  part: Bytes,
  options: RestoreRequest,
): Promise<BackupSummary> {
  const { replace = false, dryRun = false, prefix = '', to } = options;
  if (to === undefined) return parts.run(partition, { ...options, action: 'restore' }, part);
  // Under their new names, the keys belong to other partitions.
  const [summary, { backup }] = await partitions.host.backups.read(part, /* unsigned */ false);
  const copied = await new RegionImport(partitions, parts, { ...options, replace, dryRun }).run(
    exportKeys(backup, prefix),
  );
  return { ...summary, deleted: 0, undeleted: copied.imported, ...joinCopyReports([copied], dryRun) };
}

/** Signs the messages of one part anew. Returns the content of the record that ends the part. */
async function* copyMessages(
  input: BackupDecoder,
  output: BackupEncoder,
): AsyncGenerator<Uint8Array, BackupEnd, undefined> {
  for (;;) {
    const record = await input.next();
    const fields = fieldsOf(record);
    if (fields === undefined) yield output.encode(record);
    else if ('time' in fields) return endOf(fields);
  }
}
