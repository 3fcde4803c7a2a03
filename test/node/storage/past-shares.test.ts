import { cp } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { expect, it, vi } from 'vitest';
import { aClient, aFolder, aNode, atTheEnd, urlOf } from '../nodes.js';

it.each([1, 2])('a restart does not show the calls of a restored backup, with %i partitions', async (partitions) => {
  const options = { node: 'us-1', partitions, graceMs: 60_000 };
  const old = await aNode(options);
  const client = await aClient(urlOf(old));
  await Promise.all([client.gauge('calls').set(5), client.presence('agents').join('ann')]);
  const backup = await Readable.from(old.backup()).toArray();
  await client.close();
  await old.close();

  const data = await aFolder();
  for (const isFirst of [true, false]) {
    const node = await aNode({ ...options, data });
    if (isFirst) await node.restore(Readable.from(backup));
    expect(node.storeOf('calls').gauge('calls').value()).toBe(0);
    expect(node.storeOf('agents').presence('agents').count()).toBe(0);
    await node.close();
  }
});

it('a restart does not show the calls in the old folder of a node with another name', async () => {
  const [original, data] = [await aFolder(), await aFolder()];
  const old = await aNode({ node: 'a', data: original });
  const join = [urlOf(old)];
  old.store.gauge('calls').set(5);
  await old.durable('disk');
  await cp(original, data, { recursive: true, filter: (file) => file.endsWith('.journal') || file === original });
  await old.close();

  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 3_600_000, shouldAdvanceTime: true });
  atTheEnd(() => void vi.useRealTimers());
  for (let start = 0; start < 2; start++) {
    const node = await aNode({ node: 'b', data, join });
    expect([start, node.store.gauge('calls').value()]).toEqual([start, 0]);
    node.store.register('start').set(start);
    await node.close();
  }
});
