import { Readable } from 'node:stream';
import { expect, it } from 'vitest';
import { aClient, aFolder, aNode, urlOf } from '../nodes.js';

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
