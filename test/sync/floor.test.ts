/** Tests which nodes receive full frames because of the ghost floor (H8). */
import { describe, expect, it } from 'vitest';
import { Lab, type LabNode } from './lab.js';

const FORGETFUL = { maxGhosts: 0, lateAfterMs: 100, newcomerMs: 0 };

/** Returns the number of cells that frames have brought to this node since the call. */
function brought({ store: { replica } }: LabNode): () => number {
  let cells = 0;
  const apply = replica.apply.bind(replica);
  replica.apply = (frames) => {
    for (const frame of frames) cells += frame.area?.unmerged ?? frame.cells.length;
    apply(frames);
  };
  return () => cells;
}

function floorOf({ store: { replica } }: LabNode, { store }: LabNode): number {
  const actor = replica.actors.actorOfIncarnation(store.replica.node, store.replica.incarnation);
  return actor === undefined ? 0 : replica.ghostFloor.get(actor);
}

function elements(nodes: readonly LabNode[]): string[][] {
  return nodes.map(({ store }) => [...store.set('s').values()] as string[]);
}

/** Lets `a` alone forget that x was removed from a set. */
function forgets(lab: Lab, a: LabNode): void {
  const set = a.store.set('s');
  set.add('x');
  set.delete('x');
  lab.run(2000);
  expect(floorOf(a, a)).toBe(2);
}

describe('a dropped removal', () => {
  it('is conveyed by a full frame of the node that dropped it, and by no other', () => {
    const lab = new Lab();
    const nodes = ['a', 'b', 'c', 'd'].map((node) => lab.start(node, FORGETFUL));
    forgets(lab, nodes[0] as LabNode);
    for (const { store } of nodes) for (let i = 0; i < 5; i++) store.increment(`${store.replica.node}${i}`);
    const counts = nodes.map(brought);
    nodes.forEach((node, i) => nodes.slice(0, i).forEach((other) => lab.link(node, other)));
    lab.run(3000);
    // Each of the three others brings five counters and the mark of the version gate.
    expect(counts.map((count) => count())).toEqual([18, 18, 18, 18]);
    expect(nodes.map((node) => floorOf(node, nodes[0] as LabNode))).toEqual([2, 2, 2, 2]);
    expect(new Set(nodes.map(({ store }) => store.digest())).size).toBe(1);
  });

  it('does not keep two nodes apart that have served alone', () => {
    const lab = new Lab();
    const [a, b] = ['a', 'b'].map((node) => lab.start(node, { maxGhosts: 0 })) as [LabNode, LabNode];
    for (const node of [a, b]) {
      forgets(lab, node);
      node.store.set('s').add(node.store.replica.node);
    }
    const [, atB] = lab.link(a, b);
    // b has the data and the ghost floor of a before it sends its own.
    b.replicator.writable(atB, false);
    lab.run(500);
    expect([b.store.set('s').has('a'), floorOf(b, a)]).toEqual([true, 2]);
    b.replicator.writable(atB, true);
    lab.run(5000);
    expect([a.store.set('s').size(), a.closed, b.closed]).toEqual([2, [], []]);
    expect(a.store.digest()).toBe(b.store.digest());
  });

  it.each([2000, 1])(
    'does not keep a new member out that has dropped the ghosts of this node (slices of %i)',
    (sliceCells) => {
      const lab = new Lab();
      const [a, between, alone, away] = ['a', 'between', 'alone', 'away'].map((node) =>
        lab.start(node, { maxGhosts: node === 'a' ? 1000 : 0, sliceCells, lightCells: 1 }),
      ) as [LabNode, LabNode, LabNode, LabNode];
      forgets(lab, alone);
      lab.link(away, a);
      away.store.set('s').add('again');
      a.store.set('s').add('kept');
      a.store.set('s').add('x');
      lab.run(500);
      lab.kill(away);
      a.store.set('s').delete('again');
      a.store.set('s').delete('x');
      lab.link(between, a);
      lab.run(2000);
      expect([floorOf(a, a), floorOf(between, a)]).toEqual([0, 4]);

      // The full frame of `between` omits this element, which also has the trace of a write that its floor covers.
      lab.hold(a, between, true);
      a.store.set('s').add('again');
      lab.link(alone, between);
      lab.run(100);
      lab.hold(a, between, false);
      lab.run(5000);
      expect([elements([a])[0]?.sort(), a.closed]).toEqual([['again', 'kept'], []]);
      expect(new Set([a, between, alone].map(({ store }) => store.digest())).size).toBe(1);
    },
  );

  it('of a new member is not skipped because this node has dropped later removals of its own', () => {
    const lab = new Lab();
    const [a, b] = ['a', 'b'].map((node) => lab.start(node, { maxGhosts: 0 })) as [LabNode, LabNode];
    a.store.set('s').add('x');
    lab.link(b, a);
    lab.run(500);
    lab.cut(a, b);
    b.store.set('s').delete('x');
    b.store.increment('calls');
    a.store.set('s').add('y');
    a.store.set('s').delete('y');
    lab.run(2000);
    const { room } = a.store.replica.cells;
    lab.link(b, a);
    lab.run(5000);
    // The refused frame leaves no cell behind.
    expect([a.closed.map(({ code }) => code), a.store.replica.cells.room]).toEqual([['MALFORMED_MESSAGE'], room]);
    lab.run(60_000);
    lab.link(b, a);
    lab.run(500);
    expect(elements([a, b])).toEqual([[], []]);
  });

  it('is conveyed by full frames to further nodes that may still have the removed cell', () => {
    const lab = new Lab();
    const [a, b, c] = ['a', 'b', 'c'].map((node) => lab.start(node, FORGETFUL)) as [LabNode, LabNode, LabNode];
    a.store.set('s').add('x');
    lab.link(a, c);
    lab.run(500);
    lab.cut(a, c);
    a.store.set('s').delete('x');
    lab.run(2000);
    lab.link(a, b);
    lab.run(500);
    expect([elements([a, b, c]), floorOf(b, a)]).toEqual([[[], [], ['x']], 2]);
    lab.link(b, c);
    lab.run(1000);
    expect([elements([a, b, c]), floorOf(c, a)]).toEqual([[[], [], []], 2]);
    expect(c.store.digest()).toBe(a.store.digest());
  });

  it('is conveyed by a full frame although a bulk transfer was running', () => {
    const lab = new Lab();
    const options = { ...FORGETFUL, sliceCells: 10, fragmentBytes: 400 };
    const [a, b, c] = ['a', 'b', 'c'].map((node) => lab.start(node, options)) as [LabNode, LabNode, LabNode];
    a.store.set('s').add('x');
    lab.link(a, c);
    lab.run(500);
    lab.cut(a, c);
    a.store.set('s').delete('x');
    lab.run(2000);
    for (let i = 0; i < 3000; i++) b.store.increment(`k${i}`);
    lab.link(b, c);
    lab.run(300);
    expect([c.store.size, c.replicator.peers(lab.now).some(({ arriving }) => arriving !== undefined)]).toEqual([
      1,
      true,
    ]);
    lab.link(a, b);
    lab.run(8000);
    expect([elements([a, b, c]), c.store.size, floorOf(c, a)]).toEqual([[[], [], []], 3000, 2]);
    expect(c.store.digest()).toBe(a.store.digest());
  });
});

it('a full node drops the tombstones that it kept for a member that is down', () => {
  const lab = new Lab();
  const memory = { share: 0.5, isFull: false, hasRoomFor: () => true };
  const [a, b] = [lab.start('a', { memory }), lab.start('b')];
  lab.link(a, b);
  for (let i = 0; i < 3000; i++) a.store.set('s').add(`${i}`);
  lab.run(500);
  lab.cut(a, b);
  a.store.set('s').clear();
  lab.run(6000);
  expect(a.store.replica.ghosts.count).toBe(3000);
  memory.isFull = true;
  lab.run(3000);
  expect(a.store.replica.ghosts.count).toBeLessThan(1000);
  lab.link(a, b);
  lab.run(1000);
  expect(elements([a, b])).toEqual([[], []]);
});

it.each([
  { kept: 100, ghosts: 0 },
  { kept: 3500, ghosts: 3000 },
])('a full node with $kept other elements keeps $ghosts of 3,000 tombstones for a slow member', ({ kept, ghosts }) => {
  const lab = new Lab();
  const memory = { share: 0.5, isFull: false, hasRoomFor: () => true };
  const [a, b] = [lab.start('a', { memory, newcomerMs: 0 }), lab.start('b', { newcomerMs: 0 })];
  const [atA] = lab.link(a, b);
  for (let i = 0; i < 3000; i++) a.store.set('s').add(`${i}`);
  for (let i = 0; i < kept; i++) a.store.set('kept').add(`${i}`);
  lab.run(500);
  a.replicator.writable(atA, false);
  a.store.set('s').clear();
  b.store.set('s').add('concurrent');
  memory.isFull = true;
  lab.run(4000);
  expect(a.store.replica.ghosts.count).toBe(3000);
  lab.run(4000);
  expect([a.store.replica.ghosts.count, a.replicator.peers(lab.now)[0]?.state]).toEqual([ghosts, 'live']);
  a.replicator.writable(atA, true);
  lab.run(2000);
  expect([elements([a, b]), b.store.digest()]).toEqual([[['concurrent'], ['concurrent']], a.store.digest()]);
});

/** Two nodes. `fill` adds 1,200 elements at `a`. `stall` makes it full and stops its link, or ends both. */
function withSlowMember(): { lab: Lab; a: LabNode; fill: () => void; stall: (isStalled: boolean) => void } {
  const lab = new Lab();
  const memory = { share: 0.5, isFull: false, hasRoomFor: () => true };
  const a = lab.start('a', { memory, newcomerMs: 0 });
  const [atA] = lab.link(a, lab.start('b', { newcomerMs: 0 }));
  const fill = (): void => {
    for (let i = 0; i < 1200; i++) a.store.set('s').add(`${i}`);
    lab.run(1500);
  };
  const stall = (isStalled: boolean): void => {
    memory.isFull = isStalled;
    a.replicator.writable(atA, !isStalled);
  };
  return { lab, a, fill, stall };
}

it('a node that is full of a few long values keeps its tombstones for a slow member', () => {
  const { lab, a, fill, stall } = withSlowMember();
  a.store.register('long').set('x'.repeat(500_000));
  fill();
  stall(true);
  a.store.set('s').clear();
  lab.run(8000);
  expect(a.store.replica.ghosts.count).toBe(1200);
});

it('a node waits for a slow member each time that it is full of tombstones', () => {
  const { lab, a, fill, stall } = withSlowMember();
  for (let i = 0; i < 2; i++) {
    fill();
    stall(true);
    a.store.set('s').clear();
    lab.run(3000);
    expect(a.store.replica.ghosts.count).toBe(1200);
    lab.run(5000);
    expect(a.store.replica.ghosts.count).toBe(0);
    stall(false);
  }
});
