import { describe, expect, it } from 'vitest';
import { Reader } from '../../../src/base/bytes.js';
import { MAX_PARTITIONED_MEMBERS } from '../../../src/base/limits.js';
import { statementOf } from '../../../src/sync/membership/member-table.js';
import { readTable } from '../../../src/sync/membership/table-message.js';
import { readWant, TABLE, WANT } from '../../../src/sync/wire/message.js';
import { testIdentity } from '../../../src/testing/identity.js';
import { Lab, type LabNode } from '../lab.js';

const LARGE = { largeAbove: 2, maxMembers: MAX_PARTITIONED_MEMBERS };

function aMesh() {
  const lab = new Lab();
  const nodes = ['a', 'b', 'c', 'd'].map((name, i) => lab.start(name, { ...LARGE, region: `region ${i % 2}` }));
  nodes.forEach((one, i) => nodes.slice(0, i).forEach((other) => lab.link(one, other)));
  lab.run(500);
  const sent = (kind: number): Reader[] =>
    lab.sent.filter((bytes) => bytes[0] === kind).map((bytes) => new Reader(bytes.subarray(1)));
  return { lab, sent, nodes: nodes as [LabNode, LabNode, LabNode, LabNode] };
}

function addRows({ replicator: { membership } }: LabNode, count: number): void {
  const identity = testIdentity('absent');
  for (let i = 0; i < count; i++) {
    const row = { ...membership.own, node: `absent-${i}`, key: identity.key };
    membership.table.put({ ...row, signature: identity.sign(statementOf(row)) }, 0);
  }
}

describe('a large cluster', () => {
  it('requests changes with short lists, and receives them around a silent link', () => {
    const { lab, sent, nodes } = aMesh();
    expect(readWant(sent(WANT).at(-1)!)).toMatchObject({ lazy: new Set(), only: expect.any(Set) });
    lab.hold(nodes[0], nodes[2], true);
    for (const { store } of nodes) store.counter('n').increment();
    lab.wait(4000);
    expect(nodes.map(({ store }) => store.counter('n').value())).toEqual([4, 4, 4, 4]);
  });

  it('sends no rows over a new link between equal tables', () => {
    const { lab, sent, nodes } = aMesh();
    lab.cut(nodes[0], nodes[1]);
    lab.sent.length = 0;
    lab.link(nodes[0], nodes[1]);
    lab.run(200);
    expect(sent(TABLE).flatMap((r) => readTable(r).rows)).toEqual([]);
  });

  it('waits longer for the first link to a member, but not after a lost link', () => {
    const { lab, nodes } = aMesh();
    const { members, table } = nodes[0].replicator.membership;
    addRows(nodes[0], 100);
    lab.kill(nodes[3]);
    lab.wait(3500);
    expect([members.get('d')?.down, table.get('absent-0')?.state]).toEqual([true, 'alive']);
    lab.wait(10_000);
    expect(members.get('absent-0')?.down).toBe(true);
  });

  it.each([true, false])('accepts 2,000 members from a seed, but not from a newcomer (seed: %s)', (isSeed) => {
    const lab = new Lab();
    const [node, peer] = [lab.start('node', LARGE), lab.start('peer', LARGE)];
    addRows(peer, 1998);
    if (isSeed) lab.link(node, peer);
    else lab.link(peer, node);
    lab.run(50);
    const { size, table } = node.replicator.membership;
    expect(table.size).toBe(isSeed ? 2000 : 2);
    expect([size.slowdown, node.closed]).toEqual([1, []]);
  });
});
