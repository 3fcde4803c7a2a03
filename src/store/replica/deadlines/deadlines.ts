/**
 * A timing wheel for cells: `take` returns each cell around its scheduled time. Cells with similar times share a
 * bucket. The farther in the future a bucket is, the wider it is: up to an eighth of the remaining time. A million
 * cells therefore need only a few hundred buckets. In exchange, the wheel may return a cell too early, and the caller
 * must then schedule it again.
 *
 * Example: a cell is due in eight minutes. Its bucket is at most one minute wide, so the wheel returns the cell up to a
 * minute early. The caller schedules it again, and its next bucket is narrower.
 *
 * Time is counted in *units* of UNIT_MS. A bucket is identified by the unit at which it is due.
 *
 * Rescheduling a cell leaves its entry in the old bucket. `#unitOfCell` names the one bucket in which the cell is
 * really scheduled; entries elsewhere are *stale*, and are skipped. Stale entries take memory until their bucket is
 * due, which may be in a year. So a bucket with mostly stale entries is *dissolved*: emptied a few entries at a time.
 *
 * Cost: 8 bytes per cell. Half of that is allocated in segments of 16 kB, for 4,096 consecutive cell numbers each.
 */
import { NO_CELL } from '../cells/cells.js';
import { CellStack } from './cell-stack.js';
import { CellTable } from '../indexes/cell-table.js';

/** The width of the narrowest bucket in milliseconds. Times are counted in this unit. */
const UNIT_MS = 64;
/** The width of a bucket, relative to its distance. */
const PRECISION = 1 / 8;
const MAX_WIDTH = 2 ** 30;
/** A bucket is dissolved once its stale entries exceed the others by this number. */
const TOLERATED_STALE = 1024;
/** Each time any entry becomes stale, this many entries are removed from a bucket that is being dissolved. */
const DISSOLVED_AT_ONCE = 8;
/** Units are numbered from 1. */
const NO_UNIT = 0;
const FIRST_UNIT = 1;
/** Times that are more than eight years away are not distinguished. */
const LAST_UNIT = 2 ** 32 - 1;

class Bucket extends CellStack {
  /** Number of entries that are not stale. */
  scheduled = 0;
}

export class Deadlines {
  /** By the unit in which they are due. */
  readonly #buckets = new Map<number, Bucket>();
  /** Cell → the unit for which it is scheduled, or NO_UNIT. */
  readonly #unitOfCell = new CellTable();
  /** The units of the buckets that are being dissolved. */
  readonly #dissolving = new Set<number>();
  /** The unit of the *open* bucket, which `take` is emptying; NO_UNIT if there is none. */
  #openUnit = NO_UNIT;
  /** No bucket is due before this unit. */
  #earliestUnit = LAST_UNIT;
  /** The time from which units are counted, in milliseconds. The bucket of unit n is due n × UNIT_MS later. */
  #originMs: number;

  /** @param start no time is before this one, in milliseconds */
  constructor(start: number) {
    this.#originMs = start;
  }

  /** Schedules a cell, unless it is already scheduled for an earlier time. */
  schedule(cell: number, time: number, now: number): void {
    // The width of the bucket is a power of two, at most PRECISION of the distance.
    const distance = (time - now) / UNIT_MS;
    const width = 1 << (31 - Math.clz32(Math.min(MAX_WIDTH, Math.max(1, distance * PRECISION))));
    // Round the time down to a multiple of the width, so that nearby times share a bucket.
    const roundedUnit = Math.floor((time - this.#originMs) / UNIT_MS / width) * width;
    // Add 1, so that the bucket is due when the rounded unit has ended. A time in the past also goes to the next unit,
    // because `take` may be emptying the bucket of the present unit, which must not grow meanwhile.
    const unit = Math.min(LAST_UNIT, Math.max(roundedUnit, this.#unitAt(now)) + 1);
    const scheduledUnit = this.#unitOf(cell);
    if (scheduledUnit !== NO_UNIT && scheduledUnit <= unit) return;
    this.#unschedule(cell);
    this.#add(unit, cell);
  }

  /** Like `schedule`, but also replaces an earlier time. */
  postpone(cell: number, time: number, now: number): void {
    this.#unschedule(cell);
    this.schedule(cell, time, now);
  }

  /** Takes one cell that is due; NO_CELL if there is none. */
  take(now: number): number {
    // Continue with the open bucket, or else open the next bucket that is due.
    while (this.#openUnit !== NO_UNIT || this.#tryOpenNext(now)) {
      const cell = this.#takeFrom(this.#buckets.get(this.#openUnit) as Bucket, this.#openUnit);
      if (cell !== NO_CELL) return cell;
      this.#buckets.delete(this.#openUnit);
      this.#openUnit = NO_UNIT;
    }
    return NO_CELL;
  }

  /** All cells whose time may have come, which stay scheduled; undefined if their buckets have more than `max` entries. */
  peek(now: number, max: number): number[] | undefined {
    // The bucket of a unit has the times within the unit before it.
    const lastUnit = this.#unitAt(now) + 1;
    const due: [unit: number, bucket: Bucket][] = [];
    this.#buckets.forEach((bucket, unit) => unit <= lastUnit && due.push([unit, bucket]));
    if (due.reduce((sum, [, { length }]) => sum + length, 0) > max) return undefined;
    const cells: number[] = [];
    for (const [unit, bucket] of due) bucket.forEach((cell) => this.#unitOf(cell) === unit && cells.push(cell));
    return cells;
  }

  /**
   * Makes all cells due at once, so that the caller schedules them again. Called after the clock has jumped.
   * @param now the new time of the clock, in milliseconds
   */
  restart(now: number): void {
    // Empty all buckets before adding any cell to the bucket of FIRST_UNIT. Otherwise an old, stale entry in that
    // bucket would look valid again once its cell has been added.
    const cells = new CellStack();
    for (const [unit, bucket] of this.#buckets)
      for (let cell = this.#takeFrom(bucket, unit); cell !== NO_CELL; cell = this.#takeFrom(bucket, unit))
        cells.push(cell);
    this.#buckets.clear();
    this.#dissolving.clear();
    for (let cell = cells.pop(); cell !== undefined; cell = cells.pop()) this.#add(FIRST_UNIT, cell);
    // Shift the origin, so that FIRST_UNIT is due now.
    this.#originMs = now - UNIT_MS;
    this.#earliestUnit = FIRST_UNIT;
    this.#openUnit = NO_UNIT;
  }

  get isEmpty(): boolean {
    return this.#buckets.size === 0;
  }

  /** A lower bound for all scheduled times, in milliseconds. It is 0 while a bucket is open, because cells are due. */
  get earliest(): number {
    return this.#openUnit === NO_UNIT ? this.#originMs + (this.#earliestUnit - FIRST_UNIT) * UNIT_MS : 0;
  }

  get bytes(): number {
    let { bytes } = this.#unitOfCell;
    for (const bucket of this.#buckets.values()) bytes += bucket.bytes;
    return bytes;
  }

  #add(unit: number, cell: number): void {
    let bucket = this.#buckets.get(unit);
    if (bucket === undefined) {
      bucket = new Bucket();
      this.#buckets.set(unit, bucket);
    }
    this.#earliestUnit = Math.min(this.#earliestUnit, unit);
    this.#unitOfCell.set(cell, unit);
    bucket.push(cell);
    bucket.scheduled++;
  }

  /** Takes a cell that is scheduled in this bucket; NO_CELL if there is none. */
  #takeFrom(bucket: Bucket, unit: number): number {
    for (let cell = bucket.pop(); cell !== undefined; cell = bucket.pop()) {
      if (this.#unitOf(cell) !== unit) continue;
      this.#unitOfCell.set(cell, NO_UNIT);
      bucket.scheduled--;
      return cell;
    }
    return NO_CELL;
  }

  /** Makes the entry of a cell stale, if it has one. */
  #unschedule(cell: number): void {
    const unit = this.#unitOf(cell);
    if (unit === NO_UNIT) return;
    this.#unitOfCell.set(cell, NO_UNIT);
    const bucket = this.#buckets.get(unit) as Bucket;
    bucket.scheduled--;
    const staleCount = bucket.length - bucket.scheduled;
    if (staleCount > bucket.scheduled + TOLERATED_STALE) this.#dissolving.add(unit);
    // Continue with the bucket that has been dissolving the longest.
    if (this.#dissolving.size > 0) this.#continueDissolving(this.#dissolving.values().next().value as number);
  }

  /**
   * Removes a few entries of a bucket, and deletes the bucket once only stale ones are left. Valid entries move to the
   * preceding unit. That is safe, because the wheel may return a cell early.
   */
  #continueDissolving(unit: number): void {
    const bucket = this.#buckets.get(unit);
    // Give up if this would delete the open bucket, or move entries into it. Both buckets are emptied soon anyway.
    if (bucket === undefined || unit - 1 <= this.#openUnit) {
      this.#dissolving.delete(unit);
      return;
    }
    for (let left = DISSOLVED_AT_ONCE; left > 0 && bucket.scheduled > 0; left--) {
      const cell = bucket.pop() as number;
      if (this.#unitOf(cell) !== unit) continue;
      bucket.scheduled--;
      this.#add(unit - 1, cell);
    }
    if (bucket.scheduled > 0) return;
    this.#buckets.delete(unit);
    this.#dissolving.delete(unit);
  }

  /** Opens the earliest bucket if it is due. Returns whether it has opened one. */
  #tryOpenNext(now: number): boolean {
    const currentUnit = this.#unitAt(now);
    if (currentUnit < this.#earliestUnit) return false;
    // `#earliestUnit` is only a lower bound, because deleting a bucket does not update it. Recompute it.
    this.#earliestUnit = LAST_UNIT;
    for (const unit of this.#buckets.keys()) this.#earliestUnit = Math.min(this.#earliestUnit, unit);
    if (currentUnit < this.#earliestUnit || this.#buckets.size === 0) return false;
    this.#openUnit = this.#earliestUnit;
    return true;
  }

  #unitAt(time: number): number {
    return Math.max(0, Math.floor((time - this.#originMs) / UNIT_MS));
  }

  /** Units are unsigned, unlike the values of the table. */
  #unitOf(cell: number): number {
    return this.#unitOfCell.get(cell) >>> 0;
  }
}
