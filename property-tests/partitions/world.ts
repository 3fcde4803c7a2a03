/** The simulated cluster of one seed: its settings, its processes, and the ways in which they start and end. */
import type { NodeLog } from '../../src/node/runtime/log.js';
import type { MerganserNode } from '../../src/node/assembly/node.js';
import type { NodeExit } from '../../src/node/assembly/node-exit.js';
import type { NodeOptions } from '../../src/node/assembly/node-options.js';
import type { NodeParts } from '../../src/node/assembly/node-parts.js';
import type { Copy } from '../../src/node/partitions/copy.js';
import type { PartitionedNode } from '../../src/node/partitions/partitioned-node.js';
import type { Partitions } from '../../src/node/partitions/partitions.js';
import { Random } from '../../src/testing/random.js';
import { CheckFailed } from '../../src/testing/simulator/check-failed.js';
import { EventLoop, newOwner, type Owner } from './event-loop.js';
import { FileSystem } from './file-system.js';
import { Ledger } from './ledger.js';
import { Network } from './network.js';
import type { Program } from '../../scripts/simulated-program.js';

/** A node with the members that its published type omits. */
type InternalNode = MerganserNode & { readonly parts: NodeParts; readonly exit: NodeExit };

export interface Process extends Owner {
  node?: InternalNode;
  partitions?: Partitions;
  /** Whether `ready` has resolved. */
  isReady?: boolean;
  /** Whether a `close` or `leave` is running. */
  isEnding?: boolean;
  /** The copies that clients have used here. */
  readonly usedCopies: Set<Copy>;
}

function drawPlan(random: Random) {
  return {
    regions: random.pick([['eu'], ['eu'], ['eu', 'us']]),
    nodes: random.between(2, 4),
    copies: random.between(1, 2),
    hasDisks: random.chance(60),
    repairAfterMs: random.pick([0, 1_000, 60_000]),
    networkMs: random.pick([1, 10, 80]),
    diskMs: random.pick([1, 4, 30]),
    /** Each start draws a new error of the clock, up to this one. */
    skewMs: random.pick([0, 0, 10_000]),
    /** So many keys need a transfer in several steps. */
    hasLargePartition: random.chance(10),
    /** If set, the only fault. It strikes a move, and lasts until the other nodes have reacted. */
    attack: undefined as string | undefined,
  };
}

export class World {
  readonly loop = new EventLoop();
  readonly random: Random;
  readonly plan: ReturnType<typeof drawPlan>;
  readonly network: Network;
  readonly files: FileSystem;
  readonly ledgers: readonly Ledger[];
  /** The last process of each node that has not left. */
  readonly processes = new Map<string, Process>();
  readonly transcript: string[] = [];
  /** Called in a process after its map has changed. */
  readonly onMap = new Set<(process: Process) => void>();
  /** The faults that have struck a move. */
  readonly ambushes: string[] = [];
  /** The first error; it ends the run. */
  failure: unknown;
  readonly #createNode: ReturnType<Program>;
  #lastNode = 0;

  constructor(program: Program, seed: number, partitions: number, fixed: Partial<World['plan']> = {}) {
    const random = Random.seeded(seed);
    this.random = random;
    this.plan = { ...drawPlan(random), ...fixed };
    this.network = new Network(this.loop, () => random.between(1, this.plan.networkMs));
    this.files = new FileSystem(() => this.loop.pass(random.below(this.plan.diskMs)));
    this.ledgers = Array.from({ length: partitions }, (_, partition) => new Ledger(partition, partitions));
    this.#createNode = program(this);
  }

  get running(): Process[] {
    return [...this.processes.values()].filter(({ isAlive }) => isAlive);
  }

  say(text: string): void {
    this.transcript.push(`${this.loop.now.toFixed(0).padStart(7)} ${this.loop.current.name}: ${text}`);
  }

  /** Runs work in a process. Its error ends the run. */
  runIn(owner: Owner, work: () => Promise<void> | void): void {
    this.loop.after(0, () => void work()?.catch((error: unknown) => (this.failure ??= error)), owner);
  }

  newName(): string {
    const { regions } = this.plan;
    return `${regions[this.#lastNode % regions.length]}-${++this.#lastNode}`;
  }

  /** Starts a node, unless it runs. */
  start(name: string): void {
    if (this.processes.get(name)?.isAlive === true) return;
    const process: Process = { ...newOwner(name, this.random.between(0, this.plan.skewMs)), usedCopies: new Set() };
    this.processes.set(name, process);
    this.runIn(process, async () => {
      this.say(`START with a clock error of ${process.skewMs} ms`);
      const node = (await this.#createNode(this.#optionsOf(name))) as InternalNode;
      const { partitions } = node.parts.partitions as PartitionedNode;
      Object.assign(process, { node, partitions });
      partitions.onChange.add(() => {
        this.#noteMap(partitions);
        for (const listener of this.onMap) listener(process);
      });
      // A refusal rejects `ready`, and the node keeps trying.
      while (process.isReady !== true)
        await node.ready().then(
          () => (process.isReady = true),
          () => this.loop.pass(500),
        );
    });
  }

  kill(process: Process, losesPower: boolean): void {
    this.say(`KILL ${process.name}${losesPower ? ' by a loss of power' : ''}`);
    process.isAlive = false;
    this.#excuseLosses(process);
    if (losesPower) this.files.find(folderOf(process.name))?.losePower();
    else this.network.reset(process);
  }

  /** Ends a node in order. That may lose data only if the node reports it, or if the whole cluster stops. */
  end(process: Process, how: 'close' | 'leave', onEnd: () => void = () => undefined): void {
    const { node, name } = process;
    if (node === undefined || process.isEnding === true) return;
    process.isEnding = true;
    this.runIn(process, async () => {
      this.say(how.toUpperCase());
      try {
        await node[how]();
        if (how === 'leave') this.processes.delete(name);
      } catch (error) {
        if (how === 'close' || !hasCode(error)) throw error;
        this.say(`cannot leave: ${String(error)}`);
        process.isEnding = node.exit.hasBegun;
        if (!process.isEnding) return;
        await node.close();
      }
      this.say(`ENDED ${node.exit.closeFailure?.message ?? ''}`);
      process.isAlive = false;
      const isLast = this.running.every(({ isEnding, isReady }) => isEnding === true || isReady !== true);
      const knowsNobody = node.parts.replicator.membership.members.isEmpty;
      if (node.exit.closeFailure !== undefined || (how === 'close' && (isLast || knowsNobody)))
        this.#excuseLosses(process);
      this.network.reset(process);
      onEnd();
    });
  }

  #noteMap({ held, map, options, reports }: Partitions): void {
    const views = [...map.nodes.values()].map(
      ({ node, states, isUp, ending }) =>
        `${node}=${states.map((state) => state?.[0] ?? '-').join('')}${isUp ? '' : ',down'}${ending ? `,${ending}` : ''}`,
    );
    this.say(`map ${views.join(' ')}`);
    // A node without data and without seeds takes the cluster for new.
    const hasFounded = held.size > 0 && !reports.isOn('created') && this.ledgers.some(({ initial }) => initial > 0);
    if (!hasFounded || options.join?.length !== 0) return;
    this.say('FOUNDS the cluster again');
    for (const ledger of this.ledgers) ledger.initial = 0;
  }

  /** With disks, a crash may take the own writes that were not synced. Without, those that no other copy has. */
  #excuseLosses(ended: Process): void {
    for (const ledger of this.ledgers) {
      if (this.plan.hasDisks) {
        for (const write of ledger.writes) write.mayBeLost ||= write.by === ended && !write.isOnDisk();
      } else if (ended.partitions?.held.has(ledger.partition) === true) {
        const stores = this.running.flatMap(({ partitions }) => {
          const held = partitions?.held.get(ledger.partition);
          return held?.state === 'serving' && held.copy?.node.isReady === true ? [held.copy.node.store] : [];
        });
        ledger.mayBeLost ||= stores.length === 0;
        for (const write of ledger.writes) write.mayBeLost ||= !stores.some((store) => ledger.has(store, write));
      }
    }
  }

  #optionsOf(name: string): NodeOptions {
    const { copies, hasDisks, repairAfterMs } = this.plan;
    const write: NodeLog['info'] = (context, message) => {
      if (message !== 'dialling again') this.say(`${message} ${JSON.stringify(context)}`);
      if ('code' in context && context.code === 'INTERNAL_ERROR')
        this.failure ??= new CheckFailed(`error: ${JSON.stringify(context)}`);
    };
    return {
      node: name,
      region: name.slice(0, 2),
      listen: '127.0.0.1:7400',
      advertise: [urlOf(name)],
      join: [...this.processes.keys()].filter((other) => other !== name).map(urlOf),
      partitions: this.ledgers.length,
      copies,
      repairAfterMs,
      weight: 1,
      maxMemory: 1e9,
      compress: false,
      eager: true,
      log: { debug: write, info: write, warn: write, error: write },
      ...(hasDisks && { data: folderOf(name) }),
    };
  }
}

/** Whether it is an expected error. The program has a `MerganserError` class of its own. */
export function hasCode(error: unknown): boolean {
  return error instanceof Error && error.name === 'MerganserError';
}

function urlOf(name: string): string {
  return `ws://${name}:7400`;
}

function folderOf(name: string): string {
  return `/simulated-disk-of-${name}`;
}
