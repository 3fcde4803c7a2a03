/**
 * The rows of a replica (crdt/row/row.ts). A map is *folded* while it has a row. Looking up or listing its children
 * unfolds it, so code that does not know rows stays correct. Code that should be cheap asks `read` first.
 *
 * Unfolding is no change: it takes no dot, and watchers do not notice it. So the new cells stay out of the changes
 * feed, where the map's entry stands for them until they change (`isImplied`).
 *
 * Invariants: a folded map has no child cells; its fields count towards the limit of cells.
 */
import { assert } from '../../base/assert.js';
import { MAX_CELLS } from '../../base/limits.js';
import { map } from '../../crdt/containers/map.js';
import { NO_SLOT, type Slots } from '../../crdt/memory/slots.js';
import { register } from '../../crdt/register/register.js';
import { RowReader } from '../../crdt/row/row-reader.js';
import { RowRegisters } from '../../crdt/row/row-registers.js';
import { shapeOf, widthOf } from '../../crdt/row/row.js';
import type { Shape } from '../../crdt/row/shape.js';
import { homeOf, LIVE } from '../cells/cells.js';
import type { KeyBirths } from '../expiry/key-births.js';
import type { ReplicaCore } from '../replica-core.js';
import { RowPolicy } from './row-policy.js';

interface ReplicaParts extends ReplicaCore {
  readonly keyBirths: KeyBirths;
  readonly beforeImages: { save(cell: number): void };
  readonly ghosts: { addIfGhost(cell: number): void };
  readonly overlay: { resolve(cell: number): void; exempt(cell: number): void } | undefined;
  findOrCreate(tag: number, length: number, parent: number): number;
}

/** A state that another replica has sent. */
export interface ReceivedRow {
  readonly slots: Slots;
  readonly head: number;
}

const [MAP, REGISTER] = [map.tag, register.tag];

export class Rows {
  readonly policy: RowPolicy = new RowPolicy();
  /** Called before a row is unfolded or dropped. A scan by cell numbers could miss its fields, or meet them twice. */
  readonly onEnd: Set<(cell: number) => void> = new Set();
  readonly #replica: ReplicaParts;
  readonly #reader = new RowReader();

  constructor(replica: ReplicaParts) {
    this.#replica = replica;
  }

  isFolded(cell: number): boolean {
    const { cells } = this.#replica;
    return cells.tag(cell) === MAP && cells.head(cell) !== NO_SLOT;
  }

  /** The shared reader, opened on a map's row; undefined if the caller must read cells. */
  read(cell: number): RowReader | undefined {
    const { cells, slots } = this.#replica;
    const head = cells.tag(cell) === MAP ? cells.head(cell) : NO_SLOT;
    return head === NO_SLOT ? undefined : this.#reader.open(slots, head);
  }

  noteRollback(): void {
    this.#reader.forgetSpilled();
  }

  /** The map must be folded. */
  shapeOf(cell: number): Shape {
    return shapeOf(this.#replica.slots, this.#replica.cells.head(cell));
  }

  /** The map must be folded. */
  registersOf(cell: number): RowRegisters {
    return new RowRegisters(this.#replica.slots, this.#replica.cells.head(cell));
  }

  /** The number of fields that readers see in a row; 0 for any other cell. */
  liveFields(cell: number): number {
    const { cells, slots } = this.#replica;
    return this.isFolded(cell) && map.isLive(slots, cells.head(cell)) ? widthOf(slots, cells.head(cell)) : 0;
  }

  /** Whether the entry of a cell's map in the changes feed stands for the cell. */
  isImplied(cell: number): boolean {
    const { cells } = this.#replica;
    return cells.feedEntry(cell) === 0 && this.#mayImply(cells.parent(cell));
  }

  /** The cells for which the entry of a cell without a state stands. */
  impliedBy(cell: number): number[] {
    const { cells, containers } = this.#replica;
    if (!this.#mayImply(cell)) return [];
    return Array.from(containers.children(cell).filter((field: number) => cells.feedEntry(field) === 0));
  }

  #mayImply(cell: number): boolean {
    const { cells } = this.#replica;
    return cells.tag(cell) === MAP && cells.feedEntry(cell) !== 0;
  }

  /** Gives each field of a row a cell. Does nothing to other cells. Errors: DISK_FAILED; then nothing has changed. */
  unfold(cell: number): void {
    if (this.isFolded(cell)) this.#replica.overlay?.resolve(cell);
    if (!this.isFolded(cell)) return;
    const { beforeImages, cells, containers, ghosts, keyBirths, overlay, slots } = this.#replica;
    assert(containers.size(cell) === 0, 'a folded map has no child cells');
    const registers = this.registersOf(cell);
    const isLive = this.liveFields(cell) > 0;
    const { home } = slots;
    this.noteEnd(cell);
    this.policy.noteUnfolded(registers.shape);
    beforeImages.save(cell);
    map.free(slots, cells.head(cell));
    cells.resetContainer(cell);
    this.#forEachName(cell, registers.shape, (length, i) => {
      const field = cells.create(REGISTER, length, cell, isLive ? LIVE : 0);
      keyBirths.inherit(field, cell);
      overlay?.exempt(field);
      beforeImages.save(field);
      slots.home = homeOf(field);
      cells.setHead(field, registers.stateOf(i));
      containers.add(cell, field);
      if (isLive) containers.setLive(cell, field, true);
      else ghosts.addIfGhost(field);
    });
    slots.home = home;
  }

  noteEnd(cell: number): void {
    if (this.isFolded(cell)) for (const notify of this.onEnd) notify(cell);
  }

  /** The fields that a received state adds to an empty map; 0 for any other cell. */
  addedFields(cell: number, { slots, head }: ReceivedRow): number {
    const { cells, containers } = this.#replica;
    return cells.tag(cell) === MAP && !this.isFolded(cell) && containers.size(cell) === 0 ? widthOf(slots, head) : 0;
  }

  /** Whether a received row can merge into a map as one unit. */
  accepts(cell: number, { slots, head }: ReceivedRow): boolean {
    return this.isFolded(cell)
      ? this.shapeOf(cell) === shapeOf(slots, head)
      : this.#replica.containers.size(cell) === 0;
  }

  /** Releases a received row, and passes on the cell and the received state of each of its fields. */
  separate(cell: number, { slots, head }: ReceivedRow, take: (field: number, head: number) => void): void {
    const registers = new RowRegisters(slots, head);
    map.free(slots, head);
    this.#forEachName(cell, registers.shape, (length, i) =>
      take(this.#replica.findOrCreate(REGISTER, length, cell), registers.stateOf(i)),
    );
  }

  /** Encodes each name. These fields were accepted already, so the limit of cells must not refuse them. */
  #forEachName(cell: number, { encodedNames }: Shape, visit: (length: number, i: number) => void): void {
    const { cells } = this.#replica;
    assert(cells.count + encodedNames.length <= MAX_CELLS, 'the fields of a row have cell numbers');
    cells.room += MAX_CELLS;
    try {
      encodedNames.forEach((name, i) => visit(cells.encodeBytes(name, cell), i));
    } finally {
      cells.room -= MAX_CELLS;
    }
  }
}
