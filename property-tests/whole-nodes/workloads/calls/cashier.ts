/** A client that takes what an account owes, while switches add to it. The takes and the rest add up to the calls. */
import type { Database } from '../../../../src/client/index.js';
import { Client, outcomeOf } from '../../clients.js';
import type { World } from '../../world.js';
import { type Doubt, findUnexplained } from '../doubts.js';
import { Takes } from '../takes.js';
import { readEverywhere } from '../workload.js';
import type { Account, Call } from './account.js';
import { sumOf } from './documents.js';

export class Cashier {
  readonly #world: World;
  readonly #client: Client;
  readonly #key: string;
  readonly #takes: Takes;
  #db!: Database;
  #movedAt = -1;

  constructor(world: World, account: Account) {
    this.#world = world;
    this.#client = new Client(world, 'cashier');
    this.#key = account.key('due');
    this.#takes = new Takes(world, this.#key);
  }

  async run(): Promise<void> {
    this.#db = await this.#client.connect();
    this.#db.on('connected', ({ known }) => {
      if (!known) this.#movedAt = this.#world.loop.now;
    });
    this.#client.repeat(2_000, () => outcomeOf(this.#world, 'take', this.#takes.take(this.#db)));
  }

  /** @param calls those that count */
  async check(calls: readonly Call[], mayArriveTwice: (call: Call) => boolean): Promise<void> {
    const [world, key, takes] = [this.#world, this.#key, this.#takes];
    const rest = sumOf(calls.map(({ price }) => price)) - takes.sum;
    const findDoubts = (): Doubt[] => {
      const doubts = [...takes.undelivered(), ...takes.repeatable(({ from }) => this.#mayBeUndone(from))];
      const duplicates = doubts.length === 0 ? [] : calls.filter(mayArriveTwice);
      return [
        ...doubts,
        ...takes.corrections(duplicates.map(({ id, price }) => ({ what: `call ${id}`, amount: price }))),
      ];
    };
    await world.eventually('taken', () => {
      const copies = readEverywhere(world, key, (store) => store.counter(key).value());
      return findUnexplained(world, key, copies, rest, findDoubts());
    });
    if (findDoubts().length === 0 && takes.sum > 0) world.noteTrial('take');
    await this.#client.run(() => this.#db.close());
  }

  /** A crash can lose a take, and another node may not have received it before the next one. */
  #mayBeUndone(from: number): boolean {
    const world = this.#world;
    const mayHaveMoved =
      world.plan.partitions > 1 ? world.wasUnsettled({ from, until: Infinity }) : this.#movedAt >= from;
    return mayHaveMoved || world.incidents.hasCrashSince(from);
  }
}
