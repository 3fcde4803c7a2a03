/**
 * Times every public operation through each interface, on small and on large data. The target limits how much its cost
 * may grow, by the complexity that docs/reference/complexity.md states for it.
 */
import type { Benchmark, Figure } from './figure.js';
import { microsecondsOf } from './operations/measure.js';
import { growsWithSize } from './operations/row.js';
import { ROWS } from './operations/rows.js';
import { World } from './operations/world.js';
import { optionOf, scaled, Unusable } from './options.js';

const SMALL = 200;
const LARGE = 20_000;
/** Leaves room for logarithms, the processor's caches, and noise. */
const TOLERANCE = 4;

async function run(): Promise<Figure[]> {
  const wanted = optionOf('row') ?? '';
  const rows = ROWS.filter(({ run }) => typeof run !== 'string')
    .map((row) => ({ row, name: `${row.group} ${row.name} (${row.via})` }))
    .filter(({ name }) => name.includes(wanted));
  if (rows.length === 0)
    throw new Unusable('--row must be a part of the name of a row, such as "sorted rank" or "(s3)"');
  const [small, large] = [await World.open(SMALL), await World.open(Math.max(SMALL, scaled(LARGE)))];
  const figures: Figure[] = [];
  try {
    for (const { row, name } of rows) {
      // The first round lets V8 compile the code.
      await microsecondsOf(row, small);
      const [atSmall, value] = [await microsecondsOf(row, small), await microsecondsOf(row, large)];
      const atMost = atSmall * TOLERANCE * (growsWithSize(row) ? large.size / SMALL : 1);
      figures.push({
        name,
        value,
        unit: `µs at ${large.size}`,
        rivals: { [`at ${SMALL}`]: atSmall },
        atMost,
        note: `O(${row.cost})`,
      });
    }
  } finally {
    await Promise.all([small.close(), large.close()]);
  }
  return figures;
}

export const operations: Benchmark = { run };
