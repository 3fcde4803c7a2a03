/**
 * The verifying mode of a replica, for tests and the simulator. It turns two mistakes into failed assertions, which
 * would otherwise damage data without a trace:
 *
 *   - using a slot that was held across a safe point, at which packing has released it (paging/pager.ts);
 *   - using the state of a cell into which a large frame is not merged yet (frames/overlay.ts).
 *
 * The checks are in subclasses, so that they cost nothing in production.
 */
import { assert } from '../../base/assert.js';
import { INLINE } from '../../crdt/memory/slot-layout.js';
import { NO_SLOT, Slots } from '../../crdt/memory/slots.js';
import { Cells } from './cells/cells.js';
import type { Overlay } from './frames/overlay.js';

/** So many released slots stay poisoned before the oldest is used again. */
const POISONED_SLOTS = 1024;

interface ReplicaParts {
  readonly overlay: Overlay | undefined;
  isContainer(cell: number): boolean;
  reindex(cell: number): number;
}

export class VerifyingCells extends Cells {
  #replica: ReplicaParts | undefined;
  #reindexing = 0;

  verifyResolution(replica: ReplicaParts): void {
    this.#replica = replica;
    const reindex = replica.reindex.bind(replica);
    // `reindex` may see an old state, because resolving the cell runs it again.
    replica.reindex = (cell) => {
      this.#reindexing++;
      try {
        return reindex(cell);
      } finally {
        this.#reindexing--;
      }
    };
  }

  override unmergedHead(cell: number): number {
    return super.head(cell);
  }

  override head(cell: number): number {
    const replica = this.#replica;
    if (replica?.overlay?.isUnresolved(cell) === true)
      assert(this.#reindexing > 0 || replica.isContainer(cell), 'a cell is resolved before its state is used');
    return super.head(cell);
  }
}

export class VerifyingSlots extends Slots {
  /** Oldest first. */
  readonly #poisoned = new Set<number>();

  override freePacked(head: number): void {
    for (let slot = head, next = head; slot !== NO_SLOT; slot = next) {
      next = this.next(slot);
      this.tails.dissolve(slot);
      this.link(slot, NO_SLOT);
      // An inline slot keeps its number, and its next use unpacks it.
      if (slot >= INLINE) this.remove(slot, slot);
      else this.#poisoned.add(slot);
    }
    for (const oldest of this.#poisoned) {
      if (this.#poisoned.size <= POISONED_SLOTS) break;
      this.#poisoned.delete(oldest);
      this.remove(oldest, oldest);
    }
  }

  override load(slot: number): ReturnType<Slots['load']> {
    return super.load(this.#checked(slot));
  }

  override value(slot: number): number {
    return super.value(this.#checked(slot));
  }

  override setValue(slot: number, value: number): void {
    super.setValue(this.#checked(slot), value);
  }

  override dot(slot: number): number {
    return super.dot(this.#checked(slot));
  }

  override setDot(slot: number, dot: number): void {
    super.setDot(this.#checked(slot), dot);
  }

  override actor(slot: number): number {
    return super.actor(this.#checked(slot));
  }

  override next(slot: number): number {
    return super.next(this.#checked(slot));
  }

  override rewrite(
    slot: number,
    actor: number,
    dot: number,
    bytes: Uint8Array,
    start: number,
    length: number,
  ): boolean {
    return super.rewrite(this.#checked(slot), actor, dot, bytes, start, length);
  }

  override push(head: number, actor: number, dot: number, value: number): number {
    return super.push(this.#checked(head), actor, dot, value);
  }

  #checked(slot: number): number {
    assert(slot >= INLINE || !this.#poisoned.has(slot), 'no slot is held across a safe point of packing');
    return slot;
  }
}
