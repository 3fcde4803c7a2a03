/**
 * Keeps a part of each counter's rights in every region, so that it can go on when the others are lost. The node with
 * the most rights, with `even` in the richest region, gives them unasked. rights-policy.ts has the amounts.
 *
 * Cost: two writes for each further region when a counter has grown by two thirds, with `even` when a fraction has
 * changed by a tenth; nothing while it is idle.
 */
import type { Actor } from '../../../base/actor.js';
import { distanceToBound } from '../../../crdt/bounded/bounded.js';
import { holdersOf, takenParts } from '../../../crdt/bounded/bounded-rights.js';
import { type Bounds, rightsInParts, type Side } from '../../../crdt/bounded/escrow.js';
import { ALL_PARTS, withoutParts } from '../../../crdt/bounded/escrow-parts.js';
import type { Replica } from '../../replica/replica.js';
import type { Demand } from './demand.js';
import { rowOf } from '../../../crdt/bounded/bounded-state.js';
import { unusedRightsOf } from './giving.js';
import type { StandbyPolicy } from '../../../base/standby-policies.js';
import { evenGift, standbyGift, standbyFraction } from './rights-policy.js';
import type { RowChange } from './row-change.js';

export class Standby {
  policy: StandbyPolicy = 'minimal';
  /** Whether only other regions can back up a new limit of this node. */
  isAloneInRegion = false;
  readonly #replica: Replica;
  /** For each other region, the actors of its serving members that have written. */
  #regions: number[][] = [];
  /** The same for this node's region. */
  #neighbours: number[] = [];

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** Returns whether the counters need another look. */
  update(): boolean {
    const { actors, cluster, vv } = this.#replica;
    const isActive = cluster.isServing();
    const { own, others } = isActive ? cluster.serversByRegion() : { own: [], others: [] };
    const known = (name: Actor): number | never[] => {
      const actor = actors.actorNamed(name);
      return actor !== undefined && vv.get(actor) > 0 ? actor : [];
    };
    const [before, wasAlone] = [this.#regions, this.isAloneInRegion];
    this.#regions = others.map((names) => names.flatMap(known));
    this.#neighbours = own.flatMap(known);
    this.isAloneInRegion = own.length === 0 && others.length > 0;
    const isSame = (members: number[], i: number): boolean =>
      members.length === before[i]?.length && members.every((actor, j) => actor === before[i]?.[j]);
    return wasAlone !== this.isAloneInRegion || before.length !== others.length || !this.#regions.every(isSame);
  }

  /** Whether the rights are divided between two regions. The survivor of an outage can then publish no further limit. */
  get isEvenPair(): boolean {
    return this.policy === 'even' && this.#regions.length === 1;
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
    const most = Math.ceil(
      distanceToBound(slots, head, bounds, side) * standbyFraction(this.#regions.length, this.policy),
    );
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
    const isRicher = (actor: number): boolean =>
      (unusedOf(actor) - change.unused(side) || actors.compare(self, actor)) > 0;
    const isEven = this.policy === 'even';
    const rivals = isEven ? running.filter((actor) => this.#neighbours.includes(actor)) : running;
    if (rivals.some(isRicher)) return;
    const regions = this.#regions.length;
    // Initial rights that nobody has taken belong to the other nodes already.
    const free = withoutParts(ALL_PARTS, takenParts(slots, head) | change.row.parts);
    const untaken = Math.floor(rightsInParts(bounds, side, free) / regions);
    const sumOf = (members: readonly number[]): number =>
      members.reduce((sum, actor) => sum + (running.includes(actor) ? unusedOf(actor) : 0), 0);
    const heldBy = (members: readonly number[]): number => untaken + sumOf(members);
    const own = (): number => change.unused(side) + sumOf(this.#neighbours);
    // Of equally rich regions, the one with the first node by name gives.
    const precedes = (members: readonly number[]): boolean =>
      members.some((actor) => [self, ...this.#neighbours].every((one) => actors.compare(actor, one) < 0));
    if (isEven && this.#regions.some((members) => (heldBy(members) - own() || Number(precedes(members))) > 0)) return;
    // Frozen rights, and those of members that are down, cannot be shared.
    const total = isEven
      ? this.#regions.reduce((sum, members) => sum + heldBy(members), own())
      : distanceToBound(slots, head, bounds, side);
    for (const members of this.#regions) {
      const holdings = { total, held: heldBy(members), own: own(), regions };
      const gift = (isEven ? evenGift : standbyGift)(holdings, change.unused(side), demand);
      if (gift === 0) continue;
      // A member that has begun to stop since the last update would take the gift with it.
      const serving = replica.cluster.servers().map((name) => actors.actorNamed(name));
      const receiver = members.find((actor) => serving.includes(actor));
      const fits = receiver !== undefined && Number.isSafeInteger((change.row[side].given.get(receiver) ?? 0) + gift);
      if (fits) change.give(side, receiver, gift);
    }
  }
}
