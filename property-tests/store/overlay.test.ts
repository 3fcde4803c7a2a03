/**
 * Compares large frames that are merged lazily, when their cells are read or later, with the same frames merged at once.
 * Snapshots of the lazy store must keep showing the values that the other one had at their moment.
 */
import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { MerganserError } from '../../src/base/error.js';
import type { BuiltIn as TypeName } from '../../src/crdt/crdt.js';
import { TYPE_NAMES } from '../../src/crdt/schema.js';
import { Engine } from '../../src/store/engine.js';
import type { Counter } from '../../src/store/data-types/handles/counter.js';
import type { SetHandle } from '../../src/store/data-types/handles/set.js';
import type { Snapshot } from '../../src/store/features/snapshots/snapshot.js';
import type { DecodedFrame } from '../../src/store/replica/frames/decoded-frame.js';
import { Random } from '../../src/testing/random.js';
import { onStoreOf } from '../../src/testing/subjects.js';
import { extent, runs } from '../runs.js';
import { EncodedFrame, KEYS, keyOf, operate, replicate, stage, translate } from './exchange.js';

/** Reads keys through new handles and through stored ones. */
class Reader {
  readonly #store: Engine;
  readonly #counters = new Map<string, Counter>();
  readonly #sets = new Map<string, SetHandle>();

  constructor(store: Engine) {
    this.#store = store;
  }

  counter(key: string): Counter {
    const kept = this.#counters.get(key) ?? this.#store.counter(key);
    this.#counters.set(key, kept);
    return kept;
  }

  #set(key: string): SetHandle {
    const kept = this.#sets.get(key) ?? this.#store.set(key);
    this.#sets.set(key, kept);
    return kept;
  }

  read(type: TypeName, key: string): unknown {
    const store = this.#store;
    switch (type) {
      case 'counter':
        return this.counter(key).value();
      case 'gauge':
        return [store.gauge(key).value(), store.gauge(key).share()];
      case 'register':
        return store.register(key).values();
      case 'set': {
        const set = this.#set(key);
        return [KEYS.map((element) => set.has(element)), set.size(), set.values().toSorted()];
      }
      case 'map': {
        const map = store.map(key);
        return [map.value(), map.size(), KEYS.map((field) => [map.get(field), map.type(field)])];
      }
      case 'sorted': {
        const sorted = store.sorted(key);
        return [sorted.range(0, 10), sorted.size(), KEYS.map((member) => [sorted.rank(member), sorted.score(member)])];
      }
      case 'log':
        return store.log(key).last(10);
      case 'stream':
        return [store.stream(key).last(10), store.stream(key).size(), store.stream(key).group('g').pending()];
      case 'window':
        return [0, 10, 20, 30, 40, 50].map((at) => store.window(key, { bucket: 10 }).sum(at, at + 10));
      case 'bounded':
        return [store.bounded(key).value(), store.bounded(key).available()];
      case 'doc':
        return store.doc(key).toJSON();
      case 'presence':
        return [store.presence(key).count(), store.presence(key).members()];
      default:
        return onStoreOf(type).value(store, key, undefined);
    }
  }
}

/** Returns the value, or the code of the error. */
function outcome(work: () => unknown): unknown {
  try {
    return work();
  } catch (error) {
    if (!(error instanceof MerganserError)) throw error;
    return error.code;
  }
}

interface Transfer {
  readonly frame: EncodedFrame;
  readonly parts: Generator<undefined, DecodedFrame, undefined>;
}

/** An open snapshot, and the keys and values of its moment. */
interface Kept {
  readonly snapshot: Snapshot;
  readonly keys: readonly string[];
  readonly values: readonly unknown[];
}

class World {
  readonly #random: Random;
  readonly #shared: boolean;
  readonly #senders: Engine[];
  readonly #lazy: Engine;
  readonly #reader: Reader;
  readonly #eager: Engine;
  /** Receives the changes of `#lazy`, to check that it forwards all of them. */
  readonly #next: Engine;
  /** The position in the changes feed of `#lazy` up to which `#next` has them. */
  #forwarded = 0;
  readonly #transfers: Transfer[] = [];
  readonly #readers: Map<Engine, Reader>;
  readonly #keys: (readonly [TypeName, string])[];
  /** The last values that watchers of `#lazy` read. */
  readonly #shown: unknown[] = [];
  /** Number of steps that began while a frame was not completely merged. */
  overlaid = 0;
  readonly #hasSnapshots: boolean;
  /** Open snapshots, each with the values of its moment. */
  readonly #snapshots: Kept[] = [];

  constructor(random: Random, hasSnapshots: boolean) {
    this.#random = random;
    this.#shared = random.chance(40);
    this.#hasSnapshots = hasSnapshots;
    const clock = (): (() => number) => {
      let now = 1_700_000_000_000;
      return () => now++;
    };
    const store = (node: string): Engine => new Engine({ node, incarnation: 1, clock: clock() });
    this.#senders = ['z', 'a'].map(store);
    [this.#lazy, this.#eager, this.#next] = [store('m'), store('m'), store('next')];
    this.#reader = new Reader(this.#lazy);
    this.#readers = new Map([
      [this.#lazy, this.#reader],
      [this.#eager, new Reader(this.#eager)],
    ]);
    this.#keys = TYPE_NAMES.flatMap((type) => KEYS.map((key) => [type, keyOf(type, key, this.#shared)] as const));
    // Watchers of a type are not notified when another type wins the name.
    if (!this.#shared && random.chance(50)) this.#watch();
  }

  step(): void {
    const random = this.#random;
    const sender = random.pick(this.#senders);
    if (this.#lazy.replica.unmergedCells > 0) this.overlaid++;
    if (this.#hasSnapshots && random.chance(10)) this.#snap();
    const what = random.below(100);
    if (what < 25) outcome(() => operate(sender, random, this.#shared));
    else if (what < 35) this.#both(random, (store, same) => this.#write(store, same));
    else if (what < 40) this.#both(random, (store, same) => this.#rollback(store, same));
    else if (what < 45) replicate(random.pick(this.#senders), sender);
    else if (what < 50) this.#small(sender);
    else if (what < 60) this.#begin(sender);
    else if (what < 75) this.#receivePart();
    else if (what < 80) this.#lazy.replica.runDeferredWork(random.below(4));
    else if (what < 90) this.#look();
    else if (what < 95) this.#collect(random.pick([sender, this.#lazy, this.#eager]));
    else if (what < 96) replicate(this.#eager, sender);
    else if (what < 97) this.#lazy.notifyWatchers();
    else if (what < 98) new EncodedFrame(sender).abandonAt(this.#lazy, random);
    else this.#forward();
  }

  finish(): void {
    while (this.#lazy.replica.runDeferredWork(1)) this.#look();
    this.#forward();
    this.#same('keys', (store) => [store.keys(), store.size, [...store.conflicts].toSorted()]);
    this.#same('digest', (store) => [store.vv(), store.digest()]);
    this.#lazy.notifyWatchers();
    this.#shown.forEach((value, i) => {
      const [type, key] = this.#keys[i] as [TypeName, string];
      if (
        !isDeepStrictEqual(
          value,
          outcome(() => this.#reader.read(type, key)),
        )
      )
        throw new Error(`${key}: no watcher was notified of the last change`);
    });
  }

  /** Takes a snapshot, or checks one, or closes one. */
  #snap(): void {
    const random = this.#random;
    const open = this.#snapshots;
    if (open.length < 3 && random.chance(40)) {
      // Reads the clock of both stores, which advances with each call.
      this.#eager.snapshot().close();
      const keys = this.#eager.keys();
      open.push({ snapshot: this.#lazy.snapshot(), keys, values: this.#valuesOf(this.#eager) });
    } else if (open.length > 0) {
      this.#checkSnapshot(random.below(open.length));
      if (random.chance(40)) open.splice(random.below(open.length), 1)[0]?.snapshot.close();
    }
  }

  #checkSnapshot(i: number): void {
    const { snapshot, keys, values } = this.#snapshots[i] as Kept;
    if (this.#random.chance(50)) {
      const pages = [];
      for (let page = ['']; page.length > 0;) {
        page = snapshot.keys('', { after: page.at(-1) as string, limit: 2 });
        pages.push(...page);
      }
      if (!isDeepStrictEqual(pages, keys))
        throw new Error(`the snapshot shows the keys ${pages.join()}, not ${keys.join()}`);
    }
    const shown = this.#valuesOf(snapshot as unknown as Engine);
    shown.forEach((value, key) => {
      if (isDeepStrictEqual(value, values[key])) return;
      const [type, name] = this.#keys[key] as [TypeName, string];
      const [is, was] = [value, values[key]].map((each) => JSON.stringify(each));
      throw new Error(`the snapshot shows ${type} ${name} as ${is}, not ${was}`);
    });
  }

  #valuesOf(store: Engine): unknown[] {
    const reader = new Reader(store);
    return this.#keys.map(([type, key]) => outcome(() => [reader.read(type, key), store.type(key)]));
  }

  #watch(): void {
    this.#keys.forEach(([type, key], i) => {
      const show = (): void => {
        this.#shown[i] = outcome(() => this.#reader.read(type, key));
      };
      show();
      this.#lazy.watch(type, key, show);
      this.#eager.watch(type, key, () => {});
    });
  }

  #both(random: Random, work: (store: Engine, same: Random) => unknown): void {
    const seed = random.below(1_000_000);
    const [lazy, eager] = [this.#lazy, this.#eager].map((store) => outcome(() => work(store, Random.seeded(seed))));
    if (!isDeepStrictEqual(lazy, eager)) throw new Error(`the result is ${String(lazy)}, not ${String(eager)}`);
  }

  #write(store: Engine, random: Random): void {
    const counter = (this.#readers.get(store) as Reader).counter(keyOf('counter', random.pick(KEYS), this.#shared));
    if (random.chance(15)) counter.increment();
    else operate(store, random, this.#shared);
  }

  #rollback(store: Engine, random: Random): void {
    store.transaction(() => {
      for (let i = 0; i < 3; i++) operate(store, random, this.#shared);
      if (random.chance(30)) store.keys();
      if (random.chance(60)) throw new MerganserError('BAD_ARGUMENT', 'rolled back');
    });
  }

  /** A frame that both merge at once. */
  #small(from: Engine): void {
    const frame = this.#encode(from);
    for (const store of [this.#lazy, this.#eager]) store.replica.apply([frame.decodeFor(store)]);
  }

  #begin(from: Engine): void {
    const frame = this.#encode(from);
    this.#transfers.push({ frame, parts: frame.decodeInSteps(this.#lazy, this.#random) });
  }

  /** Receives another part of a frame. A complete frame is applied, sometimes together with another one. */
  #receivePart(): void {
    const at = this.#random.below(this.#transfers.length + 1);
    const transfer = this.#transfers[at];
    if (transfer === undefined) return;
    const part = transfer.parts.next();
    if (part.done !== true) return;
    this.#transfers.splice(at, 1);
    const frames = [transfer.frame];
    const lazy = [part.value];
    if (this.#random.chance(20)) {
      const another = this.#encode(this.#random.pick(this.#senders));
      frames.push(another);
      lazy.push(
        this.#random.chance(50)
          ? another.decodeFor(this.#lazy)
          : finished(another.decodeInSteps(this.#lazy, this.#random)),
      );
    }
    this.#lazy.replica.apply(lazy);
    this.#eager.replica.apply(frames.map((frame) => frame.decodeFor(this.#eager)));
  }

  #encode(from: Engine): EncodedFrame {
    const have = translate(this.#eager.replica.vv, this.#eager, from);
    const full = this.#random.chance(20) || !have.covers(from.replica.ghostFloor);
    return new EncodedFrame(from, full || this.#random.chance(20) ? undefined : have, full);
  }

  #look(): void {
    const random = this.#random;
    const [type, key] = random.pick(this.#keys);
    const what = random.below(13);
    if (what < 8) this.#same(`${type} ${key}`, (store) => (this.#readers.get(store) as Reader).read(type, key));
    else if (what < 10) this.#same(`type of ${key}`, (store) => store.type(key));
    else if (random.chance(70)) return;
    else if (what === 10) this.#same('size', (store) => store.size);
    else if (what === 11) this.#same('keys', (store) => store.keys());
    else this.#same('conflicts', (store) => [...store.conflicts].toSorted());
  }

  #same(what: string, look: (store: Engine) => unknown): void {
    const [lazy, eager] = [this.#lazy, this.#eager].map((store) => outcome(() => look(store)));
    if (!isDeepStrictEqual(lazy, eager))
      throw new Error(`${what} is ${JSON.stringify(lazy)}, not ${JSON.stringify(eager)}`);
  }

  /** Sends `#next` the cells of the changes feed, which must be sufficient. */
  #forward(): void {
    const { replica } = this.#lazy;
    if (replica.unmergedCells > 0) return;
    const touched = new Set<number>();
    replica.changes.scan(this.#forwarded, (cell) => touched.add(cell));
    this.#forwarded = replica.changes.seal();
    const have = translate(this.#next.replica.vv, this.#next, this.#lazy);
    const full = !have.covers(replica.ghostFloor);
    const since = full ? undefined : have;
    this.#next.replica.apply([stage(this.#lazy, this.#next, since, full, (cell) => full || touched.has(cell))]);
    if (this.#next.digest() !== this.#eager.digest()) throw new Error('the changes feed is incomplete');
  }

  /** One store forgets removals that all replicas have seen, or only all senders. */
  #collect(store: Engine): void {
    const seen = store.replica.vv.clone();
    for (const other of this.#senders) seen.meet(translate(other.replica.vv, other, store));
    const stable = seen.clone();
    for (const other of [this.#lazy, this.#eager, this.#next]) stable.meet(translate(other.replica.vv, other, store));
    // `#lazy` and `#eager` are the same actor. If only one of them forgot a reset, both would continue differently under the same dot.
    if (store === this.#lazy || store === this.#eager) stable.set(store.replica.self, 0);
    // Notify watchers before the removed keys are forgotten.
    store.notifyWatchers();
    store.replica.ghosts.collect(this.#random.chance(50) ? seen : stable, stable);
  }
}

/** Runs a generator to its end and returns its result. */
function finished<T>(parts: Generator<undefined, T, undefined>): T {
  for (;;) {
    const part = parts.next();
    if (part.done === true) return part.value;
  }
}

/** Returns the number of steps that began while a frame was not completely merged. */
async function runWorlds(count: number, hasSnapshots: boolean): Promise<number> {
  let overlaid = 0;
  await fc.assert(
    fc.property(fc.integer(), (seed) => {
      const world = new World(Random.seeded(seed), hasSnapshots);
      for (let i = 0; i < 150; i++) world.step();
      world.finish();
      overlaid += world.overlaid;
    }),
    // In this world, a counter disappears with the first frame of an overlay and returns with the second.
    { ...runs(count), examples: [[1_407_762_767]] },
  );
  return overlaid;
}

test('reads give the same results whether a large frame is merged lazily or at once', async () => {
  expect(await runWorlds(extent(12, 300), false)).toBeGreaterThan(0);
});

test('snapshots keep showing their moment while large frames are merged lazily', async () => {
  expect(await runWorlds(extent(5, 80), true)).toBeGreaterThan(0);
});
