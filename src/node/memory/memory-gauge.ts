/**
 * Tracks how much memory the node uses apart from garbage, and whether the node is full. It becomes full at 75 % of its
 * limit, and stays full until the use falls below 70 %. memory-limit.ts refuses writes during that time. A brief peak,
 * such as a large read, ends when the use is back at its earlier level.
 *
 * Garbage counts as used until V8 collects it, and a forced collection blocks the node. So the gauge forces a
 * collection only if the result can matter:
 *
 *   below 65 %   no collection. Every measurement is trusted, because the node has room even with its garbage
 *   from 65 %    a rise may be only garbage, so it is ignored until a collection confirms it. The gauge collects after
 *                each further 5 % of growth
 *   while full   the gauge collects repeatedly, with a back-off, because only a collection reveals that deletions or
 *                the end of a large read have freed memory
 *
 * `MemorySource` offers two figures. `inUse` is cheap, and serves only to detect growth. `measure` is slower, and
 * checks both the JavaScript heap and the whole process against their limits. It reports the fuller of the two, which
 * can change between measurements. So measurements are compared by their *shares* (used / limit), never by their bytes.
 */
import type { MemorySource, MemoryUse } from './process-memory.js';

/** From this share of the limit on, garbage matters, and the operator is warned. */
export const NEARLY_FULL = 0.65;
/** The node becomes full at this share of the limit. */
export const FULL = 0.75;
/** A full node stays full until its use falls below this share. */
const ACCEPTS_AGAIN = 0.7;

/** How far a peak may leave the use above its earlier level. */
const PEAK_RESIDUE = 0.015;
/** Memory is measured at least this often. */
const MEASURE_MS = 1000;
/** Memory is also measured whenever this share of the free memory has been consumed. */
const REMEASURE_AFTER_SHARE = 1 / 8;
/** Garbage is collected again after the used memory has grown by this share of the limit. */
const COLLECT_AFTER_SHARE = 0.05;
/**
 * Bounds for the pause between two collections, as multiples of the duration of the last collection. The upper bound is
 * at least MEASURE_MS.
 */
const MIN_PAUSE_FACTOR = 2;
const MAX_PAUSE_FACTOR = 50;

export class MemoryGauge {
  readonly #source: MemorySource;
  readonly #now: () => number;
  #isFull = false;
  /** The share below which a full node accepts writes again. */
  #acceptsAgain = ACCEPTS_AGAIN;
  /**
   * The last measurement that garbage has not distorted. Here and in the next two fields, `inUseBytes` is the value of
   * `MemorySource.inUse` at that moment: the baseline for detecting growth.
   */
  #trusted: { readonly use: MemoryUse; readonly inUseBytes: number };
  /** The last call of `measure`, whether its result was trusted or not. */
  #lastMeasurement: { readonly inUseBytes: number; readonly at: number };
  /** The last forced garbage collection. */
  #lastCollection = { shareAfter: 0, inUseBytes: 0, endedAt: Number.NEGATIVE_INFINITY, durationMs: 0 };
  /**
   * The current period in which the use is at ACCEPTS_AGAIN or above; undefined while the use is lower. `since` drives
   * the back-off, and `hasConfirmedFull` records that `confirmFullOnce` has run its collection.
   */
  #shortage: { readonly since: number; hasConfirmedFull: boolean } | undefined;

  /** @param now milliseconds of a monotonic clock */
  constructor(source: MemorySource, now: () => number) {
    this.#source = source;
    this.#now = now;
    this.#trusted = { use: source.measure(), inUseBytes: source.inUse() };
    this.#lastMeasurement = { inUseBytes: this.#trusted.inUseBytes, at: now() };
  }

  /** The last trusted measurement. */
  get use(): MemoryUse {
    return this.#trusted.use;
  }

  get isFull(): boolean {
    return this.#isFull;
  }

  /** Growth since `use` was measured, including garbage. */
  get grownBytes(): number {
    return Math.max(0, this.#source.inUse() - this.#trusted.inUseBytes);
  }

  /** The duration of the last forced collection. */
  get collectionMs(): number {
    return this.#lastCollection.durationMs;
  }

  /** Measures if enough time has passed, or if memory has grown. Must be called regularly. */
  measureIfDue(): void {
    const isStale = this.#now() - this.#lastMeasurement.at >= MEASURE_MS;
    if (isStale || this.#hasBackOffEnded()) this.measure();
    else this.measureIfGrown();
  }

  /** Measures if a sizeable part of the free memory has been consumed since the last measurement. Returns `grownBytes`. */
  measureIfGrown(): number {
    const { limitBytes, usedBytes } = this.use;
    const inUseBytes = this.#source.inUse();
    if (inUseBytes - this.#lastMeasurement.inUseBytes <= (limitBytes - usedBytes) * REMEASURE_AFTER_SHARE)
      return Math.max(0, inUseBytes - this.#trusted.inUseBytes);
    this.measure();
    return this.grownBytes;
  }

  /** Updates `use` and `isFull`, unless the measurement shows a rise that may be garbage and no collection is due. */
  measure(): void {
    const at = this.#now();
    const use = this.#source.measure();
    const isLowOrFalling = shareOf(use) < Math.max(NEARLY_FULL, shareOf(this.use));
    if (isLowOrFalling) this.#trust(use);
    else if (this.#isCollectionDue(use)) this.collectAndUpdate();
    this.#lastMeasurement = { inUseBytes: this.#source.inUse(), at };
  }

  /** Forces a garbage collection, and returns the use after it. Leaves `use` and `isFull` unchanged. */
  collect(): MemoryUse {
    const beganAt = this.#now();
    this.#source.collectGarbage();
    const endedAt = this.#now();
    const use = this.#source.measure();
    const inUseBytes = this.#source.inUse();
    this.#lastCollection = { shareAfter: shareOf(use), inUseBytes, endedAt, durationMs: endedAt - beganAt };
    return use;
  }

  /** Forces a garbage collection, and updates `use` and `isFull` with the result. */
  collectAndUpdate(): void {
    this.#trust(this.collect());
    // Otherwise data could grow unnoticed by as much as the collection has freed.
    this.#lastMeasurement = { ...this.#lastMeasurement, inUseBytes: this.#trusted.inUseBytes };
  }

  /** Like `collectAndUpdate`, but does nothing if a collection has just ended and little has been allocated since. */
  collectUnlessRecent(): void {
    const { endedAt, durationMs, inUseBytes } = this.#lastCollection;
    const hasPaused = this.#now() - endedAt >= MIN_PAUSE_FACTOR * durationMs;
    const hasGrown = this.#source.inUse() - inUseBytes >= COLLECT_AFTER_SHARE * this.use.limitBytes;
    if (hasPaused || hasGrown) this.collectAndUpdate();
  }

  /**
   * Verifies with a collection that a full node is still full, at most once per shortage. Called before a write is
   * refused, because the node may have been filled by a large read that has ended since.
   */
  confirmFullOnce(): void {
    if (!this.#isFull || this.#shortage === undefined || this.#shortage.hasConfirmedFull) return;
    this.#shortage.hasConfirmedFull = true;
    this.collectAndUpdate();
  }

  /**
   * Clears `isFull` if the use is below FULL, without waiting for it to fall below ACCEPTS_AGAIN. Called when a
   * starting node is about to serve clients, so that a peak during the start does not make it refuse writes.
   */
  forgetPeak(): void {
    this.#isFull &&= shareOf(this.use) >= FULL;
  }

  #isCollectionDue(use: MemoryUse): boolean {
    if (this.#isFull) return this.#hasBackOffEnded();
    // Growth counts from the lower of the two shares, because deletions can have lowered the use since the collection.
    const baseline = Math.min(this.#lastCollection.shareAfter, shareOf(this.use));
    return shareOf(use) - baseline >= COLLECT_AFTER_SHARE;
  }

  /**
   * Whether the node is full and its next collection is due. Each pause is as long as the shortage had lasted before
   * it, within bounds. So a node that a read has filled for three seconds recovers within about three more seconds,
   * while a node that is full of data spends little time collecting.
   */
  #hasBackOffEnded(): boolean {
    if (!this.#isFull || this.#shortage === undefined) return false;
    const { endedAt, durationMs } = this.#lastCollection;
    const shortageMs = endedAt - this.#shortage.since;
    const minPauseMs = MIN_PAUSE_FACTOR * durationMs;
    const maxPauseMs = Math.max(MEASURE_MS, MAX_PAUSE_FACTOR * durationMs);
    const pauseMs = Math.min(Math.max(shortageMs, minPauseMs), maxPauseMs);
    return this.#now() - endedAt >= pauseMs;
  }

  /** Makes a measurement the current `use`, and decides whether the node is full. */
  #trust(use: MemoryUse): void {
    const wasFull = this.#isFull;
    if (!wasFull) {
      const afterPeak = shareOf(this.use) + PEAK_RESIDUE;
      this.#acceptsAgain = afterPeak < FULL ? Math.max(ACCEPTS_AGAIN, afterPeak) : ACCEPTS_AGAIN;
    }
    this.#trusted = { use, inUseBytes: this.#source.inUse() };
    this.#isFull = shareOf(use) >= (wasFull ? this.#acceptsAgain : FULL);
    if (shareOf(use) < ACCEPTS_AGAIN || (wasFull && !this.#isFull)) this.#shortage = undefined;
    else this.#shortage ??= { since: this.#now(), hasConfirmedFull: false };
  }
}

/** Used memory as a share of the limit. Exceeds 1 if the use is above the limit. */
export function shareOf({ usedBytes, limitBytes }: MemoryUse): number {
  return usedBytes / limitBytes;
}
