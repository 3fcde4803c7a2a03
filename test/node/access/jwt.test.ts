import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { exportJWK, exportSPKI, generateKeyPair, type JWTPayload, SignJWT, UnsecuredJWT } from 'jose';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { extent } from '../../../property-tests/runs.js';
import { connect, type ConnectOptions } from '../../../src/client/index.js';
import { ClaimRules } from '../../../src/node/access/claim-rules.js';
import type { MerganserNode, NodeOptions } from '../../../src/node/index.js';
import { realTimers } from '../../../src/node/runtime/timers.js';
import { aNode, urlOf } from '../nodes.js';
import { RawClient } from '../frontends/redis/raw-client.js';
import { aClosedNode, ask } from './credentials.js';

const RULES = {
  jwtIssuer: 'app',
  jwtAudience: 'db',
  jwtAllow: ['read:stats/*', 'read,write:agents/{sub}/*', 'read,join:online', '[role=boss]read,write:stats/*'],
};
const claimsOf = (claims: JWTPayload = {}, seconds = 600) => ({
  iss: 'app',
  aud: 'db',
  sub: 'ann',
  exp: Date.now() / 1000 + seconds,
  ...claims,
});

async function anIssuer() {
  let pair = await generateKeyPair('ES256');
  let kid = 0;
  const server = createServer((_, response) => {
    void exportJWK(pair.publicKey).then((key) => response.end(JSON.stringify({ keys: [{ ...key, kid: `${kid}` }] })));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const stop = () => server.close().closeAllConnections();
  onTestFinished(stop);
  return {
    stop,
    options: { ...RULES, jwksUrl: `http://127.0.0.1:${(server.address() as AddressInfo).port}/` },
    pem: () => exportSPKI(pair.publicKey),
    sign: (claims?: JWTPayload, seconds?: number) =>
      new SignJWT(claimsOf(claims, seconds)).setProtectedHeader({ alg: 'ES256', kid: `${kid}` }).sign(pair.privateKey),
    async rotate() {
      pair = await generateKeyPair('ES256');
      kid++;
    },
  };
}

async function aSetting(options: NodeOptions = {}) {
  const issuer = await anIssuer();
  return { issuer, node: await aClosedNode({ ...issuer.options, ...options }) };
}

function aFile(content: string) {
  const folder = mkdtempSync(join(tmpdir(), 'merganser-jwt-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, 'keys'), content);
  return join(folder, 'keys');
}

async function aClient(node: MerganserNode, token: ConnectOptions['token']) {
  const db = await connect(urlOf(node), { token });
  onTestFinished(() => db.close());
  return db;
}

function aRedis(node: MerganserNode, password: string) {
  const redis = new Redis({
    port: Number(new URL(urlOf(node)).port),
    host: '127.0.0.1',
    password,
    retryStrategy: () => null,
  });
  onTestFinished(() => redis.disconnect());
  return redis.on('error', () => undefined);
}

const get = (node: MerganserNode, token: string, path = '/v1/counters/stats%2Fcalls') =>
  ask(`${urlOf(node)}${path}`, { headers: { authorization: `Bearer ${token}` } });
const withSecret = (secret: string) =>
  new SignJWT(claimsOf()).setProtectedHeader({ alg: 'HS256' }).sign(Buffer.from(secret));

describe('JWTs', () => {
  it('refuses a wrong algorithm, key, issuer, audience, time or subject, and never repeats the token', async () => {
    const { issuer, node } = await aSetting();
    expect((await get(node, await issuer.sign())).status).toBe(200);
    const wrong = [
      new UnsecuredJWT(claimsOf()).encode(),
      await withSecret(await issuer.pem()),
      await (await anIssuer()).sign(),
      await issuer.sign({ iss: 'other' }),
      await issuer.sign({ aud: 'other' }),
      await issuer.sign({}, -1),
      await issuer.sign({ exp: undefined as never }),
      await issuer.sign({ nbf: Date.now() / 1000 + 600 }),
      await issuer.sign({ sub: '' }),
    ];
    const replies = await Promise.all(wrong.map((token) => get(node, token)));
    expect(replies.map(({ status }) => status)).toEqual(wrong.map(() => 401));
    expect(JSON.stringify(replies)).not.toContain('eyJ');
  });

  it('keeps users apart, and makes nobody an administrator', async () => {
    const { issuer, node } = await aSetting();
    const token = await issuer.sign({ padding: 'x'.repeat(3000), admin: true });
    const [db, redis] = [await aClient(node, token), aRedis(node, token)];
    await db.register('agents/ann/state').set('busy');
    await db.presence('online').join('ann');
    expect(await redis.call('mg.presence.join', 'online', 'ann')).toBe(1);
    const refused = { code: 'NOT_ALLOWED' };
    await expect(db.register('agents/bob/state').get()).rejects.toMatchObject(refused);
    await expect(db.presence('online').join('bob')).rejects.toMatchObject(refused);
    await expect(db.presence('online').leave('bob')).rejects.toMatchObject(refused);
    await expect(db.counter('stats/calls').increment()).rejects.toMatchObject(refused);
    await expect(redis.call('mg.presence.join', 'online', 'bob')).rejects.toThrow('write:online');
    await expect(redis.get('agents/bob/state')).rejects.toThrow('read:agents/bob/state');
    for (const path of ['/status', '/v1/admin/tokens']) expect((await get(node, token, path)).status).toBe(403);
  });

  it('interrupts the script of a user early, although the user may write', async () => {
    const { issuer, node } = await aSetting({ readScriptMs: 50 });
    await expect(aRedis(node, await issuer.sign()).eval('while true do end', 0)).rejects.toThrow('after 50 ms');
  });

  it('relays a Redis client to the primary, which verifies the token itself', async () => {
    const { issuer, node: us } = await aSetting({ region: 'us', node: 'a', redisPrimary: true });
    const second = await aClosedNode({
      ...issuer.options,
      region: 'us',
      node: 'b',
      redisPrimary: true,
      join: [urlOf(us)],
    });
    for (const [i, node] of [us, second].entries())
      expect(await aRedis(node, await issuer.sign()).rpush('agents/ann/jobs', 'job')).toBe(i + 1);
  });

  it('admits a Yjs provider, and does not send its token back', async () => {
    const { issuer, node } = await aSetting();
    const socket = new WebSocket(`${urlOf(node)}/doc/agents/ann/notes`, [await issuer.sign(), 'merganser']);
    onTestFinished(() => socket.terminate());
    const first = await new Promise((resolve) => socket.on('message', () => resolve('sync')).on('close', resolve));
    expect([first, socket.protocol]).toEqual(['sync', 'merganser']);
  });

  it('follows a rotation, and keeps its keys while the issuer is down', async () => {
    const { issuer, node } = await aSetting();
    const old = await issuer.sign();
    expect((await get(node, old)).status).toBe(200);
    await issuer.rotate();
    expect((await get(node, await issuer.sign())).status).toBe(200);
    expect((await get(node, old)).status).toBe(401);
    issuer.stop();
    expect((await get(node, old)).body.code).toBe('NOT_READY');
    expect((await get(node, await issuer.sign({ sub: 'bob' }))).status).toBe(200);
  });

  it('ends the connections of a removed key, and no others', async () => {
    // Hastens the check that runs every minute.
    const after = realTimers.after.bind(realTimers);
    const spy = vi
      .spyOn(realTimers, 'after')
      .mockImplementation((ms, ...rest) => after(ms === 60_000 ? 100 : ms, ...rest));
    onTestFinished(() => spy.mockRestore());
    const [removed, kept, added] = ['a'.repeat(32), 'b'.repeat(32), 'c'.repeat(32)];
    const jwtSecretFile = aFile(`${removed}\n${kept}`);
    const node = await aClosedNode({ ...RULES, jwtSecretFile });
    const [ending, staying] = [aRedis(node, await withSecret(removed)), aRedis(node, await withSecret(kept))];
    await Promise.all([ending.ping(), staying.ping()]);
    writeFileSync(jwtSecretFile, `${kept}\n${added}`);
    expect((await get(node, await withSecret(added))).status).toBe(200);
    await expect.poll(() => ending.status, { timeout: 5000 }).toBe('end');
    expect(await staying.ping()).toBe('PONG');
  });

  it('takes public keys and secrets from files, also after a change', async () => {
    const issuer = await anIssuer();
    const withKey = await aClosedNode({ ...RULES, jwtKeyFile: aFile(await issuer.pem()) });
    expect((await get(withKey, await issuer.sign())).status).toBe(200);
    const [first, second] = ['a'.repeat(32), 'b'.repeat(32)];
    const jwtSecretFile = aFile(`\uFEFF${first}\r\n`);
    const node = await aClosedNode({ ...RULES, jwtSecretFile });
    expect((await get(node, await withSecret(first))).status).toBe(200);
    writeFileSync(jwtSecretFile, second);
    expect((await get(node, await withSecret(second))).status).toBe(200);
  });

  it('takes no public key as a secret', async () => {
    const { publicKey } = await generateKeyPair('ES256');
    const bare = (await exportSPKI(publicKey)).replaceAll(/-----.*-----/g, '').trim();
    const set = `{ "keys": [${JSON.stringify(await exportJWK(publicKey))}] }`;
    for (const text of [set, bare, bare.replaceAll('\n', '')])
      await expect(aClosedNode({ ...RULES, jwtSecretFile: aFile(text) })).rejects.toThrow('belong in --jwt-key-file');
  });

  it('refuses unsafe settings', async () => {
    const jwksUrl = 'http://127.0.0.1:1/';
    await expect(aNode({ ...RULES, jwksUrl })).rejects.toThrow('--secret-file');
    await expect(aClosedNode({ ...RULES, jwksUrl, jwtAudience: '' })).rejects.toThrow('--jwt-audience');
    await expect(aClosedNode({ ...RULES, jwksUrl: 'file:///keys' })).rejects.toThrow('https://');
    await expect(aClosedNode({ ...RULES, jwtSecretFile: aFile('short') })).rejects.toThrow('32 bytes');
    for (const rule of ['admin', 'monitor', 'read', 'read:a/{sub}*', 'read:a/{a}{b}/*', 'read:{sub', '{effect}:*'])
      expect(() => new ClaimRules([rule])).toThrow('is no rule');
  });

  it('refuses a rule that begins with a claim', () => {
    for (const rule of ['read:{sub}/*', '[role=boss]join:{sub}'])
      expect(() => new ClaimRules([rule])).toThrow('begin with a fixed text');
  });

  it('lets no claim widen a pattern', () => {
    const rules = new ClaimRules(['read:a/{sub}/*', 'read:u:{sub}', 'read:u:{sub}:*', 'read:t/{org.teams}/*']);
    for (const sub of ['*', 'ann*', 'ann/x', 'ann:x', '\0'])
      expect(rules.permissionsOf(sub, { sub }).granted).toEqual([]);
    const { granted } = rules.permissionsOf('x', { org: { teams: ['red', '', 7, {}] } });
    expect(granted).toEqual(['read:t/red/*', 'read:t/7/*']);
  });
});

describe('renewal', () => {
  it.each([1, 4])('keeps the connection, with %i partitions', async (partitions) => {
    const { issuer, node } = await aSetting({ partitions });
    const tokens = extent(3, 4);
    let made = 0;
    const db = await aClient(node, () => issuer.sign({}, ++made < tokens ? 4 : 600));
    const events: unknown[] = [];
    db.on('disconnected', (event) => events.push(event));
    db.on('error', (error) => events.push(error));
    let shown: unknown;
    db.counter('stats/calls').subscribe((calls) => (shown = calls));
    await db.presence('online').join('ann');
    await expect.poll(() => made).toBe(tokens);
    await (await aClient(node, await issuer.sign({ role: 'boss' }))).counter('stats/calls').increment();
    await expect.poll(() => shown).toBe(1);
    await db.register('agents/ann/state').set('free');
    expect([await db.presence('online').has('ann'), events]).toEqual([true, []]);
  });

  it('ends the subscriptions that a new token does not permit', async () => {
    const { issuer, node } = await aSetting({ jwtAllow: ['[role=boss]read:stats/*'] });
    let made = 0;
    const db = await aClient(node, () => (made++ === 0 ? issuer.sign({ role: 'boss' }, 3) : issuer.sign()));
    const error = new Promise((resolve) => db.on('error', resolve));
    db.counter('stats/calls').subscribe(() => undefined);
    expect(await error).toMatchObject({ code: 'NOT_ALLOWED' });
  });

  it('ends the shares that a new token does not permit, and keeps the others', async () => {
    const { issuer, node } = await aSetting({ jwtAllow: [...RULES.jwtAllow, '[role=boss]join:stats/bosses'] });
    let made = 0;
    const db = await aClient(node, () => (made++ === 0 ? issuer.sign({ role: 'boss' }, 3) : issuer.sign()));
    db.on('error', () => undefined);
    for (const key of ['online', 'stats/bosses']) await db.presence(key).join('ann');
    for (const key of ['agents/ann/calls', 'stats/open']) await db.gauge(key).set(2);
    const shown = () =>
      Promise.all([
        ...['online', 'stats/bosses'].map((key) => db.presence(key).has('ann')),
        ...['agents/ann/calls', 'stats/open'].map((key) => db.gauge(key).value()),
      ]);
    await expect.poll(shown, { timeout: 8000 }).toEqual([true, false, 2, 0]);
  });

  it.each(['throws', 'is refused'])('reports a function that %s', async (fault) => {
    const { issuer, node } = await aSetting();
    let made = 0;
    const db = await aClient(node, async () => {
      if (made++ > 0 && fault === 'throws') throw new Error('logged out');
      // Only the third failure is reported, when 1/27 of the time is left. The expiry must not overtake it.
      return issuer.sign(made > 1 ? { aud: 'other' } : {}, fault === 'throws' ? 27 : 3);
    });
    const error = await new Promise((resolve) => db.on('error', resolve));
    expect(error).toMatchObject({ code: 'NOT_AUTHENTICATED', message: expect.stringMatching(/logged out|claim aud/) });
  });

  it.each([1, 1000])('keeps the connection if the function returns an error page of %i lines', async (lines) => {
    const { issuer, node } = await aSetting();
    let made = 0;
    const page = '<h1>502 Bad Gateway</h1>\n'.repeat(lines);
    const db = await aClient(node, () => (++made === 2 ? page : issuer.sign({}, made === 1 ? 4 : 600)));
    const events: unknown[] = [];
    db.on('disconnected', (event) => events.push(event));
    db.on('error', (error) => events.push(error));
    await expect.poll(() => made === 3 || events.length > 0).toBe(true);
    expect(events).toEqual([]);
  });

  it('connects again if the function returns a long error page', async () => {
    const { issuer, node } = await aSetting();
    let made = 0;
    const db = await aClient(node, () => (made++ === 0 ? 'ä'.repeat(5000) : issuer.sign()));
    expect(await db.counter('stats/calls').value()).toBe(0);
  });

  it('keeps the presence of a Redis client for the same user only, and ends it with the token', async () => {
    const { issuer, node } = await aSetting();
    const redis = aRedis(node, await issuer.sign());
    await redis.call('mg.presence.join', 'online', 'ann');
    await redis.auth(await issuer.sign());
    expect(await redis.call('mg.presence.count', 'online')).toBe(1);
    await redis.auth(await issuer.sign({ sub: 'bob' }));
    await expect.poll(() => redis.call('mg.presence.count', 'online')).toBe(0);
    await redis.auth(await issuer.sign({}, 3));
    await expect.poll(() => redis.status).toBe('end');
  });

  it('refuses other permissions for a Redis subscriber, which stays subscribed', async () => {
    const { issuer, node } = await aSetting();
    const boss = await issuer.sign({ role: 'boss' });
    for (const version of ['2', '3']) {
      const client = await RawClient.open(urlOf(node));
      await client.call('HELLO', version, 'AUTH', 'default', await issuer.sign());
      await client.call('SUBSCRIBE', `stats/${version}`);
      expect(await client.call('AUTH', boss)).toEqual(
        new Error('ERR the new token has other permissions; connect again'),
      );
      expect(await aRedis(node, boss).publish(`stats/${version}`, 'news')).toBe(1);
    }
  });
});
