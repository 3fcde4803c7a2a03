/**
 * Divides the processor time between the journal and the rest of the process.
 *
 * The journal writes changes in groups: everything that changes while one group is written forms the next group. It
 * encodes a group in runs of a few milliseconds, with pauses in which the node serves clients and peers. Most groups
 * take one run. Example: encoding a group took 1 ms, so the next group begins after 20 ms.
 */

/** Usual length of a run, in milliseconds. */
export const RUN_MS = 4;
/** The runs of a large group become longer: a run may take this fraction of the time since the group began. */
const SHARE_OF_AGE = 1 / 20;
/** Pause between the runs of a large group, in milliseconds. */
export const PAUSE_MS: number = 2 * RUN_MS;
const MIN_CHECKPOINT_RUN_MS = 0.1;
/** The pause after a group is this multiple of its encoding time, so the journal takes about 5% of the CPU time. */
const GROUP_PAUSE_FACTOR = 20;
/** Caps the pause after a group, for the changes that no answer waits for, such as those of other nodes. */
const MAX_GROUP_PAUSE_MS = 25;

export class JournalPace {
  readonly #now: () => number;
  /** The end of the last run. */
  #encodedAt = 0;
  #groupBegan = 0;
  #nextGroupAt = Number.NEGATIVE_INFINITY;

  /** @param now monotonic time in milliseconds */
  constructor(now: () => number) {
    this.#now = now;
  }

  /** The remaining pause before the next group, in milliseconds. The journal skips it if a client waits for a sync. */
  get groupWaitMs(): number {
    return Math.max(0, this.#nextGroupAt - this.#now());
  }

  /**
   * Returns the time budget of the run that begins now, which is at least RUN_MS. The budget grows with the age of the
   * group, so that an application that writes constantly cannot outrun the journal. The growth is capped at the length
   * of the preceding pause.
   *
   * Example: a group began 400 ms ago, and the last pause took 30 ms. The budget is min(400 / 20, 30) = 20 ms.
   */
  beginRun(isNewGroup: boolean): number {
    const now = this.#now();
    if (isNewGroup) this.#groupBegan = now;
    const groupAgeMs = now - this.#groupBegan;
    return Math.max(RUN_MS, Math.min(now - this.#encodedAt, groupAgeMs * SHARE_OF_AGE));
  }

  /**
   * Returns how long this run may encode a checkpoint, the copy of all data that will replace the journal's older files.
   * Each run first appends new changes to the current file, and then continues the checkpoint.
   *
   * Most of the checkpoint is encoded in the background. A run adds twice the time of the changes: the checkpoint has to
   * contain them too, so it must outpace them. Until it is complete, no tombstone can be dropped.
   * @param changesMs the time spent on encoding the changes
   * @param budgetMs the time that was allowed for the changes
   */
  budgetOfCheckpoint(changesMs: number, budgetMs: number): number {
    return Math.max(MIN_CHECKPOINT_RUN_MS, 2 * Math.min(changesMs, budgetMs));
  }

  /** Records that changes were encoded and handed to the disk from `began` until now. */
  noteEncoded(began: number): void {
    this.#encodedAt = this.#now();
    this.#nextGroupAt = this.#encodedAt + Math.min(MAX_GROUP_PAUSE_MS, GROUP_PAUSE_FACTOR * (this.#encodedAt - began));
  }

  /** Lets an unfinished group continue, without the pause that separates two groups. */
  continueGroup(): void {
    this.#nextGroupAt = Number.NEGATIVE_INFINITY;
  }
}
