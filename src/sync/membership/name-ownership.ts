/**
 * Decides which process may use the name of a node. After a crash, the same node returns as a new process; by mistake,
 * two running processes can have one name.
 *
 *   - A new incarnation replaces an earlier one only after that has ended (`Members.isGone`). While the earlier one
 *     shows signs of life, the new process is refused and accepts no writes. The new process has no writes yet, whereas
 *     the running one may have writes that no other node has.
 *   - An incarnation is the start time of a process. If the clock was set back, a process can start at 11:00 while its
 *     peers remember one from 12:00. It then renumbers itself to just after 12:00, unless another node may have its
 *     writes.
 *
 * Two processes are told apart by `key`, the public key that each process generates at its start. A *row* is the entry
 * of a node in the gossiped member table (member-table.ts).
 *
 * Each of these events leads to one decision:
 *
 *   a peer opens a link             `decideConnection`: may it take part under its name?
 *   a row of another node arrives   `decideReplacement`: has its process replaced the known one?
 *   a peer refuses this process     `receiveRefusal` and `receiveDuplicate`: take a later incarnation, or stop?
 *   an unknown process appears      `refuseForgotten`: could it be a member that has ended and was forgotten?
 *
 * Whether a new process continues with the actor of the earlier one is decided in ../replication/actor-reuse.ts.
 *
 * Example with the default times (`downAfterMs` 3 s, `heartbeatMs` 1 s): the node `eu-1` crashes and is started
 * again. Its new process connects to `us-1`, which has not noticed the crash.
 *
 *   0 s     `us-1` suspects that the earlier process has ended, and lets the new one wait.
 *   1.5 s   Half of `downAfterMs` has passed. The earlier process has not refuted the suspicion, so it counts as ended,
 *           and the new one is admitted.
 *
 * If the earlier process still runs, because two nodes have the same name by mistake, the new one is refused with
 * DUPLICATE_NODE. That happens at the first message that `us-1` receives from the earlier process after half of
 * `heartbeatMs`. If they have no link, the earlier process refutes the suspicion through other members, and the refusal
 * follows after `downAfterMs`.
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
import { excludedUpTo, refusedUpTo } from './forgetting.js';
import type { Gossip } from './gossip.js';
import { compareRows, hasEnded, isEnding, isSameProcess, type MemberRow, type MemberTable } from './member-table.js';
import { isLinked, type Member } from './member.js';
import type { Members } from './members.js';
import type { OwnRow } from './own-row.js';

export interface NameOwnershipOptions {
  readonly identity: Identity;
  readonly downAfterMs: number;
  readonly heartbeatMs: number;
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
}

export class NameOwnership {
  readonly #store: Engine;
  readonly #options: NameOwnershipOptions;
  readonly #links: Links;
  readonly #parts: Parts;
  /** For each link, when its peer first requested a name that another process has. */
  readonly #requestedAt = new WeakMap<Link, number>();
  /** The error message if another process runs under the name of this node, which therefore serves no clients. */
  duplicate: string | undefined;

  constructor(store: Engine, options: NameOwnershipOptions, links: Links, parts: Parts) {
    this.#store = store;
    this.#options = options;
    this.#links = links;
    this.#parts = parts;
  }

  /**
   * Decides whether a peer may take part. If an earlier process of its node may still run, requests a sign of life from
   * the earlier process and returns 'wait'; the caller must then call again later. Errors, which refuse the peer:
   * DUPLICATE_NODE, SELF_LINK, STALE_INCARNATION, EVICTED, PEER_LEFT.
   */
  decideConnection(link: Link, hello: Hello, now: number): 'admit' | 'wait' {
    const { node, incarnation } = hello;
    const own = this.#own;
    // Can this process have links at all?
    if (this.duplicate !== undefined) throw new MerganserError('DUPLICATE_NODE', this.duplicate);
    if (hasEnded(own)) throw new MerganserError('PEER_LEFT', `${own.node} was ${own.state}`);
    if (node === own.node) this.#refuseNamesake(hello.key);
    this.#renumberIfSuperseded(link, hello, now);
    // Is the peer the rightful process of its node?
    const known = this.#parts.table.get(node);
    this.refuseForgotten(hello, known);
    if (known === undefined) return 'admit';
    if (isSameProcess(hello, known)) {
      if (hasEnded(known)) this.#refuseEnded(link, known);
      return 'admit';
    }
    if (incarnation <= known.incarnation) throw staleProcess(node, incarnation, `was followed by ${known.incarnation}`);
    if (hasEnded(known)) return 'admit';
    return this.#decideTakeover(known, link, now);
  }

  /**
   * Refuses a process that may be a forgotten member. Members that have ended are forgotten after a while
   * (forgetting.ts), so an unknown process that started before the last forgotten one may be one of them. If the
   * refused process is new, and only its clock is behind, it takes a later incarnation.
   *
   * Example: the members have forgotten all ended processes that started up to 12:00. An unknown process that started
   * at 11:30 is refused, one from 12:30 is not. While the members are about to raise that time to 13:00, the second
   * one is refused as well (`refusedUpTo`). Errors: STALE_INCARNATION.
   */
  refuseForgotten(
    process: Pick<MemberRow, 'node' | 'incarnation' | 'key' | 'complete'>,
    known: MemberRow | undefined,
  ): void {
    const { node, incarnation, complete } = process;
    const own = this.#own;
    const isKnown = known !== undefined && isSameProcess(process, known);
    // A node is *complete* if its table names every node that has ever written. If this node is incomplete, its
    // cut-off (`refusedUpTo`) may ignore a running member of which it has never heard. So the cut-off does not apply to
    // a complete peer.
    const peerKnowsBetter = complete && !own.complete;
    if (!isKnown && !peerKnowsBetter && incarnation <= refusedUpTo(own, known))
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

    if (known === undefined) return true;
    // The received row is outdated.
    if (compareRows(row, known) <= 0) return false;
    const member = members.get(row.node);
    if (hasEnded(known) || member === undefined) return true;
    // The known process itself has taken a later incarnation.
    if (row.key === known.key) return true;
    if (members.isGone(member, now, this.#refutationMs)) return true;
    members.probe(member, now);
    // The known process may be the newer one, with a clock that was set back. It gets the row, so that it can renumber
    // itself.
    const link = this.#links.to(member);
    if (link !== undefined) gossip.forward(link, row);
    return false;
  }

  /**
   * The numbers that a refused process must exceed with its next incarnation: the newest known incarnation of its node
   * (0 for none), and the start time up to which unknown processes are refused.
   */
  knownIncarnations(node: string): Pick<Goodbye, 'newestIncarnation' | 'excludedUpTo'> {
    return { newestIncarnation: this.#parts.table.get(node)?.incarnation ?? 0, excludedUpTo: excludedUpTo(this.#own) };
  }

  /**
   * Processes a peer's refusal of this process because a later incarnation is known. The refusal is resolved if this
   * process has, or can take, a still later incarnation.
   */
  receiveRefusal(link: Link, refusal: Goodbye, now: number): 'resolved' | 'stands' {
    const latest = Math.max(refusal.newestIncarnation, refusal.excludedUpTo ?? 0);
    if (latest < this.#own.incarnation) return 'resolved';
    const isNameUnknown = refusal.newestIncarnation === 0;
    return this.takeIncarnationAfter(latest, link, now, isNameUnknown) ? 'resolved' : 'stands';
  }

  /**
   * Lets this process take the incarnation after `latest`, if no other node can have its writes. Returns whether it
   * did.
   * @param latest the latest incarnation of this node that a peer knows
   * @param link the link to that peer. The caller closes it; the others are closed here
   * @param isNameUnknown whether the peer knows no process with the name of this node
   */
  takeIncarnationAfter(latest: number, link: Link | undefined, now: number, isNameUnknown = false): boolean {
    const { replica } = this.#store;
    const { node } = this.#own;
    const isCredible = latest <= this.#options.wall() + MAX_START_AHEAD_MS;
    if (!isCredible || !this.#hasNoWritesElsewhere(isNameUnknown)) return false;
    replica.adoptIncarnation(latest + 1);
    this.#parts.ownRow.renumber(latest + 1, now);
    const message = `incarnation ${latest} of ${node} is known, so this process continues as ${latest + 1}`;
    this.#closeOthers(link, 'STALE_INCARNATION', message, now);
    this.#links.report('renumbered', node, message);
    return true;
  }

  /**
   * Processes a peer's report that another process runs under this node's name: if this process is new, it has no
   * writes to lose, and refuses writes from now on.
   */
  receiveDuplicate(link: Link, message: string, now: number): void {
    // Only a peer at an address that this node has dialled can stop it: any process can connect to its port.
    if (!link.dialled || !this.#isUnadmitted || this.duplicate !== undefined) return;
    this.duplicate = message;
    this.#store.fence(new MerganserError('DUPLICATE_NODE', message));
    this.#closeOthers(link, 'DUPLICATE_NODE', message, now);
    this.#links.report('duplicate', this.#own.node, message);
  }

  /**
   * Whether it is certain that no other node has writes of this process: because the process has not written yet, or
   * because it was never connected to another node and its name is unknown.
   */
  #hasNoWritesElsewhere(isNameUnknown: boolean): boolean {
    const { isFresh, self, isActorOnDisk } = this.#store.replica;
    const { state, forgotten } = this.#own;
    if (state === 'joining' && isFresh) return true;
    // Former members are still in the table, unless some were forgotten.
    const hasMetNoNode = this.#parts.table.size === 1 && forgotten === 0;
    // INITIAL_ACTOR is the new actor with which each process starts. An actor that was reused or saved is known
    // outside this process, so its incarnation must not change.
    const isActorInMemoryOnly = self === INITIAL_ACTOR && !isActorOnDisk;
    return isNameUnknown && hasMetNoNode && isActorInMemoryOnly;
  }

  /** How long a suspected process has to refute that it has ended. */
  get #refutationMs(): number {
    return this.#options.downAfterMs / 2;
  }

  get #own(): MemberRow {
    return this.#parts.ownRow.current;
  }

  /** Whether this process is new and no member has admitted it. */
  get #isUnadmitted(): boolean {
    const isNew = this.#own.state === 'joining' && this.#store.replica.isFresh;
    return isNew && !this.#parts.members.isAnyLinked;
  }

  /** Refuses a process that has left or was evicted. Errors: STALE_INCARNATION, EVICTED. */
  #refuseEnded(link: Link, row: MemberRow): never {
    const { node, incarnation, state } = row;
    if (state !== 'evicted') throw staleProcess(node, incarnation, `was ${state}`);
    this.#parts.evictions.relay(link, row);
    throw staleProcess(node, incarnation, 'was evicted', 'EVICTED');
  }

  /** Refuses a peer with the name of this node. Errors: SELF_LINK if it is this process; DUPLICATE_NODE, PEER_LEFT. */
  #refuseNamesake(key: string): never {
    const { node, state } = this.#own;
    if (key === this.#options.identity.key) throw new MerganserError('SELF_LINK', `both ends are ${node}`);
    // The other process replaces this one, and may try again.
    if (isEnding(this.#own)) throw new MerganserError('PEER_LEFT', `${node} is ${state}`);
    throw new MerganserError('DUPLICATE_NODE', `both ends are called ${node}: give one of them another name`);
  }

  /**
   * Takes a later incarnation if the peer has writes that a later incarnation of this node made, and if that is still
   * possible. Errors: STALE_INCARNATION after it has done so, because the handshake of this link has the old
   * incarnation.
   */
  #renumberIfSuperseded(link: Link, { vv }: Hello, now: number): void {
    const { node, incarnation } = this.#own;
    for (const actor of vv) {
      // The issuers are the incarnations that have written as this actor, oldest first.
      const last = actor.issuers.at(-1)?.incarnation ?? actor.incarnation;
      const isLaterProcess = actor.node === node && last > incarnation;
      if (!isLaterProcess) continue;
      const hasNewIncarnation = this.takeIncarnationAfter(last, link, now);
      if (hasNewIncarnation)
        throw new MerganserError('STALE_INCARNATION', `${node} continues as incarnation ${this.#own.incarnation}`);
    }
  }

  /**
   * Decides whether the peer of `link` may take over the name of the known process. Returns 'wait', and requests a sign
   * of life, while it is uncertain whether the known process has ended. Errors: DUPLICATE_NODE if the known process
   * runs.
   */
  #decideTakeover(known: MemberRow, link: Link, now: number): 'admit' | 'wait' {
    const { members } = this.#parts;
    const member = members.get(known.node);
    // With an equal key, the peer is the known process itself, which has taken a later incarnation.
    if (member === undefined || link.process?.key === known.key) return 'admit';
    if (members.isGone(member, now, this.#refutationMs)) return 'admit';
    members.probe(member, now);
    const requestedAt = this.#requestedAt.get(link) ?? now;
    this.#requestedAt.set(link, requestedAt);
    // A known process that is stopping or leaving will free its name soon, so the peer waits instead of being refused.
    if (isEnding(known) || !this.#hasShownLife(member, requestedAt, now)) return 'wait';
    const { node, region, addresses } = known;
    const where = addresses.length === 0 ? '' : ` at ${addresses.join(', ')}`;
    throw new MerganserError(
      'DUPLICATE_NODE',
      `another process runs as ${node} in region ${region}${where}: start this one with a --node of its own`,
    );
  }

  /**
   * Whether the member's process certainly still ran at `requestedAt`. A sign of life that arrives just after that time
   * proves nothing: it may have been sent just before the process ended.
   */
  #hasShownLife(member: Member, requestedAt: number, now: number): boolean {
    const { downAfterMs, heartbeatMs } = this.#options;
    const hasAnsweredOverLink = isLinked(member) && member.aliveAt - requestedAt >= heartbeatMs / 2;
    const hasRefutedThroughOthers = now - requestedAt >= downAfterMs && member.aliveAt > requestedAt;
    return hasAnsweredOverLink || hasRefutedThroughOthers;
  }

  /** Closes all links, except one. */
  #closeOthers(except: Link | undefined, code: ErrorCode, message: string, now: number): void {
    for (const link of this.#links.all()) if (link !== except) this.#links.close(link, code, message, now);
  }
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
