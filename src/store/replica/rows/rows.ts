/**
 * The rows of a replica (crdt/row/row.ts). A map is *folded* while it has a row. Looking up or listing its children
 * unfolds it, so code that does not know rows stays correct. Code that should be cheap asks `read` first.
 *
 * Unfolding is no change: it takes no dot, and watchers do not notice it. So the new cells stay out of the changes
 * feed, where the map's entry stands for them until they change (`isImplied`).
 *
 * Invariants: a folded map has no child cells; its fields count towards the limit of cells.
 */
import { assert } from '../../../base/assert.js';
import { MAX_CELLS } from '../../../base/limits.js';
import { map } from '../../../crdt/containers/map.js';
import { NO_SLOT, type Slots } from '../../../crdt/memory/slots.js';
import { register } from '../../../crdt/register/register.js';
import { type Field, isLiveField } from '../../../crdt/row/fields.js';
import type { FieldName } from '../../../crdt/row/names.js';
import { namesWrittenAfter } from '../../../crdt/row/row-body.js';
import { RowReader } from '../../../crdt/row/row-reader.js';
import { copyFields, registerOf } from '../../../crdt/row/row-registers.js';
import { MAX_ROW_FIELDS } from '../../../crdt/row/row.js';
import { isUniform, liveCountOf, loadFields, loadRow, openBlock, widthOf } from '../../../crdt/row/stored-row.js';
import { isSameShape } from '../../../crdt/row/uniform-codec.js';
import { inlineSlotOf, LIVE } from '../cells/cells.js';
import type { KeyBirths } from '../indexes/key-births.js';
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

/**
 * Whether two rows can merge as units. Uniform rows of different shapes cannot, because the result would have a form
 * that may not have passed the version gate. Errors: DISK_FAILED, which the merge itself could not undo.
 */
export function canMerge(a: ReceivedRow, b: ReceivedRow): boolean {
  if (widthOf(a.slots, a.head) + widthOf(b.slots, b.head) > 4 * MAX_ROW_FIELDS) return false;
  if (isUniform(a.slots, a.head) && isUniform(b.slots, b.head))
    return isSameShape(loadRow(b.slots, b.head).names, loadRow(a.slots, a.head).names);
  openBlock(a.slots, a.head);
  return true;
}

export class Rows {
  readonly policy: RowPolicy;
  /** Called before a row is unfolded or dropped. A scan by cell numbers could miss its fields, or meet them twice. */
  readonly onEnd: Set<(cell: number) => void> = new Set();
  readonly #replica: ReplicaParts;
  readonly #reader = new RowReader();

  /** @param policy the copies of a node's partitions share one */
  constructor(replica: ReplicaParts, policy: RowPolicy = new RowPolicy()) {
    this.policy = policy;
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

  /** The names of a folded map, those of removed fields included. */
  namesOf(cell: number): readonly FieldName[] {
    return loadRow(this.#replica.slots, this.#replica.cells.head(cell)).names;
  }

  /** The fields of a folded map. They are valid until the next change or safe point of the store. */
  fieldsOf(cell: number): Field[] {
    return loadFields(this.#replica.slots, this.#replica.cells.head(cell));
  }

  /** The fields of a folded map to which this node has given a value after its dot `dot`. */
  namesWrittenAfter(cell: number, dot: number): string[] {
    const { cells, self, slots } = this.#replica;
    return namesWrittenAfter(loadRow(slots, cells.head(cell)), self, dot);
  }

  /** The number of fields that readers see in a row; 0 for any other cell. */
  liveFields(cell: number): number {
    const { cells, slots } = this.#replica;
    return this.isFolded(cell) ? liveCountOf(slots, cells.head(cell)) : 0;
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
    const fields = copyFields(slots, cells.head(cell));
    const { inline } = slots;
    this.noteEnd(cell);
    this.policy.noteUnfolded((fields[0] as Field).name.text);
    beforeImages.save(cell);
    map.free(slots, cells.head(cell));
    cells.resetContainer(cell);
    this.#forEachName(cell, fields, (length, folded) => {
      const isLive = isLiveField(folded);
      const field = cells.create(REGISTER, length, cell, isLive ? LIVE : 0);
      keyBirths.inherit(field, cell);
      overlay?.exempt(field);
      beforeImages.save(field);
      slots.inline = inlineSlotOf(field);
      cells.setHead(field, registerOf(slots, folded));
      containers.add(cell, field);
      if (isLive) containers.setLive(cell, field, true);
      else ghosts.addIfGhost(field);
    });
    slots.inline = inline;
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
  accepts(cell: number, row: ReceivedRow): boolean {
    const { cells, containers, slots } = this.#replica;
    return this.isFolded(cell) ? canMerge({ slots, head: cells.head(cell) }, row) : containers.size(cell) === 0;
  }

  /** Releases a received row, and passes on the cell and the received state of each of its fields. */
  separate(cell: number, { slots, head }: ReceivedRow, take: (field: number, head: number) => void): void {
    const fields = copyFields(slots, head);
    map.free(slots, head);
    this.#forEachName(cell, fields, (length, field) =>
      take(this.#replica.findOrCreate(REGISTER, length, cell), registerOf(slots, field)),
    );
  }

  /** Encodes each name. These fields were accepted already, so the limit of cells must not refuse them. */
  #forEachName(cell: number, fields: readonly Field[], visit: (length: number, field: Field) => void): void {
    const { cells } = this.#replica;
    assert(cells.count + fields.length <= MAX_CELLS, 'the fields of a row have cell numbers');
    cells.room += MAX_CELLS;
    try {
      for (const field of fields) visit(cells.encodeBytes(field.name.bytes, cell), field);
    } finally {
      cells.room -= MAX_CELLS;
    }
  }
}
