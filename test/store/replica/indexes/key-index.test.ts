import { describe, expect, it } from 'vitest';
import { finishHash, hashBytes, KeyIndex } from '../../../../src/store/replica/indexes/key-index.js';

function found(index: KeyIndex, hash: number, cell: number): boolean {
  const entries = index.table(hash);
  for (let at = KeyIndex.startOf(hash, entries.length); entries[at] !== 0; at = (at + 1) % entries.length) {
    const entry = entries[at] as number;
    if (KeyIndex.matches(entry, KeyIndex.fingerprint(hash)) && KeyIndex.cellOf(entry) === cell) return true;
  }
  return false;
}

function indexOver(hashOf: (cell: number) => number): KeyIndex {
  return new KeyIndex({ prefetch: () => undefined, hashOf });
}

describe('the index of keys', () => {
  it('finds every cell while it grows, also after others were removed', () => {
    const hashes = Array.from({ length: 20_001 }, (_, cell) => finishHash(cell * 7919));
    const index = indexOver((cell) => hashes[cell] as number);
    for (let cell = 1; cell <= 20_000; cell++) index.insert(hashes[cell] as number, cell);
    for (let cell = 1; cell <= 20_000; cell += 3) index.remove(hashes[cell] as number, cell);
    for (let cell = 1; cell <= 20_000; cell++) expect(found(index, hashes[cell] as number, cell)).toBe(cell % 3 !== 1);
  });

  it('moves entries behind a removed one, also across the end of the table', () => {
    // One table, with hashes at its end: the probe sequence continues at the start.
    const hashes = [0, 0x3fffff, 0x3fffff, 0x3ffffe, 0x3fffff];
    const index = indexOver((cell) => hashes[cell] as number);
    for (let cell = 1; cell <= 4; cell++) index.insert(hashes[cell] as number, cell);
    expect(index.table(0)[0]).not.toBe(0);
    index.remove(hashes[1] as number, 1);
    expect([1, 2, 3, 4].map((cell) => found(index, hashes[cell] as number, cell))).toEqual([false, true, true, true]);
    index.remove(hashes[3] as number, 3);
    expect([2, 4].every((cell) => found(index, hashes[cell] as number, cell))).toBe(true);
  });

  it('has few tables for few cells', () => {
    const index = indexOver(finishHash);
    for (let cell = 1; cell <= 10_000; cell++) index.insert(finishHash(cell), cell);
    const tables = new Set(Array.from({ length: 10_000 }, (_, i) => index.table(finishHash(i + 1))));
    expect(tables.size).toBeLessThanOrEqual(32);
  });

  it('finds every cell if all fall into one part of a split table', () => {
    const hashOf = (cell: number): number => finishHash(cell) >>> 10;
    const index = indexOver(hashOf);
    const cells = Array.from({ length: 5000 }, (_, i) => i + 1);
    for (const cell of cells) index.insert(hashOf(cell), cell);
    expect(cells.every((cell) => found(index, hashOf(cell), cell))).toBe(true);
  });

  it('takes about six bytes per cell at any size', () => {
    const hashes = Array.from({ length: 300_001 }, (_, cell) => finishHash(cell * 31));
    const index = indexOver((cell) => hashes[cell] as number);
    const sizes: number[] = [];
    for (let cell = 1; cell <= 300_000; cell++) {
      index.insert(hashes[cell] as number, cell);
      if (cell % 10_000 === 0) sizes.push(index.bytes / cell);
    }
    expect(Math.max(...sizes)).toBeLessThan(7);
    expect(Math.min(...sizes)).toBeGreaterThanOrEqual(5);
  });

  it('moves each cell only a few times, however often it makes room for some more', () => {
    let moves = 0;
    const index = indexOver((cell) => {
      moves++;
      return finishHash(cell);
    });
    for (let cell = 1; cell <= 100_000; cell++) {
      if (cell % 100 === 0) index.reserve(cell + 100);
      index.insert(finishHash(cell), cell);
    }
    expect(moves).toBeLessThan(400_000);
  });

  it('never moves many cells in one step, however many are announced', () => {
    let moves = 0;
    const index = indexOver((cell) => {
      moves++;
      return finishHash(cell);
    });
    let most = 0;
    for (let cell = 1; cell <= 200_000; cell++) {
      const before = moves;
      if (cell === 100_000) index.reserve(200_000);
      index.insert(finishHash(cell), cell);
      most = Math.max(most, moves - before);
    }
    expect(most).toBeLessThan(1_000);
  });

  it('distinguishes keys that differ in one bit, or in trailing zeros', () => {
    const hash = (...bytes: number[]): number => hashBytes(Uint8Array.from(bytes), 0, bytes.length, 0);
    expect(
      new Set([hash(), hash(0), hash(0, 0), hash(1), hash(0, 1), hash(0, 0, 0, 0), hash(0, 0, 0, 0, 0)]).size,
    ).toBe(7);
  });
});
