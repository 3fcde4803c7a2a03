/** Compares cells, their index and the changes feed with plain Maps and arrays. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Cells } from '../../src/store/replica/cells/cells.js';
import { Changes } from '../../src/store/replica/changes/changes.js';
import { HASHES } from '../../src/store/replica/indexes/key-index.js';
import { runs } from '../runs.js';

const RUNS = runs(150);

/** Names that often collide, with lengths around the capacity of a record, in characters of one to three bytes. */
const name = fc.oneof(
  fc.integer({ min: 0, max: 60 }).map((n) => 'k'.repeat(n % 45) + n),
  fc.string({ maxLength: 2, unit: fc.constantFrom('a', '\u0000', 'é') }),
  fc.string({ maxLength: 40, unit: 'grapheme' }),
);

interface CellStep {
  readonly name: string;
  readonly tag: number;
  readonly of: number;
  readonly drop: boolean;
}

interface Known {
  readonly tag: number;
  readonly parent: number;
  readonly name: string;
}

/** Cells, and a Map with the same content. Each step returns the cell that was found and the expected one. */
class CellsAndMap {
  readonly cells: Cells = new Cells();
  readonly known: Map<number, Known> = new Map();
  #parents = [0];

  step({ name, tag, of, drop }: CellStep): [found: number, expected: number] {
    const parent = this.#parents[of % this.#parents.length] as number;
    const expected = this.#where((k) => k.name === name && k.parent === parent && k.tag === tag)[0] ?? 0;
    const length = this.cells.encode(name, parent);
    const found = this.cells.find(tag, length, parent);
    if (expected === 0) {
      const cell = this.cells.create(tag, length, parent, 0);
      this.known.set(cell, { tag, parent, name });
      if (this.#parents.length < 6) this.#parents.push(cell);
    } else if (drop && !this.#parents.includes(expected)) {
      this.cells.drop(expected);
      this.known.delete(expected);
    }
    return [found, expected];
  }

  /** All properties of all cells, as `Cells` reports them. */
  found(): unknown[] {
    const { cells } = this;
    const found: unknown[] = [];
    cells.forEach((cell) => {
      const [name, parent] = [cells.name(cell), cells.parent(cell)];
      const same = cells.cellsNamed(cells.encode(name, parent), parent);
      found.push({ cell, name, parent, tag: cells.tag(cell), same: same.toSorted(ascending) });
    });
    return found;
  }

  expected(): unknown[] {
    return [...this.known.keys()].toSorted(ascending).map((cell) => {
      const { name, parent, tag } = this.known.get(cell) as Known;
      const same = this.#where((k) => k.name === name && k.parent === parent);
      return { cell, name, parent, tag, same: same.toSorted(ascending) };
    });
  }

  #where(holds: (known: Known) => boolean): number[] {
    return [...this.known].filter(([, known]) => holds(known)).map(([cell]) => cell);
  }
}

test('a cell is found by its name, type and parent after any sequence of creations and removals', async () => {
  const step = fc.record({ name, tag: fc.integer({ min: 1, max: 2 }), of: fc.nat(5), drop: fc.boolean() });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 120, size: 'max' }), (steps) => {
      const both = new CellsAndMap();
      const answers = steps.map((s) => both.step(s));
      expect(answers.map(([found]) => found)).toEqual(answers.map(([, expected]) => expected));
      expect(both.found()).toEqual(both.expected());
    }),
    RUNS,
  );
});

test('a name in bytes finds the cell that was created with the same name as a string', async () => {
  await fc.assert(
    fc.property(name, fc.nat(3), (text, parent) => {
      const cells = new Cells();
      for (const each of 'abc') cells.create(2, cells.encode(each, 0), 0, 0);
      const bytes = new TextEncoder().encode(text);
      const made = cells.create(1, cells.encode(text, parent), parent, 0);
      expect(cells.find(1, cells.encodeBytes(bytes, parent), parent)).toBe(made);
      expect([...cells.keyBytes(made)]).toEqual([...bytes]);
    }),
    RUNS,
  );
});

interface FeedStep {
  readonly kind: 'touch' | 'remove' | 'read' | 'seal';
  readonly n: number;
}

/** The changes feed, and a Map with the time of each cell's last change. Three readers read at different times. */
class FeedAndMap {
  readonly touched: Map<number, number> = new Map();
  readonly complaints: string[] = [];
  #places = new Map<number, number>();
  #changes = new Changes({
    feedEntry: (cell) => this.#places.get(cell) ?? 0,
    setFeedEntry: (cell, place) => void this.#places.set(cell, place),
  });
  #readers = [0, 0, 0].map(() => ({ order: 0, at: 0 }));
  #now = 0;

  step({ kind, n }: FeedStep): void {
    this.#now++;
    if (kind === 'touch') {
      this.#changes.touch(n);
      this.touched.set(n, this.#now);
    } else if (kind === 'remove') {
      this.#changes.remove(n);
      this.touched.delete(n);
    } else if (kind === 'seal') this.#changes.seal();
    else this.#read(n % 3);
  }

  since(order: number): number[] {
    const met: number[] = [];
    this.#changes.seal();
    this.#changes.scan(order, (cell) => met.push(cell));
    return met;
  }

  /** Merging segments can move a cell to a later position, so a reader may read it again, but must never miss it. */
  #read(which: number): void {
    const reader = this.#readers[which] as { order: number; at: number };
    const order = this.#changes.seal();
    const met = this.since(reader.order);
    if (new Set(met).size !== met.length) this.complaints.push(`met a cell twice: ${met.join()}`);
    for (const [cell, at] of this.touched) {
      if (at > reader.at && !met.includes(cell)) this.complaints.push(`missed ${cell}`);
    }
    reader.order = order;
    reader.at = this.#now;
  }
}

test('a reader of the changes feed receives each cell that changed since its last visit exactly once', async () => {
  const n = fc.integer({ min: 1, max: 40 });
  const kind = (weight: number, name: FeedStep['kind']): { weight: number; arbitrary: fc.Arbitrary<FeedStep> } => ({
    weight,
    arbitrary: fc.record({ kind: fc.constant(name), n }),
  });
  const step = fc.oneof(kind(20, 'touch'), kind(3, 'remove'), kind(4, 'read'), kind(3, 'seal'));
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 300, size: 'max' }), (steps) => {
      const both = new FeedAndMap();
      for (const s of steps) both.step(s);
      expect(both.complaints).toEqual([]);
      expect(both.since(0).toSorted(ascending)).toEqual([...both.touched.keys()].toSorted(ascending));
    }),
    RUNS,
  );
});

function ascending(a: number, b: number): number {
  return a - b;
}

test.each([0, 1, 400, 5000, 60_000])('ranges of hashes list each of %i keys once, while others come and go', (keys) => {
  const cells = new Cells();
  const create = (key: string): number => cells.create(1, cells.encode(key, 0), 0, 0);
  const staying = Array.from({ length: keys }, (_, i) => create(`key ${i}`));
  const others: number[] = [];
  const listed: number[] = [];
  for (let from = 0, page = 0; from < HASHES; page++) {
    const range = cells.hashRange(from, 1 + (page % 40));
    for (const { cell } of range.cells) if (cells.name(cell).startsWith('key')) listed.push(cell);
    from = range.end;
    for (let i = 0; i < 4; i++) others.push(create(`other ${page} ${i}`));
    cells.drop(others.shift() as number);
  }
  expect(listed.sort((a, b) => a - b)).toEqual(staying);
});
