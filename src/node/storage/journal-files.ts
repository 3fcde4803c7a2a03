/**
 * The journal files in a data folder. A checkpoint is a file that begins with all data, so it needs no earlier file. Up
 * to two files are being written:
 *
 *   current   checkpoint   situation
 *   open      –            changes are appended to the current file
 *   open      open         the files have become long: a checkpoint is written beside the current file, part by part
 *   –         open         the folder was empty or damaged, or the disk had failed: nothing is on disk until the
 *                          checkpoint is complete
 *   –         –            the disk has failed; the next attempt begins with a checkpoint
 *
 * A complete checkpoint becomes the current file and replaces all files before it. Until then it has a temporary name
 * (`checkpointName`). A new or changed file name is durable only after `disk.sync`, the fsync of the folder.
 *
 * A *ghost* is the tombstone of a removed key or element. A starting node loads all ghosts in the files, and can drop
 * them only when it has read everything. So a checkpoint is also due when these ghosts would take too much memory.
 *
 * Only a checkpoint frees space, and it needs room beside the files that it replaces. So on a small volume it begins
 * earlier, and takes precedence over appends. If it does not fit, it is postponed, and appends use the room
 * down to a reserve (volume.ts).
 *
 * Invariant: the folder always has every file that the next start of the node needs. Files are removed only after a
 * later checkpoint and its name are durable.
 */
import { hashText, mix } from '../../base/hash.js';
import { assert } from '../../base/assert.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Replica } from '../../store/replica/replica.js';
import type { NodeLog } from '../runtime/log.js';
import type { Disk } from './disk.js';
import { checkpointName, damagedName, journalName } from './journal-file.js';
import { ignoreErrors, OpenJournal } from './open-journal.js';
import type { Recovered, StoredFile } from './recovery.js';
import { missingBytes, RESERVE_SHARE } from './volume.js';

/** Each start adds a file; a checkpoint replaces them when there are this many. */
const MAX_FILES = 8;
/** The approximate memory of a ghost without its name. */
const GHOST_BYTES = 100;
/** The free space is measured again after the files have changed by this share of it. */
const MEASURE_SHARE = 1 / 32;
/** The next checkpoint is expected to be at most this many times as large as the last one. */
const CHECKPOINT_GROWTH = 1.5;

/** A checkpoint begins earlier by up to this share of the changes. */
const MAX_STAGGER = 0.2;

export interface JournalFilesOptions {
  readonly disk: Disk;
  readonly cluster: string;
  readonly log: NodeLog;
  /** The memory that removed keys may take while the next start reads the files. */
  readonly ghostBytes: number;
}

export class JournalFiles {
  readonly #replica: Replica;
  readonly #options: JournalFilesOptions;
  #current: OpenJournal | undefined;
  #checkpoint: OpenJournal | undefined;
  /** Complete files that the next start needs besides the current one, oldest first. */
  #older: StoredFile[];
  /** The writes in those files. */
  #olderWrites: VersionVector;
  /** The replica has all data of the files from this number on. */
  readonly #replacesFrom: number;
  /** The highest number of a file in the folder. */
  #lastNumber: number;
  /** Size of the last complete checkpoint. */
  #checkpointBytes: number;
  /**
   * The estimated memory of the ghosts that the replica has dropped since the last checkpoint began. The files still
   * contain them, so the next start would need this memory.
   */
  #droppedGhostBytes = 0;
  /** Resolves once the files that checkpoints have replaced are removed. `close` waits for it. */
  #removal: Promise<void> | undefined;
  /** The free space, and the size of the files when it was measured. */
  #measured: { readonly room: number; readonly bytes: number } | undefined;
  /** The value of `#droppedGhostBytes` when the checkpoint in progress began. */
  #ghostBytesBeforeCheckpoint = 0;
  /** The free space into which the last checkpoint did not fit; 0 if it did. */
  #insufficientRoom = 0;
  /** The size of the files at which the last checkpoint exceeded a quota, which the free space does not show. */
  #quotaBytes = Number.POSITIVE_INFINITY;
  /** The callers of `replaceAll` that wait for the next checkpoint, and for the one in progress. */
  #requests: ((isReplaced: boolean) => void)[] = [];
  #begunRequests: ((isReplaced: boolean) => void)[] = [];

  constructor({ replica, files, checkpointBytes, lastNumber, isAppendable }: Recovered, options: JournalFilesOptions) {
    this.#older = [...files];
    this.#olderWrites = replica.vv.clone();
    this.#replacesFrom = isAppendable ? (files[0] as StoredFile).number : lastNumber + 1;
    this.#lastNumber = lastNumber;
    this.#checkpointBytes = checkpointBytes;
    this.#replica = replica;
    this.#options = options;
    replica.onDrop.add((dropped) => {
      for (const cell of dropped) this.#droppedGhostBytes += GHOST_BYTES + replica.cells.keyLength(cell);
    });
  }

  get current(): OpenJournal | undefined {
    return this.#current;
  }

  get checkpoint(): OpenJournal | undefined {
    return this.#checkpoint;
  }

  /** False in a new folder, until its first checkpoint is complete. */
  get hasJournal(): boolean {
    return this.#current !== undefined || this.#older.length > 0;
  }

  /** The files that are being written. */
  get open(): readonly OpenJournal[] {
    return [this.#current, this.#checkpoint].filter((file) => file !== undefined);
  }

  /** Size of all files. */
  get bytes(): number {
    return [...this.open, ...this.#older].reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** @param isDue whether to measure although the files have hardly changed; other programs use the volume too */
  async measureRoom(isDue: boolean): Promise<void> {
    const { bytes } = this;
    const last = this.#measured;
    const isRoutine = last !== undefined && Math.abs(bytes - last.bytes) <= MEASURE_SHARE * last.room;
    if (isDue || !isRoutine) this.#measured = { room: await this.#options.disk.room(bytes, isRoutine), bytes };
  }

  get #room(): number {
    return Math.min(this.#measured?.room ?? Number.POSITIVE_INFINITY, this.#quotaBytes - this.bytes);
  }

  /** See `missingBytes`. The room of a checkpoint in progress counts as free. */
  get missingBytes(): number {
    if (this.#measured === undefined) return 0;
    const bytes = this.bytes - (this.#checkpoint?.bytes ?? 0);
    return missingBytes(bytes, Math.min(this.#measured.room + this.#measured.bytes, this.#quotaBytes) - bytes);
  }

  /** Whether the free space is small beside the files. */
  get isShortOfRoom(): boolean {
    return this.#room < 2 * this.bytes;
  }

  /** Whether appends must wait, because the checkpoint in progress may need all free space. It has their changes too. */
  get isRoomReserved(): boolean {
    if (this.#checkpoint === undefined) return false;
    const { bytes } = this.#checkpoint;
    return this.#room < CHECKPOINT_GROWTH * Math.max(this.#checkpointBytes, bytes) - bytes;
  }

  /** Requests a checkpoint. Resolves with whether it has replaced the present files. */
  replaceAll(): Promise<boolean> {
    return new Promise((resolve) => this.#requests.push(resolve));
  }

  get isCheckpointRequested(): boolean {
    return this.#requests.length > 0;
  }

  #failRequests(): void {
    for (const answer of [...this.#requests.splice(0), ...this.#begunRequests.splice(0)]) answer(false);
  }

  /**
   * A checkpoint is due in any of these cases:
   * - it was requested;
   * - the ghosts in the files would take too much memory at the next start;
   * - the changes since the last checkpoint are larger than both that checkpoint and `leastBytes`, or an eighth of
   *   the free space if that is less. Nodes begin a little earlier, each at its own time;
   * - the free space is less than two checkpoints, and the changes are worth compacting;
   * - the folder has too many files.
   *
   * A postponed checkpoint is tried again once the free space has grown or halved, since the data may have shrunk.
   */
  needsCheckpoint(leastBytes: number): boolean {
    if (this.isCheckpointRequested || this.#droppedGhostBytes > this.#options.ghostBytes) return true;
    const changedBytes = this.bytes - this.#checkpointBytes;
    const [room, last] = [this.#room, this.#checkpointBytes];
    const tried = this.#insufficientRoom;
    if (tried > 0) return room > CHECKPOINT_GROWTH * tried || room < Math.max(tried / 2, RESERVE_SHARE * this.bytes);
    const usualBytes = this.#earliness * Math.max(last, Math.min(leastBytes, room / 8));
    const allowedBytes = room < 2 * last ? Math.min(room, last) / 4 : usualBytes;
    return changedBytes > allowedBytes || this.#older.length >= MAX_FILES;
  }

  /**
   * The share of the usual changes after which the next checkpoint begins. All nodes journal the same changes, so they
   * would otherwise be slow at the same time. It differs by node and by file.
   */
  get #earliness(): number {
    const fraction = (mix(hashText(this.#replica.node) + this.#lastNumber) >>> 0) / 2 ** 32;
    return 1 - MAX_STAGGER * fraction;
  }

  /** The previous process may have crashed before it synced its files. Errors: those of the disk. */
  async syncRecovered({ tail, isAppendable }: Recovered): Promise<void> {
    const { disk } = this.#options;
    if (isAppendable) await tail.rewrite(disk, journalName((this.#older.at(-1) as StoredFile).number));
    for (const { number } of this.#older) await disk.syncFile(journalName(number));
    if (this.#older.length > 0) await disk.sync();
  }

  /** Opens the file for new changes. Call it after `syncRecovered`. Errors: those of the disk. */
  async continueAfter({ isAppendable }: Recovered): Promise<void> {
    // An empty or damaged folder has no intact files to build on, so it needs a checkpoint.
    if (isAppendable) this.#current = await this.#create(this.#replica.vv);
    else await this.beginCheckpoint();
  }

  /** Creates the checkpoint file. The caller fills it, and then calls `adopt`. Errors: those of the disk. */
  async beginCheckpoint(): Promise<void> {
    this.#checkpoint = await this.#create();
    this.#begunRequests.push(...this.#requests.splice(0));
    this.#ghostBytesBeforeCheckpoint = this.#droppedGhostBytes;
    this.#droppedGhostBytes = 0;
    this.#insufficientRoom = 0;
    this.#quotaBytes = Number.POSITIVE_INFINITY;
  }

  /**
   * Removes a checkpoint that has run out of room. Returns whether the current file can continue without it. Errors:
   * those of the disk.
   */
  async postpone(checkpoint: OpenJournal, isOverQuota: boolean): Promise<boolean> {
    const { disk, ghostBytes, log } = this.#options;
    if (this.#current === undefined || this.#ghostBytesBeforeCheckpoint > ghostBytes) return false;
    this.#failRequests();
    await ignoreErrors(checkpoint.close());
    if (isOverQuota) {
      // The size of the file includes the part of the last append that fitted.
      const file = await disk.read(checkpointName(checkpoint.number));
      this.#quotaBytes = this.bytes - checkpoint.bytes + file.size;
      await file.close();
    }
    await disk.remove(checkpointName(checkpoint.number));
    this.#checkpoint = undefined;
    this.#droppedGhostBytes += this.#ghostBytesBeforeCheckpoint;
    this.#measured = { room: await disk.room(this.bytes), bytes: this.bytes };
    // An unknown free space gives no sign of when to try again.
    if (this.#room < RESERVE_SHARE * this.bytes || !Number.isFinite(this.#room)) return false;
    this.#insufficientRoom = this.#room;
    log.warn(
      { freeBytes: this.#room },
      'no room for a checkpoint; delete keys or enlarge the volume before it is full',
    );
    return true;
  }

  /**
   * Makes the complete checkpoint the current file, once it is durable. The earlier files are removed in the
   * background, because that can take seconds. Errors: those of the disk.
   */
  async adopt(checkpoint: OpenJournal): Promise<void> {
    const { disk } = this.#options;
    assert(
      checkpoint.isComplete && checkpoint.written.covers(this.#current?.written ?? this.#olderWrites),
      'a checkpoint has all writes of the journals that it replaces',
    );
    await checkpoint.sync();
    await disk.rename(checkpointName(checkpoint.number), journalName(checkpoint.number));
    await disk.sync();
    assert(checkpoint.unsyncedBytes === 0, 'journals are deleted only after their successor is synced');
    const requests = this.#begunRequests.splice(0);
    this.#removal = this.#remove(this.#current, this.#older).finally(() => {
      for (const answer of requests) answer(true);
    });
    this.#current = checkpoint;
    this.#checkpoint = undefined;
    this.#older = [];
    this.#checkpointBytes = checkpoint.bytes;
    // On a small volume, the next append needs the space of the replaced files.
    if (this.#room < 2 * checkpoint.bytes) await this.#removal;
    this.#measured = undefined;
  }

  /** Removes files that a checkpoint has replaced. Damaged ones are kept under another name. */
  async #remove(current: OpenJournal | undefined, older: readonly StoredFile[]): Promise<void> {
    const { disk, log } = this.#options;
    const replaced = current === undefined ? older : [...older, current.stored];
    // Waits for the previous removal too, so that `close` needs only the last one.
    await Promise.all([ignoreErrors(current?.close()), this.#removal]);
    try {
      for (const { number, isDamaged } of replaced) {
        if (isDamaged) await disk.rename(journalName(number), damagedName(number));
        else await disk.remove(journalName(number));
      }
    } catch (error) {
      log.warn(
        { error: String(error) },
        'cannot remove an outdated file of the data folder; the next start removes it',
      );
    }
  }

  /**
   * Throws if a file needed for the next start was deleted. Writes would not reveal that, because they still succeed.
   */
  async checkNames(isRoutine: boolean): Promise<void> {
    const names = new Set(await this.#options.disk.names(isRoutine));
    const needed = this.#current === undefined ? this.#older : [...this.#older, this.#current];
    const missing = needed.map(({ number }) => journalName(number)).find((name) => !names.has(name));
    if (missing !== undefined) throw new Error(`${missing} was deleted`);
  }

  /** Stops writing to the open files after a failure of the disk, which may have lost their last changes. */
  async giveUp(): Promise<void> {
    const [current, checkpoint] = [this.#current, this.#checkpoint];
    this.#failRequests();
    for (const file of this.open) await ignoreErrors(file.close());
    // The synced part of the current file is intact, and is needed until the next checkpoint is complete.
    if (current !== undefined) this.#older.push(current.stored);
    this.#olderWrites = current?.written ?? this.#olderWrites;
    if (checkpoint !== undefined) await ignoreErrors(this.#options.disk.remove(checkpointName(checkpoint.number)));
    this.#current = undefined;
    this.#checkpoint = undefined;
  }

  async close(): Promise<void> {
    this.#failRequests();
    await this.#removal;
    for (const file of this.open) await file.close();
  }

  /**
   * Creates the next file.
   * @param base the writes that the earlier files contain; omitted for a checkpoint, which needs no earlier file
   */
  #create(base?: VersionVector): Promise<OpenJournal> {
    const place = { ...this.#options, replacesFrom: this.#replacesFrom };
    return OpenJournal.create(this.#replica, place, ++this.#lastNumber, base);
  }
}
