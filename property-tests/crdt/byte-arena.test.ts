/** Stores, releases and compacts strings of changing sizes, and compares the arena with a Map after each phase. */
import { describe, expect, it } from 'vitest';
import { ByteArena } from '../../src/crdt/memory/byte-arena.js';
import { refersTo, type Relocate } from '../../src/crdt/memory/relocation.js';
import { SpilledBytes } from '../../src/crdt/memory/spilled-bytes.js';
import { Random } from '../../src/testing/random.js';
import { MemoryFile } from '../../test/crdt/memory-file.js';
import { extent, seeds } from '../runs.js';

/** An arena whose owners each have one string. */
class Owners {
  readonly arena = new ByteArena();
  readonly #references = new Map<number, number>();
  readonly #contents = new Map<number, Uint8Array>();

  /** Replaces the string of an owner. Removes it if there is no length. */
  write(owner: number, length: number | undefined, random: Random): void {
    const { arena } = this;
    const before = this.#references.get(owner);
    this.#references.delete(owner);
    this.#contents.delete(owner);
    if (length !== undefined) {
      const bytes = new Uint8Array(length + 3).fill(random.below(256));
      const reference =
        before === undefined ? arena.store(bytes, 3, length, owner) : arena.replace(before, bytes, 3, length, owner);
      this.#references.set(owner, reference);
      this.#contents.set(owner, bytes.subarray(3));
    } else if (before !== undefined) arena.release(before);
    this.compact();
  }

  readonly #relocate: Relocate = (owner, address, move) => {
    const reference = this.#references.get(owner);
    if (reference === undefined || !refersTo(reference, address)) return false;
    this.#references.set(owner, move(reference));
    return true;
  };

  compact(): void {
    this.arena.compact(this.#relocate);
  }

  /** Moves strings to disk until this much memory is released. */
  spill(bytes: number): void {
    this.arena.excessBytes = bytes;
    while (this.arena.excessBytes > 0) this.compact();
  }

  get size(): number {
    return this.#contents.size;
  }

  get liveBytes(): number {
    return [...this.#contents.values()].reduce((sum, { length }) => sum + length, 0);
  }

  /** Owners whose strings have changed. */
  get damaged(): number[] {
    const isSame = ([owner, bytes]: [number, Uint8Array]): boolean =>
      Buffer.compare(this.arena.view(this.#references.get(owner) as number), bytes) === 0;
    return [...this.#contents].filter((one) => !isSame(one)).map(([owner]) => owner);
  }
}

describe('an arena with a disk', () => {
  it.each(seeds(extent(1, 3)))(
    'returns each string unchanged, in memory or on disk, also while the disk is full (seed %i)',
    (seed) => {
      const random = Random.seeded(seed);
      const owners = new Owners();
      const file = new MemoryFile();
      const disk = new SpilledBytes(file);
      owners.arena.useDisk(disk);
      let largest = 0;
      for (let phase = 0; phase < 12; phase++) {
        file.isFull = phase % 4 === 2;
        const most = random.pick([100, 1000, 30_000]);
        for (let i = 0; i < 3000; i++) {
          owners.write(1 + random.below(1000), random.chance(20) ? undefined : random.below(most), random);
          if (phase % 2 === 0 && i % 10 === 0) owners.spill(random.below(20_000));
        }
        expect(owners.damaged).toEqual([]);
        largest = Math.max(largest, disk.diskBytes);
      }
      expect(largest).toBeGreaterThan(0);
    },
  );

  it('moves everything to disk, and uses the space again', () => {
    const random = Random.seeded(4);
    const owners = new Owners();
    const file = new MemoryFile();
    owners.arena.useDisk(new SpilledBytes(file));
    const sizes: number[] = [];
    for (let round = 0; round < 10; round++) {
      for (let owner = 1; owner <= 4000; owner++) owners.write(owner, 5000, random);
      const before = owners.arena.bytes;
      owners.spill(Number.POSITIVE_INFINITY);
      expect(owners.arena.bytes).toBeLessThan(before / 20);
      sizes.push(file.content.length);
    }
    expect(owners.damaged).toEqual([]);
    expect(sizes.at(-1)).toBeLessThan(3 * (sizes[0] as number));
  });
});

describe('the arena of encoded values', () => {
  it.each(seeds(extent(1, 3)))('returns each string unchanged after any writes and removals (seed %i)', (seed) => {
    const random = Random.seeded(seed);
    const owners = new Owners();
    for (let phase = 0; phase < 8; phase++) {
      const most = random.pick([10, 60, 500, 9000]);
      const keys = random.pick([20, 2000]);
      for (let i = 0; i < 4000; i++) {
        owners.write(1 + random.below(keys), random.chance(30) ? undefined : random.below(most), random);
      }
      expect(owners.damaged).toEqual([]);
    }
  });

  it('gives memory back when all values grow, shrink and change their sizes again and again', () => {
    const random = Random.seeded(7);
    const owners = new Owners();
    for (const size of [24, 200, 12, 90, 400, 20, 33, 61, 150, 16]) {
      for (let owner = 1; owner <= 5000; owner++) owners.write(owner, size + random.below(8), random);
      expect(owners.arena.bytes).toBeLessThan(1.6 * owners.liveBytes + (64 << 10));
    }
    expect(owners.damaged).toEqual([]);
  });

  it('gives memory back when only a few values remain in each segment', () => {
    const random = Random.seeded(8);
    const owners = new Owners();
    for (let owner = 1; owner <= 40_000; owner++) owners.write(owner, 40, random);
    const full = owners.arena.bytes;
    for (let owner = 1; owner <= 40_000; owner++) if (owner % 100 !== 0) owners.write(owner, undefined, random);
    expect(owners.damaged).toEqual([]);
    expect(owners.size).toBe(400);
    expect(owners.arena.bytes).toBeLessThan(full / 20);
  });

  it('never moves strings without an owner, and releases their memory later', () => {
    const arena = new ByteArena();
    const bytes = new Uint8Array(20).fill(5);
    const references = Array.from({ length: 10_000 }, () => arena.store(bytes, 0, 20, 0));
    const kept = references.filter((_, i) => i % 50 === 0);
    const compact = (): void => arena.compact(() => expect.fail('a string without an owner was moved'));
    for (const [i, reference] of references.entries()) {
      if (i % 50 !== 0) arena.release(reference);
      compact();
    }
    for (const reference of kept) expect([...arena.view(reference)]).toEqual([...bytes]);
    for (const reference of kept) {
      arena.release(reference);
      for (let i = 0; i < 200; i++) compact();
    }
    expect(arena.bytes).toBeLessThan(16 << 10);
  });
});
