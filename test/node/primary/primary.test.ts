/** One primary for the Redis clients of a region, and one for those of the global port. */
import { Redis } from 'ioredis';
import { describe, expect, it, vi } from 'vitest';
import { DelayedLink, type MerganserNode, type NodeOptions } from '../../../src/node/index.js';
import { freePort } from '../../processes/free-port.js';
import { aFolder, aNode, atTheEnd, holdMessages, urlOf } from '../nodes.js';
import { RawClient, type Reply, requestOf } from '../frontends/redis/raw-client.js';

function aServer(node: string, seed?: MerganserNode, options: NodeOptions = {}): Promise<MerganserNode> {
  return aNode({ node, region: node.slice(0, 2), redisPrimary: true, join: seed ? [urlOf(seed)] : [], ...options });
}

async function aPair(options?: NodeOptions): Promise<[MerganserNode, MerganserNode]> {
  const first = await aServer('us-1', undefined, options);
  const second = await aServer('us-2', first, options);
  await vi.waitFor(() => expect(first.parts.primaries.election.candidates()).toHaveLength(1));
  return [first, second];
}

async function aGlobalServer(node: string, seed?: MerganserNode, options?: NodeOptions): Promise<MerganserNode> {
  return aServer(node, seed, { primaryRegion: 'us', globalRedisPort: await freePort(new Set()), ...options });
}

const portOf = (node: MerganserNode): string => new URL(urlOf(node)).port;
const globalPortOf = (node: MerganserNode): number | undefined => node.parts.primaries.options.globalRedisPort;
const clientAt = (node: MerganserNode): Promise<RawClient> => RawClient.open(urlOf(node));
const globalAt = (node: MerganserNode): Promise<RawClient> => RawClient.open(`redis://127.0.0.1:${globalPortOf(node)}`);
/** INFO describes the node of the client's socket, except in a transaction. */
async function serverOf(client: RawClient): Promise<unknown> {
  await client.call('multi');
  await client.call('info');
  return /run_id:(.*)@/.exec(String(await client.call('exec')))?.[1];
}
const anError = (text: string): unknown => expect.objectContaining({ message: expect.stringContaining(text) });
const failOver = (node: MerganserNode, body: object): Promise<Response> =>
  fetch(`${urlOf(node)}/v1/admin/failover`, { method: 'POST', body: JSON.stringify(body) });

/** Takes IDs in pipelines until the event is over or the connection ends. Expects no gap and no repetition. */
async function expectUniqueIds(clients: readonly RawClient[], event: () => Promise<unknown>): Promise<void> {
  const ids: Reply[] = await Promise.all(clients.map((client) => client.call('incr', 'id')));
  let isOver = false;
  const take = async (client: RawClient): Promise<void> => {
    for (let after = 0; after < 3; after += Number(isOver)) {
      client.send(requestOf(['incr', 'id']).toString().repeat(20));
      for (let i = 0; i < 20; i++) ids.push(await client.reply());
    }
  };
  const taking = Promise.allSettled(clients.map(take));
  await event().finally(() => (isOver = true));
  await taking;
  ids.push(await (clients.at(-1) as RawClient).call('incr', 'id'));
  expect(ids.sort((a, b) => Number(a) - Number(b))).toEqual(ids.map((_, i) => i + 1));
}

describe('a region', () => {
  it('grants a lock once, and relays more than a window in both directions', async () => {
    const clients = await Promise.all((await aPair()).map(clientAt));
    for (let i = 0; i < 20; i++)
      expect(await Promise.all(clients.map((one) => one.call('set', `lock${i}`, '1', 'nx')))).toContain(null);
    const [relayed, long] = [clients[1] as RawClient, 'x'.repeat(900_000)];
    for (let i = 0; i < 5; i++) relayed.send(requestOf(['echo', long + i]));
    relayed.socket.end();
    for (let i = 0; i < 5; i++) expect((await relayed.reply()) === long + i).toBe(true);
    await expect(relayed.reply()).rejects.toThrow('closed');
  });

  it.each([
    ['stop of the primary', 0, 'close'],
    ['drain of the primary', 0, 'drain'],
    ['stop of a node that relays', 1, 'close'],
  ] as const)('neither loses nor repeats a write at the %s', async (_, i, exit) => {
    const pair = await aPair();
    const nodes = [...pair, await aServer('us-3', pair[0])];
    // Seniority decides only among candidates that have met.
    for (const { parts } of nodes)
      await vi.waitFor(() => expect(parts.primaries.election.candidates()).toHaveLength(2));
    const clients = await Promise.all(nodes.map(clientAt));
    await expectUniqueIds(clients, () => pair[i][exit]());
    expect(await serverOf(clients[2] as RawClient)).toBe(pair[1 - i]?.name);
  });

  it('keeps its primary and its connections when a link is replaced', async () => {
    const link = new DelayedLink({ oneWayMs: 1 });
    atTheEnd(() => link.close());
    const first = await aServer('us-1', undefined, { advertise: [] });
    const second = await aServer('us-2', undefined, { advertise: [], join: [await link.urlTo(first.url)] });
    await expectUniqueIds([await clientAt(first), await clientAt(second)], async () => link.breakAfter(700));
    expect(second.status().redis?.primary).toBe('us-1');
  });

  it('moves blocked commands, transactions, scripts and subscriptions to the next primary', async () => {
    const [first, second] = await aPair();
    const open = (): Promise<RawClient> => clientAt(second);
    const [popper, reader, queuer, watcher, subscriber, other] = await Promise.all([
      open(),
      open(),
      open(),
      open(),
      open(),
      open(),
    ]);
    const hash = (await queuer.call('script', 'load', 'return 7')) as string;
    for (const line of ['select 2', 'set k two', 'multi', 'get k', `evalsha ${hash} 0`])
      await queuer.call(...line.split(' '));
    for (const line of ['watch k', 'multi', 'set k 1']) await watcher.call(...line.split(' '));
    await subscriber.call('subscribe', 'news');
    const direct = await clientAt(first);
    const blocked = [popper.call('brpop', 'jobs', '0'), reader.call('xread', 'block', '0', 'streams', 's', '$')];
    await vi.waitFor(async () => expect(await direct.call('info')).toContain('blocked_clients:2'));
    const handover = first.parts.primaries.handOver();
    const id = second.store.stream('s').add({ n: '1' });
    await handover;
    await other.call('lpush', 'jobs', 'a');
    expect(await Promise.all(blocked)).toEqual([['jobs', 'a'], [['s', [[id, ['n', '1']]]]]]);
    expect([await queuer.call('exec'), await watcher.call('exec')]).toEqual([['two', 7], null]);
    expect(await other.call('publish', 'news', 'hi')).toBe(1);
    expect(await subscriber.reply()).toEqual(['message', 'news', 'hi']);
  });

  it('does not let WAIT confirm a write that only the previous primary has passed on', async () => {
    const [first, second] = await aPair();
    const remote = await aServer('eu-1', first);
    await vi.waitFor(() => expect(second.parts.driver.otherRegions).toEqual(['eu']));
    await second.durable(1);
    const client = await clientAt(second);
    const release = holdMessages(remote.parts.driver);
    await client.call('set', 'k', '1');
    await first.parts.primaries.handOver();
    expect(await client.call('wait', '1', '1')).toBe(0);
    release();
    expect(await client.call('wait', '1', '0')).toBe(1);
  });

  it("applies the client's own permissions at the primary", async () => {
    const [first, second] = await aPair({ secret: `mgs_${'aB3dE6gH9k'.repeat(4)}xyz` });
    const token = first.parts.access.tokens.create('web', ['read,write:web/*']);
    await second.waitFor(first.store.token());
    const client = await clientAt(second);
    expect(await client.call('get', 'web/a')).toEqual(anError('NOAUTH'));
    await client.call('auth', token);
    expect([await client.call('incr', 'web/a'), await client.call('incr', 'b')]).toEqual([1, anError('NOPERM')]);
    expect(first.store.counter('web/a').value()).toBe(1);
    first.parts.access.tokens.revoke('web');
    expect(await client.reply()).toEqual(anError('WRONGPASS'));
  });

  it('reads locally after READONLY, and does everything locally without redisPrimary', async () => {
    const [first, second] = await aPair();
    const client = await clientAt(second);
    const hits = (): number[] => [first, second].map(({ parts }) => parts.endpoints.service?.recorder.hits ?? 0);
    await client.call('readonly');
    await client.call('incr', 'n');
    expect(first.store.counter('n').value()).toBe(1);
    await second.waitFor(first.store.token());
    await client.call('get', 'n');
    expect(hits()).toEqual([0, 1]);
    await client.call('readwrite');
    await client.call('get', 'n');
    expect(hits()).toEqual([1, 1]);
    expect(await serverOf(await clientAt(await aServer('us-3', first, { redisPrimary: false })))).toBe('us-3');
  });

  it('shows its primary to Sentinel clients and operators, and announces a switch', async () => {
    const [first, second] = await aPair();
    const sentinel = await clientAt(second);
    expect(await sentinel.call('role')).toEqual(['slave', '127.0.0.1', Number(portOf(first)), 'connected', 0]);
    expect(await (await fetch(`${urlOf(second)}/metrics`)).text()).toContain('merganser_redis_primary 0');
    await sentinel.call('subscribe', '+switch-master');
    const db = new Redis({ sentinels: [{ host: '127.0.0.1', port: Number(portOf(second)) }], name: 'mymaster' });
    atTheEnd(() => db.disconnect());
    expect(await db.on('error', () => undefined).role()).toEqual(['master', 0, [['127.0.0.1', portOf(second), '0']]]);
    await expect(db.publish('+switch-master', 'x')).rejects.toThrow('only nodes');
    await first.close();
    expect(await sentinel.reply()).toContain(`mymaster 127.0.0.1 ${portOf(first)} 127.0.0.1 ${portOf(second)}`);
    expect(await db.info()).toContain('run_id:us-2');
  });

  it('sets the limit for eviction for the region', async () => {
    const [first, second] = await aPair();
    const [direct, relayed] = [await clientAt(first), await clientAt(second)];
    await relayed.call('ping');
    await relayed.call('config', 'set', 'maxmemory', '1g');
    expect(await direct.call('config', 'get', 'maxmemory')).toEqual(['maxmemory', '1000000000']);
    expect(await relayed.call('config', 'get', 'maxmemory')).toEqual(['maxmemory', '1000000000']);
  });

  it('keeps the former name of a node only if its folder has it', async () => {
    const data = await aFolder();
    await (await aNode({ data, node: 'pod-0' })).close();
    const names = { node: 'us-pod-0', formerNode: 'pod-0' };
    expect([(await aNode({ data, ...names })).name, (await aNode(names)).name]).toEqual(['pod-0', 'us-pod-0']);
  });
});

describe('the global port', () => {
  it('reaches the primary through other nodes, and fails over without a lost or repeated write', async () => {
    const nodes: MerganserNode[] = [];
    for (const name of ['us-1', 'us-2', 'eu-1', 'eu-2'])
      nodes.push(await aGlobalServer(name, nodes.at(-1), { advertise: [] }));
    const last = nodes[3] as MerganserNode;
    const clients = await Promise.all(nodes.map(globalAt));
    expect(new Set(await Promise.all(clients.map(serverOf)))).toEqual(new Set(['us-1']));
    expect(await serverOf(await clientAt(last))).toBe('eu-1');
    expect(await (await failOver(last, { to: 'asia' })).text()).toContain('no node of a region asia');
    await expectUniqueIds(clients, () => failOver(last, { to: 'eu' }));
    expect(new Set(await Promise.all(clients.map(serverOf)))).toEqual(new Set(['eu-1']));
  });

  it('refuses without the primary region, until an operator confirms a failover', async () => {
    const eu = await aGlobalServer('eu-1');
    const client = await globalAt(eu);
    expect(await client.call('incr', 'n')).toEqual(anError('MASTERDOWN the primary region us cannot be reached'));
    expect(await (await clientAt(eu)).call('incr', 'n')).toBe(1);
    expect((await failOver(eu, { to: 'eu' })).status).toBe(400);
    await failOver(eu, { to: 'eu', force: true });
    expect(await client.call('incr', 'n')).toBe(2);
    const returned = await globalAt(await aGlobalServer('us-1', eu));
    expect(await serverOf(returned)).toBe('eu-1');
  });

  it('ends both idle connections of a client-side cache at a failover', async () => {
    const us = await aGlobalServer('us-1');
    const eu = await aGlobalServer('eu-1', us);
    expect(await serverOf(await globalAt(eu))).toBe('us-1');
    const [tracker, receiver] = [await globalAt(us), await globalAt(us)];
    await tracker.call('client', 'tracking', 'on', 'redirect', `${(await receiver.call('client', 'id')) as number}`);
    await receiver.call('subscribe', '__redis__:invalidate');
    await failOver(eu, { to: 'eu' });
    for (const client of [tracker, receiver]) await expect(client.reply()).rejects.toThrow('closed');
  });

  it('sends cluster clients to the masters of the primary region', async () => {
    const us = await aGlobalServer('us-1', undefined, { partitions: 2 });
    const eu = await aGlobalServer('eu-1', us, { partitions: 2 });
    const [near, far] = [await globalAt(us), await globalAt(eu)];
    await vi.waitFor(async () => expect(await far.call('incr', 'n')).toEqual(anError(`:${globalPortOf(us)}`)));
    expect(await far.call('cluster', 'nodes')).toMatch(new RegExp(`@${globalPortOf(us)} master .* 0-16383`));
    expect(await near.call('incr', 'n')).toBe(1);
    const blocked = near.call('brpop', 'jobs', '0');
    await failOver(eu, { to: 'eu' });
    expect([await far.call('incr', 'n'), await blocked]).toEqual([2, anError(`:${globalPortOf(eu)}`)]);
  });
});

describe('with failoverAfterMs', () => {
  const automatic = { failoverAfterMs: 2000, advertise: [] };
  const serves = (at: MerganserNode, node: string): Promise<void> =>
    vi.waitFor(async () => expect(await serverOf(await globalAt(at))).toBe(node), { timeout: 30_000 });

  /** Three regions, in which `us` reaches the others only through `link`. */
  async function threeRegions(ofUs: NodeOptions = automatic) {
    const link = new DelayedLink({ oneWayMs: 1 });
    atTheEnd(() => link.close());
    const us = await aGlobalServer('us-1', undefined, ofUs);
    const join = [await link.urlTo(us.url)];
    const eu = await aGlobalServer('eu-1', undefined, { ...automatic, join });
    const ap = await aGlobalServer('ap-1', eu, automatic);
    await vi.waitFor(() => expect([us, eu, ap].flatMap((node) => node.parts.primaries.problems())).toEqual([]));
    await vi.waitFor(() => expect(us.status().members).toHaveLength(3));
    return { link, us, eu, ap };
  }

  // More rows run in virtual time: property-tests/whole-nodes/primaries.test.ts.
  it('a majority takes the role from a primary region that lacks the setting, and has stopped by then', async () => {
    const { link, us, eu, ap } = await threeRegions({ advertise: [] });
    const old = await globalAt(us);
    await serves(ap, 'us-1');
    await vi.waitFor(() => expect(us.parts.primaries.failover.hadLease).toBe(true));
    link.cut();
    await serves(eu, 'ap-1');
    expect(us.status().redis?.lacksMajority).toBe(true);
    expect(await old.call('incr', 'n')).toEqual(anError('MASTERDOWN the primary region us lacks a majority'));
    link.heal();
    await serves(us, 'ap-1');
  });

  it('an operator moves the role without a lost write', async () => {
    const { us, eu } = await threeRegions();
    const clients = await Promise.all([us, eu].map(globalAt));
    await expectUniqueIds(clients, () => failOver(eu, { to: 'eu' }));
    expect(await serverOf(await globalAt(us))).toBe('eu-1');
  });

  it('two regions serve as without it', async () => {
    const us = await aGlobalServer('us-1', undefined, automatic);
    await (await aGlobalServer('eu-1', us, automatic)).close();
    expect(await serverOf(await globalAt(us))).toBe('us-1');
    expect(us.status().problems).toContainEqual(expect.stringContaining('it needs 3 regions'));
  });

  it('a region that has not reached its seeds does not take itself for the whole cluster', async () => {
    const us = await aGlobalServer('us-1', undefined, {
      ...automatic,
      join: [`127.0.0.1:${await freePort(new Set())}`],
    });
    await vi.waitFor(() => expect(us.status().redis?.lacksMajority).toBe(true));
  });

  it.each([
    [{ failoverAfterMs: 10_000 }, 'needs --primary-region'],
    [{ failoverAfterMs: 10, primaryRegion: 'us' }, 'at least 2s'],
  ])('%j is refused', async (options, cause) => {
    await expect(aNode(options)).rejects.toThrow(cause);
  });
});
