/**
 * The parts of a node, and how they are connected.
 *
 *   engine       the data (src/store)
 *   replicator   the replication protocol (src/sync). It does no I/O
 *   driver       runs the engine and the replicator in *steps*: after changes, and on a timer. It sends their messages
 *   endpoints    the connections to clients, editors and other nodes, and HTTP
 *   dataFolder   the data on disk. It receives changes in the same format as other nodes
 *   objects      the object storage (src/objects), connected in create-objects.ts
 *   memory       frees memory, or refuses writes, while it is short
 *
 * Most other parts serve the methods of `MerganserNode`. The constructor creates the parts in the order of their
 * dependencies, the larger ones in the `#make…` methods. Parts that need each other are connected by callbacks, which
 * run only after the constructor has returned. `#finishStep` lists the parts that run after each step of the driver.
 * No constructor arms a timer or writes a file: `MerganserNode.start` starts the parts once the data is loaded.
 *
 * The copy of a partition consists of the same parts. What differs between it and a node is in their *roles* (role.ts).
 *
 * Terms that the callbacks use:
 *
 *   `vv`            this node's version vector: for each actor (author of writes), the number of writes received
 *   seed            a node that this node was configured to join (the option `join`)
 *   unmet member    a member that the data folder lists from an earlier run, and that is not in the member table yet
 *   `hasServed`     whether a member has finished joining, and so has received the data of the cluster
 *   backing store   an external object store, such as S3, to which a bucket is uploaded
 */
import { SYSTEM_CLOCK, type TestTiming } from '../runtime/wall-clock.js';
import { qualifiedCluster } from '../../base/cluster-name.js';
import type { Objects } from '../../objects/index.js';
import { Engine } from '../../store/engine.js';
import { isDownFor } from '../../sync/membership/member.js';
import type { PeerStatus, PeerSupply } from '../../sync/peer-status.js';
import { Replicator } from '../../sync/replicator.js';
import type { AccessControl } from '../access/access-control.js';
import type { Credentials } from '../access/credentials.js';
import { ClusterAdmin } from '../cluster/cluster.js';
import type { Recorder } from '../service/recorder.js';
import type { SessionQuota } from '../service/session-quota.js';
import type { TurnQueue } from '../runtime/turn-queue.js';
import { checkName, type ListenAddress } from '../runtime/config.js';
import { createObjects } from './create-objects.js';
import { Departure } from '../cluster/departure.js';
import { Digests } from '../cluster/digests.js';
import { Driver } from '../cluster/driver.js';
import { createCompaction, erasureOf } from './erasure.js';
import type { Compaction } from '../storage/compaction.js';
import { Endpoints } from './endpoints.js';
import { nextIncarnation } from '../runtime/incarnation.js';
import type { InternalErrors } from '../runtime/internal-errors.js';
import { ghostBudget, keyBudget } from '../memory/budgets.js';
import type { ConnectionMemory } from '../memory/connection-memory.js';
import { MemoryControl } from '../memory/memory-control.js';
import { addressOf, type ResolvedOptions } from './node-options.js';
import { NodeRole } from './node-role.js';
import { RELEASE } from '../runtime/package-folder.js';
import type { OpenedStorage } from './object-storage.js';
import { CopyRole } from './copy-role.js';
import type { CopyHost, PartitionsPort } from './partition-ports.js';
import { Zstandard } from '../cluster/peers/zstandard.js';
import { advertisedAddresses } from '../cluster/peers/advertised-addresses.js';
import { homeOf } from '../cluster/peers/home.js';
import { newIdentity } from '../cluster/peers/identity.js';
import { reachabilityProblems } from '../runtime/reachability.js';
import { Readiness } from '../cluster/readiness.js';
import { handleEvent } from './replicator-events.js';
import type { Role } from './role.js';
import type { DialFailure, DialledPeer } from '../cluster/status.js';
import { Backups } from '../storage/backups.js';
import type { Folder } from '../storage/disk.js';
import { StoredData } from '../storage/stored-data.js';
import { realTimers } from '../runtime/timers.js';
import { describeTransfer } from '../cluster/transfer-progress.js';
import { Waits } from '../cluster/waits.js';
import { Primaries } from '../primary/primaries.js';
import { Decisions } from '../decisions/decisions.js';
import { type Redo, redoerOf } from '../service/decided-writes.js';
import { PastShares } from '../cluster/past-shares.js';
import { GracePeriods } from '../cluster/grace-periods.js';
import { OLDEST_PROTOCOL } from '../../base/protocol-version.js';

/** The name and the resources that `createNode` has chosen and opened for the node. */
export interface NodeResources {
  readonly name: string;
  /** Whether the name changes with each start, so that this member never returns after it stops. */
  readonly isTemporary: boolean;
  /** The number of the node's previous run, according to the data folder; 0 if there is none. */
  readonly previousIncarnation: number;
  /** Set for the first process after a split (partitions/split/notice.ts). */
  readonly splitNotice?: { readonly isConfirmed: boolean } | undefined;
  /** When the start began, by the wall clock. */
  readonly startedAt: number;
  /** The address of the listener, if there is one. */
  readonly listening: ListenAddress | undefined;
  /** The data folder; undefined if the data is in memory only. */
  readonly folder: Folder | undefined;
  readonly credentials: Credentials;
  /** The object storage: where the bytes of objects are. The data of keys is in `folder`. */
  readonly storage: OpenedStorage;
  readonly timing?: TestTiming | undefined;
  /** Set if these are the parts of a partition's copy (partitions/copy.ts): what it shares with its node. */
  readonly host?: CopyHost;
}

/** Most partitions have no bounded counter, and frequent checks of their rights would take a quarter of each step. */
const COPY_RIGHTS_CHECK_MS = 1_000;

export class NodeParts {
  readonly role: Role;
  readonly engine: Engine;
  readonly replicator: Replicator;
  readonly driver: Driver;
  readonly endpoints: Endpoints;
  readonly dataFolder: StoredData | undefined;

  readonly memory: MemoryControl;
  /** Limits the memory for connections. */
  readonly connectionMemory: ConnectionMemory;
  /** The memory for uploads and downloads of objects. */
  readonly transferMemory: ConnectionMemory;

  /** Decides when the starting node may serve clients. */
  readonly readiness: Readiness;
  /** Promises that wait for replication. */
  readonly waits: Waits;
  /** Gives conditions one winner in the cluster. */
  readonly decisions: Decisions<Redo>;
  /** Decides at which node the commands of Redis clients run. */
  readonly primaries: Primaries;
  /** Computes the digest of all data, on request. */
  readonly digests: Digests;
  readonly backups: Backups;
  readonly compaction: Compaction;
  readonly pastShares: PastShares;
  readonly gracePeriods: GracePeriods;
  /** Lists and evicts members, for operators. */
  readonly admin: ClusterAdmin;
  /** Delays the stop of the node until its data is safe. */
  readonly departure: Departure;
  /** Logs unexpected errors. */
  readonly internalErrors: InternalErrors;
  /** Checks the credentials and permissions of clients. */
  readonly access: AccessControl;
  /** The work of clients that was postponed to later turns of the event loop. */
  readonly turns: TurnQueue;
  readonly recorder: Recorder;
  /** The quotas of sessions of the node and its copies of partitions, which count together. */
  readonly quotas: Set<SessionQuota>;
  /** Set for the copy of a partition. */
  readonly host: CopyHost | undefined;
  /** Set by `createNode` for a node with partitions. */
  partitions: PartitionsPort | undefined;
  readonly isSibling: Role['isSibling'];

  /** Whether the node has no listener and no seeds, so that it is the only member. `MerganserNode.join` clears it. */
  isAlone: boolean;
  /** Whether an operator has confirmed that the cluster is new. `MerganserNode.bootstrap` sets it. */
  isBootstrapped = false;
  /**
   * Whether the data folder contained data at the start, neither damaged nor left from an unfinished join. The node
   * then waits less for other members (readiness.ts). `MerganserNode.start` sets it.
   */
  hasOwnData = false;
  readonly #options: ResolvedOptions;
  readonly objectStorage: OpenedStorage;
  #objects: Objects | undefined;
  readonly #listening: ListenAddress | undefined;

  constructor(options: ResolvedOptions, resources: NodeResources) {
    const { listening, folder, credentials, storage, host } = resources;
    const { log, dropAfterMs } = options;
    this.#options = options;
    this.#listening = listening;
    this.isAlone = listening === undefined && (options.join ?? []).length === 0;
    this.objectStorage = storage;
    this.host = host;

    // The data, in memory and on disk.
    const engine = makeEngine(options, resources);
    this.engine = engine;
    this.memory = this.#makeMemoryControl(folder);
    if (engine.host.spools !== undefined) resources.timing?.tuneSpools?.(engine.host.spools);
    const role = host === undefined ? new NodeRole(this, options, credentials, storage) : new CopyRole(this, host);
    this.role = role;
    this.isSibling = role.isSibling;
    this.internalErrors = role.shared.internalErrors;
    this.turns = role.shared.turns;
    this.recorder = role.shared.recorder;
    this.quotas = role.shared.quotas;
    this.connectionMemory = role.shared.connectionMemory;
    this.transferMemory = role.shared.transferMemory;
    this.access = role.shared.access;
    this.dataFolder = folder && this.#makeStoredData(folder, resources);
    this.pastShares = new PastShares(engine.replica, this.dataFolder, resources.startedAt, options.graceMs);
    this.backups = this.#makeBackups(credentials);
    this.compaction = createCompaction(this, resources.timing?.compaction);

    // Replication, and the connections to peers and clients.
    this.replicator = this.#makeReplicator(resources);
    this.driver = this.#makeDriver();
    engine.leaseSource.monotonic ??= () => this.driver.now();
    this.gracePeriods = new GracePeriods(realTimers, options.graceMs, () => this.driver.wake());
    engine.keepSharesOfEndedNodes((end) => this.gracePeriods.add(end));
    this.endpoints = new Endpoints({
      ...role.shared,
      store: engine,
      objects: role.objects,
      erasure: erasureOf(this),
      driver: this.driver,
      log,
      options,
      readyForMs: () => this.readiness.readyForMs,
    });

    // The parts behind the methods of the node, and behind its start and stop.
    const { driver, replicator, isSibling } = this;
    this.waits = new Waits(engine, driver, () =>
      engine.replica.cluster.knowsAllNodes() ? [] : this.endpoints.unmetSeeds(),
    );
    this.decisions = new Decisions(this, redoerOf(engine), log);
    this.primaries = new Primaries(this, options, listening?.port);
    this.digests = new Digests(engine);
    this.admin = new ClusterAdmin(engine, replicator.membership, driver, log, dropAfterMs);
    this.departure = new Departure({
      store: engine,
      replicator,
      driver,
      waits: this.waits,
      log,
      dropAfterMs,
      isCopy: host !== undefined,
      isSibling,
    });
    this.readiness = this.#makeReadiness();
  }

  /** Created at the first use, because the copy of a partition needs it only for documents with a backing store. */
  get objects(): Objects {
    return (this.#objects ??= createObjects(this, this.#options, this.objectStorage));
  }

  /**
   * Declares that every node that has written to this store and is not in the member table has ended. Example: after a
   * backup of another cluster was restored, its nodes will not join this one.
   */
  endUnknownNodes(): void {
    this.driver.changeMembership((membership, now) => membership.endUnknown(now));
  }

  /** The status of the other members, except those that have been down for `dropAfterMs`. */
  peers(): DialledPeer[] {
    const { dropAfterMs } = this.#options;
    const { members } = this.replicator.membership;
    const now = this.driver.now();
    const peers = this.replicator.peers(now).filter(({ node }) => !isDownFor(members.get(node), dropAfterMs, now));
    return peers.map((peer) => ({ ...peer, dialFailure: this.#dialFailure(peer) }));
  }

  /** The regions with a member that has not acknowledged this node's writes up to `dot`. */
  regionsLacking(dot: number): string[] {
    const { members } = this.replicator.membership;
    const { self } = this.engine.replica;
    const lacking = this.peers().filter(({ node }) => (members.get(node)?.acknowledged.get(self) ?? 0) < dot);
    return [...new Set([...lacking, ...this.unmetPeers()].map(({ region }) => region))].sort();
  }

  /** Like `peers`, for the members that this node knows only from its data folder. */
  unmetPeers(): DialledPeer[] {
    const { savedMembers } = this.replicator.membership;
    const now = this.driver.now();
    const members = savedMembers.unmetMembers(now).filter((one) => !isDownFor(one, this.#options.dropAfterMs, now));
    const addresses = new Map(savedMembers.unmet.map((row) => [row.node, row.addresses]));
    return this.replicator
      .statusOf(members, now)
      .map((peer) => ({ ...peer, dialFailure: this.endpoints.dialFailure(addresses.get(peer.node) ?? []) }));
  }

  /** Why there may be members that this store does not know, with the remedy. */
  unknownMembers(): string | undefined {
    if (this.host?.mayLackMembers() === true) return 'this copy of the partition has not met all others yet';
    const [seed] = this.waits.unmetSeeds();
    const remedy = 'start it, or if the cluster is new, run merganser bootstrap';
    return seed === undefined ? undefined : `this node has not reached its seed ${seed}: ${remedy}`;
  }

  /** Begins to sync the data folder. Returns a test whether it has all that the store has now. */
  save(): () => boolean {
    const journal = this.dataFolder?.journal;
    if (journal === undefined) return () => true;
    const vv = this.engine.replica.vv.clone();
    journal.requestSync();
    return () => journal.synced.covers(vv);
  }

  /** Mistakes in the configuration of the network. */
  reachabilityProblems(): string[] {
    const { advertise, join } = this.#options;
    const { table, savedMembers } = this.replicator.membership;
    const hasMembers = table.size > 1 || savedMembers.unmet.length > 0;
    return reachabilityProblems({ listening: this.#listening, advertise, join, hasMembers });
  }

  /** A cheap excerpt of `peers`. */
  #supplies(): PeerSupply[] {
    const now = this.driver.now();
    return [...this.replicator.membership.members.others()]
      .filter((member) => !isDownFor(member, this.#options.dropAfterMs, now))
      .map((member) => this.replicator.supplyOf(member));
  }

  /** Why dialling a peer has failed. Undefined if the peer is connected, or if no attempt has failed. */
  #dialFailure({ node, link }: PeerStatus): DialFailure | undefined {
    const addresses = this.replicator.membership.table.get(node)?.addresses ?? [];
    return link === undefined ? this.endpoints.dialFailure(addresses) : undefined;
  }

  #makeReplicator({ isTemporary, listening, folder, host, credentials, timing }: NodeResources): Replicator {
    const { region, compress, compatibleWith } = this.#options;
    const ofRole = this.role.replicatorOptions();
    return new Replicator(this.engine, {
      identity: newIdentity(),
      cluster: qualifiedCluster(this.#options),
      region,
      addresses: advertisedAddresses(this.#options, listening, credentials.certificates?.isRequired),
      ...(compatibleWith && { protocol: OLDEST_PROTOCOL }),
      joining: true,
      temporary: isTemporary,
      ...(host === undefined && { home: homeOf(region, addressOf(this.#options.listen), folder?.path) }),
      isAlone: () => this.isAlone,
      hasSecret: credentials.secret !== undefined,
      wall: (timing?.clock ?? SYSTEM_CLOCK).now,
      ...(timing && { downAfterMs: timing.downAfterMs }),
      compression: new Zstandard(compress),
      memory: this.memory.limit,
      ...(this.dataFolder && { disk: this.dataFolder }),
      ...ofRole,
      ...timing?.replication,
    });
  }

  #makeMemoryControl(folder: Folder | undefined): MemoryControl {
    return new MemoryControl(this.engine, {
      maxBytes: this.#options.maxMemory,
      folder: folder?.path,
      spill: this.#options.spill,
      log: this.#options.log,
      fullMember: () => this.replicator.fullMember,
      isPostponing: () => this.replicator.receiver.isPostponingAny,
      host: this.host?.memory,
    });
  }

  #makeStoredData(folder: Folder, { timing }: NodeResources): StoredData {
    const { fsync, acceptDamage, maxMemory, log } = this.#options;
    return new StoredData({
      folder,
      store: this.engine,
      cluster: qualifiedCluster(this.#options),
      fsync,
      log,
      onSynced: () => this.driver.notifySoon(),
      isAlone: () => this.isAlone,
      acceptDamage,
      checkMemory: () => this.memory.checkWhileLoading(),
      // The copies of partitions read their journals at the same time.
      ghostBytes: ghostBudget(maxMemory) / this.#options.partitions,
      ...this.role.storageOptions(),
      ...timing?.storage,
    });
  }

  #makeBackups({ secret }: Credentials): Backups {
    const { cluster, log } = this.#options;
    return new Backups({
      store: this.engine,
      cluster,
      secret,
      log,
      connectionMemory: this.connectionMemory,
      slices: () => (this.host === undefined ? this.objects.backups : undefined),
      collections: () => (this.role.hasObjectWork ? this.objects.collections : undefined),
      purge: () => this.compaction.purge(),
      settled: () => erasureOf(this).settled(),
      onRestored: () => this.endUnknownNodes(),
    });
  }

  #makeDriver(): Driver {
    const { log, flushMs, ended } = this.#options;
    return new Driver({
      store: this.engine,
      replicator: this.replicator,
      flushMs,
      onEvent: (event) => {
        if (['down', 'evicted', 'left'].includes(event.event)) this.#objects?.noteLostNode();
        const { endpoints, internalErrors, replicator } = this;
        handleEvent({ membership: replicator.membership, endpoints, internalErrors, log, ended }, event);
      },
      onError: (error) => this.internalErrors.reportTask(error),
      maintain: () => this.#maintain(),
      finishStep: () => this.#finishStep(),
      isAwaited: () =>
        this.engine.isObservedByUsers ||
        this.waits.hasPending ||
        this.waits.durability.hasWaiters ||
        this.decisions.isAwaited,
      ...this.role.driverOptions(),
    });
  }

  /** Gives `Readiness` the facts from which it decides whether the starting node must still wait. */
  #makeReadiness(): Readiness {
    const { joinMs, returnMs, log, region } = this.#options;
    const { node } = this.engine.replica;
    const { membership, actorReuse } = this.replicator;
    return new Readiness({
      timers: realTimers,
      joinMs,
      returnMs,
      peers: () => this.#supplies(),
      isDivergedSeed: (url) => membership.divergence === undefined && membership.divergedPeers.hasSeed(url),
      members: () => this.admin.members().filter((member) => membership.hasServed(member.node)),
      hasCaughtUpWith: (member) => this.driver.hasCaughtUpWith(member),
      predatesData: (member) => this.#predatesData(member),
      // After a restart, the node may wait briefly in order to continue writing as the actor of its previous run.
      awaitsActorReuse: () => actorReuse.shouldWait(this.driver.now()),
      preparation: () =>
        (this.isAlone ? undefined : this.replicator.receiver.missingValues?.blocker) ?? this.#documentCheck(),
      outdatedMembers: () => this.admin.outdatedMembers(),
      buildsIndexes: () => this.engine.hasIndexWork,
      transfer: () => describeTransfer(this.#supplies(), this.engine.replica.unmergedCells),
      log: (reason) => log.info({ node }, reason),
      ready: (missingSeeds) => {
        for (const { url, trouble } of missingSeeds) log.warn({ seed: url, trouble }, 'serving without a seed');
        log.info({ node, region, release: RELEASE }, 'ready');
        // The copy of a partition serves later (partitions/partitions.ts).
        if (this.host === undefined) this.gracePeriods.beginServing();
        this.role.beginServing?.();
        this.driver.changeMembership((_, now) => membership.announceServing(now));
      },
      ...this.role.readinessOptions(),
    });
  }

  /** The incarnations of the serving members whose data this node has. */
  #suppliers(): number[] {
    const { membership } = this.replicator;
    return [...membership.members.others()]
      .filter(({ node }) => membership.hasServed(node) && this.driver.hasCaughtUpWith(node))
      .map(({ incarnation }) => incarnation);
  }

  #documentCheck(): string | undefined {
    const isAwaited = this.#objects?.collections.folderCheck.isAwaited((error) => {
      if (error !== undefined && !this.engine.isFenced)
        this.#options.log.warn(
          { cause: (error as Error).message },
          'some documents of the data folder are not compared with their objects yet, and cannot be changed until then',
        );
      this.driver.wake();
    });
    return isAwaited === true ? 'comparing the documents of the data folder with their backing store' : undefined;
  }

  /**
   * Whether a member started before this process, and before every process that wrote this node's data. If so, the
   * member may have older data, which this node lacks. An incarnation number is the start time of its process.
   */
  #predatesData(member: string): boolean {
    const { actors, incarnation: ownStart, vv } = this.engine.replica;
    const memberStart = this.replicator.membership.members.get(member)?.incarnation ?? ownStart;
    if (memberStart >= ownStart) return false;
    return vv.dots.every((writes, actor) => writes === 0 || memberStart < actors.get(actor).incarnation);
  }

  #maintain(): void {
    const now = this.driver.now();
    // A node measures its memory once for all copies (partitions/partitions.ts).
    this.memory.check(/* mayMeasure */ this.host === undefined);
    this.connectionMemory.check(now);
    this.transferMemory.check(now);
    this.primaries.updateIfDue(now);
  }

  /** The last part of each step of the driver. */
  #finishStep(): void {
    const now = this.driver.now();
    this.pastShares.judge(this.replicator.membership, now, this.host?.isLongDown);
    this.internalErrors.run(() => this.decisions.step(now));
    this.endpoints.sendChanges();
    this.partitions?.step();
    this.waits.check();
    // A node that became ready without data may still receive the data of an older member, a *late supplier*.
    if (this.readiness.isReady) this.readiness.noteLateSuppliers(now);
    else this.readiness.update();
    if (this.readiness.isReady) {
      this.pastShares.step(now);
      this.compaction.step(now);
      this.dataFolder?.checkRefill(() => this.#suppliers());
    }
    this.primaries.step();
    this.role.finishStep?.(now);
  }
}

/** Creates the empty store of a new run of the node. */
function makeEngine(
  { ttl, cache, maxMemory, partitions, idRetentionMs, standbyRights }: ResolvedOptions,
  { name, previousIncarnation, host, timing }: NodeResources,
): Engine {
  const node = checkName(name);
  const incarnation = nextIncarnation(previousIncarnation);
  const clock = timing?.clock ?? SYSTEM_CLOCK;
  const engine = new Engine({ node, incarnation, clock: clock.now, cellGroup: host?.cellGroup }, host?.leases);
  engine.replica.expiryIndex.clock.followsJumps = clock.isSetByTest;
  engine.ids.limits.retentionMs = idRetentionMs;
  engine.rights.standby.policy = standbyRights;
  if (ttl !== undefined) engine.defaultTtls = ttl;
  if (cache !== undefined && cache.length > 0) engine.cachePrefixes = cache;
  // Divide the rights to change future bounded counters now, so that new counters work even while members are down.
  // A cluster store has no bounded counters. After the end of each owner of rights, all nodes would query all others.
  if (host !== undefined || partitions === 1) engine.rights.assignInitialRights(host && COPY_RIGHTS_CHECK_MS);
  engine.docBudgets.memory.limit = keyBudget(maxMemory);
  engine.host.maxCellBytes = keyBudget(maxMemory);
  return engine;
}
