/**
 * Decides when a starting node is ready to serve clients: when it has received the data of the cluster. Before that,
 * its reads would be incomplete, it could execute writes of a returning client a second time, and an orchestrator must
 * not stop the next node yet. `/readyz` and `status` show the result, with the `reason`. A node that reads its disk, is
 * stopping, or is refused by its cluster is not ready either; node.ts adds these reasons.
 *
 *   seed       a node that this one was configured to join
 *   serving    a member that has become ready itself, and therefore has all data
 *   supplied   this node, once a serving member has sent it all data
 *   own data   the data that this node has read from its disk. It does not count if it is damaged, or if the previous
 *              run ended while it waited for the data of a member
 *   blocker    a reason to wait
 *
 * A node goes through seven waits, in this order. It waits for:
 *
 *   1. data that is arriving
 *   2. each seed that may still send its data. Unreachable seeds do not count: otherwise the first node of a cluster
 *      would never start. A node without own data also waits for a seed that is still starting, without a timeout.
 *      A node with own data does not wait for a seed that has diverged writes
 *   3. other nodes that it knows of:
 *      - a link to a serving member, if the member table has one
 *      - the end of any refusal by another node, for example because of this node's clock or version
 *      - without own data: a member whose link broke before it had sent the writes that it reported. The wait lasts
 *        until that member returns, restarts or is removed. With a data folder, it survives a restart of this node
 *   4. members from before its restart. The node dials the members saved on its disk once, and gives other members
 *      `returnMs` to dial it. An empty node waits longer while a member dials it and gets no link, for example because
 *      their secrets differ
 *   5. other joining nodes that may still find a serving member, if this one has found none
 *   6. its own preparations: the decision whether it may write under the actor of its previous run, and indexes
 *   7. free memory, if the received data has filled this node and no other one. As a serving member, it would make all
 *      regions refuse writes
 *
 * Whatever its wait, a node is not ready while a running member is too old to link with it.
 *
 * Examples: `eu` starts with the seed `us`, which serves clients. It waits for all data of `us`, builds its indexes,
 * and is ready. If `us` cannot be reached, `eu` gives up after three attempts, waits briefly for members that may dial
 * it, and is ready as the first node of its cluster.
 *
 * Some waits can be skipped. A node is *stalled* if no data has arrived for `joinMs`.
 *
 *   the node is              it skips
 *   supplied                 waits 3 to 5
 *   supplied and stalled     waits 1 to 5
 *   stalled                  further attempts at unreachable seeds (wait 2), and the members on its disk (wait 4)
 *   stalled, with own data   the same, and wait 5
 *
 * `update` evaluates the list from the top, after each step of the driver and after each timer. Waits 1 to 4 are the
 * *search* for data (`#searchBlocker`); waits 5 to 7 are in `#blockerAfterSearch`. Each node publishes whether it still
 * searches, for wait 5 of the others. A search never depends on another node's search, so there is no deadlock.
 *
 * Invariants: a node is not ready before `begin`, because until then not all seeds are known. A node that has become
 * ready serves clients until it stops, even if it loses all links. If it has taken itself for the first node by
 * mistake, `lateTransfer` makes orchestrators wait for the data.
 */
import { performance } from 'node:perf_hooks';
import { type ErrorCode, MerganserError } from '../../base/error.js';
import { describeOutdated } from '../../base/releases.js';
import type { MemberStatus } from './cluster.js';
import { describeLostSender, LateTransfers, type PeerProgress } from './late-transfers.js';
import { MAX_ATTEMPTS, phaseOf } from './seed-phase.js';
import { isRedundant, type SeedStatus } from './status.js';
import type { Timers } from '../runtime/timers.js';
import { isAboutLayouts } from '../../base/cluster-name.js';

/** Interval at which a changed `reason` is logged. */
const LOG_MS = 3_000;
/** The states in which a member that has become ready still serves. */
const SERVING: ReadonlySet<string> = new Set(['alive', 'stopping', 'leaving']);
/** The reason why another node and this one do not link. */
export interface Refusal {
  readonly code: ErrorCode;
  readonly message: string;
}

/**
 * Why a node is not ready. A string describes a wait that should end by itself. A refusal lasts until an operator
 * removes its cause, so it also rejects `waitUntilReady`.
 */
type Blocker = string | Refusal;

/** A row of the gossiped member table. Here, `state` is the membership state, such as `alive` or `suspect`. */
export type JoiningMember = Pick<MemberStatus, 'node' | 'state'>;

export interface ReadinessOptions extends PeerProgress {
  readonly timers: Timers;
  /** How long to wait for unreachable seeds, and for a stalled transfer if another member has handed over its data. */
  readonly joinMs: number;
  /** How long to wait for members that knew this node before its restart, and may dial it. */
  readonly returnMs: number;
  readonly seeds: () => readonly SeedStatus[];
  /** Whether the seed at this address has diverged writes, and this node has none. */
  readonly isDivergedSeed: (url: string) => boolean;
  /** The nodes in the member table that have become ready. */
  readonly members: () => readonly JoiningMember[];
  /** Whether this node has all data that a linked member had when this function was first called for that member. */
  readonly hasCaughtUpWith: (node: string) => boolean;
  /** For the copy of a partition, which has no seeds: why it must wait. Replaces waits 3 and 4. */
  readonly copyBlocker?: (() => string | undefined) | undefined;
  /** Whether this node has started with own data. */
  readonly hasOwnData: () => boolean;
  /** Other joining nodes that may still find a member with data. */
  readonly searching: () => readonly string[];
  /** Publishes whether this node may still find a member with data, or has found one. */
  readonly announceSearch: (searching: boolean) => void;
  /** The reason for a recently refused link with another node, in either direction. */
  readonly refusal: () => Refusal | undefined;
  /** The address of a node that has recently dialled this one as a known member. Undefined if this node has data. */
  readonly diallingMember: () => string | undefined;
  /** Members that the disk names, and that this node has neither reached nor failed to reach yet. */
  readonly untriedMembers: () => readonly string[];
  /** Whether to wait because this node may soon reuse the actor of an earlier run. Becomes false after a timeout. */
  readonly awaitsActorReuse: () => boolean;
  /** Describes other work that must precede the first client. The first call may begin it. */
  readonly preparation?: () => string | undefined;
  /** The running members that are too old to link with this node. Its first write would cut them off from the others. */
  readonly outdatedMembers?: () => readonly string[];
  /** Whether the indexes of collections are not complete: queries would fail or wait. */
  readonly buildsIndexes: () => boolean;
  /** Describes this node's lack of memory. Undefined if it has memory for writes, or if another member is full too. */
  readonly soleMemoryShortage: () => string | undefined;
  /** Called with each new reason, at most every few seconds, until the node is ready. */
  readonly log: (reason: string) => void;
  /** Called once, with the seeds that the node is not linked to. */
  readonly ready: (missing: readonly SeedStatus[]) => void;
}

export class Readiness {
  readonly #options: ReadinessOptions;
  readonly #cancelTimers: (() => void)[] = [];
  #hasBegun = false;
  #isStopped = false;
  /** The last value that was passed to `announceSearch`. */
  #isSearching = true;
  /** Whether a serving member has sent all its data. Stays true if that member is lost afterwards. */
  #isSupplied = false;
  readonly #lateTransfers: LateTransfers;
  /** True during the first `returnMs`, in which members that know this node from before may dial it. */
  #mayBeRedialled = true;
  /** Whether no bulk transfer has advanced in the last period of `joinMs`; also true if none has ever begun. */
  #isStalled = false;
  #waiters: { readonly resolve: () => void; readonly reject: (error: MerganserError) => void }[] = [];
  /** When the node became ready; infinite before. */
  #readyAt = Number.POSITIVE_INFINITY;
  /** The reason why the node is not ready. */
  reason = 'starting';

  constructor(options: ReadinessOptions) {
    this.#options = options;
    this.#lateTransfers = new LateTransfers(options);
  }

  get isReady(): boolean {
    return this.#readyAt !== Number.POSITIVE_INFINITY;
  }

  /** Describes data that still arrives after this node became ready without any (late-transfers.ts), or undefined. */
  get lateTransfer(): string | undefined {
    return this.#beganEmpty ? this.#lateTransfers.describe() : undefined;
  }

  /** Called after each step of the driver once the node is ready. */
  noteLateSuppliers(now: number): void {
    if (this.#beganEmpty) this.#lateTransfers.noteProgress(now);
  }

  /** Whether the node became ready without data from a member or its disk. */
  get #beganEmpty(): boolean {
    return this.isReady && !this.#isSupplied && !this.#options.hasOwnData();
  }

  /** Milliseconds since the node became ready; negative if it is not. */
  get readyForMs(): number {
    return performance.now() - this.#readyAt;
  }

  /**
   * Resolves when the node is ready. Errors: the code with which the other nodes refuse it, until an operator removes
   * the cause; SHUTTING_DOWN. The node keeps trying after an error.
   */
  waitUntilReady(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiters.push({ resolve, reject });
      if (this.isReady) this.#settleWaiters(undefined);
      // Calling `stop` again rejects the new waiter.
      else if (this.#isStopped) this.stop();
      else this.update();
    });
  }

  /** Called when all seeds are known and dialled. */
  begin(): void {
    const { returnMs } = this.#options;
    this.#hasBegun = true;
    if (returnMs === 0) this.#mayBeRedialled = false;
    else {
      this.#after(returnMs, () => {
        this.#mayBeRedialled = false;
      });
    }
    this.#watchForStall();
    this.update();
    if (!this.isReady) this.#logPeriodically();
  }

  /** Makes the node ready if nothing blocks it any more, and otherwise updates `reason`. */
  update(): void {
    if (this.isReady || !this.#hasBegun) return;
    this.#isSupplied ||= this.#hasDataOfServingMember();
    const searchBlocker = this.#searchBlocker();
    // Other joining nodes read the end of a search as "the cluster has no data". A supplied node has found data, so it
    // keeps reporting a search until it is ready.
    const isSearching = searchBlocker !== undefined || this.#isSupplied;
    if (isSearching !== this.#isSearching) {
      this.#isSearching = isSearching;
      this.#options.announceSearch(isSearching);
    }
    const blocker = this.#outdatedBlocker() ?? searchBlocker ?? this.#blockerAfterSearch();
    if (blocker === undefined) this.#becomeReady();
    else if (typeof blocker === 'string') this.reason = blocker;
    else {
      this.reason = `${blocker.code}: ${blocker.message}`;
      this.#settleWaiters(new MerganserError(blocker.code, blocker.message));
    }
  }

  /** Rejects all pending and future calls of `waitUntilReady`, because the node stops. */
  stop(): void {
    this.#isStopped = true;
    this.#endTimers();
    this.#settleWaiters(new MerganserError('SHUTTING_DOWN', 'the node stopped before it was ready'));
  }

  #endTimers(): void {
    for (const cancel of this.#cancelTimers.splice(0)) cancel();
  }

  /** Resolves or rejects all pending promises. */
  #settleWaiters(error: MerganserError | undefined): void {
    for (const { resolve, reject } of this.#waiters.splice(0)) {
      if (error === undefined) resolve();
      else reject(error);
    }
  }

  /** Runs a task after a delay, and then checks the conditions again. */
  #after(ms: number, task: () => void): void {
    const run = (): void => {
      task();
      this.update();
    };
    this.#cancelTimers.push(this.#options.timers.after(ms, run));
  }

  /** Logs `reason` every LOG_MS, unless it equals `previous`, the reason at the last check. */
  #logPeriodically(previous?: string): void {
    this.#after(LOG_MS, () => {
      if (this.reason !== previous) this.#options.log(this.reason);
      this.#logPeriodically(this.reason);
    });
  }

  /** Updates `#isStalled` every `joinMs`. */
  #watchForStall(): void {
    const before = this.#arrivedBytes;
    this.#after(this.#options.joinMs, () => {
      this.#isStalled = this.#arrivedBytes === before;
      this.#watchForStall();
    });
  }

  get #arrivedBytes(): number {
    return this.#options.peers().reduce((sum, { arriving }) => sum + (arriving?.bytes ?? 0), 0);
  }

  /** The members that serve clients, and so have all data. */
  #servingMembers(): string[] {
    return this.#options.members().flatMap(({ node, state }) => (SERVING.has(state) ? [node] : []));
  }

  /** The peers that have sent all data that they had when their link opened. Until then, a peer is `syncing`. */
  #peersThatSentAll(): ReadonlySet<string> {
    return new Set(this.#options.peers().flatMap(({ node, state }) => (state === 'live' ? [node] : [])));
  }

  /**
   * The serving members among `#peersThatSentAll`. This node may still lack their data: a member that was itself
   * joining when the link opened has received more since. `update` therefore also checks `hasCaughtUpWith`.
   */
  #liveServingMembers(): string[] {
    const peersThatSentAll = this.#peersThatSentAll();
    // Accept `suspect` and `down` too: after a reconnect, a member's data can arrive before its state is corrected.
    const serves = ({ state }: JoiningMember): boolean => SERVING.has(state) || state === 'suspect' || state === 'down';
    return this.#options
      .members()
      .flatMap((member) => (serves(member) && peersThatSentAll.has(member.node) ? [member.node] : []));
  }

  #hasDataOfServingMember(): boolean {
    const { hasCaughtUpWith, peers } = this.#options;
    // Ask a member for its version vector while its data still arrives. The vector at the end of the transfer would
    // require a second one, which takes as long over a link that cannot keep up with the writes.
    const serving = this.#servingMembers();
    for (const { node, state } of peers()) if (state === 'syncing' && serving.includes(node)) hasCaughtUpWith(node);
    return this.#liveServingMembers().some((node) => hasCaughtUpWith(node));
  }

  #outdatedBlocker(): string | undefined {
    const outdated = this.#options.outdatedMembers?.() ?? [];
    return outdated.length > 0 ? `waiting for an upgrade: ${describeOutdated(outdated)}` : undefined;
  }

  /** Why the node may still receive data from a seed or member; undefined if its search has finished. */
  #searchBlocker(): Blocker | undefined {
    const { peers, seeds, refusal, transfer } = this.#options;
    if (this.#isSupplied && this.#isStalled) return undefined;
    // Wait 1: data that is arriving.
    const sending = peers().flatMap(({ node, state }) => (state === 'syncing' ? [node] : []));
    // If this node is not supplied despite a live link to a serving member, that member still has data to send.
    if (!this.#isSupplied) sending.push(...this.#liveServingMembers());
    if (sending.length > 0) return transfer() ?? `waiting for the data of ${sending.join(', ')}`;
    // Wait 2: seeds.
    for (const seed of seeds()) {
      const blocker = this.#seedBlocker(seed);
      if (blocker !== undefined) return blocker;
    }
    if (this.#isSupplied) return undefined;
    if (this.#options.copyBlocker !== undefined) return this.#options.copyBlocker();
    // Wait 3: a link to a serving member, refusals, and members that were lost with their data.
    const serving = this.#servingMembers();
    if (serving.length > 0) return `waiting for a link to ${serving.join(', ')}, which has the data`;
    return refusal() ?? this.#lostMemberBlocker() ?? this.#earlierMemberBlocker();
  }

  /** Wait 3, for the rest of an interrupted transfer. It has no timeout, because the sender may still run. */
  #lostMemberBlocker(): string | undefined {
    const { hasOwnData, membersAhead } = this.#options;
    const peersThatSentAll = this.#peersThatSentAll();
    const lost = hasOwnData() ? undefined : membersAhead().find((node) => !peersThatSentAll.has(node));
    return lost && describeLostSender(lost);
  }

  /** Wait 4: why a member that knows this node from before may still link to it, or refuse it. */
  #earlierMemberBlocker(): string | undefined {
    const { diallingMember, untriedMembers } = this.#options;
    const untried = this.#isStalled ? [] : untriedMembers();
    if (untried.length > 0) return `dialling ${untried.join(', ')}, which the data folder names`;
    const address = this.#peersThatSentAll().size === 0 ? diallingMember() : undefined;
    if (address !== undefined) {
      const remedy =
        'start this one with its earlier --node, --region, --cluster, secret and authorities, or with --join none';
      return `a node at ${address} knows this one from before and has no link to it yet; if this lasts, ${remedy}`;
    }
    return this.#mayBeRedialled ? 'waiting for nodes that know this one from before' : undefined;
  }

  /** Why the node still waits for a seed; undefined if the seed has sent its data or is not expected to send it. */
  #seedBlocker(seed: SeedStatus): Blocker | undefined {
    const { url, code, failures, trouble } = seed;
    // During a split, a seed with the other layout counts as cut off.
    if (isAboutLayouts(trouble) && code === 'WRONG_CLUSTER' && this.#options.hasOwnData()) return undefined;
    // Such a seed must be reset, and has nothing to send after that.
    if (this.#options.isDivergedSeed(url) && this.#options.hasOwnData()) return undefined;
    switch (phaseOf(seed)) {
      case 'sentAll':
        return undefined;
      case 'duplicate':
        // The seed's data arrives over the other connection.
        return this.#peersThatSentAll().size > 0 ? undefined : `dialling ${url} again`;
      case 'sending': {
        // Include the previous error, because even a seed that refuses this node begins each attempt in this phase.
        const earlier = trouble === undefined ? '' : `; the attempt before ended with ${trouble}`;
        return `waiting for the data of ${url}${earlier}`;
      }
      case 'unanswered':
        // Wait even with own data. The seed may have the only copy of newer writes, and in a rolling restart the
        // orchestrator would stop the seed as soon as this node is ready.
        return `${url} accepts connections and has not answered yet`;
      case 'starting':
        return this.#isSupplied || this.#options.hasOwnData() ? undefined : `waiting for ${url}, which is starting`;
      case 'unreachable':
        return failures >= MAX_ATTEMPTS || this.#isStalled ? undefined : `dialling ${url}`;
      case 'retrying':
        return `dialling ${url} again`;
      // The last two phases matter only while the node lacks the data.
      case 'timedOut':
        return this.#isSupplied ? undefined : `dialling ${url} again, which has stopped answering`;
      case 'refused': {
        if (this.#isSupplied) return undefined;
        const cause = trouble?.replace(`${code}: `, '');
        return { code: code as ErrorCode, message: `${url} and this node do not link: ${cause}` };
      }
    }
  }

  /** Waits 5 to 7: why the node still waits after its search for data; undefined if it is ready. */
  #blockerAfterSearch(): string | undefined {
    const { buildsIndexes, hasOwnData, searching, awaitsActorReuse } = this.#options;
    // Wait 5: other joining nodes. A stalled node with own data goes ahead: the others may be waiting for a member that
    // never returns, and this node can supply them once it serves.
    const reliesOnOwnData = hasOwnData() && this.#isStalled;
    const joining = this.#isSupplied || reliesOnOwnData ? [] : searching();
    if (joining.length > 0) return `waiting for ${joining.join(', ')}, which may still find a member that has data`;
    // Wait 6: the preparations of this node.
    if (awaitsActorReuse()) return 'waiting for the other nodes to confirm the end of an earlier incarnation';
    const preparation = this.#options.preparation?.();
    if (preparation !== undefined) return preparation;
    return buildsIndexes() ? 'building the indexes of collections' : this.#memoryBlocker();
  }

  /** Wait 7, for free memory. Applies only if the node has no own data and another member can serve in its place. */
  #memoryBlocker(): string | undefined {
    const { hasOwnData, members, peers, soleMemoryShortage } = this.#options;
    const isUp = (member: string): boolean => peers().some(({ node, state }) => node === member && state !== 'down');
    const hasSubstitute = members().some(({ node, state }) => state === 'alive' && isUp(node));
    return hasSubstitute && !hasOwnData() ? soleMemoryShortage() : undefined;
  }

  #becomeReady(): void {
    this.#readyAt = performance.now();
    this.#endTimers();
    this.#options.ready(this.#options.seeds().filter((seed) => !seed.synced && !isRedundant(seed)));
    this.#settleWaiters(undefined);
  }
}
