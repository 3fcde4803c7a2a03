/** What clients were told about their writes to one key, and so what the key must show. */
import type { Store } from '../../../src/store/api/store.js';
import { type Outcome, outcomeOf } from '../clients.js';
import { type Excuse, excuse } from '../excuses.js';
import type { Period } from '../incidents.js';
import type { World } from '../world.js';
import { type Doubt, findUnexplained, sumOfAmounts } from './doubts.js';
import { readEverywhere } from './workload.js';

/** Its period lasts from the first delivery until the last answer. */
export interface Receipt extends Period {
  readonly what: string;
  readonly amount: number;
  /** Of each delivery. It is unknown until the answer. */
  readonly outcomes: Outcome[];
}

export class Receipts {
  readonly key: string;
  readonly #world: World;
  readonly #all = new Map<string, Receipt>();

  constructor(world: World, key: string) {
    this.#world = world;
    this.key = key;
  }

  get done(): Receipt[] {
    return [...this.#all.values()].filter(({ outcomes }) => outcomes.includes('done'));
  }

  get unknown(): Receipt[] {
    return [...this.#all.values()].filter(({ outcomes }) => !outcomes.includes('done') && outcomes.includes('unknown'));
  }

  /** Follows a new write. */
  send(what: string, write: Promise<unknown>, amount: number): Promise<Outcome> {
    return this.deliver(`${what} #${this.#all.size + 1}`, write, amount);
  }

  /** Follows a write with an id, which may be delivered several times. */
  deliver(id: string, write: Promise<unknown>, amount = 1): Promise<Outcome> {
    return this.follow(id, outcomeOf(this.#world, `${id} for ${this.key}`, write), amount);
  }

  async follow(what: string, outcome: Promise<Outcome>, amount = 1): Promise<Outcome> {
    const { exposure, loop } = this.#world;
    const receipt = this.#all.getOrInsert(what, { what, amount, from: loop.now, until: Infinity, outcomes: [] });
    const delivery = receipt.outcomes.push('unknown') - 1;
    receipt.outcomes[delivery] = await outcome;
    receipt.until = loop.now;
    exposure.sample();
    return outcome;
  }

  /** The writes that may count although they were not answered. */
  unanswered(): Doubt[] {
    return this.unknown.map(({ what, amount }) => ({ what, amount }));
  }

  /** The answered writes that may be missing. */
  losses(name: Excuse = 'unsaved write', applies = (write: Receipt) => this.mayBeLost(write)): Doubt[] {
    return this.done.filter(applies).map((write) => this.#doubt(write, -write.amount, name));
  }

  /** The writes that may count twice. */
  repeats(name: Excuse, applies: (write: Receipt) => boolean): Doubt[] {
    return [...this.done, ...this.unknown].filter(applies).map((write) => this.#doubt(write, write.amount, name));
  }

  mayBeLost(write: Period): boolean {
    return this.#world.exposure.mayBeLost(this.key, write);
  }

  /** Describes a copy of the sum that neither unanswered writes nor the doubts explain. */
  findWrongSum(read: (store: Store) => number, doubts: readonly Doubt[] = this.losses()): string | undefined {
    const copies = readEverywhere(this.#world, this.key, read);
    return findUnexplained(this.#world, this.key, copies, sumOfAmounts(this.done), [...this.unanswered(), ...doubts]);
  }

  /** Describes an answered write that a copy lacks, or a refused one that it has. `read` returns their ids. */
  findWrongId(read: (store: Store) => readonly unknown[]): string | undefined {
    for (const { node, value } of readEverywhere(this.#world, this.key, (store) => new Set(read(store))))
      for (const write of this.#all.values()) {
        const { what, outcomes } = write;
        if (value.has(what) && outcomes.every((one) => one === 'refused'))
          return `${this.key} at ${node} has the refused ${what}`;
        if (value.has(what) || !outcomes.includes('done')) continue;
        if (!excuse(this.#world, 'unsaved write', `${what} for ${this.key}`, this.mayBeLost(write)))
          return `${this.key} at ${node} lacks ${what}`;
      }
    return undefined;
  }

  #doubt({ what }: Receipt, amount: number, name: Excuse): Doubt {
    return { what: `${what} for ${this.key}`, amount, excuse: name };
  }
}
