/**
 * What this node has observed of one other member of the cluster: its link, its signs of life, and the writes that it
 * has acknowledged. Unlike the member's row in the gossiped table, this record is never sent to another node.
 *
 * A record is changed in place. When the member restarts, the same object describes the new incarnation (members.ts).
 */
import { VersionVector } from '../../crdt/version-vector.js';
import { type Reading, Timeline } from '../replication/timeline.js';
import { noTraffic, type Traffic } from '../traffic.js';
import type { MemberRow } from './member-table.js';

/**
 * The `knownAt` that exempts a member from being a *newcomer*: a member that became known only recently. A newcomer is
 * trusted less, and cannot remove keys by omitting them from a frame (frame-claims.ts).
 */
export const LONG_AGO: number = Number.NEGATIVE_INFINITY;

/** So many earlier runs of a member are remembered, which covers a grace period of a node that keeps crashing. */
export const MAX_EARLIER_RUNS = 8;

/** A run of a node, and when it went down or was replaced. */
export interface Absence {
  readonly incarnation: number;
  readonly since: number;
}

/** All times are by this node's monotonic clock. */
export interface Member {
  readonly node: string;
  region: string;
  incarnation: number;
  /** The public key of its process. */
  key: string;
  /** The numeric ids of the custom data types that the member knows. */
  types: readonly number[];
  /** When this incarnation became known; LONG_AGO if it may be an old member that this node has just met. */
  knownAt: number;
  /** When this incarnation became known. Unlike `knownAt`, it is never backdated. */
  metAt: number;
  /** Where its process runs, if it has had a link to this node (wire/handshake.ts). */
  home: string | undefined;

  // Its writes.

  /** The last version vector that the member reported in this incarnation. */
  acknowledged: VersionVector;
  /** Its version vector at the beginning of its last link. */
  brought: VersionVector;
  /** Writes that the member had seen before each write of its own that has not arrived here (member-progress.ts). */
  settled: VersionVector;
  /** An acknowledged vector that will be `settled` once the member's own writes in it have arrived. */
  unsettled: VersionVector | undefined;
  /** The time up to which its writes have arrived, according to a peer (inquiries.ts). */
  relayedThrough: Pick<Reading, 'wall' | 'at'> | undefined;
  /** The member's own writes over time, as reported by its heartbeats. */
  writeTimeline: Timeline;
  /** Up to this time, its writes that are still to arrive keep only these keys alive (bulk/survey.ts). */
  surveyed: { readonly through: Reading; readonly renewed: { has(cell: number): boolean } } | undefined;
  /** Whether it has refused a frame since it ran short of memory. */
  refusesFrames: boolean;
  /** The used share of its memory, according to its last heartbeat. */
  memoryShare: number;
  /** For a joining member, the target that it must acknowledge next: this node's version vector at the time `since`. */
  awaited: { readonly vv: VersionVector; readonly since: number } | undefined;
  /** Whether `awaited` is overdue (`Members.checkJoiners`). The member may have too little memory for the data. */
  isLateJoiner: boolean;

  // Its link.

  /** The id of the link to the member, if there is one. */
  linkId: number | undefined;
  /** Whether this incarnation was ever connected to this node. */
  wasConnected: boolean;
  /** Traffic of earlier links, and the frames that the copies of partitions have received. */
  traffic: Traffic;

  // Signs of life. Each message of the member sets the first three times.

  /** When the last message arrived, as `status` shows it. At first, when the member became known. */
  receivedAt: number;
  /**
   * When the last message arrived or the link ended. Silence makes the member down no sooner than `downAfterMs` after
   * this time. If this process was blocked (a *stall*), the time is moved forward by the length of the stall.
   */
  contactAt: number;
  /** When the last message or the member's last new row arrived. A row may come through other nodes. */
  aliveAt: number;
  /** When this node sent the last heartbeat that the member has echoed. Its process ran after that time. */
  echoedAt: number;

  // Failure detection (members.ts). A member without a link is first *silent*. After half of `downAfterMs` it becomes
  // *suspected*, which is gossiped. Unless it *refutes* the suspicion in time with a newer row, it is then *down*.

  /**
   * The start of the timeout after which this node suspects the member. Undefined while no timeout runs: this node has
   * suspected the member already, and has not begun to observe it again.
   */
  silentSince: number | undefined;
  /** When this node or another one began to suspect the member; undefined if it is not suspected. */
  suspectedAt: number | undefined;
  /** Factor for the time to refute a suspicion. It doubles if a refutation is late: a distant member needs longer. */
  suspicionFactor: number;
  down: boolean;
  /** When the member went down, if it is `down`. A stall moves this time forward too. */
  downAt: number;
  /** When it went down according to a peer, before this process knew it (absences.ts). */
  reportedDownAt: number | undefined;
  /** The runs that this incarnation has replaced, oldest first. */
  earlierRuns: readonly Absence[];
  /** When this incarnation announced its orderly stop. */
  stoppedAt: number | undefined;
}

/** Whether the member became known less than `newcomerMs` ago, so that its claims are checked more strictly. */
export function isNewcomer({ knownAt }: Member, now: number, newcomerMs: number): boolean {
  return now - knownAt < newcomerMs;
}

export function isLinked({ linkId }: Member): boolean {
  return linkId !== undefined;
}

/** Whether acknowledgements can be expected of the member soon. */
export function isAcknowledging(member: Member): boolean {
  return isLinked(member) && !member.isLateJoiner;
}

/** Whether at least `ms` have passed since the member was marked as down (not since its last message). */
export function isDownFor(member: Member | undefined, ms: number, now: number): boolean {
  return member?.down === true && now - member.downAt >= ms;
}

/** Since when the member is down, by a peer's report or else by this node's observation; undefined if it is not. */
export function absentSince({ down, downAt, reportedDownAt }: Member): number | undefined {
  return reportedDownAt ?? (down ? downAt : undefined);
}

/**
 * Whether the member runs, but is connected to other members only: this node never had a link to it, and no member
 * reports it as silent.
 */
export function isIndirectlyConnected({ linkId, wasConnected, down, suspectedAt }: Member): boolean {
  return linkId === undefined && !wasConnected && !down && suspectedAt === undefined;
}

export function newMember({ node, region, incarnation, key, state, types = [] }: MemberRow, now: number): Member {
  return {
    node,
    region,
    incarnation,
    key,
    types,
    acknowledged: new VersionVector(),
    brought: new VersionVector(),
    settled: new VersionVector(),
    unsettled: undefined,
    relayedThrough: undefined,
    writeTimeline: new Timeline(),
    surveyed: undefined,
    refusesFrames: false,
    memoryShare: 1,
    awaited: undefined,
    isLateJoiner: false,
    linkId: undefined,
    traffic: noTraffic(),
    receivedAt: now,
    contactAt: now,
    knownAt: now,
    metAt: now,
    home: undefined,
    wasConnected: false,
    silentSince: now,
    suspectedAt: state === 'suspect' ? now : undefined,
    stoppedAt: undefined,
    aliveAt: now,
    echoedAt: Number.NEGATIVE_INFINITY,
    suspicionFactor: 1,
    down: false,
    downAt: now,
    reportedDownAt: undefined,
    earlierRuns: [],
  };
}
