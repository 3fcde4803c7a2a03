/**
 * The data of a node on disk: the journal of its store and the table of its members, in one folder. Both are read when
 * the node starts, and closed when it stops.
 */
import { performance } from '../runtime/real-time.js';
import type { Engine } from '../../store/engine.js';
import { hasLeftOrWasEvicted } from '../../sync/membership/member-table.js';
import type { NodeLog } from '../runtime/log.js';
import { realTimers } from '../runtime/timers.js';
import type { Folder } from './disk.js';
import type { FsyncPolicy } from '../runtime/fsync-policy.js';
import { Journal } from './journal.js';
import { MemberFile, type SavedMembers } from './member-file.js';
import type { StorageStatus } from './storage-status.js';
import { readBootId, SpendingFile, syncNewestLog } from './spending-file.js';
import { AliveMark } from './alive-mark.js';
import { assert } from '../../base/assert.js';
import type { DiskPort } from '../../sync/options.js';
import { LostJournal } from './lost-journal.js';
import { ignoreErrors } from './open-journal.js';
import { Turn } from '../../system/turn.js';
import { Recovery } from './recovery.js';

export interface StoredDataOptions {
  readonly folder: Folder;
  readonly store: Engine;
  readonly cluster: string;
  readonly fsync: FsyncPolicy;
  readonly log: NodeLog;
  /** Called when further changes are on disk. */
  readonly onSynced: () => void;
  /** Called regularly while the folder is read. Throws OUT_OF_MEMORY if the data does not fit. */
  readonly checkMemory: () => void;
  /** The memory that tombstones (ghosts) may take while the folder is read, in bytes. */
  readonly ghostBytes: number;
  /** The least growth of the journal between two checkpoints, if not the usual one. */
  readonly checkpointBytes?: number;
  /** Whether the node has no listener and no addresses to join, so that its cluster consists of itself. */
  readonly isAlone: () => boolean;
  /** Whether the node has addresses of other nodes, which may have the data that the disk has lost. */
  readonly hasSeeds: boolean;
  /** Whether to start from a damaged or lost journal even if no other node can supply the lost data. */
  readonly acceptDamage: boolean;
}

/** Old data that a reset, a split or a damaged journal has left for the operator. */
const SET_ASIDE = /\.(?:evicted|damaged|reset)$|^before-split-/;
const UNREAD = { bytes: 0, missingBytes: 0, checkpoint: undefined, problem: undefined, damage: undefined };

export class StoredData implements DiskPort {
  readonly members: MemberFile;
  readonly aliveMark: AliveMark;
  readonly #options: StoredDataOptions;
  /** Set while the folder is being read. */
  #recovery: Recovery | undefined;
  #journal: Journal | undefined;
  #spending: SpendingFile | undefined;
  #loss: LostJournal | undefined;
  #forgettingLoss: Promise<void> | undefined;

  constructor(options: StoredDataOptions) {
    const { folder, store, log, isAlone } = options;
    this.#options = options;
    // Tell replication that the writes of this process survive a restart, under its current actor (writer id).
    store.host.isActorOnDisk = true;
    this.aliveMark = new AliveMark(folder);
    this.members = new MemberFile(folder, log, isAlone);
  }

  get journal(): Journal {
    assert(this.#journal !== undefined, 'the journal is used only after the folder was read');
    return this.#journal;
  }

  isPending(dot: number): boolean {
    return this.journal.isPending(dot);
  }

  requestSync(): void {
    this.journal.requestSync();
  }

  get status(): StorageStatus {
    const { folder, fsync } = this.#options;
    const status = this.#journal?.status ?? { ...UNREAD, read: this.#recovery?.progress ?? 0 };
    return { folder: folder.path, fsync, ...status };
  }

  problems(): string[] {
    return this.#loss === undefined ? [] : [`BAD_DATA_FOLDER: ${this.#loss.description}`];
  }

  /** Call it in each step of a ready node. @param suppliers as for `LostJournal.isRefilled` */
  checkRefill(suppliers: () => readonly number[]): void {
    if (this.#loss?.isRefilled(suppliers(), this.journal) !== true) return;
    this.#options.log.info({}, 'the data folder is refilled');
    this.acceptLoss();
  }

  /** Ends the report of a lost journal. */
  acceptLoss(): void {
    this.#forgettingLoss ??= this.#loss?.forget();
    this.#loss = undefined;
  }

  /**
   * Reads the data into the store, which must be empty. Returns the members that the node knew before it stopped.
   * Errors: BAD_DATA_FOLDER, also for damaged data, unless another node may have it or the operator accepts the loss.
   */
  async read(): Promise<SavedMembers | undefined> {
    const { folder, store, fsync, log, acceptDamage } = this.#options;
    const began = performance.now();
    await ignoreErrors(syncNewestLog(folder));
    const members = await this.members.load();
    // Damage is tolerated if there are other nodes, because replication may bring the lost data back.
    const hasOthers = this.#options.hasSeeds || members?.rows.some((row) => !hasLeftOrWasEvicted(row)) === true;
    const options = { ...this.#options, disk: folder, timers: realTimers, now: () => performance.now() };
    this.#recovery = new Recovery(store.replica, { ...options, acceptDamage: acceptDamage || hasOthers });
    const recovered = await this.#recovery.run();
    const { files, torn, damage } = recovered;
    this.#loss = await LostJournal.find(folder, store.replica, members);
    if (this.#loss !== undefined) log.error({ code: 'BAD_DATA_FOLDER' }, this.#loss.description);
    if (acceptDamage) this.acceptLoss();
    const journal = (this.#journal = await Journal.open(recovered, options));
    this.#recovery = undefined;
    // Otherwise a crash could leave other files without a journal, which looks like a loss.
    if (files.length === 0) await journal.save(/* needsFile */ true);
    store.rights.evidence.spendingRecord = this.#spending = new SpendingFile(store.replica, {
      folder: folder.path,
      journal,
      syncs: fsync === 'always',
      timers: realTimers,
      bootId: readBootId(),
    });
    await this.#spending.load();
    const ms = Math.round(performance.now() - began);
    const { bytes } = this.journal.status;
    log.info({ folder: folder.path, keys: store.replica.keyCounts.total, bytes, ms }, 'read the data folder');
    // `torn` describes files with an incomplete last record. Unlike `damage`, that is normal after a loss of power.
    for (const end of torn) log.warn({}, `${end}, as after a loss of power`);
    if (damage !== undefined) log.error({ code: 'BAD_DATA_FOLDER' }, damage);
    return members;
  }

  /** Rewrites the files that can have deleted data. Returns what is left, in sentences. */
  async rewrite(): Promise<string[]> {
    const { store } = this.#options;
    const left: string[] = [];
    if (!(await this.journal.rewrite()))
      left.push(`its journal could not be rewritten: ${this.journal.status.problem ?? 'the volume lacks room'}`);
    const { disk } = store.host;
    if (disk !== undefined && !(await new Turn().run(disk.scrub()))) left.push('its spill file could not be rewritten');
    return left;
  }

  /** Names the old files that no rewrite removes, in a sentence if there are any. */
  async setAside(): Promise<string[]> {
    const { folder } = this.#options;
    const old = (await folder.names()).filter((name) => SET_ASIDE.test(name));
    return old.length > 0 ? [`it keeps ${old.join(', ')} in ${folder.path} for you; delete them`] : [];
  }

  /** Flushes the last changes and unlocks the folder. Returns whether the folder has all writes. */
  async close(isEvicted: boolean): Promise<boolean> {
    const { folder, log } = this.#options;
    let isSaved = true;
    await this.journal.close().catch((error: unknown) => {
      isSaved = false;
      log.error({ code: 'DISK_FAILED', error: String(error) }, 'the last writes are not on disk');
    });
    await this.#closeOtherFiles(isSaved && !isEvicted);
    await folder.close();
    return isSaved;
  }

  /** After a failed start: closes the files without saving. The folder stays locked. */
  async abandon(): Promise<void> {
    await ignoreErrors(this.#journal?.abandon());
    await this.#closeOtherFiles(/* isSaved */ false);
  }

  async #closeOtherFiles(isSaved: boolean): Promise<void> {
    await this.members.close();
    await this.#spending?.close(isSaved);
    await this.aliveMark.close();
    await this.#forgettingLoss;
  }
}
