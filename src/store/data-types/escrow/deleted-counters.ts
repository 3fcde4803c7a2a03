/**
 * Lets a deleted bounded counter lose its name. Its generation must stay for ever, because rows of earlier ones can
 * arrive at any time (crdt/bounded/bounded.ts). So a *record* keeps the generation under a hash of the name, and the
 * tombstone becomes a ghost. Two rules give the record the effect of the tombstone:
 *
 *   a write   to a counter without a state first restores the tombstone
 *   a merge   that leaves a counter in an earlier generation is followed by its deletion. Each replica does that for
 *             itself, without a dot, as if it had merged the tombstone
 *
 * Invariant: no operation is made in a generation before that of the record.
 * Cost: once there is a record, a hash for each counter that is new to this replica, or that a full frame omits.
 */
import { NEVER } from '../../../base/expiry-time.js';
import { utf8 } from '../../../base/text.js';
import { beginGeneration, bounded, skipToGeneration } from '../../../crdt/bounded/bounded.js';
import { generationOf, stateOf } from '../../../crdt/bounded/bounded-state.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import * as registers from '../../../crdt/register/register.js';
import { LIVE, NO_PARENT } from '../../replica/cells/cells.js';
import type { Replica } from '../../replica/replica.js';
import { RESERVED, reservedKey } from '../../replica/reserved-names.js';
import { mayWriteInBackground } from '../../writes/background-writes.js';
import type { CellWriter } from '../../writes/cell-writer.js';
import { printableHashOf } from '../../writes/id-hash.js';

const PREFIX = reservedKey(RESERVED.deletedCounter);

export class DeletedCounters {
  readonly #replica: Replica;
  readonly #writer: CellWriter;
  /** The merged counters that have yet to be compared with their records. */
  readonly #unchecked = new Set<number>();
  /** The tombstones that have a record, with its generation. */
  readonly #replaced = new Map<number, number>();
  #hasRecords = false;
  readonly #toRebalance: Set<number>;

  /** @param toRebalance the queue of rights.ts */
  constructor(replica: Replica, writer: CellWriter, toRebalance: Set<number>) {
    this.#toRebalance = toRebalance;
    this.#replica = replica;
    this.#writer = writer;
    const { cells, ghosts, merger, slots } = replica;
    const prefix = utf8(PREFIX);
    replica.onReservedChange.add((cell) => (this.#hasRecords ||= cells.keyStartsWith(cell, prefix)));
    replica.onDrop.add((dropped) => {
      if (this.#replaced.size + this.#unchecked.size === 0) return;
      for (const cell of dropped) {
        this.#replaced.delete(cell);
        this.#unchecked.delete(cell);
      }
    });
    merger.counters = { note: (cell) => this.#unchecked.add(cell), check: () => this.#checkMerged() };
    ghosts.counters = {
      isTombstone: (cell) => this.isTombstone(cell),
      isReplaced: (cell) => generationOf(slots, cells.head(cell)) <= (this.#replaced.get(cell) ?? -1),
      isRecorded: (cell) => {
        const recorded = this.#recorded(cell);
        return recorded > 0 && generationOf(slots, cells.head(cell)) < recorded + Number(this.isTombstone(cell));
      },
    };
  }

  isTombstone(cell: number): boolean {
    const { cells, slots } = this.#replica;
    const head = cells.head(cell);
    return cells.tag(cell) === bounded.tag && head !== NO_SLOT && stateOf(slots, head) === undefined;
  }

  /** Call it before each write to a counter. */
  prepare(cell: number): void {
    const { cells, self, slots } = this.#replica;
    if (this.#unchecked.delete(cell)) this.#check(cell);
    const generation = cells.head(cell) === NO_SLOT ? this.#recorded(cell) : 0;
    if (generation === 0) return;
    this.#replaced.set(cell, generation);
    this.#writer.mutate(cell, (head, dot) => beginGeneration(slots, head, self, dot, generation));
  }

  /**
   * Makes a tombstone a ghost, once it has a record. Only the heir writes that, so that there is one version of it.
   */
  replace(cell: number): void {
    const replica = this.#replica;
    const { cells, clock, cluster, node, self, slots } = replica;
    const generation = generationOf(slots, cells.head(cell));
    const isWriter = (cluster.heir() ?? node) === node && mayWriteInBackground(replica, this.#writer, 'joined');
    if (isWriter && this.#recorded(cell) < generation) {
      const length = cells.encode(this.#nameOfRecord(cell), NO_PARENT);
      this.#writer.mutate(replica.findOrCreate(registers.register.tag, length, NO_PARENT), (head, dot) =>
        registers.assign(slots, head, self, dot, clock.next(), generation, NEVER, false),
      );
    }
    this.#check(cell);
  }

  #checkMerged(): void {
    if (this.#unchecked.size === 0) return;
    for (const cell of this.#hasRecords ? this.#unchecked : []) this.#check(cell);
    this.#unchecked.clear();
  }

  #check(cell: number): void {
    const replica = this.#replica;
    const { beforeImages, cells, changes, slots } = replica;
    cells.records.packIfDue();
    const recorded = this.#recorded(cell);
    if (recorded === 0 || cells.head(cell) === NO_SLOT) return;
    if (generationOf(slots, cells.head(cell)) < recorded) {
      beforeImages.save(cell);
      cells.setHead(cell, skipToGeneration(slots, cells.head(cell), recorded));
      changes.touch(cell);
      this.#toRebalance.add(cell);
    }
    if (!this.isTombstone(cell)) return;
    this.#replaced.set(cell, recorded);
    replica.reindex(cell);
  }

  /** The generation in the record of a counter; 0 if it has none. */
  #recorded(cell: number): number {
    const replica = this.#replica;
    const { cells, slots } = replica;
    if (!this.#hasRecords && replica.overlay === undefined) return 0;
    const record = cells.findKey(registers.register.tag, this.#nameOfRecord(cell));
    replica.resolveTree(record);
    if (!cells.hasFlag(record, LIVE)) return 0;
    return Math.max(0, ...registers.values(slots, cells.head(record)).map(Number));
  }

  #nameOfRecord(cell: number): string {
    return PREFIX + printableHashOf('bounded', this.#replica.cells.name(cell));
  }
}
