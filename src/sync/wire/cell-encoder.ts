/**
 * Encodes the cells of a FRAME, a CHUNK and a COMMIT. The state of a cell is sent as a whole, or as a smaller delta
 * that merges to the same result.
 *
 *   cell       = code, [definition], [state]
 *   code       = the cell's number minus the previous cell's number (zigzag), followed by the two bits BARE and DEFINED
 *   definition = type, parent's number + 1 (0 for a top-level key), key
 *
 * Cells have the sender's numbers. The first use of a number in an epoch or bulk transfer is DEFINED: a definition
 * follows. A container, such as the key of a set, has no state. It is sent BARE, only to define it as a parent.
 *
 * Example: a client adds `blue` to the new set `tags`. The set is cell 7, the element cell 8.
 *
 *   cell 7: bare, defined, type set, no parent, key `tags`
 *   cell 8: defined, type set, parent 7, key `blue`, state: the dot of the addition
 *
 * If another client adds `blue` again, the frame contains cell 8 without a definition, and its new state.
 */
import type { Writer } from '../../base/bytes.js';
import { hasDotsBeyond } from '../../crdt/chain.js';
import type { StateParts } from '../../crdt/crdt.js';
import { NO_SLOT } from '../../crdt/slots.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import { GHOST, LIVE, NO_CELL } from '../../store/cells.js';
import type { Replica } from '../../store/replica.js';
import type { CellBitSet } from './cell-bit-set.js';

/** The flags in the two lowest bits of a cell's code. */
export const DEFINED = 1;
export const BARE = 2;

/** The absence of the flag BARE. */
const WITH_STATE = 0;

/** Writes the cells of a message in sequence. */
export class CellEncoder {
  /**
   * Set if only a part of the last cell's state was written; holds the remaining parts. The caller must then end the
   * message, and can continue with `writePart` in the next one.
   */
  rest: StateParts | undefined;
  readonly #replica: Replica;
  readonly #w: Writer;
  /** The cells whose numbers the peer knows. */
  readonly #defined: CellBitSet;
  readonly #partBytes: number;
  /** The number that was written last. */
  #previous = 0;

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
    const { cells, slots, vv } = this.#replica;
    const head = cells.head(cell);
    if (head === NO_SLOT) return false;
    const isNeeded = since === undefined || isRequired || hasDotsBeyond(slots, head, since);
    // The peer may drop a removed cell and forget its number, so a removed cell must be defined again at its next use.
    // That holds even if this node never sends the removal, because the peer may get it from another node. There are
    // two such cases: the peer already has the removal (`!isNeeded`), or the cell was written again since (`isLive`;
    // the flag GHOST is cleared only later).
    const flags = cells.flags(cell);
    const isOrWasGhost = (flags & GHOST) !== 0;
    const isLive = (flags & LIVE) !== 0;
    if (isOrWasGhost && (!isNeeded || isLive)) this.#forgetDefinitions(cell);
    if (!isNeeded) return false;
    const type = this.#replica.type(cell);
    const parts = type.divide?.(slots, head, since, this.#partBytes);
    if (parts !== undefined) {
      this.writePart(cell, parts);
      return true;
    }
    this.#writeNumber(cell, WITH_STATE);
    type.write(slots, head, this.#w, vv, since);
    // This message carries the removal, so the peer may drop the cell afterwards.
    if (!isLive && type.isGhost(slots, head)) this.#forgetDefinitions(cell);
    return true;
  }

  /** Writes the next part of a cell, and sets `rest`. */
  writePart(cell: number, parts: StateParts): void {
    const { cells, vv } = this.#replica;
    this.#writeNumber(cell, WITH_STATE);
    this.rest = parts.writeNext(cells.head(cell), this.#w, vv) ? parts : undefined;
  }

  /**
   * Writes the code of a cell, followed by its definition if the peer lacks it. An undefined parent is written first.
   */
  #writeNumber(cell: number, bareFlag: typeof BARE | typeof WITH_STATE): void {
    const { cells } = this.#replica;
    const w = this.#w;
    const needsDefinition = !this.#defined.has(cell);
    const parent = needsDefinition ? cells.parent(cell) : NO_CELL;
    if (parent !== NO_CELL && !this.#defined.has(parent)) this.#writeNumber(parent, BARE);
    // Multiplying by 4 makes room for the two flags.
    w.uint(zigzag(cell - this.#previous) * 4 + bareFlag + (needsDefinition ? DEFINED : 0));
    this.#previous = cell;
    if (!needsDefinition) return;
    w.byte(cells.tag(cell));
    w.uint(parent === NO_CELL ? 0 : parent + 1);
    cells.writeName(cell, w);
    this.#defined.add(cell);
  }

  /**
   * Marks a removed (or recently removed) cell as undefined, so that its next use sends its key again. Does the same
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
