import { type AddressInfo, createConnection, createServer, type Socket } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { ClusterSecret } from '../../../src/node/access/secret.js';
import { Tokens } from '../../../src/node/access/tokens.js';
import { Engine, engineOf } from '../../../src/store/engine.js';
import { urlOf } from '../nodes.js';
import { RawClient } from '../raw-client.js';
import { aClosedNode, administer, ask, aToken, SECRET } from './credentials.js';

function someTokens(now: () => number = Date.now) {
  const store = new Engine({ node: 'a', incarnation: 1, clock: Date.now });
  return { store, tokens: new Tokens(store, now, new ClusterSecret([SECRET])) };
}

it('frees the name of an expired token, hides it, and deletes it a day later', () => {
  let now = 1000;
  const { tokens } = someTokens(() => now);
  const old = tokens.create('ann', ['read:*'], 1000);
  tokens.create('bob', ['read:*'], 1000);
  expect(() => tokens.create('ann', ['read:*'])).toThrow('already');
  now += 1000;
  expect(tokens.list()).toEqual([]);
  const renewed = tokens.create('ann', ['read:*']);
  expect([tokens.find(old), tokens.find(renewed)?.name]).toEqual([undefined, 'ann']);
  now += 86_400_001;
  tokens.deleteExpired();
  expect([tokens.status('ann')?.name, tokens.status('bob')]).toEqual(['ann', undefined]);
});

/** Two regions, linked through a proxy that can hold back what it receives. */
async function twoRegions() {
  const us = await aClosedNode({ region: 'us', advertise: [] });
  const sockets: Socket[] = [];
  const proxy = createServer((near) => {
    const far = createConnection(Number(new URL(urlOf(us)).port), '127.0.0.1');
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const)
      sockets.push(
        from
          .on('error', () => undefined)
          .on('data', (bytes) => to.write(bytes))
          .on('close', () => to.destroy()),
      );
  });
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void proxy.close());
  const eu = await aClosedNode({
    region: 'eu',
    advertise: [],
    join: [`127.0.0.1:${(proxy.address() as AddressInfo).port}`],
  });
  await expect.poll(() => us.status().peers.length).toBe(1);
  const link = (action: 'pause' | 'resume') => sockets.forEach((socket) => socket[action]());
  onTestFinished(() => link('resume'));
  return { us, eu, link };
}

it('waits for a token that is on its way from another region', async () => {
  const { us, eu, link } = await twoRegions();
  link('pause');
  const token = await aToken(us, 'ann', ['read:*']);
  const reply = ask(`${urlOf(eu)}/v1/counters/calls`, { headers: { authorization: `Bearer ${token}` } });
  // The node has refused a later request by now, so it has the first one.
  expect((await ask(`${urlOf(eu)}/v1/counters/calls`)).status).toBe(401);
  link('resume');
  expect((await reply).status).toBe(200);
});

it('renews with a token of another name, on the open connection', async () => {
  const node = await aClosedNode();
  let made = 0;
  const db = await connect(urlOf(node), {
    token: () => aToken(node, `ann-${++made}`, ['read,write:*'], made < 3 ? 3000 : 600_000),
  });
  onTestFinished(() => db.close());
  let disconnects = 0;
  db.on('disconnected', () => disconnects++);
  await expect.poll(() => made).toBe(3);
  await db.counter('calls').increment();
  expect(disconnects).toBe(0);
});

it('lets no other token with equal rules resume the session of an expiring token', async () => {
  const node = await aClosedNode();
  const open = async (name: string) =>
    RawClient.returns(urlOf(node), 0, 'a-session-of-one-token', await aToken(node, name, ['read:*'], 600_000));
  await (await open('one')).hears('welcome');
  const other = await open('two');
  await expect.poll(() => other.of('closingError')[0]?.[1], { timeout: 5000 }).toBe('NOT_ALLOWED');
});

it('names the regions that have not confirmed a revocation', async () => {
  const { us, link } = await twoRegions();
  for (const name of ['a', 'b']) await aToken(us, name, ['read:*']);
  const revoke = async (name: string) => (await administer(us, '/v1/admin/tokens/revoke', { name })).body;
  expect(await revoke('a')).toEqual({ name: 'a' });
  link('pause');
  expect(await revoke('b')).toEqual({ name: 'b', unconfirmed: ['eu'] });
});

it('rotates and revokes a token whose name looks like a token', async () => {
  const node = await aClosedNode();
  expect(await aToken(node, 'mgt_app.prod', ['read:*'])).toContain('mgt_app.prod');
  const name = 'mgt_app.production-in-all-regions';
  new Tokens(engineOf(node.store), Date.now, new ClusterSecret([SECRET])).create(name, ['read:*']);
  for (const path of ['rotate', 's3', 'revoke'])
    expect((await administer(node, `/v1/admin/tokens/${path}`, { name })).status).toBe(200);
  const long = await administer(node, '/v1/admin/tokens/revoke', { name: `mgt_a.${'x'.repeat(8000)}` });
  expect(JSON.stringify(long.body)).toContain('a token itself');
});

it('repeats no token in an error', async () => {
  const node = await aClosedNode();
  const token = await aToken(node, 'web', ['read:*']);
  for (const path of ['/revoke', '/rotate', '/s3', '']) {
    const reply = await administer(node, `/v1/admin/tokens${path}`, { name: token, ...(path === '' && { allow: [] }) });
    expect([reply.status, JSON.stringify(reply).includes(token.slice(-20))]).toEqual([path === '' ? 400 : 404, false]);
  }
});
