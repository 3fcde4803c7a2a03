/**
 * Tests the limits of bounded counters under crashes. Nodes acknowledge operations to clients, and lose their last operations when
 * they crash. All acknowledged operations together, including lost ones, must stay within the limits. Nodes exchange whole states
 * and know only what they received from each other. A crashed node restarts with the data of the others, either as the same actor or
 * as a new one, which takes over the rights of its previous actor once it has received all of that actor's operations.
 */
import { describe, expect, it, vi } from 'vitest';
import * as type from '../../src/crdt/bounded/bounded.js';
import * as boundedRights from '../../src/crdt/bounded/bounded-rights.js';
import * as escrow from '../../src/crdt/bounded/escrow.js';
import { ALL_PARTS, rightsIn } from '../../src/crdt/bounded/escrow-parts.js';
import { VersionVector } from '../../src/crdt/version-vector.js';
import { NO_CLUSTER } from '../../src/store/replica/cluster-view.js';
import { Engine } from '../../src/store/engine.js';
import type * as initialRights from '../../src/store/data-types/escrow/initial-rights.js';
import { Random } from '../../src/testing/random.js';
import { extent, seeds } from '../runs.js';
import { EncodedFrame, translate } from './exchange.js';

const NAMES = ['mu', 'alpha', 'zeta'];

/**
 * Known bugs that the test must detect, with seeds whose worlds detected them. Few worlds do, so the search begins with these seeds. It
 * continues with all others if none is listed, or if a change of the code has changed the worlds.
 */
const BUGS = {
  'spends rights before another node knows the published limit': [1, 2, 3, 4],
  'claims the initial rights without asking the other nodes': [1, 3, 4, 7],
  'spends rights again that it may have spent before its crash': [12, 144],
  'counts rights as spent that it may have spent before its crash': [139, 216],
  'takes the rights of a crashed node': [4, 12, 13, 20],
  'counts received rights twice': [2, 3, 4, 5],
  'takes over rights of its previous actor without all of its operations': [256, 257],
  'takes over rights that its previous actor may have spent': [376, 381, 424],
  'forgets that a crashed node may have used a counter which no other node knows': [128, 471, 495],
} as const;
type Bug = keyof typeof BUGS;

/** The state that the replaced functions read. */
const injected = vi.hoisted(() => ({
  bug: undefined as string | undefined,
  dead: new Set<string>(),
  ahead: (_actor: number, _side: 'down' | 'up'): number => 0,
  owners: new Map<unknown, { readonly ownParts: number }>(),
}));

vi.mock('../../src/crdt/bounded/bounded-rights.js', async (original) => {
  const real = await original<typeof boundedRights>();
  const { rowsOf } = await import('../../src/crdt/bounded/bounded-state.js');
  return {
    ...real,
    rightsOf(...[slots, head, actor, side, ownRow]: Parameters<typeof real.rightsOf>): number {
      let rights = real.rightsOf(slots, head, actor, side, ownRow);
      if (injected.bug === 'counts received rights twice') rights += real.receivedRights(slots, head, actor, side);
      if (injected.bug !== 'takes the rights of a crashed node') return rights;
      for (const [other, row] of rowsOf(slots, head)) {
        if (other === actor || !injected.dead.has(slots.actors.get(other).node)) continue;
        const position = side === 'up' ? row.net : -row.net;
        rights += Math.max(0, real.rightsOf(slots, head, other, side) - position);
      }
      return rights;
    },
  };
});

vi.mock('../../src/store/data-types/escrow/initial-rights.js', async (original) => {
  const real = await original<typeof initialRights>();
  class InitialRights extends real.InitialRights {
    constructor(...[replica, ...rest]: ConstructorParameters<typeof initialRights.InitialRights>) {
      super(replica, ...rest);
      injected.owners.set(replica, this);
    }

    override lostIn(...args: Parameters<initialRights.InitialRights['lostIn']>): number {
      const isForgotten =
        injected.bug === 'forgets that a crashed node may have used a counter which no other node knows';
      return isForgotten ? 0 : super.lostIn(...args);
    }
  }
  return { ...real, InitialRights };
});

vi.mock('../../src/crdt/bounded/escrow.js', async (original) => {
  const real = await original<typeof escrow>();
  return {
    ...real,
    withTakeover(...[row, side, from, n]: Parameters<typeof real.withTakeover>): ReturnType<typeof real.withTakeover> {
      const more =
        injected.bug === 'takes over rights that its previous actor may have spent' ? injected.ahead(from, side) : 0;
      return real.withTakeover(row, side, from, n + more);
    },
    withCrashLosses(
      ...[row, bounds, lostOn]: Parameters<typeof real.withCrashLosses>
    ): ReturnType<typeof real.withCrashLosses> {
      if (injected.bug === 'spends rights again that it may have spent before its crash') return row;
      if (injected.bug !== 'counts rights as spent that it may have spent before its crash')
        return real.withCrashLosses(row, bounds, lostOn);
      const gone = (side: 'down' | 'up'): number =>
        real.isBounded(bounds, side) ? row[side].publishedLimit - real.position(row, side) : 0;
      return real.withChange(row, gone('up') - gone('down'));
    },
  };
});

interface Node {
  readonly index: number;
  readonly store: Engine;
  readonly incarnation: number;
  /** For each node, the operations that this node knows it to have, in this store's actor numbers. */
  readonly rows: VersionVector[];
  alive: boolean;
}

class World {
  readonly nodes: Node[] = [];
  readonly #random: Random;
  readonly #bounds: { min?: number; max?: number; initial?: number };
  /** The sum of the acknowledged operations, by counter. */
  readonly #acknowledged = new Map<string, number>();
  /** The counter that clients use now. */
  #key = 'k0';
  readonly #hasManyKeys: boolean;
  /** Whether nodes crash often and always return as new actors, which bugs of taking over rights need. */
  readonly #isRestless = injected.bug?.startsWith('takes') === true;
  /** Whether several nodes may be down at the same time. Then the acknowledged sum may exceed the limits, but no shown value may. */
  readonly #together: boolean;
  /** Number of acknowledged operations. */
  done = 0;
  now = 0;

  constructor(random: Random, together = false) {
    this.#random = random;
    this.#together = together;
    this.#hasManyKeys = !this.#isRestless && random.chance(50);
    injected.dead.clear();
    injected.owners.clear();
    this.#bounds = random.pick([
      { min: 0 },
      { min: 0, initial: 9 },
      { max: 9 },
      { min: -3, max: 6, initial: 2 },
      { min: 0, max: 9 },
    ]);
    for (let i = 0; i < NAMES.length; i++) this.nodes.push(this.#begin(i, 1));
    for (const node of this.nodes) node.store.increment('started');
    for (const from of this.nodes) for (const to of this.nodes) if (from !== to) this.#send(from, to);
    for (const from of this.nodes) for (const to of this.nodes) if (from !== to) this.#send(from, to);
  }

  step(): void {
    const random = this.#random;
    this.now += random.pick([1, 20, 400]);
    if (this.#hasManyKeys && random.chance(2)) this.#key = `k${this.now}`;
    const node = random.pick(this.nodes);
    const what = random.below(100);
    if (!node.alive) {
      if (what < (this.#isRestless ? 30 : 5)) this.#return(node);
    } else if (what < 55) this.#operate(node);
    else if (what < 72) this.#tend(node);
    else if (
      what < (this.#isRestless ? 85 : 95) ||
      this.nodes.filter(({ alive }) => !alive).length > (this.#together ? 1 : 0)
    ) {
      const to = random.pick(this.nodes);
      if (to !== node && to.alive) this.#send(node, to);
    } else this.#crash(node);
  }

  /** No part of the initial rights may have two owners. */
  checkOwners(): void {
    let owned = 0;
    for (const { store, alive } of this.nodes) {
      const own = alive ? (injected.owners.get(store.replica)?.ownParts ?? 0) : 0;
      if ((own & owned) !== 0) throw new Error('oversold: two nodes own the same part of the initial rights');
      owned |= own;
    }
  }

  /** Restarts all nodes, exchanges all data, and then uses up the rights on one side and on the other. */
  drain(): void {
    for (const node of this.nodes) if (!node.alive) this.#return(node);
    for (const sign of this.#random.chance(50) ? [1, -1] : [-1, 1]) {
      for (let round = 0; round < 12; round++) {
        this.now += 400;
        for (const node of this.nodes.slice()) {
          this.#tend(node);
          for (const to of this.nodes) if (to !== node) this.#send(node, to);
          const counter = node.store.bounded(this.#key, this.#bounds);
          this.#attempt(() => this.#change(node, sign, () => (sign > 0 ? counter.increment() : counter.decrement())));
        }
      }
    }
  }

  #tend({ store }: Node): void {
    const { cells, slots } = store.replica;
    injected.ahead = (actor, side) => {
      const head = cells.head(cells.find(type.bounded.tag, cells.encode(this.#key, 0), 0));
      const row = type.rowsOf(slots, head).get(actor) ?? escrow.EMPTY_ROW;
      return Math.max(0, row[side].publishedLimit - escrow.position(row, side));
    };
    store.runBackgroundWork(this.now);
  }

  #begin(index: number, incarnation: number): Node {
    const store = new Engine({
      node: NAMES[index] as string,
      incarnation,
      clock: () => 1_700_000_000_000 + this.now,
    });
    const node: Node = { index, store, incarnation, rows: NAMES.map(() => new VersionVector()), alive: true };
    const { replica } = store;
    const others = (): VersionVector[] => node.rows.filter((_, i) => i !== index);
    replica.host.cluster = {
      ...NO_CLUSTER,
      ensureBackedUp: (dot) =>
        injected.bug === 'spends rights before another node knows the published limit' ||
        others().some((row) => row.get(replica.self) >= dot),
      isKnownToAll: (dot) =>
        injected.bug === 'claims the initial rights without asking the other nodes' ||
        others().every((row) => row.get(replica.self) >= dot && replica.vv.covers(row)),
      receiversOfRights: () =>
        NAMES.map((name) =>
          replica.actors.actorOfIncarnation(name, replica.actors.newestIncarnation(name) ?? 0),
        ).filter((actor): actor is number => actor !== undefined && actor !== replica.self),
      servers: () =>
        this.nodes
          .filter((other) => other !== node && other.alive)
          .map(({ store: { replica } }) => replica.actors.get(0)),
      confirmEarlierWrites: () =>
        injected.bug === 'takes over rights of its previous actor without all of its operations' ||
        this.nodes.every(
          (other) => other.alive && replica.vv.covers(translate(other.store.replica.vv, other.store, store)),
        ),
      isFinal: (name, ended) =>
        ended < (this.nodes.find((other) => other.store.replica.node === name)?.incarnation ?? 0) &&
        replica.cluster.confirmEarlierWrites(),
      requestFinality: () => undefined,
    };
    return node;
  }

  /** Sends all data of `from` to `to`. The acknowledgement may be lost. */
  #send(from: Node, to: Node): void {
    if (!to.store.replica.vv.covers(translate(from.store.replica.vv, from.store, to.store)))
      to.store.replica.apply([new EncodedFrame(from.store).decodeFor(to.store)]);
    to.rows[from.index] = translate(from.store.replica.vv, from.store, to.store);
    if (this.#random.chance(60)) from.rows[to.index] = translate(to.store.replica.vv, to.store, from.store);
  }

  #crash(node: Node): void {
    node.alive = false;
    injected.dead.add(NAMES[node.index] as string);
  }

  /** Restarts a node as a new actor, or as the same one if all nodes that may have its operations are up. */
  #return(node: Node): void {
    const another = this.#isRestless || this.#random.chance(40);
    if (!another && !this.#together && this.nodes.some((other) => other !== node && !other.alive)) return;
    const next = this.#begin(node.index, node.incarnation + (another ? 1 : 0));
    this.nodes[node.index] = next;
    injected.dead.delete(NAMES[node.index] as string);
    for (const other of this.nodes) {
      if (other === next || !other.alive) continue;
      // A new actor may start while some links are down.
      if (another && this.#random.chance(50)) continue;
      next.store.replica.apply([new EncodedFrame(other.store).decodeFor(next.store)]);
      next.rows[other.index] = translate(other.store.replica.vv, other.store, next.store);
    }
    // Knowledge about the previous incarnation does not apply to the new one.
    for (const other of this.nodes) other.rows[next.index] = new VersionVector();
  }

  #operate(node: Node): void {
    const { store } = node;
    const counter = store.bounded(this.#key, this.#bounds);
    const n = this.#random.chance(60) ? 1 : this.#random.between(1, 4);
    const what = this.#random.below(100);
    this.#attempt(() => {
      if (what < 48) this.#change(node, n, () => counter.increment(n));
      else if (what < 96) this.#change(node, -n, () => counter.decrement(n));
      else if (what < 98) counter.transfer(this.#random.pick(NAMES), n);
      else counter.transferUp(this.#random.pick(NAMES), n);
    });
  }

  #attempt(operation: () => void): void {
    try {
      operation();
    } catch (error) {
      if (!['INSUFFICIENT_RIGHTS', 'BAD_ARGUMENT'].includes((error as { code: string }).code)) throw error;
    }
  }

  #change({ store }: Node, n: number, operation: () => void): void {
    operation();
    const acknowledged = (this.#acknowledged.get(this.#key) ?? this.initial) + n;
    this.#acknowledged.set(this.#key, acknowledged);
    this.done++;
    const { min = acknowledged, max = acknowledged } = this.#bounds;
    if (!this.#together && (acknowledged < min || acknowledged > max))
      throw new Error(`oversold: the acknowledged sum is ${acknowledged}, the limits are ${min} to ${max}`);
    const value = store.bounded(this.#key).value();
    if (value < (this.#bounds.min ?? value) || value > (this.#bounds.max ?? value))
      throw new Error(`the shown value ${value} is outside the limits`);
  }

  get initial(): number {
    const { min, max, initial } = this.#bounds;
    return initial ?? min ?? Math.min(0, max as number);
  }

  /** The rights of all nodes and the lost ones together must equal the distance between value and limit. */
  checkSums(): void {
    for (const { store, alive } of this.nodes) {
      if (!alive) continue;
      const { cells, slots } = store.replica;
      const head = cells.head(cells.find(type.bounded.tag, cells.encode(this.#key, 0), 0));
      const bounds = type.boundsOf(slots, head);
      if (bounds === undefined) continue;
      const unclaimed = ALL_PARTS & ~boundedRights.takenParts(slots, head);
      for (const side of escrow.SIDES) {
        const bound = side === 'down' ? bounds.min : bounds.max;
        if (bound === undefined) continue;
        const value = store.bounded(this.#key).value();
        let left = Math.abs(value - bound);
        left -= rightsIn(unclaimed, escrow.initialRights(bounds, side));
        for (const [actor, row] of type.rowsOf(slots, head)) {
          if (boundedRights.rightsOf(slots, head, actor, side) < escrow.position(row, side))
            throw new Error('oversold: a node has spent more rights than it had');
          left -=
            boundedRights.rightsOf(slots, head, actor, side) - (side === 'up' ? row.net : -row.net) + row[side].lost;
        }
        for (let actor = 0; actor < store.replica.actors.size; actor++)
          if (!type.rowsOf(slots, head).has(actor)) left -= boundedRights.rightsOf(slots, head, actor, side);
        if (left !== 0) throw new Error(`${left} rights are missing`);
      }
    }
  }
}

/** Returns the failure of the first failing world, and the number of operations acknowledged before it. */
function run(worlds: readonly number[], bug?: Bug): { failure: string | undefined; done: number } {
  let done = 0;
  injected.bug = bug;
  for (const seed of worlds) {
    const world = new World(Random.seeded(seed));
    try {
      for (let i = 0; i < 200; i++) {
        world.step();
        world.checkOwners();
      }
      world.drain();
      world.checkSums();
    } catch (error) {
      return { failure: `seed ${seed}: ${(error as Error).message}`, done };
    }
    done += world.done;
  }
  return { failure: undefined, done };
}

describe('a bounded counter', () => {
  /** Only the full extent has all worlds. */
  const DIVISOR = extent(12, 1);

  it('keeps all acknowledged operations within its limits when nodes crash one at a time', () => {
    // With the worlds that show the known bugs.
    const worlds = [...new Set([...seeds(120 / DIVISOR), ...Object.values(BUGS).flat()])];
    const { failure, done } = run(worlds);
    expect(failure).toBeUndefined();
    // Rights were available often enough.
    expect(done).toBeGreaterThan(17 * worlds.length);
  });

  it('shows no value outside its limits when several nodes crash at once', () => {
    let done = 0;
    for (const seed of seeds(60 / DIVISOR)) {
      const world = new World(Random.seeded(seed), true);
      for (let i = 0; i < 200; i++) world.step();
      world.drain();
      world.checkSums();
      done += world.done;
    }
    expect(done).toBeGreaterThan(1000 / DIVISOR);
  });

  it.each(Object.entries(BUGS))('is oversold if a node %s (known bug)', (bug, known) => {
    const { failure } = run([...known, ...seeds(2000)], bug as Bug);
    expect(failure).toMatch(/oversold|shown value|rights are missing/);
  });
});
