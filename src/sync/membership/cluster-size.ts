/**
 * Adapts the cluster store to a *large* cluster: one with more than `largeAbove` members. Every node writes to that
 * store, so each link has version vectors with an entry per node. Work that visits all entries of all links grows with
 * the square of the cluster, and must be rare. In a large cluster:
 *
 *   - `lateAfterMs`, `parkMs` and `scrubMs` grow with the number of links. A node therefore sends about as many ACKs
 *     and comparisons per second as it would with `largeAbove` links. A lost link is detected as early as usual
 *   - a WANT names the few writers to send, instead of the many to omit (wire/message.ts)
 *   - a new link carries the member table only if the hashes in the handshake differ (membership/gossip.ts)
 *   - a member gets more time for its first link, before this node suspects it, or gives up reusing an actor
 *
 * These rules affect only costs and delays, so nodes need not agree on whether their cluster is large.
 */
import type { Member } from './member.js';
import type { MemberTable } from './member-table.js';

/** A starting node needs about a third of this time for each link of the largest cluster. */
const FIRST_LINK_MS_PER_MEMBER = 60;

export interface SizeSettings {
  readonly largeAbove: number;
  lateAfterMs: number;
  parkMs: number;
  scrubMs: number;
}

export class ClusterSize {
  /** The factor by which the intervals are longer than configured. */
  slowdown = 1;
  readonly #table: MemberTable;
  readonly #settings: SizeSettings;
  readonly #configured: SizeSettings;

  /** @param settings shared with all parts of the replicator. `update` changes their intervals */
  constructor(table: MemberTable, settings: SizeSettings) {
    const { largeAbove, lateAfterMs, parkMs, scrubMs } = settings;
    this.#table = table;
    this.#settings = settings;
    this.#configured = { largeAbove, lateAfterMs, parkMs, scrubMs };
  }

  get isLarge(): boolean {
    return this.#table.size - this.#table.endedCount > this.#configured.largeAbove;
  }

  /**
   * Whether it is too early to suspect a member that never had a link. A starting node would otherwise suspect most
   * members, and each suspicion and its refutation would cross all links of the cluster.
   */
  awaitsFirstLink({ wasConnected, silentSince = 0 }: Member, now: number): boolean {
    return this.isLarge && !wasConnected && now - silentSince < this.firstLinkMs;
  }

  /** The additional time that a starting node gets for opening all its links. */
  get firstLinkMs(): number {
    return this.isLarge ? FIRST_LINK_MS_PER_MEMBER * this.#table.size : 0;
  }

  /** @param peers the admitted links. The rows of the table are no measure, because one peer can invent hundreds */
  update(peers: number): void {
    const { largeAbove, lateAfterMs, parkMs, scrubMs } = this.#configured;
    const slowdown = Math.max(1, peers / largeAbove);
    if (slowdown === this.slowdown) return;
    this.slowdown = slowdown;
    this.#settings.lateAfterMs = slowdown * lateAfterMs;
    this.#settings.parkMs = slowdown * parkMs;
    this.#settings.scrubMs = slowdown * scrubMs;
  }
}
