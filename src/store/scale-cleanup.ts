/**
 * Removes the scale of a counter (scale-conflicts.ts) after its ghost was dropped. A reset cannot remove the scale,
 * because concurrent increments survive it and still need their unit. The ghost stays until no such increment can
 * arrive (ghosts.ts). Each node that has dropped the ghost removes the scale, and duplicate removals are harmless.
 *
 * Example: `us` resets a counter, later drops its ghost and removes its scale. Meanwhile `eu` increments it again. An
 * increment that creates a counter always writes the scale (handles/counter.ts), so the scale survives the removal.
 *
 * Cost: a look-up for each dropped counter, once this node has seen any scale; one dot for each removal.
 */
import { counter } from '../crdt/counter.js';
import * as registers from '../crdt/register.js';
import { NO_SLOT } from '../crdt/slots.js';
import type { CellWriter } from './cell-writer.js';
import { NO_CELL } from './cells.js';
import type { Replica } from './replica.js';
import { scaleName } from './scale-conflicts.js';

/** Maximum number of counters in one step: as many as the ghosts that a step drops. */
const KEYS_AT_ONCE = 2048;

export class ScaleCleanup {
  readonly #replica: Replica;
  readonly #writer: CellWriter;
  /** The dropped counters that had a scale. */
  readonly #keys: string[] = [];

  constructor(replica: Replica, writer: CellWriter) {
    this.#replica = replica;
    this.#writer = writer;
    replica.onDrop.add((dropped) => this.#noteDropped(dropped));
  }

  #noteDropped(dropped: ReadonlySet<number>): void {
    const { cells, changes, overlay, scaleConflicts } = this.#replica;
    const mayHaveScales = scaleConflicts.changes > 0 || overlay !== undefined;
    if (!mayHaveScales) return;
    for (const cell of dropped) {
      if (cells.tag(cell) !== counter.tag || cells.isChild(cell)) continue;
      const key = cells.name(cell);
      if (this.#scaleCell(key) !== NO_CELL) this.#keys.push(key);
    }
    if (this.#keys.length > 0) changes.requestStep();
  }

  run(): void {
    const { changes, cluster, overlay } = this.#replica;
    if (this.#keys.length === 0 || overlay !== undefined || this.#writer.isFenced || !cluster.isServing()) return;
    for (const key of this.#keys.splice(-KEYS_AT_ONCE)) this.#removeScale(key);
    if (this.#keys.length > 0) changes.requestStep();
  }

  #removeScale(key: string): void {
    const { cells, slots, self } = this.#replica;
    const isWrittenAgain = cells.head(cells.findKey(counter.tag, key)) !== NO_SLOT;
    const cell = this.#scaleCell(key);
    if (isWrittenAgain || registers.isCleared(slots, cells.head(cell))) return;
    this.#writer.mutate(cell, (head, dot) => registers.clear(slots, head, self, dot));
  }

  #scaleCell(key: string): number {
    return this.#replica.cells.findKey(registers.register.tag, scaleName(key));
  }
}
