import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { simulateKeyBytes, simulateTraffic } from '../../bench/partition-group.js';
import { workloadOf } from '../../src/cli/plan/command.js';
import { bytesPerKey, planFor, trafficOfCopy } from '../../src/cli/plan/sizing.js';
import { bytes } from '../../src/cli/table.js';
import { place } from '../../src/sync/partitions/placement.js';
import { run } from './run.js';

describe('merganser plan', () => {
  const page = readFileSync('docs/sizing.md', 'utf8');
  const rows = [...page.matchAll(/^\| (\d+[mb]) \| (\d+) \| (\w+) \| (\w+) \| (.*) \|$/gm)].map((row) => ({
    workload: workloadOf({ keys: row[1]!, regions: row[2]!, writes: row[3]!, nodeMemory: row[4]! }),
    results: row[5],
  }));

  it('prints the example of docs/sizing.md', async () => {
    expect(page).toContain(`--regions 3\n${(await run(['plan', '--keys', '500m', '--regions', '3'])).out}\`\`\``);
  });

  it('computes the table of docs/sizing.md', () => {
    expect(rows).toHaveLength(7);
    for (const { workload, results } of rows) {
      const { nodesPerRegion, partitions, bytesPerNode, nodeBytesPerSecond, exceeded } = planFor(workload);
      const fits = exceeded.length === 0 ? 'yes' : '**no**';
      expect(results).toBe(
        [nodesPerRegion, partitions, bytes(bytesPerNode), `${bytes(nodeBytesPerSecond)}/s`, fits].join(' | '),
      );
    }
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

  it('names the limit that a plan exceeds', () => {
    expect(planFor(workloadOf({ keys: '2b', regions: '20' })).exceeded.join()).toMatch(/at most 1024/);
    expect(planFor(workloadOf({ keys: '100b', nodeMemory: '1tb' })).exceeded.join()).toMatch(/too much data/);
  });

  it.each([{ keys: 'many' }, { regions: '0' }, { copies: '1.5' }, { nodeMemory: '16' }, { type: 'doc' }])(
    'refuses %o',
    (flags) => {
      expect(() => workloadOf({ keys: '1m', ...flags })).toThrow(/must be/);
    },
  );
});
