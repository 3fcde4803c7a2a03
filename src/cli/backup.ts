/**
 * `merganser backup` and `merganser restore`. A backup is checked while it is received, so a file that the command
 * reports as complete has all its records, without damage.
 */
import { printable } from '../base/printable.js';
import { MerganserError } from '../base/error.js';
import { formatBytes } from '../base/units.js';
import { readBackup } from '../node/storage/backup-reader.js';
import type { BackupSummary } from '../node/storage/backup-summary.js';
import { concludeCopy, copyQuery } from './copy-flags.js';
import { download } from './download.js';
import { isStream, STDIO } from './files.js';
import { bar, ProgressLine } from './progress-line.js';
import { DEFAULT_ADDRESS, readStatus } from './request.js';
import { contentOf, nameOf, upload } from './upload.js';
import { checkRestoreRequest, type RestoreRequest } from '../node/storage/copy-options.js';

interface CommonFlags {
  /** The address of the node. */
  readonly at?: string;
  readonly json?: boolean;
}

export interface BackupFlags extends CommonFlags {
  /** Overwrite an existing file. */
  readonly force?: boolean;
}

export type RestoreFlags = CommonFlags & RestoreRequest;

/** Writes a backup of the cluster to a file. Errors: BAD_BACKUP if the transfer broke off; those of `download`. */
export async function backup(
  file: string,
  { at = DEFAULT_ADDRESS, json = false, force = false }: BackupFlags,
): Promise<void> {
  const progress = new ProgressLine(process.stderr);
  // A stream (`-`, a pipe or a device) may be stdout, so print the summary to stderr to keep it out of the backup.
  const summaryOutput = (await isStream(file)) ? process.stderr : process.stdout;
  try {
    // `download` writes the file, and passes the same chunks to the callback. `readBackup` validates them, and its
    // summary becomes `result`.
    const { size, result } = await download(file, { node: at, path: '/v1/backup', force }, (content, written) =>
      readBackup(endOnDisconnect(content), {
        progress: (share) => progress.show(`${bar(share)} ${formatBytes(written())}`),
      }),
    );
    progress.clear();
    const text = `${file === STDIO ? 'backup' : file}: ${summaryOf(result)}, ${formatBytes(size)}`;
    report(summaryOutput, json, { file, bytes: size, ...result }, text);
    warnOfObjects(result);
    warnOfDeletions(result);
  } finally {
    progress.clear();
  }
}

/**
 * Merges a backup into the cluster.
 * Errors: BAD_BACKUP, and then nothing was restored; DISK_FAILED; those of `contentOf` and `readStatus`.
 */
export async function restore(file: string, flags: RestoreFlags): Promise<void> {
  const { at = DEFAULT_ADDRESS, json = false, dryRun = false, to } = flags;
  const { unsigned = false, undelete = false, prefix } = checkRestoreRequest(flags);
  const progress = new ProgressLine(process.stderr);
  try {
    // Validate a regular file before uploading any of it. A stream, such as a pipe, cannot be read twice.
    if (!(await isStream(file))) await readBackup(contentOf(file, (done) => progress.show(`checking ${done}`)));
    // Fails early if no node serves at the address.
    await readStatus(at);
    const query = [unsigned && 'unsigned', undelete && 'undelete', ...copyQuery(flags)];
    const path = `/v1/backup?${query.filter(Boolean).join('&')}`.replace(/\?$/, '');
    const summary = await upload<BackupSummary>(file, { node: at, path }, progress);
    progress.clear();
    const { undeleted = 0, replaced = 0 } = summary;
    const written = dryRun
      ? `nothing changed; a restore would create ${undeleted - replaced} keys`
      : `wrote ${undeleted} keys${to === undefined ? '' : ` under ${to}`}`;
    const isMerged = !dryRun && to === undefined;
    const lines = [
      `${isMerged ? 'merged' : 'read'} ${nameOf(file)}: ${summaryOf(summary)}`,
      ...(isMerged && flags.replace !== true ? describeDeletions(summary, undelete, prefix) : [written]),
      ...concludeCopy(summary, flags),
    ];
    report(process.stdout, json, { file, ...summary }, lines.join('\n'));
    warnOfObjects(summary);
    warnOfDocuments(summary);
  } finally {
    progress.clear();
  }
}

function describeDeletions({ deleted = 0, undeleted }: BackupSummary, undelete: boolean, prefix = ''): string[] {
  const written = undelete ? [`wrote ${undeleted} deleted keys anew`] : [];
  if (deleted === 0) return written;
  const failure = prefix === '' ? 'they cannot be written' : 'they lack the prefix, or cannot be written';
  const reason = undelete
    ? `${failure} (see the log of the node)`
    : '--undelete writes them anew, all or with --prefix';
  return [...written, `${deleted} keys stay deleted: ${reason}`];
}

function warnOfDocuments({ skippedDocuments = 0, skippedKeys = [], unstoredCollections = [] }: BackupSummary): void {
  if (skippedDocuments > 0) {
    const keys =
      skippedKeys.map(printable).join(', ') + (skippedDocuments > skippedKeys.length ? ', … (see the log)' : '');
    const cause = 'the cluster or the backing store has later versions';
    process.stderr.write(
      `! left out the unsaved changes of ${skippedDocuments} documents, because ${cause}: ${keys}\n`,
    );
  }
  for (const name of unstoredCollections.map(printable))
    process.stderr.write(`! the backing store has no document of ${name}; refill it with merganser save ${name}\n`);
}

function warnOfDeletions({ deletionsWaitFor }: BackupSummary): void {
  if (deletionsWaitFor === undefined) return;
  const cause = `the backup still has traces of deleted keys, which wait for ${deletionsWaitFor.map(printable).join(', ')}`;
  process.stderr.write(`! ${cause}; merganser compact says how to end that\n`);
}

/** Warns if object storage has content that is neither in the backup nor in an external backing store. */
function warnOfObjects({ lacksObjectBytes }: BackupSummary): void {
  if (lacksObjectBytes !== true) return;
  const remedy = 'see "Objects" in docs/operate/backup.md';
  process.stderr.write(`! the backup lacks the bytes of objects that are in no backing store; ${remedy}\n`);
}

function summaryOf({ keys, node, cluster, time }: BackupSummary): string {
  return `${keys} ${keys === 1 ? 'key' : 'keys'} of ${node} in ${cluster} at ${time}`;
}

function report(out: NodeJS.WriteStream, json: boolean, content: object, text: string): void {
  out.write(json ? `${JSON.stringify(content, null, 2)}\n` : `${text}\n`);
}

/** Turns a broken connection into a normal end of the stream, so that `readBackup` reports how much has arrived. */
async function* endOnDisconnect(body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    yield* body;
  } catch (error) {
    if (error instanceof MerganserError) throw error; // The file could not be written.
  }
}
