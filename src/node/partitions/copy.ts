/**
 * One run of this node's copy of a partition. A copy is a node without sockets: it has its own store, replicator,
 * journal and client sessions, and forms a small cluster with the other copies of its partition. Everything that holds
 * for a cluster therefore holds for each partition, and a move needs no protocol of its own: the new copy joins that
 * cluster, and the previous one leaves it.
 *
 * Invariant: a copy serves only if it is *complete*. That is, a serving copy has sent it all data, in this run or in an
 * earlier one whose data it has read; or the partition is new.
 */
import type { CellGroup } from '../../store/replica/cells/cell-group.js';
import { KeyScope } from '../../store/replica/cells/key-scope.js';
import { partitionOfKey } from '../../base/hash-slot.js';
import { isLinked, type Member } from '../../sync/membership/member.js';
import { hasLeftOrWasEvicted } from '../../sync/membership/member-table.js';
import { COPY_STATES, type CopyState, type PartitionMap } from '../../sync/partitions/partition-map.js';
import { receivedThrough } from '../../sync/replication/progress.js';
import type { Gateway } from '../frontends/sdk/gateway.js';
import type { DriverGroup } from '../cluster/driver-group.js';
import type { StoreHandlers } from '../assembly/endpoints.js';
import type { NodeLog } from '../runtime/log.js';
import { MerganserNode } from '../assembly/node.js';
import type { ResolvedOptions } from '../assembly/node-options.js';
import type { NodeParts, NodeResources } from '../assembly/node-parts.js';
import { openObjectStorage } from '../assembly/object-storage.js';
import { writeBackup } from '../storage/backup.js';
import { restoreBackup } from '../storage/backup-reader.js';
import { StreamedFile } from '../storage/streamed-file.js';
import { Folder } from '../storage/disk.js';
import { incarnationIn, MemberFile } from '../storage/member-file.js';
import type { CopyFolders } from './copy-folders.js';
import { CopyTransport } from './copy-transport.js';
import { type PeerChannels, SAVE_MS } from './peer-channels.js';
import type { CopyHost } from '../assembly/partition-ports.js';
import type { Reports } from './reports.js';
import { KeptShares, watchShareRecords } from './shares/kept-shares.js';
import type { ShareOwners } from './shares/share-owners.js';
import type { Service } from '../service/service.js';
import type { Predecessor } from '../assembly/predecessor.js';

/** Covers the time until a node reports a new copy, and the error in the estimated time of its heartbeats. */
const REPORT_MARGIN_MS = 5_000;
/** A copy in another state has no writes, or is a member at one of these. A failed disk can keep it there for good. */
const KEEPERS: readonly CopyState[] = ['loading', 'serving'];

/** What all copies of a node have in common. */
export interface CopyContext {
  /** The parts, options and resources of the node itself. */
  readonly host: NodeParts;
  readonly options: ResolvedOptions;
  readonly resources: NodeResources;
  /** Undefined without a data folder. */
  readonly folders: CopyFolders | undefined;
  readonly drivers: DriverGroup;
  readonly cellGroup: CellGroup;
  readonly peers: PeerChannels;
  readonly reports: Reports;
  readonly owners: ShareOwners;
  /** By partition: the copies of the node's evicted predecessor that are not opened yet. */
  readonly carried: Map<number, Predecessor>;
  readonly map: () => PartitionMap;
  readonly hasHandedOver: () => boolean;
  readonly logOf: (partition: number) => NodeLog;
}

export class Copy {
  readonly partition: number;
  readonly node: MerganserNode;
  readonly transport: CopyTransport;
  isComplete: boolean;
  /** Undefined until the copy meets a share that must be kept. */
  keptShares: KeptShares | undefined;
  /** Whether the embedding program may have shares in this copy. */
  isUsedByProgram = false;
  readonly #context: CopyContext;
  /** When the copy had read its data; undefined before. */
  #loadedAt: number | undefined;
  #knowsAllCopies = false;
  #split: 'unseen' | 'running' | 'over' = 'unseen';

  private constructor(context: CopyContext, partition: number, isComplete: boolean, resources: NodeResources) {
    this.#context = context;
    this.partition = partition;
    this.isComplete = isComplete;
    this.transport = new CopyTransport(context.peers, () => this.parts);
    this.node = new MerganserNode(optionsOfCopy(context, partition), { ...resources, host: this.#asHost() });
    this.parts.replicator.carrier = context.host.replicator;
    this.parts.engine.replica.scope = new KeyScope(partition, context.options.partitions);
    this.parts.engine.rights.evicted.host = {
      evicted: context.host.engine.rights.evicted,
      isGone: (other) => this.#hasLeft(other) || this.#isReportedGone({ ...other, aliveAt: Number.POSITIVE_INFINITY }),
      hasUnmetCopy: () => this.#hasUnmetCopy(),
    };
    this.parts.engine.rights.splitNotices.host = {
      replica: context.host.engine.replica,
      isConfirmed: () => resources.splitNotice?.isConfirmed === true && this.#blocker() === undefined,
      hasCaughtUp: () => this.#hasHostCaughtUp(),
    };
    this.parts.engine.gate.host = context.host.engine.replica;
    watchShareRecords(this.parts.engine, (name) => this.openKeptShares().noteChange(name));
  }

  /**
   * Opens a copy, and reads its data folder. Errors: BAD_DATA_FOLDER, BAD_CONFIG, OUT_OF_MEMORY.
   * @param previous a closed run of the copy, whose data in memory this one takes over
   */
  static async open(context: CopyContext, partition: number, isComplete: boolean, previous?: Copy): Promise<Copy> {
    const { folders, options, resources, host } = context;
    const folder = folders && (await Folder.open(folders.pathOf(partition), resources.folder));
    let copy: Copy | undefined;
    try {
      if (previous !== undefined) await folders?.checkMark(partition);
      const saved = folder && (await MemberFile.read(folder));
      const earlier = saved === undefined ? 0 : incarnationIn(saved, resources.name);
      const previousIncarnation = Math.max(earlier, host.engine.replica.incarnation);
      const storage = await openObjectStorage(optionsOfCopy(context, partition));
      copy = new Copy(context, partition, isComplete, { ...resources, previousIncarnation, folder, storage });
      const carried = context.carried.get(partition);
      await copy.node.start(undefined, previous?.node.asPredecessor ?? carried);
      // Without a log of this process, the next one would freeze all that the notice allows.
      if (resources.splitNotice !== undefined) copy.parts.engine.rights.evidence.spendingRecord?.begin();
      carried?.data?.close();
      context.carried.delete(partition);
      if (previous !== undefined) await copy.#takeDataOf(previous);
      else if (carried === undefined && copy.node.storage?.damage !== undefined && !options.acceptDamage) {
        copy.isComplete = false;
        await folders?.mark(partition, false);
      }
      copy.#loadedAt = performance.now();
      copy.parts.driver.wake();
      return copy;
    } catch (error) {
      await copy?.node.exit.abortStart();
      await folder?.close();
      throw error;
    }
  }

  get parts(): NodeParts {
    return this.node.parts;
  }

  /** Serves clients and operators, as the handlers of a node's listener do. */
  get handlers(): StoreHandlers {
    return this.parts.endpoints.handlers as StoreHandlers;
  }

  get service(): Service {
    return this.gateway.service;
  }

  get gateway(): Gateway {
    return this.parts.endpoints.gateway as Gateway;
  }

  openKeptShares(): KeptShares {
    return (this.keptShares ??= new KeptShares(this.#context, this.partition, this.parts.engine));
  }

  #keepShares(): () => boolean {
    // Shares can have returned to the program without a call of it.
    if (this.isUsedByProgram || this.keptShares !== undefined) this.openKeptShares().keepForProgram();
    return this.keptShares?.trackHandover() ?? (() => true);
  }

  /** Resolves with true once this copy has the writes of a session token, on its disk if it has one. */
  async save(token: string): Promise<boolean> {
    try {
      await this.node.waitFor(token, { timeoutMs: SAVE_MS });
    } catch {
      return false;
    }
    return this.parts.dataFolder?.journal.save() ?? true;
  }

  /**
   * Evicts the other copies that have ended without leaving: their node was evicted, or has restarted without them.
   * Tombstones and rights of bounded counters would otherwise be kept for them for ever. Every copy decides this by
   * itself, from the same facts.
   */
  evictEndedCopies(): void {
    const { host } = this.#context;
    const { driver, replicator } = this.parts;
    for (const member of replicator.membership.members.others()) {
      // A late row of an ended copy refutes a suspicion, and the copies that have evicted it raise no new one.
      const isUnobserved = !isLinked(member) && member.silentSince === undefined && member.suspectedAt === undefined;
      if (!member.down && !isUnobserved) continue;
      const row = host.replicator.membership.table.get(member.node);
      const hasNodeEnded = row === undefined ? host.replicator.membership.own.complete : hasLeftOrWasEvicted(row);
      if (!hasNodeEnded && !this.#isReportedGone(member)) continue;
      if (member.down) driver.changeMembership(({ evictions }, now) => evictions.carryOut(member, now));
      else driver.changeMembership(({ members }, now) => members.probe(member, now));
    }
  }

  /** A copy that is still joining when its node leaves can end unheard, and is evicted. The report of that node is gone. */
  #hasLeft({ node }: Pick<Member, 'node'>): boolean {
    return this.#context.host.replicator.membership.table.get(node)?.state === 'closed';
  }

  /** Whether the node of another copy has reported, after that copy began, that it has none. */
  #isReportedGone({ node, incarnation, aliveAt }: Pick<Member, 'node' | 'incarnation' | 'aliveAt'>): boolean {
    const { host, reports } = this.#context;
    const report = reports.of(node);
    if (report === undefined || report.states[this.partition] !== undefined) return false;
    if (report.at > incarnation) return true;
    // After a restart with a clock that was set back, a report seems older than the copy. It counts if heartbeats show
    // that it was still current well after the copy's last sign of life.
    const itsNode = host.replicator.membership.members.get(node);
    if (itsNode?.incarnation !== report.incarnation) return false;
    const currentAt = receivedThrough(host.engine.replica, itsNode)?.at;
    return currentAt !== undefined && currentAt - aliveAt > REPORT_MARGIN_MS;
  }

  #hasUnmetCopy(states: readonly (CopyState | undefined)[] = COPY_STATES): boolean {
    const { host, reports } = this.#context;
    const met = new Set(this.parts.engine.replica.cluster.otherRuns().map(({ node }) => node));
    return host.engine.replica.cluster
      .otherRuns()
      .some(({ node }) => !met.has(node) && states.includes(reports.of(node)?.states[this.partition]));
  }

  /** The old layout repairs the copies of split nodes, and cannot tell the new one. */
  #awaitsEndOfSplit(): boolean {
    const { leaseSource, replica } = this.#context.host.engine;
    const { cluster } = replica;
    const isAhead = (): boolean => cluster.splitRemedy() !== undefined && !cluster.awaitsOwnSplit();
    if (this.#split === 'unseen' && (Number.isFinite(leaseSource.pausedAt) || isAhead())) this.#split = 'running';
    if (this.#split !== 'running') return false;
    const { savedMembers } = this.#context.host.replicator.membership;
    const areAllBack = savedMembers.unmet.length === 0 && cluster.isLinkedToAll();
    if (areAllBack && this.#hasHostCaughtUp() && !this.#hasUnmetCopy()) this.#split = 'over';
    return this.#split === 'running';
  }

  #hasHostCaughtUp(): boolean {
    const { driver, replicator } = this.#context.host;
    const others = [...replicator.membership.members.others()].filter(isLinked);
    const awaited = others.filter(({ node }) => !replicator.barriers.pollCatchUpWith(node));
    if (awaited.length > 0) driver.wake();
    return awaited.length === 0;
  }

  #isKnownAlive(other: Member): boolean {
    const itsNode = this.#context.host.replicator.membership.members.get(other.node);
    return itsNode?.down === false && itsNode.incarnation < other.incarnation && !this.#isReportedGone(other);
  }

  #isLongDown({ node }: Member): boolean {
    const { engine, replicator } = this.#context.host;
    const itsNode = replicator.membership.members.get(node);
    return itsNode?.down === true && engine.replica.actors.nodes.isPresumedEnded(node, itsNode.incarnation);
  }

  async #takeDataOf(previous: Copy): Promise<void> {
    const backup = writeBackup(previous.parts.engine.replica, this.node.cluster, undefined);
    await restoreBackup(this.parts.engine, new StreamedFile(backup), undefined, { isOwnData: true });
  }

  #asHost(): CopyHost {
    const { host, map, resources } = this.#context;
    const holders = map().holders(this.partition);
    return {
      shared: host.role.shared,
      memory: host.memory,
      drivers: this.#context.drivers,
      cellGroup: this.#context.cellGroup,
      leases: host.engine.leaseSource,
      objects: host.objects,
      backed: resources.storage.backed,
      hasKey: (key) => partitionOfKey(key, this.#context.options.partitions) === this.partition,
      transport: this.transport,
      hasOtherHolders: holders.some(({ node }) => node !== resources.name),
      isComplete: () => this.isComplete,
      isEvicted: () => host.replicator.membership.own.state === 'evicted',
      mayReuseActor: () => this.#reachesAllCopies(),
      mayLackMembers: () => this.#awaitsEndOfSplit() || this.#hasUnmetCopy(KEEPERS),
      isKnownAlive: (other) => this.#isKnownAlive(other),
      isLongDown: (other) => this.#isLongDown(other),
      keepShares: () => this.#keepShares(),
      blocker: () => this.#blocker(),
      knowsAllCopies: () => (this.#knowsAllCopies ||= this.#hasMetAllCopies()),
    };
  }

  #blocker(): string | undefined {
    if (this.#loadedAt === undefined) return 'reading its data';
    if (!this.isComplete) return 'waiting for a copy that has the data';
    // Other holders may have later writes. One that does not serve yet gets only `joinMs`, as it may never do so.
    const { host, map, options } = this.#context;
    const isPatient = performance.now() - this.#loadedAt < options.joinMs;
    const holders = isPatient ? map().holders(this.partition) : map().servers(this.partition);
    const { divergence, divergedPeers } = this.parts.replicator.membership;
    const canSend = (node: string): boolean =>
      host.replicator.membership.members.get(node)?.linkId !== undefined &&
      (divergence !== undefined || !divergedPeers.has(node));
    const awaited = holders.find(({ node }) => canSend(node) && !this.parts.driver.hasCaughtUpWith(node));
    return awaited && `waiting for the writes of ${awaited.node}`;
  }

  /** Whether all nodes are up, and each that reports a copy is known to this one. */
  #reachesAllCopies(): boolean {
    const { host, map } = this.#context;
    const { members, savedMembers } = host.replicator.membership;
    const copies = this.parts.replicator.membership.members;
    return [...members.others(), ...savedMembers.unmet].every(({ node }) => {
      const known = map().nodes.get(node);
      return known?.isUp === true && (known.states[this.partition] === undefined || copies.get(node) !== undefined);
    });
  }

  /** Whether the node knows all members, and each of them is known to this copy or reports that it has no copy. */
  #hasMetAllCopies(): boolean {
    const { host, reports } = this.#context;
    const { own, members } = host.replicator.membership;
    if (!own.complete || !this.parts.readiness.isReady) return false;
    const { table, savedMembers } = this.parts.replicator.membership;
    return [...members.others()].every(({ node }) => {
      const states = reports.of(node)?.states;
      const isKnown = table.get(node) !== undefined || savedMembers.unmet.some((row) => row.node === node);
      return isKnown || (states !== undefined && states[this.partition] === undefined);
    });
  }
}

/** The node dials its peers, compresses its links, keeps the objects and waits for others at a stop. A copy does not. */
function optionsOfCopy({ options, logOf }: CopyContext, partition: number): ResolvedOptions {
  const { join: _join, ended: _ended, data: _data, objects: _objects, s3Port: _s3Port, ...shared } = options;
  return { ...shared, log: logOf(partition), compress: false, returnMs: 0, stopMs: 0 };
}
