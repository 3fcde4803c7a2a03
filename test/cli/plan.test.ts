import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { formatBytes } from '../../src/base/units.js';
import { simulateNode } from '../../bench/large-node.js';
import { simulateMoves } from '../../bench/large-placement.js';
import { simulateKeyBytes, simulateTraffic } from '../../bench/partition-group.js';
import { workloadOf } from '../../src/cli/plan/command.js';
import { bytesPerKey, planFor, trafficOfCopy, trafficOfLinks } from '../../src/cli/plan/sizing.js';
import { Engine } from '../../src/store/engine.js';
import { place } from '../../src/sync/partitions/placement.js';
import { itAtSize } from '../at-size.js';
import { run } from './run.js';

describe('merganser plan', () => {
  const page = readFileSync('docs/operate/sizing.md', 'utf8');
  const rows = [...page.matchAll(/^\| (\d+[mb]) \| (\d+) \| (\w+) \| (\w+) \| (.*) \|$/gm)].map((row) => ({
    workload: workloadOf({ keys: row[1]!, regions: row[2]!, writes: row[3]!, nodeMemory: row[4]! }),
    results: row[5],
  }));

  it('prints the example of docs/operate/sizing.md', async () => {
    expect(page).toContain(`--regions 3\n${(await run(['plan', '--keys', '500m', '--regions', '3'])).out}\`\`\``);
  });

  it('computes the table of docs/operate/sizing.md', () => {
    expect(rows).toHaveLength(7);
    for (const { workload, results } of rows) {
      const { nodesPerRegion, partitions, bytesPerNode, nodeBytesPerSecond, exceeded } = planFor(workload);
      const fits = exceeded.length === 0 ? 'yes' : '**no**';
      expect(results).toBe(
        [nodesPerRegion, partitions, formatBytes(bytesPerNode), `${formatBytes(nodeBytesPerSecond)}/s`, fits].join(
          ' | ',
        ),
      );
    }
  });

  it('plans more nodes for calls with documents than for as many increments', () => {
    const nodesFor = (type: string, writes?: string): number =>
      planFor(workloadOf({ keys: '300k', type, ...(writes && { writes }) })).nodesPerRegion;
    expect([nodesFor('counter', '5k'), nodesFor('document', '5k'), nodesFor('document')]).toEqual([2, 8, 2]);
  });

  it('agrees with the real placement, and leaves room for the share of a failed node', () => {
    for (const { workload } of rows) {
      const plan = planFor(workload);
      const mostCopies = (length: number): number => {
        const nodes = Array.from({ length }, (_, i) => ({ node: `n${i}`, machine: `m${i}`, weight: 1 }));
        const holders = place(nodes, plan.partitions, workload.copies).flat();
        return Math.max(...nodes.map(({ node }) => holders.filter((one) => one === node).length));
      };
      expect(mostCopies(plan.nodesPerRegion)).toBe(plan.partitionsPerNode);
      const keys = (mostCopies(plan.nodesPerRegion - 1) * workload.keys) / plan.partitions;
      expect(keys * plan.bytesPerKey).toBeLessThan(0.6 * workload.nodeBytes);
    }
  });

  it.each(['counter', 'register'])('agrees with real stores and replicators for a %s', (type) => {
    const workload = workloadOf({ keys: '1', regions: '3', type });
    // This many keys fill their segments. The plan counts unused room per copy, not per key.
    const measured = simulateKeyBytes({ ...workload, copies: 1 }, 2000);
    expect(Math.abs(bytesPerKey(workload) / measured - 1)).toBeLessThan(0.3);
    expect(Math.abs(trafficOfCopy(workload, 200) / simulateTraffic(workload, 200, 1) - 1)).toBeLessThan(0.3);
  });

  for (const updated of [false, true])
    itAtSize(`agrees with a real store of ${updated ? 'updated ' : ''}documents, with ids and a table`, () => {
      const db = new Engine({ node: 'a', incarnation: 1, clock: () => 1_700_000_000_000, verifies: false });
      const calls = db.collection('calls');
      const call = Object.fromEntries(Array.from({ length: 10 }, (_, i) => [`f${i}`, i < 5 ? i : 'x'.repeat(19)]));
      for (let i = 0; i < 30_000; i++) calls.set(`${i}`.padStart(36, '0'), call, { ttl: 1e6 });
      for (const changes of updated
        ? [
            { f1: 7, f2: 7 },
            { f1: 8, f4: 8 },
          ]
        : [])
        for (let i = 0; i < 30_000; i++) calls.update(`${i}`.padStart(36, '0'), changes);
      const values = Object.fromEntries([0, 1, 2, 3, 4].map((i) => [`v${i}`, { avg: `f${i}` }]));
      calls.totals({}, { by: ['f5'], values }).subscribe(() => {});
      const planned = (flags) => planFor(workloadOf({ type: 'document', updated, ...flags })).bytesPerNode;
      const growth = planned({ keys: '30k', totals: '1' }) - planned({ keys: '1' });
      expect(Math.abs(growth / (db.replica.bytes + db.openTotals.memory.usedBytes) - 1)).toBeLessThan(0.25);
      expect(planned({ keys: '1', ids: '1m' }) - planned({ keys: '1' })).toBe(50e6);
    });

  it('agrees with the real moves through a join, a leave and a crash', () => {
    const { join, leave, crash } = simulateMoves({ regions: 3, nodesPerRegion: 16, partitions: 64, copies: 2 }, 10);
    for (const orderly of [join, leave]) expect(orderly).toMatchObject({ fullest: 8, copies: 2, fewestCopies: 2 });
    expect(crash).toMatchObject({ fullest: 9, copies: 2, fewestCopies: 1 });
  });

  itAtSize('agrees with the traffic of a real node in a large cluster', async () => {
    const { steady, change, nodesUp } = await simulateNode(
      { regions: 2, nodesPerRegion: 60, partitions: 64, copies: 2 },
      2,
    );
    expect(nodesUp).toBe(120);
    expect(Math.abs(trafficOfLinks(120, 3) / (steady.received / 2) - 1)).toBeLessThan(0.3);
    // A new member must not cost each link a list of all members.
    expect((change.sent - steady.sent) / 120).toBeLessThan(1000);
  });

  itAtSize.each([
    { type: 'log', entries: '300' },
    { type: 'window', buckets: '3000' },
  ])('agrees with the memory of %o', (flags) => {
    const workload = workloadOf({ keys: '20', ...flags });
    const db = new Engine({ node: 'a', incarnation: 1, clock: () => 1_700_000_000_000 });
    const { slots, vv, self } = db.replica;
    for (let i = workload.items!; i > 0; i--) {
      // The other writes of a minute.
      vv.set(self, vv.get(self) + 240_000);
      for (let key = 0; key < 20; key++)
        if (flags.type === 'log') db.log(`k${key}`, { cap: 300 }).append('x'.repeat(100));
        else db.window(`k${key}`).add(i % 200, 1_700_000_000_000 - 60_000 * i);
    }
    expect(Math.abs((20 * bytesPerKey(workload)) / (slots.contentBytes - slots.freeBytes) - 1)).toBeLessThan(0.25);
  });

  it('names the limit that a plan exceeds', () => {
    expect(planFor(workloadOf({ keys: '2b', regions: '20' })).exceeded.join()).toMatch(/at most 2000/);
    expect(planFor(workloadOf({ keys: '100b', nodeMemory: '1tb' })).exceeded.join()).toMatch(/too much data/);
  });

  it.each([{ keys: 'many' }, { regions: '0' }, { copies: '1.5' }, { nodeMemory: '16' }, { type: 'doc' }])(
    'refuses %o',
    (flags) => {
      expect(() => workloadOf({ keys: '1m', ...flags })).toThrow(/must be/);
    },
  );
});
