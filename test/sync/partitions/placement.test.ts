/** The placement of partitions is even, spreads copies over machines, and changes little. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { extent, runs } from '../../../property-tests/runs.js';
import { type Candidate, place } from '../../../src/sync/partitions/placement.js';

const equalNodes = (count: number, prefix: string): Candidate[] =>
  Array.from({ length: count }, (_, i) => ({ node: `${prefix}-${i}`, machine: `${i}`, weight: 1 }));

describe('placement', () => {
  it('puts the copies of each partition on different machines, in any order of the nodes', async () => {
    const aNode = fc.record({
      machine: fc.constantFrom('a', 'b', 'c', 'd', 'e'),
      weight: fc.integer({ min: 1, max: 40 }),
    });
    const upTo = (max: number) => fc.integer({ min: 1, max });
    const property = fc.property(fc.array(aNode), upTo(70), upTo(4), (given, count, copies) => {
      const nodes = given.map((one, i) => ({ ...one, node: `${one.machine}${i}` }));
      const placement = place(nodes, count, copies);
      const wanted = Math.min(copies, new Set(nodes.map(({ machine }) => machine)).size);
      const sizes = placement.flatMap((names) => [names.length, new Set(names.map((name) => name[0])).size]);
      expect(new Set(sizes)).toEqual(new Set([wanted]));
      expect(place(nodes.toReversed(), count, copies)).toEqual(placement);
    });
    await fc.assert(property, runs(extent(200, 1000)));
  });

  it.each([1, 2, 3])('gives equal nodes the same share of %i copies, but for one partition', (copies) => {
    for (let count = 3; count < 30; count++) {
      const nodes = equalNodes(count, 'eu');
      const all = place(nodes, 64, copies).flat();
      const shares = nodes.map(({ node }) => all.filter((name) => name === node).length);
      expect(Math.max(...shares) - Math.min(...shares)).toBeLessThanOrEqual(1);
    }
  });

  it('moves on average less than a third more than the share of a fourth node', () => {
    let moved = 0;
    for (let region = 0; region < 100; region++) {
      const before = place(equalNodes(3, `r${region}`), 64, 1);
      moved += place(equalNodes(4, `r${region}`), 64, 1).filter(([node], i) => node !== before[i]![0]).length;
    }
    expect(moved / 100).toBeLessThan((16 * 4) / 3);
  });
});
