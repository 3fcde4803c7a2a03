/**
 * Finds the keys that have expired, and hides them. The index is local: each replica hides keys by its own clock, and
 * expiry-cleanup.ts then removes them everywhere.
 *
 * The expiry time of a key is stored in its *expiry cell*. A register is its own expiry cell. Any other key has a
 * second cell of type `expiry` with the same name (crdt/scalars/expiry.ts).
 *
 * Example: the register `token` contains its expiry time. The map `cart` has two cells, one of type `map` with the
 * fields, and one of type `expiry` with the expiry time.
 *
 * The flags of its cell show the state of a key:
 *
 *   neither             the key does not expire
 *   EXPIRES             the key is visible. Operations on it call `expireIfDue`, so no reader sees an expired key
 *   EXPIRES, EXPIRED    the key is hidden. Listings and watchers follow within 0.2 seconds
 *
 * The methods are called as follows:
 *
 *   an expiry cell has changed   replica.ts calls `update`, which schedules the cell and sets the flags
 *   a key is used                `expireIfDue` hides it if it has expired
 *   keys are counted unread      `hideAllDue` first hides all that have expired
 *   a write sets an expiry       `nowForWrite` returns the time to which the ttl is added
 *   in the background            expiry-cleanup.ts calls `updateClock`, and `takeDue` for the keys that are not used
 *
 * Keys expire by the *steady clock*, which follows the wall clock but adopts a jump only after a while
 * (steady-clock.ts). Until then there are two times: the *old time* of the steady clock, and the *new time* of the wall
 * clock. Existing keys expire by the old time. Expiries that this node sets meanwhile follow the new time
 * (`unadoptedTime`), because applications compute expiries from the wall clock, and other regions compare them with
 * their wall clocks. Exception: if another node still shows the old time, new expiries follow the old time too.
 *
 * Example: the wall clock jumps from 12:00 to 13:00. A key that expires at 12:10 stays visible. A key that is now
 * written with a ttl of a minute expires at 13:01, and is hidden a minute later.
 *
 * Cost: as deadlines.ts, per key that expires.
 */
import type { Crdt } from '../../../crdt/crdt.js';
import { NEVER } from '../../../base/expiry-time.js';
import { expiry, hasTimeOfDeleted, isPermanent } from '../../../crdt/scalars/expiry.js';
import { map } from '../../../crdt/containers/map.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import { EXPIRED, EXPIRES, NO_CELL, NO_PARENT, WATCHED, CONTESTED, LIVE } from '../cells/cells.js';
import { Deadlines } from './deadlines.js';
import { SteadyClock } from './steady-clock.js';
import { ORPHANED } from '../../../crdt/register/register-expiry.js';
import { FieldIndex } from './field-index.js';
import type { ReplicaCore } from '../replica-core.js';

/** The flags of a key that does not expire. */
const NO_EXPIRY = 0;
/**
 * A key is *permanent* if `persist` has set its expiry time to NEVER. It still has an expiry cell, which is examined at
 * this interval, so that the cell is removed once the key is gone.
 */
const PERMANENT_CHECK_MS = 600_000;
/** `hideAllDue` cannot pause, so it examines at most this many cells: some milliseconds of work. */
const MAX_HIDDEN_AT_ONCE = 4096;

/** A new time of the wall clock that the steady clock has not adopted. */
export interface UnadoptedTime {
  /** `actor` and `dot` name this node's last write by the old time. Its later writes set expiries by the new time. */
  readonly actor: number;
  readonly dot: number;
  /** How far the new time is ahead, in milliseconds. */
  offset: number;
  /** The earliest new time at which this node has set an expiry, in milliseconds since 1970. */
  since: number;
}

export class ExpiryIndex {
  /** The expiry cells with a kept time, or with a restored one whose key may be gone (kept-expiries.ts). */
  readonly kept: Set<number> = new Set();
  /** The steady clock. Its `offset` is the new time minus the old time while a jump is not adopted, and otherwise 0. */
  readonly clock: SteadyClock;
  readonly fields: FieldIndex;
  /** Number of visible keys that expire. */
  count = 0;
  /** Number of keys that have expired here since the start, including those that were removed. */
  expired = 0;
  /** Number of expired keys and fields that are not removed yet. */
  unremoved = 0;
  /** Called with the name of each key that has just expired. It must not use the store. */
  onExpired: ((key: string) => void) | undefined;
  /** Called when a hidden key with a separate expiry cell no longer has a time. It must not use the store. */
  onExpiredCleared: ((expiryCell: number) => void) | undefined;
  /** Called when a kept time or the mark of a new life has left a key without its expiry. It must not write. */
  onStripped: ((expiryCell: number) => void) | undefined;
  /** Called when a key with a separate expiry cell has got a time, and had none before. It must not use the store. */
  onTimed: ((expiryCell: number) => void) | undefined;
  /** Called when a key that has not expired has lost its content, but not its expiry. It must not use the store. */
  onEmptied: ((keyCell: number) => void) | undefined;
  /** Number of hidden keys with a separate expiry cell. */
  #hiddenCount = 0;
  /** Until a time has been kept or restored, `noteVanished` costs nothing. */
  #hasKept = false;
  /** This node's last write before the steady clock was last set. */
  #dotAtJump = 0;
  readonly #replica: ReplicaCore;
  /** A queue of the expiry cells, by the time of the steady clock at which each must be examined. */
  readonly #deadlines: Deadlines;
  /** Set when this node first writes an expiry by the new time. `updateClock` clears it once both clocks agree. */
  unadoptedTime: UnadoptedTime | undefined;

  /** @param wall milliseconds since 1970 */
  constructor(replica: ReplicaCore, wall: () => number) {
    this.#replica = replica;
    this.fields = new FieldIndex(replica);
    this.clock = new SteadyClock(wall);
    this.#deadlines = new Deadlines(this.clock.createdAt);
  }

  get bytes(): number {
    return this.#deadlines.bytes + this.fields.bytes;
  }

  /** Whether a key may have expired without being removed yet. Registers that are already hidden do not count. */
  get mayHideKeys(): boolean {
    // Read the clock last. Every client write checks this, and a clock reading costs more than a counter increment.
    return this.#hiddenCount > 0 || (!this.#deadlines.isEmpty && this.clock.now() >= this.#deadlines.earliest);
  }

  /** Whether `takeDue` may return a cell within this many milliseconds. */
  isDueWithin(ms: number): boolean {
    return !this.#deadlines.isEmpty && this.clock.now() + ms >= this.#deadlines.earliest;
  }

  /** Whether a listener may not have heard yet of a key or field that has expired. */
  get mayOweReports(): boolean {
    return (this.onExpired !== undefined || this.fields.onExpired !== undefined) && this.mayHideKeys;
  }

  /**
   * Schedules a changed expiry cell, and sets the flags of its key.
   * @param time the expiry time, or NEVER
   */
  update(expiryCell: number, time: number): void {
    this.#noteIfKept(expiryCell);
    if (time === NEVER) {
      const { cells, slots } = this.#replica;
      if (cells.tag(expiryCell) === expiry.tag && isPermanent(slots, cells.head(expiryCell))) {
        // The key was made permanent. Check it now and then, so that its expiry cell is removed once the key is gone.
        const now = this.clock.now();
        this.#deadlines.schedule(expiryCell, now + PERMANENT_CHECK_MS, now);
      }
      if (cells.isChild(expiryCell)) this.unremoved += this.fields.update(expiryCell, undefined, 0);
      else this.#setFlagsOfKey(expiryCell, NO_EXPIRY);
      return;
    }
    const now = this.clock.now();
    const ttl = time - this.timeToCompareWith(expiryCell, now);
    // `#deadlines` runs on the steady clock. `now + ttl` equals `time`, unless the expiry follows the new time.
    this.#deadlines.schedule(expiryCell, now + ttl, now);
    if (this.#replica.cells.isChild(expiryCell)) this.unremoved += this.fields.update(expiryCell, now + ttl, now);
    else this.#setFlagsOfKey(expiryCell, ttl > 0 ? EXPIRES : EXPIRES | EXPIRED);
  }

  #noteIfKept(cell: number): void {
    const { cells, slots } = this.#replica;
    if (cells.tag(cell) !== expiry.tag) return;
    if (!hasTimeOfDeleted(slots, cells.head(cell))) return void this.kept.delete(cell);
    this.kept.add(cell);
    this.#hasKept = true;
  }

  /** Call it when a key has disappeared, because it may leave a kept or restored expiry behind. */
  noteVanished(keyCell: number): void {
    if ((this.#replica.cells.flags(keyCell) & (EXPIRES | EXPIRED)) === EXPIRES) this.onEmptied?.(keyCell);
    if (this.#hasKept) for (const cell of this.#replica.cells.cellsWithNameOf(keyCell)) this.#noteIfKept(cell);
  }

  /** Sets EXPIRES on a key's cell, and copies EXPIRED from its expiry cell. Called when either cell is created. */
  link(cell: number, expiryCell: number): void {
    const { cells } = this.#replica;
    if (cells.isChild(cell)) cells.setFlag(cell, CONTESTED | (cells.flags(expiryCell) & EXPIRED), true);
    else if (usesExpiryCell(this.#replica.type(cell)))
      this.#setFlagsOfCell(cell, EXPIRES | (cells.flags(expiryCell) & EXPIRED));
  }

  /**
   * Hides a key with the flag EXPIRES if it has expired. Returns whether the key is hidden. Like `expiryCellOf`, it may
   * overwrite the look-up buffer of `cells`.
   */
  expireIfDue(cell: number): boolean {
    const { cells } = this.#replica;
    if (cells.hasFlag(cell, EXPIRED)) return true;
    // The usual case: no key at all is due yet.
    if (this.clock.now() < this.#deadlines.earliest) return false;
    if (this.fields.hideDue(cell, this.clock.now()) && !cells.hasFlag(cell, LIVE)) return true;
    const expiryCell = this.expiryCellOf(cell);
    const time = expiryCell === NO_CELL ? NEVER : this.timeOf(expiryCell);
    // The flag was stale: the key has no expiry any more.
    if (time === NEVER) cells.setFlag(cell, EXPIRES, this.fields.hasPending(cell));
    if (time > this.timeToCompareWith(expiryCell)) return false;
    // `reindex` calls `update`, which sets EXPIRED.
    this.#replica.reindex(expiryCell);
    return cells.hasFlag(cell, EXPIRED);
  }

  /**
   * Hides all keys and fields that have expired, without waiting for the background work. Does nothing, and returns
   * false, if that means examining more than `maxCells`. The replica must have no overlay.
   */
  hideAllDue(maxCells: number = MAX_HIDDEN_AT_ONCE): boolean {
    if (!this.isDueWithin(0)) return true;
    const { cells } = this.#replica;
    const now = this.clock.now();
    const due = this.#deadlines.peek(now, Math.min(maxCells, MAX_HIDDEN_AT_ONCE));
    for (const cell of due ?? []) {
      cells.records.packIfDue();
      // A scheduled cell may have been dropped since, and its number reused.
      if (!cells.exists(cell) || cells.hasFlag(cell, EXPIRED)) continue;
      if (this.timeOf(cell) <= this.timeToCompareWith(cell, now)) this.#replica.reindex(cell);
    }
    return due !== undefined;
  }

  /**
   * The present time, for computing an expiry that this node sets now. Must be called before each such write, even if
   * the result is not needed: after a jump of the wall clock, the first call sets `unadoptedTime`.
   */
  nowForWrite(): number {
    const now = this.clock.now();
    const { offset } = this.clock;
    if (offset === 0) return now;
    // The wall clock has jumped, and the steady clock still has the old time.
    if (this.unadoptedTime === undefined) {
      const { cluster, self, vv } = this.#replica;
      // If another node still shows the old time, the new time is probably wrong, so keep using the old one.
      if (this.clock.isContradicted || cluster.confirmsTime(now)) return now;
      this.unadoptedTime = { actor: self, dot: vv.get(self), offset, since: now + offset };
    }
    this.unadoptedTime.since = Math.min(this.unadoptedTime.since, now + offset);
    return now + offset;
  }

  /**
   * The present time by the clock that this cell's expiry follows. That is the steady clock (`now`), unless this node
   * has set the expiry after a jump that is not adopted yet.
   */
  timeToCompareWith(expiryCell: number, now: number = this.clock.now()): number {
    if (this.unadoptedTime === undefined) return now;
    const { actor, dot, offset } = this.unadoptedTime;
    const { slots } = this.#replica;
    const slot = this.expirySlotOf(expiryCell);
    const followsNewTime = slot !== NO_SLOT && slots.actor(slot) === actor && slots.dot(slot) > dot;
    return followsNewTime ? now + offset : now;
  }

  /**
   * Whether an expiry time has passed by the new time but not by the old time, so that the key is still valid if the
   * jump proves wrong. In the header's example, 12:10 is in doubt. Times from `unadoptedTime.since` on, such as 13:01,
   * are never in doubt, because this node may have computed them from the new time.
   */
  isInDoubt(time: number): boolean {
    const { offset } = this.clock;
    const now = this.clock.now();
    return now < time && time <= now + offset && time < (this.unadoptedTime?.since ?? NEVER);
  }

  /**
   * Advances the steady clock, and reschedules all keys when a jump is adopted or reverted. Must be called several
   * times per second.
   */
  updateClock(monotonicMs: number): void {
    // The callback tells the clock whether another node's clock shows about `time`.
    const hasAdoptedJump = this.clock.update(monotonicMs, (time, since) =>
      this.#replica.cluster.confirmsTime(time, since),
    );
    let mustReschedule = hasAdoptedJump;
    if (this.unadoptedTime !== undefined) {
      this.unadoptedTime.offset = this.clock.offset;
      // The two clocks agree again.
      if (this.unadoptedTime.offset === 0) {
        this.unadoptedTime = undefined;
        mustReschedule = true;
      }
    }
    if (!mustReschedule) return;
    this.retryAll();
    this.#dotAtJump = this.#replica.vv.get(this.#replica.self);
  }

  /** Whether this process has set the expiry by the clock that it still has. An error of that clock then cancels out. */
  isTimedHere(expiryCell: number): boolean {
    const { self, slots } = this.#replica;
    const slot = this.expirySlotOf(expiryCell);
    return slots.actor(slot) === self && slots.dot(slot) > Math.max(this.#dotAtJump, slots.actors.since(self));
  }

  /** The slot (the write of one actor) that determines the expiry time of an expiry cell, or NO_SLOT. */
  expirySlotOf(expiryCell: number): number {
    const { cells, slots } = this.#replica;
    const head = cells.head(expiryCell);
    return head === NO_SLOT ? NO_SLOT : (this.#replica.type(expiryCell).expiry?.slot(slots, head) ?? NO_SLOT);
  }

  /** The time in an expiry cell, in milliseconds since 1970, or NEVER. */
  timeOf(expiryCell: number): number {
    const { cells, slots } = this.#replica;
    const head = cells.head(expiryCell);
    return head === NO_SLOT ? NEVER : (this.#replica.type(expiryCell).expiry?.time(slots, head) ?? NEVER);
  }

  /**
   * The expiry cell of a key, with pending frames merged, or NO_CELL. Overwrites the look-up buffer of `cells`, so a
   * caller that has prepared a name with `cells.encode` must encode it again.
   */
  expiryCellOf(cell: number): number {
    const { cells } = this.#replica;
    if (holdsExpiry(this.#replica.type(cell))) return cell;
    // An expiry is usually created right after its key.
    const expiryCell = cells.findNear(
      cell + 1,
      expiry.tag,
      cells.encodeSpan(cells.nameSpan(cell), NO_PARENT),
      NO_PARENT,
    );
    this.#replica.resolveTree(expiryCell);
    return expiryCell;
  }

  /**
   * Dequeues an expiry cell that needs to be examined; NO_CELL if there is none. Its key need not have expired:
   * `#deadlines` can return a cell early, and also schedules retries and the checks of permanent keys.
   */
  takeDue(): number {
    return this.#deadlines.take(this.clock.now());
  }

  /** Lets `takeDue` return all expiry cells now. */
  retryAll(): void {
    this.#deadlines.restart(this.clock.now());
  }

  /** Lets `takeDue` return an expiry cell again after this many milliseconds. */
  retryAfter(expiryCell: number, ms: number): void {
    const now = this.clock.now();
    this.#deadlines.postpone(expiryCell, now + ms, now);
  }

  /**
   * Sets the flags of an expiry cell and of its key, and updates the counters.
   * @param flags NO_EXPIRY, EXPIRES, or EXPIRES | EXPIRED
   */
  #setFlagsOfKey(expiryCell: number, flags: number): void {
    const { cells } = this.#replica;
    const previousFlags = cells.flags(expiryCell) & (EXPIRES | EXPIRED);
    if (previousFlags === flags) return;
    if (previousFlags === EXPIRES) this.count--;
    if (flags === EXPIRES) this.count++;
    if ((previousFlags & EXPIRED) !== 0) this.unremoved--;
    if ((flags & EXPIRED) !== 0) this.unremoved++;
    if ((flags & EXPIRED) !== 0 && this.timeOf(expiryCell) !== ORPHANED) {
      this.expired++;
      this.onExpired?.(cells.name(expiryCell));
    }
    this.#setFlagsOfCell(expiryCell, flags);
    // A register is its own expiry cell. Otherwise the flags are copied to the key's other cells.
    if (cells.tag(expiryCell) !== expiry.tag) return;
    if ((previousFlags & EXPIRED) !== 0) this.#hiddenCount--;
    if ((previousFlags & EXPIRED) !== 0 && flags === NO_EXPIRY) this.onExpiredCleared?.(expiryCell);
    if ((flags & EXPIRED) !== 0) this.#hiddenCount++;
    for (const cell of cells.cellsWithNameOf(expiryCell)) {
      if (!usesExpiryCell(this.#replica.type(cell))) continue;
      this.#setFlagsOfCell(cell, flags);
      this.#replica.reindex(cell);
    }
    if (previousFlags === NO_EXPIRY) this.onTimed?.(expiryCell);
    if (flags === NO_EXPIRY && this.kept.has(expiryCell)) this.onStripped?.(expiryCell);
  }

  #setFlagsOfCell(cell: number, flags: number): void {
    const { cells, changes } = this.#replica;
    const previousFlags = cells.flags(cell);
    cells.setFlag(cell, EXPIRES, (flags & EXPIRES) !== 0 || this.fields.hasPending(cell));
    cells.setFlag(cell, EXPIRED, (flags & EXPIRED) !== 0);
    // Hiding a key is not a write, so add the cell to the changes feed here. Two readers of the feed need that:
    // watchers, and the indexes of collections, for which any map may be a document.
    const isFollowed = (previousFlags & WATCHED) !== 0 || cells.tag(cell) === map.tag;
    const hasVisibilityChanged = (previousFlags & EXPIRED) !== (flags & EXPIRED);
    if (isFollowed && hasVisibilityChanged) changes.touch(cell);
  }
}

/** Whether cells of this type contain the expiry of their key. */
function holdsExpiry(type: Crdt): boolean {
  return type.expiry !== undefined;
}

/**
 * Whether keys of this type have a separate expiry cell. Gauges and presences do not expire: they consist of shares,
 * which end with their nodes and clients.
 */
export function usesExpiryCell(type: Crdt): boolean {
  return !holdsExpiry(type) && type.dependsOnLiveness !== true;
}
