/**
 * Decides what this process does when it learns of another process with the name of its node: it takes a later
 * incarnation, or it stops serving clients. name-ownership.ts is the other side, which judges the processes of peers.
 *
 * An incarnation is the start time of a process. If the clock was set back, a process can start at 11:00 while its
 * peers remember one from 12:00. Peers would refuse it as outdated, so it *renumbers* itself: it takes an incarnation
 * just after 12:00. It may do so only while no other node can have its writes, because these carry the old number.
 * Otherwise the node must begin a new run with all its data, as after an eviction. A server does that by itself.
 *
 *   a peer opens a link                             `checkMayLink`, then `renumberIfSuperseded`
 *   a peer refuses this process as outdated         `receiveRefusal`, then `followEndedProcess`
 *   gossip reports a later process of this name     `takeIncarnationAfter`
 *   a peer reports a running process of this name   `receiveDuplicate`
 */
import { INITIAL_ACTOR } from '../../base/actor.js';
import { type ErrorCode, MerganserError } from '../../base/error.js';
import { MAX_START_AHEAD_MS } from '../../base/limits.js';
import type { Engine } from '../../store/engine.js';
import type { Links } from '../links.js';
import type { Link } from '../link.js';
import type { Identity } from '../wire/identity.js';
import type { Goodbye } from '../wire/message.js';
import type { Hello } from '../wire/handshake.js';
import type { Evictions } from './evictions.js';
import { hasLeftOrWasEvicted, isEnding, type MemberRow, type MemberTable } from './member-table.js';
import type { Members } from './members.js';
import type { OwnRow } from './own-row.js';
import type { Rivals } from './rivals.js';

export interface OwnIncarnationOptions {
  readonly identity: Identity;
  /** Wall clock, milliseconds since 1970. */
  readonly wall: () => number;
}

/** The parts of membership on which the decisions depend. */
interface Parts {
  readonly table: MemberTable;
  readonly members: Members;
  readonly ownRow: OwnRow;
  readonly evictions: Evictions;
  readonly rivals: Rivals;
}

export class OwnIncarnation {
  readonly #store: Engine;
  readonly #options: OwnIncarnationOptions;
  readonly #links: Links;
  readonly #parts: Parts;
  /** Set by `receiveDuplicate` to the error message. From then on, this process serves no clients and refuses links. */
  duplicate: string | undefined;
  /** Whether the program starts a successor with all data once this process is evicted. */
  hasSuccessor = false;
  /** The incarnation that the successor must exceed; 0 unless `followEndedProcess` has ended this run. */
  outnumberedBy = 0;

  constructor(store: Engine, options: OwnIncarnationOptions, links: Links, parts: Parts) {
    this.#store = store;
    this.#options = options;
    this.#links = links;
    this.#parts = parts;
  }

  /**
   * Refuses a link if this process can have no links any more, or if the peer has the name of this node. Errors:
   * DUPLICATE_NODE, PEER_LEFT, SELF_LINK.
   */
  checkMayLink(hello: Hello, now: number): void {
    const own = this.#own;
    if (this.duplicate !== undefined) throw new MerganserError('DUPLICATE_NODE', this.duplicate);
    if (hasLeftOrWasEvicted(own)) throw new MerganserError('PEER_LEFT', `${own.node} was ${own.state}`);
    if (hello.node === own.node) this.#refuseNamesake(hello, now);
  }

  /**
   * Tries to renumber this process if the peer's HELLO shows writes by a later incarnation of this node. After
   * renumbering, throws STALE_INCARNATION to close the link, because its handshake has used the old incarnation.
   */
  renumberIfSuperseded(link: Link, { vv }: Hello, now: number): void {
    const { node, incarnation } = this.#own;
    for (const actor of vv) {
      // An actor is a sequence of writes that successive processes of a node can continue. Its `issuers` are the
      // incarnations of these processes, oldest first.
      const last = actor.issuers.at(-1)?.incarnation ?? actor.incarnation;
      const isLaterProcess = actor.node === node && last > incarnation;
      if (!isLaterProcess) continue;
      const hasNewIncarnation = this.takeIncarnationAfter(last, link, now);
      if (hasNewIncarnation)
        throw new MerganserError('STALE_INCARNATION', `${node} continues as incarnation ${this.#own.incarnation}`);
    }
  }

  /**
   * Processes a peer's refusal of this process because a later incarnation is known. The refusal is resolved if this
   * process has, or can take, a still later incarnation.
   */
  receiveRefusal(link: Link, refusal: Goodbye, now: number): 'resolved' | 'stands' {
    const latest = latestOf(refusal);
    // This process may have renumbered itself since the peer refused it.
    if (latest < this.#own.incarnation) return 'resolved';
    const isNameUnknown = refusal.newestIncarnation === 0;
    return this.takeIncarnationAfter(latest, link, now, isNameUnknown) ? 'resolved' : 'stands';
  }

  /**
   * Processes a credible refusal that says that the later incarnation has ended. Returns whether this node goes on
   * under a still later one.
   */
  followEndedProcess(link: Link, refusal: Goodbye, now: number): boolean {
    const own = this.#own;
    const latest = latestOf(refusal);
    if (!this.hasSuccessor) return this.takeIncarnationAfter(latest, link, now, /* isNameFree */ true);
    if (isEnding(own) || hasLeftOrWasEvicted(own) || !this.#isCredible(latest)) return false;
    this.outnumberedBy = latest;
    const cause = `incarnation ${latest} of ${own.node} has ended, but its clock was ahead of this one`;
    this.#links.report('outnumbered', own.node, `${cause}, so this node evicts itself and rejoins with all its data`);
    return this.#parts.evictions.carryOut(own, now);
  }

  /**
   * Lets this process take the incarnation after `latest`, if no other node can have its writes. Returns whether it
   * did.
   * @param latest the latest incarnation of this node that a peer knows
   * @param link the link to that peer. The caller closes it; the others are closed here
   * @param isNameFree whether the peer knows no running process with the name of this node
   */
  takeIncarnationAfter(latest: number, link: Link | undefined, now: number, isNameFree = false): boolean {
    const { replica } = this.#store;
    const { node } = this.#own;
    // Either this process has no writes, or its writes have never left it. An example of the second case is a node that
    // has run alone, and now joins a cluster that has never heard of its name.
    const hasNoWritesElsewhere = this.#isJoiningWithoutWrites || (isNameFree && this.#hasAlwaysBeenAlone);
    if (!this.#isCredible(latest) || !hasNoWritesElsewhere) return false;
    replica.adoptIncarnation(latest + 1);
    this.#parts.ownRow.renumber(latest + 1, now);
    const message = `incarnation ${latest} of ${node} is known, so this process continues as ${latest + 1}`;
    this.#closeOthers(link, 'STALE_INCARNATION', message, now);
    this.#links.report('renumbered', node, message);
    return true;
  }

  /**
   * Processes a peer's report that another process runs under this node's name. If this process is still joining, with
   * no writes and no admitted link, it gives way: it *fences* its store (refuses all writes) and closes its links.
   * Otherwise it ignores the report.
   */
  receiveDuplicate(link: Link, message: string, now: number): void {
    // Ignore the report on an incoming link. Otherwise any process that can reach the port could stop this node.
    if (!link.dialled) return;
    const isUnadmitted = this.#isJoiningWithoutWrites && !this.#parts.members.isAnyLinked;
    if (!isUnadmitted || this.duplicate !== undefined) return;
    this.duplicate = message;
    this.#store.fence(new MerganserError('DUPLICATE_NODE', message));
    this.#closeOthers(link, 'DUPLICATE_NODE', message, now);
    this.#links.report('duplicate', this.#own.node, message);
  }

  /** This node's row of the member table. */
  get #own(): MemberRow {
    return this.#parts.ownRow.current;
  }

  /** With a start time absurdly far in the future, a faulty peer could use up all incarnations. */
  #isCredible(incarnation: number): boolean {
    return incarnation <= this.#options.wall() + MAX_START_AHEAD_MS;
  }

  /** Whether this process is still joining, and has no writes. */
  get #isJoiningWithoutWrites(): boolean {
    return this.#own.state === 'joining' && this.#store.replica.hasNoWrites;
  }

  /** Whether this process has never met another node, and its actor exists only in its memory. */
  get #hasAlwaysBeenAlone(): boolean {
    const { self, host } = this.#store.replica;
    const { forgotten: forgottenUpTo } = this.#own;
    // Any node that this process has met is still in the member table, unless old rows were deleted. `forgottenUpTo` is
    // the cutoff time of such deletions, and 0 if there were none.
    const hasMetNoNode = this.#parts.table.size === 1 && forgottenUpTo === 0;
    // INITIAL_ACTOR is the new actor with which each process starts. An actor that was reused or saved is known
    // outside this process, so its incarnation must not change.
    const isActorInMemoryOnly = self === INITIAL_ACTOR && !host.isActorOnDisk;
    return hasMetNoNode && isActorInMemoryOnly;
  }

  /** Refuses a peer with the name of this node. Errors: SELF_LINK if it is this process; DUPLICATE_NODE, PEER_LEFT. */
  #refuseNamesake(hello: Hello, now: number): never {
    const { node, state } = this.#own;
    if (hello.key === this.#options.identity.key) throw new MerganserError('SELF_LINK', `both ends are ${node}`);
    // If this process is about to end, the peer is its successor. Unlike DUPLICATE_NODE, PEER_LEFT lets it retry.
    if (isEnding(this.#own)) throw new MerganserError('PEER_LEFT', `${node} is ${state}`);
    this.#parts.rivals.noteRefused(hello, now);
    throw new MerganserError('DUPLICATE_NODE', `both ends are called ${node}: give one of them another name`);
  }

  /** Closes all links, except one. */
  #closeOthers(except: Link | undefined, code: ErrorCode, message: string, now: number): void {
    for (const link of this.#links.all()) if (link !== except) this.#links.close(link, code, message, now);
  }
}

/**
 * The number that a refused process must exceed. `newestIncarnation` is the newest one that the peer knows for this
 * node, or 0. `excludedUpTo` is the start time up to which the peer refuses all unknown processes, because it cannot
 * tell them from ended processes that it has forgotten.
 */
function latestOf({ newestIncarnation, excludedUpTo = 0 }: Goodbye): number {
  return Math.max(newestIncarnation, excludedUpTo);
}
