/**
 * Reads a data folder into a replica that has just started: the newest complete checkpoint and all changes after it.
 *
 * A `.journal` file consists of *records*: a header, then replication messages, which form frames (atomic batches of
 * changes). In a *checkpoint*, the first frame has all data; the file is named `.checkpoint` until that frame is
 * synced. *Sync marks* between the messages state how many bytes of the file had been synced.
 *
 * A file is *torn* if its unreadable end was never synced, which is normal after a loss of power. It is *damaged* if
 * synced data is unreadable (sync-mark.ts). A torn file is accepted with a warning. Damage prevents the start, unless
 * the node has seeds or known members, or `--accept-damage` is given (stored-data.ts). After a refused start, nothing
 * in the folder has changed; otherwise the damaged files are kept under another name.
 *
 * An unreadable record ends the replay of its file. The frames of a later file are applied only if they build on what
 * was read, so the replica always has a state that it had before. Example: the folder has the checkpoint 000012.journal
 * and the changes 000013.journal, and a power failure has torn the last record of the second file. The replica gets
 * everything before that record. Other nodes may have the rest.
 *
 * The work is divided into slices of a few milliseconds, so that the process answers health checks meanwhile.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { parseCluster } from '../../base/cluster-name.js';
import { MerganserError } from '../../base/error.js';
import type { Replica } from '../../store/replica/replica.js';
import { refoldMaps } from './migrations/refolding.js';
import { JournalReader } from '../../sync/journal/journal-reader.js';
import type { NodeLog } from '../runtime/log.js';
import { CellPreallocation } from './cell-preallocation.js';
import type { Disk, ReadableFile } from './disk.js';
import { damagedName, decodeHeader, journalName, numberOf } from './journal-file.js';
import { RecordReader } from './records.js';
import { findSyncedLength, syncedLengthIn } from './sync-mark.js';
import { UnprovenTail } from './unproven-tail.js';

/** Recovery yields to the event loop after working for this long. */
const TURN_MS = 10;
/** A long recovery logs its progress at this interval. */
const LOG_MS = 10_000;
/** Number of cells that are merged before the time and the memory are checked again. */
const MERGED_TOGETHER = 100;

export interface RecoveryOptions {
  readonly disk: Disk;
  readonly cluster: string;
  readonly log: NodeLog;
  /** Monotonic time in milliseconds. */
  readonly now: () => number;
  /** Called before each message and between merge steps. Throws OUT_OF_MEMORY if the data does not fit. */
  readonly checkMemory: () => void;
  /** Whether to start with the data that precedes the damage. Otherwise the node refuses to start. */
  readonly acceptDamage: boolean;
}

/** A file whose records are in the replica. */
export interface StoredFile {
  readonly number: number;
  readonly bytes: number;
  /** Whether this file or one before it is damaged. */
  readonly isDamaged: boolean;
}

/** The content of a folder. */
export interface Recovered {
  /** Has all readable data of the folder. */
  readonly replica: Replica;
  /** The files that were read, oldest first. */
  readonly files: readonly StoredFile[];
  /** The size of the checkpoint, without the changes that follow it in its file; 0 if there is none. */
  readonly checkpointBytes: number;
  /** The highest number of a journal file; 0 if there is none. */
  readonly lastNumber: number;
  /** Whether a new file of changes can build on these files. If not, the journal must begin with a checkpoint. */
  readonly isAppendable: boolean;
  /** Of the last file. The process that began a later file has dealt with the others. */
  readonly tail: UnprovenTail;
  /** Descriptions of incomplete last records, which are normal after a loss of power. */
  readonly torn: readonly string[];
  /** Describes damage that a loss of power does not explain. The changes after it are missing. */
  readonly damage: string | undefined;
}

/** A file of the folder before its records are read. */
interface FoundFile {
  readonly number: number;
  readonly size: number;
  readonly isCheckpoint: boolean;
  readonly replacesFrom: number | undefined;
  /** CRC-32 of the header; undefined if it is damaged. */
  readonly headerChecksum: number | undefined;
}

/** A file after its records were read, with descriptions as in `Recovered`. */
interface Loaded extends Omit<StoredFile, 'isDamaged'> {
  readonly torn?: string;
  readonly damage?: string;
}

export class Recovery {
  readonly #replica: Replica;
  readonly #options: RecoveryOptions;
  #turnBegan = 0;
  #loggedAt = 0;
  /** The number of bytes that were read, and the size of all files that must be read. */
  #readBytes = 0;
  #allBytes = 0;
  #checkpointBytes = 0;
  #tail = new UnprovenTail();

  constructor(replica: Replica, options: RecoveryOptions) {
    this.#replica = replica;
    this.#options = options;
  }

  /** The part of the folder that was read, from 0 to 1. */
  get progress(): number {
    return this.#readBytes / Math.max(1, this.#allBytes);
  }

  /** Removes unfinished and outdated files, and reads the others. Errors: BAD_DATA_FOLDER. */
  async run(): Promise<Recovered> {
    this.#turnBegan = this.#loggedAt = this.#options.now();
    try {
      return await this.#readFolder();
    } catch (error) {
      if (error instanceof MerganserError) throw error;
      throw new MerganserError('BAD_DATA_FOLDER', `cannot read the data folder: ${(error as Error).message}`);
    }
  }

  async #readFolder(): Promise<Recovered> {
    const { disk } = this.#options;
    const names = await disk.names();
    const numbers = names.flatMap((name) => numberOf(name) ?? []).toSorted((a, b) => a - b);
    const found: FoundFile[] = [];
    for (const number of numbers) found.push(await this.#readHeader(number));
    const newestCheckpoint = found.findLastIndex(({ isCheckpoint }) => isCheckpoint);
    const outdated = found.slice(0, Math.max(0, newestCheckpoint));
    const needed = found.slice(outdated.length);
    this.#allBytes = needed.reduce((sum, { size }) => sum + size, 0);
    const files: Loaded[] = [];
    for (const file of needed) files.push(await (file === needed[0] ? this.#loadFirst(file) : this.#load(file)));
    const firstDamaged = files.findIndex((file) => file.damage !== undefined);
    const damage = files[firstDamaged]?.damage;
    if (damage !== undefined && !this.#options.acceptDamage) throw refusal(damage);
    for (const _ of refoldMaps(this.#replica)) if (this.#isPauseDue) await this.#pause();
    await this.#removeUnneeded(names, outdated, firstDamaged === 0 ? undefined : needed[0]?.replacesFrom);
    const torn = files.flatMap((file) => file.torn ?? []);
    return {
      replica: this.#replica,
      files: files.map((file, i) => ({ ...file, isDamaged: damage !== undefined && i >= firstDamaged })),
      checkpointBytes: this.#checkpointBytes,
      lastNumber: numbers.at(-1) ?? 0,
      isAppendable: damage === undefined && newestCheckpoint >= 0,
      tail: this.#tail,
      torn,
      damage,
    };
  }

  /**
   * Removes unfinished checkpoints and replaced files. Call it only when it is certain that the node will start.
   * @param replacesFrom the first file for which an intact checkpoint vouches. Earlier ones are only renamed
   */
  async #removeUnneeded(
    names: readonly string[],
    outdated: readonly FoundFile[],
    replacesFrom: number = Number.POSITIVE_INFINITY,
  ): Promise<void> {
    const { disk, log } = this.#options;
    try {
      for (const name of names) if (name.endsWith('.checkpoint')) await disk.remove(name);
      // Sync the folder first: the rename of the checkpoint that replaces these files may not be durable yet.
      if (outdated.length > 0) await disk.sync();
      for (const { number } of outdated) {
        if (number >= replacesFrom) await disk.remove(journalName(number));
        else {
          await disk.rename(journalName(number), damagedName(number));
          log.warn({ file: damagedName(number) }, 'set an earlier journal aside; delete it if no data is missing');
        }
      }
    } catch {
      // A disk that refuses writes does not prevent the start. The next start removes the files.
    }
  }

  /** Reads the header of a file. Errors: BAD_DATA_FOLDER if it belongs to another cluster. */
  async #readHeader(number: number): Promise<FoundFile> {
    const { disk, cluster } = this.#options;
    const name = journalName(number);
    const file = await disk.read(name);
    try {
      const record = await new RecordReader(file).next();
      const header = record && decodeHeader(name, record);
      if (header !== undefined && header.cluster !== cluster)
        throw new MerganserError('BAD_DATA_FOLDER', `${name} ${describeOtherCluster(header.cluster, cluster)}`);
      const checksum = header && crc32(record);
      return {
        number,
        size: file.size,
        isCheckpoint: header?.checkpoint === true,
        replacesFrom: header?.replacesFrom,
        headerChecksum: checksum,
      };
    } finally {
      await file.close();
    }
  }

  /**
   * Reads the first file, and reports damage if it is not a checkpoint. A power failure cannot explain an unreadable
   * header here, because a checkpoint is synced before it is renamed to `.journal`.
   */
  async #loadFirst(file: FoundFile): Promise<Loaded> {
    const { number, size, isCheckpoint, headerChecksum } = file;
    if (isCheckpoint) return this.#load(file);
    const hasUnreadableHeader = size > 0 && headerChecksum === undefined;
    if (hasUnreadableHeader)
      return { number, bytes: 0, damage: `${journalName(number)} is damaged after 0 of ${size} bytes` };
    return { number, bytes: 0, damage: `the beginning of ${journalName(number)}, or a file before it, is missing` };
  }

  /** Reads a file into the replica. If its end cannot be read, decides whether the file is torn or damaged. */
  async #load({ number, isCheckpoint, headerChecksum }: FoundFile): Promise<Loaded> {
    const name = journalName(number);
    const file = await this.#options.disk.read(name);
    try {
      const records = new RecordReader(file);
      const damage = await this.#replay(name, file, records, isCheckpoint);
      const { bytes } = records;
      const rest = file.size - bytes;
      if (damage !== undefined) return { number, bytes, damage };
      if (rest === 0) return { number, bytes };
      // Search the unreadable rest for sync marks. A loss of power destroys only unsynced data, so a mark that covers
      // unreadable bytes proves damage.
      const syncedBytes = await findSyncedLength(file, bytes, headerChecksum);
      if (syncedBytes > bytes)
        return { number, bytes, damage: `${name} is damaged after ${bytes} of ${file.size} bytes` };
      return { number, bytes, torn: `${name} ends with ${rest} bytes of an incomplete record` };
    } finally {
      await file.close();
    }
  }

  /**
   * Applies the readable records of a file. Returns a description of the damage if a message is malformed or the
   * checkpoint is incomplete, and otherwise undefined. Errors: OUT_OF_MEMORY, BAD_DATA_FOLDER.
   */
  async #replay(
    name: string,
    { size }: ReadableFile,
    records: RecordReader,
    isCheckpoint: boolean,
  ): Promise<string | undefined> {
    const reader = new JournalReader(this.#replica);
    const bytesOfEarlierFiles = this.#readBytes;
    const preallocation = new CellPreallocation(this.#replica.cells);
    const tail = (this.#tail = new UnprovenTail());
    try {
      await records.next(); // Skips the header.
      tail.noteRecord(records.boundary, isCheckpoint);
      for (;;) {
        const start = records.boundary;
        const message = await records.next();
        if (message === undefined) break;
        const syncedBytes = syncedLengthIn(message);
        if (syncedBytes !== undefined) {
          tail.noteMark(start, syncedBytes);
          continue;
        }
        await this.#finishMerging();
        // The checkpoint is the first frame of its file, and `reader.frames` counts completed frames.
        const isInCheckpoint = isCheckpoint && reader.frames === 0;
        for (const _ of reader.readInSteps(message)) await this.#finishMerging();
        if (isInCheckpoint) this.#checkpointBytes = records.bytes;
        tail.noteRecord(records.boundary, isInCheckpoint);
        this.#readBytes = bytesOfEarlierFiles + records.bytes;
        preallocation.noteProgress(records.bytes, size);
      }
    } catch (error) {
      // Only malformed data is damage. Other coded errors mean valid data that this release cannot read.
      if (!(error instanceof MerganserError) || error.code === 'OUT_OF_MEMORY') throw error;
      if (error.code !== 'MALFORMED_MESSAGE') throw unsupportedData(name, error);
      return `${name} is damaged after ${records.bytes} bytes: ${error.message}`;
    } finally {
      reader.close();
    }
    // A checkpoint begins with one full frame, and gets its name only when the disk has that frame. So a checkpoint
    // without a frame was damaged later.
    return isCheckpoint && reader.frames === 0 ? `${name} is damaged after ${records.bytes} bytes` : undefined;
  }

  /**
   * Completes the previous frame before the next message is read: the replica defers merging the cells of a large
   * frame. Also yields to the event loop every TURN_MS. The last frame of the folder is merged later, while the node
   * already serves clients.
   */
  async #finishMerging(): Promise<void> {
    for (;;) {
      if (this.#isPauseDue) await this.#pause();
      this.#options.checkMemory();
      if (!this.#replica.hasDeferredWork) return;
      this.#replica.runDeferredWork(MERGED_TOGETHER);
    }
  }

  get #isPauseDue(): boolean {
    return this.#options.now() - this.#turnBegan >= TURN_MS;
  }

  async #pause(): Promise<void> {
    await nextTurn();
    this.#turnBegan = this.#options.now();
    this.#logIfDue(this.#turnBegan);
  }

  #logIfDue(now: number): void {
    if (now - this.#loggedAt < LOG_MS) return;
    this.#loggedAt = now;
    const progress = { percent: Math.floor(100 * this.progress), unmergedCells: this.#replica.unmergedCells };
    this.#options.log.info(progress, 'reading the data folder');
  }
}

/** The error of a node that would lose data if it started. */
function refusal(damage: string): MerganserError {
  const remedy =
    'Nothing was changed. Restore the folder from a copy, start the node with --join so that it receives the data from another one, or accept the loss with --accept-damage';
  return new MerganserError('BAD_DATA_FOLDER', `${damage}. ${remedy}`);
}

/** The error for data that is correct, but unknown to this program. */
function unsupportedData(name: string, { message }: MerganserError): MerganserError {
  const remedy = 'Start the release that wrote it, or register the type before the node starts; nothing was changed';
  return new MerganserError('BAD_DATA_FOLDER', `${name} cannot be read: ${message}. ${remedy}`);
}

/** Says why a file of the cluster `stored` does not suit a node of the cluster `given`, and names the remedy. */
function describeOtherCluster(stored: string, given: string): string {
  const [file, node] = [parseCluster(stored), parseCluster(given)];
  if (file.cluster !== node.cluster) return `belongs to cluster ${stored}, not ${given}: correct --cluster or --data`;
  const split = node.partitions % file.partitions === 0 ? '. To split it for good, add --repartition' : '';
  const cause = `was written with --partitions ${file.partitions}, not ${node.partitions}`;
  return `${cause}: give --data an empty folder, or start with --partitions ${file.partitions} if you need the data in this one${split}`;
}
