/**
 * Data folders of simulated nodes: the real journal (sync/journal) in virtual time. A node that restarts reads its
 * folder, which can be older than its last state: the last records are torn off, or it is a copy from some time before.
 *
 * The journal lags behind the store, as on a real disk. Now and then it begins a new *checkpoint*, a copy of all data.
 * Until that checkpoint is complete, a restart reads the older files.
 *
 * Example: a node restarts with a folder that lacks the last two records. It must receive the writes in them from the
 * other nodes.
 *
 * Journal readers and writers come from `process.release`, the version of the code that the process runs.
 */
import { finish } from '../../base/steps.js';
import { refoldMaps } from '../../node/storage/migrations/refolding.js';
import { VersionVector } from '../../crdt/version-vector.js';
import type { JournalWriter } from '../../sync/journal/journal-writer.js';

import { BEGIN, CHUNK } from '../../sync/wire/message.js';
import type { Random } from '../random.js';
import type { Plan } from './plan.js';
import type { Process } from './process.js';
import { CURRENT } from './release.js';

/** The messages in a journal file. */
type File = Uint8Array[];

interface Folder {
  /** The complete files. The first one begins with a checkpoint, a copy of all data. */
  files: File[];
  /** The file that is being written. */
  current: File;
  writer: JournalWriter;
  /** The process that writes. */
  readonly owner: Process;
  /** Set by `age`: an outdated state of the folder, which the next restart reads in place of `files` and `current`. */
  old?: File[];
}

/** The empty version vector: no tombstone may be dropped from memory while a checkpoint is written. */
const NO_REMOVALS = new VersionVector();

export class Disks {
  readonly #random: Random;
  /** The replication options of the simulation, which include the size limits for journal messages. */
  readonly #replicationOptions: Plan['times'];
  /** The data folders, by node name. */
  readonly #folders = new Map<string, Folder>();
  /** The last backup that `copy` took of each folder, by node name. */
  readonly #backups = new Map<string, File[]>();

  constructor(random: Random, { times }: Plan) {
    this.#random = random;
    this.#replicationOptions = times;
  }

  /** Recovers a new process from its node's folder, and opens a new journal file. Returns whether there was data. */
  mount(process: Process): boolean {
    const { name, store } = process;
    const { replica } = store;
    const before = this.#folders.get(name);
    // The journal makes the process's actor known outside the process, so the replica must not change its actor.
    store.host.isActorOnDisk = true;
    // An evicted (`fenced`) node starts again without its data.
    const isUsable = before !== undefined && !before.owner.fenced;
    const files = isUsable ? (before.old ?? readableFiles(before)) : [];
    for (const file of files) readFile(process, file);
    if (process.release === CURRENT) finish(refoldMaps(replica, /* fewFields */ 0));
    before?.writer.close();
    // A real folder also has the member table. Here, it is taken directly from the previous process.
    if (isUsable)
      process.replicator.membership.savedMembers.load(before.owner.replicator.membership.savedMembers.tableToSave);
    const hasData = replica.vv.dots.some((n) => n > 0);
    const writer = this.#openWriter(process, hasData ? replica.vv : undefined);
    this.#folders.set(name, { files: hasData ? [...files] : [], current: [], writer, owner: process });
    // Update the simulator's own record of the data that this process has.
    process.noteRestoredData();
    return hasData;
  }

  /**
   * Appends up to five messages to the journal. Returns a version vector that covers the journaled removals: only their
   * tombstones may be dropped from memory. Returns undefined if the process owns no folder.
   */
  write(process: Process, now: number): VersionVector | undefined {
    const folder = this.#folders.get(process.name);
    if (folder?.owner !== process) return undefined;
    // In 2 % of the calls, begin a new checkpoint, unless one is still being written.
    if (folder.writer.isComplete && this.#random.chance(2)) {
      folder.files = readableFiles(folder);
      folder.current = [];
      folder.writer.close();
      folder.writer = this.#openWriter(process);
    }
    for (let left = this.#random.below(6); left > 0; left--) this.#append(folder, now);
    return folder.writer.isComplete ? folder.writer.top : NO_REMOVALS;
  }

  /** Takes a backup of a node's folder, which `age` may restore. Returns false if the node has no folder. */
  copy(node: string): boolean {
    const folder = this.#folders.get(node);
    if (folder !== undefined) this.#backups.set(node, readableFiles(folder));
    return folder !== undefined;
  }

  /** Makes the next start of a node read outdated data: either the backup from `copy`, or a truncated journal. */
  age(node: string): void {
    const folder = this.#folders.get(node);
    if (folder === undefined) return;
    const copy = this.#random.chance(50) ? this.#backups.get(node) : undefined;
    folder.old = copy ?? this.#withTornTail(readableFiles(folder));
  }

  /**
   * Simulates a torn write by truncating the last file at a random message. A checkpoint is never truncated, because a
   * real checkpoint file gets its final name only when it is complete.
   */
  #withTornTail(files: File[]): File[] {
    const last = files.pop();
    if (last === undefined) return [];
    // The first file keeps at least its checkpoint, which ends with the first message other than BEGIN and CHUNK.
    const minimum = files.length > 0 ? 0 : last.findIndex(([kind]) => kind !== BEGIN && kind !== CHUNK) + 1;
    return [...files, last.slice(0, this.#random.between(minimum, last.length))];
  }

  /** Deletes a node's folder and its backup, so that the node restarts empty. */
  forget(node: string): void {
    this.#folders.get(node)?.writer.close();
    this.#folders.delete(node);
    this.#backups.delete(node);
  }

  /** Opens the writer for a new file. With `base`, it writes only later changes; without, it begins a checkpoint. */
  #openWriter({ release, store }: Process, base?: VersionVector): JournalWriter {
    const { sliceCells, fragmentBytes } = this.#replicationOptions;
    return release.journalWriter(store, { ...(base && { base }), sliceCells, chunkBytes: fragmentBytes });
  }

  #append(folder: Folder, now: number): void {
    const { writer } = folder;
    const wasComplete = writer.isComplete;
    const message = writer.next(now);
    if (message === undefined || message.length === 0) return;
    folder.current.push(message);
    // A checkpoint that has just become complete replaces all earlier files.
    if (!wasComplete && writer.isComplete) folder.files = [];
  }
}

function readFile({ release, store }: Process, file: File): void {
  const reader = release.journalReader(store);
  for (const message of file) reader.read(message);
  reader.close();
  store.replica.finishMerging();
}

/** The files that a restart would read now. `current` is omitted while its checkpoint is incomplete. */
function readableFiles({ files, current, writer }: Folder): File[] {
  return writer.isComplete ? [...files, [...current]] : [...files];
}
