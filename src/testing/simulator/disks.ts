/**
 * Data folders of simulated nodes: the real journal (sync/journal) in virtual time. A node that restarts reads its
 * folder, which can be older than its last state: the last records are torn off, or it is a copy from some time before.
 *
 * The writer is behind the store, as on a real disk, and begins new checkpoints now and then. Until one is complete, a
 * restart finds the files before it.
 *
 * Example: a node restarts with a folder that lacks the last two records. It must receive the writes in them from the
 * other nodes.
 */
import { VersionVector } from '../../crdt/version-vector.js';
import type { JournalWriter } from '../../sync/journal/journal-writer.js';

import { BEGIN, CHUNK } from '../../sync/wire/message.js';
import type { Random } from '../random.js';
import type { Plan } from './plan.js';
import type { Process } from './process.js';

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
  /** The older files that the next restart finds instead; set by `age`. */
  old?: File[];
}

/** The empty version vector: no tombstone may be dropped from memory while a checkpoint is written. */
const NO_REMOVALS = new VersionVector();

export class Disks {
  readonly #random: Random;
  readonly #times: Plan['times'];
  readonly #folders = new Map<string, Folder>();
  /** Copies of folders, taken at some time. */
  readonly #copies = new Map<string, File[]>();

  constructor(random: Random, { times }: Plan) {
    this.#random = random;
    this.#times = times;
  }

  /** Reads the node's folder into a new process and continues it. Returns whether it had data. */
  mount(process: Process): boolean {
    const { name, store } = process;
    const { replica } = store;
    const before = this.#folders.get(name);
    replica.isActorOnDisk = true;
    // An evicted (`fenced`) node starts again without its data.
    const isUsable = before !== undefined && !before.owner.fenced;
    const files = isUsable ? (before.old ?? readableFiles(before)) : [];
    for (const file of files) readFile(process, file);
    before?.writer.close();
    if (isUsable)
      process.replicator.membership.savedMembers.load(before.owner.replicator.membership.savedMembers.tableToSave);
    const hasData = replica.vv.dots.some((n) => n > 0);
    const writer = this.#open(process, hasData ? replica.vv : undefined);
    this.#folders.set(name, { files: hasData ? [...files] : [], current: [], writer, owner: process });
    process.noteRestoredData();
    return hasData;
  }

  /** Writes some of the changes. Returns how far removals may be dropped from memory; undefined without a disk. */
  write(process: Process, now: number): VersionVector | undefined {
    const folder = this.#folders.get(process.name);
    if (folder?.owner !== process) return undefined;
    // Now and then, a new checkpoint begins.
    if (folder.writer.isComplete && this.#random.chance(2)) {
      folder.files = readableFiles(folder);
      folder.current = [];
      folder.writer.close();
      folder.writer = this.#open(process);
    }
    for (let left = this.#random.below(6); left > 0; left--) this.#append(folder, now);
    return folder.writer.isComplete ? folder.writer.top : NO_REMOVALS;
  }

  /** Copies the folder of a node, for a later `age`. */
  copy(node: string): boolean {
    const folder = this.#folders.get(node);
    if (folder !== undefined) this.#copies.set(node, readableFiles(folder));
    return folder !== undefined;
  }

  /** Lets the next start of a node find an older state: that of the copy, or one without the last records. */
  age(node: string): void {
    const folder = this.#folders.get(node);
    if (folder === undefined) return;
    const copy = this.#random.chance(50) ? this.#copies.get(node) : undefined;
    folder.old = copy ?? this.#torn(readableFiles(folder));
  }

  /** Cuts off the end of the last file, but not of a checkpoint, which gets its name only when it is complete. */
  #torn(files: File[]): File[] {
    const last = files.pop();
    if (last === undefined) return [];
    // The first file keeps at least its checkpoint, which ends with the first message other than BEGIN and CHUNK.
    const minimum = files.length > 0 ? 0 : last.findIndex(([kind]) => kind !== BEGIN && kind !== CHUNK) + 1;
    return [...files, last.slice(0, this.#random.between(minimum, last.length))];
  }

  forget(node: string): void {
    this.#folders.get(node)?.writer.close();
    this.#folders.delete(node);
    this.#copies.delete(node);
  }

  /** Begins a file: one that continues after the version vector `base`, or else a checkpoint. */
  #open({ release, store }: Process, base?: VersionVector): JournalWriter {
    const { sliceCells, fragmentBytes } = this.#times;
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

/** The files that a restart reads. A checkpoint that is not complete is removed. */
function readableFiles({ files, current, writer }: Folder): File[] {
  return writer.isComplete ? [...files, [...current]] : [...files];
}
