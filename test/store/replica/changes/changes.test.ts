import { describe, expect, it, vi } from 'vitest';
import { Changes } from '../../../../src/store/replica/changes/changes.js';

function feed(): { changes: Changes; places: number[]; since: (order: number) => number[] } {
  const places: number[] = [];
  const changes = new Changes({
    feedEntry: (cell) => places[cell] ?? 0,
    setFeedEntry: (cell, place) => {
      places[cell] = place;
    },
  });
  const since = (order: number): number[] => {
    const met: number[] = [];
    changes.scan(order, (cell) => met.push(cell));
    return met;
  };
  return { changes, places, since };
}

describe('the changes feed', () => {
  it('lists a cell with several changes once, at its last change', () => {
    const { changes, since } = feed();
    for (const cell of [1, 2, 3]) changes.touch(cell);
    changes.seal();
    for (const cell of [2, 2, 2]) changes.touch(cell);
    changes.seal();
    expect(since(0)).toEqual([1, 3, 2]);
  });

  it('reuses its arrays in small steps', () => {
    const { changes, since } = feed();
    let arrays = 0;
    vi.stubGlobal(
      'Int32Array',
      class extends Int32Array {
        readonly number = arrays++;
      },
    );
    try {
      for (let cell = 1; cell <= 30_000; cell++) {
        changes.touch(cell);
        if (cell % 30 === 0) changes.seal();
      }
    } finally {
      vi.unstubAllGlobals();
    }
    expect(arrays).toBeLessThan(200);
    expect(since(0)).toEqual(Array.from({ length: 30_000 }, (_, i) => i + 1));
  });

  it('gives a reader exactly the cells that changed since its last visit', () => {
    const { changes, since } = feed();
    for (let cell = 1; cell <= 100; cell++) changes.touch(cell);
    const order = changes.seal();
    expect(since(order)).toEqual([]);
    changes.touch(7);
    changes.seal();
    expect(since(order)).toEqual([7]);
  });

  it('gives each change once to a reader that reads after each seal', () => {
    const { changes } = feed();
    let read = 0;
    for (let cell = 1, order = 0; cell <= 1000; cell++) {
      changes.touch(cell);
      const sealed = changes.seal();
      changes.scan(order, () => read++);
      order = sealed;
    }
    expect(read).toBe(1000);
  });

  it('does not list a removed cell', () => {
    const { changes, since } = feed();
    for (const cell of [1, 2, 3]) changes.touch(cell);
    changes.remove(2);
    changes.seal();
    expect(since(0)).toEqual([1, 3]);
    changes.touch(2);
    changes.seal();
    expect(since(0)).toEqual([1, 3, 2]);
  });

  it('reports new changes once until it is sealed', () => {
    const { changes } = feed();
    let told = 0;
    changes.onFirstChange = () => told++;
    changes.touch(1);
    changes.touch(2);
    expect(told).toBe(1);
    changes.seal();
    changes.seal();
    changes.touch(1);
    expect(told).toBe(2);
  });

  it('accepts more changes between two seals than a segment can hold', () => {
    const { changes, since } = feed();
    const cells = 200_000;
    for (let cell = 1; cell <= cells; cell++) changes.touch(cell);
    for (let cell = 1; cell <= cells; cell += 2) changes.touch(cell);
    changes.seal();
    const met = since(0);
    expect(met.length).toBe(cells);
    expect(met.slice(-cells / 2)).toEqual(Array.from({ length: cells / 2 }, (_, i) => 2 * i + 1));
  });

  it('moves each cell only a few times, and keeps few segments, while it grows in small steps', () => {
    const entries = new Map<number, number>();
    let moves = 0;
    const changes = new Changes({
      feedEntry: (cell) => entries.get(cell) ?? 0,
      setFeedEntry(cell, entry) {
        entries.set(cell, entry);
        moves++;
      },
    });
    const cells = 150_000;
    for (let cell = 1; cell <= cells; cell++) {
      changes.touch(cell);
      if (cell % 300 === 0) changes.seal();
    }
    expect(moves / cells).toBeLessThan(4.5);
    expect(changes.segments).toBeLessThan(30);
  });

  it('stays small over any number of changes', () => {
    const { changes, since } = feed();
    for (let round = 0; round < 2000; round++) {
      for (let i = 0; i < 50; i++) changes.touch(1 + ((round * 37 + i * 61) % 3000));
      changes.seal();
    }
    expect(since(0).length).toBe(3000);
    expect(changes.segments).toBeLessThan(40);
    expect(changes.bytes).toBeLessThan(3000 * 4 * 12);
  });
});
