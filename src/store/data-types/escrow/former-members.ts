/**
 * Passes on the rights of members that have left or were evicted. One member, the *heir*, takes over what they
 * cannot have spent (evicted-nodes.ts), and reports the rest as its own lost rights.
 *
 * Invariant: no right is taken twice. The member table alone determines the heir, and that acts only while all members
 * have confirmed this table. A later heir, or a node that returns under the name, needs their confirmation of its own
 * table, and so receives every earlier takeover first.
 */
import { boundsOf, rowOf } from '../../../crdt/bounded/bounded.js';
import { holdersOf, rightsOfEnded } from '../../../crdt/bounded/bounded-rights.js';
import { type Bounds, isBounded, position, type Side, SIDES } from '../../../crdt/bounded/escrow.js';
import type { Replica } from '../../replica/replica.js';
import type { EvictedNodes, EvictedState } from '../../writes/forgetting/evicted-nodes.js';
import type { SplitNotices } from './split-notices.js';

export class FormerMembers {
  readonly #replica: Replica;
  readonly #evicted: EvictedNodes;
  readonly #notices: SplitNotices;
  /** As of the last `update`: the actors of former members, and their heir. */
  #actors = new Map<number, EvictedState | 'left'>();
  #heir: string | undefined;
  #areNoticesConfirmed = false;
  #isAnyWaiting = false;

  constructor(replica: Replica, evicted: EvictedNodes, notices: SplitNotices) {
    this.#notices = notices;
    this.#replica = replica;
    this.#evicted = evicted;
  }

  /**
   * Returns whether the counters need another look.
   * @param haveRights whether former members are known to have rights
   */
  update(haveRights: boolean): boolean {
    const { actors, cluster } = this.#replica;
    const [before, heirBefore] = [this.#actors, this.#heir];
    this.#actors = new Map();
    for (let actor = 0; actor < actors.size; actor++)
      if (cluster.departureOf(actor) !== undefined) this.#actors.set(actor, this.#stateOf(actor));
    if (this.#actors.size === 0) return before.size > 0;
    this.#heir = cluster.heir();
    const isConfirmed = haveRights && cluster.confirmHeir();
    this.#areNoticesConfirmed ||= isConfirmed && this.#notices.confirmEarlier();
    const hasBecomeHeir = this.#isAnyWaiting && isConfirmed && this.#areNoticesConfirmed;
    if (hasBecomeHeir) this.#isAnyWaiting = false;
    const areSame =
      before.size === this.#actors.size && [...before].every(([actor, state]) => this.#actors.get(actor) === state);
    return hasBecomeHeir || this.#heir !== heirBefore || !areSame;
  }

  #stateOf(actor: number): EvictedState | 'left' {
    return this.#evicted.stateOf(this.#replica.actors.get(actor).node) ?? 'left';
  }

  /** Records that a counter needs another look once this node is the heir. */
  noteWaiting(): void {
    this.#isAnyWaiting = true;
  }

  get isHeir(): boolean {
    return this.#areNoticesConfirmed && this.#replica.cluster.confirmHeir();
  }

  /** The actors of former members that still have rights in a counter, lost or not. */
  inCounter(head: number): number[] {
    const { cluster, slots } = this.#replica;
    if (this.#actors.size === 0) return [];
    return [...holdersOf(slots, head)].filter(
      (actor) =>
        this.#actors.has(actor) &&
        cluster.departureOf(actor) !== undefined &&
        SIDES.some((side) => this.remainingOf(head, actor, side) > 0),
    );
  }

  remainingOf(head: number, actor: number, side: Side): number {
    const { slots } = this.#replica;
    const bounds = boundsOf(slots, head);
    if (bounds === undefined || !isBounded(bounds, side)) return 0;
    const { lost, unspent } = rightsOfEnded(slots, head, actor, side);
    return lost + unspent;
  }

  /** Those of `inCounter` for which this node answers now. */
  inherited(head: number): number[] {
    const actors = this.inCounter(head);
    return actors.length > 0 && this.isHeir ? actors : [];
  }

  /** Those of `inherited` whose lost rights an operator has freed. */
  toRecover(head: number): number[] {
    return this.inherited(head).filter((actor) => this.#actors.get(actor) === 'off' && this.#stateOf(actor) === 'off');
  }

  /** Those of `inherited` that cannot pass their published limits. All rights of the others count as lost. */
  toTakeOver(head: number): number[] {
    const { cluster, slots } = this.#replica;
    return this.inherited(head).filter((actor) => {
      const state = this.#stateOf(actor);
      if (state === 'accompanied' || state === 'off') return state === 'off';
      if (this.#notices.covers(head, actor)) return false;
      const departure = cluster.departureOf(actor);
      if (departure !== 'forgotten') return departure === 'declared';
      const row = rowOf(slots, head, actor);
      const bounds = boundsOf(slots, head) as Bounds;
      return SIDES.every((side) => !isBounded(bounds, side) || row[side].publishedLimit <= position(row, side));
    });
  }
}
