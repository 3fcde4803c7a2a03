/** A copy evicts the other copies that have ended without leaving. */
import { describe, expect, it } from 'vitest';
import type { MerganserNode } from '../../../src/node/index.js';
import { aRegion, partitionsOf } from './region.js';

const HOUR_MS = 3_600_000;

/** Tells a copy of `node`, as gossip would, about a copy at `b` that began while the clock of `b` was ahead. */
function hearOfCopy(node: MerganserNode, index: number, at: number) {
  const copy = partitionsOf(node).copies()[index]!;
  const { members, own, table } = copy.parts.replicator.membership;
  const row = { ...own, node: 'b', incarnation: Date.now() + HOUR_MS };
  table.put(row, at);
  return { copy, members, table, row, member: members.get('b')!, state: () => table.get('b')?.state };
}

describe('a copy that has ended', () => {
  it('is evicted although the clock of its node was set back, but only by a report that is current', async () => {
    const [a] = await aRegion(['a', 'b']);
    const ended = hearOfCopy(a, 0, performance.now() - HOUR_MS);
    await expect.poll(ended.state).toBe('evicted');

    const unreported = hearOfCopy(a, 1, performance.now());
    unreported.members.noteStopped(unreported.member, performance.now());
    unreported.copy.evictEndedCopies();
    expect(unreported.state()).toBe('suspect');
  });

  it('is evicted although its last row arrives late, and refutes a suspicion', async () => {
    const [a, b] = await aRegion(['a', 'b']);
    await b.leave();
    const at = performance.now() - HOUR_MS;
    const { members, member, table, row, state } = hearOfCopy(a, 0, at);
    members.probe(member, at);
    table.put({ ...row, version: row.version + 1 }, at);
    await expect.poll(state).toBe('evicted');
  });
});
