/** Compares the chunked entries of a log with a sorted array, for logs with many chunks, which the programs of the laws never reach. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ActorTable } from '../../src/base/actor.js';
import { Entries } from '../../src/crdt/log/log-entries.js';
import { compareIds, type Entry, newEntry, sizeOf, valueOf } from '../../src/crdt/log/log-entry.js';
import { ChunkPool } from '../../src/crdt/memory/chunk-pool.js';
import { detached } from '../../test/crdt/log-edits.js';
import { Slots } from '../../src/crdt/memory/slots.js';
import { VersionVector } from '../../src/crdt/version-vector.js';
import { Random } from '../../src/testing/random.js';
import { extent, runs } from '../runs.js';
import { forEachActor, NO_ACTORS } from '../../src/crdt/log/by-actor.js';

const ACTORS = 3;

/** Values of several shapes, which a template fits more or less. */
function valueFor(n: number) {
  if (n % 499 === 0) return 'x'.repeat(9000);
  if (n % 97 === 0) return { from: '+1', ['n'.repeat(n % 200)]: 'é'.repeat(n % 600) };
  return [n, {}, { from: `+1555${n}`, outcome: 'answered' }, { from: '+1555', outcome: [n], more: null }][
    n % 4
  ] as never;
}

const shown = (entries: (Entry | undefined)[]) =>
  entries.map((one) => one && [one.time, one.actor, one.n, one.arrival, sizeOf(one), valueOf(one)]);

/** A chunked list and an array with the same entries, and copies of both made along the way. */
class ListAndArray {
  readonly slots: Slots;
  readonly random: Random;
  list: Entries;
  array: Entry[] = [];
  readonly copies: [Entries, Entry[]][] = [];
  /** Names of the comparisons that failed. */
  readonly wrong: string[] = [];
  readonly dots: VersionVector = new VersionVector();
  /** The entries before the last step, as a reader who follows the log knows them. */
  #seen = new VersionVector();
  #arrivals = 0;
  #time = 0;

  constructor(seed: number) {
    const actors = new ActorTable();
    for (let i = 0; i < ACTORS; i++) actors.intern(`n${i}`, 1);
    this.slots = new Slots(actors);
    this.list = new Entries(this.slots.chunks);
    this.random = Random.seeded(seed);
  }

  step(): void {
    const { random } = this;
    this.#seen = this.dots.clone();
    const kind = random.below(10);
    if (kind < 3) this.#append(random.below(random.pick([5, 1500])));
    else if (kind < 6) this.#mergeIn(random.below(300), random.pick([2, 1000]));
    else if (kind < 7) this.#removeOldest(random.below(900));
    else if (kind < 8 && this.array.length > 0) this.#removeBelow(random.below(this.array.length));
    else if (kind < 9) this.copies.push([this.list.copy(), this.array.slice()]);
    else {
      const elsewhere = this.list.copy(new ChunkPool(true));
      this.list.clear();
      this.list = elsewhere.copy(this.slots.chunks);
    }
    for (let i = 0; i < 10; i++) this.slots.compact();
  }

  #new(time: number): Entry {
    const actor = this.random.below(ACTORS);
    const n = this.dots.get(actor) + 1;
    this.dots.set(actor, n);
    return detached(newEntry({ time, actor, n }, 0, 0, valueFor(n)));
  }

  #append(count: number): void {
    const more: Entry[] = [];
    for (let i = 0; i < count; i++) {
      this.#time += this.random.below(3);
      const entry = { ...this.#new(this.#time - (this.random.chance(5) ? 400 : 0)), arrival: ++this.#arrivals };
      this.list.addAll(this.slots, [entry], entry.arrival - 1);
      more.push(entry);
    }
    this.#insert(more);
  }

  /** Merges entries, half of them known, near one time or spread over all of it. */
  #mergeIn(count: number, spread: number): void {
    const { random } = this;
    const around = random.below(this.#time + 1);
    const time = (): number => Math.max(0, around + random.between(-spread, spread));
    const known = Array.from({ length: this.array.length === 0 ? 0 : count }, () => random.pick(this.array));
    const fresh = Array.from({ length: count }, () => this.#new(time()));
    const more = [...new Set([...known, ...fresh])].sort((a, b) => compareIds(this.slots, a, b));
    const there = new Set(this.array);
    const numbered: Entry[] = [];
    let arrivals = this.#arrivals;
    for (const entry of more) if (!there.has(entry)) numbered.push({ ...entry, arrival: ++arrivals });
    this.#arrivals = this.list.addAll(this.slots, more, this.#arrivals);
    this.#same('arrivals', this.#arrivals, arrivals);
    this.#insert(numbered);
  }

  #insert(more: readonly Entry[]): void {
    this.array = [...this.array, ...more].sort((a, b) => compareIds(this.slots, a, b));
  }

  #removeOldest(count: number): void {
    const [found, expected] = [new VersionVector(), new VersionVector()];
    for (const { actor, n } of this.array.splice(0, count)) expected.raise(actor, n);
    forEachActor(this.list.keepNewest(this.array.length, NO_ACTORS), (actor, n) => found.set(actor, n));
    this.#same('the removed dots', found.equals(expected), true);
  }

  /** Removes all or some of the entries before a position, or of all entries. */
  #removeBelow(at: number): void {
    const end = this.random.chance(30) ? this.array.length : at;
    const last = Array.from({ length: ACTORS }, (_, actor) =>
      this.random.pick([0, this.random.below(this.dots.get(actor) + 1), Infinity]),
    );
    this.list.removeUpTo(this.slots, this.array[end], (actor) => last[actor] as number);
    this.array = this.array.filter(({ actor, n }, i) => i >= end || n > (last[actor] as number));
  }

  look(): void {
    const { array, list, random } = this;
    this.#same('length', list.length, array.length);
    this.#same(
      'bytes',
      list.bytes,
      array.reduce((sum, entry) => sum + sizeOf(entry), 0),
    );
    this.#same('ends', shown([list.first, list.last]), shown([array[0], array.at(-1)]));
    this.#same('lastTime', list.lastTime, array.at(-1)?.time ?? -Infinity);
    this.#same('all', shown(list.newerThan()), shown(array));
    const n = random.below(array.length + 2);
    const newest = array.slice(Math.max(0, array.length - n));
    const entryAt = list.newest(newest.length);
    for (const pass of ['newest', 'newest again'])
      this.#same(pass, shown(newest.map((_, i) => entryAt(i))), shown(newest));
    const covered = this.#seen;
    if (random.chance(30)) {
      for (let actor = 0; actor < ACTORS; actor++) covered.set(actor, random.below(this.dots.get(actor) + 1));
    }
    const isNew = (entry: Entry): boolean => entry.n > covered.get(entry.actor);
    this.#same('newerThan', shown(list.newerThan(covered)), shown(array.filter(isNew)));
    const oldestBytes = array.slice(0, n).reduce((sum, entry) => sum + sizeOf(entry), 0);
    this.#same('bytesOfOldest', list.bytesOfOldest(n), oldestBytes);
  }

  copiesStay(): void {
    for (const [list, array] of this.copies) this.#same('a copy', shown(list.newerThan()), shown(array));
    for (const [list] of [...this.copies, [this.list] as const]) list.clear();
    this.#same('chunks in use', this.slots.chunks.count, 0);
  }

  #same(what: string, found: unknown, expected: unknown): void {
    if (JSON.stringify(found) !== JSON.stringify(expected)) this.wrong.push(what);
  }
}

test('the chunked entries of a log equal a sorted array, and later changes do not affect copies', async () => {
  await fc.assert(
    fc.property(fc.nat(), fc.integer({ min: 1, max: 25 }), (seed, steps) => {
      const both = new ListAndArray(seed);
      for (let i = 0; i < steps; i++) {
        both.step();
        both.look();
      }
      both.copiesStay();
      expect(both.wrong).toEqual([]);
    }),
    runs(extent(5, 40)),
  );
});

test('a reader finds an entry that is appended after all recent chunks were removed', () => {
  const { slots } = new ListAndArray(1);
  const entry = (actor: number, n: number): Entry => newEntry({ time: n, actor, n }, 0, n, 0);
  const actorAt = (i: number): number => (i === 600 ? 2 : Number(i >= 1024));
  const list = new Entries(slots.chunks);
  for (let i = 0; i < 6 * 512; i++) list.push(entry(actorAt(i), i + 1));
  list.removeUpTo(slots, undefined, (actor) => (actor === 2 ? Infinity : 0));
  const seen = new VersionVector();
  seen.raise(0, 1024);
  list.newerThan(seen);
  list.removeUpTo(slots, undefined, (actor) => (actor === 1 ? Infinity : 0));
  list.push(entry(0, 5000));
  expect(shown(list.newerThan(seen))).toEqual(shown([entry(0, 5000)]));
});
