import { expect, it } from 'vitest';
import { planMoves } from '../../../src/sync/partitions/moves.js';
import { type CopyState, type MapNode, PartitionMap } from '../../../src/sync/partitions/partition-map.js';

function aNode(node: string, state?: CopyState): MapNode {
  const states = Array.from({ length: 64 }, () => state);
  return { node, machine: node, region: 'eu', weight: 1, states, ending: undefined, isUp: true, isReplaced: false };
}

it.each([
  { count: 8, kind: 'small partitions', bytes: 1000, copies: 1 },
  { count: 4, kind: 'large partitions with too few copies', bytes: 1e7, copies: 2 },
  { count: 1, kind: 'large partitions that only improve the balance', bytes: 1e7, copies: 1 },
])('a node fetches $count of the $kind at a time', ({ count, bytes, copies }) => {
  const b = aNode('b');
  const map = new PartitionMap({ count: 64, copies, region: 'eu' }, [aNode('a', 'serving'), b]);
  expect(planMoves(map, b, false, undefined, () => bytes).fetch).toHaveLength(count);
});
