/**
 * Keeps a replica on disk, as an append-only journal of its changes. From time to time a *checkpoint*, a copy of all
 * data, replaces the older files. This file schedules the writes, syncs and retries; journal-files.ts manages the
 * files.
 *
 * The disk is treated as a peer. While one group of changes is being written, further changes accumulate and form the
 * next group, so a slow disk costs no memory and a counter that is incremented constantly costs one entry per group.
 * Example: a counter is incremented a thousand times while the disk writes a group. The next group contains the counter
 * once, with its latest state.
 *
 * The journal works in *runs*, one at a time: a run encodes changes for a few milliseconds, appends them, and syncs
 * (calls `fsync`) if necessary. Most groups take one run. A *large* group takes several, during which `writer.isBusy`
 * is true. Encoding takes CPU time from clients, so the journal pauses between runs; journal-pace.ts computes how long.
 *
 *   the node starts             `open` continues the files that recovery.ts has read
 *   data may have changed       `step` begins a run (`#run`) if there is work
 *   an answer waits             `#writeForAnswers` appends at the end of the turn, also while a run waits for `fsync`
 *   a client waits for disk     `requestSync` begins a run that syncs, without a pause
 *   the node stops              `save` runs until all changes are synced; `close` also closes the files
 *
 * Three version vectors show how far the changes have come. Each is at most the one before:
 *
 *   `writer.top` of a file      encoded (sync/journal/journal-writer.ts)
 *   `written` of a file         appended to the file; survives a crash of the process, and may be answered
 *   `synced`                    confirmed by `fsync`; survives a loss of power
 *
 * Changes go to the *current* file. A checkpoint is written in slices beside that file, and replaces it when complete,
 * without a fork, a pause or a second copy in memory. Most of it is encoded in the background (runtime/background.ts).
 *
 * If the disk fails, the node continues in memory. A file with a failed write or `fsync` is never trusted again: as
 * soon as the disk accepts data, a new checkpoint is written to a new file.
 *
 * Invariants:
 *   - `synced` covers a change only if an `fsync` has confirmed it, and all earlier files are synced too;
 *   - a tombstone is dropped from memory only after the journal has encoded its removal (`encodedRemovals`);
 *   - while other work blocks encoding (`#cannotEncode`), a timer separates the runs, so that this work can finish.
 *
 * Source: the state of `fsync` after an error: Rebello et al., "Can Applications Recover from fsync Failures?", USENIX
 * ATC 2020.
 */
import { queueMicrotask, setImmediate } from '../runtime/real-time.js';
import { MerganserError } from '../../base/error.js';
import { VersionVector } from '../../crdt/version-vector.js';
import type { Replica } from '../../store/replica/replica.js';
import type { DiskPort } from '../../sync/options.js';
import { background, type BackgroundTask } from '../runtime/background.js';
import type { Timers } from '../runtime/timers.js';
import type { FsyncPolicy } from '../runtime/fsync-policy.js';
import { AnswerGate } from './answer-gate.js';
import { JournalFiles, type JournalFilesOptions } from './journal-files.js';
import { JournalPace, PAUSE_MS } from './journal-pace.js';
import { ignoreErrors, type OpenJournal } from './open-journal.js';
import type { Recovered } from './recovery.js';
import { isOutOfRoom, isOverQuota } from './volume.js';

/** With the policy `1s`, the longest time from a write to its `fsync`. */
const SYNC_MS = 1000;
/**
 * An append costs as much CPU time as several writes, because another thread makes it. So while this many writers are
 * active, it waits for all of them, for at most GATHER_MS.
 */
const MIN_GATHERED = 4;
const GATHER_MS = 1;
/** The pause after a failure of the disk. */
const RETRY_MS = 5000;
/** If a run waits this long for the disk, `status` reports a problem. */
const HANG_MS = 5000;
/** Time between two checks whether the files still exist, if nothing is written. */
const CHECK_MS = 5000;
/** A checkpoint is due when the appended changes exceed both this size and the size of the last checkpoint. */
const MIN_CHECKPOINT_BYTES = 64 << 20;
/** A checkpoint is synced each time it has grown by this size. One long sync at its end would stall all appends. */
const CHECKPOINT_SYNC_BYTES = 8 << 20;
/** The run of a checkpoint on a small volume. A slow checkpoint grows, because it repeats the keys that change. */
const HURRIED_RUN_MS = 40;

export interface JournalOptions extends JournalFilesOptions {
  readonly fsync: FsyncPolicy;
  readonly timers: Timers;
  /** Monotonic time in milliseconds. */
  readonly now: () => number;
  /** Called when `synced` has advanced. The node then answers the clients that wait (cluster/durability.ts). */
  readonly onSynced: () => void;
  /** By default `MIN_CHECKPOINT_BYTES`. */
  readonly checkpointBytes?: number;
}

export interface JournalStatus {
  /** Size of the files in bytes. */
  readonly bytes: number;
  /** The bytes that the volume should gain, because a checkpoint may not fit; else 0. */
  readonly missingBytes?: number;
  /** The written fraction of the checkpoint in progress, from 0 to 1; undefined if none is in progress. */
  readonly checkpoint: number | undefined;
  /** Why new writes are in memory only. */
  readonly problem: string | undefined;
  /** Set while writes are answered before the operating system has them, because the disk has failed or lags. */
  readonly answersFromMemory?: true;
  /** Damage that was found when the node started; the changes after the damaged position were not loaded. */
  readonly damage: string | undefined;
  /** The progress of recovery: the fraction of the files that a starting node has read, from 0 to 1. */
  readonly read: number;
}

export class Journal implements DiskPort {
  readonly answerGate: AnswerGate;
  readonly #options: JournalOptions;
  readonly #replica: Replica;
  readonly #pace: JournalPace;
  readonly #minCheckpointBytes: number;
  readonly #files: JournalFiles;
  #activeRun: Promise<void> | undefined;
  #activeRunBeganAt = 0;
  /** The append of `#writeForAnswers` in progress. Never rejects. */
  #answersWrite: Promise<void> | undefined;
  #isAnswersWriteScheduled = false;
  /** How many answers waited at the end of the last such append; 0 if they were few. */
  #expectedAnswers = 0;
  #cancelGathering: (() => void) | undefined;
  /** The encoding time of those appends since the last run; undefined if there were none. */
  #answersMs: number | undefined;
  #lastStepAt = 0;
  /** Whether the next run begins without a pause, because a caller waits for a sync. */
  #skipsNextPause = false;
  /** The replica's version vector at the last sync request. The request is fulfilled once `synced` covers it. */
  #syncRequestedUpTo: VersionVector = new VersionVector();
  #isSyncMicrotaskQueued = false;
  /** Set while the timer of the fsync policy `1s` is pending. */
  #cancelSyncTimer: (() => void) | undefined;
  /** Set while the timer of `#stepAfter` is pending. */
  #cancelStepTimer: (() => void) | undefined;
  /** The time of the last check whether the files still exist. */
  #filesCheckedAt = Number.NEGATIVE_INFINITY;
  /** After a failure of the disk, nothing is written before this time. */
  #retryAt = Number.NEGATIVE_INFINITY;
  /** Why the latest writes are not on disk; undefined once everything is there again. */
  #problem: string | undefined;
  #isClosed = false;
  /** Damage that was found at the start. */
  readonly #damage: string | undefined;
  /** How often the journal has written all data again after a failure of the disk. */
  repairs = 0;
  /** Everything up to this version vector survives a loss of power. */
  synced: VersionVector = new VersionVector();

  private constructor(recovered: Recovered, options: JournalOptions) {
    this.#replica = recovered.replica;
    this.#damage = recovered.damage;
    this.#options = options;
    this.#files = new JournalFiles(recovered, options);
    this.#pace = new JournalPace(options.now);
    this.#minCheckpointBytes = options.checkpointBytes ?? MIN_CHECKPOINT_BYTES;
    const { replica } = recovered;
    const gated = {
      lastDot: () => replica.vv.get(replica.self),
      writtenDot: () => (this.#files.current?.written ?? this.synced).get(replica.self),
      hasStopped: () => this.#problem !== undefined || this.#isClosed,
      requestWrite: () => this.#requestWrite(),
    };
    this.answerGate = new AnswerGate(gated, options.timers, options.log);
  }

  /** The journal has encoded the removals up to this version vector, so the replica may drop their tombstones. */
  get encodedRemovals(): VersionVector {
    const { current, checkpoint } = this.#files;
    // No removal may be dropped while a checkpoint is being encoded. An empty vector covers none.
    if (checkpoint !== undefined && !checkpoint.isComplete) return new VersionVector();
    const file = current ?? checkpoint;
    // Without a file, the disk has failed. The next file will be a checkpoint, which needs no earlier removals.
    return file === undefined ? this.#replica.vv : file.writer.top;
  }

  /**
   * An error message if the disk hangs, as a disconnected network volume does. The wait is measured up to the last
   * `step`, not up to now, so that a blocked event loop is not mistaken for a hanging disk.
   */
  get #hangProblem(): string | undefined {
    const ms = this.#activeRun === undefined ? 0 : this.#lastStepAt - this.#activeRunBeganAt;
    return ms < HANG_MS ? undefined : `the disk has not answered for ${Math.floor(ms / 1000)} s`;
  }

  /** Whether the disk has stopped answering. `save` and `close` wait for it nevertheless. */
  get isSilent(): boolean {
    return this.#hangProblem !== undefined;
  }

  get status(): JournalStatus {
    return {
      bytes: this.#files.bytes,
      missingBytes: this.#files.missingBytes,
      checkpoint: this.#files.checkpoint?.writer.progress,
      problem: this.#problem ?? this.#hangProblem,
      ...(this.answerGate.answersFromMemory && !this.#isClosed && { answersFromMemory: true }),
      damage: this.#damage,
      read: 1,
    };
  }

  /**
   * The only way to a journal, so that none can write a half-read store. A disk that can be read but not written is no
   * error here: the node continues in memory.
   */
  static async open(recovered: Recovered, options: JournalOptions): Promise<Journal> {
    const journal = new Journal(recovered, options);
    try {
      await journal.#files.syncRecovered(recovered);
      journal.synced = recovered.replica.vv.clone();
      await journal.#files.continueAfter(recovered);
    } catch (error) {
      await journal.#handleFailure(error as Error);
    }
    return journal;
  }

  /** Begins a run if there is something to write, unless one is in progress. The driver calls this after writes. */
  step(): void {
    this.#lastStepAt = this.#options.now();
    if (this.#activeRun !== undefined || this.#isClosed || !this.#hasWork) return;
    const { groupWaitMs } = this.#pace;
    if (groupWaitMs > 0 && !this.#skipsNextPause) return this.#stepAfter(groupWaitMs);
    this.#activeRunBeganAt = this.#lastStepAt;
    this.#activeRun = this.#run().finally(() => this.#endRun());
  }

  /** All writes of one turn of the event loop share an append, and so do those that arrive during an append. */
  #requestWrite(): void {
    if (this.#isAnswersWriteScheduled || this.#files.current?.isWriting === true) return;
    if (this.answerGate.waiting < this.#expectedAnswers) {
      this.#cancelGathering ??= this.#options.timers.after(GATHER_MS, this.#writeForAnswers, /* keepsAlive */ true);
      return;
    }
    this.#isAnswersWriteScheduled = true;
    setImmediate(this.#writeForAnswers);
  }

  /** Appends to the current file for the answers that wait. If that is impossible now, the runs release them. */
  readonly #writeForAnswers = (): void => {
    this.#isAnswersWriteScheduled = false;
    this.#cancelGathering?.();
    this.#cancelGathering = undefined;
    const { current, checkpoint, isRoomReserved } = this.#files;
    if (this.answerGate.waiting === 0 || current?.isWriting === true) return;
    // A complete checkpoint is about to replace the current file, and would lack what is appended now.
    const isReplaced = checkpoint?.isComplete === true;
    if (current === undefined || current.hasFailed || isReplaced || isRoomReserved || this.#cannotEncode)
      return this.#stepAfter(PAUSE_MS);
    const endWrite = (tookMs: number): void => {
      this.#answersWrite = undefined;
      const { waiting } = this.answerGate;
      this.#expectedAnswers = waiting < MIN_GATHERED ? 0 : waiting;
      this.answerGate.release();
      this.#answersMs = (this.#answersMs ?? 0) + tookMs;
      // A run must follow, for the sync, the checkpoint and the failure that may be due.
      this.#stepAfter(PAUSE_MS);
    };
    const budgetMs = this.#pace.beginRun(!current.writer.isBusy);
    this.#answersWrite = current.write(budgetMs, this.#options.now).then(endWrite, () => endWrite(0));
  };

  /** Schedules the next run: at once for a request to sync, and after a pause for unfinished work or new changes. */
  #endRun(): void {
    this.#activeRun = undefined;
    if (this.#hasUnfinishedWork) this.#pace.continueGroup();
    const mustContinue =
      this.#skipsNextPause || this.#hasUnfinishedWork || this.#hasUnwrittenChanges || this.#answersMs !== undefined;
    if (!mustContinue) return;
    if (this.#cannotEncode) this.#stepAfter(PAUSE_MS);
    else if (this.#skipsNextPause) this.step();
    else this.#stepAfter(this.#isUrgent ? 0 : PAUSE_MS);
  }

  /** Encodes the checkpoint between the runs, which append the result. */
  readonly #checkpointing: BackgroundTask = {
    run: (hasTime) => !this.#isClosed && this.#files.checkpoint?.encodeAhead(hasTime, this.#options.now) === true,
  };

  /**
   * Whether the replica is in the middle of an atomic change that takes many steps: merging a large batch of changes
   * (frame) from a peer. Nothing can be encoded until that change is complete.
   */
  get #cannotEncode(): boolean {
    return this.#replica.unmergedCells > 0;
  }

  /** Calls `step` after `ms`, unless a call is already scheduled. */
  #stepAfter(ms: number): void {
    if (this.#cancelStepTimer !== undefined || this.#isClosed) return;
    const step = (): void => {
      this.#cancelStepTimer = undefined;
      this.step();
    };
    // The timer keeps the process alive, so that a program that never closes its node still writes the last changes.
    const keepsAlive = true;
    this.#cancelStepTimer = this.#options.timers.after(ms, step, keepsAlive);
  }

  /** Whether the next run has to continue a checkpoint or a large group. */
  get #hasUnfinishedWork(): boolean {
    const { current, checkpoint } = this.#files;
    return checkpoint !== undefined || current?.writer.isBusy === true;
  }

  get #hasUnwrittenChanges(): boolean {
    const { current } = this.#files;
    return current !== undefined && !current.written.covers(this.#replica.vv);
  }

  /**
   * Whether a large group is in its last phase, in which it re-encodes the cells that have changed meanwhile. The
   * journal must not pause in this phase, or clients could change cells faster than they are encoded.
   */
  get #isUrgent(): boolean {
    return this.#files.open.some(({ writer }) => writer.isUrgent);
  }

  /**
   * Whether this node's write with the sequence number `dot` still awaits its sync. False while the disk has failed.
   */
  isPending(dot: number): boolean {
    return this.#problem === undefined && this.synced.get(this.#replica.self) < dot;
  }

  /** Calls `fsync` as soon as all changes up to now are written, regardless of the policy. */
  requestSync(): void {
    if (this.#isSyncMicrotaskQueued) return;
    this.#isSyncMicrotaskQueued = true;
    // Defer to a microtask: the caller may be within a transaction, and no change may be encoded before that ends.
    queueMicrotask(() => {
      this.#isSyncMicrotaskQueued = false;
      this.#beginSync();
    });
  }

  #beginSync(): void {
    this.#skipsNextPause = true;
    this.#syncRequestedUpTo = this.#replica.vv.clone();
    this.step();
  }

  /** Whether the last call of `requestSync` is not fulfilled yet. A large group takes several runs until then. */
  get #hasOpenSyncRequest(): boolean {
    return !this.synced.covers(this.#syncRequestedUpTo);
  }

  /**
   * Writes and syncs all changes up to now. Returns whether the disk has them.
   * @param needsFile whether the folder must have a journal even if there are no changes
   */
  async save(needsFile = false): Promise<boolean> {
    const vv = this.#replica.vv.clone();
    const isSaved = (): boolean => this.synced.covers(vv) && (!needsFile || this.#files.hasJournal);
    // Cancel the backoff, in order to try once more even if the disk has just failed.
    this.#retryAt = Number.NEGATIVE_INFINITY;
    while (!isSaved() && !this.#isBackingOff && !this.#isClosed) {
      // Finish merging large frames, because they block encoding (`#cannotEncode`). Another one can arrive during a run.
      this.#replica.finishMerging();
      this.#beginSync();
      await this.#activeRun;
    }
    return isSaved();
  }

  /** Writes a checkpoint now. Resolves with whether it has replaced the present files. */
  async rewrite(): Promise<boolean> {
    if (this.#isClosed) return false;
    const replaced = this.#files.replaceAll();
    this.step();
    return replaced;
  }

  /** Saves all changes and closes the files. Errors: DISK_FAILED. */
  async close(): Promise<void> {
    const isSaved = await this.save();
    await this.#answersWrite;
    // The end mark lets the next start detect damage anywhere in the synced data.
    if (isSaved) await ignoreErrors(this.#files.current?.markEnd());
    await this.abandon();
    if (!isSaved) throw new MerganserError('DISK_FAILED', this.#problem ?? 'not all is written');
  }

  /** Closes the files without saving further changes. */
  async abandon(): Promise<void> {
    this.#isClosed = true;
    this.#cancelSyncTimer?.();
    this.#cancelStepTimer?.();
    await this.#activeRun;
    await this.#answersWrite;
    this.answerGate.release();
    await this.#files.close();
  }

  get #isBackingOff(): boolean {
    return this.#options.now() < this.#retryAt;
  }

  get #hasWork(): boolean {
    if (this.#isBackingOff) return false;
    const { current, checkpoint } = this.#files;
    // There is no current file in a new folder, or after a failure of the disk. A checkpoint then creates one.
    const hasCheckpointWork = current === undefined || checkpoint !== undefined || this.#files.isCheckpointRequested;
    if (hasCheckpointWork || this.#answersMs !== undefined) return true;
    const mustSync = this.#hasOpenSyncRequest && !this.synced.covers(current.written);
    return this.#hasUnwrittenChanges || mustSync || this.#mustCheckFiles;
  }

  get #mustCheckFiles(): boolean {
    return this.#options.now() - this.#filesCheckedAt >= CHECK_MS;
  }

  /** Writes the next part of all open files, and syncs them if necessary. */
  async #run(): Promise<void> {
    // Reset now, so that a request that arrives from now on causes another run.
    this.#skipsNextPause = false;
    try {
      await this.#writeFiles();
      const { current } = this.#files;
      if (current !== undefined) await this.#syncIfDue(current);
      // Without a current file, a sync request must wait for the whole checkpoint, so continue without a pause.
      else this.#skipsNextPause = this.#hasOpenSyncRequest;
    } catch (error) {
      await this.#handleFailure(error as Error);
    }
  }

  /** Appends changes to the current file, and begins or continues a checkpoint if one is due. */
  async #writeFiles(): Promise<void> {
    const files = this.#files;
    if (this.#answersWrite !== undefined) await this.#answersWrite;
    const answersMs = this.#answersMs ?? 0;
    this.#answersMs = undefined;
    const isNewGroup = (files.current ?? files.checkpoint)?.writer.isBusy !== true;
    const budgetMs = this.#pace.beginRun(isNewGroup);
    // After a failure of the disk, no file is open.
    if (files.open.length === 0) await files.beginCheckpoint();
    const { current, checkpoint } = files;
    // New changes go to the current file first. Without a current file, the checkpoint gets the whole budget.
    let checkpointBudgetMs = budgetMs;
    if (current !== undefined && !files.isRoomReserved) {
      const changesMs = await this.#append(current, budgetMs);
      checkpointBudgetMs = this.#pace.budgetOfCheckpoint(changesMs + answersMs, budgetMs);
    }
    if (files.isShortOfRoom) checkpointBudgetMs = Math.max(checkpointBudgetMs, HURRIED_RUN_MS);
    if (checkpoint !== undefined) await this.#writeCheckpoint(checkpoint, checkpointBudgetMs);
    await files.measureRoom(this.#mustCheckFiles);
    if (checkpoint === undefined && files.needsCheckpoint(this.#minCheckpointBytes)) await files.beginCheckpoint();
  }

  /** Encodes changes for about `budgetMs`, and appends them to the file. Returns the time that encoding took. */
  async #append(file: OpenJournal, budgetMs: number): Promise<number> {
    const tookMs = await file.write(budgetMs, this.#options.now, (began) => this.#pace.noteEncoded(began));
    this.answerGate.release();
    return tookMs;
  }

  /** Writes the next part of the checkpoint. Once complete, the checkpoint becomes the current file. */
  async #writeCheckpoint(checkpoint: OpenJournal, budgetMs: number): Promise<void> {
    try {
      await this.#append(checkpoint, budgetMs);
      if (!checkpoint.isComplete && checkpoint.unsyncedBytes >= CHECKPOINT_SYNC_BYTES) await checkpoint.sync();
    } catch (error) {
      if (isOutOfRoom(error) && (await this.#files.postpone(checkpoint, isOverQuota(error)))) return;
      throw error;
    }
    if (!checkpoint.isComplete) return background.add(this.#checkpointing);
    await this.#answersWrite;
    // Answers may append to the file again before `adopt` returns, and those are not synced.
    const { written } = checkpoint;
    await this.#files.adopt(checkpoint);
    this.#noteSynced(written);
  }

  /** Syncs the file if the policy or a client requires it. */
  async #syncIfDue(file: OpenJournal): Promise<void> {
    const { fsync, timers } = this.#options;
    if (this.#mustCheckFiles) await this.#checkFilesExist(/* isRoutine */ true);
    const { written } = file;
    if (this.synced.covers(written)) return;
    if (fsync === 'always' || this.#hasOpenSyncRequest) {
      await Promise.all([file.sync(), this.#checkFilesExist()]);
      this.#noteSynced(written);
    } else if (fsync === '1s') {
      this.#cancelSyncTimer ??= timers.after(SYNC_MS, () => {
        this.#cancelSyncTimer = undefined;
        this.requestSync();
      });
    }
  }

  /** Throws if a file was deleted. Writes to a deleted file succeed, so only this check reveals the loss. */
  async #checkFilesExist(isRoutine = false): Promise<void> {
    this.#filesCheckedAt = this.#options.now();
    await this.#files.checkNames(isRoutine);
  }

  /** Records that the disk has everything up to this version vector. */
  #noteSynced(vv: VersionVector): void {
    this.synced = vv.clone();
    if (this.#problem !== undefined) {
      this.repairs++;
      this.#options.log.info({}, 'all data is on disk again');
    }
    this.#problem = undefined;
    this.answerGate.release();
    this.#options.onSynced();
  }

  /** Gives up the files that are being written. The node continues in memory, and tries again later. */
  async #handleFailure(error: Error): Promise<void> {
    const { log, now } = this.#options;
    if (this.#problem === undefined)
      log.error({ code: 'DISK_FAILED', error: error.message }, 'cannot write to the data folder');
    const cause = isOverQuota(error) ? 'EDQUOT: disk quota exceeded' : error.message;
    this.#problem = cause + (isOutOfRoom(error) ? '; delete keys, or enlarge the volume to three times the data' : '');
    this.#retryAt = now() + RETRY_MS;
    this.answerGate.release();
    await this.#answersWrite;
    await this.#files.giveUp();
  }
}
