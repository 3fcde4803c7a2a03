import { describe, expect, it } from 'vitest';
import { Lab, type LabNode } from './lab.js';

/** Nodes that are all linked with each other, and how many cells each was sent. */
function mesh(size: number): { lab: Lab; nodes: LabNode[]; cells: () => number } {
  const lab = new Lab();
  const nodes = Array.from({ length: size }, (_, i) => lab.start(`n${i}`));
  let cells = 0;
  nodes.forEach((node, i) => {
    const { replica } = node.store;
    const apply = replica.apply.bind(replica);
    replica.apply = (frames) => {
      for (const frame of frames) cells += frame.area?.unmerged ?? frame.cells.length;
      apply(frames);
    };
    for (const other of nodes.slice(0, i)) lab.link(node, other);
  });
  lab.run(100);
  return { lab, nodes, cells: () => cells };
}

it('a node takes no changes from a relay that receives them through this node', () => {
  const lab = new Lab();
  const [hub, leaf] = ['hub', 'leaf'].map((node) => lab.start(node, { region: 'eu' })) as [LabNode, LabNode];
  // Hashing makes the leaf the relay for about half of these nodes.
  const writers = Array.from({ length: 6 }, (_, i) => lab.start(`n${i}`));
  for (const node of [leaf, ...writers]) lab.link(node, hub);
  lab.run(500);
  for (const { store } of writers) store.increment('calls');
  lab.run(50);
  expect([hub, leaf].map(({ store }) => store.counter('calls').value())).toEqual([6, 6]);
});

describe('a mesh', () => {
  it('of eight nodes sends each change once to each node', () => {
    const { lab, nodes, cells } = mesh(8);
    for (let i = 0; i < 40; i++) {
      for (const [n, { store }] of nodes.entries()) if ((i + n) % 3 === 0) store.increment(`${n}:${i}`);
      lab.run(10);
    }
    lab.run(3000);
    const writes = (nodes[0] as LabNode).store.size;
    // The three nodes that write first also leave a mark of the version gate.
    expect([writes > 100, cells()]).toEqual([true, (writes + 3) * 7]);
    expect(new Set(nodes.map(({ store }) => store.digest())).size).toBe(1);
  });

  it('routes around a connection without traffic', () => {
    const { lab, nodes } = mesh(4);
    const [a, b] = nodes as [LabNode, LabNode];
    lab.hold(a, b, true);
    a.store.increment('calls');
    lab.run(2500);
    expect(nodes.map(({ store }) => store.counter('calls').value())).toEqual([1, 1, 1, 1]);
  });

  it('does not wait long for a change behind a dead connection', () => {
    const { lab, nodes } = mesh(4);
    const [a, b, c] = nodes as [LabNode, LabNode, LabNode];
    lab.hold(a, b, true);
    a.store.increment('first');
    lab.run(50);
    c.store.increment('second');
    lab.run(50);
    expect(b.store.counter('second').value()).toBe(0);
    lab.run(500);
    expect([b.store.counter('first').value(), b.store.counter('second').value()]).toEqual([1, 1]);
  });

  it('updates a returning node over one connection', () => {
    const { lab, nodes, cells } = mesh(4);
    for (let i = 0; i < 5000; i++) (nodes[i % 4] as LabNode).store.increment(`key ${i}`);
    lab.run(100);
    const before = cells();
    const late = lab.start('late');
    for (const node of nodes) lab.link(late, node);
    let brought = 0;
    const { replica } = late.store;
    const apply = replica.apply.bind(replica);
    replica.apply = (frames) => {
      for (const frame of frames) brought += frame.area?.unmerged ?? frame.cells.length;
      apply(frames);
    };
    lab.run(3000);
    // One cell is the mark of the version gate.
    expect([late.store.size, brought, cells() - before]).toEqual([5000, 5001, 0]);
  });

  it('receives no change again from a node that missed acknowledgements during a stall', () => {
    const { lab, nodes, cells } = mesh(3);
    const [a, b, c] = nodes as [LabNode, LabNode, LabNode];
    lab.run(860);
    // Shortly before b checks which node lacks changes, and until b is paused, c sends it nothing.
    lab.hold(c, b, true);
    a.store.increment('calls');
    lab.run(100);
    lab.stall(b, 950);
    lab.hold(c, b, false);
    lab.run(2000);
    // Each of two nodes gets the counter, and the mark that the first write leaves.
    expect([cells(), b.replicator.isQuiet, c.store.counter('calls').value()]).toEqual([4, true, 1]);
  });

  it('does not forward changes over a stalled connection, because the peer may receive them elsewhere', () => {
    const { lab, nodes, cells } = mesh(3);
    const [away, b, c] = nodes as [LabNode, LabNode, LabNode];
    const hold = (held: boolean): void => {
      for (const other of [b, c]) {
        lab.hold(away, other, held);
        lab.hold(other, away, held);
      }
    };
    hold(true);
    for (let i = 0; i < 300; i++) {
      for (const [n, { store }] of nodes.entries()) store.increment(`${n}:${i}`);
      lab.run(10);
    }
    hold(false);
    lab.run(4000);
    // The first write of each node also leaves a mark.
    expect([cells(), away.store.size, b.store.size]).toEqual([6 * 301, 900, 900]);
  });

  it('acknowledges a peer’s own writes at once, and those of third nodes at intervals', () => {
    const { lab, nodes } = mesh(3);
    const [a, b, c] = nodes as [LabNode, LabNode, LabNode];
    const { actors } = b.store.replica;
    for (const { store } of [a, b]) store.increment('first');
    lab.run(100);
    const told = [a, b].map(({ store }) => {
      const actor = actors.actorOfIncarnation(store.replica.node, store.replica.incarnation) as number;
      return { actor, last: 0, times: 0 };
    });
    for (let i = 0; i < 100; i++) {
      a.store.increment('of a');
      b.store.increment('of b');
      lab.run(10);
      const row = b.replicator.membership.members.get(c.store.replica.node)?.acknowledged;
      for (const one of told) {
        const now = row?.get(one.actor) ?? 0;
        if (now > one.last) one.times++;
        one.last = now;
      }
    }
    const [others, own] = told.map(({ times }) => times) as [number, number];
    expect([own > 90, others >= 3 && others <= 5]).toEqual([true, true]);
  });
});
