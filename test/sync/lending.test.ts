/** Tests how rights move between regions in the background: before they are needed, from the richest reachable region, and as rarely as possible. */
import { describe, expect, it, vi } from 'vitest';
import { extent } from '../../property-tests/runs.js';
import * as type from '../../src/crdt/bounded/bounded.js';
import type { Bounded } from '../../src/store/data-types/handles/bounded.js';
import { Rebalancer } from '../../src/store/data-types/escrow/rebalancer.js';
import { QUIET_AFTER_MS } from '../../src/store/data-types/escrow/rights-policy.js';
import { Lab, type LabNode } from './lab.js';

const ACCOUNT = { min: 0 };

function accountAt(node: LabNode): Bounded {
  return node.store.bounded('account', ACCOUNT);
}

type Deposits = Readonly<Record<string, number>>;

/** What each node has received unasked before a test, by giver. Only other regions get such an advance. */
const advances = new WeakMap<LabNode, Map<LabNode, number>>();

function advanceOf(node: LabNode): number {
  return [...advances.get(node)!.values()].reduce((sum, n) => sum + n);
}

/** Returns linked nodes that have all written, with these deposits. */
function linkedNodes(paidIn: Deposits, areRegions: boolean): { lab: Lab; nodes: LabNode[] } {
  const lab = new Lab();
  if (!areRegions) lab.region = 'one';
  const nodes = Object.keys(paidIn).map((name) => lab.start(name));
  nodes.forEach((a, i) => {
    for (const b of nodes.slice(i + 1)) lab.link(a, b);
  });
  lab.run(100);
  for (const [i, n] of Object.values(paidIn).entries()) {
    const node = nodes[i] as LabNode;
    node.store.increment('started');
    if (n > 0) accountAt(node).increment(n);
  }
  lab.run(2000);
  for (const to of nodes) advances.set(to, new Map(nodes.map((from) => [from, given(from, to)])));
  return { lab, nodes };
}

/** Returns whether the operation succeeded. */
function attempt(operation: () => void): boolean {
  try {
    operation();
    return true;
  } catch (error) {
    if ((error as { code: string }).code !== 'INSUFFICIENT_RIGHTS') throw error;
    return false;
  }
}

/** Returns the amount that one region has given another beyond its advance. */
function given(from: LabNode, to: LabNode): number {
  const { cells, slots, actors, self } = from.store.replica;
  const cell = cells.find(type.bounded.tag, cells.encode('account', 0), 0);
  const other = actors.actorOfIncarnation(to.store.replica.node, 1) as number;
  return (
    (type.rowsOf(slots, cells.head(cell)).get(self)?.down.given.get(other) ?? 0) - (advances.get(to)?.get(from) ?? 0)
  );
}

function dots(nodes: readonly LabNode[]): number {
  return nodes.reduce((sum, { store }) => sum + store.dot, 0);
}

describe.each(['in one region', 'across regions'])('%s', (place) => {
  const areRegions = place === 'across regions';
  const regions = (paidIn: Deposits) => linkedNodes(paidIn, areRegions);

  it('a small debit of a large balance is examined once at each node, and once more when its use has ended', () => {
    const { lab, nodes } = regions({ us: 1_000_000, eu: 0 });
    lab.run(QUIET_AFTER_MS);
    const rebalances = vi.spyOn(Rebalancer.prototype, 'rebalance');
    accountAt(nodes[0] as LabNode).decrement(100);
    lab.run(2 * QUIET_AFTER_MS);
    const settled = rebalances.mock.results.map(({ value }) => value.isSettled);
    rebalances.mockRestore();
    expect(settled).toEqual([false, true, true]);
  });

  describe('a region that needs rights of others', () => {
    it('is refused at first unless it has an advance, and later requests rights before it needs them', () => {
      const { lab, nodes } = regions({ us: 0, eu: areRegions ? 30_000 : 1_000_000 });
      const us = accountAt(nodes[0] as LabNode);
      const refusedAt: number[] = [];
      for (let turn = 0; turn < extent(250, 1000, 1000); turn++) {
        if (!attempt(() => us.decrement(10))) refusedAt.push(turn);
        lab.run(20);
      }
      expect(refusedAt.length === 0).toBe(areRegions);
      expect(Math.max(...refusedAt)).toBeLessThan(20);
    });

    it('receives rights in portions, which takes few transfers', () => {
      const { lab, nodes } = regions({ us: 0, eu: areRegions ? 30_000 : 1_000_000 });
      const us = accountAt(nodes[0] as LabNode);
      const before = dots(nodes);
      let done = 0;
      for (let turn = 0; turn < 1000; turn++) {
        if (attempt(() => us.decrement(10))) done++;
        lab.run(20);
      }
      // Each operation uses one dot; the others are changes of rights.
      expect(dots(nodes) - before - done).toBeLessThan(150);
    });

    it('receives rights from the region with most of them', () => {
      const { lab, nodes } = regions({ us: 0, eu: 500, ap: 900 });
      const [us, eu, ap] = nodes as [LabNode, LabNode, LabNode];
      expect(attempt(() => accountAt(us).decrement(advanceOf(us) + 100))).toBe(false);
      lab.run(1000);
      expect([given(eu, us), given(ap, us)]).toEqual([0, 100]);
      accountAt(us).decrement(advanceOf(us) + 100);
    });

    it('receives the missing rights once, although two regions could send them', () => {
      const { lab, nodes } = regions({ us: 0, eu: 500, ap: 500 });
      const [us, eu, ap] = nodes as [LabNode, LabNode, LabNode];
      expect(attempt(() => accountAt(us).decrement(advanceOf(us) + 100))).toBe(false);
      lab.run(5000);
      expect(given(eu, us) + given(ap, us)).toBe(100);
    });
  });

  describe('a lender without a connection', () => {
    it('is replaced by the next one after a short time', () => {
      const { lab, nodes } = regions({ us: 0, eu: 500, ap: 900 });
      const [us, eu, ap] = nodes as [LabNode, LabNode, LabNode];
      // It only does not answer; the others do not consider it down yet.
      lab.stall(ap, 3000);
      expect(attempt(() => accountAt(us).decrement(advanceOf(us) + 100))).toBe(false);
      lab.run(200);
      expect(given(eu, us)).toBe(0);
      lab.run(600);
      expect([given(eu, us), given(ap, us)]).toEqual([100, 0]);
      // ap does not confirm the published amount of us either. With an advance, us raises that amount twice.
      lab.run(areRegions ? 2000 : 1000);
      accountAt(us).decrement(advanceOf(us) + 100);
    });

    it('is not asked while it counts as down', () => {
      const { lab, nodes } = regions({ us: 0, eu: 500, ap: 900 });
      const [us, eu, ap] = nodes as [LabNode, LabNode, LabNode];
      lab.cut(us, ap);
      lab.cut(eu, ap);
      lab.run(20_000);
      expect(attempt(() => accountAt(us).decrement(advanceOf(us) + 100))).toBe(false);
      lab.run(200);
      expect(given(eu, us)).toBe(100);
    });

    it('lends through a third region that is connected to both', () => {
      const { lab, nodes } = regions({ us: 0, eu: 0, ap: 900 });
      const [us, eu, ap] = nodes as [LabNode, LabNode, LabNode];
      lab.cut(us, ap);
      lab.run(20_000);
      expect(attempt(() => accountAt(us).decrement(advanceOf(us) + 100))).toBe(false);
      lab.run(2000);
      expect([given(ap, us), given(eu, us)]).toEqual([100, 0]);
      accountAt(us).decrement(advanceOf(us) + 100);
    });
  });

  describe('an isolated region', () => {
    it('requests no more than it needs, however often it is refused, and receives that after the partition', () => {
      const { lab, nodes } = regions({ us: 0, eu: 10_000 });
      const [us, eu] = nodes as [LabNode, LabNode];
      lab.cut(us, eu);
      for (let turn = 0; turn < 500; turn++) {
        expect(attempt(() => accountAt(us).decrement(advanceOf(us) + 10))).toBe(false);
        lab.run(100);
      }
      lab.link(us, eu);
      lab.run(2000);
      const came = given(eu, us);
      expect(came).toBeGreaterThanOrEqual(10);
      expect(came).toBeLessThanOrEqual(20);
      accountAt(us).decrement(advanceOf(us) + 10);
    });

    it('receives no rights that it has regained by itself meanwhile', () => {
      const { lab, nodes } = regions({ us: 0, eu: 10_000 });
      const [us, eu] = nodes as [LabNode, LabNode];
      lab.cut(us, eu);
      expect(attempt(() => accountAt(us).decrement(advanceOf(us) + 10))).toBe(false);
      lab.run(500);
      accountAt(us).increment(1000);
      lab.run(1000);
      lab.link(us, eu);
      lab.run(2000);
      expect(given(eu, us)).toBe(0);
    });

    it('receives no rights for old refusals', () => {
      const { lab, nodes } = regions({ us: 0, eu: 0 });
      const [us, eu] = nodes as [LabNode, LabNode];
      expect(attempt(() => accountAt(us).decrement(500))).toBe(false);
      lab.run(20_000);
      accountAt(eu).increment(1000);
      lab.run(20_000);
      expect(given(eu, us)).toBe(areRegions ? Math.ceil(1000 / 6) : 0);
    });
  });

  describe('scarce rights', () => {
    // The nodes take turns. Each requests more than exists, and returns its rights a little later.
    it.each([
      ['us', 0, 'eu', 100],
      ['eu', 10, 'us', 30],
      ...extent(
        [],
        [
          ['us', 50, 'eu', 50],
          ['us', 10, 'eu', 30],
          ['eu', 0, 'us', 100],
          ['eu', 50, 'us', 50],
        ],
      ),
    ])('are divided between two regions and do not move back and forth (%s %i, %s %i)', (one, here, other, there) => {
      const { lab, nodes } = regions({ [one]: here, [other]: there });
      const [us, eu] = nodes as [LabNode, LabNode];
      const taken = new Map<LabNode, number>();
      const served = new Map<LabNode, number>();
      for (let turn = 0; turn < 600; turn++) {
        for (const node of nodes) {
          const has = taken.get(node) ?? 0;
          const takes = (turn + (node === us ? 0 : 20)) % 40 < 20;
          if (takes && attempt(() => accountAt(node).decrement(4))) {
            taken.set(node, has + 4);
            served.set(node, (served.get(node) ?? 0) + 1);
          }
          if (takes || has === 0) continue;
          accountAt(node).increment(4);
          taken.set(node, has - 4);
        }
        lab.run(20);
      }
      const [ours, theirs] = nodes.map((node) => served.get(node) ?? 0) as [number, number];
      expect(Math.min(ours, theirs) / (ours + theirs)).toBeGreaterThan(0.3);
      expect(given(us, eu) + given(eu, us)).toBeLessThan(2 * (here + there));
    });

    it.each([
      [60, 40],
      [40, 60],
      [50, 50],
      [99, 1],
    ])('go to one of two regions that both need all of them (%i, %i)', (here, there) => {
      const { lab, nodes } = regions({ us: here, eu: there });
      const paid = (): boolean => nodes.some((node) => attempt(() => accountAt(node).decrement(100)));
      let turns = 0;
      while (!paid() && turns++ < 200) lab.run(100);
      expect(turns).toBeLessThan(20);
    });

    it('move rarely while recent demand fades', () => {
      const { lab, nodes } = regions({ us: 400, eu: 40, ap: 4 });
      for (let turn = 0; turn < 40; turn++) {
        for (const [i, node] of nodes.entries())
          attempt(() => (turn % 4 === 3 ? accountAt(node).increment(20 + i) : accountAt(node).decrement(10 + i)));
        lab.run(100);
      }
      const before = dots(nodes);
      lab.wait(60_000);
      expect(dots(nodes) - before).toBeLessThan(150);
    });

    it('stop moving within a fixed time after heavy use', () => {
      const { lab, nodes } = regions({ us: 1e6, eu: 1e5, ap: 0 });
      for (let turn = 0; turn < 200; turn++) {
        for (const [i, node] of nodes.entries())
          attempt(() =>
            (turn + i) % 3 === 0
              ? accountAt(node).increment(5000 + i)
              : accountAt(node).decrement(1 + ((turn * 7919) % 9973)),
          );
        lab.run(50);
      }
      lab.wait(QUIET_AFTER_MS);
      const before = dots(nodes);
      lab.wait(60_000);
      expect(dots(nodes)).toBe(before);
    });

    it('stop moving when demand ends', () => {
      const { lab, nodes } = regions({ us: 100, eu: 3, ap: 0 });
      for (let turn = 0; turn < 100; turn++) {
        for (const node of nodes) attempt(() => accountAt(node).decrement());
        lab.run(50);
      }
      lab.wait(60_000);
      const before = dots(nodes);
      lab.wait(60_000);
      expect(dots(nodes)).toBe(before);
    });
  });
});

describe('the share of other regions', () => {
  it('follows a growing balance, and costs no write while that is idle', () => {
    const { lab, nodes } = linkedNodes({ us: 100, eu: 0, ap: 0 }, true);
    for (let total = 200; total <= 1500; total += 100) {
      accountAt(nodes[0] as LabNode).increment(100);
      lab.run(300);
      expect(Math.min(...nodes.map((node) => accountAt(node).available()))).toBeGreaterThanOrEqual(total / 10);
    }
    lab.wait(QUIET_AFTER_MS);
    const before = dots(nodes);
    lab.wait(30_000);
    expect(dots(nodes)).toBe(before);
  });

  it.each(extent([100], [100, 20_000], [100, 20_000]))(
    'returns in time to a region that alone pays every %i ms',
    (ms) => {
      const { lab, nodes } = linkedNodes({ us: 700, eu: 0, ap: 0 }, true);
      let refusals = 0;
      for (let paid = 0; paid < 90 && refusals < 100; lab.run(ms, Math.max(10, ms / 50)))
        if (attempt(() => accountAt(nodes[0] as LabNode).decrement(7))) paid++;
        else refusals++;
      expect(refusals).toBeLessThanOrEqual(2);
    },
  );
});
