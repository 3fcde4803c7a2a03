/** Programs for Redis Cluster work with nodes that have partitions. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { Queue, Worker } from 'bullmq';
import { Cluster, Redis } from 'ioredis';
import { createCluster } from 'redis';
import { expect, it, vi } from 'vitest';
import { KeyCopier } from '../../../../src/cli/redis/key-copier.js';
import type { MerganserNode } from '../../../../src/node/index.js';
import { aToken, SECRET } from '../../access/credentials.js';
import { aNode, atTheEnd, urlOf } from '../../nodes.js';
import { aHolder, aKeyAt, aRegion, partitionsOf, settled } from '../../partitions/region.js';
import { RawClient } from './raw-client.js';

const KEYS = Array.from({ length: 12 }, (_, i) => `key${i}`);
const portOf = (node: MerganserNode): number => Number(new URL(urlOf(node)).port);
const outputOf = async (program: string, ...words: string[]): Promise<string> =>
  (await promisify(execFile)(program, words)).stdout;

const REDIS_PY = `
import sys
from redis.cluster import RedisCluster
r = RedisCluster(host='127.0.0.1', port=int(sys.argv[1]))
for key in 'abcdef':
    r.xadd('py' + key, {'n': 1})
    r.xgroup_create('py' + key, 'group', '0')
    assert r.xreadgroup('group', 'ann', {'py' + key: '>'})
print(len(list(r.scan_iter('py*'))), r.publish('news', 'x'), r.eval('return 7', 0), len(r.cluster_nodes()))
`;

function aCluster(node: MerganserNode, options = {}): Cluster {
  const cluster = new Cluster([{ host: '127.0.0.1', port: portOf(node) }], { slotsRefreshTimeout: 60_000, ...options });
  atTheEnd(() => cluster.disconnect());
  return cluster;
}

it('ioredis, node-redis and BullMQ lose and repeat no write while nodes join and leave', async () => {
  const a = await aHolder('a');
  const ioredis = aCluster(a);
  const nodeRedis = createCluster({
    rootNodes: [{ url: `redis://127.0.0.1:${portOf(a)}` }],
    defaults: { socket: { connectTimeout: 60_000 } },
  });
  nodeRedis.on('error', () => undefined);
  await nodeRedis.connect();
  atTheEnd(() => nodeRedis.destroy());
  const done = [] as unknown[];
  const options = { connection: aCluster(a), prefix: '{bull}' };
  const queue = new Queue('mail', options);
  const worker = new Worker('mail', async ({ data }) => void done.push(data.round), options);
  const end = new AbortController();
  let rounds = 0;
  const write = async (): Promise<void> => {
    for (; !end.signal.aborted; rounds++) {
      await Promise.all(
        KEYS.flatMap((key) => [ioredis.incr(key), nodeRedis.incr(key), ioredis.multi().incr(key).exec()]),
      );
      await queue.add('send', { round: rounds });
    }
  };
  const move = async (): Promise<void> => {
    const b = await aHolder('b', a);
    const c = await aHolder('c', a);
    await settled([a, b, c]);
    await b.leave();
    await settled([a, c]);
    end.abort();
  };
  await Promise.all([write(), move()]);
  await expect.poll(() => Promise.all(KEYS.map((key) => ioredis.get(key)))).toEqual(KEYS.map(() => `${3 * rounds}`));
  await expect.poll(() => done.length).toBe(rounds);
  await Promise.all([worker.close(true), queue.close()]);
});

it('redis-cli -c and ioredis count without a gap or a repetition while two nodes compete for the key', async () => {
  const a = await aHolder('a');
  const ioredis = aCluster(a);
  const end = new AbortController();
  const counts: number[] = [];
  const count = async (increment: () => Promise<unknown>): Promise<void> => {
    while (!end.signal.aborted) counts.push(Number(await increment()));
    counts.push(Number(await increment()));
  };
  const move = async (): Promise<void> => {
    await settled([a, ...(await Promise.all([aHolder('b', a, { weight: 100 }), aHolder('c', a, { weight: 10_000 })]))]);
    end.abort();
  };
  await Promise.all([
    count(() => outputOf('redis-cli', '-c', '-p', `${portOf(a)}`, 'incr', 'key')),
    count(() => ioredis.incr('key')),
    move(),
  ]);
  expect(counts.toSorted((x, y) => x - y)).toEqual(counts.map((_, i) => i + 1));
});

it('redis-cli, redis-benchmark and redis-py find all nodes', async () => {
  const [a, b] = await aRegion(['a', 'b']);
  const port = `${portOf(a)}`;
  expect(await outputOf('redis-cli', '-c', '-p', port, 'incr', aKeyAt(b))).toBe('1\n');
  expect(await outputOf('redis-cli', '--cluster', 'check', `127.0.0.1:${port}`)).toMatch(
    /1 keys in 2 masters.*All 16384/s,
  );
  const load = ['-t', 'set', '-n', '200', '-c', '4', '-q'];
  expect(await outputOf('redis-benchmark', '--cluster', '-p', port, ...load)).toContain('requests per second');
  expect(await outputOf('/usr/bin/python3', '-c', REDIS_PY, port)).toBe('6 0 7 2\n');
});

it('a client with TLS has the permissions of its token at each node', async () => {
  const a = await aHolder('a', undefined, { secret: SECRET, tls: true });
  const password = await aToken({ url: urlOf(a).replace('https', 'http') } as MerganserNode, 'app', [
    'read:key*',
    'write:key*',
  ]);
  const b = await aHolder('b', a, { secret: SECRET, tls: true });
  await settled([a, b]);
  const cluster = aCluster(a, { redisOptions: { password, tls: { rejectUnauthorized: false } } });
  for (const node of [a, b]) {
    expect(await cluster.incr(aKeyAt(node))).toBe(1);
    await expect(cluster.get(aKeyAt(node, 'other'))).rejects.toThrow(/^NOPERM/);
  }
  await expect(cluster.cluster('GETKEYSINSLOT', 0, 1)).rejects.toThrow(/^NOPERM/);
  expect(await (await RawClient.open(urlOf(a))).call('GET', aKeyAt(b))).toEqual(
    new Error('NOAUTH Authentication required.'),
  );
});

it('a copy scans a master whose INFO counts no keys yet', async () => {
  const a = await aHolder('a');
  const [source, target] = [new Redis(portOf(a)), new Redis(portOf(await aNode()))];
  atTheEnd(() => [source, target].forEach((server) => server.disconnect()));
  await source.set('key', 1);
  const { replica } = partitionsOf(a).local(partitionsOf(a).of('key'))!.service.store;
  replica.keyCounts.ofDatabase[0] = 0;
  vi.spyOn(replica, 'finishMerging').mockImplementation(() => void (replica.keyCounts.ofDatabase[0] = 1));
  const copier = new KeyCopier(source, target);
  await copier.copyAll();
  await copier.close();
  expect(await target.get('key')).toBe('1');
});

it('a copy from Redis and back covers all nodes', async () => {
  const [a] = await aRegion(['a', 'b']);
  const servers = [await aNode(), a, await aNode()].map((node) => new Redis(portOf(node)));
  atTheEnd(() => servers.forEach((server) => server.disconnect()));
  for (const key of [...KEYS, Buffer.of(0xff)]) await servers[0]!.set(key, 1);
  for (const i of [0, 1]) {
    const copier = new KeyCopier(servers[i]!, servers[i + 1]!);
    expect([await copier.canFollow(), await copier.copyAll(), copier.refused.size]).toEqual([i === 0, true, 0]);
    await copier.close();
  }
  expect(await servers[2]!.dbsize()).toBe(KEYS.length + 1);
});
