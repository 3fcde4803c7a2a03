/**
 * The data of one replica: its cells (keys, elements and fields), their states, and the version vector `vv`, which
 * records the writes that all these states reflect.
 *
 * Other files change the states of cells: mainly access.ts for local operations, and frames/frame-merger.ts for the
 * frames of other replicas; also rollbacks (undo-log.ts) and repairs (repair.ts). This file creates the cells
 * (`findOrCreate`), and updates everything that is derived from a state after its change (`reindex`).
 *
 * A *frame* is a batch of changed cells. A *large frame* counts as applied at once, but waits in the `overlay`, from
 * which its cells are merged one by one.
 *
 * Every write has a *dot*: its actor (the writing node) and a sequence number. A version vector *covers* a write if its
 * entry for that actor is at least this number.
 *
 * A cell is identified by a number, and its type by a *tag*. Its state is a linked list of *slots* that begins at its
 * *head*; NO_SLOT means no state. A cell has these flags:
 *
 *   LIVE        readers see a value in the cell
 *   CHILD       it is an element or field of a *container*, such as a set or map
 *   INTERNAL    it has a *reserved* name: it holds Merganser's own data, and is hidden from users
 *   CONTESTED   a cell of another type has the same name
 *   EXPIRES     the key has an expiry; EXPIRED is set once that time has passed
 *   GHOST       it is a tombstone, which is *dropped* (freed) once all members have the removal
 *
 * Example: the first element is added to a set. `reindex` marks the cell of the element as live, and raises the number
 * of live elements of the set to 1. So the set is live as well, and the number of keys rises.
 *
 * The replica gets all that it needs of its node from its `host`. A feature keeps its own state in `parts`, and learns of
 * changes through the hooks, such as `onDrop`.
 *
 * Invariants:
 *   - the state is a function of the transactions that `vv` covers; `vv` changes only through local writes and `apply`;
 *   - for every change that `vv` covers, the changed cell has the dot of that change or a later dot of the same actor.
 *     The exception is a cell that was dropped; then `ghostFloor` covers the change;
 *   - after `reindex`, the LIVE flag of a cell, the live count of its parent and the number of keys agree.
 */
import { ActorTable, INITIAL_ACTOR } from '../../base/actor.js';
import { assert, verifying } from '../../base/assert.js';
import { NEVER } from '../../base/expiry-time.js';
import { HybridClock } from '../../base/hlc.js';
import { type Crdt, FIRST_REGISTERED_TAG } from '../../crdt/crdt.js';
import { expiry } from '../../crdt/scalars/expiry.js';
import { isContainerCell } from '../../crdt/nesting.js';
import { typeOfTag } from '../../crdt/registry.js';
import { NO_SLOT, Slots } from '../../crdt/memory/slots.js';
import { VersionVector } from '../../crdt/version-vector.js';
import { Cells, CHILD, CONTESTED, EXPIRED, EXPIRES, GHOST, INTERNAL, LIVE, NO_CELL, NO_PARENT } from './cells/cells.js';
import { Moment } from './moment.js';
import { BeforeImages } from './before-images/before-images.js';
import type { Caches } from './caches/caches.js';
import type { CellGroup } from './cells/cell-group.js';
import { ChangedKeys } from './changes/changed-keys.js';
import { Changes } from './changes/changes.js';
import { Containers } from './indexes/containers.js';
import { Ghosts } from './cells/ghosts.js';
import { ExpiryIndex } from './deadlines/expiry-index.js';
import { KeyBirths } from './indexes/key-births.js';
import { noteConflict } from './cells/type-conflicts.js';
import type { KeyScope } from './cells/key-scope.js';
import { KeyOrder, RESERVED_KEYS } from './indexes/key-order.js';
import { KeyCounts } from './indexes/key-counts.js';
import type { ClusterView } from './cluster-view.js';
import { FrameMerger } from './frames/frame-merger.js';
import type { Overlay } from './frames/overlay.js';
import { checkCapacity } from './cells/capacity.js';
import { ScaleConflicts } from './indexes/scale-conflicts.js';
import type { DecodedFrame } from './frames/decoded-frame.js';
import { StringEdits } from './changes/string-edits.js';
import { OrderTrees } from './indexes/order-trees.js';
import { Pager } from './paging/pager.js';
import { RecordColumn } from './paging/record-column.js';
import { Prefetcher } from './cells/prefetcher.js';
import { VerifyingCells, VerifyingSlots } from './verification.js';
import type { Past } from './tokens/session-token.js';
import { FEW_WRITERS, settle } from '../../crdt/merge/tails.js';
import { Rows } from './rows/rows.js';
import type { ReplicaHost } from './host.js';
import { Parts } from './parts.js';
import { TypeObservers } from './changes/type-observers.js';

export interface ReplicaOptions {
  /** Unique name of the node in its cluster. */
  readonly node: string;
  /** Increases with every start of the node. */
  readonly incarnation: number;
  /** Returns the wall-clock time in milliseconds since 1970. */
  readonly clock: () => number;
  /** Maximum number of cells: keys and the elements of containers. */
  readonly maxCells?: number;
  /** An existing table of actors. A snapshot passes it, so that copied states keep their actor numbers. */
  readonly actors?: ActorTable;
  /** The buffer class for the records of cells. Snapshots pass `ArrayBuffer`, because V8 reports its size. */
  readonly recordMemory?: ArrayBufferConstructor;
  /** Set for the copy of a partition. */
  readonly cellGroup?: CellGroup | undefined;
  /** @internal Turns on the verifying mode (verification.ts). */
  readonly verifies?: boolean;
}

export class Replica {
  readonly node: string;
  readonly host: ReplicaHost;
  /** The actor under which this process writes: INITIAL_ACTOR, or the reused actor of an earlier process. */
  self: number = INITIAL_ACTOR;
  readonly clock: HybridClock;
  /** Whether the assertions that are too costly for production are checked too. */
  readonly verifies: boolean;
  /** The keys that may be created here; undefined without partitions. */
  scope: KeyScope | undefined;

  // The replicated data.

  /** The writers of the data, numbered. */
  readonly actors: ActorTable;
  /** The name, type and flags of each cell. */
  readonly cells: Cells;
  /** The states of all cells. */
  readonly slots: Slots;
  /** @internal The maps whose fields have no cells yet. */
  readonly rows: Rows;
  /** Packs idle elements and fields. */
  readonly pager: Pager;
  readonly prefetcher: Prefetcher;
  /** Covers exactly the operations that are visible here. */
  readonly vv: VersionVector = new VersionVector();
  /** Covers the dots of all ghosts (tombstones) that were dropped, here or at a node that sent a full frame. */
  readonly ghostFloor: VersionVector = new VersionVector();
  /** The writes that tokens may omit; undefined in a young cluster. */
  past: Past | undefined;

  // Indexes, which are derived from the data. `reindex` updates them.

  /** The cells in the order of their last change, for peers, watchers and the journal. */
  readonly changes: Changes;
  /** The child cells of each container. */
  readonly containers: Containers;
  /** Sorted indexes of members, by score or name. */
  readonly orderTrees: OrderTrees;
  readonly stringEdits: StringEdits = new StringEdits();
  /** All keys of users, by name. */
  readonly keyOrder: KeyOrder;
  /** All reserved keys, by name. */
  readonly reservedKeyOrder: KeyOrder;
  /** The keys that expire. */
  readonly expiryIndex: ExpiryIndex;
  readonly keyBirths: KeyBirths = new KeyBirths();
  /** The keys whose values may be evicted; undefined if there are none. */
  caches: Caches | undefined;
  /** Live keys that users see; excludes large frames that are not yet merged. */
  readonly keyCounts: KeyCounts = new KeyCounts();
  /**
   * Names that are live as more than one type, fields as `key[field]`; excludes large frames that are not yet merged.
   */
  readonly conflicts: Set<string> = new Set();
  /** Counters to which nodes have concurrently given different scales (numbers of decimal places). */
  readonly scaleConflicts: ScaleConflicts = new ScaleConflicts();
  /** Tags of the application-defined types that have had keys here since the start (sync/membership/known-types.ts). */
  readonly usedCustomTypes: number[] = [];

  // Removed cells, and cells from other replicas.

  /** Removed cells that must stay until every member has the removal. */
  readonly ghosts: Ghosts = new Ghosts(this);
  /** Merges frames. */
  readonly merger: FrameMerger = new FrameMerger(this);

  // For the layers above.

  /** The states that open snapshots need. `save` must be called before a cell's state changes. */
  readonly beforeImages: BeforeImages;
  /** The state of features that need only the replica. Others use `Access.parts`. */
  readonly parts: Parts<Replica> = new Parts<Replica>(this);
  /** Called by `reindex` with an element or field, and whether it is live now. Its flags are not updated yet. */
  readonly onChildChange: TypeObservers<boolean> = new TypeObservers();
  /**
   * By container: called like `onChildChange`, and also for the overwrites that skip `reindex` elsewhere. For indexes of
   * the values of children.
   */
  readonly containerObservers: Map<number, (container: number, child: number, isLive: boolean) => void> = new Map();
  /** The indexes of features that count towards `bytes`. */
  readonly furtherIndexes: { readonly bytes: number }[] = [];
  /** Called with each new cell under a reserved name. */
  readonly onReservedCreation: Set<(cell: number) => void> = new Set();
  /** Called with a cell into which a frame was merged, and whether that brought writes which the cell lacked. */
  readonly onMerge: TypeObservers<boolean> = new TypeObservers();
  /** Called with cells that are about to be released: their state is gone, their names still exist. */
  readonly onDrop: Set<(dropped: ReadonlySet<number>) => void> = new Set();
  /**
   * Callbacks that undo changes outside of cells if the open transaction is rolled back. Emptied after each
   * transaction.
   */
  readonly onRollback: (() => void)[] = [];
  /** Called with each cell under a reserved name that was created or has changed. */
  readonly onReservedChange: Set<(cell: number) => void> = new Set();
  /** Called with the cell of each user key that becomes visible. Set by key-watches.ts. */
  onKeyCreated: ((cell: number) => void) | undefined;
  /** For followed prefixes, totals and background work. */
  readonly changedKeys: ChangedKeys = new ChangedKeys(this);
  /** Called when a key is deleted, expires or is evicted. It must not use the store. */
  onKeyVanished: ((cell: number) => void) | undefined;
  /** The clock and the temporary memory of the running command. */
  readonly moment: Moment;
  /**
   * The dot of this node's last write that was sent in any frame. No other node can have a later write of this node.
   */
  sentDot = 0;
  /** One callback per running backup: whether that backup still needs the cell (sync/journal/journal-writer.ts). */
  readonly backups: Set<(cell: number) => boolean> = new Set();

  #isRepairing = false;

  constructor(options: ReplicaOptions, host: ReplicaHost) {
    this.host = host;
    this.node = options.node;
    this.rows = new Rows(this, options.cellGroup?.rowPolicy);
    this.actors = options.actors ?? new ActorTable();
    this.verifies = options.verifies ?? verifying.isOn;
    this.cells = new (this.verifies ? VerifyingCells : Cells)(
      options.maxCells,
      options.recordMemory,
      options.cellGroup,
    );
    this.slots = new (this.verifies ? VerifyingSlots : Slots)(this.actors, this.cells.records);
    if (this.cells instanceof VerifyingCells) this.cells.verifyResolution(this);
    this.changes = new Changes(this.cells, options.cellGroup?.feedEntries);
    const newColumn = (): RecordColumn => new RecordColumn(this.cells.records);
    this.containers = new Containers((cell) => this.cells.hasFlag(cell, LIVE), newColumn);
    this.containers.rows = this.rows;
    this.cells.folded = this.slots;
    this.cells.unfold = (cell) => this.rows.unfold(cell);
    this.orderTrees = new OrderTrees(this.cells, {
      containers: this.containers,
      leaves: newColumn(),
      scoreOf: (cell) =>
        this.cells.hasFlag(cell, LIVE) ? this.type(cell).score?.(this.slots, this.cells.head(cell)) : undefined,
    });
    this.prefetcher = new Prefetcher(this.cells, this.slots);
    this.pager = new Pager(this.cells, this.slots);
    this.pager.onIdleKey = (cell) => this.orderTrees.noteIdle(cell);
    this.keyOrder = new KeyOrder(this.cells, this.orderTrees);
    this.reservedKeyOrder = new KeyOrder(this.cells, this.orderTrees, RESERVED_KEYS);
    this.moment = new Moment(this, options.clock);
    this.clock = new HybridClock(this.moment.now);
    this.expiryIndex = new ExpiryIndex(this, this.moment.now);
    this.beforeImages = new BeforeImages(this);
    const self = this.actors.intern(options.node, options.incarnation);
    assert(self === this.self, 'the first actor is the one that this process began');
    this.vv.set(this.self, 0);
  }

  /** Bytes of cells, keys and slots, which are outside the JavaScript heap. */
  get bytes(): number {
    const { cells, slots, changes, containers, expiryIndex, orderTrees } = this;
    const expiryBytes = expiryIndex.bytes + this.keyBirths.bytes;
    const cellBytes = cells.bytes + this.pager.packed.bytes;
    let orderBytes = orderTrees.bytes;
    for (const index of this.furtherIndexes) orderBytes += index.bytes;
    return cellBytes + slots.bytes + changes.bytes + containers.bytes + expiryBytes + orderBytes;
  }

  /** The other nodes. */
  get cluster(): ClusterView {
    return this.host.cluster;
  }

  /** The incarnation of this process. */
  get incarnation(): number {
    return this.actors.incarnation;
  }

  /**
   * Raises the incarnation of this process, after it has learned that another process of this node used a higher
   * number. Allowed only while no other replica has writes of this process.
   */
  adoptIncarnation(incarnation: number): void {
    assert(
      this.self === INITIAL_ACTOR && incarnation > this.incarnation,
      'the process has not reused an actor, and the incarnation rises',
    );
    this.actors.beginIncarnation(incarnation);
  }

  /** Whether this process has written nothing and has not reused an earlier actor. */
  get hasNoWrites(): boolean {
    return this.self === INITIAL_ACTOR && this.vv.get(INITIAL_ACTOR) === 0;
  }

  /**
   * Continues to write as the actor of an earlier incarnation. The caller must have established that all surviving
   * writes of that actor are here, and that no more can arrive. To other replicas, this looks as if the earlier process
   * had kept running, and had never made the writes that it lost.
   */
  reuseActor(actor: number): void {
    assert(
      this.hasNoWrites && this.actors.get(actor).node === this.node,
      'only a process without writes can reuse an actor, and only one of its node',
    );
    // The issuers of an actor are the incarnations that have written as that actor.
    this.actors.addIssuers(actor, [
      ...this.actors.issuers(actor),
      { incarnation: this.incarnation, since: this.vv.get(actor) },
    ]);
    this.self = actor;
    // The earlier process may have dropped the tombstone of a deleted counter. If the key is used again, the actor's
    // sum restarts at zero, but other replicas would still subtract the deleted amount. With `hasDroppedSums`, each new
    // sum also resets that amount to zero.
    if (this.ghostFloor.get(actor) > 0) this.slots.hasDroppedSums = true;
  }

  type(cell: number): Crdt {
    const type = typeOfTag(this.cells.tag(cell));
    assert(type !== undefined, 'a cell has a registered type');
    return type;
  }

  /** The type of the parent cell; undefined for a key. */
  parentType(cell: number): Crdt | undefined {
    const parent = this.cells.parent(cell);
    return parent === NO_PARENT ? undefined : this.type(parent);
  }

  /** The cell of the top-level key to which a cell belongs. For a key, that is the cell itself. */
  keyCellOf(cell: number): number {
    let key = cell;
    while (this.cells.isChild(key)) key = this.cells.parent(key);
    return key;
  }

  /** Whether the cell is a container, such as a set or map: it has child cells, or else a row. */
  isContainer(cell: number): boolean {
    const type = this.type(cell);
    return type.hasChildren && isContainerCell(type, this.parentType(cell));
  }

  /**
   * Finds or creates a cell. The caller must first call `Cells.encode`, which puts the name into a shared buffer. If
   * another type uses the name, both cells are marked as contested. Errors: TOO_MANY_KEYS; then nothing has changed.
   * @param length the result of `Cells.encode`
   */
  findOrCreate(tag: number, length: number, parent: number): number {
    this.cells.records.packIfDue();
    const existing = this.cells.find(tag, length, parent);
    return existing === NO_CELL ? this.create(tag, length, parent) : existing;
  }

  /** @internal The second half of `findOrCreate`. It must directly follow a `cells.find` without a result. */
  create(tag: number, length: number, parent: number): number {
    const isKey = parent === NO_PARENT;
    // A key may be a container, and then needs room for its first child as well. An expiry cell has no children.
    checkCapacity(this.cells, isKey && tag !== expiry.tag ? 2 : 1);
    // As a side effect, `find` has set `rival` to a cell of another type with this name, or to NO_CELL.
    const { rival } = this.cells;
    // `isReserved` tests the name in the shared buffer.
    const isInternal = isKey && this.cells.isReserved;
    const cell = this.cells.create(tag, length, parent, isInternal ? INTERNAL : 0);
    if (isInternal) for (const notify of this.onReservedChange) notify(cell);
    if (rival !== NO_CELL) this.#linkExpiryAndMarkContested(this.cells.cellsNamed(length, parent));
    if (isInternal) for (const notify of this.onReservedCreation) notify(cell);
    this.keyBirths.note(cell);
    if (!isKey) this.containers.add(parent, cell);
    // A large frame that is not merged yet may contain a state for the new cell.
    this.overlay?.resolve(cell);
    return cell;
  }

  /**
   * Updates cells that share a name. A key's expiry can be stored in a separate cell of the same name, which is linked
   * to the key. If several other cells remain, they are of different types, and are marked as CONTESTED.
   */
  #linkExpiryAndMarkContested(cells: readonly number[]): void {
    const expiryCell = cells.find((cell) => this.cells.tag(cell) === expiry.tag);
    const others = cells.filter((cell) => cell !== expiryCell);
    for (const cell of others) {
      if (others.length > 1) this.cells.setFlag(cell, CONTESTED, true);
      if (expiryCell !== undefined) this.expiryIndex.link(cell, expiryCell);
    }
  }

  /**
   * Updates everything that is derived from the cell's state after a change: its LIVE flag, its place in sorted
   * indexes, key counts, the expiry index and the list of ghosts. If the change has made a user's key visible, returns
   * the cell of that key; otherwise NO_CELL.
   */
  reindex(cell: number): number {
    const type = this.type(cell);
    const head = this.cells.head(cell);
    const isCustomType = type.tag >= FIRST_REGISTERED_TAG;
    if (isCustomType && head !== NO_SLOT) this.#noteCustomType(type.tag);
    // The expiry is updated before the flags are read, because the update can set the flag EXPIRED. `mayExpire` stays
    // false until the replica has seen its first expiry.
    if (this.slots.mayExpire || type === expiry) this.#updateExpiry(cell, type, head);
    const flags = this.cells.flags(cell);
    // A container has no state, and is live if one of its children is.
    const hasContent = head === NO_SLOT ? this.containers.live(cell) > 0 : type.isLive(this.slots, head);
    const isLive = hasContent && (flags & EXPIRED) === 0;
    const wasLive = (flags & LIVE) !== 0;
    const isChild = (flags & CHILD) !== 0;
    if (isChild) this.onChildChange.notify(type.tag, cell, isLive);
    // Move a member of a sorted container to the position of its score. Undefined removes it from the order.
    if (isChild && type.score !== undefined)
      this.orderTrees.update(this.cells.parent(cell), cell, isLive ? type.score(this.slots, head) : undefined);
    if (isChild && this.containerObservers.size > 0) {
      const parent = this.cells.parent(cell);
      this.containerObservers.get(parent)?.(parent, cell, isLive);
    }
    const createdKey = isLive === wasLive ? NO_CELL : this.#setLive(cell, flags, isLive);
    if ((flags & INTERNAL) !== 0) {
      // The scale of a counter is stored under a reserved key, so this change may begin or end a conflict.
      this.scaleConflicts.note(this.cells, this.slots, cell);
      for (const notify of this.onReservedChange) notify(cell);
    }
    if (!isLive && (flags & GHOST) === 0) this.ghosts.addIfGhost(cell);
    return createdKey;
  }

  /** @internal Moves the past writers of a cell that is about to change out of the way (crdt/merge/tails.ts). */
  settle(cell: number): void {
    if (this.actors.size > FEW_WRITERS || this.verifies)
      settle(this.slots, this.cells.head(cell), this.type(cell), this.self, this.verifies);
  }

  #noteCustomType(tag: number): void {
    if (!this.usedCustomTypes.includes(tag)) this.usedCustomTypes.push(tag);
  }

  /**
   * Updates the expiry index if the cell stores the expiry of a user's key, in its own state or as a separate expiry
   * cell.
   */
  #updateExpiry(cell: number, type: Crdt, head: number): void {
    if (type.expiry === undefined || this.cells.hasFlag(cell, type === expiry ? INTERNAL : CHILD | INTERNAL)) return;
    const time = head === NO_SLOT ? NEVER : type.expiry.time(this.slots, head);
    const hadExpiry = this.cells.hasFlag(cell, EXPIRES);
    if (time !== NEVER || hadExpiry || type === expiry) this.expiryIndex.update(cell, time);
  }

  /**
   * Records that a cell has appeared or disappeared. Returns the user's key that became visible as a result, or
   * NO_CELL.
   */
  #setLive(cell: number, flags: number, isLive: boolean): number {
    this.cells.setFlag(cell, LIVE, isLive);
    let createdKey = NO_CELL;
    if ((flags & CHILD) !== 0) createdKey = this.#setChildLive(cell, isLive);
    else if ((flags & INTERNAL) !== 0) this.reservedKeyOrder.noteChange(cell);
    else {
      this.#setKeyLive(cell, isLive);
      if (isLive) createdKey = cell;
    }
    if ((flags & CONTESTED) !== 0) noteConflict(this.cells, this.conflicts, cell);
    return createdKey;
  }

  /**
   * `#setLive` for a child. Also reindexes the parent, which appears with its first child and disappears with its last.
   */
  #setChildLive(cell: number, isLive: boolean): number {
    const parent = this.cells.parent(cell);
    this.containers.setLive(parent, cell, isLive);
    const staysLive =
      (this.cells.flags(parent) & (LIVE | INTERNAL | EXPIRED)) === LIVE && (isLive || this.containers.live(parent) > 0);
    return staysLive ? NO_CELL : this.reindex(parent);
  }

  #setKeyLive(cell: number, isLive: boolean): void {
    // Save the cell for open snapshots here too, because a key can disappear without a write: when it expires, or when
    // the node to which it belongs goes down.
    this.beforeImages.save(cell);
    // Keys are counted by type and by Redis database. The first four bytes of the key identify the database.
    this.keyCounts.add(this.cells.tag(cell), this.cells.keyWord(cell, 0), isLive ? 1 : -1);
    this.caches?.note(cell, isLive);
    this.keyOrder.noteChange(cell);
    this.changedKeys.report(cell);
    if (!isLive) this.expiryIndex.noteVanished(cell);
    if (isLive) this.onKeyCreated?.(cell);
    else this.onKeyVanished?.(cell);
  }

  /** Size of the values that were moved to disk, in bytes. */
  get diskBytes(): number {
    return this.host.disk?.diskBytes ?? 0;
  }

  // Frames of other replicas (frames/frame-merger.ts).

  /**
   * Merges frames in one step.
   * @param isLarge whether the frames become visible at once, but their cells are merged later (`overlay`)
   */
  apply(frames: readonly DecodedFrame[], isLarge?: boolean): void {
    // A peer's removal of an expired key can arrive before this node has noticed the expiry, which would go unreported.
    if (this.expiryIndex.mayOweReports && this.overlay === undefined)
      for (const { cells } of frames) for (const cell of cells) this.#expireKeyIfDue(this.keyCellOf(cell));
    this.merger.apply(frames, isLarge);
    // Counter handles cache their scale until `scaleConflicts.changes` rises. The unmerged part of a large frame may
    // contain a new scale, so invalidate these caches. At 0, this replica has never seen a scale.
    if (this.overlay !== undefined && this.scaleConflicts.changes > 0) this.scaleConflicts.changes++;
  }

  #expireKeyIfDue(keyCell: number): void {
    if (this.cells.hasFlag(keyCell, EXPIRES)) this.expiryIndex.expireIfDue(keyCell);
  }

  /**
   * Large frames that are applied but not yet merged; usually undefined. Call `overlay.resolve(cell)` before the state
   * of a cell is read or changed.
   */
  get overlay(): Overlay | undefined {
    return this.merger.overlay;
  }

  /** Merges pending large frames into a cell and, for a container, into all cells below it. Also a safe point. */
  resolveTree(cell: number): void {
    this.cells.records.packIfDue();
    this.merger.resolveTree(cell);
  }

  /** Merges the rest of all large frames now. Cost: about a second per million cells. */
  finishMerging(): void {
    this.merger.finish();
  }

  /**
   * Upper limit of the number of cells from applied large frames that are not yet merged. Frames may only be
   * encoded when it is 0.
   */
  get unmergedCells(): number {
    return this.overlay?.pending ?? 0;
  }

  /**
   * Processes this many cells: merges large frames, or frees the memory of abandoned frames and closed snapshots.
   * Returns whether work remains.
   */
  runDeferredWork(cells: number): boolean {
    if (this.merger.hasWork) this.merger.advance(cells);
    else this.beforeImages.cleanUp(cells);
    return this.hasDeferredWork;
  }

  /** Whether `runDeferredWork` has work to do. */
  get hasDeferredWork(): boolean {
    return this.merger.hasWork || this.beforeImages.hasClosed;
  }

  // Changes, and cells that are dropped.

  /** True while `repair` runs. If it remains true after an exception, the state is inconsistent. */
  get isRepairing(): boolean {
    return this.#isRepairing;
  }

  /** Runs a repair of cells (sync/scrub/cell-repair.ts). If `work` throws, `isRepairing` deliberately stays true. */
  repair<T>(work: () => T): T {
    this.#isRepairing = true;
    const result = work();
    this.#isRepairing = false;
    return result;
  }

  /**
   * Collects the numbers of the cells that are dropped from now until `end` is called. Work in steps must not trust
   * these numbers, because they may have been reused for other names.
   */
  watchDrops(): { readonly cells: ReadonlySet<number>; readonly end: () => void } {
    const cells = new Set<number>();
    const note = (dropped: ReadonlySet<number>): void => {
      for (const cell of dropped) cells.add(cell);
    };
    this.onDrop.add(note);
    return { cells, end: () => void this.onDrop.delete(note) };
  }
}
