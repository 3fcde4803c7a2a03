/** Detects a link that carries heartbeats, but not the writes that they report. A new link starts both streams afresh. */
import type { Replica } from '../../store/replica/replica.js';
import type { Link } from '../link.js';
import { PerLink } from '../per-link.js';
import { receivedThrough } from './progress.js';

/** Long, because a healthy peer sends no data while it merges a large frame. */
export const STALLED_MS = 45_000;

export class StalledLinks {
  readonly #replica: Replica;
  readonly #progress = new PerLink<{ dot?: number | undefined; at?: number }>(() => ({}));

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** @param excusedAt when data last arrived, or was not wanted */
  poll(link: Link, excusedAt: number, now: number): boolean {
    const member = link.admittedMember;
    const progress = this.#progress.of(link);
    const dot = receivedThrough(this.#replica, member)?.dot;
    if (progress.at === undefined || dot !== progress.dot || dot === member.writeTimeline.last?.dot) {
      progress.dot = dot;
      progress.at = now;
    }
    return now - Math.max(progress.at, excusedAt) > STALLED_MS;
  }
}
