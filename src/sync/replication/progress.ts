/**
 * Measures for `status` how far replication with each peer has advanced in both directions, as a time and as a number
 * of keys.
 *
 * Version vectors count writes, but people ask for times. Each heartbeat therefore takes a *reading*: the number of a
 * node's last write (its dot), and the time. A timeline of readings converts a dot to a time (timeline.ts).
 *
 * Example: this node had made 10 writes at 12:00, and 15 at 12:01. A peer that has acknowledged 12 of them has
 * everything up to 12:00. The other direction works alike, with the readings in the peer's heartbeats.
 *
 * A reading has two times. `wall` is the wall clock of the node that wrote, and is shown to people. `at` is this node's
 * monotonic clock, like `now`. Ages are computed from `at`, so that a wrong wall clock cannot distort them.
 */
import type { Replica } from '../../store/replica/replica.js';
import type { Link } from '../link.js';
import type { Member } from '../membership/member.js';
import type { MemoryReport, Report } from '../wire/heartbeat-message.js';
import type { FeedCheckpoints } from './feed-checkpoints.js';
import { type Reading, Timeline } from './timeline.js';

/** The part of a peer's status that concerns progress. */
export interface PeerProgress {
  /**
   * The peer has acknowledged all writes of this node up to this time, in milliseconds since 1970 by this node's clock.
   */
  readonly sentThrough: number | undefined;
  /** Age of `sentThrough` in whole milliseconds. */
  readonly sentAgeMs: number | undefined;
  /** This node has all writes of the peer up to this time, in milliseconds since 1970 by the peer's clock. */
  readonly receivedThrough: number | undefined;
  /** Age of `receivedThrough` in whole milliseconds. */
  readonly receivedAgeMs: number | undefined;
  /** Upper limit of the number of keys that the peer lacks. */
  readonly keysToSend: number;
}

export class Progress {
  readonly #replica: Replica;
  /** Remembers which version vector this replica had at certain positions of its changes feed. */
  readonly #checkpoints: FeedCheckpoints;
  readonly #wall: () => number;
  /** The readings that this node took for its own heartbeats. */
  readonly #ownTimeline = new Timeline();

  constructor(replica: Replica, checkpoints: FeedCheckpoints, wall: () => number) {
    this.#replica = replica;
    this.#checkpoints = checkpoints;
    this.#wall = wall;
  }

  /** Takes a reading for this node's own timeline, and returns it as the report for a heartbeat to a member. */
  takeReading(member: Member, memory: MemoryReport, now: number): Report {
    const reading = { wall: Math.max(0, Math.floor(this.#wall())), at: now, dot: this.#lastDot };
    this.#ownTimeline.note(reading);
    return { dot: reading.dot, wall: reading.wall, lackedKeys: this.#keysLackedBy(member), memory };
  }

  /** Adds the report in a heartbeat to the member's timeline. @param sentAt by this node's monotonic clock */
  noteReport(member: Member, { dot, wall }: Report, sentAt: number): void {
    member.writeTimeline.note({ dot, wall, at: sentAt });
  }

  /** The progress of replication with a member, in both directions. @param link the link to it, if there is one */
  of(member: Member, link: Link | undefined, now: number): PeerProgress {
    const sent = this.#sentThrough(member, link, now);
    const received = receivedThrough(this.#replica, member);
    return {
      sentThrough: sent?.wall,
      sentAgeMs: sent === undefined ? undefined : ageOf(sent.at, now),
      receivedThrough: received?.wall,
      receivedAgeMs: received === undefined ? undefined : ageOf(received.at, now),
      keysToSend: this.#keysLackedBy(member),
    };
  }

  /** The time up to which the member has all writes of this node; undefined if no reading is that old. */
  #sentThrough(member: Member, link: Link | undefined, now: number): Pick<Reading, 'wall' | 'at'> | undefined {
    const acknowledgedDot = member.acknowledged.get(this.#replica.self);
    if (acknowledgedDot < this.#lastDot) return this.#ownTimeline.timeOfDot(acknowledgedDot);
    // The member has all writes, so it is normally up to date as of now. But if it has lost its link or is down, it may
    // have lost its data since, so report the time of its last message. A running member that this node has never been
    // connected to counts as up to date.
    const isOutOfContact = link === undefined && (member.wasConnected || member.down);
    const at = isOutOfContact ? Math.min(member.receivedAt, now) : now;
    const ageMs = now - at;
    return { wall: this.#wall() - ageMs, at };
  }

  /** The number of this node's last write. */
  get #lastDot(): number {
    return this.#replica.vv.get(this.#replica.self);
  }

  /**
   * An upper bound of the number of keys that the member lacks. Finds the last known position in the changes feed up to
   * which the member has acknowledged everything, and counts the cells that have changed since.
   */
  #keysLackedBy({ acknowledged }: Member): number {
    const { vv, changes } = this.#replica;
    return acknowledged.covers(vv) ? 0 : changes.countAfter(this.#checkpoints.positionFor(acknowledged));
  }
}

/** The time up to which all writes of a member have arrived here; undefined if no reading is that old. */
export function receivedThrough({ actors, vv }: Pick<Replica, 'actors' | 'vv'>, member: Member): Reading | undefined {
  const actor = actors.actorOfIncarnation(member.node, member.incarnation);
  const receivedDot = actor === undefined ? 0 : vv.get(actor);
  return member.writeTimeline.timeOfDot(receivedDot);
}

function ageOf(at: number, now: number): number {
  return Math.max(0, Math.round(now - at));
}
