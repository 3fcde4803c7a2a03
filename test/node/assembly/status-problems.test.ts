import { expect, it } from 'vitest';
import { joinerProblems, memberTableProblems } from '../../../src/node/assembly/status-problems.js';
import { Lab, pair } from '../../sync/lab.js';
import { row } from '../../sync/liar.js';

it('reports the absent member for which ended nodes fill the table, before it is full', () => {
  const { lab, a, b } = pair();
  const { membership } = a.replicator;
  lab.cut(a, b);
  lab.wait(4000);
  expect(memberTableProblems(membership)).toEqual([]);
  for (let i = 0; i < 512; i++)
    membership.table.put(row({ node: `n${i}`, incarnation: i + 2, announced: 'closed' }), lab.now);
  expect(memberTableProblems(membership)).toEqual([
    expect.stringMatching(
      /room for 8702 more, of which 1022 can be running or evicted: .* without b;.*for good, evict/,
    ),
  ]);
  lab.link(b, a);
  lab.wait(1000);
  expect(memberTableProblems(membership)).toEqual([]);
  expect(membership.table.size).toBeLessThan(100);
});

it('reports a joining member that has lacked data for long, until it has the data', () => {
  const lab = new Lab();
  let hasRoom = false;
  const a = lab.start('a');
  const { membership } = a.replicator;
  a.store.increment('k');
  lab.link(a, lab.start('b', { joining: true, memory: { share: 0, isFull: false, hasRoomFor: () => hasRoom } }));
  lab.wait(20_000);
  expect(joinerProblems(membership)).toEqual([]);
  lab.wait(15_000);
  expect(joinerProblems(membership)).toEqual([expect.stringMatching(/^peer b .* still joining.*stop and evict it$/)]);
  hasRoom = true;
  lab.wait(60_000);
  expect(joinerProblems(membership)).toEqual([]);
});
