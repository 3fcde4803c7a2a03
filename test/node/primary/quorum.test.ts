import { expect, it } from 'vitest';
import { PROTOCOL } from '../../../src/base/protocol-version.js';
import { AutomaticFailover } from '../../../src/node/primary/automatic-failover.js';

it('a seed whose region becomes known before the first lease counts once for the majority', () => {
  const rows = [];
  const membership = { table: { all: () => rows }, savedMembers: { expected: [] } };
  const host = {
    replicator: { membership, inquiries: {} },
    waits: { unmetSeeds: () => ['seed'] },
    decisions: { electOutside: () => undefined },
  };
  const failover = new AutomaticFailover(host, { all: () => [] }, { name: 'us' }, { region: 'us' });
  const majorities = ['eu', 'ap', 'sa'].map((region, i) => {
    rows.push({ node: region, region, protocol: PROTOCOL, state: 'active' });
    failover.update(10_000, true, 1000 * i);
    return failover.majority;
  });
  expect(majorities).toEqual([2, 2, 3]);
});
