/** Programs in the processes of the nodes write to their stores. No write is lost without cause, or doubled. */
import { CheckFailed } from '../../../src/testing/simulator/check-failed.js';
import { excuse } from '../excuses.js';
import { hasCode, type Holding, holdingsOf, type Process, type World } from '../world.js';
import { Ledger } from './ledger.js';
import type { Workload } from './workload.js';

const ROUND_MS = 200;

export const embedded: Workload = async (world) => {
  const programs = new Programs(world);
  await programs.writeFirstData();
  world.onCrash.add((process, _, losesFolder) => programs.noteCrash(process, losesFolder));
  world.onMap.add((process) => programs.noteMap(process));
  world.runIn(world.loop.operator, async () => {
    for (;;) {
      for (const process of world.running)
        if (process.pausedUntil <= world.loop.now) world.runIn(process, () => programs.act(process));
      await world.loop.pass(world.random.below(2 * ROUND_MS));
    }
  });
  return async () => programs.checkFinal();
};

class Programs {
  readonly #world: World;
  readonly #ledgers: readonly Ledger[];
  /** The holdings that each program has used, by their parts. */
  readonly #used = new WeakMap<Process, Map<object, Holding>>();

  constructor(world: World) {
    const { partitions } = world.plan;
    this.#world = world;
    this.#ledgers = Array.from({ length: partitions }, (_, partition) => new Ledger(partition, partitions));
  }

  async writeFirstData(): Promise<void> {
    const { loop, plan, random, running } = this.#world;
    const areSaved: (() => boolean)[] = [];
    for (const process of running)
      await loop.call(process, () => {
        for (const { partition, node, parts } of holdingsOf(process)) {
          const ledger = this.#ledgers[partition] as Ledger;
          const count = plan.hasLargePartition && partition === 0 ? 2_000 : 10;
          while (ledger.writes.length < count) ledger.write(node.store, loop.operator, random);
          const { dot } = parts.engine;
          areSaved.push(() => parts.driver.isOnDisk?.(dot) !== false);
        }
      });
    await loop.pass(2_000);
    // No crash may take these writes, and a slow disk needs longer for them.
    while (plan.diskRate !== undefined && !areSaved.every((isSaved) => isSaved())) await loop.pass(ROUND_MS);
    const hasAll = (process: Process): boolean =>
      holdingsOf(process).every(({ partition, node }) => {
        const ledger = this.#ledgers[partition] as Ledger;
        return loop.inspect(process, () => ledger.has(node.store, ledger.writes.at(-1)!));
      });
    // A slow link too needs longer.
    if (plan.linkRate !== undefined && plan.hasLargePartition && plan.partitions > 1)
      for (const end = loop.now + 60_000; loop.now < end && !running.every(hasAll);) await loop.pass(ROUND_MS);
    // Without partitions, a node that reaches no other one serves what it has.
    if (plan.partitions > 1) for (const ledger of this.#ledgers) ledger.initial = ledger.writes.length;
  }

  /** Reads all holdings. Writes to one of them, or to one that has served earlier, as a stale program would. */
  act(process: Process): void {
    const used = this.#used.get(process) ?? new Map<object, Holding>();
    this.#used.set(process, used);
    for (const holding of holdingsOf(process)) {
      used.set(holding.parts, holding);
      this.#ledgerOf(holding).checkServing(holding.node.store, process.name);
    }
    if (used.size > 0) this.#write(process, this.#world.random.pick([...used.values()]));
  }

  noteMap(process: Process): void {
    const { held, options, reports } = process.partitions!;
    // The last writes of a copy are the ones most at risk.
    for (const { state, copy } of held.values())
      if (state === 'dropping' && copy !== undefined) this.#world.runIn(process, () => this.#write(process, copy));
    // A node without data and without seeds takes the cluster for new.
    if (held.size > 0 && !reports.isOn('created') && options.join?.length === 0)
      for (const { partition } of this.#ledgers) this.#world.emptiedPartitions.add(partition);
  }

  /** A crash may take the writes that no other copy has, unless the disk of their own node had confirmed them. */
  noteCrash(ended: Process, losesFolder: boolean): void {
    for (const ledger of this.#ledgers) {
      const hasFolder = this.#world.plan.hasDisks && !losesFolder;
      if (hasFolder) for (const write of ledger.writes) write.isUnsaved ||= write.by === ended && !write.isOnDisk();
      if (!hasFolder && !(ended.partitions?.held.has(ledger.partition) ?? ended.node !== undefined)) continue;
      const survivors = this.#world.survivorsOf(ledger.partition);
      for (const write of ledger.writes)
        write.mayBeLost ||= (!hasFolder || write.isUnsaved) && !survivors.some(({ store }) => ledger.has(store, write));
    }
  }

  checkFinal(): void {
    for (const process of this.#world.running)
      for (const holding of holdingsOf(process))
        this.#world.loop.inspect(process, () =>
          this.#ledgerOf(holding).checkFinal(this.#world, holding.node.store, process.name),
        );
  }

  #ledgerOf({ partition }: Holding): Ledger {
    const ledger = this.#ledgers[partition] as Ledger;
    if (this.#world.emptiedPartitions.has(partition)) ledger.initial = 0;
    return ledger;
  }

  #write(process: Process, holding: Holding): void {
    if (this.#world.isHealed) return;
    const { partition, node, parts } = holding;
    const isDropped = process.partitions !== undefined && process.partitions.held.get(partition)?.copy !== holding;
    if (isDropped) this.#used.get(process)?.delete(parts);
    try {
      const write = this.#ledgerOf(holding).write(node.store, process, this.#world.random);
      const { dot } = parts.engine;
      write.isOnDisk = () => parts.driver.isOnDisk?.(dot) === true;
      this.#world.say(`write ${write.id} to partition ${partition}`);
      this.#world.loops.rounds++;
    } catch (error) {
      if (!hasCode(error)) throw error;
      const isServing = process.isEnding !== true && holdingsOf(process).some((one) => one.parts === parts);
      const isFull = error.code === 'OUT_OF_MEMORY' && this.#world.mayHaveBeenFull(this.#world.loop.now);
      const what = `the write in ${process.name} at ${this.#world.loop.now.toFixed(1)}`;
      if (!isServing || parts.engine.isFenced || excuse(this.#world, 'full', what, isFull)) return;
      throw new CheckFailed(`serves: ${process.name} is ready, but refuses its own program: ${error.message}`);
    }
    if (isDropped) throw new CheckFailed(`dropped: ${process.name} wrote to a dropped copy of partition ${partition}`);
  }
}
