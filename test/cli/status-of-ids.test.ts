import { expect, it, onTestFinished } from 'vitest';
import { describeNode } from '../../src/cli/status-text.js';
import { createTestCluster } from '../../src/testing/index.js';
import { urlOf } from '../node/nodes.js';

it('metrics count duplicates and forgotten ids, and the status says how long ids last', async () => {
  const cluster = await createTestCluster({ regions: ['us'] });
  onTestFinished(() => cluster.close());
  const node = cluster.node('us');
  for (const id of [1, 2, 1]) await cluster.client('us').counter('n').increment(1, { id });
  cluster.clock.advance(3 * 3_600_000);
  const { ids } = node.parts.engine;
  await expect.poll(() => ids.pageBytes === ids.bytes).toBe(true);
  ids.limits.budgetBytes = () => 0;
  await expect.poll(() => describeNode(node.status())).toContain('ids of writes last only 3.0 h');
  expect(node.status().problems).toEqual([]);
  const metrics = await (await fetch(`${urlOf(node).replace(/^ws/, 'http')}/metrics`)).text();
  expect(metrics).toContain('merganser_duplicates_total{outcome="skipped"} 1\n');
  expect(metrics).toContain('merganser_ids_forgotten_early_total 2\n');
});
