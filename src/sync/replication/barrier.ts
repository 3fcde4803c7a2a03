/**
 * Barriers for fresh reads: when a barrier is over, this replica has every write that any node had confirmed to a
 * client before the barrier began.
 *
 * This node requests the version vector of every member, and the barrier is over when this replica covers all answers.
 * `missing` reports the members without a link, because the barrier cannot include writes that only they have. It also
 * reports members that a restarted node knows only from its disk. A barrier has no timeout of its own: the caller stops
 * waiting, and calls `end`.
 *
 * Example: a client writes in `eu`, and the write is confirmed. Then another client begins a fresh read in `us`.
 * The answer of `eu` includes that write, so the read waits until the write has arrived in `us`.
 *
 * If a member crashes after its answer, its last writes may be lost. The barrier then waits until the caller stops it,
 * or until the member's next process has used the same dots for new writes (actor-reuse.ts).
 *
 * A member answers only while its link accepts data, so that a peer that never reads cannot fill its memory. Of the
 * requests that arrive while the link is congested, it answers the newest one later. That answer also serves all
 * earlier barriers, because it was made after they began.
 *
 * An answer also contains the hash of the sender's member table, which records the processes that have ended. If the
 * hash equals the local one (`answeredWithCurrentTable`), the member knew of the same ended processes, and accepts no
 * more writes directly from them. So its answer covers all writes that it will ever receive from these processes.
 * finality.ts and actor-reuse.ts rely on this.
 *
 * Cost: one small message per member in each direction; the delay is a round trip to the farthest member plus the
 * changes in transit.
 */
import type { Reader } from '../../base/bytes.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Replica } from '../../store/replica/replica.js';
import type { Links } from '../links.js';
import type { MemberTable } from '../membership/member-table.js';
import type { Member } from '../membership/member.js';
import type { Members } from '../membership/members.js';
import type { Membership } from '../membership/membership.js';
import type { SavedMembers } from '../membership/saved-members.js';
import type { Link } from '../link.js';
import { type BarrierAnswer, readBarrier, writeBarrierAnswer, writeBarrierRequest } from '../wire/barrier-message.js';
import { checkOwnWrites } from './diverged-writes.js';

/** The request of a barrier to one member. */
interface Query {
  /** The live record of the member: its `linkId` changes when the link ends. */
  readonly member: Member;
  /** The link on which the request was sent. */
  readonly linkId: number;
  /** The member's version vector; undefined until the member has answered. */
  answer: VersionVector | undefined;
}

/** One barrier: the members that were asked, and their answers. */
export class Barrier {
  readonly id: number;
  readonly #queries: Query[] = [];
  /** The members that had no link when the barrier began. The barrier does not wait for them. */
  readonly #unreachable: Pick<Member, 'region'>[];

  /** @param unmet the members that this node knows only from its disk, and has not met since its restart */
  constructor(id: number, unmet: readonly Pick<Member, 'region'>[]) {
    this.id = id;
    this.#unreachable = [...unmet];
  }

  /** Adds a member. @param linkId the link used for the request; undefined if there is none */
  add(member: Member, linkId: number | undefined): void {
    if (linkId === undefined) this.#unreachable.push(member);
    else this.#queries.push({ member, linkId, answer: undefined });
  }

  noteAnswer(linkId: number, vv: VersionVector): void {
    const query = this.#queries.find((entry) => entry.linkId === linkId);
    // Keep the first answer. Later answers would keep raising the target for as long as the member writes.
    if (query !== undefined) query.answer ??= vv;
  }

  /** Whether `vv` covers all answers, and each member without an answer has lost the link on which it was asked. */
  isOver(vv: VersionVector): boolean {
    return this.#queries.every(({ member, linkId, answer }) => {
      if (answer !== undefined) return vv.covers(answer);
      const hasLostLink = member.linkId !== linkId;
      return hasLostLink;
    });
  }

  /** Whether a member has answered, and `vv` covers its answer. */
  hasWritesOf(node: string, vv: VersionVector): boolean {
    return this.#queries.some(
      ({ member, answer }) => member.node === node && answer !== undefined && vv.covers(answer),
    );
  }

  /** Whether `vv` covers the answer of any member of a region. */
  hasWordFrom(region: string, vv: VersionVector): boolean {
    return this.#queries.some(
      ({ member, answer }) => member.region === region && answer !== undefined && vv.covers(answer),
    );
  }

  /** Regions with a member that may have writes beyond `vv`, sorted. */
  missing(vv: VersionVector): string[] {
    const open = this.#queries.filter(({ answer }) => answer === undefined || !vv.covers(answer));
    const members = [...this.#unreachable, ...open.map(({ member }) => member)];
    return [...new Set(members.map(({ region }) => region))].sort();
  }
}

/** The barriers of this node, and its answers to those of others. */
export class Barriers {
  readonly #replica: Replica;
  readonly #members: Members;
  readonly #table: MemberTable;
  readonly #savedMembers: SavedMembers;
  readonly #links: Links;
  /** For each peer, the newest request that it has answered, and the hash of its member table in the last answer. */
  readonly #receivedAnswers = new WeakMap<Link, { readonly id: number; readonly tableHash: number }>();
  /** For each peer, its newest request that this node has not answered yet. */
  readonly #requestsToAnswer = new WeakMap<Link, number>();
  /** For `pollCatchUpWith`: the request to each peer, and the peer's version vector once it has answered. */
  readonly #catchUps = new WeakMap<Link, { readonly id: number; vv?: VersionVector }>();
  /** The barriers that have not ended, by id, in ascending order. */
  readonly #open = new Map<number, Barrier>();
  #lastId = 0;

  constructor(
    replica: Replica,
    { members, table, savedMembers }: Pick<Membership, 'members' | 'table' | 'savedMembers'>,
    links: Links,
  ) {
    this.#replica = replica;
    this.#members = members;
    this.#table = table;
    this.#savedMembers = savedMembers;
    this.#links = links;
  }

  /** Requests the version vector of every member. The caller must call `end`. */
  begin(): Barrier {
    const barrier = new Barrier(++this.#lastId, this.#savedMembers.unmet);
    this.#open.set(barrier.id, barrier);
    for (const member of this.#members.others()) {
      const link = this.#links.to(member);
      barrier.add(member, link?.id);
      if (link !== undefined) this.#links.send(link, writeBarrierRequest(barrier.id));
    }
    return barrier;
  }

  /**
   * Requests the version vector and the member table's hash of a single member, without a barrier (actor-reuse.ts,
   * frame-claims.ts). Returns the request's id.
   */
  request(link: Link): number {
    this.#links.send(link, writeBarrierRequest(++this.#lastId));
    return this.#lastId;
  }

  /**
   * Requests a quick acknowledgement of the frames sent so far. A member answers a barrier request on arrival, whereas
   * it sends an ACK only in its next step. Does nothing if the member has no writable link.
   */
  requestConfirmation(member: Member): void {
    const link = this.#links.to(member);
    if (link?.writable === true) this.request(link);
  }

  /**
   * A barrier for a single member. The first call requests the member's version vector. Later
   * calls return true once the member has answered and this replica covers the vector. A new link starts over.
   */
  pollCatchUpWith(node: string): boolean {
    const member = this.#members.get(node);
    const link = member && this.#links.to(member);
    if (member === undefined || link === undefined) return false;
    let catchUp = this.#catchUps.get(link);
    if (catchUp === undefined) {
      catchUp = { id: this.request(link) };
      this.#catchUps.set(link, catchUp);
    }
    // `acknowledged` covers all writes that the member has reported, in this answer or otherwise. Copy it once, so that
    // the member's later writes do not move the target.
    if (this.hasAnswered(link, catchUp.id)) catchUp.vv ??= member.acknowledged.clone();
    return catchUp.vv !== undefined && this.#replica.vv.covers(catchUp.vv);
  }

  /** Whether a member has answered this request or a later one. */
  hasAnswered(link: Link, id: number): boolean {
    return (this.#receivedAnswers.get(link)?.id ?? 0) >= id;
  }

  /** Removes a barrier. */
  end({ id }: Barrier): void {
    this.#open.delete(id);
  }

  /** Whether the member had the current member table when it last answered. */
  answeredWithCurrentTable(member: Member): boolean {
    const link = this.#links.to(member);
    return link !== undefined && this.#receivedAnswers.get(link)?.tableHash === this.#table.hash;
  }

  /** Handles a BARRIER message, which is a request or an answer. Errors: MALFORMED_MESSAGE. */
  receive(link: Link, r: Reader): void {
    const message = readBarrier(r, link.actors);
    if (message.kind === 'answer') return this.#receiveAnswer(link, message);
    this.#requestsToAnswer.set(link, Math.max(message.id, this.#requestsToAnswer.get(link) ?? 0));
    this.answer(link);
  }

  #receiveAnswer(link: Link, message: BarrierAnswer): void {
    // Like an ACK, the answer tells which writes the member has. It must not claim writes that this node never sent.
    checkOwnWrites(message.vv, this.#replica);
    link.member?.acknowledged.join(message.vv);
    const id = Math.max(message.id, this.#receivedAnswers.get(link)?.id ?? 0);
    this.#receivedAnswers.set(link, { id, tableHash: message.tableHash });
    // The answer serves the barrier with its id, and all earlier ones.
    for (const barrier of this.#open.values()) {
      if (barrier.id > message.id) break;
      barrier.noteAnswer(link.id, message.vv);
    }
  }

  /** Answers the waiting request of a peer, if its link accepts data. Must be called in each step. */
  answer(link: Link): void {
    const id = this.#requestsToAnswer.get(link);
    if (id === undefined || !link.writable) return;
    this.#requestsToAnswer.delete(link);
    const { vv, actors } = this.#replica;
    const answer: BarrierAnswer = { kind: 'answer', id, vv, tableHash: this.#table.hash };
    this.#links.send(link, writeBarrierAnswer(answer, actors, link.actors.confirmedDefinitions));
  }
}
