import { describe, expect, it, vi } from 'vitest';
import type { MerganserNode, PartitionsStatus } from '../../../src/node/index.js';
import { publishFigures } from '../../../src/node/partitions/status/figures.js';
import { run } from '../../cli/run.js';
import { aClient, aFolder, aNode, holdMessages, urlOf, withoutFailureDetection } from '../nodes.js';
import { aHolder, aKeyAt, aRegion, partitionsOf, settled } from './region.js';

const shown = (node: MerganserNode): PartitionsStatus => node.status().partitions!;

function fill(node: MerganserNode): void {
  for (let i = 0; i < 60; i++) node.storeOf(`k${i}`).register(`k${i}`).set(i);
}

describe('the status of a node with partitions', () => {
  it('shows waiting moves, and then the whole region, without writing while idle', async () => {
    const log = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
    const a = await aHolder('a', undefined, { log });
    fill(a);
    expect(a.status()).toMatchObject({ keys: 60, keysByType: { register: 60 }, healthy: true });
    for (const { service } of partitionsOf(a).copies()) service.slowLog.note(1, 'key', 1e6, 'here');
    a.pausePartitions();
    const b = await aHolder('b', a);
    await expect
      .poll(() => shown(a).moves.map(({ to, state }) => `${to} ${state}`))
      .toEqual(Array(3).fill('b waiting'));
    expect(shown(a)).toMatchObject({ paused: true, isBalanced: false, progress: 0 });
    b.resumePartitions();
    await expect.poll(() => shown(a)).toMatchObject({ isBalanced: true, moves: [], progress: 1 });
    expect(shown(a).keys).toBe(60);
    await vi.waitFor(() => expect(shown(a).nodes.map(({ keys }) => keys)).toEqual([a.status().keys, b.status().keys]));
    expect(a.status().clients.slowCommands).toBe(6);
    expect(log.info.mock.calls.map(([, text]) => text as string).filter((text) => text.includes('partitions'))).toEqual(
      [
        'administration: partitions pause',
        'a rebalance of partitions has begun',
        'the rebalance of partitions has ended',
      ],
    );
    publishFigures(partitionsOf(a));
    const { dot } = a.status();
    publishFigures(partitionsOf(a));
    expect(a.status().dot).toBe(dot);
  });

  it('shows a peer as behind if one of its copies is', async () => {
    withoutFailureDetection();
    const [a, b] = await aRegion(['a', 'b'], { copies: 2 });
    const release = holdMessages(partitionsOf(b).local(partitionsOf(b).of('k0'))!.parts.driver);
    fill(a);
    expect(a.status().members[1]!.missingWrites).toBeGreaterThan(0);
    await expect.poll(() => a.status().peers[0]!.lagMs).toBeGreaterThan(300);
    expect(a.status().peers[0]!.agreement.state).toBe('catching up');
    expect((await run(['status', '--at', a.url!, '--at', b.url!])).out).toContain('\ncatching up: ');
    release();
    await expect.poll(() => a.status().peers[0]!.agreement.state).toBe('equal');
    await expect.poll(() => shown(a).keys).toBe(60);
    await b.close();
    await expect.poll(() => shown(a).underReplicated).toHaveLength(6);
  });

  it('tells unavailable partitions from lost ones, and protects their only copy', async () => {
    const a = await aHolder('a');
    const b = await aHolder('b', a, { data: await aFolder() });
    await settled([a, b]);
    expect(b.status().storage!.bytes).toBeGreaterThan(partitionsOf(b).host.dataFolder!.status.bytes);
    const key = aKeyAt(b);
    await b.close();
    await expect.poll(() => a.status().problems.join()).toMatch(/no node serves partitions .*wait for b/);
    const metrics = await (await fetch(`${a.url}/metrics`)).text();
    expect(metrics).toContain('merganser_partitions_unavailable 3');
    expect(metrics).toContain('merganser_partition_copies{state="serving"} 3');
    expect(() => a.evict('b')).toThrow(/b has the only copy of partitions/);
    expect(a.resetPartitions()).toEqual([]);
    a.evict('b', { force: true });
    await expect.poll(() => shown(a).lost).toHaveLength(3);
    const unconfirmed = await fetch(`${a.url}/v1/admin/partitions/reset`, {
      method: 'POST',
      body: '{"partitions":[]}',
    });
    expect(await unconfirmed.text()).toContain('nothing was reset');
    expect(a.resetPartitions()).toHaveLength(3);
    await expect.poll(() => a.status()).toMatchObject({ problems: [], partitions: { isBalanced: true } });
    expect(a.storeOf(key).keys()).toEqual([]);
  });

  it('counts no moves to a drained node, while a new one takes its share', async () => {
    const [a, b] = await aRegion(['a', 'b']);
    await b.drain();
    const c = await aHolder('c', a);
    await expect.poll(() => shown(c)).toMatchObject({ moves: [], unavailable: [] });
    expect(shown(c).nodes[2]!.partitions.serving.length).toBeGreaterThanOrEqual(2);
  });

  it('shows only as many copies as the region has machines', async () => {
    const [a] = await aRegion(['a', 'b'], { copies: 2, machine: 'one' });
    expect((await run(['status', '--at', a.url!])).out).toContain('with 1 copy (--copies 2 needs 2 machines)');
  });

  it('counts a client once, at the node that it has dialled', async () => {
    const nodes = await aRegion(['a', 'b']);
    const db = await aClient(urlOf(nodes[0]));
    for (const node of nodes) await db.counter(aKeyAt(node)).increment();
    expect(nodes.map((node) => node.status().clients.connections)).toEqual([1, 0]);
  });

  it('reports a node with another number of copies', async () => {
    const a = await aHolder('a');
    await aHolder('b', a, { copies: 2 });
    await expect.poll(() => a.status().problems.join()).toContain('BAD_CONFIG: b has --copies 2 and this node has 1');
  });
});

it('refuses orders for partitions at a node without any', async () => {
  const node = await aNode();
  expect(node.status()).not.toHaveProperty('partitions');
  expect(() => node.pausePartitions()).toThrow(/has no partitions/);
});
