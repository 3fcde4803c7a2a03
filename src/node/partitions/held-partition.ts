/**
 * A partition that this node holds, from the decision to fetch it until its data is deleted:
 *
 *   copying or loading ──► serving ──► dropping ──► deleted
 *
 * To drop the partition, its copy leaves the other copies, which refuses all further writes. The data is deleted only
 * after a serving copy has confirmed that it has every write, on its disk if it has one. Without that confirmation, a
 * new copy is opened with the same data, and serves again.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { MerganserError } from '../../base/error.js';
import { MAX_SNAPSHOT_MS } from '../../base/limits.js';
import type { CopyState } from '../../sync/partitions/partition-map.js';
import { Copy, type CopyContext } from './copy.js';
import { Pins } from './pins.js';
import type { Predecessor } from '../assembly/predecessor.js';

/** How long a copy that is dropped waits until another one has acknowledged its writes. */
const LEAVE_MS = 5_000;
/** The pause after a failure of the disk, or of a drop. */
const RETRY_MS = 2_000;
/** Less than the time for which `merganser leave` waits for progress. */
const SNAPSHOT_IN_LEAVE_MS = 20_000;

export class HeldPartition {
  readonly partition: number;
  /** Undefined once the partition is deleted. */
  state: CopyState | undefined;
  /** Undefined while the copy is being opened, and after it was closed. */
  copy: Copy | undefined;
  /** Why the copy cannot be opened or saved. */
  failure: MerganserError | undefined;
  /** Whether `close` must put a complete copy into `carried`, unless its folder has all data. */
  mustCarryData = false;
  carried: Predecessor | undefined;
  readonly pins: Pins = new Pins();
  readonly #context: CopyContext;
  readonly #changed: () => void;
  readonly #closing = new AbortController();
  /** The running transition. It never rejects. */
  #work: Promise<void>;
  /** The `repairs` of the copy's journal when its folder was last marked as complete; undefined if it never was. */
  #markedRepairs: number | undefined;
  /** The running `restoreMark`. It never rejects. */
  #marking: Promise<void> | undefined;
  /** The time of the first attempt to drop the partition, so that new snapshots cannot delay that for ever. */
  #dropBegan: number | undefined;
  #isAboutToServe = false;

  /**
   * @param isComplete whether the partition is new, or its data folder is complete
   * @param changed is called after each change of `state` or `copy`
   */
  constructor(context: CopyContext, partition: number, isComplete: boolean, changed: () => void) {
    this.#context = context;
    this.#changed = changed;
    this.partition = partition;
    this.state = isComplete ? 'loading' : 'copying';
    this.#work = this.#open(isComplete);
  }

  get problem(): string | undefined {
    return this.failure && `${this.failure.code}: ${this.failure.message}`;
  }

  /** Whether the copy can have writes of its own, now or in a moment. */
  get needsHandover(): boolean {
    return this.state !== 'copying' || this.#isAboutToServe;
  }

  /** The copy, if it accepts clients now. */
  get servingCopy(): Copy | undefined {
    const mayServe = this.state === 'serving' || this.state === 'dropping';
    return mayServe && this.copy?.service.isServing === true ? this.copy : undefined;
  }

  /** Lets an incomplete copy serve the data that it has, because an operator has given up the rest. */
  acceptAsComplete(): void {
    if (this.copy === undefined || this.state !== 'copying') return;
    this.copy.isComplete = true;
    this.#enter('loading');
  }

  /** Begins to drop a partition in the state `serving`. */
  drop(): void {
    this.#enter('dropping');
    this.#work = this.#drop(this.copy as Copy);
  }

  /**
   * Replaces a serving copy that all other copies refuse, with its data. They can take it for ended if its node was
   * restarted with a clock that is behind.
   */
  reopenIfRefused(): void {
    const { copy } = this;
    if (this.state !== 'serving' || copy?.parts.admin.refusal === undefined || this.#closing.signal.aborted) return;
    this.#enter('loading');
    this.#work = this.#closeCopy(copy).then(() => this.#open(/* isComplete */ true, copy));
  }

  /** Marks the folder again after the journal has repaired it, because the folder may have been deleted. */
  restoreMark(): void {
    const { copy } = this;
    if (copy === undefined || !this.#mayLackMark(copy)) return;
    this.#marking ??= this.#retryMark(copy);
  }

  async #retryMark(copy: Copy): Promise<void> {
    try {
      await this.#mark(copy);
    } catch (error) {
      const details = { code: 'DISK_FAILED', partition: this.partition, cause: String(error) };
      this.#context.options.log.error(details, 'cannot mark the folder of a partition as complete');
      await this.#pause();
    }
    this.#marking = undefined;
  }

  #mayLackMark({ parts }: Copy): boolean {
    return this.#markedRepairs !== undefined && this.#markedRepairs !== parts.dataFolder?.journal.repairs;
  }

  async #mark({ parts }: Copy): Promise<void> {
    const repairs = parts.dataFolder?.journal.repairs;
    await this.#context.folders?.mark(this.partition, true);
    this.#markedRepairs = repairs;
  }

  /** Closes the copy, and keeps its data folder. Returns an error if writes may be lost. */
  async close(): Promise<Error | undefined> {
    this.#closing.abort();
    // A copy that waits for data becomes ready only by chance, so that wait is ended.
    this.copy?.parts.readiness.stop();
    await this.#work;
    const { copy } = this;
    if (copy === undefined) return undefined;
    copy.node.exit.mustCarryData = this.mustCarryData && copy.isComplete;
    await this.#closeCopy(copy);
    if (copy.node.exit.carried !== undefined) this.carried = copy.node.asPredecessor;
    return copy.node.closeFailure;
  }

  async #open(isComplete: boolean, previous?: Copy): Promise<void> {
    await this.#retry(async () => {
      this.copy = await Copy.open(this.#context, this.partition, isComplete, previous);
    });
    const { copy } = this;
    if (copy === undefined) return;
    this.#enter(copy.isComplete ? 'loading' : 'copying');
    await this.#retry(async () => {
      await copy.node.ready();
      while (this.#context.hasHandedOver()) {
        await this.#pause();
        this.#closing.signal.throwIfAborted();
      }
      await this.#saveAndServe(copy);
    });
  }

  async #saveAndServe(copy: Copy): Promise<void> {
    const { dataFolder } = copy.parts;
    this.#isAboutToServe = true;
    try {
      if ((await dataFolder?.journal.save(/* needsFile */ true)) === false)
        throw new Error(`its disk does not accept the data: ${dataFolder?.status.problem}`);
      await this.#mark(copy);
      // A copy without a journal gets here only by a transfer, or by a reset of its partition.
      dataFolder?.acceptLoss();
      copy.isComplete = true;
      this.#enter('serving');
    } finally {
      this.#isAboutToServe = false;
    }
  }

  async #drop(copy: Copy): Promise<void> {
    const { folders, map, options, peers } = this.#context;
    const { partition } = this;
    const { sessions } = copy.service;
    const began = (this.#dropBegan ??= performance.now());
    sessions.delaysMove = (takenAt) => performance.now() - Math.min(takenAt, began) < this.#snapshotMs;
    await this.pins.released(this.#closing.signal, () => sessions.keepsSnapshots);
    let token: string | undefined;
    try {
      // Nodes that start together each create the partition, and their copies may not have met yet.
      await copy.parts.waits.waitUntil(() => copy.parts.replicator.membership.members.isAnyLinked, RETRY_MS);
      await copy.node.exit.leave(LEAVE_MS, /* force */ false, () => {
        token = copy.parts.engine.token();
      });
    } catch (error) {
      // The copy reports a failed leave, which would read as if the node had tried to leave.
      const cause = String(error).replace(/^.* stays in the cluster, because /, '');
      options.log.warn({ partition, cause }, 'cannot drop a partition yet');
      if (copy.service.isServing) {
        await this.#pause();
        if (map().placement[partition]?.includes(copy.node.name) === true) this.#dropBegan = undefined;
        return this.#enter('serving');
      }
    }
    await this.#closeCopy(copy);
    const keepers = map().keepers(partition);
    const near = keepers.filter(({ region }) => region === options.region);
    const asked = (near.length > 0 ? near : keepers).map(({ node }) => node);
    if (token === undefined || !(await peers.requestSave(asked, partition, token, this.#closing.signal))) {
      this.#enter('loading');
      return this.#open(/* isComplete */ true, copy);
    }
    await this.#retry(async () => folders?.remove(partition));
    options.log.debug({ partition, keepers: asked }, 'dropped a partition');
    this.#enter(undefined);
  }

  /** How long a drop waits for a snapshot, which cannot move to another copy. */
  get #snapshotMs(): number {
    const { engine, replicator } = this.#context.host;
    if (this.#closing.signal.aborted || engine.replica.host.memory.isMemoryFull()) return 0;
    return replicator.membership.own.announced === 'leaving' ? SNAPSHOT_IN_LEAVE_MS : MAX_SNAPSHOT_MS;
  }

  async #closeCopy(copy: Copy): Promise<void> {
    await copy.node.close();
    this.restoreMark();
    this.copy = undefined;
    copy.transport.closeAll();
    await this.#marking;
    this.#markedRepairs = undefined;
  }

  /** Repeats `work` until it succeeds, or the node stops. */
  async #retry(work: () => Promise<void>): Promise<void> {
    while (!this.#closing.signal.aborted) {
      try {
        await work();
        this.failure = undefined;
        return;
      } catch (error) {
        if (this.#closing.signal.aborted) return;
        const code = error instanceof MerganserError ? error.code : 'DISK_FAILED';
        const { message } = error as Error;
        const before = this.problem;
        this.failure = new MerganserError(code, `the copy of partition ${this.partition} cannot be used: ${message}`);
        if (this.problem !== before) this.#context.options.log.error({ code }, this.problem as string);
        await this.#pause();
      }
    }
  }

  async #pause(): Promise<void> {
    await pause(RETRY_MS, undefined, { signal: this.#closing.signal, ref: false }).catch(() => undefined);
  }

  #enter(state: CopyState | undefined): void {
    this.state = state;
    this.#changed();
  }
}
