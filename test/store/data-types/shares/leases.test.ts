import { expect, it, vi } from 'vitest';
import { seeds } from '../../../../property-tests/runs.js';
import { replicate } from '../../../../property-tests/store/exchange.js';
import { Random } from '../../../../src/testing/random.js';
import { type LabNode, pair } from '../../../sync/lab.js';

const PBX = { lease: 'pbx' };
const calls = (node: LabNode) => node.store.presence('calls');
const names = (...nodes: LabNode[]) =>
  nodes.map((node) =>
    calls(node)
      .members()
      .map(({ member }) => member)
      .join(),
  );

function withCalls(ms = 3000) {
  const world = pair();
  world.a.store.lease('pbx', ms);
  for (const id of ['x', 'y']) calls(world.a).join(id, { id }, PBX);
  world.lab.run(100);
  return world;
}

it('members end with their lease, which any node renews with one write, and a new lease begins empty', () => {
  const { lab, a, b } = withCalls();
  lab.run(2000);
  const { dot } = b.store;
  expect([b.store.lease('pbx', 3000), b.store.dot - dot]).toEqual([true, 1]);
  lab.run(2500);
  expect([...names(a, b), calls(b).get('x')]).toEqual(['x,y', 'x,y', { id: 'x' }]);
  const [snapshot, changed] = [b.store.snapshot(), vi.fn()];
  b.store.watch('presence', 'calls', changed);
  lab.run(600);
  b.store.notifyWatchers();
  expect(changed).toHaveBeenCalled();
  expect([...names(a, b), calls(b).has('x'), snapshot.presence('calls').count()]).toEqual(['', '', false, 2]);
  expect(() => calls(a).join('z', {}, PBX)).toThrow(expect.objectContaining({ code: 'NOT_FOUND' }));
  expect(a.store.lease('pbx', 3000)).toBe(false);
  calls(a).join('z', {}, PBX);
  lab.run(100);
  expect(names(a, b)).toEqual(['z', 'z']);
  b.store.lease('pbx', 0);
  lab.run(100);
  expect(names(a, b)).toEqual(['', '']);
});

it('a region that is cut off hides the members, and shows them again beside those of its own new lease', () => {
  const { lab, a, b } = withCalls();
  lab.cut(a, b);
  for (let i = 0; i < 40; i++) {
    a.store.lease('pbx', 3000);
    lab.run(2000, 100);
  }
  expect(names(a, b)).toEqual(['x,y', '']);
  b.store.lease('pbx', 3000);
  calls(b).join('z', {}, PBX);
  lab.link(a, b);
  lab.run(200);
  a.store.lease('pbx', 60_000);
  lab.run(20_000, 100);
  expect(names(a, b)).toEqual(['x,y,z', 'x,y,z']);
});

it('a region that gets each renewal too late hides the members, but removes them only after the last', () => {
  const { lab, a, b } = withCalls();
  b.ahead = 5000;
  for (let i = 0; i < 40; i++) {
    a.store.lease('pbx', 3000);
    lab.run(2000, 100);
  }
  expect(names(a, b)).toEqual(['x,y', '']);
  lab.run(20_000, 100);
  expect(b.store.replica.cells.cellsOfKey('calls')).toEqual([]);
});

it('members outlive their node, and leave no data after their lease', () => {
  const { lab, a, b } = withCalls(30_000);
  calls(a).join('x', {}, 'page');
  lab.run(100);
  lab.kill(a);
  const again = lab.start('a', { incarnation: 2 });
  lab.link(again, b);
  lab.run(10_000, 50);
  calls(again).join('y', {}, 'page');
  calls(again).leave('y', 'page');
  lab.run(100);
  expect(names(again, b)).toEqual(['x,y', 'x,y']);
  lab.run(40_000, 100);
  expect([b.store.keys(), b.store.reservedNames('lease')]).toEqual([[], []]);
});

it('a transaction that fails leaves lease and members as they were', () => {
  const { a } = withCalls();
  const change = () => {
    calls(a).leave('x');
    a.store.lease('pbx', 0);
    throw new Error(`${calls(a).count()} members`);
  };
  expect(() => a.store.transaction(change)).toThrow('0 members');
  expect(names(a)).toEqual(['x,y']);
});

it.each(seeds(10))('sessions with and without leases equal a model, and converge after a cut (seed %i)', (seed) => {
  const { lab, a, b } = pair();
  const random = Random.seeded(seed);
  const [pages, leased] = [new Set<LabNode>(), new Set<string>()];
  const act = () => {
    const [node, lease, kind] = [random.pick([a, b]), random.pick(['p', 'q']), random.below(8)];
    node.store.lease(lease, kind === 0 ? 0 : 1e6);
    if (kind === 0) leased.delete(lease);
    else if (kind < 3) {
      calls(node).join('ann', lease, { lease });
      leased.add(lease);
    } else if (kind < 5) {
      calls(node).leave('ann');
      leased.clear();
    } else if (kind < 6) {
      calls(node).join('ann', {}, 'page');
      pages.add(node);
    } else {
      calls(node).leave('ann', 'page');
      pages.delete(node);
    }
  };
  for (let step = 0; step < 60; step++) {
    act();
    lab.run(500, 100);
    expect(names(a, b)).toEqual(pages.size + leased.size > 0 ? ['ann', 'ann'] : ['', '']);
  }
  lab.cut(a, b);
  for (let step = 0; step < 8; step++) act();
  lab.link(a, b);
  lab.run(20_000, 100);
  expect([calls(a).members(), a.store.digest()]).toEqual([calls(b).members(), b.store.digest()]);
});

it('the end of a lease wins over a concurrent renewal', () => {
  const { lab, a, b } = withCalls();
  lab.cut(a, b);
  a.store.lease('pbx', 60_000);
  for (const ms of [0, 3000, 3000]) b.store.lease('pbx', ms);
  calls(b).join('z', {}, PBX);
  lab.link(a, b);
  lab.run(200);
  expect(names(a, b)).toEqual(['z', 'z']);
});

it.each([12_000, 120_000])('a holder may renew after its node was suspended for %i ms, but only once', (ms) => {
  const { lab, a, b } = withCalls(10_000);
  lab.wait(2000);
  lab.stall(a, ms);
  lab.wait(ms);
  lab.link(a, b);
  lab.wait(8000);
  expect(names(a, b)).toEqual(['', '']);
  expect(a.store.lease('pbx', 3000)).toBe(true);
  lab.wait(1000);
  expect(names(a, b)).toEqual(['x,y', 'x,y']);
  lab.wait(3000);
  expect([a.store.lease('pbx', 3000), ...names(a, b)]).toEqual([false, '', '']);
});

it('a renewal can be the first thing that a suspended node does', () => {
  const { lab, a } = withCalls();
  a.store.leaseSource.monotonic = () => lab.now;
  lab.now += 12_000;
  expect([a.store.lease('pbx', 3000), ...names(a)]).toEqual([true, 'x,y']);
});

it.each([
  [5000, true],
  [45_000, false],
])('a holder that renews %i ms after a long stop keeps its members: %s', (ms, isKept) => {
  const { lab, a, b } = withCalls();
  for (const node of [a, b]) lab.kill(node);
  lab.run(600_000, 600_000);
  const nodes = [a, b].map(({ store }) => {
    const next = lab.start(store.replica.node, { incarnation: 2 });
    replicate(store, next.store);
    return next;
  });
  lab.link(nodes[0], nodes[1]);
  lab.wait(ms);
  expect(nodes[0].store.replica.cells.cellsOfKey('calls').length > 0).toBe(isKept);
  expect([...names(nodes[0]), nodes[0].store.lease('pbx', 3000), ...names(nodes[0])]).toEqual([
    '',
    isKept,
    isKept ? 'x,y' : '',
  ]);
});
