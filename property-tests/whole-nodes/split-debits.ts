/** A split node accepts the debits that its rights cover. */
import { hasCode, type Process, type World } from './world.js';

const CREDIT = 1_000;
const LIMITS = { min: 0 };
/** Enough for one of them to be in each partition. */
const KEYS = 12;

export class SplitDebits {
  readonly #world: World;
  /** By node: the balance into which only it has paid. */
  readonly #keys = new Map<string, string>();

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
        this.#keys.set(name, key);
      });
  }

  /** Call it after the orderly stop of a node, while no fault is under way. */
  async expectSale(name: string): Promise<void> {
    const world = this.#world;
    const key = this.#keys.get(name);
    if (key === undefined) return;
    await world.eventually('sellable', async () => {
      // The partition may have moved to another split node.
      for (const process of world.running.filter(({ layout }) => layout === world.plan.partitions))
        if (await this.#debit(process, key)) return undefined;
      return `${name} refuses a covered debit during a split`;
    });
    world.noteTrial('debit in a split');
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
