/**
 * The chaos run with partitions (docs/internals/chaos.md): several processes per region, with data folders. A fault begins soon
 * after the previous one has ended, while the partitions still move back.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { NodeStatus } from '../../src/node/cluster/status.js';
import { Random } from '../../src/testing/random.js';
import { BackgroundErrors } from '../../test/processes/background-errors.js';
import type { RegionProcess } from '../../test/processes/region-process.js';
import { PartitionClients } from './partition-clients.js';
import { type PartitionChaosOptions, type PartitionNodes, prepareNodes } from './partition-nodes.js';
import { PartitionSessionClient } from './partition-session.js';

const FAULTS = ['kill', 'halves', 'pause', 'one left', 'kill all'] as const;
type Fault = (typeof FAULTS)[number];
const SETTLE_MS = 90_000;

export interface PartitionChaosOutcome {
  readonly seed: number;
  readonly faults: readonly Fault[];
  readonly writes: number;
  readonly acknowledged: number;
  readonly reads: number;
  readonly violations: readonly string[];
}

export async function partitionChaos(options: PartitionChaosOptions): Promise<PartitionChaosOutcome> {
  const errors = new BackgroundErrors();
  const nodes = await prepareNodes(options, (reason) => errors.raise(reason));
  const ended = new AbortController();
  const abandon = (): void => nodes.processes.forEach((one) => one.abandon());
  process.once('exit', abandon);
  try {
    return await errors.interrupt(new Run(nodes, options, ended.signal).drive());
  } finally {
    ended.abort();
    await Promise.all([...nodes.processes.values()].map((one) => one.kill()));
    process.off('exit', abandon);
    await nodes.mesh.close();
  }
}

class Run {
  readonly #nodes: PartitionNodes;
  readonly #options: PartitionChaosOptions;
  readonly #ended: AbortSignal;
  readonly #random: Random;
  readonly #clients = new PartitionClients();
  readonly #urls: readonly string[];
  #session: PartitionSessionClient | undefined;

  constructor(nodes: PartitionNodes, options: PartitionChaosOptions, ended: AbortSignal) {
    this.#nodes = nodes;
    this.#options = options;
    this.#ended = ended;
    this.#random = Random.seeded(options.seed);
    this.#urls = [...nodes.processes.values()].map(({ url }) => url);
  }

  async drive(): Promise<PartitionChaosOutcome> {
    const { seed, seconds, say } = this.#options;
    const clients = this.#clients;
    const processes = [...this.#nodes.processes.values()];
    await processes[0]?.start();
    await processes[0]?.bootstrap();
    await Promise.all(processes.slice(1).map((one) => one.start()));
    await this.#settle();
    await clients.writeFirstKeys(this.#urls[0] as string);
    await this.#settle();
    // Each disk syncs the writes of other nodes within a second.
    await this.#sleep(2_000);
    const healed = new AbortController();
    const stop = AbortSignal.any([healed.signal, this.#ended]);
    const loops = this.#urls.map((url, i) => clients.run(url, Random.seeded(seed * 1000 + i), stop));
    const session = (this.#session = new PartitionSessionClient(this.#urls));
    this.#ended.addEventListener('abort', () => void session.close().catch(() => undefined));
    session.start(stop);
    const faults: Fault[] = [];
    for (const end = performance.now() + seconds * 1000; performance.now() < end;) {
      await this.#sleep(this.#random.below(3_000));
      const fault = FAULTS[(seed + faults.length) % FAULTS.length] as Fault;
      faults.push(fault);
      await this.#apply(fault);
    }
    say?.('everything is healed');
    healed.abort();
    await Promise.all(loops);
    await this.#settle();
    const { isAcknowledged, reads, violations } = clients;
    return {
      seed,
      faults,
      writes: isAcknowledged.length,
      acknowledged: isAcknowledged.filter(Boolean).length,
      reads,
      violations,
    };
  }

  async #apply(fault: Fault): Promise<void> {
    const { mesh, processes } = this.#nodes;
    const names = this.#chooseVictims(fault);
    const victims = names.map((name) => processes.get(name) as RegionProcess);
    // A silent node counts as down after eight seconds.
    const ms = this.#random.pick(fault === 'kill all' ? [300] : [1_000, 4_000, 9_000]);
    this.#options.say?.(`${fault}: ${names.join(', ')} for ${ms} ms`);
    if (fault === 'halves') {
      const rest = [...processes.keys()].filter((name) => !names.includes(name));
      const links = names.flatMap((one) => rest.map((other) => mesh.link(mesh.nameOf(one, other))));
      const mode = this.#random.pick(['reset', 'silence'] as const);
      for (const link of links) link.cut(mode);
      await this.#sleep(ms);
      for (const link of links) link.heal();
    } else if (fault === 'pause') {
      for (const victim of victims) victim.pause();
      await this.#sleep(ms);
      for (const victim of victims) victim.resume();
    } else {
      await Promise.all(victims.map((victim) => victim.kill()));
      await this.#sleep(ms);
      for (const victim of victims) victim.spawn();
      // Wait only until they have opened their copies, so that the next fault can strike their moves.
      const deadline = performance.now() + SETTLE_MS;
      for (const { url } of victims)
        while (!hasJoined(await statusAt(url)) && performance.now() < deadline) await this.#sleep(200);
    }
  }

  #chooseVictims(fault: Fault): string[] {
    const { processes } = this.#nodes;
    const all = [...processes.keys()];
    const one = this.#random.pick(all);
    const neighbours = all.filter((name) => name !== one && processes.get(name)?.region === processes.get(one)?.region);
    if (fault === 'kill all') return all;
    if (fault === 'one left') return neighbours;
    return fault === 'halves' ? neighbours.slice(0, Math.ceil(neighbours.length / 2)) : [one];
  }

  /** Waits until each node has exactly its share, and answers all keys correctly. */
  async #settle(): Promise<void> {
    const deadline = performance.now() + SETTLE_MS;
    for (;;) {
      const problem =
        (await this.#findUnbalanced()) ??
        (await this.#session?.findWrongKey((path) => this.#clients.readAt(this.#urls, path))) ??
        (await this.#clients.findWrongKey(this.#urls));
      if (problem === undefined) return;
      if (performance.now() > deadline) return void this.#clients.violations.push(problem);
      await this.#sleep(500);
    }
  }

  async #findUnbalanced(): Promise<string | undefined> {
    for (const [name, { url }] of this.#nodes.processes) {
      const { ready, joining, partitions } = (await statusAt(url)) ?? {};
      const seesAll = partitions?.nodes.filter(({ isUp }) => isUp).length === this.#urls.length;
      if (ready !== true || !seesAll || !partitions.isBalanced)
        return `${name} has not settled: ${joining ?? JSON.stringify(partitions)}`;
    }
    return undefined;
  }

  #sleep(ms: number): Promise<void> {
    return sleep(ms, undefined, { signal: this.#ended });
  }
}

function hasJoined(status: Partial<NodeStatus> | undefined): boolean {
  return (status?.partitions?.nodes.length ?? 0) > 0;
}

/** Undefined if the node does not answer. */
function statusAt(url: string): Promise<Partial<NodeStatus> | undefined> {
  return fetch(`${url}/status`, { signal: AbortSignal.timeout(5_000) })
    .then((response) => response.json() as Promise<Partial<NodeStatus>>)
    .catch(() => undefined);
}
