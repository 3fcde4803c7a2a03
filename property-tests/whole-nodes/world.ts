/** The simulated cluster of one seed: its processes, and the ways in which they start and end. */
import type { MerganserError } from '../../src/base/error.js';
import { DEFAULT_ID_RETENTION_MS } from '../../src/base/limits.js';
import type { NodeLog } from '../../src/node/runtime/log.js';
import type { MerganserNode } from '../../src/node/assembly/node.js';
import type { NodeOptions } from '../../src/node/assembly/node-options.js';
import type { NodeParts } from '../../src/node/assembly/node-parts.js';
import type { TestTiming } from '../../src/node/runtime/wall-clock.js';
import { DEFAULTS } from '../../src/sync/options.js';
import { FULL } from '../../src/node/memory/memory-gauge.js';
import { MIN_MEMORY } from '../../src/node/runtime/config.js';
import type { PartitionedNode } from '../../src/node/partitions/partitioned-node.js';
import type { Partitions } from '../../src/node/partitions/partitions.js';
import { Random } from '../../src/testing/random.js';
import { CheckFailed } from '../../src/testing/simulator/check-failed.js';
import { EventLoop, newOwner, type Owner } from './environment/event-loop.js';
import { FileSystem, folderOf } from './environment/file-system.js';
import { GLOBAL_PORT, Network, PORT } from './environment/network.js';
import type { Program } from './environment/program.js';
import { EMPTY_BYTES, type Environment } from './environment/substitutes.js';
import type { Excused } from './excuses.js';
import type { InternalNode, Process } from './process.js';
import { Exposure } from './exposure.js';
import { Incidents, type Period } from './incidents.js';
import { noteWork, tuneSpools } from './long-work.js';
import { AMPLE_BYTES, drawPlan, type Plan } from './plan.js';
import type { Trial, Trials } from './promises.js';
import { partitionOfKey } from '../../src/base/hash-slot.js';

/** Longer than all timeouts of a node, such as the minute for which it distrusts a new member. */
export const PATIENCE_MS = 150_000;
const POLL_MS = 250;

export type { Process };

/** The data of a node without partitions, or its copy of one. */
export interface Holding {
  readonly partition: number;
  readonly node: MerganserNode;
  readonly parts: NodeParts;
}

/** The holdings of a process that serve clients. */
export function holdingsOf({ node, partitions, isReady }: Process): Holding[] {
  if (partitions !== undefined) return [...partitions.held.keys()].flatMap((one) => partitions.local(one) ?? []);
  const isServing = node !== undefined && isReady === true && !node.parts.engine.isFenced;
  return isServing ? [{ partition: 0, node, parts: node.parts }] : [];
}

export class World implements Environment {
  readonly loop = new EventLoop();
  readonly program: Program;
  readonly random: Random;
  readonly plan: Plan;
  readonly network: Network;
  readonly files: FileSystem;
  /** The last process of each node that has not left. */
  readonly processes = new Map<string, Process>();
  readonly clients: Owner[] = [];
  readonly transcript: string[] = [];
  /** Called in a process after its map of partitions has changed. */
  readonly onMap = new Set<(process: Process) => void>();
  /** Called before each fault. */
  readonly onFault = new Set<(kind: string) => void>();
  /** Called after an end that may lose the last writes of a process. */
  readonly onCrash = new Set<(process: Process, losesPower: boolean, losesFolder: boolean) => void>();
  /** Called after an orderly end, if the data folder must have all that the process held. */
  readonly onSaved = new Set<(process: Process) => void>();
  /** Called in a process that has read its data folder, before it has heard from a peer. */
  readonly onLoad = new Set<(process: Process) => void>();
  /** From each fault until the cluster has settled. */
  readonly unsettled: Period[] = [];
  readonly incidents = new Incidents(() => this.loop.now);
  /** How often each promise was put to the test. */
  readonly trials: Trials = new Map();
  /** The results that a check has tolerated. */
  readonly excused: Excused = new Map();
  readonly exposure = new Exposure(this);
  /** Checks that would disturb those of other workloads, and so follow them. */
  readonly lastChecks: (() => Promise<void>)[] = [];
  /** The faults so far. */
  readonly faults: string[] = [];
  /** The partitions whose last copy a crash has taken. */
  readonly lostPartitions = new Set<number>();
  /** The partitions that have rightly begun again without data. */
  readonly emptiedPartitions = new Set<number>();
  /** The nodes that an operator has evicted although they return. */
  readonly evicted = new Set<string>();
  /** Whether a region was evicted while at most two had nodes. */
  hasEvictedHalf = false;
  /** The nodes whose leave the others may have missed, because they crashed during it. */
  readonly unheardLeaves = new Set<string>();
  /** Whether a region may have been without members. */
  hasLostRegion = false;
  /** The snapshots that were restored. */
  readonly restores: { takenAt: number; restoredAt: number }[] = [];
  /** When the last node that has left for a while starts again. */
  returnsUntil = 0;
  /** Until then, clients work more slowly, so that a long outage costs little to simulate. */
  quietUntil = 0;
  /** For how long a check waits for the right result. */
  patienceMs = PATIENCE_MS;
  /** Whether the faults have ended. */
  isHealed = false;
  /** The number of loops of clients that have not ended, and of their rounds so far. */
  readonly loops = { running: 0, rounds: 0 };
  /** The first error; it ends the run. */
  failure: unknown;
  /** With `hasOneSeed`: the seeds of each node, and the nodes whose folders name the members. */
  readonly #invitations = new Map<string, string[]>();
  readonly #joined = new Set<string>();
  #lastNode = 0;

  constructor(program: Program, seed: number, fixed: Partial<Plan> = {}) {
    const random = Random.seeded(seed);
    this.program = program;
    this.random = random;
    this.plan = drawPlan(random, fixed);
    this.network = new Network(this.loop, random, this.plan.networkMs, (from, to) =>
      this.processes.has(from.name) && this.processes.has(to.name) ? (this.plan.linkRate ?? Infinity) : Infinity,
    );
    this.files = new FileSystem((work) => random.below(this.plan.diskMs) + this.#diskDelay(work));
    program.environment = this;
  }

  #diskDelay(work: number | 'sync'): number {
    const { diskRate = Infinity, syncMs = 0 } = this.plan;
    const ms = work === 'sync' ? syncMs && this.random.below(syncMs) : work / diskRate;
    if (ms > 0) this.incidents.noteDiskDelay(this.loop.current.name, ms);
    return ms;
  }

  get #maxMemory(): number {
    return Math.max(MIN_MEMORY, Math.ceil((EMPTY_BYTES + this.plan.roomBytes) / FULL));
  }

  memory(): ReturnType<Environment['memory']> {
    const { fullUntil = 0, node, partitions } = this.loop.current as Process;
    // A ballast leaves only `roomBytes`, so that little data fills a node.
    let resident = FULL * this.#maxMemory - EMPTY_BYTES - this.plan.roomBytes;
    let records = 0;
    for (const { parts } of node === undefined ? [] : [node, ...(partitions?.copies() ?? [])]) {
      const { bytes, cells, merger } = parts.engine.replica;
      resident += bytes + merger.stagedBytes;
      records += cells.recordBytes;
    }
    if (this.loop.now < fullUntil) resident = Math.max(resident, (FULL + 0.01) * this.#maxMemory - EMPTY_BYTES);
    return { resident, external: resident - records };
  }

  /** Waits until `problem` returns nothing, and fails the check with its text if that takes too long. */
  async eventually(
    check: string,
    problem: () => Promise<string | undefined> | string | undefined,
    withinMs = this.patienceMs,
  ): Promise<void> {
    const deadline = this.loop.now + withinMs;
    for (let text = await problem(); text !== undefined; text = await problem()) {
      if (this.loop.now > deadline) throw new CheckFailed(`${check}: ${text}`);
      await this.loop.pass(POLL_MS);
    }
  }

  get running(): Process[] {
    return [...this.processes.values()].filter(({ isAlive }) => isAlive);
  }

  /** A process that serves the global port. */
  get primary(): Process | undefined {
    return this.running.find(({ node }) => node?.parts.primaries.global === 'here');
  }

  /** Whether the global port waits for a majority, for which three regions must have had members all the time. */
  get hasQuorum(): boolean {
    return this.plan.regions.length > 2 && !this.hasLostRegion;
  }

  namesIn(region: string): string[] {
    return [...this.processes.keys()].filter((name) => regionOf(name) === region);
  }

  noteTrial(promise: Trial): void {
    this.trials.set(promise, (this.trials.get(promise) ?? 0) + 1);
  }

  mayHaveBeenFull(since: number): boolean {
    return this.plan.roomBytes < AMPLE_BYTES || this.incidents.since(since, 'memory').length > 0;
  }

  /** After a shorter retention, a second delivery is rightly a new write. */
  get doIdsLast(): boolean {
    return this.plan.idRetentionMs >= DEFAULT_ID_RETENTION_MS;
  }

  wasUnsettled({ from, until }: Period): boolean {
    return this.unsettled.some((one) => one.from <= until && one.until >= from);
  }

  say(text: string): void {
    this.transcript.push(`${this.loop.now.toFixed(0).padStart(7)} ${this.loop.current.name}: ${text}`);
  }

  /** Runs work in a process. Its error ends the run. */
  runIn(owner: Owner, work: () => Promise<void> | void): void {
    this.loop.after(0, () => void work()?.catch((error: unknown) => (this.failure ??= error)), owner);
  }

  newName(region = this.plan.regions[this.#lastNode % this.plan.regions.length]): string {
    return `${region}-${++this.#lastNode}`;
  }

  /** Starts a node, unless it runs. One that `isUnnamed` has no folder, and `name` is only its host. */
  start(name: string, isUnnamed = false): void {
    if (this.processes.get(name)?.isAlive === true) return;
    const process: Process = newOwner(name, this.random.between(0, this.plan.skewMs));
    this.processes.set(name, process);
    if (this.faults.length > 0) this.incidents.note('handover', [name], 0);
    this.runIn(process, async () => {
      this.say(`START with a clock error of ${process.skewMs} ms`);
      this.program.import('base/assert.js').verifying.isOn = true;
      await this.#serve(process, await this.#createNode(name, isUnnamed));
    });
  }

  async #serve(process: Process, node: InternalNode): Promise<void> {
    const partitions = (node.parts.partitions as PartitionedNode | undefined)?.partitions;
    Object.assign(process, { node, partitions });
    this.program.import('node/create-node.js').promiseSuccessor(node);
    for (const listener of this.onLoad) listener(process);
    partitions?.onChange.add(() => {
      this.#noteMap(partitions);
      for (const listener of this.onMap) listener(process);
    });
    // A refusal rejects `ready`, and the node keeps trying.
    while (process.isReady !== true)
      await node.ready().then(
        () => (process.isReady = true),
        () => this.loop.pass(500),
      );
    if (this.plan.hasDisks && !node.parts.replicator.membership.members.isEmpty) this.#joined.add(process.name);
  }

  /** A node cannot start while its disk fails. */
  async #createNode(name: string, isUnnamed: boolean): Promise<InternalNode> {
    while (this.files.faults.has(name)) await this.loop.pass(POLL_MS);
    const [from, hasData] = [this.loop.now, this.files.find(folderOf(name)) !== undefined];
    const { startForTest } = this.program.import('node/create-node.js');
    const node: object = await startForTest(this.#optionsOf(name, isUnnamed), this.#timing);
    if (hasData) noteWork(this, 'load', from);
    return node as InternalNode;
  }

  /** Does what a server does after its eviction. */
  #rejoin(process: Process): void {
    const { name, node: evicted } = process;
    if (process.isEnding === true || evicted === undefined) return;
    process.isEnding = true;
    this.runIn(process, async () => {
      this.say('REJOIN');
      const { closeForRejoin, startSuccessor } = this.program.import('node/create-node.js');
      const node: object = await startSuccessor(
        await closeForRejoin(evicted),
        this.#optionsOf(name, false, process.layout),
        this.#timing,
      );
      process.isEnding = process.isReady = false;
      await this.#serve(process, node as InternalNode);
    });
  }

  kill(process: Process, losesPower: boolean, losesFolder = false): void {
    this.say(`KILL ${process.name}${losesPower ? ' by a loss of power' : ''}`);
    process.isAlive = false;
    this.#noteCrash(process, losesPower, losesFolder);
    if (losesPower) this.files.losePower(process.name);
    else this.network.reset(process);
    if (losesFolder && this.plan.hasDisks) this.files.remove(folderOf(process.name));
  }

  /** Ends a node in order. That may lose data only if the node reports it, or if the whole cluster stops. */
  end(process: Process, how: 'close' | 'leave', onEnd: () => void = () => undefined): void {
    const { node, name } = process;
    if (node === undefined || process.isEnding === true) return;
    process.isEnding = true;
    const handover = this.incidents.note('handover', [name], Infinity);
    if (how === 'leave') this.noteDeparture(name);
    this.runIn(process, async () => {
      this.say(how.toUpperCase());
      try {
        await node[how]();
        if (how === 'leave') this.processes.delete(name);
        if (how === 'leave') this.#joined.delete(name);
        if (how === 'leave' && this.incidents.hasCrashSince(handover.from)) this.unheardLeaves.add(name);
      } catch (error) {
        if (how === 'close' || !hasCode(error)) throw error;
        this.say(`cannot leave: ${String(error)}`);
        handover.until = this.loop.now;
        const isEvicted = node.parts.replicator.membership.own.state === 'evicted';
        process.isEnding = node.exit.hasBegun && !isEvicted;
        if (isEvicted) return this.#rejoin(process);
        if (!process.isEnding) return;
        await node.close();
      }
      this.say(`ENDED ${node.exit.closeFailure?.message ?? ''}`);
      process.isAlive = false;
      handover.until = this.loop.now;
      const isLast = this.running.every(({ isEnding, isReady }) => isEnding === true || isReady !== true);
      const knowsNobody = node.parts.replicator.membership.members.isEmpty;
      const { closeFailure } = node.exit;
      if (!this.#mayFailToClose(name, handover.from, isLast)) {
        if (closeFailure !== undefined) throw new CheckFailed(`closes: ${name} reports: ${closeFailure.message}`);
        this.noteTrial('orderly end');
        noteWork(this, 'stop', handover.from);
        if (this.plan.hasDisks) for (const listener of this.onSaved) listener(process);
      }
      if (closeFailure !== undefined || (this.processes.has(name) && !this.plan.hasDisks && (isLast || knowsNobody)))
        this.#noteCrash(process, /* losesPower */ false);
      this.network.close(process);
      onEnd();
    });
  }

  /** Call it when a node may go for good. */
  noteDeparture(name: string): void {
    const stays = (other: Process): boolean => other.name !== name && other.isReady === true && other.isEnding !== true;
    this.hasLostRegion ||= !this.namesIn(regionOf(name)).some((other) => stays(this.processes.get(other)!));
  }

  /** A node with a working disk needs nobody. One without needs a member that it reaches, and that has room. */
  #mayFailToClose(name: string, since: number, isLast: boolean): boolean {
    const { incidents, plan } = this;
    if (plan.hasDisks) return incidents.since(since, 'disk').some(({ nodes }) => nodes.includes(name));
    return (
      isLast ||
      this.faults.includes('full memory') ||
      incidents.since(since, 'crash', 'cut', 'pause', 'memory').length > 0
    );
  }

  #noteMap({ map }: Partitions): void {
    const views = [...map.nodes.values()].map(
      ({ node, states, isUp, ending }) =>
        `${node}=${states.map((state) => state?.[0] ?? '-').join('')}${isUp ? '' : ',down'}${ending ? `,${ending}` : ''}`,
    );
    this.say(`map ${views.join(' ')}`);
  }

  /** The running nodes' holdings of a partition that would outlive a crash of others. */
  survivorsOf(partitionOrKey: number | string): MerganserNode[] {
    return this.running.flatMap((one) => {
      if (one.partitions === undefined) return holdingsOf(one).map(({ node }) => node);
      const held = one.partitions.held.get(
        typeof partitionOrKey === 'string' ? partitionOfKey(partitionOrKey, one.partitions.count) : partitionOrKey,
      );
      return held?.state === 'serving' && held.copy?.node.isReady === true ? [held.copy.node] : [];
    });
  }

  #noteCrash(ended: Process, losesPower: boolean, losesFolder = false): void {
    this.incidents.note('crash', [ended.name], 0);
    for (const partition of this.plan.hasDisks ? [] : (ended.partitions?.held.keys() ?? [0]))
      if (this.survivorsOf(partition).length === 0) this.lostPartitions.add(partition);
    for (const listener of this.onCrash) listener(ended, losesPower, losesFolder);
  }

  get #timing(): TestTiming {
    const { checkpointBytes, replication } = this.plan;
    return {
      clock: { now: () => this.loop.wall, isSetByTest: () => false },
      downAfterMs: DEFAULTS.downAfterMs,
      replication,
      storage: checkpointBytes === undefined ? {} : { checkpointBytes },
      tuneSpools: (spools) => tuneSpools(this, spools),
    };
  }

  /** A node that has joined keeps its settings. Any other needs a new invitation if its seed is gone. */
  #seedsOf(name: string): string[] {
    const others = [...this.processes.values()].filter((other) => other.name !== name);
    if (this.plan.hasOneSeed !== true) return others.map((other) => other.name);
    const seeds = this.#invitations.get(name);
    const isFounder = seeds?.length === 0 && this.plan.hasDisks && this.processes.keys().next().value === name;
    if (seeds !== undefined && (isFounder || this.#joined.has(name) || this.processes.has(seeds[0]!))) return seeds;
    const inviter =
      others.find(({ isAlive, isEnding, isReady }) => isAlive && isReady === true && isEnding !== true) ?? others[0];
    this.#invitations.set(name, inviter === undefined ? [] : [inviter.name]);
    return this.#invitations.get(name)!;
  }

  #optionsOf(name: string, isUnnamed: boolean, partitions = this.plan.partitions): NodeOptions {
    const { copies, failoverAfterMs, fsync, graceMs, hasDisks, idRetentionMs, options, regions, repairAfterMs } =
      this.plan;
    (this.loop.current as Process).layout = partitions;
    const write: NodeLog['info'] = (context, message) => {
      if (message !== 'dialling again') this.say(`${message} ${JSON.stringify(context)}`);
      if ('code' in context && context.code === 'INTERNAL_ERROR')
        this.failure ??= new CheckFailed(`error: ${JSON.stringify(context)}`);
    };
    return {
      ...(!isUnnamed && { node: name }),
      region: regionOf(name),
      listen: `127.0.0.1:${isUnnamed ? 0 : PORT}`,
      globalRedisPort: GLOBAL_PORT,
      primaryRegion: regions[0] as string,
      advertise: [urlOf(name)],
      join: this.#seedsOf(name).map(urlOf),
      ...(partitions > 1 && { partitions, copies, repairAfterMs, weight: 1 }),
      ...(failoverAfterMs > 0 && { failoverAfterMs }),
      ...(partitions > 1 && this.faults.includes('split') && { repartition: true }),
      maxMemory: this.#maxMemory,
      compress: false,
      graceMs,
      idRetentionMs,
      ...options,
      ended: ({ reason }) => reason === 'evicted' && this.#rejoin(this.loop.current),
      log: { debug: write, info: write, warn: write, error: write },
      ...(hasDisks && !isUnnamed && { data: folderOf(name), fsync }),
    };
  }
}

/** Whether it is an expected error. The program has a `MerganserError` class of its own. */
export function hasCode(error: unknown): error is MerganserError {
  return error instanceof Error && error.name === 'MerganserError';
}

export function urlOf(node: string): string {
  return `ws://${node}:${PORT}`;
}

export function regionOf(node: string): string {
  return node.slice(0, 2);
}
