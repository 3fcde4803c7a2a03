/**
 * Checks the simulator's property P9: in a fault-free mesh, each change reaches each node about once. A transferred
 * change is *needed* if the receiver lacked it, and redundant otherwise. For comparison: if every node forwarded
 * everything, each change would arrive 1.6 times in a mesh of three nodes, and 6 times in a mesh of eight.
 */
import { counter } from '../../crdt/scalars/counter.js';
import { CELL, NO_SLOT, type Slots } from '../../crdt/memory/slots.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Plan } from './plan.js';
import type { Process } from './process.js';
import type { Statistics } from './statistics.js';

/** Maximum ratio of transferred to needed changes. */
const MAX_RATIO = 1.1;
/** Minimum numbers of changes and nodes for a meaningful ratio. */
const MIN_CHANGES = 200;
const MIN_NODES = 4;

/** Whether the ratio is checked (property P9): in a large enough full mesh with one node per region and no faults. */
export function isHealthyMesh({ faults, isMesh, nodes, regions }: Plan): boolean {
  return faults.size === 0 && isMesh && new Set(regions).size === nodes && nodes >= MIN_NODES;
}

export class Transfers {
  /** Transferred changes that the receiver lacked. */
  #needed = 0;
  /** Transferred changes, needed or not. */
  #transferred = 0;

  /** Wraps `replica.apply` of a new process, to count the changes in every frame (batch of cells) that it receives. */
  meter({ store: { replica } }: Process): void {
    const apply = replica.apply.bind(replica);
    replica.apply = (frames) => {
      for (const frame of frames) {
        frame.heads.forEach((head, i) =>
          this.#count(frame.slots, head, replica.cells.tag(frame.cells[i] as number), replica.vv),
        );
      }
      apply(frames);
    };
  }

  /** Called at the end. Stores the counts in `statistics`, and returns a failure message if they exceed MAX_RATIO. */
  check(plan: Plan, statistics: Statistics): string | undefined {
    if (!isHealthyMesh(plan)) return undefined;
    statistics.transferred = this.#transferred;
    statistics.needed = this.#needed;
    const ratio = this.#transferred / this.#needed;
    if (this.#needed < MIN_CHANGES || ratio <= MAX_RATIO) return undefined;
    return `P9: each change was transferred ${ratio.toFixed(2)} times to each node (${this.#needed} were needed)`;
  }

  /**
   * Counts the changes in the received state of one cell. The state is a linked list of *slots* that starts at `head`.
   * Each slot has the sequence number (dot) of one actor's last write to the cell.
   * @param tag identifies the data type of the cell
   * @param vv the receiver's version vector before the merge
   */
  #count(slots: Slots, head: number, tag: number, vv: VersionVector): void {
    /** For each slot, whether the receiver lacked it. */
    const areNew: boolean[] = [];
    let isWholeState = tag !== counter.tag;
    for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
      const actor = slots.actor(slot);
      // Skip auxiliary slots, which have a pseudo actor number of CELL or above.
      if (actor < CELL) areNew.push(slots.dot(slot) > vv.get(actor));
      // The decoder adds a CELL slot to a counter that was sent as its whole state rather than as a delta.
      isWholeState ||= actor === CELL;
    }
    // A counter delta has only the slots that the sender considers new, so each slot counts as a change. A whole state
    // includes old slots by design, so it counts as one change, which is needed if any slot is new.
    const changes = isWholeState ? [areNew.includes(true)] : areNew;
    this.#transferred += changes.length;
    this.#needed += changes.filter(Boolean).length;
  }
}
