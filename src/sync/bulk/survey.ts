/**
 * A dry run of a complete frame on copies of the local cells. It estimates by how much the merge will change the memory
 * in use, and finds the keys that the frame may keep alive.
 *
 * Invariant: the data does not change. Cost: a trial merge for each cell that both sides have.
 */
import { Writer } from '../../base/bytes.js';
import type { Crdt } from '../../crdt/crdt.js';
import { NO_SLOT, type Slots } from '../../crdt/memory/slots.js';
import { hasDotsBeyond } from '../../crdt/merge/chain.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import type { StagingArea } from '../../store/replica/frames/staging-area.js';
import type { Replica } from '../../store/replica/replica.js';
import { CellBitSet } from '../wire/cell-bit-set.js';

/** Rough sizes in memory. They only weigh what a frame adds against what it frees. */
const [SLOT_BYTES, OBJECT_BYTES, KEY_BYTES, PACKED_CELL_BYTES, INLINE_NAME_BYTES] = [20, 200, 80, 30, 24];

export interface SurveyedFrame {
  readonly top: VersionVector;
  /** The writes that the frame removes from the cells that it omits, if it does. */
  readonly omitted: VersionVector | undefined;
  /** The sender's wall clock before it sent the frame. */
  readonly sentAt: number;
}

export class Survey {
  /** The growth of the states, and that of the cells themselves, which are freed only when they are dropped. */
  stateBytes = 0;
  cellBytes = 0;
  /** The number of cells that are still to be created. */
  missingCells = 0;
  /** The fields of new rows. */
  addedFields = 0;
  /** The size of all states so far, as a measure of work. */
  weighedBytes = 0;
  /** The cells of keys that the frame may keep alive, although they have expired here. */
  readonly renewed: CellBitSet = new CellBitSet();
  readonly #replica: Replica;
  readonly #area: StagingArea;
  readonly #frame: SurveyedFrame;
  readonly #writer = new Writer();

  constructor(replica: Replica, area: StagingArea, frame: SurveyedFrame) {
    this.#replica = replica;
    this.#area = area;
    this.#frame = frame;
  }

  noteMissingCell(isKey: boolean, nameBytes: number): void {
    this.missingCells++;
    this.cellBytes += sizeOfCell(isKey, nameBytes);
  }

  examine(cell: number): void {
    const { cells } = this.#replica;
    const { omitted } = this.#frame;
    if (!cells.exists(cell)) return;
    cells.records.packIfDue();
    if (this.#area.has(cell)) this.#examineListed(cell);
    else if (omitted !== undefined && this.#area.omits(cell)) this.#examineOmitted(cell, omitted);
  }

  #examineListed(cell: number): void {
    const area = this.#area;
    const type = this.#replica.type(cell);
    let hasMerged = false;
    area.inspect(cell, (head, isSpooled) => {
      const size = this.sizeOf(type, area.slots, head);
      // Of a long cell with parts in both places, only one can free the old state.
      const growth = hasMerged ? size : (this.#tryMerge(cell, type, head) ?? size);
      if (!hasMerged) this.addedFields += this.#replica.rows.addedFields(cell, { slots: area.slots, head });
      hasMerged = true;
      this.stateBytes += isSpooled ? growth : growth - size;
      if (isSpooled && growth > 0) area.spool?.noteGrowth(cell);
      if (this.#renews(cell, type, head)) this.renewed.add(this.#replica.keyCellOf(cell));
    });
  }

  #tryMerge(cell: number, type: Crdt, theirs: number): number | undefined {
    const { rows, slots, vv } = this.#replica;
    if (rows.isFolded(cell) && !rows.accepts(cell, { slots: this.#area.slots, head: theirs })) return undefined;
    return this.#growthOf(cell, (copy) => type.merge(slots, copy, vv, this.#area.slots, theirs, this.#frame.top));
  }

  #examineOmitted(cell: number, omitted: VersionVector): void {
    const { cells, ghosts, slots } = this.#replica;
    const type = this.#replica.type(cell);
    const isForgotten = (rest: number): boolean =>
      rest === NO_SLOT ||
      (type.cumulative !== true && type.isGhost(slots, rest) && !hasDotsBeyond(slots, rest, omitted));
    let isDropped = cells.head(cell) === NO_SLOT;
    const growth = this.#growthOf(cell, (copy) => {
      const rest = type.forget(slots, copy, omitted);
      isDropped = isForgotten(rest);
      return rest;
    });
    this.stateBytes += growth ?? 0;
    if (isDropped && !ghosts.isReferenced(cell))
      this.cellBytes -= sizeOfCell(!cells.isChild(cell), cells.keyLength(cell));
  }

  /** Undefined if the cell has no state. */
  #growthOf(cell: number, change: (copy: number) => number): number | undefined {
    const { cells, slots } = this.#replica;
    const type = this.#replica.type(cell);
    const own = cells.head(cell);
    if (own === NO_SLOT) return undefined;
    slots.inline = NO_SLOT;
    const changed = change(type.clone(slots, own));
    const growth = this.sizeOf(type, slots, changed) - this.sizeOf(type, slots, own);
    type.free(slots, changed);
    return growth;
  }

  #renews(cell: number, type: Crdt, head: number): boolean {
    const { slots } = this.#area;
    const { cells, vv } = this.#replica;
    if (!hasDotsBeyond(slots, head, vv) || type.isGhost(slots, head)) return false;
    return cells.isChild(cell) || type.expiry === undefined || type.expiry.time(slots, head) > this.#frame.sentAt;
  }

  sizeOf(type: Crdt, slots: Slots, head: number): number {
    if (head === NO_SLOT) return 0;
    let bytes = this.#sizeOfContent(type, slots, head);
    // The first slot lies within the cell.
    for (let slot = slots.next(head); slot !== NO_SLOT; slot = slots.next(slot)) bytes += SLOT_BYTES;
    this.weighedBytes += bytes;
    return bytes;
  }

  #sizeOfContent(type: Crdt, slots: Slots, head: number): number {
    if (type.content === 'bytes per slot') return slots.valueBytes(head);
    if (type.content === undefined || type.content === 'pair per BASE' || type.isGhost(slots, head)) return 0;
    if (type.weigh !== undefined) return OBJECT_BYTES + type.weigh(slots, head, undefined);
    const top = this.#frame.top.clone();
    top.join(this.#replica.vv);
    this.#writer.restart();
    type.write(slots, head, this.#writer, top, undefined);
    return OBJECT_BYTES + this.#writer.length;
  }
}

function sizeOfCell(isKey: boolean, nameBytes: number): number {
  return (isKey ? KEY_BYTES : PACKED_CELL_BYTES) + Math.max(0, nameBytes - INLINE_NAME_BYTES);
}
