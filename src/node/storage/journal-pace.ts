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
/**
 * Pause after a group, as a multiple of the time that the process spent on it, and its limit in milliseconds: the
 * journal takes a twentieth of the time, and a killed process loses only its last milliseconds.
 */
const GROUP_PAUSE_FACTOR = 20;
const MAX_GROUP_PAUSE_MS = 25;

/**
 * How long a checkpoint may be encoded in a run, after the changes for the current file. It must contain these changes
 * too, and it keeps all tombstones in memory until it is complete. So it gets twice their time in addition.
 * @param changesMs the time that the changes took @param budgetMs the time that they were meant to take
 */
export function budgetOfCheckpoint(changesMs: number, budgetMs: number): number {
  return RUN_MS + 2 * Math.min(changesMs, budgetMs);
}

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

  /** How long the next group must wait, in milliseconds, unless a client waits for it. */
  get groupWaitMs(): number {
    return Math.max(0, this.#nextGroupAt - this.#now());
  }

  /**
   * Returns how long encoding may take in the run that begins now. The time grows with the age of the group, so that
   * an application that writes constantly cannot outrun the journal. A longer run never exceeds the pause before it.
   * Example: a group began 400 ms ago, and the application has just worked for 30 ms. The run may take 20 ms.
   */
  beginRun(isNewGroup: boolean): number {
    const now = this.#now();
    if (isNewGroup) this.#groupBegan = now;
    const lastPauseMs = now - this.#encodedAt;
    const groupAgeMs = now - this.#groupBegan;
    return Math.max(RUN_MS, Math.min(lastPauseMs, groupAgeMs * SHARE_OF_AGE));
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
