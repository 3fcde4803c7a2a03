/**
 * Decides whether this node is *complete*: whether its member table names every node that has ever written. After a
 * restart the table is empty, and the node cannot tell whether it is alone or has not met the others yet. Each node
 * announces in its row of the table whether it is complete.
 *
 * A node becomes complete in one of three ways:
 *
 *   1. A complete peer has the same member table.
 *   2. All nodes were down, and this one has read all members from its disk (saved-members.ts).
 *   3. An operator has declared it the first node of a new cluster, or no other node can ever connect to it.
 *
 * Links to all configured addresses are not enough. Example: A, B and C are members. A and B restart together and find
 * each other, but not C, which has writes that they lack. Both stay incomplete until they have the member table of C.
 *
 * Way 2 requires that the table was complete when it was saved. So some node must once have used way 3.
 *
 * Completeness guards decisions that an unknown node could invalidate. An incomplete node gets no initial rights of
 * bounded counters (its quota for changing them). And while any member is incomplete, no write counts as known to all
 * members (replication/cluster-view.ts).
 */
import type { Link } from '../link.js';
import type { Links } from '../links.js';
import { hasLeftOrWasEvicted } from './member-table.js';
import type { Membership } from './membership.js';

/** The two cases of way 3. Each function tells whether its case applies at the moment. */
interface CompletenessOptions {
  /** Whether an operator has declared this node the first of a new cluster. */
  readonly isFirst: () => boolean;
  /** Whether no other node can ever connect to this one. */
  readonly isAlone: () => boolean;
}

export class Completeness {
  readonly #membership: Membership;
  readonly #links: Links;
  readonly #options: CompletenessOptions;

  constructor(membership: Membership, links: Links, options: CompletenessOptions) {
    this.#membership = membership;
    this.#links = links;
    this.#options = options;
  }

  /** Called periodically. Updates `complete` in this node's row if the node has become, or ceased to be, complete. */
  tick(now: number): void {
    const { own } = this.#membership;
    if (hasLeftOrWasEvicted(own)) return;
    if (own.complete) {
      if (this.#mustRevoke()) this.#membership.announceComplete(false, now);
    } else if (this.#tryToComplete(now)) this.#membership.announceComplete(true, now);
  }

  /** Tries the three ways in order. Can add the saved members to the table. Returns whether one succeeded. */
  #tryToComplete(now: number): boolean {
    // Way 1.
    if ([...this.#links.all()].some((link) => this.#confirmsTable(link))) return true;
    const { savedMembers } = this.#membership;
    // Way 2: the saved table was complete. `addToTable` returns false while this node is still joining, or
    // if the table has no room. The next `tick` then tries again.
    if (savedMembers.isComplete) return savedMembers.addToTable(now);
    // Way 3. A node that is alone ignores an incomplete saved table, but a first node must add the saved members.
    if (this.#options.isAlone()) return true;
    if (!this.#options.isFirst()) return false;
    return savedMembers.isEmpty || savedMembers.addToTable(now);
  }

  /** Whether the peer is complete and has the same member table. */
  #confirmsTable(link: Link): boolean {
    const { gossip, table } = this.#membership;
    return link.member !== undefined && table.get(link.member.node)?.complete === true && gossip.hasSameTable(link);
  }

  /**
   * Whether completeness rested only on way 3, which no longer applies. A node stays complete once its table names
   * another node, or it has added the members from its disk (`hasResumed`).
   */
  #mustRevoke(): boolean {
    const { table, savedMembers } = this.#membership;
    const { isFirst, isAlone } = this.#options;
    const knowsOnlyItself = table.size === 1;
    return knowsOnlyItself && !isFirst() && !isAlone() && !savedMembers.hasResumed;
  }
}
