/**
 * Encodes the cells in a replication message: a FRAME, or a CHUNK or COMMIT of a bulk transfer. The state of a cell is
 * sent as a whole, or as a smaller delta that merges to the same result.
 *
 *   cell       = code, [definition], [state]
 *   code       = the cell's number minus the previous cell's number (zigzag), and two bits: BARE or PATCHED, and DEFINED
 *   definition = type, parent's number + 1 (0 for a top-level key), key
 *
 * To save bytes, a cell is identified by its number in the sender's store instead of its key. The first use of a number
 * in an epoch (a sequence of frames) or bulk transfer has the flag DEFINED, and a definition follows. A container, such
 * as the key of a set, has no state. It is sent BARE, only to define it as a parent. A map with a row
 * (crdt/row/row.ts) does have a state. Its type is ROW_TAG; a uniform row is always defined, with UNIFORM_ROW_TAG.
 *
 * Example: a client adds `blue` to the new set `tags`. The set is cell 7, the element cell 8.
 *
 *   cell 7: bare, defined, type set, no parent, key `tags`
 *   cell 8: defined, type set, parent 7, key `blue`, state: the dot of the addition
 *
 * If another client adds `blue` again, the frame contains cell 8 without a definition, and its new state.
 *
 * A peer may drop the tombstone (*ghost*) of a removed cell, and then forgets the cell's number. So after a removal,
 * the cell must be defined again at its next use.
 */
import type { Writer } from '../../base/bytes.js';
import { hasDotsBeyond } from '../../crdt/merge/chain.js';
import type { StateParts } from '../../crdt/crdt.js';
import { NO_SLOT } from '../../crdt/memory/slots.js';
import { VersionVector } from '../../crdt/version-vector.js';
import { GHOST, LIVE, NO_CELL } from '../../store/replica/cells/cells.js';
import type { Replica } from '../../store/replica/replica.js';
import type { CellBitSet } from './cell-bit-set.js';
import { map } from '../../crdt/containers/map.js';
import { ROW_TAG, RowEncoder, UNIFORM_ROW_TAG } from '../../crdt/row/row-codec.js';
import { isUniform } from '../../crdt/row/stored-row.js';
import { patchesOf, writePatched } from './value-patches.js';

/** The flags in the two lowest bits of a cell's code. */
export const DEFINED = 1;
export const BARE = 2;
/** For a register, which is no container, the same bit means that its state has patches (value-patches.ts). */
export const PATCHED = 2;

/** The absence of the flag BARE. */
const WITH_STATE = 0;
const NO_WRITES = new VersionVector();

/** Writes the cells of a message in sequence. */
export class CellEncoder {
  /**
   * Set if only a part of the last cell's state was written; holds the remaining parts. The caller must then end the
   * message, and can continue with `writePart` in the next one.
   */
  rest: StateParts | undefined;
  /** The version of the link, if the cells are for a peer. */
  protocol: number | undefined;
  /**
   * Writes that the receiver has applied. Causal types omit only these: another frame of the same step may bring the
   * others, and its merge would then take their dots for known.
   */
  applied: VersionVector = NO_WRITES;
  /** Replaces `applied` for rows, which omit the fields that have no other writes. */
  appliedToRows: VersionVector | undefined;
  /** Whether the receiver can merge the output of `Crdt.writeBrief`. */
  mayBeBrief = false;
  /** Whether long values may be sent as patches; and the bytes that the receiver must restore from those so far. */
  mayPatch = false;
  restoredBytes = 0;
  readonly #replica: Replica;
  readonly #w: Writer;
  /** The cells whose numbers the peer knows. */
  readonly #defined: CellBitSet;
  readonly #partBytes: number;
  /** The number that was written last. */
  #previousCell = 0;
  #rows: RowEncoder | undefined;

  /** @param partBytes a state longer than this is split into parts, if its type supports that (`Crdt.divide`) */
  constructor(replica: Replica, w: Writer, defined: CellBitSet, partBytes: number = Number.POSITIVE_INFINITY) {
    this.#partBytes = partBytes;
    this.#replica = replica;
    this.#w = w;
    this.#defined = defined;
  }

  /**
   * Writes a cell with the changes that the peer may lack. Returns whether anything was written.
   * @param since the peer's version vector; undefined to write the whole state
   * @param isRequired whether to write the cell even if the peer lacks nothing of it
   */
  write(cell: number, since: VersionVector | undefined, isRequired = false): boolean {
    const { cells, rows } = this.#replica;
    cells.records.packIfDue();
    if (cells.head(cell) !== NO_SLOT) return !rows.isImplied(cell) && this.#writeCell(cell, since, isRequired);
    let hasWritten = false;
    for (const field of rows.impliedBy(cell)) hasWritten = this.#writeCell(field, since, isRequired) || hasWritten;
    return hasWritten;
  }

  #writeCell(cell: number, since: VersionVector | undefined, isRequired: boolean): boolean {
    const { cells, slots, vv } = this.#replica;
    const head = cells.head(cell);
    // The cell has no state to send.
    if (head === NO_SLOT) return false;
    const isNeeded = since === undefined || isRequired || hasDotsBeyond(slots, head, since);
    // Forget the definition of a removed cell even if this node does not send the removal, because the peer may get it
    // from another node. That happens in two cases:
    //   `!isNeeded`  the peer already has the removal
    //   `isLive`     the cell was removed and then written again; it keeps the flag GHOST for a while
    const flags = cells.flags(cell);
    const isOrWasGhost = (flags & GHOST) !== 0;
    const isLive = (flags & LIVE) !== 0;
    if (isOrWasGhost && (!isNeeded || isLive)) this.#forgetDefinitions(cell);
    if (!isNeeded) return false;
    const type = this.#replica.type(cell);
    if (type === map) {
      this.#writeRow(cell, head, since && (this.appliedToRows ?? this.applied));
      return true;
    }
    const parts = type.divide?.(slots, head, since, this.#partBytes);
    if (parts !== undefined) {
      this.writePart(cell, parts);
      return true;
    }
    const mayPatch = this.mayPatch && since !== undefined && isLive;
    // Frames that are applied jointly are all decoded first, so a base must not come from one in flight.
    const patches = mayPatch ? patchesOf(this.#replica, cell, this.applied) : undefined;
    if (patches !== undefined) {
      this.#writeHeader(cell, PATCHED);
      this.restoredBytes += writePatched(this.#replica, head, this.#w, this.applied, patches);
      return true;
    }
    this.#writeHeader(cell, WITH_STATE);
    const isBrief =
      this.mayBeBrief &&
      since !== undefined &&
      type.writeBrief?.(slots, head, this.#w, vv, since, this.applied) === true;
    if (!isBrief)
      type.write(slots, head, this.#w, vv, type.causal && since !== undefined ? this.applied : since, this.protocol);
    // This message carries the removal, so the peer may drop the cell afterwards.
    if (!isLive && type.isGhost(slots, head)) this.#forgetDefinitions(cell);
    return true;
  }

  #writeRow(cell: number, head: number, applied: VersionVector | undefined): void {
    const { slots, vv } = this.#replica;
    const isWhole = isUniform(slots, head);
    if (isWhole) this.#defined.delete(cell);
    this.#writeHeader(cell, WITH_STATE, isWhole ? UNIFORM_ROW_TAG : ROW_TAG);
    // An older release must meet ROW_TAG before it meets a row without a definition.
    if (isWhole || map.isGhost(slots, head)) this.#defined.delete(cell);
    (this.#rows ??= new RowEncoder()).write(slots, head, this.#w, vv, applied);
  }

  /** Writes the next part of a cell, and sets `rest`. */
  writePart(cell: number, parts: StateParts): void {
    const { cells, vv } = this.#replica;
    this.#writeHeader(cell, WITH_STATE);
    const hasMoreParts = parts.writeNext(cells.head(cell), this.#w, vv);
    this.rest = hasMoreParts ? parts : undefined;
  }

  /** Writes the code of a cell, and its definition if the peer lacks it. First defines the parent, if necessary. */
  #writeHeader(cell: number, bareFlag: typeof BARE | typeof WITH_STATE, tag?: number): void {
    const { cells } = this.#replica;
    const w = this.#w;
    const needsDefinition = !this.#defined.has(cell);
    const parent = needsDefinition ? cells.parent(cell) : NO_CELL;
    if (parent !== NO_CELL && !this.#defined.has(parent)) this.#writeHeader(parent, BARE);
    // Multiplying by 4 makes room for the two flags.
    w.uint(zigzag(cell - this.#previousCell) * 4 + bareFlag + (needsDefinition ? DEFINED : 0));
    this.#previousCell = cell;
    if (!needsDefinition) return;
    w.byte(tag ?? cells.tag(cell));
    w.uint(parent === NO_CELL ? 0 : parent + 1);
    cells.writeName(cell, w);
    this.#defined.add(cell);
  }

  /**
   * Forgets that the peer knows a removed cell's number, so that its next use sends its key again. Does the same
   * for its containers if they have no other live child, because the peer may drop them together with the cell.
   */
  #forgetDefinitions(removed: number): void {
    const { cells, containers } = this.#replica;
    this.#defined.delete(removed);
    let container = cells.parent(removed);
    // If the cell was written again, it counts among the live children of its container.
    const ownLiveCount = cells.hasFlag(removed, LIVE) ? 1 : 0;
    while (container !== NO_CELL && containers.live(container) === ownLiveCount) {
      this.#defined.delete(container);
      container = cells.parent(container);
    }
  }
}

/** Encodes an integer without a sign, small if it is near 0: 0, −1, 1, −2 become 0, 1, 2, 3. */
function zigzag(n: number): number {
  return n < 0 ? -2 * n - 1 : 2 * n;
}
