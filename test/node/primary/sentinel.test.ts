/** What Sentinel clients and exporters learn about the nodes of a region. */
import { once } from 'node:events';
import { Redis, type RedisOptions } from 'ioredis';
import { describe, expect, it, vi } from 'vitest';
import type { MerganserNode, NodeOptions } from '../../../src/node/index.js';
import { freePort } from '../../processes/free-port.js';
import { aNode, atTheEnd, holdMessages, urlOf } from '../nodes.js';
import { RawClient, type Reply } from '../frontends/redis/raw-client.js';

const SECRET = `mgs_${'aB3dE6gH9k'.repeat(4)}xyz`;

async function aServer(node: string, seed?: MerganserNode, options?: NodeOptions): Promise<MerganserNode> {
  const join = seed ? [urlOf(seed)] : [];
  return aNode({ node, region: 'us', redisPrimary: true, sentinelPort: await freePort(new Set()), join, ...options });
}

async function aPair(options?: NodeOptions): Promise<[MerganserNode, MerganserNode]> {
  const first = await aServer('us-1', undefined, options);
  const second = await aServer('us-2', first, options);
  await vi.waitFor(() => expect(first.parts.primaries.election.candidates()).toHaveLength(1));
  await vi.waitFor(() => expect(second.parts.primaries.regional).toEqual({ path: ['us-1'] }));
  return [first, second];
}

const portOf = (node: MerganserNode): string => new URL(urlOf(node)).port;
const sentinelPortOf = (node: MerganserNode): number => node.parts.primaries.ownPort('sentinel');
const clientAt = (node: MerganserNode): Promise<RawClient> => RawClient.open(urlOf(node));
const sentinelAt = (node: MerganserNode): Promise<RawClient> =>
  RawClient.open(`redis://127.0.0.1:${sentinelPortOf(node)}`);
const linesOf = (reply: Reply): string[] => String(reply).split('\r\n');

function ioredisAt(node: MerganserNode, options: RedisOptions): Redis {
  const db = new Redis({
    sentinels: [{ host: '127.0.0.1', port: Number(portOf(node)) }],
    name: 'mymaster',
    ...options,
  });
  atTheEnd(() => db.disconnect());
  return db.on('error', () => undefined);
}

describe('INFO', () => {
  it('describes the node that was asked, also between relayed commands', async () => {
    const [first, second] = await aPair({ redisReplicaRole: true });
    const [direct, relayed, idle] = [await clientAt(first), await clientAt(second), await clientAt(second)];
    await idle.call('ping');
    for (const line of ['select 1', 'incr n']) await relayed.call(...line.split(' '));
    const info = await relayed.call('info');
    expect(info).toContain('run_id:us-2@');
    expect(linesOf(info)).toEqual(
      expect.arrayContaining([
        'role:slave',
        `master_port:${portOf(first)}`,
        'master_link_status:up',
        `tcp_port:${portOf(second)}`,
        'connected_clients:2',
      ]),
    );
    expect(await relayed.call('incr', 'n')).toBe(2);
    expect(linesOf(await direct.call('info'))).toEqual(
      expect.arrayContaining([
        'role:master',
        'connected_slaves:1',
        `slave0:ip=127.0.0.1,port=${portOf(second)},state=online,offset=0,lag=0`,
        'connected_clients:1',
        'total_connections_received:1',
      ]),
    );
    expect(await (await clientAt(second)).call('hello')).toContain('replica');
  });

  it('calls every node a master by default, except for an exporter and in ROLE', async () => {
    const client = await clientAt((await aPair())[1]);
    expect(await client.call('info')).toContain('role:master');
    expect(await client.call('hello')).toContain('master');
    expect(await client.call('role')).toContain('slave');
    await client.call('client', 'setname', 'redis_exporter');
    expect(await client.call('info')).toContain('role:slave');
  });

  it('names no more replicas than WAIT confirms', async () => {
    const [first] = await aPair();
    const far = await aServer('eu-1', first, { region: 'eu' });
    const client = await clientAt(first);
    await expect.poll(() => client.call('info')).toContain('connected_slaves:1');
    await far.close();
    await expect.poll(() => client.call('info')).toContain('connected_slaves:0');
  });

  it('leaves a connection that watches keys at the primary', async () => {
    const client = await clientAt((await aPair())[1]);
    for (const line of ['watch k', 'info', 'multi', 'set k 1']) await client.call(...line.split(' '));
    expect(await client.call('exec')).toEqual(['OK']);
  });

  it('calls every node a master for StackExchange.Redis, which sends no writes to replicas', async () => {
    const client = await clientAt((await aPair({ redisReplicaRole: true }))[1]);
    await client.call('client', 'setinfo', 'lib-name', 'SE.Redis');
    expect(await client.call('info', 'replication')).toContain('role:master');
  });
});

describe('a Sentinel client', () => {
  it('finds a replica', async () => {
    const [first] = await aPair();
    expect(await ioredisAt(first, { role: 'slave' }).info()).toContain('run_id:us-2@');
  });

  it('continues with its failover detector if it asks for the master during a switch', async () => {
    const [first, second] = await aPair();
    const db = ioredisAt(second, { failoverDetector: true });
    await once(db, 'failoverSubscribed');
    const release = holdMessages(first.parts.driver);
    void first.parts.primaries.handOver();
    await vi.waitFor(() => expect(second.parts.primaries.regional).toBe('wait'));
    db.stream.destroy();
    await new Promise((resolve) => db.once('connecting', resolve));
    release();
    expect(await db.info()).toContain('run_id:us-2@');
  });

  it('hears of a switch and of new nodes through patterns, and with a limited token', async () => {
    const [first, second] = await aPair({ secret: SECRET });
    const limited = first.parts.access.tokens.create('web', ['read:web/*']);
    const reader = first.parts.access.tokens.create('reader', ['read:*']);
    await second.waitFor(first.store.token());
    const [all, named, signed] = [await clientAt(second), await clientAt(second), await clientAt(second)];
    await all.call('auth', reader);
    await all.call('ping');
    await all.call('psubscribe', '*');
    for (const client of [named, signed]) await client.call('auth', limited);
    expect(String(await signed.call('psubscribe', '*'))).toContain('NOPERM');
    // This pattern has a range, and matches the channels of applications.
    expect(String(await signed.call('psubscribe', '[+-]sdown'))).toContain('NOPERM');
    await signed.call('psubscribe', '[-+]sdown');
    expect(await named.call('subscribe', '+replica-reconf-done', '+slave')).toEqual([
      'subscribe',
      '+replica-reconf-done',
      1,
    ]);
    await named.reply();
    const [old, next] = [first, second].map((node) => `127.0.0.1 ${portOf(node)}`);
    const gone = `slave 127.0.0.1:${portOf(first)} ${old} @ mymaster ${next}`;
    await first.close();
    expect(await all.reply()).toEqual(['pmessage', '*', '+switch-master', `mymaster ${old} ${next}`]);
    expect(await signed.reply()).toEqual(['pmessage', '[-+]sdown', '+sdown', gone]);
    const port = portOf(await aServer('us-3', second, { secret: SECRET }));
    expect(await named.reply()).toEqual([
      'message',
      '+slave',
      `slave 127.0.0.1:${port} 127.0.0.1 ${port} @ mymaster ${next}`,
    ]);
  });
});

describe('the Sentinel port', () => {
  it('is a Sentinel for the configured name, and nothing else', async () => {
    const [first, second] = await aPair({ sentinelName: 'calls' });
    const sentinel = await sentinelAt(second);
    expect(await sentinel.call('hello')).toContain('sentinel');
    expect(await sentinel.call('role')).toEqual(['sentinel', ['calls']]);
    expect(linesOf(await sentinel.call('info'))).toEqual(
      expect.arrayContaining([
        'redis_mode:sentinel',
        `master0:name=calls,status=ok,address=127.0.0.1:${portOf(first)},slaves=1,sentinels=2`,
      ]),
    );
    const ask = async (line: string): Promise<string> => String(await sentinel.call('sentinel', ...line.split(' ')));
    expect(await ask('masters')).toContain(`name,calls,ip,127.0.0.1,port,${portOf(first)},`);
    expect(await ask('replicas calls')).toContain(`port,${portOf(second)},`);
    expect(await ask('sentinels calls')).toContain(`port,${sentinelPortOf(first)},`);
    expect(await ask('get-master-addr-by-name mymaster')).toBe('null');
    expect(await ask('master mymaster')).toContain('No such master');
    expect(String(await sentinel.call('get', 'k'))).toContain("unknown command 'get'");
  });

  it('sends events to any token, and no published messages', async () => {
    const node = await aServer('us-1', undefined, { secret: SECRET });
    const [sentinel, publisher] = [await sentinelAt(node), await clientAt(node)];
    expect(String(await sentinel.call('sentinel', 'masters'))).toContain('NOAUTH');
    await sentinel.call('auth', node.parts.access.tokens.create('web', ['read:web/*']));
    await publisher.call('auth', node.parts.access.tokens.create('operator', ['admin']));
    await sentinel.call('psubscribe', '*');
    expect(await publisher.call('publish', 'salaries', 'secret')).toBe(0);
    expect(String(await publisher.call('publish', '+slave', 'secret'))).toContain('only nodes');
    await aServer('us-2', node, { secret: SECRET });
    expect(await sentinel.reply()).toContain('+slave');
  });

  it('names the port for data of a node that advertises no address', async () => {
    const node = await aServer('us-1', undefined, { advertise: [] });
    const address = await (await sentinelAt(node)).call('sentinel', 'get-master-addr-by-name', 'any');
    expect(address).toEqual(['127.0.0.1', portOf(node)]);
  });

  it('is refused with partitions', async () => {
    await expect(aServer('us-1', undefined, { partitions: 4 })).rejects.toThrow('cluster mode');
  });
});

it('CLIENT PAUSE holds the clients of the whole region, until the primary changes', async () => {
  const [first, second] = await aPair();
  const [operator, writer] = [await clientAt(second), await clientAt(second)];
  await operator.call('client', 'pause', '1000000', 'write');
  const written = writer.call('incr', 'n');
  await vi.waitFor(async () => expect(linesOf(await operator.call('client', 'list'))[0]?.split('\n')).toHaveLength(3));
  expect(await operator.call('get', 'n')).toBe(null);
  await first.close();
  expect(await written).toBe(1);
});

it('a dual-stack listener names plain IPv4 addresses', async () => {
  const node = await aNode({ listen: '[::ffff:127.0.0.1]:0', redisPrimary: true, secret: SECRET, tls: false });
  const client = await RawClient.open(`redis://127.0.0.1:${portOf(node)}`);
  await client.call('auth', node.parts.access.tokens.create('app', ['read:*']));
  expect(String(await client.call('client', 'info'))).toMatch(/ addr=127\.0\.0\.1:\d+ laddr=127\.0\.0\.1:/);
});
