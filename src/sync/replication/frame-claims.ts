/**
 * Checks the claims that a received frame makes about other nodes. A frame comes from one peer, but its version vectors
 * cover the writes of all nodes. After a false claim, this node would count writes as received that never arrived, and
 * ignore them for ever.
 *
 *   newcomer      a process that became a member less than `newcomerMs` ago, and is trusted less
 *   writer        the member that has supposedly made a claimed write
 *   ghost floor   a version vector that covers all tombstones that a node has dropped
 *   full frame    has all cells of its sender. It deletes an omitted cell here if its ghost floor covers that cell
 *
 * The receiver calls `verify` before it decodes a frame. While the result is false, the frame stays *parked* (queued),
 * and the call is repeated later. After decoding a full frame that can delete cells, it calls `verifyOmitted`.
 *
 * Claim 1: writes. If a frame covers more writes than a connected writer has reported, this node may request the
 * writer's own version vector as a confirmation. If the request times out, the claim is believed.
 *
 *   unreported writes    usual check              *strict* check
 *   up to `maxAhead`     no request               request, with a short timeout
 *   more                 request                  request
 *
 * The check is strict if the sender is a newcomer, or if its ghost floor covers writes that this node lacks. The
 * timeout for small claims is short, because the sender may be forwarding the writes precisely because the link to the
 * writer is broken.
 *
 * Example: a faulty peer sends a frame that covers a million writes of `eu`, and contains none. `eu` answers that it
 * has made ten writes, so the frame is refused.
 *
 * Claim 2: removals. A newcomer could erase all data with an empty full frame and a false ghost floor. So its frame is
 * refused if it would delete a write of another process by omission. No real removal is lost, because the other members
 * send it too. An honest peer sends such a frame only in rare cases:
 *
 * - It has dropped tombstones before this node saw them, for example because it did not know this node. The peer is
 *   then refused until `newcomerMs` has passed.
 * - This node has lost removals from the end of its journal in a crash. To avoid a refusal in this case, the members
 *   saved on its disk do not count as newcomers.
 *
 * Claims about this node's own writes are checked earlier (`checkOwnWrites`).
 *
 * Cost: a comparison per version vector entry; a search among the links for writes that arrive through a third node; a
 * search among all cells for a newcomer's frame that claims unknown removals.
 */
import { MerganserError } from '../../base/error.js';
import { VersionVector } from '../../crdt/version-vector.js';
import type { DecodedFrame } from '../../store/replica/frames/decoded-frame.js';
import { wouldRemoveOmitted } from '../../store/replica/frames/omitted-cells.js';
import type { Replica } from '../../store/replica/replica.js';
import type { Links } from '../links.js';
import type { Link } from '../link.js';
import { isNewcomer } from '../membership/member.js';
import type { Barriers } from './barrier.js';
import type { ParkedFrame } from './parked-frames.js';

/** The timeout for confirming a small claim (up to `maxAhead` unreported writes), as a fraction of `lateAfterMs`. */
const BRIEF_WAIT_SHARE = 1 / 4;

export interface FrameClaimsOptions {
  /** Number of writes by which a frame may exceed the report of the member that made them. */
  readonly maxAhead: number;
  /** The timeout for a writer's confirmation. After it, the claim is believed. */
  readonly lateAfterMs: number;
  /** How long a new member counts as a newcomer. */
  readonly newcomerMs: number;
  /** How long a newcomer's full frame waits for other members to send the removals that it claims. */
  readonly parkMs: number;
}

export class FrameClaims {
  readonly #replica: Replica;
  readonly #options: FrameClaimsOptions;
  readonly #links: Links;
  /** Requests a peer's version vector. The answer updates that member's `acknowledged` vector. */
  readonly #barriers: Barriers;
  /**
   * For each link to a writer, the id of the last request that timed out. Until that request is answered, small claims
   * are believed at once, so that a broken link does not delay every frame.
   */
  readonly #overdueRequests = new WeakMap<Link, number>();

  constructor(replica: Replica, options: FrameClaimsOptions, links: Links, barriers: Barriers) {
    this.#replica = replica;
    this.#options = options;
    this.#links = links;
    this.#barriers = barriers;
  }

  /**
   * Returns whether the frame can be decoded now. If a claim needs a confirmation, requests it. Errors:
   * MALFORMED_MESSAGE for a false claim.
   */
  verify(link: Link, frame: ParkedFrame, now: number): boolean {
    if (!this.#tryConfirmWrites(link, frame, now)) return false;
    const claimsUnseenRemovals = frame.full && !this.#replica.vv.covers(frame.ghostFloor);
    return !claimsUnseenRemovals || !this.#mustWaitForRemovals(link, frame, now);
  }

  /**
   * Refuses a newcomer's decoded full frame if it would remove writes of other processes by omitting their cells (claim
   * 2 in the header). Errors: MALFORMED_MESSAGE; the decoded frame is released first.
   */
  verifyOmitted(link: Link, frame: DecodedFrame, now: number): void {
    const floor = this.#doubtfulFloor(link, frame.ghostFloor, now);
    if (floor.dots.every((n) => n === 0) || !wouldRemoveOmitted(this.#replica, frame, floor)) return;
    this.#replica.merger.discard(frame);
    throw new MerganserError(
      'MALFORMED_MESSAGE',
      'the peer has just become a member, and claims removals that no other member knows',
    );
  }

  /** Claim 1 in the header. Returns false while a confirmation is missing. */
  #tryConfirmWrites(link: Link, frame: ParkedFrame, now: number): boolean {
    const { vv, actors } = this.#replica;
    const isFromNewcomer = link.member !== undefined && isNewcomer(link.member, now, this.#options.newcomerMs);
    let isConfirmed = true;
    // Each entry claims that the frame has the actor's writes after the dot `base`, up to the dot `top`.
    for (const { actor, base, top } of frame.entries) {
      // Known writes need no confirmation, and neither do the sender's own writes.
      if (top <= vv.get(actor) || actors.get(actor).node === link.member?.node) continue;
      const isNewcomersClaim = isFromNewcomer && top > base;
      const isStrict = isNewcomersClaim || frame.ghostFloor.get(actor) > vv.get(actor);
      // Continue after an unconfirmed entry, so that all confirmations are requested in parallel.
      const isBelieved = this.#tryConfirmActor(frame, actor, top, isStrict, now);
      if (!isBelieved) isConfirmed = false;
    }
    return isConfirmed;
  }

  /**
   * Checks the claim that an actor has made `top` writes. Returns false while the frame must wait for the writer's
   * answer. Errors: MALFORMED_MESSAGE if the writer denies the claim.
   * @param isStrict whether a claim within `maxAhead` needs the answer too
   */
  #tryConfirmActor(frame: ParkedFrame, actor: number, top: number, isStrict: boolean, now: number): boolean {
    const { maxAhead, lateAfterMs } = this.#options;
    const writerLink = this.#linkToWriter(actor, top);
    // Without a link to the writer, the claim cannot be checked and is believed.
    if (writerLink === undefined) return true;
    const { node, acknowledged } = writerLink.admittedMember;
    const reported = acknowledged.get(actor);
    if (top <= reported) return true;
    const isSmallClaim = top - reported <= maxAhead;
    if (isSmallClaim && (!isStrict || this.#isAnswerOverdue(writerLink))) return true;
    // Request the writer's version vector, but only once per frame: this method runs again while the frame waits.
    frame.requests ??= new Map();
    const request = frame.requests.get(actor) ?? { id: this.#barriers.request(writerLink), at: now };
    frame.requests.set(actor, request);
    if (!this.#barriers.hasAnswered(writerLink, request.id)) {
      // If no answer comes in time, the claim is believed.
      const isOverdue = now - request.at > (isSmallClaim ? BRIEF_WAIT_SHARE : 1) * lateAfterMs;
      if (isOverdue) this.#overdueRequests.set(writerLink, request.id);
      return isOverdue;
    }
    // The writer has answered, so `reported` is up to date, and it is still below the claim.
    throw new MerganserError(
      'MALFORMED_MESSAGE',
      `the peer claims write ${top} of ${node}, which has made ${reported}`,
    );
  }

  #isAnswerOverdue(writerLink: Link): boolean {
    const request = this.#overdueRequests.get(writerLink);
    return request !== undefined && !this.#barriers.hasAnswered(writerLink, request);
  }

  /** The link to the process that has made this write; undefined if that process is not connected. */
  #linkToWriter(actor: number, dot: number): Link | undefined {
    const { actors } = this.#replica;
    const { node } = actors.get(actor);
    // A restarted node can keep its actor. Its newest process has made only the writes after the dot `since`.
    const incarnation = actors.newestIssuer(actor).incarnation;
    const isFromEarlierProcess = dot <= actors.since(actor);
    if (isFromEarlierProcess) return undefined;
    for (const link of this.#links.all())
      if (link.isCurrent && link.process?.node === node && link.process.incarnation === incarnation) return link;
    return undefined;
  }

  /**
   * Whether a full frame with removals that this node lacks must wait, because other members may still send them.
   *
   * The frame does not wait if this node's own ghost floor covers the doubtful part of the sender's. That is usual if
   * the sender served alone before it joined, and has since received this node's ghost floor.
   */
  #mustWaitForRemovals(link: Link, { ghostFloor, parkedAt }: ParkedFrame, now: number): boolean {
    const isDroppedHereToo = this.#replica.ghostFloor.covers(this.#doubtfulFloor(link, ghostFloor, now));
    return !isDroppedHereToo && now - parkedAt <= this.#options.parkMs;
  }

  /**
   * The part of a peer's ghost floor that this node does not believe; empty unless the peer is a newcomer. The entries
   * of two kinds of actors are harmless, and are set to 0:
   * - an actor without any write here, because there is nothing to delete
   * - the actor that the peer's present process has created, because a process may delete its own writes
   *
   * Earlier actors with the peer's node name stay doubtful, because any process can take a name that is free.
   */
  #doubtfulFloor({ member }: Link, ghostFloor: VersionVector, now: number): VersionVector {
    const { vv, actors } = this.#replica;
    if (member === undefined || !isNewcomer(member, now, this.#options.newcomerMs)) return new VersionVector();
    const peerActor = actors.actorNamed(member);
    const isHarmless = (actor: number): boolean => vv.get(actor) === 0 || actor === peerActor;
    return ghostFloor.map((n, actor) => (isHarmless(actor) ? 0 : n));
  }
}
