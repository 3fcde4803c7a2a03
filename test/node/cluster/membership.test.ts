import { describe, expect, it, vi } from 'vitest';
import { extent } from '../../../property-tests/runs.js';
import { ServerNode } from '../../../src/cli/server-node.js';
import { readSettings } from '../../../src/cli/settings/settings.js';
import { createNode, DelayedLink, type MerganserNode, type NodeEnd } from '../../../src/node/index.js';
import { type NodeLog, silentLog } from '../../../src/node/runtime/log.js';
import { advertisedAddresses } from '../../../src/node/cluster/peers/advertised-addresses.js';
import { aNode, atTheEnd, urlOf, withoutOwnWrites } from '../nodes.js';
import { aClientAt } from '../../client/wire.js';

function live(node: MerganserNode): string[] {
  const states = node.status().peers.filter(({ state }) => state === 'live');
  return states.map(({ node: name }) => name).sort();
}

async function post(
  node: MerganserNode,
  path: string,
  body: object,
  headers: Record<string, string> = {},
): Promise<Response> {
  return fetch(`${urlOf(node)}/v1/admin/${path}`, { method: 'POST', body: JSON.stringify(body), headers });
}

/** Returns three nodes; the second and the third have the first one as their seed. */
async function three(): Promise<[MerganserNode, MerganserNode, MerganserNode]> {
  const a = await aNode({ region: 'us', node: 'a' });
  const b = await aNode({ region: 'eu', node: 'b', join: [urlOf(a)] });
  const c = await aNode({ region: 'ap', node: 'c', join: [urlOf(a)] });
  await vi.waitFor(() =>
    expect([a, b, c].map(live)).toEqual([
      ['b', 'c'],
      ['a', 'c'],
      ['a', 'b'],
    ]),
  );
  return [a, b, c];
}

describe('nodes with one common seed', () => {
  it('find each other, and stay linked when the seed is gone', async () => {
    const [a, b, c] = await three();
    await a.close();
    b.store.increment('calls');
    await vi.waitFor(() => expect(c.store.counter('calls').value()).toBe(1));
    expect(c.members()).toMatchObject([
      { node: 'c', region: 'ap', state: 'alive', linked: false, silentMs: 0 },
      { node: 'b', region: 'eu', state: 'alive', linked: true, addresses: [expect.stringMatching(/^ws:.*\/peer$/)] },
      { node: 'a', region: 'us', state: 'down', linked: false },
    ]);
  });

  it('do not dial a node that advertises no address', async () => {
    const a = await aNode({ region: 'us', node: 'a' });
    const b = await aNode({ region: 'eu', node: 'b', advertise: [], join: [urlOf(a)] });
    const c = await aNode({ region: 'ap', node: 'c', advertise: [], join: [urlOf(a)] });
    b.store.increment('calls');
    await vi.waitFor(() => expect(c.store.counter('calls').value()).toBe(1));
    await vi.waitFor(() => expect(c.status().peers).toMatchObject([{ node: 'a' }, { node: 'b', state: 'remote' }]));
    expect(c.status().healthy).toBe(true);
  });

  it('dial the advertised address, or that of the listener unless it is every interface', () => {
    const port = 7400;
    expect(advertisedAddresses({}, { host: '10.0.0.2', port })).toEqual(['ws://10.0.0.2:7400/peer']);
    for (const host of ['0.0.0.0', '::']) expect(advertisedAddresses({}, { host, port })).toEqual([]);
    expect(advertisedAddresses({}, undefined)).toEqual([]);
    expect(advertisedAddresses({ advertise: ['lb.example:80'] }, { host: '0.0.0.0', port })).toEqual([
      'ws://lb.example/peer',
    ]);
  });

  it.each(['0.0.0.0:7400', '[::]:7400'])('cannot advertise every interface: %s', (address) => {
    expect(() => advertisedAddresses({ advertise: [address] }, undefined)).toThrow('leads each node to itself');
  });
});

describe('an evicted member', () => {
  it.each([
    ['c', 'a'],
    ['a', 'c'],
  ])(
    'at a node that the others did not choose to trust: %s is, and %s hears it all the same',
    async (node, witness) => {
      const [a, b, c] = await three();
      const byName = new Map([a, b, c].map((one) => [one.name, one]));
      expect((await post(b, 'evict', { node, force: true })).status).toBe(200);
      await vi.waitFor(() => {
        const known = byName
          .get(witness)
          ?.members()
          .find((member) => member.node === node);
        expect(known?.state).toBe('evicted');
        expect(byName.get(node)?.status().problems).toContainEqual(expect.stringMatching(/^EVICTED/));
      });
    },
  );

  it('learns of it, takes no more writes, reports writes that no other node has, and can be restarted', async () => {
    withoutOwnWrites();
    const ended: NodeEnd[] = [];
    const a = await aNode({ region: 'us', node: 'a' });
    const b = await createNode({ region: 'eu', node: 'b', join: [urlOf(a)], ended: (end) => ended.push(end) });
    atTheEnd(() => b.close());
    b.store.increment('calls');
    await b.durable(1);
    const refused = await post(a, 'evict', { node: 'b' });
    expect([refused.status, await refused.json()]).toMatchObject([409, { code: 'MEMBER_ALIVE' }]);
    const done = await post(a, 'evict', { node: 'b', force: true });
    expect([done.status, await done.json()]).toMatchObject([200, { node: 'b', state: 'evicted' }]);
    await vi.waitFor(() => expect(ended).toEqual([{ reason: 'evicted', unsynced: 0 }]));
    expect(() => b.store.increment('calls')).toThrow(expect.objectContaining({ code: 'EVICTED' }));
    await expect.poll(() => b.status().problems).toContainEqual(expect.stringContaining('EVICTED'));
    await b.close();
    const again = await createNode({ region: 'eu', node: 'b', join: [urlOf(a)] });
    atTheEnd(() => again.close());
    expect(again.store.counter('calls').value()).toBe(1);
    await vi.waitFor(() => expect(live(a)).toEqual(['b']));
  });

  it('restarts as a server, and finds the others although no seed leads to them', async () => {
    const server = new ServerNode(
      readSettings({ node: 'a', listen: '127.0.0.1:0', stopTimeout: '1ms' }, {}),
      silentLog,
    );
    atTheEnd(() => server.stop());
    const a = await server.start();
    // A seed that will be gone, so that b does not dial a after the eviction.
    const link = new DelayedLink({ oneWayMs: 0 });
    const b = await aNode({ node: 'b', join: [await link.urlTo(urlOf(a))] });
    b.store.increment('calls');
    await link.close();
    await vi.waitFor(() => expect([b.status().seeds[0]?.state, live(b)]).toEqual(['waiting', ['a']]));
    b.evict('a', { force: true });
    await vi.waitFor(() => expect(server.node ?? a).not.toBe(a));
    await server.node?.ready();
    await vi.waitFor(() => expect(server.node?.members().some(({ linked }) => linked)).toBe(true));
    expect(server.node?.store.counter('calls').value()).toBe(1);
  });

  it('is reported as a problem if it has evicted this node as well, until it restarts', async () => {
    const lines = vi.fn<NodeLog['info']>();
    const a = await aNode({ region: 'us', node: 'a', log: { ...silentLog, info: lines } });
    const link = new DelayedLink({ oneWayMs: 0 });
    atTheEnd(() => link.close());
    const options = { region: 'eu', node: 'b', advertise: [], join: [await link.urlTo(urlOf(a))] };
    const b = await aNode(options);
    link.cut();
    a.evict('b', { force: true });
    b.evict('a', { force: true });
    expect(a.status().problems).toEqual([]);
    link.heal();
    const problem = /^EVICTED: a and b have evicted each other/;
    await vi.waitFor(() => expect(a.status().problems).toEqual([expect.stringMatching(problem)]));
    expect(b.status().problems).toContainEqual(expect.stringContaining('EVICTED'));
    const evictions = lines.mock.calls.filter(([context]) => 'audit' in context && context.audit === 'evict');
    expect(evictions).toEqual([[{ audit: 'evict', by: 'the application', subject: 'b' }, expect.anything()]]);
    await b.close();
    await aNode(options);
    await vi.waitFor(() => expect(a.status().problems).toEqual([]));
  });

  it('is no longer reported as a problem', async () => {
    const a = await aNode({ region: 'us', node: 'a', dropAfterMs: 0 });
    const b = await createNode({ region: 'eu', node: 'b', join: [urlOf(a)] });
    await b.close();
    await vi.waitFor(() =>
      expect(a.status().problems).toEqual([expect.stringMatching(/^1 member has been down .*evict b/)]),
    );
    expect([a.status().peers, a.members()]).toMatchObject([[], [{}, { node: 'b', state: 'down' }].reverse()]);
    expect((await post(a, 'evict', { node: 'b' })).status).toBe(200);
    expect(a.status()).toMatchObject({ healthy: true, problems: [] });
  });

  it.each([
    [{}, {}, 400, 'BAD_ARGUMENT'],
    [{ node: 7 }, {}, 400, 'BAD_ARGUMENT'],
    [{ node: 'nobody' }, {}, 404, 'NOT_FOUND'],
    [{ node: 'a' }, {}, 400, 'BAD_ARGUMENT'],
    [{ node: 'a' }, { origin: 'http://evil.example' }, 403, 'ORIGIN_REFUSED'],
  ])('must be asked for with care: %j %j', async (body, headers, status, code) => {
    const a = await aNode({ node: 'a' });
    const response = await post(a, 'evict', body, headers);
    expect([response.status, await response.json()]).toMatchObject([status, { code }]);
  });
});

describe('a leaving node', () => {
  it('hands over its data, redirects its clients, and is not waited for', async () => {
    const [a, b, c] = await three();
    const db = await aClientAt(urlOf(a), urlOf(b), { durable: 0 });
    await db.counter('calls').increment(5);
    await a.leave();
    expect(() => a.store.increment('calls')).toThrow(expect.objectContaining({ code: 'LEAVING' }));
    await db.counter('calls').increment(1);
    await vi.waitFor(() => expect([b, c].map(({ store }) => store.counter('calls').value())).toEqual([6, 6]));
    await expect.poll(() => b.members()).toContainEqual(expect.objectContaining({ node: 'a', state: 'closed' }));
    await expect.poll(() => b.status().peers).toMatchObject([{ node: 'c' }]);
  });

  it('stays and serves if no other member can take its data, unless it is forced', async () => {
    const a = await aNode({ node: 'a' });
    await expect(a.leave()).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
    a.store.increment('calls');
    const b = await createNode({ node: 'b', join: [urlOf(a)] });
    await b.close();
    await expect(a.leave({ timeoutMs: 20 })).rejects.toMatchObject({ code: 'TIMEOUT' });
    a.store.increment('calls');
    expect(a.members()).toMatchObject([{ node: 'a', state: 'alive' }, { node: 'b' }]);
    await a.leave({ timeoutMs: 0, force: true });
  });
});

it('a node stays healthy after the seed through which it joined has left', async () => {
  const us = await aNode({ region: 'us', node: 'us' });
  const eu = await aNode({ region: 'eu', node: 'eu', join: [urlOf(us)] });
  await us.leave();
  await vi.waitFor(() => expect(eu.status().seeds[0]?.failures).toBeGreaterThan(1));
  expect(eu.status().problems).toEqual([]);
});

describe('nodes with generated names', () => {
  it('leave for good when they are closed', async () => {
    const us = await aNode({ region: 'us', node: 'us' });
    const together = extent(3, 8);
    for (let round = 0; round < 3; round++) {
      const options = { region: 'app', join: [urlOf(us)] };
      const nodes = await Promise.all(Array.from({ length: together }, () => createNode(options)));
      for (const node of nodes) node.store.counter('calls').increment();
      await Promise.all(nodes.map((node) => node.close()));
    }
    const states = (): string[] => us.members().map(({ state }) => state);
    await vi.waitFor(() => expect(new Set(states())).toEqual(new Set(['alive', 'closed'])));
    expect([states().length, us.store.counter('calls').value()]).toEqual([3 * together + 1, 3 * together]);
  }, 120_000);
});
