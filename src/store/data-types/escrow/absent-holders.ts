/** The rights that members hold while they are down, with running totals for `status`. */
import { boundsOf } from '../../../crdt/bounded/bounded.js';
import { holdersOf } from '../../../crdt/bounded/bounded-rights.js';
import { isBounded, SIDES } from '../../../crdt/bounded/escrow.js';
import type { Replica } from '../../replica/replica.js';
import { FrozenCounters } from './frozen-counters.js';
import { unusedRightsOf } from './giving.js';

export class AbsentHolders {
  readonly #replica: Replica;
  /** For each member that is down. */
  readonly #byNode = new Map<string, FrozenCounters>();

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** Returns whether the counters need another look. */
  update(): boolean {
    const absent = this.#replica.cluster.absent();
    for (const node of this.#byNode.keys()) if (!absent.includes(node)) this.#byNode.delete(node);
    const added = absent.filter((node) => !this.#byNode.has(node));
    for (const node of added) this.#byNode.set(node, new FrozenCounters());
    return added.length > 0;
  }

  /** Call it when a counter has changed. */
  examine(cell: number): void {
    const replica = this.#replica;
    const { actors, cells, slots } = replica;
    for (const [node, counters] of this.#byNode) {
      const head = cells.head(cell);
      const bounds = boundsOf(slots, head);
      const sides = SIDES.filter((side) => bounds !== undefined && isBounded(bounds, side));
      let rights = 0;
      for (const actor of holdersOf(slots, head))
        if (actors.get(actor).node === node)
          for (const side of sides) rights += unusedRightsOf(replica, head, actor, side);
      counters.set(cell, rights);
    }
  }

  forget(cell: number): void {
    for (const counters of this.#byNode.values()) counters.set(cell, 0);
  }

  /** One line for each such member, over all stores of a node. */
  static problems(all: readonly AbsentHolders[]): string[] {
    const nodes = new Set(all.flatMap((one) => [...one.#byNode.keys()]));
    return [...nodes].toSorted().flatMap((node) => {
      const held = FrozenCounters.describe(all.flatMap((one) => one.#byNode.get(node) ?? []));
      const remedy = `start it or repair the network; only if it is gone for good, run merganser evict ${node}, and once its machine is off, merganser rights --recover`;
      return held === undefined ? [] : [`${node} is down, and holds ${held}: ${remedy}`];
    });
  }
}
