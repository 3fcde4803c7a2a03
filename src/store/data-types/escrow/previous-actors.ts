/**
 * Decides when a restarted node may take over the rights that it had in bounded counters before the restart
 * (rights.ts). A *right* is the permission to change such a counter by one without asking other nodes.
 *
 * Rights belong to an actor, the identity under which a node writes. After a restart, a node cannot always continue as
 * the same actor (sync/replication/actor-reuse.ts). It may take over the rights of its earlier actors once their writes
 * are *final*: all are here, and no other replica can have or receive more. Before that, an unknown write could have
 * spent the rights.
 *
 * Example: `eu` crashes with 30 unused rights, and continues under a new actor. Once all members have confirmed that
 * they have no further writes of the earlier actor, the new one takes over its rights.
 *
 * Cost: one look at each actor; while writes are missing, an occasional query to the other nodes.
 */
import { holdersOf } from '../../../crdt/bounded/bounded-rights.js';
import { lastWriterOf } from './doubt.js';
import type { Replica } from '../../replica/replica.js';
import type { EvictedNodes } from '../../writes/forgetting/evicted-nodes.js';
import type { SplitNotices } from './split-notices.js';
import { consultWitnesses } from './witnesses.js';
import { evidenceOf } from './evidence.js';

/** Minimum interval between two checks whether the writes are final. */
const CHECK_MS = 50;

export class PreviousActors {
  readonly notices: SplitNotices;
  /** Whether this process may take all rights of `leaverOfLimit`, because it has given notice of its split. */
  hasGivenNotice = false;
  readonly #replica: Replica;
  readonly #evicted: EvictedNodes;
  /** The actors of this node, except the present one. */
  readonly #earlierActors = new Set<number>();
  /** Actors are numbered in the order in which the replica learns of them. Those below this number were examined. */
  #nextToExamine = 0;
  /** The actor of this node at the last update. */
  #self: number;
  /** Whether the writes of `#earlierActors` are known to be final. */
  #areFinal = false;
  #limitsLeftBy: number | undefined;
  #checkedAt = Number.NEGATIVE_INFINITY;

  constructor(replica: Replica, evicted: EvictedNodes, notices: SplitNotices) {
    this.notices = notices;
    this.#evicted = evicted;
    this.#replica = replica;
    this.#self = replica.self;
  }

  /** Whether there are earlier actors with writes that are not known to be final. */
  get isPending(): boolean {
    return this.#earlierActors.size > 0 && !this.#areFinal;
  }

  /**
   * The earlier actors from which this node may take over rights in a counter: all that may have some. The result is
   * empty until the writes of all earlier actors are final.
   * @param head the state of the counter
   */
  inCounter(head: number): number[] {
    if (!this.#areFinal) return [];
    return [...holdersOf(this.#replica.slots, head)].filter((actor) => this.#earlierActors.has(actor));
  }

  /** Until the writes are final: the actor whose published limit in a counter this process may use up. */
  leaverOfLimit(cell: number): number | undefined {
    const replica = this.#replica;
    if (this.#areFinal || this.#limitsLeftBy === undefined) return undefined;
    const actor = replica.actors.actorOfIncarnation(replica.node, this.#limitsLeftBy);
    if (actor === undefined || actor === replica.self) return undefined;
    return lastWriterOf(replica, cell, actor) === this.#limitsLeftBy ? actor : undefined;
  }

  /**
   * Looks for earlier actors, and checks whether their writes are final. rights.ts calls this in each step. Returns
   * true only in the call in which the writes become final, or this process gets limits or rights of the last one.
   * @param now milliseconds of a monotonic clock
   */
  update(now: number): boolean {
    this.#findActors();
    if (!this.isPending || now - this.#checkedAt < CHECK_MS) return false;
    this.#checkedAt = now;
    // If the answer is not known yet, this queries the other members, so that a later check can succeed.
    const hasNotices = this.notices.confirmEarlier();
    this.#areFinal = this.#replica.cluster.confirmEarlierWrites() && hasNotices && !this.#evicted.awaitsOwnCompany;
    if (this.#areFinal) consultWitnesses(this.#replica);
    return this.#areFinal || (this.#replica.cluster.isServing() && this.claimLimits());
  }

  /** Takes the limits that the last process has left, and its rights under a notice. Returns whether it has got any. */
  claimLimits(): boolean {
    if (!this.isPending || this.hasGivenNotice) return false;
    const hadLimits = this.#limitsLeftBy !== undefined;
    this.#limitsLeftBy ??= evidenceOf(this.#replica).spendingRecord?.claimLimits();
    if (this.#limitsLeftBy === undefined) return false;
    this.hasGivenNotice = this.notices.allows(this.#limitsLeftBy);
    return !hadLimits || this.hasGivenNotice;
  }

  #findActors(): void {
    const { actors, node, self } = this.#replica;
    if (this.#self !== self) {
      // The node now continues as one of its earlier actors, so the list must be built again.
      this.#self = self;
      this.#earlierActors.clear();
      this.#nextToExamine = 0;
      this.#areFinal = false;
    }
    while (this.#nextToExamine < actors.size) {
      const actor = this.#nextToExamine++;
      if (actor !== self && actors.get(actor).node === node) this.#earlierActors.add(actor);
    }
  }
}
