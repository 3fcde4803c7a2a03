import { expect, it } from 'vitest';
import { memberTableProblems } from '../../src/node/status-problems.js';
import { pair } from '../sync/lab.js';
import { row } from '../sync/liar.js';

it('reports the absent member for which ended nodes fill the table, before it is full', () => {
  const { lab, a, b } = pair();
  const { membership } = a.replicator;
  lab.cut(a, b);
  lab.wait(4000);
  expect(memberTableProblems(membership)).toEqual([]);
  for (let i = 0; i < 512; i++)
    membership.table.put(row({ node: `n${i}`, incarnation: i + 2, announced: 'closed' }), lab.now);
  expect(memberTableProblems(membership)).toEqual([expect.stringContaining('room for 510 more: start or evict b,')]);
  lab.link(b, a);
  lab.wait(1000);
  expect(memberTableProblems(membership)).toEqual([]);
  expect(membership.table.size).toBeLessThan(100);
});
