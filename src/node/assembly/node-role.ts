/**
 * The role (role.ts) of a node itself. Unlike its copies of partitions, it creates the shared parts, dials other nodes,
 * and searches for the data of its cluster. node-parts.ts explains the terms.
 */
import { MAX_PARTITIONED_MEMBERS } from '../../base/limits.js';
import type { Objects } from '../../objects/index.js';
import type { ReplicatorOptions } from '../../sync/options.js';
import type { Credentials } from '../access/credentials.js';
import { AwaitedMembers } from '../cluster/awaited-members.js';
import { hashOfBucket, runningMembers } from './create-objects.js';
import type { ResolvedOptions } from './node-options.js';
import type { OpenedStorage } from './object-storage.js';
import { MemberDialler } from '../cluster/peers/member-dialler.js';
import type { Role, RoleDriverOptions, RoleParts, RoleReadinessOptions, RoleStorageOptions } from './role.js';
import { makeSharedParts, type SharedParts } from './shared-parts.js';
import { thisThread } from '../runtime/this-thread.js';
import { realTimers } from '../runtime/timers.js';
import { ClusterFounding } from '../cluster/cluster-founding.js';
import { WayBackLog } from '../cluster/way-back.js';

/** The options for the replicator of a cluster store. */
const CLUSTER_STORE = { hasChannels: true, maxMembers: MAX_PARTITIONED_MEMBERS, largeAbove: 100 };

export class NodeRole implements Role {
  readonly shared: SharedParts;
  readonly hasObjectWork = true;
  readonly #parts: RoleParts;
  readonly #options: ResolvedOptions;
  readonly #storage: OpenedStorage;
  readonly #founding: ClusterFounding;
  readonly #wayBack: WayBackLog;
  /** Selects the members that this node dials besides its seeds. */
  #memberDialler: MemberDialler | undefined;

  constructor(parts: RoleParts, options: ResolvedOptions, credentials: Credentials, storage: OpenedStorage) {
    this.#parts = parts;
    this.#options = options;
    this.#storage = storage;
    this.#wayBack = new WayBackLog(parts.engine.replica, options.log);
    this.#founding = new ClusterFounding({
      hasFolder: options.data !== undefined,
      isBootstrapped: () => parts.isBootstrapped,
      hasKeys: () =>
        (parts.partitions?.admin.stores() ?? [parts.engine]).some(({ replica }) => replica.keyCounts.total > 0),
      hasReachedSeeds: () => parts.endpoints.unmetSeeds().length === 0,
    });
    const peers = () => parts.partitions?.admin.peers(parts.peers()) ?? parts.peers();
    this.shared = makeSharedParts({ engine: parts.engine, memory: parts.memory, credentials, peers }, options);
  }

  get objects(): Objects {
    return this.#parts.objects;
  }

  isSibling(this: void, node: string): boolean {
    return thisThread.isSibling(node);
  }

  storageOptions(): RoleStorageOptions {
    return { hasSeeds: (this.#options.join ?? []).length > 0 };
  }

  replicatorOptions(): Partial<ReplicatorOptions> {
    const { partitions } = this.#options;
    return {
      buckets: this.#storage.backed.map(({ bucket }) => hashOfBucket(bucket)),
      isFirst: () => this.#parts.isBootstrapped,
      // Diverged writes in a cluster store would force a node to restart without its copies, which may be the only ones.
      // So it continues no actor after a crash, which can leave writes at an unknown node.
      isReusable: (actor) => this.#parts.partitions?.isReusable(actor) ?? true,
      ...(partitions > 1 && CLUSTER_STORE),
    };
  }

  driverOptions(): RoleDriverOptions {
    const parts = this.#parts;
    return {
      transport: {
        send: (link, bytes) => parts.endpoints.send(link, bytes),
        close: (link, code, message) => parts.endpoints.close(link, code, message),
      },
      relayEviction: (order) => this.shared.internalErrors.reportRejection(parts.endpoints.relayEviction(order)),
      fetchEvictions: (link) => this.shared.internalErrors.reportRejection(parts.endpoints.fetchEvictions(link)),
      needsIdleSteps: () => this.#needsIdleSteps(),
      onChannels: (link, items) => parts.partitions?.received(link, items),
      onRelay: (link, message) => {
        try {
          parts.primaries.neighbours.receive(link, message);
        } catch (error) {
          const { code, message: cause } = this.shared.internalErrors.report(error);
          parts.endpoints.close(link, code, cause);
        }
      },
      onWritable: () => {
        parts.partitions?.writableChanged();
        parts.primaries.neighbours.writableChanged();
      },
    };
  }

  readinessOptions(): RoleReadinessOptions {
    const parts = this.#parts;
    const { membership } = parts.replicator;
    // An empty list of seeds (`--join none`) means that the node must not wait for others. An omitted list does not.
    const joinsNone = this.#options.join?.length === 0;
    // `diallingMember` is a node that has dialled this one, claiming to know it as a member. The claim is not
    // authenticated, so it may delay the start only if this node would otherwise serve an empty store.
    const needsData = (): boolean => !joinsNone && parts.engine.replica.vv.dots.every((writes) => writes === 0);
    return {
      seeds: () => parts.endpoints.seeds(),
      hasOwnData: () => parts.hasOwnData,
      // The members that have reported writes which this node lacks, to this run or before a restart.
      membersAhead: () => [
        ...membership.members.membersAhead(parts.engine.replica.vv),
        ...(parts.isAlone || joinsNone ? [] : this.#awaitedMembers.fromEarlierRun),
      ],
      // A joining node is *searching* while it may still find a member with data.
      searching: () => membership.searching,
      announceSearch: (searching) =>
        parts.driver.changeMembership((_, now) => membership.announceSearching(searching, now)),
      refusal: () => parts.endpoints.recentLinkRefusal,
      diallingMember: () => (needsData() ? parts.endpoints.diallingMember : undefined),
      untriedMembers: () => (parts.isAlone || joinsNone ? [] : this.#untriedMembers()),
      // A lack of memory delays the start only if no other member is full too.
      soleMemoryShortage: () =>
        parts.replicator.fullMember === undefined ? parts.memory.limit.checkBeforeServing() : undefined,
    };
  }

  start(): void {
    this.shared.access.watch();
    this.shared.history.start();
  }

  /** Resumes the uploads of the previous run. */
  beginServing(): void {
    const parts = this.#parts;
    const { access, internalErrors } = this.shared;
    this.#awaitedMembers.forget();
    for (const problem of parts.reachabilityProblems()) this.#options.log.warn({}, problem);
    const areAllMembersUp = runningMembers(parts).length === [...parts.replicator.membership.members.others()].length;
    // Defer these tasks to a later turn, because this method runs inside a step of the driver.
    realTimers.after(0, () => internalErrors.reportRejection(this.objects.resume(areAllMembersUp)));
    realTimers.after(0, () => internalErrors.run(() => access.renewTokens()));
  }

  finishStep(now: number): void {
    const { engine, hasOwnData, readiness } = this.#parts;
    if (!readiness.isReady && !hasOwnData) this.#awaitedMembers.remember(engine.replica.vv);
    if (readiness.isReady && this.#options.listen !== undefined)
      this.#founding.step(this.#parts.replicator.membership, now);
    this.#memberDialler ??= this.#makeMemberDialler();
    this.#memberDialler.check(now);
    this.#wayBack.step(now);
  }

  problems(): string[] {
    return this.#founding.problems(this.#parts.replicator.membership, this.#parts.driver.now());
  }

  beginStop(): void {
    this.shared.history.stop();
  }

  stop(): void {
    this.shared.access.unwatch();
  }

  #needsIdleSteps(): boolean {
    const { engine, readiness, replicator, waits } = this.#parts;
    return (
      !readiness.isReady ||
      waits.hasPending ||
      engine.leaseSource.isInUse ||
      this.#options.primaryRegion !== undefined ||
      [...replicator.membership.members.others()].some(({ linkId }) => linkId === undefined)
    );
  }

  /** The members from which this joining node expects data. Saved on disk, so that the wait survives a restart. */
  get #awaitedMembers(): AwaitedMembers {
    return new AwaitedMembers(this.#parts.replicator.membership, this.#parts.dataFolder?.members);
  }

  /** The members that are known only from the data folder, have an address, and have had no failed dial attempt yet. */
  #untriedMembers(): string[] {
    const { unmet } = this.#parts.replicator.membership.savedMembers;
    const isUntried = (addresses: readonly string[]): boolean =>
      addresses.length > 0 && this.#parts.endpoints.dialFailure(addresses) === undefined;
    return unmet.filter(({ addresses }) => isUntried(addresses)).map(({ node }) => node);
  }

  #makeMemberDialler(): MemberDialler {
    const { endpoints, engine, replicator } = this.#parts;
    return new MemberDialler(replicator.membership, engine.frontier, this.#options.dropAfterMs, (urls) =>
      this.shared.internalErrors.reportRejection(endpoints.dialMembers(urls)),
    );
  }
}
