/**
 * Remembers the members from which an empty, joining node still expects data. After an interrupted transfer, the node
 * waits for these members (readiness.ts). The data folder keeps their names, so that the wait continues after a
 * restart.
 *
 * Example: `us` reports its writes to the empty node `eu`, and the link breaks. `eu` restarts, and cannot reach `us`.
 * Its folder names `us`, so it waits instead of serving an empty store.
 *
 * Cost: the list only grows until the node is ready, so a join causes a few writes of the member file.
 */
import type { VersionVector } from '../../crdt/version-vector.js';
import { hasLeftOrWasEvicted } from '../../sync/membership/member-table.js';
import type { Membership } from '../../sync/membership/membership.js';
import type { MemberFile, MemberProcess } from '../storage/member-file.js';

export class AwaitedMembers {
  readonly #membership: Membership;
  readonly #file: MemberFile | undefined;

  /** @param file undefined without a data folder */
  constructor(membership: Membership, file: MemberFile | undefined) {
    this.#membership = membership;
    this.#file = file;
  }

  /**
   * Saves the members that have reported writes beyond `vv`, this node's version vector. Called after each step of the
   * driver until the node is ready.
   */
  remember(vv: VersionVector): void {
    const file = this.#file;
    if (file === undefined) return;
    const { members } = this.#membership;
    for (const node of members.membersAhead(vv)) {
      const incarnation = members.get(node)?.incarnation ?? 0;
      if (file.awaited.some((saved) => saved.node === node && saved.incarnation === incarnation)) continue;
      // Replace the entry for an earlier incarnation (run) of the member. The next save of the file persists the list.
      file.awaited = [...file.awaited.filter((saved) => saved.node !== node), { node, incarnation }];
    }
  }

  /** Clears the saved list. Called when the node becomes ready. */
  forget(): void {
    if (this.#file !== undefined) this.#file.awaited = [];
  }

  /** The members that an earlier run of this node was waiting for, and that have reported no writes to this run yet. */
  get fromEarlierRun(): string[] {
    return (this.#file?.awaited ?? []).filter((saved) => this.#isStillAwaited(saved)).map(({ node }) => node);
  }

  /** Whether the saved process may still be running, and has reported no writes since this node restarted. */
  #isStillAwaited({ node, incarnation }: MemberProcess): boolean {
    const { members, savedMembers, table } = this.#membership;
    // A member that this run has not met yet appears only in the member table that was saved on disk.
    const row = table.get(node) ?? savedMembers.expected.find((unmet) => unmet.node === node);
    // Stop waiting if the member is unknown, has restarted, or was removed from the cluster.
    if (row?.incarnation !== incarnation || hasLeftOrWasEvicted(row)) return false;
    // `acknowledged` is the version vector that the member has reported.
    const hasReportedWrites = members.get(node)?.acknowledged.dots.some((writes) => writes > 0) === true;
    return !hasReportedWrites;
  }
}
