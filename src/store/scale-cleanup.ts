/**
 * Removes the scale of a counter (scale-conflicts.ts) after its ghost was dropped. A reset cannot remove the scale,
 * because concurrent increments survive it and still need their unit. The ghost stays until no such increment can
 * arrive (ghosts.ts). Each node that has dropped the ghost removes the scale, and duplicate removals are harmless.
 *
 * Example: `us` resets a counter, later drops its ghost and removes its scale. Meanwhile `eu` increments it again. The
 * first increment of each actor writes the scale again, so the scale survives the removal. That includes the new actor
 * of a node that has restarted from a disk without the reset.
 *
 * Cost: a look-up for each first increment and each dropped counter, once this node has seen any scale; one dot for each
 * renewal and removal.
 */
import { counter } from '../crdt/counter.js';
import * as registers from '../crdt/register.js';
import { NO_SLOT } from '../crdt/slots.js';
import type { Access } from './access.js';
import { NO_CELL } from './cells.js';
import { Register } from './handles/register.js';
import type { Replica } from './replica.js';
import { scaleName } from './scale-conflicts.js';

/** Maximum number of counters in one step: as many as the ghosts that a step drops. */
const KEYS_AT_ONCE = 2048;

export class ScaleCleanup {
  readonly #replica: Replica;
  readonly #access: Access;
  /** The dropped counters that had a scale. */
  readonly #keys: string[] = [];

  constructor(access: Access) {
    this.#replica = access.replica;
    this.#access = access;
    access.replica.onDrop.add((dropped) => this.#noteDropped(dropped));
  }

  /** Writes the scale of a counter again, if it has one, because another node may be removing it. */
  renew(cell: number): void {
    const { cells, scaleConflicts } = this.#replica;
    if (!this.#mayHaveScales || cells.isChild(cell)) return;
    const key = cells.name(cell);
    if (this.#scaleCell(key) === NO_CELL) return;
    const register = new Register<number>(this.#access, scaleName(key));
    const scale = register.get();
    // Only a reset may end a conflict.
    if (scale !== undefined && !scaleConflicts.disputed.has(key)) register.set(scale);
  }

  get #mayHaveScales(): boolean {
    return this.#replica.scaleConflicts.changes > 0 || this.#replica.overlay !== undefined;
  }

  #noteDropped(dropped: ReadonlySet<number>): void {
    const { cells, changes } = this.#replica;
    if (!this.#mayHaveScales) return;
    for (const cell of dropped) {
      if (cells.tag(cell) !== counter.tag || cells.isChild(cell)) continue;
      const key = cells.name(cell);
      if (this.#scaleCell(key) !== NO_CELL) this.#keys.push(key);
    }
    if (this.#keys.length > 0) changes.requestStep();
  }

  run(): void {
    const { changes, cluster, overlay } = this.#replica;
    if (this.#keys.length === 0 || overlay !== undefined || this.#access.isFenced || !cluster.isServing()) return;
    for (const key of this.#keys.splice(-KEYS_AT_ONCE)) this.#removeScale(key);
    if (this.#keys.length > 0) changes.requestStep();
  }

  #removeScale(key: string): void {
    const { cells, slots, self } = this.#replica;
    const isWrittenAgain = cells.head(cells.findKey(counter.tag, key)) !== NO_SLOT;
    const cell = this.#scaleCell(key);
    if (isWrittenAgain || registers.isCleared(slots, cells.head(cell))) return;
    this.#access.mutate(cell, (head, dot) => registers.clear(slots, head, self, dot));
  }

  #scaleCell(key: string): number {
    return this.#replica.cells.findKey(registers.register.tag, scaleName(key));
  }
}
