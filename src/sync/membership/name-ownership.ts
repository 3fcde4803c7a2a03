/**
 * Decides which process may use the name of another node. After a crash, the same node returns as a new process; by
 * mistake, two running processes can have one name. own-incarnation.ts decides what a refused process does.
 *
 * A new incarnation replaces an earlier one only if the earlier one has left, was evicted, or is presumed dead
 * (`Members.isPresumedDead`). While the earlier one shows signs of life, the new process is refused and accepts no
 * writes. Refusing the new process loses nothing: it has no writes yet, whereas the running one may have writes that no
 * other node has. A process that was refused in this way must also leave the owner time for a restart (rivals.ts).
 *
 * An *incarnation* numbers a process by its start time, but a running process can take a later one. So processes are
 * told apart by `key`, the public key that each generates at its start. A *row* is the entry of a node in the gossiped
 * member table (member-table.ts).
 *
 * Each of these events leads to one decision:
 *
 *   a peer opens a link             `decideConnection`: may it take part under its name?
 *   a row of another node arrives   `decideReplacement`: has its process replaced the known one?
 *   an unknown process appears      `refuseForgotten`: could it be a member that has ended and was forgotten?
 *
 * Whether a new process continues with the actor of the earlier one is decided in ../replication/actor-reuse.ts.
 *
 * Example with the default times (`downAfterMs` 3 s, `heartbeatMs` 1 s): the node `eu-1` crashes and is started
 * again. Its new process connects to `us-1`, which has just lost its link to the earlier one. (If that link is still
 * open, the times count from its end, after 5 s of silence.)
 *
 *   0 s     `us-1` suspects that the earlier process has ended, and lets the new one wait.
 *   1.5 s   Half of `downAfterMs` has passed. The earlier process has not refuted the suspicion, so it is presumed
 *           dead, and the new one is admitted.
 *
 * If the earlier process still runs, because two nodes have the same name by mistake, the new one is refused with
 * DUPLICATE_NODE. That happens once the earlier process has echoed a later heartbeat of `us-1`. If they have no link,
 * it refutes the suspicion through other members, and the refusal follows after `downAfterMs`.
 */
import { type ErrorCode, MerganserError } from '../../base/error.js';
import { MAX_MEMBERS, MAX_START_AHEAD_MS } from '../../base/limits.js';
import type { Links } from '../links.js';
import type { Link } from '../link.js';
import type { Goodbye } from '../wire/message.js';
import type { Hello } from '../wire/handshake.js';
import type { Evictions } from './evictions.js';
import { excludedUpTo, refusedUpTo } from './forgetting.js';
import type { Gossip } from './gossip.js';
import {
  compareRows,
  hasLeftOrWasEvicted,
  type IncarnationId,
  isEnding,
  isSameProcess,
  type MemberRow,
  type MemberTable,
} from './member-table.js';
import { isDownFor, type Member } from './member.js';
import type { Members } from './members.js';
import type { OwnRow } from './own-row.js';
import type { Rivals } from './rivals.js';

/**
 * Limits the rows with a start time more than `maxSkewMs` ahead. Such rows could otherwise fill the table: even after
 * an eviction, a row stays until its start time has passed (forgetting.ts).
 */
const MAX_FUTURE_ROWS = MAX_MEMBERS / 4;

export interface NameOwnershipOptions {
  /** The largest accepted difference between the clocks of two nodes. */
  readonly maxSkewMs: number;
  /** The silence after which a member without a link counts as down. */
  readonly downAfterMs: number;
  /** After so long an absence, a member keeps its name against no process. */
  readonly maxReservedMs: number;
  /** Wall clock, milliseconds since 1970. */
  readonly wall: () => number;
}

/** The parts of membership on which the decision depends. */
interface Parts {
  readonly table: MemberTable;
  readonly members: Members;
  readonly gossip: Gossip;
  readonly ownRow: OwnRow;
  readonly evictions: Evictions;
  readonly rivals: Rivals;
}

/** A peer's request for the name that the process with `key` has. */
interface NameRequest {
  readonly key: string;
  readonly at: number;
}

export class NameOwnership {
  readonly #options: NameOwnershipOptions;
  readonly #links: Links;
  readonly #parts: Parts;
  readonly #requests = new WeakMap<Link, NameRequest>();
  /** The links whose peer was refused only for its number. */
  readonly #successors = new WeakSet<Link>();

  constructor(options: NameOwnershipOptions, links: Links, parts: Parts) {
    this.#options = options;
    this.#links = links;
    this.#parts = parts;
  }

  /**
   * Decides whether a peer may take part. If an earlier process of its node may still run, requests a sign of life from
   * the earlier process and returns 'wait'; the caller must then call again later. Errors, which refuse the peer:
   * DUPLICATE_NODE, STALE_INCARNATION, EVICTED, CLOCK_SKEW.
   */
  decideConnection(link: Link, hello: Hello, now: number): 'admit' | 'wait' {
    const { node, incarnation } = hello;
    const known = this.#parts.table.get(node);
    if (known !== undefined) this.#judgeIfOutnumbered(known, link, hello, now);
    this.refuseForgotten(hello, known);
    if (this.#exceedsFutureRows(hello, known)) this.#refuseFuture(hello);
    // The first process with this name.
    if (known === undefined) return 'admit';
    // The known process connects again.
    if (isSameProcess(hello, known)) {
      if (hasLeftOrWasEvicted(known)) this.#refuseEnded(link, known);
      return 'admit';
    }
    // A process that is not newer than the known one.
    if (incarnation <= known.incarnation) throw staleProcess(node, incarnation, `was followed by ${known.incarnation}`);
    // A newer process, and the name is free.
    if (hasLeftOrWasEvicted(known)) return 'admit';
    // A newer process, while the known one is still a member: a restart after a crash, or two nodes with one name.
    return this.#decideTakeover(known, link, hello, now);
  }

  /**
   * Refuses a process that may be a forgotten member. Members that have ended are forgotten after a while
   * (forgetting.ts), so an unknown process that started before the last forgotten one may be one of them. A new process
   * can be refused too, if its clock is behind. It then takes a later incarnation, and connects again.
   *
   * Three start times are involved, each with an example:
   *
   *   `forgotten`      12:00   all members have agreed to forget the ended processes up to this time
   *   `excludedUpTo`   13:00   the same, or the later time that this node has proposed to the members
   *   `refusedUpTo`    13:00   the cut-off for one process, usually `excludedUpTo`. For a restarted member it stays
   *                            at 12:00, unless the member's previous process has proposed 13:00 too
   *
   * Errors: STALE_INCARNATION.
   */
  refuseForgotten(
    process: Pick<MemberRow, 'node' | 'incarnation' | 'key' | 'complete'>,
    known: MemberRow | undefined,
  ): void {
    const { node, incarnation, complete } = process;
    const own = this.#ownRow;
    const isKnown = known !== undefined && isSameProcess(process, known);
    // A node is *complete* if its table names every node that has ever written. An incomplete node may have agreed on
    // its cut-off (`refusedUpTo`) without a running member that it did not know. So it does not apply the cut-off to a
    // complete peer.
    const isOnlyPeerComplete = complete && !own.complete;
    if (!isKnown && !isOnlyPeerComplete && incarnation <= refusedUpTo(own, known))
      throw staleProcess(node, incarnation, 'is not a member, and older than members that have ended');
  }

  /**
   * Decides whether the process of a received row has replaced the known process of that node. If the known process may
   * still run, requests a sign of life from it, and returns false.
   */
  decideReplacement(row: MemberRow, known: MemberRow | undefined, now: number): boolean {
    const { incarnation } = row;
    const { gossip, members } = this.#parts;
    // A start time in the far future would leave no later incarnation for the rightful owner of the name.
    if (incarnation > this.#options.wall() + MAX_START_AHEAD_MS) return false;
    if (this.#exceedsFutureRows(row, known)) return false;

    // The first process with this name.
    if (known === undefined) return true;
    // The received row is outdated.
    if (compareRows(row, known) <= 0) return false;
    const member = members.get(row.node);
    // The name is free.
    if (hasLeftOrWasEvicted(known) || member === undefined) return true;
    // The known process itself has taken a later incarnation.
    if (row.key === known.key) return true;
    // A restart after a crash.
    if (members.isPresumedDead(member, now, this.#refutationMs)) return true;
    // Undecided: the known process may still run. If it has no link, `probe` gossips a suspicion, which it must refute.
    members.probe(member, now);
    // Forward the row to the known process. That process may really be the newer one, started after its clock was set
    // back. The row lets it take a later incarnation (own-incarnation.ts).
    const link = this.#links.to(member);
    if (link !== undefined) gossip.forward(link, row);
    return false;
  }

  /**
   * The numbers that a refused process must exceed with its next incarnation: the newest known incarnation of its node
   * (0 for none), and the start time up to which unknown processes are refused.
   */
  knownIncarnations(node: string): Pick<Goodbye, 'newestIncarnation' | 'excludedUpTo'> {
    return {
      newestIncarnation: this.#parts.table.get(node)?.incarnation ?? 0,
      excludedUpTo: excludedUpTo(this.#ownRow),
    };
  }

  /** Whether the peer that `decideConnection` has refused as outdated may succeed the known process. */
  isNameFreeFor(link: Link): boolean {
    return this.#successors.has(link);
  }

  /** How long a suspected process has to show that it still runs. */
  get #refutationMs(): number {
    return this.#options.downAfterMs / 2;
  }

  get #ownRow(): MemberRow {
    return this.#parts.ownRow.current;
  }

  /** Whether the table would have more than MAX_FUTURE_ROWS if the row of `process` replaced `known`. */
  #exceedsFutureRows(process: IncarnationId, known: MemberRow | undefined): boolean {
    const latestPlausibleStart = this.#options.wall() + this.#options.maxSkewMs;
    const isFuture = ({ incarnation }: IncarnationId): boolean => incarnation > latestPlausibleStart;
    const addsFutureRow = isFuture(process) && (known === undefined || !isFuture(known));
    return addsFutureRow && [...this.#parts.table.all()].filter(isFuture).length >= MAX_FUTURE_ROWS;
  }

  /** Refuses a process whose row would exceed MAX_FUTURE_ROWS. Errors: CLOCK_SKEW. */
  #refuseFuture({ node, incarnation }: IncarnationId): never {
    const seconds = Math.round((incarnation - this.#options.wall()) / 1000);
    const limit = `${this.#ownRow.node} already knows ${MAX_FUTURE_ROWS} such nodes, which is the limit`;
    throw new MerganserError('CLOCK_SKEW', `the start time of ${node} lies ${seconds} s in the future, and ${limit}`);
  }

  /** Refuses a process that has left or was evicted. Errors: STALE_INCARNATION, EVICTED. */
  #refuseEnded(link: Link, row: MemberRow): never {
    const { node, incarnation, state } = row;
    if (state !== 'evicted') throw staleProcess(node, incarnation, `was ${state}`);
    // Send the eviction order to the evicted process itself, which may not know of it yet.
    this.#parts.evictions.relay(link, row);
    throw staleProcess(node, incarnation, 'was evicted', 'EVICTED');
  }

  /**
   * Judges a process whose incarnation is too low for it to be admitted. Either the known process has replaced it, or
   * it is the successor, and has started with a clock that was set back. Its age tells which.
   */
  #judgeIfOutnumbered(known: MemberRow, link: Link, hello: Hello, now: number): void {
    const { members, rivals } = this.#parts;
    const { node, incarnation, origin } = hello;
    const isOutnumbered = incarnation <= Math.max(known.incarnation, refusedUpTo(this.#ownRow, known));
    if (!isOutnumbered || hello.key === known.key || origin === undefined) return;
    const owner = members.get(node);
    const appearedAt = now - origin.ageMs;
    if (owner !== undefined && owner.echoedAt > appearedAt) rivals.noteRefused(hello, now);
    if (owner === undefined || this.#mayFollow(owner, hello, appearedAt, now)) this.#successors.add(link);
  }

  #mayFollow(owner: Member, hello: Hello, appearedAt: number, now: number): boolean {
    // A node that has restarted itself cannot tell which process came first, so a long absence counts too.
    if (isDownFor(owner, this.#options.maxReservedMs, now)) return true;
    return owner.down && owner.metAt < appearedAt && this.#parts.rivals.reservedForMs(owner, hello, now) === 0;
  }

  /**
   * Decides whether the peer of `link` may take over the name of the known process. Returns 'wait', and requests a sign
   * of life, while it is uncertain whether the known process has ended. Errors: DUPLICATE_NODE if the known process
   * runs, or keeps its name against this peer.
   */
  #decideTakeover(known: MemberRow, link: Link, hello: Hello, now: number): 'admit' | 'wait' {
    const { members, rivals } = this.#parts;
    const member = members.get(known.node);
    // With an equal key, the peer is the known process itself, which has taken a later incarnation.
    if (member === undefined || link.process?.key === known.key) return 'admit';
    if (members.isPresumedDead(member, now, this.#refutationMs)) {
      const reservedMs = rivals.reservedForMs(member, hello, now);
      if (reservedMs > 0) throw reservedName(known.node, reservedMs);
      return 'admit';
    }
    members.probe(member, now);
    // If another process has taken the name during the wait, begin again: it may have died since its handshake.
    const earlier = this.#requests.get(link);
    const request = earlier?.key === known.key ? earlier : { key: known.key, at: now };
    this.#requests.set(link, request);
    // A known process that is stopping or leaving will free its name soon, so the peer waits instead of being refused.
    if (isEnding(known) || !this.#hasShownLife(member, request, now)) return 'wait';
    rivals.noteRefused(hello, now);
    const { node, region, addresses } = known;
    const where = addresses.length === 0 ? '' : ` at ${addresses.join(', ')}`;
    throw new MerganserError(
      'DUPLICATE_NODE',
      `another process runs as ${node} in region ${region}${where}: start this one with a --node of its own`,
    );
  }

  /**
   * Whether the member's process still ran at the time of the request. Its messages alone prove nothing: the process
   * may have sent them before it ended, and the network may deliver them for seconds.
   */
  #hasShownLife({ aliveAt, contactAt, echoedAt, linkId }: Member, { at }: NameRequest, now: number): boolean {
    // A linked process is never suspected, so its rows refute nothing.
    const hasRefuted = linkId === undefined && aliveAt > Math.max(at, contactAt);
    return echoedAt > at || (hasRefuted && now - at >= this.#options.downAfterMs);
  }
}

function reservedName(node: string, ms: number): MerganserError {
  const cause = `another process ran as ${node} when this one first started, and has ${Math.ceil(ms / 1000)} s left to return`;
  const remedy = `start this one with a --node of its own. If it is the replacement, start it again later, or evict ${node} first`;
  return new MerganserError('DUPLICATE_NODE', `${cause}: ${remedy}`);
}

/** @param reason completes the sentence "incarnation 7 of us …" */
function staleProcess(
  node: string,
  incarnation: number,
  reason: string,
  code: ErrorCode = 'STALE_INCARNATION',
): MerganserError {
  return new MerganserError(code, `incarnation ${incarnation} of ${node} ${reason}`);
}
