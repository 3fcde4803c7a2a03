/**
 * Selects the peer from which a node that is far behind receives everything, while its other peers are asked to send
 * nothing (a *hold*). The initial transfer then happens only once, and frames of different peers do not have to wait
 * for each other.
 *
 * Example: this node has just started. `eu-2` has 50,000 writes that it lacks, and `us-1` has 51,000. Both have nearly
 * all of them, so this node chooses `eu-2`, which is in its own region.
 *
 * The chosen peer is the *source*. A peer with which this node was already up to date is exempt from the hold, so that
 * a slow source does not delay that peer's new writes. The exemption ends once the peer has itself received many of the
 * writes that this node is fetching: the peer would send them a second time, because its new writes depend on them.
 *
 * The catch-up ends once this node has everything that the source had at the start. A source is replaced if it sends no
 * message for SILENT_FOR, or only messages without data, such as heartbeats, for WITHOUT_DATA_FOR.
 */
import type { VersionVector } from '../../crdt/version-vector.js';

/** A connected peer, which can be a source. */
export interface Candidate {
  readonly node: string;
  readonly region: string;
  /** The peer's last known version vector. */
  readonly acknowledged: VersionVector;
  /** Bytes received from the peer so far, in messages of all kinds. */
  readonly bytes: number;
  /** When a frame of the peer, or a part of one, last arrived. */
  readonly dataAt: number;
}

// The *lead* of a peer is the number of writes that the peer has and this node lacks.

/** This node is far behind if a peer has at least this lead. */
const FAR_BEHIND = 2000;
/** A suitable peer has at least this share of the largest lead. */
const NEARLY_ALL = 0.9;
/**
 * The timeouts for a source, as multiples of `lateAfterMs`. WITHOUT_DATA_FOR is long, because even a healthy source
 * sends no data while it merges a large frame, or skips cells that this node has.
 */
const SILENT_FOR = 2;
const WITHOUT_DATA_FOR = 30;

/** The catch-up in progress. */
interface Choice {
  /** The name of the chosen peer. */
  readonly from: string;
  /** The version vector of the peer at the start. */
  readonly target: VersionVector;
  readonly startedAt: number;
  /** Bytes received from the peer, and when that number last changed. */
  bytes: number;
  lastMessageAt: number;
}

export class CatchUp {
  readonly #region: string;
  #choice: Choice | undefined;
  /**
   * Peers that connected since this node was last up to date and may be far ahead. All other peers are ahead only by
   * changes in transit.
   */
  readonly #newPeers = new Set<string>();

  constructor(region: string) {
    this.#region = region;
  }

  get isActive(): boolean {
    return this.#choice !== undefined;
  }

  /** Records that a peer was connected. */
  noteConnected(node: string): void {
    this.#newPeers.add(node);
  }

  /**
   * Continues, ends or begins a catch-up. Returns the source; undefined if this node is not far behind.
   * @param vv the version vector of this node
   * @param lateAfterMs the time after which replication considers a change late; the unit of the timeouts
   */
  sourceFor(vv: VersionVector, peers: readonly Candidate[], now: number, lateAfterMs: number): string | undefined {
    return this.#continueOrEnd(vv, peers, now, lateAfterMs) ?? this.#beginIfBehind(vv, peers, now);
  }

  /** Whether a peer other than the source must be on hold, because it could send the same writes. */
  mustHold({ node, acknowledged }: Candidate, vv: VersionVector): boolean {
    if (this.#choice === undefined) return false;
    if (this.#newPeers.has(node)) return true;
    // `meet` takes the minimum, which leaves the writes of the catch-up that this peer has too.
    const shared = acknowledged.clone();
    shared.meet(this.#choice.target);
    return leadOf(shared, vv) >= FAR_BEHIND;
  }

  /** Returns the source. Ends the catch-up instead if it is complete, or if the source is stuck or disconnected. */
  #continueOrEnd(vv: VersionVector, peers: readonly Candidate[], now: number, lateAfterMs: number): string | undefined {
    const choice = this.#choice;
    if (choice === undefined) return undefined;
    const source = peers.find(({ node }) => node === choice.from);
    if (source !== undefined && source.bytes !== choice.bytes) {
      choice.bytes = source.bytes;
      choice.lastMessageAt = now;
    }
    const dataAt = Math.max(choice.startedAt, source?.dataAt ?? now);
    const isSilent = now - choice.lastMessageAt >= SILENT_FOR * lateAfterMs;
    const sendsNoData = now - dataAt >= WITHOUT_DATA_FOR * lateAfterMs;
    if (isSilent || sendsNoData) {
      // `#beginIfBehind` chooses only among `#newPeers`, so the stuck peer is not chosen again until it reconnects.
      this.#newPeers.delete(choice.from);
    } else if (source !== undefined) {
      if (!vv.covers(choice.target)) return choice.from;
      // This node has caught up, so no peer is far ahead of it.
      this.#newPeers.clear();
    }
    this.#choice = undefined;
    return undefined;
  }

  /** Chooses a peer if this node is far behind. */
  #beginIfBehind(vv: VersionVector, peers: readonly Candidate[], now: number): string | undefined {
    if (this.#newPeers.size === 0) return undefined;
    const leads = peers.map(({ node, acknowledged }) => (this.#newPeers.has(node) ? leadOf(acknowledged, vv) : 0));
    const largestLead = Math.max(...leads);
    if (largestLead < FAR_BEHIND) {
      this.#newPeers.clear();
      return undefined;
    }
    const suitable = peers.filter((_, i) => (leads[i] as number) >= largestLead * NEARLY_ALL);
    const chosen = suitable.find(({ region }) => region === this.#region) ?? suitable[0];
    if (chosen === undefined) return undefined;
    const { node, acknowledged, bytes } = chosen;
    this.#choice = { from: node, target: acknowledged.clone(), startedAt: now, bytes, lastMessageAt: now };
    return node;
  }
}

/** Number of writes in `theirs` that `ours` lacks. */
function leadOf(theirs: VersionVector, ours: VersionVector): number {
  return theirs.dots.reduce((sum, n, actor) => sum + Math.max(0, n - ours.get(actor)), 0);
}
