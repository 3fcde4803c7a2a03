/** `converged()` fails when a wait runs out. */
import { expect, it, vi } from 'vitest';
import { createTestCluster } from '../../src/testing/test-cluster.js';
import { atTheEnd } from '../node/nodes.js';

/** One region, because peers would take the hurried clock for silence. */
async function aHurriedCluster() {
  const cluster = await createTestCluster({ regions: ['us'] });
  await cluster.client('us').counter('calls').increment();
  const now = performance.now.bind(performance);
  let ahead = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => now() + ahead);
  atTheEnd(() => cluster.close().finally(() => vi.restoreAllMocks()));
  return { cluster, hurry: () => (ahead += 1000) > 0 };
}

it('fails if a duplicate stays although all regions are present', async () => {
  const { cluster, hurry } = await aHurriedCluster();
  vi.spyOn(cluster.node('us').parts.engine.ids, 'hasDuplicates', 'get').mockImplementation(hurry);
  await expect(cluster.converged()).rejects.toMatchObject({
    code: 'TIMEOUT',
    message: expect.stringContaining('twice'),
  });
});

it('fails if a client does not reconnect', async () => {
  const { cluster, hurry } = await aHurriedCluster();
  const status = { ...cluster.client('us').status(), state: 'connecting' };
  vi.spyOn(cluster.client('us'), 'status').mockImplementation(() => hurry() && status);
  await expect(cluster.converged()).rejects.toThrow('us has a client without a connection');
});
