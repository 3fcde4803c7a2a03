/**
 * Tracks *late transfers*. One happens when this node took itself for the first node and became ready without data
 * (readiness.ts), and an older member appears afterwards.
 *
 * Example: `eu` was paused while `us` restarted. `us` keeps serving, but reports itself as not ready until the data of
 * `eu` has arrived.
 */
import type { PeerStatus } from '../../sync/peer-status.js';

/** `noteProgress` examines all peers, so it runs at most once in this interval. */
const LATE_CHECK_MS = 500;

/**
 * The replication status of another member. Its `state` is `syncing` while this node lacks writes that the peer had
 * when the link opened, and `live` afterwards. `arriving` is the progress of a bulk transfer from the peer, if any.
 */
type JoiningPeer = Pick<PeerStatus, 'node' | 'state' | 'arriving'>;

/** What this node knows about the data of other members. */
export interface PeerProgress {
  /** All other members, linked or not. */
  readonly peers: () => readonly JoiningPeer[];
  /** The members whose present incarnation has reported writes that this node lacks, linked or not. */
  readonly membersAhead: () => readonly string[];
  /**
   * Whether the member started before this node, and before every process that wrote this node's data. Such an *older*
   * member may have data from before this node's start.
   */
  readonly predatesData: (node: string) => boolean;
  /** The progress of the data transfer; undefined if there is none. */
  readonly transfer: () => string | undefined;
}

export class LateTransfers {
  readonly #progress: PeerProgress;
  /** The older members that have sent all their data. When they reconnect, that is no further late transfer. */
  readonly #finishedSenders = new Set<string>();
  /** The older members that have begun a bulk transfer, and have not finished it. */
  readonly #unfinishedSenders = new Set<string>();
  #checkedAt = Number.NEGATIVE_INFINITY;

  constructor(progress: PeerProgress) {
    this.#progress = progress;
  }

  /** Describes a late transfer that is running or was interrupted; undefined if there is none. */
  describe(): string | undefined {
    const { membersAhead, peers, predatesData, transfer } = this.#progress;
    const sender = peers().find(
      ({ node, state }) => state === 'syncing' && !this.#finishedSenders.has(node) && predatesData(node),
    );
    if (sender !== undefined) return transfer() ?? `waiting for the data of ${sender.node}`;
    const hasSentAll = (member: string): boolean =>
      peers().some(({ node, state }) => node === member && state === 'live');
    const lost = [...this.#unfinishedSenders].find(
      (node) => predatesData(node) && membersAhead().includes(node) && !hasSentAll(node),
    );
    return lost && describeLostSender(lost);
  }

  /** Records which transfers have begun and which are complete. */
  noteProgress(now: number): void {
    if (now - this.#checkedAt < LATE_CHECK_MS) return;
    this.#checkedAt = now;
    for (const { node, state, arriving } of this.#progress.peers()) {
      if (this.#finishedSenders.has(node) || !this.#progress.predatesData(node)) continue;
      if (state === 'live') {
        this.#finishedSenders.add(node);
        this.#unfinishedSenders.delete(node);
      } else if (arriving !== undefined) this.#unfinishedSenders.add(node);
    }
  }
}

export function describeLostSender(node: string): string {
  const remedy = `restore the link, or start ${node} again`;
  const lastResort = `If its data is gone for good, run merganser evict ${node} at this node`;
  return `the link to ${node} was lost before its data had arrived: ${remedy}. ${lastResort}`;
}
