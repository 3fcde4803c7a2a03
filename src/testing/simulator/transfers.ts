/**
 * Measures how often a change is transferred. Every cell in a frame either contains something that the receiver lacked,
 * or was sent in vain. In a fault-free mesh each change should reach each node about once. If every node forwarded
 * everything, it would be transferred 1.6 times in a mesh of three nodes, and 6 times in one of eight (hole H2).
 */
import { counter } from '../../crdt/counter.js';
import { CELL, NO_SLOT, type Slots } from '../../crdt/slots.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Plan } from './plan.js';
import type { Process } from './process.js';
import type { Statistics } from './statistics.js';

/** Maximum ratio of transferred to needed changes. */
const MAX_RATIO = 1.1;
/** Minimum numbers of changes and nodes for a meaningful ratio. */
const MIN_CHANGES = 200;
const MIN_NODES = 4;

/** Whether P9 applies to a world: a mesh of regions without faults. */
export function isHealthyMesh({ faults, isMesh, nodes, regions }: Plan): boolean {
  return faults.size === 0 && isMesh && new Set(regions).size === nodes && nodes >= MIN_NODES;
}

export class Transfers {
  /** Transferred changes that the receiver lacked. */
  #needed = 0;
  /** Transferred changes, needed or not. */
  #transferred = 0;

  /** Starts counting the frames that this process receives. */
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

  /** P9, for a fault-free mesh of regions. Adds to `statistics`. */
  check(plan: Plan, statistics: Statistics): string | undefined {
    if (!isHealthyMesh(plan)) return undefined;
    statistics.transferred = this.#transferred;
    statistics.needed = this.#needed;
    const times = this.#transferred / this.#needed;
    if (this.#needed < MIN_CHANGES || times <= MAX_RATIO) return undefined;
    return `P9: each change was transferred ${times.toFixed(2)} times to each node (${this.#needed} were needed)`;
  }

  /** Counts the changes in the received state of one cell. @param vv the receiver's version vector before the merge */
  #count(slots: Slots, head: number, tag: number, vv: VersionVector): void {
    /** For each slot, whether the receiver lacked it. */
    const areNew: boolean[] = [];
    let isWhole = tag !== counter.tag;
    for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
      const actor = slots.actor(slot);
      // Numbers from CELL on mark slots that contain other data than the last dot of an actor.
      if (actor < CELL) areNew.push(slots.dot(slot) > vv.get(actor));
      isWhole ||= actor === CELL;
    }
    // A counter's delta consists of slots that the sender considers new. A type that is sent whole includes old
    // entries, so the cell counts as one change.
    const parts = isWhole ? [areNew.includes(true)] : areNew;
    this.#transferred += parts.length;
    this.#needed += parts.filter(Boolean).length;
  }
}
