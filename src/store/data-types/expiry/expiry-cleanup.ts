/**
 * Removes expired keys, which expiry-index.ts has only hidden. One node deletes the key by an ordinary write, which
 * replicates. If each replica dropped the key by itself they could diverge, because a replica with another clock may
 * have changed the key meanwhile.
 *
 * The *expiry cell* of a key holds its expiry time. A register is its own expiry cell; other keys have a separate one.
 * The fields of maps expire like keys (field-index.ts).
 *
 * A key is removed once the *horizon* has passed its expiry time: that time has passed on the clocks of all members,
 * and all their earlier writes have arrived here. Until then another member may have extended the expiry, and a single
 * wrong clock must not delete data.
 *
 * Example: just before a map expires, `eu` extends its expiry by an hour. `us` has not received that yet and hides the
 * map, but does not remove it before it has everything that `eu` wrote until then. So it learns of the extension, and
 * the map stays.
 *
 * An extension would not bring the removed content back, so a key waits for all members that may know it. A member that
 * is down does not know the keys that were created after it had left (key-births.ts). The entries of a cache may be
 * lost, and wait only for the members that are connected.
 *
 * The key is removed by the node that set the expiry or, if that node is down, by the member that takes over its work
 * (its heir). If neither removes it, any other node does after ten seconds. Duplicate removals are harmless.
 *
 * A removal begins in one of three ways. The last two do not wait for other members, and so override an extension.
 * Only a write that creates the key anew may use them:
 *
 *   `removeDueKeys`   in the background
 *   `removeInSteps`   before a client creates the key, so that a large one does not delay other clients
 *   `removeNow`       when a write creates the key (`Access.removeExpired`)
 *
 * A key that was made permanent keeps its expiry cell, with the time NEVER. If the key then loses its last element, the
 * background work removes that cell too. The write that removes the element cannot do so: if two regions each remove
 * one of the last two elements, neither sees an empty key.
 *
 * Cost: about a microsecond per register and some for each cell of another key.
 */
import { MerganserError } from '../../../base/error.js';
import { NEVER } from '../../../base/expiry-time.js';
import { finish, type HasTime, ITEMS_PER_STEP, type Steps } from '../../../base/steps.js';
import { bounded } from '../../../crdt/bounded/bounded.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import { expiry, isPermanent } from '../../../crdt/scalars/expiry.js';
import { ORPHANED } from '../../../crdt/register/register-expiry.js';
import * as registers from '../../../crdt/register/register.js';
import type { Access } from '../../writes/access.js';
import { EXPIRED, NO_CELL } from '../../replica/cells/cells.js';
import type { Horizon, HorizonScope } from '../../replica/cluster-view.js';
import { dataTypeOf } from '../data-type.js';
import { usesExpiryCell } from '../../replica/deadlines/expiry-index.js';
import { KeptExpiries } from './kept-expiries.js';
import { LateUpdates } from './late-updates.js';
import { keepExpiryOfDeleted, removeExpiry } from './key-expiry.js';
import type { Replica } from '../../replica/replica.js';
import { removeRemains } from '../../writes/elements/cell-writes.js';
import { resetHiddenCounter } from '../../writes/elements/hidden-counter.js';
import { clearInSteps } from '../../writes/elements/container-removal.js';

/**
 * The budget of one call of `removeDueKeys`, in examined keys or removed cells. The removal of a large key has a
 * separate budget of the same size.
 */
const CELLS_PER_CALL = 1000;
/** A call asks for more time after this many keys. */
const PORTION = 8;
/**
 * Due keys count as a backlog only if a key was removed within this time. Otherwise they are waiting for other members,
 * and more calls would not help.
 */
const PROGRESS_MS = 1000;
/** A write removes expired keys with up to this many cells itself, in one step. */
const CELLS_AT_ONCE = 500;
/**
 * A key that cannot be removed yet is examined again after this time, and then after an eighth of the time since it
 * expired, up to MAX_RETRY_MS.
 */
const FIRST_RETRY_MS = 250;
const RETRY_SHARE_OF_AGE = 1 / 8;
const MAX_RETRY_MS = 5000;
/** The least time for a key that another node must remove. That removal has usually arrived by then. */
const FOREIGN_RETRY_MS = 2500;
/** While a member is absent, the limit rises so that about this many waiting keys are examined per millisecond. */
const RETRIES_PER_MS = 2;
/** A key whose removal was refused is examined again after this time. */
const REFUSED_RETRY_MS = 600_000;
/** A node that is not responsible removes a key if the responsible one has not done so within this time. */
const TAKEOVER_MS = 10_000;
/** The horizon usually lags by a heartbeat or two. If a key has waited longer than this, a member is unreachable. */
const UNREACHABLE_AFTER_MS = 5000;

type Horizons = (scope: HorizonScope) => Horizon | undefined;

export class ExpiryCleanup {
  /** Whether the last call of `removeDueKeys` has left keys to examine; and whether they can probably be removed. */
  hasDueKeys = false;
  hasBacklog = false;
  /** Whether keys have recently been found to wait for an unreachable member. */
  isBlocked = false;
  readonly #replica: Replica;
  /** The write path of the store. It refuses all writes while `isFenced`: the node was evicted, or is stopping. */
  readonly #access: Access;
  /**
   * When this node last found a key that was blocked by an unreachable member. For TAKEOVER_MS after that, it
   * leaves all keys to their responsible nodes (`#isResponsible`).
   */
  #lastUnreachableAt = Number.NEGATIVE_INFINITY;
  /** Number of keys in the current call that wait for an unreachable member. */
  #blockedCount = 0;
  #examinedCount = 0;
  /** The absent members, if so many keys wait that `#maxRetryMs` is raised; and when one of them last returned. */
  #absent: readonly string[] = [];
  #returnedAt = Number.NEGATIVE_INFINITY;
  #maxRetryMs = MAX_RETRY_MS;
  /** When the background work last removed something. */
  #lastProgressAt = Number.NEGATIVE_INFINITY;
  /** The removal that is in progress. A large container takes several calls of `removeDueKeys`. */
  #backgroundRemoval: { readonly key: string; readonly steps: Steps<void> } | undefined;
  /**
   * Up to CELLS_PER_CALL expiry cells that became due during `#backgroundRemoval`. They are examined as soon as it
   * ends. If they waited for their regular retry, only one large key would be removed per FIRST_RETRY_MS.
   */
  readonly #postponed = new Set<number>();
  readonly #lateUpdates: LateUpdates;
  readonly #keptExpiries: KeptExpiries;

  constructor(access: Access) {
    this.#access = access;
    this.#replica = access.replica;
    this.#lateUpdates = new LateUpdates(access);
    this.#keptExpiries = new KeptExpiries(access);
  }

  /** Removes an expired key in one step, however large it is. */
  removeNow(key: string): void {
    this.#withExpiredVisible(() => finish(this.#deletionSteps(key, /* hasWaited */ false)));
  }

  /** Runs one step of the background work. @param now milliseconds of a monotonic clock */
  removeDueKeys(now: number, hasTime: HasTime): void {
    this.hasDueKeys = this.hasBacklog = false;
    this.#blockedCount = this.#examinedCount = 0;
    const { expiryIndex, overlay } = this.#replica;
    expiryIndex.updateClock(now);
    // Wait while a large frame from a peer is only partly merged (`overlay`). Expired keys stay invisible meanwhile,
    // because each read checks the time.
    if (overlay !== undefined) return;
    if (this.#backgroundRemoval !== undefined) this.#continueInBackground(now, hasTime);
    this.#paceRetries(now);
    this.hasDueKeys = this.#examineDueKeys(now, hasTime) || this.#backgroundRemoval !== undefined;
    this.#lateUpdates.run();
    this.#keptExpiries.run(now);
    this.isBlocked = now - this.#lastUnreachableAt < 2 * this.#maxRetryMs;
    // A backlog takes time from the application. So report none if most keys only wait for an unreachable member, even
    // if a register is removed now and then.
    const isMostlyBlocked = this.#blockedCount > this.#examinedCount / 2;
    this.hasBacklog = this.hasDueKeys && now - this.#lastProgressAt < PROGRESS_MS && !isMostlyBlocked;
  }

  /** Keeps the cost of waiting keys constant during an outage, and wakes them when a node is no longer awaited. */
  #paceRetries(now: number): void {
    const { cluster, expiryIndex } = this.#replica;
    const pacedMs = expiryIndex.unremoved / RETRIES_PER_MS;
    if (pacedMs <= MAX_RETRY_MS && this.#absent.length === 0) return;
    const absent = [...cluster.absent(), ...this.#access.frontier.awaited('expiry')];
    if (this.#absent.some((node) => !absent.includes(node))) {
      this.#returnedAt = now;
      expiryIndex.retryAll();
    }
    this.#absent = absent;
    // The writes of a member take a while to arrive after its return.
    const limitMs = absent.length === 0 ? 0 : (now - this.#returnedAt) * RETRY_SHARE_OF_AGE;
    this.#maxRetryMs = Math.max(MAX_RETRY_MS, Math.min(pacedMs, limitMs));
  }

  /** Hides and removes a portion of the keys that are due. Returns whether more may be due. */
  #examineDueKeys(now: number, hasTime: HasTime): boolean {
    const { self, vv } = this.#replica;
    /** Computed once, and only if a key is due, because the computation visits all members. */
    const known: Partial<Record<HorizonScope, Horizon | undefined>> = {};
    const horizons: Horizons = (scope) =>
      scope in known ? known[scope] : (known[scope] = this.#access.frontier.horizon('expiry', scope));
    // Each removed cell advances this node's entry in the version vector by one, so that entry measures the work.
    const dotLimit = vv.get(self) + CELLS_PER_CALL;
    while (this.#examinedCount < CELLS_PER_CALL && vv.get(self) < dotLimit) {
      if (++this.#examinedCount % PORTION === 0 && !hasTime()) break;
      const expiryCell = this.#takeDue();
      if (expiryCell === NO_CELL) return false;
      const isExpired = this.#hideKeyIfDue(expiryCell);
      if (!isExpired) {
        // The index also schedules the expiry cells of permanent keys, which may have lost their last element.
        this.#clearOrphanedExpiry(expiryCell);
        continue;
      }
      // While a large key is being removed, other keys are only hidden.
      if (this.#backgroundRemoval !== undefined) this.#postpone(expiryCell);
      else this.#removeIfSafe(expiryCell, horizons, now, hasTime);
    }
    return true;
  }

  /**
   * The next expiry cell to examine, or NO_CELL. Postponed cells come first, once no removal is in progress. The cell
   * may have been dropped or reused since it was scheduled, so the caller must check it.
   */
  #takeDue(): number {
    if (this.#backgroundRemoval !== undefined || this.#postponed.size === 0) return this.#replica.expiryIndex.takeDue();
    const expiryCell = this.#postponed.values().next().value as number;
    this.#postponed.delete(expiryCell);
    return expiryCell;
  }

  /** Defers a due key until the current removal ends. The regular retry covers the case that `#postponed` is full. */
  #postpone(expiryCell: number): void {
    this.#replica.expiryIndex.retryAfter(expiryCell, FIRST_RETRY_MS);
    if (this.#postponed.size < CELLS_PER_CALL) this.#postponed.add(expiryCell);
  }

  /** Whether an expiry cell is the key itself. */
  #isRegister(expiryCell: number): boolean {
    return this.#replica.cells.tag(expiryCell) !== expiry.tag;
  }

  /** Hides the key of an expiry cell if its time has come. Returns whether it is hidden; false for NO_CELL. */
  #hideKeyIfDue(expiryCell: number): boolean {
    const { cells } = this.#replica;
    if (!cells.exists(expiryCell) || this.#replica.type(expiryCell).expiry === undefined) return false;
    // The number of a scheduled cell may now belong to a field.
    if (cells.isChild(expiryCell) && this.#isRegister(expiryCell)) return false;
    // `reindex` compares the time with the clock, and sets EXPIRED or schedules the cell again.
    this.#replica.reindex(expiryCell);
    return cells.hasFlag(expiryCell, EXPIRED);
  }

  /**
   * Clears the leftover expiry cell of a permanent key that no longer exists (see the header). This needs no horizon.
   * Side effect: if another region has set an expiry concurrently, that expiry now applies instead of NEVER.
   */
  #clearOrphanedExpiry(expiryCell: number): void {
    const { cells, slots } = this.#replica;
    if (!cells.exists(expiryCell) || this.#isRegister(expiryCell) || this.#access.isFenced) return;
    if (!isPermanent(slots, cells.head(expiryCell))) return;
    if (cells.isChild(expiryCell)) return removeRemains(this.#access, expiryCell);
    const key = cells.name(expiryCell);
    if (this.#access.typeOf(key) === undefined && !this.#replica.expiryIndex.kept.has(expiryCell))
      removeExpiry(this.#access, key);
  }

  /** Removes an expired key if that is safe now and this node is responsible. Otherwise schedules another attempt. */
  #removeIfSafe(expiryCell: number, horizons: Horizons, now: number, hasTime: HasTime): void {
    const { cells, expiryIndex, slots } = this.#replica;
    const expiresAt = expiryIndex.timeOf(expiryCell);
    const wallNow = expiryIndex.timeToCompareWith(expiryCell);
    const ageMs = wallNow - expiresAt;
    const isPastForAll = this.#isBehind(horizons('all'), expiryCell, expiresAt);
    const isPastEverywhere = isPastForAll || this.#needsNoAbsentMember(expiryCell, expiresAt, horizons);
    if (!isPastEverywhere && ageMs > UNREACHABLE_AFTER_MS) {
      this.#lastUnreachableAt = now;
      this.#blockedCount++;
    }
    // When an unreachable member returns, the node that set the expiry gets TAKEOVER_MS again to remove the key.
    const isOverdue = ageMs >= TAKEOVER_MS && (!isPastForAll || now - this.#lastUnreachableAt >= TAKEOVER_MS);
    const isOwnTask = isOverdue || this.#isResponsible(expiryCell);
    const mayRemove =
      isPastEverywhere && !this.#access.isFenced && isOwnTask && !this.#keptExpiries.holdsBack(expiryCell);
    const leastMs = isOwnTask ? FIRST_RETRY_MS : FOREIGN_RETRY_MS;
    // An orphan has no age, and waits only for acknowledgements.
    const waitedMs = expiresAt === ORPHANED && isPastEverywhere && this.#replica.cluster.isLinkedToAll() ? 0 : ageMs;
    const retryMs = Math.min(Math.max(leastMs, waitedMs * RETRY_SHARE_OF_AGE), this.#maxRetryMs);
    if (!mayRemove) return expiryIndex.retryAfter(expiryCell, retryMs);
    this.#lastProgressAt = now;
    if (cells.isChild(expiryCell)) return removeRemains(this.#access, expiryCell);
    if (this.#isRegister(expiryCell)) {
      const { self } = this.#replica;
      resetHiddenCounter(this.#access, expiryCell);
      return this.#access.mutate(expiryCell, (head, dot) => registers.clear(slots, head, self, dot));
    }
    const key = cells.name(expiryCell);
    this.#backgroundRemoval = { key, steps: this.#deletionSteps(key, /* hasWaited */ true) };
    return this.#continueInBackground(now, hasTime);
  }

  /** Whether the key has expired for the members that are present, and no other member can lose a write with it. */
  #needsNoAbsentMember(expiryCell: number, time: number, horizons: Horizons): boolean {
    const { cells, expiryIndex, keyBirths, slots } = this.#replica;
    const isCached = this.#replica.type(expiryCell).cache?.isEvictable(slots, cells.head(expiryCell)) === true;
    if (isCached && this.#replica.caches?.hasPrefix(cells.name(expiryCell)) === true)
      return this.#isBehind(horizons('linked'), expiryCell, time);
    const present = horizons('present');
    const slot = expiryIndex.expirySlotOf(expiryCell);
    if (
      slot !== NO_SLOT &&
      present?.reported !== undefined &&
      present.reported.get(slots.actor(slot)) < slots.dot(slot)
    )
      return false;
    const firstPeriod = present?.firstPeriod ?? Number.POSITIVE_INFINITY;
    // The deletion of a bounded counter would also remove one that an absent member has created under this name.
    const isNew = (cell: number): boolean => keyBirths.periodOf(cell) >= firstPeriod && cells.tag(cell) !== bounded.tag;
    return (
      isNew(expiryCell) && this.#isBehind(present, expiryCell, time) && cells.cellsWithNameOf(expiryCell).every(isNew)
    );
  }

  /** Whether this replica has all writes that the members made up to `time`, by their clocks and by its own. */
  #isBehind(horizon: Horizon | undefined, expiryCell: number, time: number): boolean {
    const { expiryIndex } = this.#replica;
    // `wall` is the horizon by the members' clocks, and `monotonic` by this node's clock. The members' clocks alone are
    // not enough: they may be ahead, or unknown for a member without a direct link.
    if (horizon === undefined || horizon.monotonic < expiryIndex.clock.monotonicAt(time)) return false;
    if (horizon.renewed !== undefined) {
      const keyCell = this.#replica.keyCellOf(expiryCell);
      const ofKey = [keyCell, ...this.#replica.cells.cellsWithNameOf(keyCell)];
      if (horizon.renewed.some((renewed) => ofKey.some((cell) => renewed.has(cell)))) return false;
    }
    return horizon.wall >= time || (horizon.isAlone === true && expiryIndex.isTimedHere(expiryCell));
  }

  /** Whether this node has set the expiry, or is the heir of the node that has. */
  #isResponsible(expiryCell: number): boolean {
    const { actors, cluster, expiryIndex, slots } = this.#replica;
    return cluster.isSelfOrHeirOf(actors.get(slots.actor(expiryIndex.expirySlotOf(expiryCell))).node);
  }

  /** Advances `#backgroundRemoval` by about CELLS_PER_CALL cells, and clears the field when the removal has ended. */
  #continueInBackground(now: number, hasTime: HasTime): void {
    const { key, steps } = this.#backgroundRemoval as { key: string; steps: Steps<void> };
    this.#lastProgressAt = now;
    this.#withExpiredVisible(() => {
      for (let left = CELLS_PER_CALL / ITEMS_PER_STEP; left > 0; left--) {
        if (!this.#runOneStep(key, steps)) this.#backgroundRemoval = undefined;
        if (this.#backgroundRemoval === undefined || !hasTime()) return;
      }
    });
  }

  /** Returns the steps that remove an expired key, so that it can be created anew; undefined if it has not expired. */
  removeInSteps(key: string): Steps<void> | undefined {
    return this.#hideKeyIfDue(this.#access.expiryCell(key)) ? this.#removeForWriter(key) : undefined;
  }

  /** `removeInSteps` for several keys; undefined if the expired ones have at most CELLS_AT_ONCE cells together. */
  removeInStepsIfLarge(keys: readonly string[]): Steps<void> | undefined {
    const { cells, containers } = this.#replica;
    const expired = keys.filter((key) => this.#hideKeyIfDue(this.#access.expiryCell(key)));
    // Count the cells of these keys and all their descendants, but stop as soon as there are too many.
    const unvisited = expired.flatMap((key) => cells.cellsOfKey(key));
    let count = unvisited.length;
    for (let cell = unvisited.pop(); cell !== undefined; cell = unvisited.pop()) {
      count += containers.size(cell);
      if (count > CELLS_AT_ONCE) return this.#removeAllForWriter(expired);
      if (containers.size(cell) > 0) unvisited.push(...containers.children(cell));
    }
    return undefined;
  }

  *#removeAllForWriter(keys: readonly string[]): Steps<void> {
    for (const key of keys) {
      yield* this.#removeForWriter(key);
      yield;
    }
  }

  /** Removes an expired key in steps that the waiting writer drives. Ignores the horizon. */
  *#removeForWriter(key: string): Steps<void> {
    const steps = this.#deletionSteps(key, /* hasWaited */ false);
    try {
      while (this.#withExpiredVisible(() => this.#runOneStep(key, steps))) yield;
    } finally {
      steps.return();
    }
  }

  /**
   * Runs one step of a removal. Returns whether more steps follow. If the store refuses a write, the key stays hidden,
   * and is tried again later.
   */
  #runOneStep(key: string, steps: Steps<void>): boolean {
    // Each step looks the cell up, because another key can get its number during a pause.
    const expiryCell = this.#access.expiryCell(key);
    try {
      const isStillExpired = this.#hideKeyIfDue(expiryCell);
      if (isStillExpired) return steps.next().done !== true;
      // Abort the removal: the key was written again, or another region has extended its expiry.
      steps.return();
      return false;
    } catch (error) {
      if (!(error instanceof MerganserError)) throw error;
      this.#replica.expiryIndex.retryAfter(expiryCell, REFUSED_RETRY_MS);
      return false;
    }
  }

  /** Runs `work` while handles see expired keys, so that it can remove them. */
  #withExpiredVisible<T>(work: () => T): T {
    const wasVisible = this.#access.showsExpired;
    this.#access.showsExpired = true;
    try {
      return work();
    } finally {
      this.#access.showsExpired = wasVisible;
    }
  }

  /**
   * Removes a key that has a separate expiry cell. Large containers are emptied first, and stay hidden meanwhile.
   * @param hasWaited whether the writes that all members made before the key expired have arrived
   */
  *#deletionSteps(key: string, hasWaited: boolean): Steps<void> {
    const { cells } = this.#replica;
    // Regions may have created the key as several types.
    const types = cells
      .cellsOfKey(key)
      .filter((cell) => cells.hasFlag(cell, EXPIRED))
      .map((cell) => this.#replica.type(cell))
      .filter(usesExpiryCell);
    for (const { hasChildren, tag } of types)
      if (hasChildren) yield* clearInSteps(this.#access, this.#access.readableCell(tag, key));
    if (hasWaited) removeExpiry(this.#access, key);
    // The new key must not get the time that a concurrent deletion has kept. Nor may the time that has passed be kept,
    // because another node may have removed the key and created it anew.
    else keepExpiryOfDeleted(this.#access, key, NEVER);
    // An emptied container no longer exists, so only the other types still need to be deleted.
    for (const { hasChildren, name } of types)
      if (!hasChildren) dataTypeOf(name).remove(dataTypeOf(name).open(this.#access, key, {}));
  }
}
