import { describe, expect, it, vi } from 'vitest';
import type { NodeParts } from '../../../src/node/assembly/node-parts.js';
import type { MerganserNode } from '../../../src/node/index.js';
import { thisThread } from '../../../src/node/runtime/this-thread.js';
import { aClient, aNode, atTheEnd, holdMessages, urlOf, withoutFailureDetection } from '../nodes.js';
import { aHolder, aRegion, settled } from '../partitions/region.js';
import { RawClient } from '../frontends/redis/raw-client.js';

function driverOf(node: MerganserNode): NodeParts['driver'] {
  return (node as unknown as { parts: NodeParts }).parts.driver;
}

describe.each([1, 2])('with %i partitions, a write that waits for a second node of its region', (partitions) => {
  const options = { region: 'us', ...(partitions > 1 && { partitions, copies: 2, weight: 1 }) };
  async function twoNodes() {
    withoutFailureDetection();
    const a = await aNode({ ...options, node: 'a' });
    const b = await aNode({ ...options, node: 'b', join: [urlOf(a)] });
    if (partitions > 1) await settled([a, b]);
    return [a, b] as const;
  }

  it('is answered when that node has it', async () => {
    const [a, b] = await twoNodes();
    const values = () => [a, b].map((node) => node.storeOf('n').counter('n').value());
    await (await aClient(urlOf(a), { durable: 'replica' })).counter('n').increment();
    expect(values()).toEqual([1, 1]);
    await fetch(`${a.url}/v1/counters/n?durable=replica`, { method: 'POST', body: '{"increment":1}' });
    expect(values()).toEqual([2, 2]);
    a.storeOf('n').increment('n');
    await a.durable('replica', { timeoutMs: 60_000 });
    expect(values()).toEqual([3, 3]);
  });

  it('is counted by WAIT while the cluster has one region', async () => {
    const [a, b] = await twoNodes();
    const [atA, atB] = [await RawClient.open(urlOf(a)), await RawClient.open(urlOf(b))];
    const [redis, other] = (await atA.call('SET', 'k', '1')) === 'OK' ? [atA, b] : [atB, a];
    const release = holdMessages(driverOf(other));
    await redis.call('SET', 'k', '2');
    expect(await redis.call('WAIT', '1', '20')).toBe(0);
    const waiting = redis.call('WAIT', '1', '0');
    release();
    expect(await waiting).toBe(1);
  });

  it('is not confirmed by another region', async () => {
    const [a, b] = await twoNodes();
    const eu = await aNode({ ...options, node: 'eu', region: 'eu', join: [urlOf(a)] });
    atTheEnd(holdMessages(driverOf(b)));
    a.storeOf('n').increment('n');
    await expect.poll(() => eu.storeOf('n').counter('n').value()).toBe(1);
    await expect(a.durable('replica', { timeoutMs: 50 })).rejects.toMatchObject({ code: 'TIMEOUT' });
  });
});

it('WAIT counts only other regions if there are any', async () => {
  const a = await aNode({ region: 'us', node: 'a' });
  for (const [i, region] of ['us', 'us', 'eu'].entries()) await aNode({ region, node: `n${i}`, join: [urlOf(a)] });
  const redis = await RawClient.open(urlOf(a));
  await redis.call('SET', 'k', '1');
  await a.durable('replica', { timeoutMs: 60_000 });
  expect(await redis.call('WAIT', '1', '0')).toBe(1);
});

it.each([
  ['no other node', () => aHolder('a')],
  ['one copy of each partition', async () => (await aRegion(['a', 'b']))[0]],
  [
    'only threads of one process',
    async () => {
      const [a] = await aRegion(['a', 'b'], { copies: 2 });
      const spy = vi.spyOn(thisThread, 'isSibling').mockReturnValue(true);
      atTheEnd(() => spy.mockRestore());
      return a;
    },
  ],
])("a region with %s refuses durable: 'replica'", async (_, start) => {
  const counter = (await aClient(urlOf(await start()))).counter('n');
  await expect(counter.increment(1, { durable: 'replica' })).rejects.toMatchObject({ code: 'NO_SECOND_COPY' });
  expect(await counter.value()).toBe(0);
});
