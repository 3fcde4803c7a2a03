/** Compares frames that wait for each other and are merged in one step with whole states merged one after the other. */
import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { VersionVector } from '../../src/crdt/version-vector.js';
import type { DecodedFrame } from '../../src/store/replica/frames/decoded-frame.js';
import { Engine } from '../../src/store/engine.js';
import { Random } from '../../src/testing/random.js';
import { extent, runs } from '../runs.js';
import { operate, replicate, stage, translate } from './exchange.js';

interface Parked {
  /** The version vector that the receiver needs. */
  readonly base: VersionVector;
  /** For the receiver. */
  readonly frame: DecodedFrame;
  /** The sender's whole state, for the store that merges one after the other. */
  readonly whole: DecodedFrame;
}

/** A peer with its link to the receiver. */
interface Sender {
  readonly store: Engine;
  sent: VersionVector;
  queue: Parked[];
}

/** Returns how many frames of each queue can be applied together: each actor needs a chain of frames that begins at `vv`. */
function satisfiable(queues: readonly Parked[][], vv: VersionVector): number[] {
  const prefixes = queues.map((queue) => queue.length);
  for (;;) {
    const frames = queues.flatMap((queue, i) => queue.slice(0, prefixes[i]));
    const cover = vv.clone();
    for (let moved = true; moved;) {
      moved = false;
      for (const { base, frame } of frames) {
        frame.top.dots.forEach((top, actor) => {
          if (base.get(actor) > cover.get(actor) || top <= cover.get(actor)) return;
          cover.set(actor, top);
          moved = true;
        });
      }
    }
    let stable = true;
    queues.forEach((queue, i) => {
      const stuck = queue.slice(0, prefixes[i]).findIndex(({ base }) => !cover.covers(base));
      if (stuck < 0) return;
      prefixes[i] = stuck;
      stable = false;
    });
    if (stable) return prefixes;
  }
}

class World {
  readonly #random: Random;
  readonly #senders: Sender[];
  readonly #receiver: Engine;
  readonly #naive: Engine;
  /** Receives the receiver's changes, to check that it forwards all of them. */
  readonly #next: Engine;
  /** The position in the receiver's changes feed up to which `#next` has them. */
  #forwarded = 0;
  /** How often frames were applied together of which none could be applied alone. */
  waited = 0;

  constructor(random: Random) {
    this.#random = random;
    let now = 1_700_000_000_000;
    const store = (node: string): Engine => new Engine({ node, incarnation: 1, clock: () => now++ });
    this.#receiver = store('m');
    this.#naive = store('naive');
    this.#next = store('next');
    this.#senders = ['z', 'a', 'q'].map((node) => ({ store: store(node), sent: new VersionVector(), queue: [] }));
  }

  step(): void {
    const random = this.#random;
    const sender = random.pick(this.#senders);
    const what = random.below(100);
    if (what < 45) operate(sender.store, random);
    else if (what < 55) operate(this.#receiver, random);
    else if (what < 75) replicate(random.pick(this.#senders).store, sender.store);
    else if (what < 90) this.#cut(sender);
    else if (what < 93) replicate(this.#receiver, sender.store);
    else if (what < 97) this.#collect();
    else this.drain();
  }

  drain(): void {
    const { replica } = this.#receiver;
    const prefixes = satisfiable(
      this.#senders.map(({ queue }) => queue),
      replica.vv,
    );
    const ready = this.#senders.flatMap(({ queue }, i) => queue.splice(0, prefixes[i]));
    if (ready.length === 0) return;
    if (ready.every(({ base }) => !replica.vv.covers(base))) this.waited++;
    replicate(this.#receiver, this.#naive);
    replica.apply(ready.map(({ frame }) => frame));
    for (const { whole } of ready) this.#naive.replica.apply([whole]);
    this.#agree(this.#naive);
    this.#forward();
  }

  /** Sends `#next` the cells of the changes feed, which must be sufficient. */
  #forward(): void {
    const { replica } = this.#receiver;
    const touched = new Set<number>();
    replica.changes.scan(this.#forwarded, (cell) => touched.add(cell));
    this.#forwarded = replica.changes.seal();
    const have = translate(this.#next.replica.vv, this.#next, this.#receiver);
    const full = !have.covers(replica.ghostFloor);
    const since = full ? undefined : have;
    this.#next.replica.apply([stage(this.#receiver, this.#next, since, full, (cell) => full || touched.has(cell))]);
    this.#agree(this.#next);
  }

  #agree(other: Engine): void {
    const [expected, actual] = [other, this.#receiver].map((db) => [db.vv(), db.keys(), db.digest()]);
    if (isDeepStrictEqual(actual, expected)) return;
    throw new Error(`the receiver is ${JSON.stringify(actual)}, not ${JSON.stringify(expected)}`);
  }

  /** Encodes the sender's own changes and some of others; the base covers those that are left out. */
  #cut(sender: Sender): void {
    const { store } = sender;
    const { replica } = store;
    const base = replica.vv.clone();
    const full = this.#random.chance(5) || !sender.sent.covers(replica.ghostFloor);
    for (let actor = 0; actor < base.dots.length; actor++) {
      if (full) base.set(actor, 0);
      else if (actor === 0 || this.#random.chance(30)) base.set(actor, sender.sent.get(actor));
    }
    sender.queue.push({
      base: translate(base, store, this.#receiver),
      frame: stage(store, this.#receiver, full ? undefined : base, full),
      whole: stage(store, this.#naive, undefined, full),
    });
    sender.sent.join(replica.vv);
  }

  /** One sender forgets removals that all replicas have seen, or only all senders. */
  #collect(): void {
    const { store } = this.#random.pick(this.#senders);
    const seen = store.replica.vv.clone();
    for (const other of this.#senders) seen.meet(translate(other.store.replica.vv, other.store, store));
    const stable = seen.clone();
    for (const other of [this.#receiver, this.#next]) stable.meet(translate(other.replica.vv, other, store));
    store.replica.ghosts.collect(this.#random.chance(50) ? seen : stable, stable);
  }
}

test('frames that wait for each other give the same result as whole states merged one after the other', async () => {
  let waited = 0;
  await fc.assert(
    fc.property(fc.integer(), (seed) => {
      const world = new World(Random.seeded(seed));
      for (let i = 0; i < 120; i++) world.step();
      world.drain();
      waited += world.waited;
    }),
    runs(extent(15, 300)),
  );
  expect(waited).toBeGreaterThan(0);
});
