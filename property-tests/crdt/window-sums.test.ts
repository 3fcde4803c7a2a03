/** Compares the chunked sums of a window with a map, at sizes that the programs of the laws never reach. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ChunkPool } from '../../src/crdt/memory/chunk-pool.js';
import { SumRun } from '../../src/crdt/window/sum-chunk.js';
import { type Sum, Sums } from '../../src/crdt/window/sums.js';
import { deleteMissing } from '../../src/crdt/window/window-state.js';
import { Random } from '../../src/testing/random.js';
import { extent, runs } from '../runs.js';

const MAX = Number.MAX_SAFE_INTEGER;
type Model = Map<number, Sum>;

function expectEqual(sums: Sums, model: Model, since = 0) {
  const found = [];
  for (let at = sums.nextRunAfter(since, 0); at < sums.runCount; at = sums.nextRunAfter(since, at + 1)) {
    const run = sums.readRun(at, new SumRun());
    for (let i = 0; i < run.length; i++)
      if (run.dots[i]! > since) found.push([run.starts[i], { dot: run.dots[i], n: run.sums[i] }]);
  }
  const expected = [...model].filter(([, { dot }]) => dot > since).sort(([a], [b]) => a - b);
  expect(JSON.stringify(found)).toBe(JSON.stringify(expected));
  const starts = [...model.keys()];
  expect([sums.size, sums.oldest, sums.newest]).toEqual([model.size, Math.min(...starts), Math.max(...starts)]);
}

function expectRange(sums: Sums, model: Model, from: number, to: number) {
  const inside = [...model].filter(([start]) => start >= from && start < to);
  expect(BigInt(sums.addTo(0, from, to))).toBe(inside.reduce((sum, [, { n }]) => sum + BigInt(n), 0n));
  const visited: number[] = [];
  sums.forEachIn(from, to, (start) => visited.push(start));
  expect(visited).toEqual(inside.map(([start]) => start).sort((a, b) => a - b));
  expect(sums.newestUpTo(to)).toBe(Math.max(...[...model.keys()].filter((start) => start <= to)));
  expect(sums.get(from)).toEqual(model.get(from));
}

function play(seed: number) {
  const random = Random.seeded(seed);
  const pool = new ChunkPool(false);
  const [sums, model] = [new Sums(pool), new Map<number, Sum>()];
  const copies: [Sums, Model][] = [];
  const time = () => (random.chance(8) ? random.pick([-MAX, MAX - 1e9]) : 60_000 * random.between(-50, 900));
  const remove = (isRemoved: (start: number, dot: number) => boolean) => {
    for (const [start, { dot }] of model) if (isRemoved(start, dot)) model.delete(start);
  };
  for (let step = 0; step < 40; step++) {
    const [kind, limit, below] = [random.below(10), random.pick([random.below(1e6), 1e6]), time()];
    if (kind < 7) {
      const run = new SumRun();
      for (let start = time(), left = random.pick([1, 5, 128]); left > 0; left--) {
        const [dot, n] = [1 + random.below(1e6), random.chance(1) ? random.pick([MAX, -MAX]) : random.between(-99, 99)];
        if (kind < 3) sums.put(start, dot, n);
        else run.push(start, dot, n);
        if (dot > (model.get(start)?.dot ?? 0)) model.set(start, { dot, n });
        start += random.chance(90) ? 60_000 : random.pick([180_000, 120_000, 30_000]);
      }
      sums.putRun(run);
    } else if (kind === 7) {
      sums.delete(below, (_, dot) => dot <= limit);
      remove((start, dot) => start < below && dot <= limit);
    } else if (kind === 8) {
      const [other, otherModel] = copies.at(-1) ?? [];
      deleteMissing(sums, limit, other);
      remove((start, dot) => dot <= limit && otherModel?.has(start) !== true);
    } else copies.push([sums.copy(random.pick([pool, new ChunkPool(true)])), new Map(model)]);
    pool.compact();
    expectEqual(sums, model, random.pick([0, 995_000]));
    expectRange(sums, model, time(), time());
  }
  sums.clear();
  for (const [copy, copied] of copies) {
    expectEqual(copy, copied);
    copy.clear();
  }
  expect(pool.count).toBe(0);
}

test('the chunked sums of a window equal a map, copies stay, and all chunks are released', async () => {
  await fc.assert(fc.property(fc.nat(), play), runs(extent(10, 40)));
});
