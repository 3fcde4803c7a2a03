import { expect, it } from 'vitest';
import type { OrderTree } from '../../../../src/store/replica/indexes/order-tree.js';
import { OrderTrees } from '../../../../src/store/replica/indexes/order-trees.js';
import { Random } from '../../../../src/testing/random.js';

it('runs of insertions and removals keep a tree of three levels in order, in both directions', () => {
  const random = Random.seeded(1);
  const trees = new OrderTrees();
  const members: { cell: number; score: number }[] = [];
  for (let run = 0, cell = 1; run < 150; run++) {
    const [first, step] = [random.below(300 * (run + 1)) - 150 * run, random.below(3) - 1];
    for (let i = 0; i < 150; i++, cell++) {
      members.push({ cell, score: first + i * step });
      trees.update(1, cell, first + i * step);
    }
    for (const removed of members.splice(-1 - random.below(100))) trees.update(1, removed.cell, undefined);
  }
  members.sort((a, b) => a.score - b.score || a.cell - b.cell);
  const tree = trees.treeOf(1) as OrderTree;
  const [up, down] = [tree.cursorAt(0), tree.cursorAt(tree.size - 1, true)];
  const firstWrong = members.findIndex(({ cell, score }, rank) => {
    if (rank > 0) for (const cursor of [up, down]) cursor.advance();
    const isCounted = tree.countBelow(score, false) <= rank && rank < tree.countBelow(score, true);
    return up.cell !== cell || down.cell !== members.at(-1 - rank)?.cell || tree.rank(cell) !== rank || !isCounted;
  });
  expect([tree.size, firstWrong]).toEqual([members.length, -1]);
});
