import { expect, it } from 'vitest';
import { mix } from '../../../../src/base/hash.js';
import { ElementIndex } from '../../../../src/store/replica/indexes/element-index.js';

function has(index: ElementIndex, hash: number, cell: number): boolean {
  for (let found = index.first(hash); found !== 0; found = index.next(hash)) if (found === cell) return true;
  return false;
}

it.each([
  ['distinct hashes', 100_000, mix],
  ['groups of equal hashes', 30_000, (cell: number) => mix(cell >>> 2)],
  ['hashes that no split divides', 10_000, (cell: number) => mix(cell) >>> 14],
])('finds exactly the remaining cells with %s, and shrinks', (_, count, hashOf) => {
  const index = new ElementIndex();
  const cells = Array.from({ length: count }, (_none, i) => i + 1);
  const found = () => cells.filter((cell) => has(index, hashOf(cell), cell));
  for (const cell of cells) index.insert(hashOf(cell), cell);
  expect(found()).toHaveLength(count);
  const { bytes } = index;
  for (const cell of cells) if (cell % 50 !== 0) index.remove(hashOf(cell), cell);
  expect(found()).toEqual(cells.filter((cell) => cell % 50 === 0));
  expect(index.bytes).toBeLessThan(bytes);
});
