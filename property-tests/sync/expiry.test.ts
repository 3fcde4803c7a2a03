/**
 * Keys that expire, while links break and a clock is set. All regions write to the same keys and extend their expiry. A
 * key must then exist, with everything that was written to it, until the last expiry that any region has given it, and
 * must leave nothing behind after that.
 */
import { describe, expect, it } from 'vitest';
import { EXPIRED, INTERNAL } from '../../src/store/replica/cells/cells.js';
import type { Engine } from '../../src/store/engine.js';
import type { Random } from '../../src/testing/random.js';
import type { LabNode } from '../../test/sync/lab.js';
import { findsBug, HEARTBEAT_MS, must, QUIET_MS, smallestBug, ThreeRegions } from './three-regions.js';
import { extent } from '../runs.js';

const HOUR = 3_600_000;
/** Each write and each extension gives a key this much time, so the latest one decides. */
const TTL = 1500;

interface KeyKind {
  write(this: void, store: Engine, key: string, mark: string): void;
  /** Whether the key has everything that was written with these marks. */
  has(this: void, store: Engine, key: string, marks: readonly string[]): boolean;
}

const EXPIRY = { ttl: TTL };

const KINDS: Readonly<Record<string, KeyKind>> = {
  set: {
    write: (store, key, mark) => store.set(key).add(mark, EXPIRY),
    has: (store, key, marks) => marks.every((mark) => store.set(key).has(mark)),
  },
  map: {
    write: (store, key, mark) => store.map(key).set(mark, 1, EXPIRY),
    has: (store, key, marks) => marks.every((mark) => store.map(key).has(mark)),
  },
  counter: {
    write: (store, key) => store.counter(key).increment(1, EXPIRY),
    has: (store, key, marks) => store.counter(key).value() >= marks.length,
  },
  register: {
    write: (store, key, mark) => store.register(key).set(mark, EXPIRY),
    has: (store, key) => store.register(key).get() !== undefined,
  },
};

/** The true state of a key, which no region knows. */
interface Truth {
  until: number;
  marks: string[];
}

/** Known bugs, which the test must detect. */
const BUGS: Readonly<Record<string, (node: LabNode) => void>> = {
  'removes a key although another region may have extended it': ({ store }) => {
    store.replica.cluster.horizon = () => ({ wall: Infinity, monotonic: Infinity });
  },
  'ends keys by a clock that is set': ({ store }) => {
    const { expiryIndex, clock } = store.replica;
    expiryIndex.clock.now = () => clock.wall;
  },
  'drops expired content without telling other regions': ({ store }) => {
    const { replica } = store;
    const deliver = store.notifyWatchers.bind(store);
    store.notifyWatchers = () => {
      deliver();
      replica.cells.forEach((cell) => {
        if ((replica.cells.flags(cell) & EXPIRED) !== 0) replica.cells.setHead(cell, 0);
      });
    };
  },
};

class World {
  readonly #random: Random;
  readonly #regions: ThreeRegions;
  readonly #truths = new Map<string, Truth>();
  #marks = 0;

  constructor(random: Random, bug: (node: LabNode) => void) {
    this.#random = random;
    this.#regions = new ThreeRegions(bug);
  }

  run(): void {
    for (let round = 0; round < 4; round++) {
      for (let i = 0; i < 30; i++) this.#step();
      this.#regions.heal();
      this.#check();
    }
    this.#regions.lab.run(2 * TTL + QUIET_MS);
    for (const node of this.#regions.nodes) {
      let cells = 0;
      // The mark of the version gate stays.
      node.store.replica.cells.forEach((cell) => (cells += node.store.replica.cells.hasFlag(cell, INTERNAL) ? 0 : 1));
      must(cells === 0, `${cells} cells are left`);
      must(node.store.digest() === this.#regions.nodes[0]?.store.digest(), 'the regions differ');
    }
  }

  #step(): void {
    const node = this.#random.pick(this.#regions.nodes);
    const action = this.#random.below(10);
    if (action < 6) this.#write(node);
    else if (action < 8) this.#regions.toggle(this.#random);
    else if (action === 8) this.#setClock(this.#regions.nodes[1] as LabNode, this.#random.pick([0, HOUR, -HOUR]));
    this.#regions.lab.run(this.#random.between(1, 20) * 10);
  }

  /** Writes to a key, or extends it. A region that considers a key over leaves it alone until it is over everywhere. */
  #write({ store }: LabNode): void {
    const [name, kind] = this.#random.pick(Object.entries(KINDS));
    const truth = this.#truths.get(name);
    const isShown = store.type(name) !== undefined;
    const isOver = truth === undefined || truth.until <= this.#regions.lab.now;
    must(!(isShown && isOver), `${name} is shown after its end`);
    if (!isShown && !isOver) return;
    const until = this.#regions.lab.now + TTL;
    // The extension of a register ends with its value, which another region may have replaced.
    const isReplaced = name === 'register' && store.register<string>(name).values().join() !== truth?.marks.at(-1);
    if (isShown && this.#random.chance(50) && !isReplaced) store.expire(name, TTL);
    else {
      const mark = `${this.#marks++}`;
      kind.write(store, name, mark);
      if (isOver) this.#truths.set(name, { until, marks: [mark] });
      else truth.marks.push(mark);
    }
    (this.#truths.get(name) as Truth).until = until;
  }

  /**
   * Sets the clock of a node that is connected, until the others have contradicted the new time. A node without a
   * connection must believe its clock, and new keys then end by it.
   */
  #setClock(node: LabNode, ahead: number): void {
    if (!this.#regions.hasLink(node)) return;
    node.ahead = ahead;
    this.#regions.lab.run(2 * HEARTBEAT_MS);
  }

  /** Compares all regions with the truth, while they are connected. */
  #check(): void {
    for (const [name, { until, marks }] of this.#truths) {
      for (const { store } of this.#regions.nodes) {
        const isShown = store.type(name) !== undefined;
        must(
          isShown === until > this.#regions.lab.now,
          `${name} is ${isShown ? 'shown' : 'gone'} ${until - this.#regions.lab.now} ms before its end`,
        );
        must(!isShown || (KINDS[name] as KeyKind).has(store, name, marks), `${name} has lost a write`);
      }
    }
  }
}

const NOTHING = (): void => undefined;

describe('keys with an expiry, written in several regions', () => {
  it('exist until the last time that any region has given them', async () => {
    expect(await smallestBug(extent(3, 40, 10), (random) => new World(random, NOTHING).run())).toBeUndefined();
  });

  it.each(Object.entries(BUGS))('are ended wrongly by a node that %s', (_, bug) => {
    expect(findsBug((random) => new World(random, bug).run())).toBe(true);
  });
});
