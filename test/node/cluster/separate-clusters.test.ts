import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { expect, it, vi } from 'vitest';
import { ClusterFounding } from '../../../src/node/cluster/cluster-founding.js';
import { createNode } from '../../../src/node/index.js';
import { aFolder, aNode, atTheEnd, urlOf } from '../nodes.js';
import { freePort } from '../../processes/free-port.js';

async function aServerInUse(name: string) {
  const options = { node: name, data: await aFolder() };
  const node = await createNode({ ...options, listen: '127.0.0.1:0', returnMs: 0, stopMs: 0 });
  atTheEnd(() => node.close());
  node.store.register(name).set('own');
  // The ID is saved a moment after it was drawn.
  await expect.poll(() => readFile(join(options.data, 'members'), 'latin1')).toContain('clusterIds');
  return { node, options };
}

it('a server that restarts with the seed of another cluster is refused, until an operator merges them', async () => {
  const [production, staging] = await Promise.all([aServerInUse('production'), aServerInUse('staging')]);
  await staging.node.restore(Readable.from(await buffer(production.node.backup())));
  await staging.node.close();
  const mistaken = { ...staging.options, join: [urlOf(production.node)] };
  const refusal = (await aNode(mistaken).catch((error: unknown) => error)) as Error;
  expect(refusal).toMatchObject({ code: 'WRONG_CLUSTER' });
  expect([production.node.store.keys(), production.node.members().length]).toEqual([['production'], 1]);
  await aNode({ ...mistaken, mergeWith: /--merge-with (\w+)/.exec(refusal.message)![1]! });
  await expect.poll(() => production.node.store.keys()).toEqual(['production', 'staging']);
});

it.each([
  ['joins the parts of a new cluster', false, 2],
  ['is no bridge between bootstrapped clusters', true, 1],
])('a new node with two seeds %s', async (_, isBootstrapped, keys) => {
  const seeds = (await Promise.all([aServerInUse('a'), aServerInUse('b')])).map(({ node }) => node);
  if (isBootstrapped) for (const node of seeds) node.bootstrap();
  const node = await aNode({ join: seeds.map(urlOf), eager: true });
  await expect.poll(() => node.isReady, { timeout: 30_000 }).toBe(true);
  expect(node.store.keys()).toHaveLength(keys);
});

it('a member that has lost its folder and served alone returns to its cluster', async () => {
  const { node: eu } = await aServerInUse('eu');
  eu.bootstrap();
  await (await aNode({ node: 'us', join: [urlOf(eu)] })).close();
  const { node: us } = await aServerInUse('us');
  await eu.join(urlOf(us));
  await expect.poll(() => eu.store.keys(), { timeout: 30_000 }).toEqual(['eu', 'us']);
});

it.each([
  ['returns after it has lost its folder and established an ID of its own', false],
  ['is not confused with an older server of its name at its address', true],
])('a first node %s', async (_, isStranger) => {
  const other = isStranger ? await aServerInUse('us') : undefined;
  await other?.node.close();
  const first = { node: 'us', listen: `127.0.0.1:${await freePort(new Set())}`, advertise: [] };
  const second = { node: 'eu', data: await aFolder(), join: [first.listen], advertise: [] };
  const us = await aNode({ ...first, data: await aFolder() });
  us.bootstrap();
  const eu = await aNode(second);
  eu.store.register('eu').set('own');
  await expect.poll(() => eu.parts.replicator.membership.clusterId.current?.isEstablished).toBe(true);
  for (const node of [eu, us]) await node.close();
  const reborn = await aNode({ ...first, data: other?.options.data ?? (await aFolder()) });
  reborn.store.register('us').set('own');
  reborn.bootstrap();
  await expect.poll(() => reborn.parts.replicator.membership.clusterId.current?.isEstablished).toBe(true);
  const outcome = await aNode(second).then(
    ({ store }) => vi.waitUntil(() => store.keys().length > 1 && store.keys(), 30_000),
    ({ code }: { code: string }) => code,
  );
  expect(outcome).toEqual(isStranger ? 'WRONG_CLUSTER' : ['eu', 'us']);
});

it('refuses a mergeWith that is no ID', async () => {
  await expect(aNode({ mergeWith: 'production' })).rejects.toMatchObject({ code: 'BAD_CONFIG' });
});

it('regions that are bootstrapped before they reach their seed still join it, and report a late ID', async () => {
  const listen = `127.0.0.1:${await freePort(new Set())}`;
  const eu = await aNode({ data: await aFolder(), join: [listen] });
  eu.bootstrap();
  eu.store.register('eu').set('own');
  const { driver } = eu.parts;
  driver.step();
  const later = driver.now() + 600_000;
  const clock = vi.spyOn(driver, 'now').mockReturnValue(later);
  expect(eu.status().problems).toContainEqual(expect.stringContaining('the cluster has no ID yet'));
  clock.mockRestore();
  const us = await aNode({ data: await aFolder(), listen });
  await vi.waitFor(() => expect(us.store.keys()).toEqual(['eu']));
});

it('members that draw an ID before they hear of each other’s agree', async () => {
  const eu = await aNode({ node: 'eu', data: await aFolder() });
  const us = await aNode({ node: 'us', data: await aFolder(), join: [urlOf(eu)] });
  const [first, second] = await vi.waitFor(() =>
    [eu, us].map(({ parts }) => {
      const { clusterId } = parts.replicator.membership;
      clusterId.current = undefined;
      const server = { hasFolder: true, isBootstrapped: () => true, hasKeys: () => true, hasReachedSeeds: () => true };
      new ClusterFounding(server).step(parts.replicator.membership, 0);
      return clusterId.current!.ids;
    }),
  );
  expect(first).toEqual(second);
});
