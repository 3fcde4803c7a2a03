import { describe, expect, it } from 'vitest';
import { Writer } from '../../../../src/base/bytes.js';
import { Cells, CONTESTED, LIVE } from '../../../../src/store/replica/cells/cells.js';
import { childName } from '../../../../src/store/replica/cells/child-name.js';
import { itAtSize } from '../../../at-size.js';

const COUNTER = 1;
const REGISTER = 3;

function make(cells: Cells, name: string, tag: number = COUNTER, parent = 0): number {
  return cells.create(tag, cells.encode(name, parent), parent, 0);
}

function find(cells: Cells, name: string, tag: number = COUNTER, parent = 0): number {
  return cells.find(tag, cells.encode(name, parent), parent);
}

describe('cells', () => {
  it('can be found among a hundred thousand others', () => {
    const cells = new Cells();
    const made = Array.from({ length: 100_000 }, (_, i) => make(cells, `calls:agent:${i}`));
    expect(made.every((cell, i) => find(cells, `calls:agent:${i}`) === cell)).toBe(true);
    expect(find(cells, 'calls:agent:100000')).toBe(0);
    expect(find(cells, 'calls:agent:')).toBe(0);
  });

  itAtSize.each([40, 300, 4000])(
    'release the memory of dropped names of %i bytes, and keep the other names',
    (length) => {
      const cells = new Cells();
      const parent = make(cells, 'set');
      const names = Array.from({ length: Math.min(20_000, 4e6 / length) }, (_, i) => `${i}`.padStart(length, 'x'));
      const made = names.map((name) => make(cells, name, COUNTER, parent));
      const before = cells.bytes;
      // Each twentieth name stays, so no segment becomes empty by itself.
      for (const [i, cell] of made.entries()) if (i % 20 !== 0) cells.drop(cell);
      expect(before - cells.bytes).toBeGreaterThan(0.8 * names.length * (length - 24));
      const kept = names.filter((_, i) => i % 20 === 0);
      expect(kept.map((name) => cells.name(find(cells, name, COUNTER, parent)))).toEqual(kept);
    },
  );

  itAtSize('release the records of dropped cells, and reuse every number once', () => {
    const cells = new Cells();
    const made = Array.from({ length: 100_000 }, (_, i) => make(cells, `old ${i}`));
    const before = cells.recordBytes;
    // The order of the drops interleaves all segments in the list of free cells.
    const dropped = made.map((_, i) => made[(i * 7919) % made.length] as number).filter((cell) => cell !== 40_000);
    for (const cell of dropped) cells.drop(cell);
    expect(before - cells.recordBytes).toBe(4 << 20);
    expect(made.filter((cell) => cells.exists(cell))).toEqual([40_000]);
    expect(cells.count).toBe(1);

    const again = dropped.map((_, i) => make(cells, `new ${i}`));
    expect(new Set(again).size).toBe(dropped.length);
    expect(again.every((cell, i) => find(cells, `new ${i}`) === cell)).toBe(true);
    expect(cells).toMatchObject({ count: 100_000, end: 100_001, recordBytes: before, reusableBytes: 0 });
    expect(cells.name(40_000)).toBe('old 39999');
  });

  it('need no memory in the hash index if they directly follow their parent', () => {
    const [keysOnly, withFields] = [new Cells(), new Cells()];
    for (let i = 0; i < 5000; i++) {
      make(keysOnly, `call ${i}`);
      const parent = make(withFields, `call ${i}`);
      for (const field of ['state', 'from', 'at']) make(withFields, field, REGISTER, parent);
    }
    expect(withFields.bytes - withFields.recordBytes).toBe(keysOnly.bytes - keysOnly.recordBytes);
  });

  it('are found whatever cell the caller expects', () => {
    const cells = new Cells();
    const parent = make(cells, 'document');
    const field = make(cells, 'state', REGISTER, parent);
    make(cells, 'at', REGISTER, parent);
    const guesses = [field, parent, field + 1, field + 2, 0, -1, -100_000, 100_000_000];
    const found = guesses.map((guess) => cells.findNear(guess, REGISTER, cells.encode('state', parent), parent));
    expect(found).toEqual(guesses.map(() => field));
    expect(guesses.map((guess) => cells.findChild(guess, REGISTER, childName('state'), parent))).toEqual(found);
  });

  it('are not mistaken for a similar cell that the caller expects', () => {
    const cells = new Cells();
    const parents = [make(cells, 'one'), make(cells, 'other')];
    // 'Ã©' has the characters that 'é' has as bytes.
    const names = [
      '',
      'a',
      'a\0',
      'b',
      'é',
      'Ã©',
      'abcde',
      'abcdf',
      'x'.repeat(28),
      'x'.repeat(29),
      `${'x'.repeat(28)}y`,
    ];
    const all = parents.flatMap((parent) =>
      names.map((name) => ({ parent, name, cell: make(cells, name, REGISTER, parent) })),
    );
    for (const { cell: guess } of all) {
      expect(all.map(({ name, parent }) => cells.findChild(guess, REGISTER, childName(name), parent))).toEqual(
        all.map(({ cell }) => cell),
      );
      expect(
        all.filter(({ name, parent }) => cells.findChild(guess, REGISTER + 1, childName(name), parent) !== 0),
      ).toEqual([]);
    }
  });

  it('distinguish names of every length, and return them', () => {
    const cells = new Cells();
    const names = Array.from({ length: 200 }, (_, i) => 'x'.repeat(i + 1));
    const made = names.map((name) => make(cells, name));
    expect(names.map((name) => find(cells, name))).toEqual(made);
    expect(made.map((cell) => cells.name(cell))).toEqual(names);
    // The names differ only in their last character.
    expect(names.map((name) => find(cells, `${name.slice(1)}y`))).toEqual(names.map(() => 0));
  });

  it('write names of every length as bytes', () => {
    const cells = new Cells();
    const set = make(cells, 'set');
    const named = Array.from({ length: 70 }, (_, i) => {
      const name = String.fromCodePoint(...Array.from({ length: i + 1 }, (_c, at) => 128 + at));
      return [make(cells, name), make(cells, name, COUNTER, set)];
    }).flat();
    const written = new Writer();
    const expected = new Writer();
    for (const cell of named) {
      cells.writeName(cell, written);
      expected.bytes(cells.keyBytes(cell));
    }
    expect(written.finish()).toEqual(expected.finish());
  });

  it('can have names in any script', () => {
    const cells = new Cells();
    const names = ['é', 'ключ', '电话:呼叫:坐席:一二三四五', 'naïve', '👋🏽', 'a'.repeat(30) + 'ß'];
    const made = names.map((name) => make(cells, name));
    expect(names.map((name) => find(cells, name))).toEqual(made);
    expect(made.map((cell) => cells.name(cell))).toEqual(names);
  });

  it('report other types under the same name', () => {
    const cells = new Cells();
    const counter = make(cells, 'name');
    expect(find(cells, 'name', REGISTER)).toBe(0);
    expect(cells.rival).toBe(counter);
    const register = make(cells, 'name', REGISTER);
    expect(find(cells, 'name', REGISTER)).toBe(register);
    expect(find(cells, 'name')).toBe(counter);
    expect(new Set(cells.cellsNamed(cells.encode('name', 0), 0))).toEqual(new Set([counter, register]));
  });

  it('belong to their set, whatever the length of their names', () => {
    const cells = new Cells();
    const one = make(cells, 'one', 4);
    const two = make(cells, 'two', 4);
    for (const element of ['', 'e', 'element', 'an element that does not fit into a record at all']) {
      const inOne = make(cells, element, 4, one);
      const inTwo = make(cells, element, 4, two);
      expect(find(cells, element, 4, one)).toBe(inOne);
      expect(find(cells, element, 4, two)).toBe(inTwo);
      expect(cells.parent(inTwo)).toBe(two);
      expect(cells.name(inOne)).toBe(element);
      expect(cells.isChild(inOne)).toBe(true);
    }
    expect(find(cells, 'e')).toBe(0);
  });

  it('release their number when they are dropped, which stored handles can detect', () => {
    const cells = new Cells();
    const names = Array.from({ length: 20_000 }, (_, i) => `a key of quite some length: ${i}`);
    const made = names.map((name) => make(cells, name));
    const before = cells.bytes;
    const { lookupVersion } = cells;
    made.forEach((cell, i) => {
      if (i % 2 === 0) cells.drop(cell);
    });
    expect(cells.lookupVersion).toBeGreaterThan(lookupVersion);
    expect(names.map((name) => find(cells, name))).toEqual(made.map((cell, i) => (i % 2 === 0 ? 0 : cell)));
    const again = names.filter((_, i) => i % 2 === 0).map((name) => make(cells, name.toUpperCase()));
    expect(new Set(again)).toEqual(new Set(made.filter((_, i) => i % 2 === 0)));
    expect(cells.bytes).toBeLessThan(before * 1.02);
    expect(find(cells, 'A KEY OF QUITE SOME LENGTH: 4')).not.toBe(0);
  });

  it('store flags, head and position independently', () => {
    const cells = new Cells();
    const cell = make(cells, 'key');
    cells.setFlag(cell, LIVE, true);
    cells.setFlag(cell, CONTESTED, true);
    cells.setFlag(cell, LIVE, false);
    cells.setHead(cell, 123);
    cells.setFeedEntry(cell, 2 ** 32 - 5);
    expect([cells.flags(cell), cells.head(cell), cells.feedEntry(cell)]).toEqual([CONTESTED, 123, 2 ** 32 - 5]);
    expect([cells.tag(cell), cells.name(cell)]).toEqual([COUNTER, 'key']);
  });
});
