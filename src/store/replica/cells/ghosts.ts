/**
 * Drops ghosts (temporary tombstones): cells whose whole content was removed. A ghost is necessary until every
 * member has the removals, because a member that lacks them can still send the removed content.
 * sync/replication/ghost-collection.ts decides when that is the case.
 *
 * Example: `eu` removes a key while `us` is disconnected. If `eu` dropped the cell at once, the state that `us` still
 * has would bring the key back. So the cell stays as a ghost until `us` has the removal.
 *
 * The version vector `ghostFloor` covers the removals of all dropped ghosts. If the vector of a peer does not cover the
 * floor, the peer may have missed some of these removals. It then receives a full frame with all cells, and recognises
 * the removed ones by their absence.
 *
 * Invariant: a cell is not dropped while an open snapshot, a backup, or an unfinished frame from or to a peer, refers
 * to it by its number, or while it has watchers.
 * Cost: one number per ghost.
 */
import { hasDotsBeyond, hasDotsWithin, joinDotsInto } from '../../../crdt/merge/chain.js';
import { isResetKnownToWriters } from '../../../crdt/merge/resettable-sums.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import { VersionVector } from '../../../crdt/version-vector.js';
import { GHOST, INTERNAL, WATCHED } from './cells.js';
import type { KeyOrder } from '../indexes/key-order.js';
import type { BeforeImages } from '../before-images/before-images.js';
import type { ReplicaCore } from '../replica-core.js';
import { register } from '../../../crdt/register/register.js';
import { hasRuns } from '../../../crdt/register/register-runs.js';
import { ITEMS_PER_STEP, type Steps } from '../../../base/steps.js';

/** The parts of the replica from which ghosts are removed. */
interface ReplicaParts extends ReplicaCore {
  readonly rows: { noteEnd(cell: number): void };
  /** The sorted indexes of users' keys and of reserved keys. */
  readonly keyOrder: KeyOrder;
  readonly reservedKeyOrder: KeyOrder;
  /** The earlier states of cells that open snapshots still read. */
  readonly beforeImages: BeforeImages;
  /** Callbacks for dropped cells. They run after the states are freed, while the names still exist. */
  readonly onDrop: ReadonlySet<(dropped: ReadonlySet<number>) => void>;
  /** Large frames whose cells are still being merged. `resolve` merges one cell now. */
  readonly overlay: { resolve(cell: number): void } | undefined;
  /** One callback per running backup: whether that backup still needs the cell. */
  readonly backups: ReadonlySet<(cell: number) => boolean>;
  /** `isArriving`: whether a frame that is still arriving refers to the cell. */
  readonly merger: { isArriving(cell: number): boolean };
}

/** Conditions under which a ghost need not wait for every member. */
export interface Exemptions {
  /**
   * A ghost without any write in `exposed`, the writes that absent members may have, only needs to be covered by
   * `seenByPresent`.
   */
  readonly absence?: { readonly exposed: VersionVector; readonly seenByPresent: VersionVector } | undefined;
  /** The argument of `isResetKnownToWriters`. The ghost of a sum that passes that test need not be stable. */
  readonly settled?: ReadonlyMap<number, VersionVector> | undefined;
  /** The reverse: whether the ghost of a sum stays although no member needs it (counters/kept-resets.ts). */
  readonly isKept?: ((head: number) => boolean) | undefined;
}

/** Tells which deleted bounded counters may be dropped (data-types/escrow/deleted-counters.ts). */
interface CounterRecords {
  isTombstone(cell: number): boolean;
  /** Whether a tombstone is known to have a record. Looks nothing up. */
  isReplaced(cell: number): boolean;
  /** Whether a record says all that the state of the counter does. */
  isRecorded(cell: number): boolean;
}

/** About this much of a name fits into its record. */
const SHORT_NAME_BYTES = 24;

export class Ghosts {
  /** The length of the ghosts' long names, which are outside their records. */
  nameBytes = 0;
  counters: CounterRecords | undefined;
  /** Whether this process has seen the tombstone of a bounded counter that it could not drop. */
  hasDeletedCounters = false;
  readonly #replica: ReplicaParts;
  /**
   * The ghosts form a FIFO queue: `#front` from the index `#next` on, then `#back`. The oldest are examined first,
   * because members have not acknowledged the newest yet. Under constant deletions, new ghosts would otherwise starve
   * the old ones.
   */
  #front: number[] = [];
  #next = 0;
  #back: number[] = [];

  constructor(replica: ReplicaParts) {
    this.#replica = replica;
  }

  get count(): number {
    return this.#front.length - this.#next + this.#back.length;
  }

  list(): number[] {
    return this.#front.slice(this.#next).concat(this.#back);
  }

  /** Queues the cell if it has become a ghost. The cell must not be queued already, which the flag GHOST indicates. */
  addIfGhost(cell: number): void {
    if (!this.#isUnwatchedGhost(cell)) return;
    this.#replica.cells.setFlag(cell, GHOST, true);
    this.#enqueue(cell);
  }

  #enqueue(cell: number): void {
    this.#back.push(cell);
    this.nameBytes += this.#longNameBytes(cell);
  }

  #longNameBytes(cell: number): number {
    return Math.max(0, this.#replica.cells.keyLength(cell) - SHORT_NAME_BYTES);
  }

  /**
   * Drops the ghosts whose removals `seen` covers, and returns their number. `seen` is the version vector that all
   * members have acknowledged.
   *
   * The ghost of a *sum* (a counter or score: `Crdt.cumulative`) must be covered by `stable` instead. A removal is
   * stable once all members have it, and all writes concurrent with it have arrived here. Example: `us` has added 5,
   * and this node resets the counter. Before `us` receives the reset, it adds 1 and sends its sum 6. Only the ghost
   * tells this node to subtract 5, so it must stay until that sum has arrived.
   * @param limit number of ghosts to examine; the next call continues with others
   */
  collect(
    seen: VersionVector,
    stable: VersionVector,
    limit: number = Number.POSITIVE_INFINITY,
    exemptions: Exemptions = {},
  ): number {
    const { cells, overlay } = this.#replica;
    const dropped = new Set<number>();
    for (let left = Math.min(limit, this.count); left > 0; left--) {
      cells.records.packIfDue();
      const cell = this.#dequeue();
      // Merge any pending changes of a large frame first, because they may revive the cell.
      overlay?.resolve(cell);
      // A cell that was written again or is now watched leaves the queue. A ghost that is still needed is requeued.
      if (!this.#isUnwatchedGhost(cell)) cells.setFlag(cell, GHOST, false);
      else if (
        this.#isObsolete(cell, seen, stable, exemptions) &&
        !this.isReferenced(cell) &&
        !this.#isKept(cell, exemptions)
      )
        dropped.add(cell);
      else this.#enqueue(cell);
    }
    if (dropped.size > 0) this.#drop(dropped);
    return dropped.size;
  }

  /** Drops the ghosts that a full frame with this floor has left. A member that lacks them needs such a frame anyway. */
  *dropForgotten(floor: VersionVector): Steps<void> {
    const nothing = new VersionVector();
    for (let left = this.count; left > 0; left -= ITEMS_PER_STEP, yield) this.collect(floor, nothing, ITEMS_PER_STEP);
  }

  /** Removes and returns the first ghost of the queue, which must not be empty. */
  #dequeue(): number {
    if (this.#front.length === 0) {
      this.#front = this.#back;
      this.#back = [];
    }
    const cell = this.#front[this.#next++] as number;
    if (this.#next === this.#front.length) {
      this.#front = [];
      this.#next = 0;
    }
    this.nameBytes -= this.#longNameBytes(cell);
    return cell;
  }

  #isUnwatchedGhost(cell: number): boolean {
    const { cells, slots, containers } = this.#replica;
    // Watchers refer to the cell by its number. The cell is examined again when its last watcher is removed.
    if (cells.hasFlag(cell, WATCHED)) return false;
    const head = cells.head(cell);
    // A cell without a state is kept only as the container of its children.
    if (head === NO_SLOT) return containers.size(cell) === 0;
    const type = this.#replica.type(cell);
    if (type.isRebalanced !== true) return type.isGhost(slots, head);
    if (this.counters?.isTombstone(cell) !== true) return false;
    const isReplaced = this.counters.isReplaced(cell);
    this.hasDeletedCounters ||= !isReplaced;
    return isReplaced;
  }

  /** Whether a snapshot, a backup or an unfinished frame refers to the cell by its number. */
  isReferenced(cell: number): boolean {
    const replica = this.#replica;
    for (const isInBackup of replica.backups) if (isInBackup(cell)) return true;
    return (
      replica.beforeImages.isReferenced(cell) ||
      replica.merger.isArriving(cell) ||
      replica.host.transfers.isInTransfer(cell)
    );
  }

  #isSum(cell: number): boolean {
    const { cells, slots } = this.#replica;
    const type = this.#replica.type(cell);
    return type.cumulative === true || (type.tag === register.tag && hasRuns(slots, cells.head(cell)));
  }

  #isKept(cell: number, { isKept }: Exemptions): boolean {
    return isKept !== undefined && this.#isSum(cell) && isKept(this.#replica.cells.head(cell));
  }

  /** Whether the ghost waits for no member any more. */
  #isObsolete(cell: number, seen: VersionVector, stable: VersionVector, { absence, settled }: Exemptions): boolean {
    const { cells, slots } = this.#replica;
    const head = cells.head(cell);
    if (this.#isSum(cell)) {
      if (!hasDotsBeyond(slots, head, stable)) return true;
      if (settled === undefined || !isResetKnownToWriters(slots, head, settled)) return false;
    }
    if (!hasDotsBeyond(slots, head, seen)) return true;
    if (absence === undefined || hasDotsWithin(slots, head, absence.exposed)) return false;
    return !hasDotsBeyond(slots, head, absence.seenByPresent);
  }

  /** Drops the ghosts in `dropped`. Containers that lose their last child are added to the set, and dropped as well. */
  #drop(dropped: Set<number>): void {
    const { cells, onDrop } = this.#replica;
    // The loop also visits the containers that `#unlinkFromParent` adds to the set.
    for (const cell of dropped) {
      this.#replica.rows.noteEnd(cell);
      this.#freeState(cell);
      if (cells.isChild(cell)) this.#unlinkFromParent(cell, dropped);
    }
    for (const notify of onDrop) notify(dropped);
    this.#freeCells(dropped);
  }

  /** Frees the state of a ghost, after raising `ghostFloor` to its dots. */
  #freeState(cell: number): void {
    const { cells, slots, ghostFloor, changes, beforeImages } = this.#replica;
    const head = cells.head(cell);
    const type = this.#replica.type(cell);
    joinDotsInto(slots, head, ghostFloor);
    // Another replica may still have the dropped slots of a sum. If the counter is used again here, its new slots
    // restart at 0, but must still replace the old ones there. This replica-wide flag tells crdt/scalars/counter.ts to write
    // new sums in a form that does so.
    if (head !== NO_SLOT && type.cumulative === true) slots.hasDroppedSums = true;
    type.free(slots, head);
    // The callbacks for later cells of the same drop may read this one.
    cells.setHead(cell, NO_SLOT);
    changes.remove(cell);
    beforeImages.dropCell(cell);
  }

  /**
   * Removes a child from its container. A container that becomes empty is added to `dropped`, unless it is watched,
   * already queued as a ghost, or still referenced.
   */
  #unlinkFromParent(child: number, dropped: Set<number>): void {
    const { cells, containers } = this.#replica;
    const parent = cells.parent(child);
    const wasLastChild = containers.remove(parent, child);
    if (!wasLastChild || !this.#isUnwatchedGhost(parent)) return;
    const isQueued = cells.hasFlag(parent, GHOST);
    if (isQueued) return;
    // A referenced container cannot be dropped yet, so let `reindex` queue it for a later `collect`.
    if (this.isReferenced(parent)) this.#replica.reindex(parent);
    else dropped.add(parent);
  }

  /** Removes the cells from the indexes of names, so that their numbers can be reused. */
  #freeCells(dropped: ReadonlySet<number>): void {
    const { cells } = this.#replica;
    const numbers = new Int32Array(dropped.size);
    let count = 0;
    for (const cell of dropped) {
      if (!cells.isChild(cell)) this.#keyOrderOf(cell).forget(cell);
      numbers[count++] = cell;
    }
    numbers.sort();
    // Drop the highest number first, so that the pages are reused in ascending order. The fields of a new document
    // thus directly follow its cell, and need no index entries (indexes/adjacent-children.ts).
    while (count > 0) cells.drop(numbers[--count] as number);
  }

  #keyOrderOf(cell: number): KeyOrder {
    const { cells, keyOrder, reservedKeyOrder } = this.#replica;
    return cells.hasFlag(cell, INTERNAL) ? reservedKeyOrder : keyOrder;
  }
}
