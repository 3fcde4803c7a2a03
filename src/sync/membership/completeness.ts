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
 * Way 2 requires that the table was complete when it was saved. If the cluster was never declared new, the saved table
 * is incomplete. Its members are then added to the table only once an operator makes that declaration (`isFirst`). A
 * node to which no other node can connect (`isAlone`) ignores an incomplete saved table.
 *
 * An incomplete node gets no initial rights of bounded counters. While any member is incomplete, no write counts as
 * known to all (replication/cluster-view.ts).
 */
import type { Link } from '../link.js';
import type { Links } from '../links.js';
import { hasLeftOrWasEvicted } from './member-table.js';
import type { Membership } from './membership.js';

/** The two cases of way 3. Each function tells whether its case applies at the moment. */
interface CompletenessOptions {
  readonly isFirst: () => boolean;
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

  /** Announces that this node has become complete, or is complete no longer. */
  tick(now: number): void {
    const { own } = this.#membership;
    if (hasLeftOrWasEvicted(own)) return;
    if (own.complete) {
      if (this.#mustRevoke()) this.#membership.announceComplete(false, now);
    } else if (this.#tryToComplete(now)) this.#membership.announceComplete(true, now);
  }

  /** Tries the three ways in order. Can add the saved members to the table. Returns whether one succeeded. */
  #tryToComplete(now: number): boolean {
    if ([...this.#links.all()].some((link) => this.#confirmsTable(link))) return true;
    const { savedMembers } = this.#membership;
    if (savedMembers.areAll) return savedMembers.addToTable(now);
    if (this.#options.isAlone()) return true;
    // Even the first node of a new cluster must add its saved members to the table (`addToTable`), if it has any.
    return this.#options.isFirst() && (savedMembers.isEmpty || savedMembers.addToTable(now));
  }

  /** Whether the peer is complete and has the same member table. */
  #confirmsTable(link: Link): boolean {
    const { gossip, table } = this.#membership;
    return link.member !== undefined && table.get(link.member.node)?.complete === true && gossip.hasSameTable(link);
  }

  /** Whether completeness rested only on way 3, which no longer applies. It stays if the table names another node. */
  #mustRevoke(): boolean {
    const { table, savedMembers } = this.#membership;
    const { isFirst, isAlone } = this.#options;
    return table.size === 1 && !isFirst() && !isAlone() && !savedMembers.hasResumed;
  }
}
