/** `upgrade-check --partitions` speaks for all nodes, also during a split. */
import { cp } from 'node:fs/promises';
import { expect, it, vi } from 'vitest';
import { witnessSplit } from '../../src/node/assembly/split-witness.js';
import { SECRET } from '../node/access/credentials.js';
import { aClient, aFolder, aNode, urlOf } from '../node/nodes.js';
import { freePort } from '../processes/free-port.js';
import { run } from './run.js';

async function aPair(options = {}) {
  const start = async (node, join) =>
    aNode({
      node,
      region: node,
      join,
      data: await aFolder(),
      listen: `127.0.0.1:${await freePort(new Set())}`,
      ...options,
    });
  const us = await start('us', []);
  const eu = await start('eu', [urlOf(us)]);
  us.store.counter('a').increment();
  await eu.fresh();
  return [us, eu];
}

async function split(node, partitions) {
  const same = { data: node.storage.folder, listen: new URL(urlOf(node)).host, region: node.region };
  await node.close();
  return aNode({ ...same, partitions, repartition: true, dropAfterMs: 1 });
}

async function obstaclesAt(node, count, env = {}) {
  const { out } = await run(['upgrade-check', '--json', '--partitions', `${count}`, '--at', urlOf(node)], env);
  return JSON.parse(out).obstacles.join('\n');
}

it('names the transactions and the disk of another node, and a node that is away', async () => {
  const [us, eu] = await aPair();
  const db = await aClient(urlOf(us));
  await expect.poll(() => obstaclesAt(eu, 4)).toBe('');
  await db.transaction((tx) => ['a', 'b'].forEach((key) => tx.counter(key).increment()));
  const { dataFolder } = us.parts;
  const status = { ...dataFolder.status, bytes: 1e18 };
  vi.spyOn(dataFolder, 'status', 'get').mockReturnValue(status);
  expect(await obstaclesAt(eu, 4)).toMatch(/at us, a recent transaction.*at us, the split needs \d+ MB/s);
  await db.close();
  await us.close();
  await expect.poll(() => obstaclesAt(eu, 4)).toMatch(/us cannot be asked.*no other node runs/s);
});

it('asks the others with the secret of the cluster', async () => {
  const [us] = await aPair({ secret: SECRET });
  await expect.poll(() => obstaclesAt(us, 4, { MERGANSER_SECRET: SECRET })).toBe('');
});

it('allows only a number that completes a split, and no message advises an eviction', async () => {
  let [us, eu] = await aPair({ dropAfterMs: 1 });
  eu = await split(eu, 2);
  for (const node of [us, eu]) {
    await expect.poll(() => node.members().map(({ state }) => state)).toContain('down');
    await expect.poll(() => node.status().problems.join()).toContain('restart us with --partitions 2');
    const sell = () => node.storeOf('seats').bounded('seats', { max: 90 }).increment(91);
    expect(sell).toThrow(expect.objectContaining({ message: expect.not.stringContaining('evict') }));
    expect(node.status().problems.join()).not.toContain('evict');
  }
  await expect.poll(() => obstaclesAt(us, 2)).toBe('');
  expect(await obstaclesAt(us, 3)).toContain('the nodes have 1 and 2 partitions: use --partitions 2');

  us = await split(us, 3);
  for (const node of [us, eu])
    await expect.poll(() => node.status().problems.join()).toContain('restart all nodes with --partitions 6');
  us.storeOf('a').counter('a').increment();
  us = await split(us, 6);
  await expect.poll(() => us.status().problems.join()).toMatch(/refused a connection.*restart eu with --partitions 6/);
  eu = await split(eu, 6);
  await expect.poll(() => eu.storeOf('a').counter('a').value()).toBe(2);
  expect(us.status().problems.join()).not.toContain('WRONG_CLUSTER');
});

it('ignores a split that is rehearsed on a copy of a running member', async () => {
  const [us, eu] = await aPair();
  await (await aClient(urlOf(eu), { durable: 'disk' })).counter('a').increment();
  const data = await aFolder();
  await cp(eu.storage.folder, data, { recursive: true, filter: (path) => !/(?:lock|\.tmp|\.new)$/.test(path) });
  const copy = await aNode({ data, node: 'eu', region: 'eu', partitions: 2, repartition: true });
  const { layouts } = us.parts.replicator.membership;
  const handshakes = vi.spyOn(layouts, 'note');
  await expect.poll(() => handshakes.mock.calls.length).toBeGreaterThan(1);
  expect(layouts.apart).toEqual([]);
  const notice = { node: 'eu', incarnation: copy.incarnation, previous: eu.incarnation };
  await expect(witnessSplit(us.parts, notice, async () => {})).rejects.toThrow('another process');
});

it('tells a running member without a listener to get one', async () => {
  const us = await aNode({ data: await aFolder() });
  await aNode({ node: 'app', listen: undefined, join: [urlOf(us)] });
  expect(await obstaclesAt(us, 2)).toMatch(/app cannot be asked.*the option listen/);
});
