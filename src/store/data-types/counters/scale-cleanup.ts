/**
 * Removes the *scale* of a deleted counter: its number of decimal places, stored in a reserved register
 * (scale-conflicts.ts). A reset cannot remove the scale, because concurrent increments survive the reset and still need
 * their unit. The counter's ghost (tombstone) stays until no such increment can arrive, so each node removes the scale
 * after it has dropped the ghost. Duplicate removals are harmless.
 *
 * Example of a race: `us` resets a counter, later drops its ghost and removes its scale. Meanwhile `eu` increments the
 * counter again. The first increment of each actor rewrites the scale (`renew`), so the scale survives the concurrent
 * removal. The same holds for a node that restarts from a disk without the reset, and increments as a new actor.
 *
 * Cost: a look-up for each first increment and each dropped counter, once this node has seen any scale; one dot for
 * each renewal and removal.
 */
import { counter } from '../../../crdt/scalars/counter.js';
import * as registers from '../../../crdt/register/register.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import type { Access } from '../../writes/access.js';
import { NO_CELL } from '../../replica/cells/cells.js';
import { Register } from '../handles/register.js';
import type { Replica } from '../../replica/replica.js';
import { scaleName } from '../../replica/indexes/scale-conflicts.js';
import { window } from '../../../crdt/window/window.js';
import { mayWriteInBackground } from '../../writes/background-writes.js';

const SCALED_TAGS: readonly number[] = [counter.tag, window.tag];

/** Maximum number of counters in one step: as many as the ghosts that a step drops. */
const KEYS_AT_ONCE = 2048;

export class ScaleCleanup {
  readonly #replica: Replica;
  readonly #access: Access;
  /** The names of dropped counters whose scales `run` must still remove. */
  readonly #droppedKeys: string[] = [];

  constructor(access: Access) {
    this.#replica = access.replica;
    this.#access = access;
    access.replica.onDrop.add((dropped) => this.#noteDropped(dropped));
  }

  /** Called after this node's first increment of a counter. Rewrites its scale, which another node may be removing. */
  renew(cell: number): void {
    const { cells, scaleConflicts } = this.#replica;
    // Only top-level counters have scales. A child is a counter field of a map.
    if (!this.#mayHaveScales || cells.isChild(cell)) return;
    const key = cells.name(cell);
    if (this.#scaleCell(key) === NO_CELL) return;
    const register = new Register<number>(this.#access, scaleName(key));
    const scale = register.get();
    // Leave conflicting scales alone: a write would replace all of them and hide the conflict, which only a reset may
    // end.
    if (scale !== undefined && !scaleConflicts.disputed.has(key)) register.set(scale);
  }

  /** False if no scale has ever been seen here, and no large frame of a peer (`overlay`) is still being merged. */
  get #mayHaveScales(): boolean {
    return this.#replica.scaleConflicts.changes > 0 || this.#replica.overlay !== undefined;
  }

  /**
   * Called when ghosts are dropped. Queues the counters that have a scale, and requests a step that will call `run`.
   */
  #noteDropped(dropped: ReadonlySet<number>): void {
    const { cells, changes } = this.#replica;
    if (!this.#mayHaveScales) return;
    for (const cell of dropped) {
      if (!SCALED_TAGS.includes(cells.tag(cell)) || cells.isChild(cell)) continue;
      const key = cells.name(cell);
      if (this.#scaleCell(key) !== NO_CELL) this.#droppedKeys.push(key);
    }
    if (this.#droppedKeys.length > 0) changes.requestStep();
  }

  /** Removes the scales of up to KEYS_AT_ONCE dropped counters. Called as background work of the engine. */
  run(): void {
    if (this.#droppedKeys.length === 0 || !mayWriteInBackground(this.#replica, this.#access, 'serving')) return;
    for (const key of this.#droppedKeys.splice(-KEYS_AT_ONCE)) this.#removeScale(key);
    if (this.#droppedKeys.length > 0) this.#replica.changes.requestStep();
  }

  #removeScale(key: string): void {
    const { cells, slots, self } = this.#replica;
    const isWrittenAgain = SCALED_TAGS.some((tag) => cells.head(cells.findKey(tag, key)) !== NO_SLOT);
    const cell = this.#scaleCell(key);
    if (isWrittenAgain || registers.isCleared(slots, cells.head(cell))) return;
    this.#access.mutate(cell, (head, dot) => registers.clear(slots, head, self, dot));
  }

  #scaleCell(key: string): number {
    return this.#replica.cells.findKey(registers.register.tag, scaleName(key));
  }
}
