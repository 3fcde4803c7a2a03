/** A split node accepts the debits that its rights cover. */
import { hasCode, type Holding, holdingsOf, type Process, type World } from './world.js';

const CREDIT = 1_000;
const LIMITS = { min: 0 };
/** Enough for one of them to be in each partition. */
const KEYS = 12;

export class SplitDebits {
  readonly #world: World;
  /** By node: the balance into which only it has paid, and its copy of that. */
  readonly #balances = new Map<string, { readonly key: string; readonly copy: Holding }>();

  constructor(world: World) {
    this.#world = world;
  }

  async payIn(): Promise<void> {
    const { loop, plan, running } = this.#world;
    for (const process of running)
      await loop.call(process, () => {
        const { name, node, partitions } = process;
        const keys = Array.from({ length: KEYS }, (_, i) => `prepaid/${plan.partitions}/${name}/${i}`);
        const key = keys.find((one) => partitions === undefined || partitions.local(partitions.of(one)) !== undefined);
        if (key === undefined) return;
        node!.storeOf(key).bounded(key, LIMITS).increment(CREDIT);
        const copy = holdingsOf(process).find(({ partition }) => partition === (partitions?.of(key) ?? 0))!;
        this.#balances.set(name, { key, copy });
      });
  }

  /** Call it after the orderly stop of a node, while no fault is under way. */
  async expectSale(name: string): Promise<void> {
    const world = this.#world;
    const balance = this.#balances.get(name);
    // A copy that was dropped before the stop has left its rights to a node of the old layout.
    if (balance === undefined || balance.copy.parts.replicator.membership.own.state === 'closed') return;
    await world.eventually('sellable', async () => {
      // The partition may have moved to another split node.
      for (const process of world.running.filter(({ layout }) => layout === world.plan.partitions))
        if (await this.#debit(process, balance.key)) return undefined;
      if (this.#hasMovedToLoneCopy(name, balance.key)) return undefined;
      return `${name} refuses a covered debit during a split`;
    });
    world.noteTrial('debit in a split');
  }

  /** A copy without peers cannot reserve the rights that it has received, but they must have reached it. */
  #hasMovedToLoneCopy(name: string, key: string): boolean {
    const { loop, plan, program, running } = this.#world;
    const copyAt = (process: Process): Holding | undefined =>
      holdingsOf(process).find(({ partition }) => partition === process.partitions?.of(key));
    const [holder, ...others] = running.filter((one) => one.layout === plan.partitions && copyAt(one) !== undefined);
    if (holder === undefined || holder.name === name || others.length > 0) return false;
    const { receivedRights } = program.import('crdt/bounded/bounded-rights.js');
    const { cells, self, slots } = copyAt(holder)!.parts.engine.replica;
    const received = (cell: number): number => receivedRights(slots, cells.head(cell), self, 'down');
    return loop.inspect(holder, () => cells.cellsOfKey(key).some((cell) => received(cell) >= CREDIT / 10));
  }

  #debit(process: Process, key: string): Promise<boolean> {
    return this.#world.loop.call(process, () => {
      if (process.isReady !== true) return false;
      try {
        process
          .node!.storeOf(key)
          .bounded(key, LIMITS)
          .decrement(CREDIT / 10);
        return true;
      } catch (error) {
        if (hasCode(error)) return false;
        throw error;
      }
    });
  }
}
