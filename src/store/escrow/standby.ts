/**
 * Keeps a part of each counter's rights in every region, so that it can go on when the others are lost. The node with
 * the most rights gives them unasked. rights-policy.ts has the amounts.
 *
 * Cost: two writes for each further region when a counter has grown by two thirds; nothing while it is idle.
 */
import type { Actor } from '../../base/actor.js';
import { SHARED_RIGHTS } from '../../base/protocol-version.js';
import { distanceToBound } from '../../crdt/bounded/bounded.js';
import { holdersOf, takenParts } from '../../crdt/bounded/bounded-rights.js';
import { type Bounds, rightsInParts, type Side } from '../../crdt/bounded/escrow.js';
import { ALL_PARTS, withoutParts } from '../../crdt/bounded/escrow-parts.js';
import type { Replica } from '../replica.js';
import type { Demand } from './demand.js';
import { rowOf } from '../../crdt/bounded/bounded-state.js';
import { unusedRightsOf } from './giving.js';
import { standbyGift, standbyShare } from './rights-policy.js';
import type { RowChange } from './row-change.js';

export class Standby {
  /** Whether only other regions can back up a new limit of this node. */
  isAloneInRegion = false;
  readonly #replica: Replica;
  /** For each other region, the actors of its serving members that have written. */
  #regions: number[][] = [];

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** Returns whether the counters need another look. */
  update(): boolean {
    const { actors, cluster, vv } = this.#replica;
    const isActive = cluster.isServing() && cluster.membersBelow(SHARED_RIGHTS).length === 0;
    const { own, others } = isActive ? cluster.serversByRegion() : { own: [], others: [] };
    const known = (name: Actor): number | never[] => {
      const actor = actors.actorNamed(name);
      return actor !== undefined && vv.get(actor) > 0 ? actor : [];
    };
    const [before, wasAlone] = [this.#regions, this.isAloneInRegion];
    this.#regions = others.map((names) => names.flatMap(known));
    this.isAloneInRegion = own.length === 0 && others.length > 0;
    const isSame = (members: number[], i: number): boolean =>
      members.length === before[i]?.length && members.every((actor, j) => actor === before[i]?.[j]);
    return wasAlone !== this.isAloneInRegion || before.length !== others.length || !this.#regions.every(isSame);
  }

  /** Whether this node must write something, because other regions learn its actor only from a write. */
  get isUnknown(): boolean {
    const { cluster, self, vv } = this.#replica;
    return this.#regions.length > 0 && vv.get(self) === 0 && cluster.isServing();
  }

  /** The rights that this node has given to other regions, up to what they get unasked. */
  advanced(head: number, bounds: Bounds, side: Side): number {
    const { self, slots } = this.#replica;
    const { given } = rowOf(slots, head, self)[side];
    const most = Math.ceil(distanceToBound(slots, head, bounds, side) * standbyShare(this.#regions.length));
    const givenTo = (members: number[]): number => members.reduce((sum, actor) => sum + (given.get(actor) ?? 0), 0);
    return this.#regions.reduce((sum, members) => sum + Math.min(most, givenTo(members)), 0);
  }

  /** Adds gifts to `change` for the regions that have too few rights. */
  supply(change: RowChange, bounds: Bounds, side: Side, demand: Demand): void {
    const replica = this.#replica;
    const { actors, self, slots } = replica;
    const { head } = change;
    if (this.#regions.length === 0) return;
    const unusedOf = (actor: number): number => unusedRightsOf(replica, head, actor, side);
    const running = [...holdersOf(slots, head)].filter((actor) => actor !== self && !actors.isHidden(actor));
    if (running.some((actor) => (unusedOf(actor) - change.unused(side) || actors.compare(self, actor)) > 0)) return;
    const regions = this.#regions.length;
    // Initial rights that nobody has taken belong to the other nodes already.
    const free = withoutParts(ALL_PARTS, takenParts(slots, head) | change.row.parts);
    const untaken = Math.floor(rightsInParts(bounds, side, free) / regions);
    const total = distanceToBound(slots, head, bounds, side);
    for (const members of this.#regions) {
      const held = members.reduce((sum, actor) => sum + (running.includes(actor) ? unusedOf(actor) : 0), untaken);
      const gift = standbyGift({ total, held, regions }, change.unused(side), demand);
      if (gift === 0) continue;
      // A member that has begun to stop since the last update would take the gift with it.
      const serving = replica.cluster.servers().map((name) => actors.actorNamed(name));
      const receiver = members.find((actor) => serving.includes(actor));
      const fits = receiver !== undefined && Number.isSafeInteger((change.row[side].given.get(receiver) ?? 0) + gift);
      if (fits) change.give(side, receiver, gift);
    }
  }
}
