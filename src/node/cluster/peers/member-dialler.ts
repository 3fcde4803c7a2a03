/**
 * Selects the members to dial besides the seeds (the nodes in `join`): all that have an address in the member table and
 * no link to this node. One seed is therefore enough to find all members. Servers that have been down for `dropAfterMs`,
 * or are evicted but may return, are dialled only now and then, so that a cut of any length heals without a seed.
 *
 * Two nodes should not dial each other at the same time, because one of the two connections would have to be closed. So
 * the node with the smaller name dials at once, and the other one only if no connection appears.
 */
import type { Frontier } from '../../../store/writes/forgetting/frontier.js';
import { isDownFor } from '../../../sync/membership/member.js';
import type { Membership } from '../../../sync/membership/membership.js';
import { hasLeftOrWasEvicted } from '../../../sync/membership/member-table.js';

/** Interval of the checks; members change rarely. */
const CHECK_MS = 250;
/** How long the node with the larger name waits for the other node to dial, if the two were never linked. */
const FIRST_WAIT_MS = 2_000;
/** The wait after a lost link. It is shorter, because the other node may have restarted without this node's address. */
const LATER_WAIT_MS = 250;
/** The pause between two attempts to reach a server that has long been away. */
const SLOW_MS = 10_000;

export class MemberDialler {
  readonly #membership: Membership;
  readonly #frontier: Frontier;
  readonly #dropAfterMs: number;
  readonly #dial: (urls: ReadonlySet<string>) => void;
  #checkedAt = Number.NEGATIVE_INFINITY;
  #slowlyDialledAt = Number.NEGATIVE_INFINITY;

  /** @param dial receives the addresses that should be dialled besides the seeds from now on */
  constructor(
    membership: Membership,
    frontier: Frontier,
    dropAfterMs: number,
    dial: (urls: ReadonlySet<string>) => void,
  ) {
    this.#membership = membership;
    this.#frontier = frontier;
    this.#dropAfterMs = dropAfterMs;
    this.#dial = dial;
  }

  /** Passes the current selection to `dial`. Runs at most once per CHECK_MS, so it can be called often. */
  check(now: number): void {
    if (now - this.#checkedAt < CHECK_MS) return;
    this.#checkedAt = now;
    this.#dial(this.#addressesToDial(now));
  }

  #addressesToDial(now: number): Set<string> {
    const { own, table, members } = this.#membership;
    if (hasLeftOrWasEvicted(own)) return new Set();
    // After a restart, some members are known only from this node's data folder. Always dial them.
    const urls = new Set(this.#membership.savedMembers.addresses);
    // The dialler completes an attempt whose address the next check omits.
    const includesSlow = now - this.#slowlyDialledAt >= SLOW_MS;
    if (includesSlow) {
      this.#slowlyDialledAt = now;
      for (const address of this.#addressesOfEvicted()) urls.add(address);
    }
    for (const { node, addresses, temporary } of table.all()) {
      const member = members.get(node);
      if (member === undefined || member.linkId !== undefined) continue;
      // `receivedAt` is the time of the member's last message or, before any message, when the member became known.
      const silentMs = now - member.receivedAt;
      const waitMs = member.wasConnected ? LATER_WAIT_MS : FIRST_WAIT_MS;
      // If this node advertises no address, the member cannot dial it, so waiting would be pointless.
      const otherDialsFirst = node < own.node && own.addresses.length > 0;
      const waitsForOther = otherDialsFirst && silentMs < waitMs;
      const isSkipped = isDownFor(member, this.#dropAfterMs, now) && (temporary || !includesSlow);
      if (waitsForOther || isSkipped) continue;
      for (const address of addresses) urls.add(address);
    }
    return urls;
  }

  /** After a restart, their rows may be only on the disk. */
  #addressesOfEvicted(): string[] {
    const { evicted } = this.#frontier;
    if (evicted.length === 0) return [];
    const { rows } = this.#membership.savedMembers.tableToSave;
    return rows.flatMap(({ node, state, addresses }) =>
      state === 'evicted' && evicted.includes(node) ? addresses : [],
    );
  }
}
