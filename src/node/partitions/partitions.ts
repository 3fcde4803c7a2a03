/**
 * The partitions of a node (docs/operate/partitions.md). With partitions, the node's own store is the *cluster store*: every
 * node holds it, and it has only what all of them need, such as access tokens. The keys of clients are in the *copies*
 * (copy.ts).
 *
 * `#update` is the control loop. It runs after each change, and several times a second:
 *
 *   1. publishes the states of this node's copies (reports.ts)
 *   2. builds the map of all copies from the reports of all nodes (sync/partitions/partition-map.ts)
 *   3. begins to fetch and to drop partitions (sync/partitions/moves.ts, held-partition.ts)
 *   4. connects the copies with those of other nodes (peer-channels.ts)
 *
 * The first node of a cluster creates all partitions (founding.ts); later nodes fetch their share. A partition whose
 * last copy is gone is *lost*. It refuses clients until an operator resets it, so that nobody mistakes it for empty.
 */
import { MerganserError } from '../../base/error.js';
import { partitionOfKey } from '../../base/hash-slot.js';
import { compareUtf16 } from '../../base/text-order.js';
import { isDownFor, isLinked } from '../../sync/membership/member.js';
import { hasLeftOrWasEvicted } from '../../sync/membership/member-table.js';
import { type Moves, planMoves } from '../../sync/partitions/moves.js';
import { type Ending, type MapNode, PartitionMap } from '../../sync/partitions/partition-map.js';
import { CellGroup } from '../../store/replica/cells/cell-group.js';
import { DriverGroup } from '../cluster/driver-group.js';
import { spareRecordBudget } from '../memory/budgets.js';
import { processLimit } from '../memory/budgets.js';
import type { ResolvedOptions } from '../assembly/node-options.js';
import type { NodeParts, NodeResources } from '../assembly/node-parts.js';
import type { Copy, CopyContext } from './copy.js';
import { CopyFolders } from './copy-folders.js';
import { copyLogs } from './copy-log.js';
import { mayFound } from './founding.js';
import { HeldPartition } from './held-partition.js';
import { RemoteRoutes } from './nearer-copies.js';
import { NodeRequests } from './node-requests.js';
import { PeerChannels } from './peer-channels.js';
import { Reports } from './reports.js';
import { Room } from './room.js';
import { ShareOwners } from './shares/share-owners.js';
import type { Predecessor } from '../assembly/predecessor.js';
import { requiredProtocol } from '../../store/writes/version-gate.js';

/** The interval of the control loop while nothing changes. */
const UPDATE_MS = 190;
/** The interval of the checks that visit every copy and channel. */
const CHECK_MS = 390;

export class Partitions {
  /** The number of partitions of the cluster. */
  readonly count: number;
  /** The name of this node. */
  readonly self: string;
  /** The parts of the node itself. Their engine is the cluster store. */
  readonly host: NodeParts;
  readonly options: ResolvedOptions;
  readonly peers: PeerChannels;
  readonly reports: Reports;
  readonly requests: NodeRequests;
  readonly remoteRoutes: RemoteRoutes;
  readonly room: Room;
  readonly owners: ShareOwners;
  /** The partitions of which this node has a copy, in any state. */
  readonly held: Map<number, HeldPartition> = new Map();
  /** Called after `map` was replaced. */
  readonly onChange: Set<() => void> = new Set();
  map: PartitionMap;
  /** What this node has last decided; undefined until it takes part. */
  moves: Moves | undefined;
  /** Whether a leave has handed over all partitions. No copy may begin to serve then, or its writes would be lost. */
  hasHandedOver = false;
  readonly #context: CopyContext;
  readonly #weight: number;
  /** The copies in the data folder. They are opened once the node has joined its cluster. */
  #onDisk: { partition: number; isComplete: boolean }[] = [];
  #ending: Ending | undefined;
  /** Describes the input from which `map` was built. */
  #mapSource = '';
  /** Changes whenever `#mapSource` may change, and is much cheaper to compute. */
  #checkedInputs = '';
  #updatedAt = Number.NEGATIVE_INFINITY;
  #updatedVersion = '';
  #checkedAt = Number.NEGATIVE_INFINITY;
  #wasRefused = false;
  #isClosing = false;

  constructor(host: NodeParts, options: ResolvedOptions, resources: NodeResources) {
    const { partitions: count, copies, region, moveRate, log } = options;
    this.count = count;
    this.self = resources.name;
    this.host = host;
    this.options = options;
    this.map = new PartitionMap({ count, copies, region }, []);
    this.#weight = options.weight ?? Math.round(processLimit(options.maxMemory) / 1e7) / 100;
    this.reports = new Reports(host.engine, count);
    this.requests = new NodeRequests(host);
    this.onChange.add(() => this.requests.keepOnly((node) => this.map.nodes.get(node)?.isUp === true));
    this.remoteRoutes = new RemoteRoutes(this);
    this.room = new Room(host, this.held);
    this.owners = new ShareOwners(host.engine);
    const users = {
      endOf: (partition: number) => {
        const copy = this.held.get(partition)?.copy;
        return copy?.parts.driver.isStopped === false ? copy.transport : undefined;
      },
      save: (partition: number, token: string) => this.#save(partition, token),
      writableChanged: () => this.writableChanged(),
    };
    this.peers = new PeerChannels(host, users, moveRate);
    const folders = resources.folder && new CopyFolders(resources.folder.path);
    const { peers, reports } = this;
    this.#context = {
      host,
      options,
      resources,
      folders,
      peers,
      reports,
      owners: this.owners,
      carried: new Map(),
      map: () => this.map,
      hasHandedOver: () => this.hasHandedOver,
      cellGroup: new CellGroup(options.partitions, spareRecordBudget(options.maxMemory)),
      logOf: copyLogs(log),
      drivers: new DriverGroup(options.flushMs, () => host.turns.totalMs),
    };
    host.driver.copies = this.#context.drivers;
    this.#context.drivers.beforeRound = () => host.memory.limit.check();
  }

  /** Finds the copies in the data folder, and adds those of an evicted predecessor. Must be called before the node starts. */
  async findCopies(carried: ReadonlyMap<number, Predecessor> = new Map()): Promise<void> {
    const found = (await this.#context.folders?.list(this.count)) ?? [];
    this.#onDisk = found.filter(({ partition }) => !carried.has(partition));
    for (const [partition, copy] of carried) {
      this.#context.carried.set(partition, copy);
      this.#onDisk.push({ partition, isComplete: true });
    }
  }

  /** The number of copies on disk that the node has not begun to open. */
  get unopened(): number {
    return this.#onDisk.length;
  }

  /** Whether the node knows of no partitions yet, and has not created them. */
  get awaitsCluster(): boolean {
    return this.held.size === 0 && !this.reports.isOn('created') && this.lost().length === this.count;
  }

  // Routing.

  of(key: string): number {
    return partitionOfKey(key, this.count);
  }

  /** This node's copy of a partition, if it accepts clients now. Do not keep it: it can be dropped at any time. */
  local(partition: number): Copy | undefined {
    return this.held.get(partition)?.servingCopy;
  }

  /** Like `local`. A session also returns to its last copy during a handover, because no other has its writes yet. */
  localForSession(partition: number, lastNode: string): Copy | undefined {
    const copy = this.held.get(partition)?.copy;
    return lastNode === this.self && copy?.service.isHandingOver === true ? copy : this.local(partition);
  }

  /** The other nodes that serve a partition, the best first. */
  remote(partition: number): MapNode[] {
    return this.map.servers(partition).filter(({ node }) => node !== this.self);
  }

  /** The error for a request to a partition that neither `local` nor `remote` can serve. */
  unavailable(partition: number): MerganserError {
    if (this.moves === undefined) return new MerganserError('NOT_READY', 'the node is still joining its cluster');
    if (this.awaitsCluster) {
      // The confirmed node can have crashed before it created the partitions. `bootstrap` then finds nothing to do.
      const command = this.host.replicator.membership.own.complete ? 'partitions reset' : 'bootstrap';
      const remedy = `connect it to its seeds and the other nodes; only if the cluster is new, run merganser ${command}`;
      return new MerganserError('NOT_READY', `the node has not reached its cluster: ${remedy}`);
    }
    const holders = this.map.holders(partition).map(({ node }) => node);
    const cause =
      holders.length === 0
        ? 'is lost, because no member has a copy: see merganser partitions'
        : `is only at ${holders.join(', ')}, which cannot serve it now`;
    return new MerganserError('PARTITION_UNAVAILABLE', `partition ${partition} ${cause}`);
  }

  /** This node's open copies, in any state. */
  copies(): Copy[] {
    return [...this.held.values()].flatMap(({ copy }) => copy ?? []);
  }

  // Orders of an operator.

  get isPaused(): boolean {
    return this.reports.isOn('paused');
  }

  /** Pauses or resumes the moves of all regions. Moves that have begun are completed. */
  pause(isPaused: boolean): void {
    this.reports.turn('paused', isPaused);
  }

  /** The partitions of which no member has a complete copy. */
  lost(): number[] {
    return this.moves === undefined ? [] : this.map.partitions.filter((one) => this.map.holders(one).length === 0);
  }

  /** Gives up the data of the lost partitions, and creates them again at this node. Returns their numbers. */
  resetLost(): number[] {
    const lost = this.lost();
    for (const partition of lost) {
      const held = this.held.get(partition);
      if (held === undefined) this.#hold(partition, /* isComplete */ true);
      else held.acceptAsComplete();
    }
    return lost;
  }

  // The life of the node.

  /** Tells the other nodes that this one will soon not serve; undefined withdraws that. */
  announce(ending: Ending | undefined): void {
    this.#ending = ending;
    if (ending === undefined) this.hasHandedOver = false;
    this.#updateSoon();
  }

  /** Closes all copies. Returns the first error that means a possible loss of writes. */
  async closeCopies(): Promise<Error | undefined> {
    this.#isClosing = true;
    const failures = await Promise.all([...this.held.values()].map((held) => held.close()));
    this.peers.flush();
    this.requests.keepOnly(() => false);
    return failures.find((failure) => failure !== undefined);
  }

  writableChanged(): void {
    for (const { copy } of this.held.values()) copy?.transport.updateWritable();
  }

  /** Runs the control loop if it is due. */
  step(): void {
    const { driver, engine, readiness } = this.host;
    const now = driver.now();
    for (const { copy } of this.held.values())
      if (copy?.keptShares && copy.parts.readiness.isReady) copy.keptShares.step();
    const isDue = now - this.#updatedAt >= UPDATE_MS || this.#version !== this.#updatedVersion;
    if (!isDue || !readiness.isReady || engine.replica.hasDeferredWork) return;
    this.#updatedAt = now;
    this.#update(now);
    this.#updatedVersion = this.#version;
  }

  /** Changes with the reports, the member table and the links. */
  get #version(): string {
    const { members, table } = this.host.replicator.membership;
    let links = 0;
    for (const { linkId = -1 } of members.others()) links += linkId + 1;
    return `${this.reports.version} ${table.hash} ${links}`;
  }

  #update(now: number): void {
    const mayWrite = !this.host.engine.isFenced;
    if (mayWrite && !this.#isClosing && this.#onDisk.length > 0) {
      for (const { partition, isComplete } of this.#onDisk.splice(0)) this.#hold(partition, isComplete);
    }
    // A report without the copies on disk would tell the other nodes that these are gone.
    if (mayWrite && this.#onDisk.length === 0) this.#publish();
    if (this.#rebuildMap(now)) {
      if (mayWrite && !this.#isClosing) this.#move();
      for (const listener of this.onChange) listener();
    } else if (this.room.isRetryDue && mayWrite && !this.#isClosing) this.#move();
    if (mayWrite && !this.#isClosing) this.#found();
    this.#beginGracePeriods();
    this.owners.step();
    this.peers.update(this.map, now);
    // While the cluster refuses this process, no other copy would receive the writes of its clients.
    const isRefused = this.host.admin.refusal !== undefined;
    if (!isRefused && !this.#wasRefused && now - this.#checkedAt < CHECK_MS) return;
    this.#wasRefused = isRefused;
    this.#checkedAt = now;
    this.#checkCopies(isRefused);
    if (mayWrite) this.#copyVersionMark();
  }

  /** With the mark in the cluster store, all nodes know what the data needs, and refuse older ones. */
  #copyVersionMark(): void {
    const { engine } = this.host;
    const version = Math.max(0, ...this.copies().map(({ parts }) => requiredProtocol(parts.engine.replica)));
    engine.withoutMemoryCheck(() => engine.gate.tryUse(version));
  }

  /** Behind a load balancer, clients return only once the last partition has loaded. */
  #beginGracePeriods(): void {
    for (const { state, failure } of this.held.values()) if (state === 'loading' && failure === undefined) return;
    for (const { servingCopy } of this.held.values()) servingCopy?.parts.gracePeriods.beginServing();
  }

  #checkCopies(isRefused: boolean): void {
    this.writableChanged();
    if (!isRefused) for (const held of this.held.values()) held.reopenIfRefused();
    for (const held of this.held.values()) held.restoreMark();
    for (const copy of this.copies()) {
      copy.evictEndedCopies();
      if (isRefused) copy.parts.endpoints.suspendClients();
      else copy.parts.endpoints.resumeClients();
    }
  }

  #publish(): void {
    const { engine, replicator } = this.host;
    this.room.publish(this.map);
    this.reports.publish({
      incarnation: engine.replica.incarnation,
      machine: this.options.machine ?? this.self,
      weight: this.#weight,
      states: this.map.partitions.map((partition) => this.held.get(partition)?.state),
      ending: this.#ending,
    });
    for (const row of replicator.membership.table.all()) {
      const isObsolete = hasLeftOrWasEvicted(row) && this.reports.of(row.node)?.incarnation === row.incarnation;
      if (!isObsolete) continue;
      this.reports.remove(row.node);
      this.room.forget(row.node);
    }
  }

  /** Returns whether the map has changed. */
  #rebuildMap(now: number): boolean {
    const { own, members, savedMembers, table } = this.host.replicator.membership;
    const others = [...members.others(), ...savedMembers.unmetMembers(now)].map((member) => ({
      row: member,
      hasLink: isLinked(member),
      isReplaced: isDownFor(member, this.options.repairAfterMs, now),
    }));
    // The hash of the table covers the names and incarnations of the members.
    const absent = others
      .filter(({ hasLink, isReplaced }) => !hasLink || isReplaced)
      .map(({ row, hasLink, isReplaced }) => [row.node, hasLink, isReplaced]);
    const inputs = [this.reports.version, this.host.engine.isFenced, table.hash, ...absent].join();
    if (inputs === this.#checkedInputs) return false;
    this.#checkedInputs = inputs;
    const nodes = [{ row: own, hasLink: true, isReplaced: false }, ...others]
      .flatMap(({ row: { node, region, incarnation }, hasLink, isReplaced }): MapNode[] => {
        const report = this.reports.of(node);
        if (report === undefined) return [];
        const isUp = hasLink && report.incarnation === incarnation;
        // With spread syntax, V8 would create new hidden classes in each step.
        return [Object.assign({}, report, { node, region, isReplaced, isUp })];
      })
      .sort((a, b) => compareUtf16(a.node, b.node));
    const ofNodes = nodes.map(({ node, isUp, isReplaced }) => [node, isUp, isReplaced]);
    const source = [this.reports.version, this.host.engine.isFenced, ...ofNodes].join();
    if (source === this.#mapSource) return false;
    this.#mapSource = source;
    this.map = new PartitionMap(this.map.settings, nodes, this.map);
    return true;
  }

  #move(): void {
    const { map } = this;
    this.moves = planMoves(
      map,
      map.nodes.get(this.self) as MapNode,
      this.isPaused,
      (missing) => this.room.select(map, missing),
      (partition) => this.room.sizeOf(map, partition),
    );
    for (const partition of this.moves.fetch) this.#hold(partition, /* isComplete */ false);
    for (const partition of this.moves.drop) this.held.get(partition)?.drop();
  }

  /** Creates the partitions of a new cluster. */
  #found(): void {
    const { map, reports } = this;
    if (reports.isOn('created')) return;
    if (map.partitions.every((partition) => map.servers(partition).length > 0)) reports.turn('created', true);
    else if (mayFound(this)) this.resetLost();
  }

  #hold(partition: number, isComplete: boolean): void {
    const held: HeldPartition = new HeldPartition(this.#context, partition, isComplete, () => {
      if (held.state === undefined) this.held.delete(partition);
      this.#updateSoon();
    });
    this.held.set(partition, held);
    this.#updateSoon();
  }

  /** Only a copy that stays may confirm writes. Two copies that are dropped together would otherwise both be deleted. */
  async #save(partition: number, token: string): Promise<boolean> {
    const held = this.held.get(partition);
    const stays = (): boolean => held?.state === 'serving' && !this.#isClosing;
    return stays() && (await held?.copy?.save(token)) === true && stays();
  }

  #updateSoon(): void {
    this.#updatedAt = Number.NEGATIVE_INFINITY;
    this.host.driver.wake();
  }
}
