import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { IncomingMessage } from 'node:http';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../../src/client/index.js';
import { administratorHeader, AdministratorProofs } from '../../../src/node/access/administrator-proof.js';
import { ClusterSecret, newSecret } from '../../../src/node/access/secret.js';
import { type NodeLog, silentLog } from '../../../src/node/runtime/log.js';
import { Tokens, type TokenStatus } from '../../../src/node/access/tokens.js';
import type { MerganserNode } from '../../../src/node/index.js';
import { Op } from '../../../src/protocol/methods.js';
import { CLIENT_PROTOCOL, encodeBye, encodeHello } from '../../../src/protocol/request.js';
import { engineOf } from '../../../src/store/engine.js';
import { aClient, aNode, atTheEnd, urlOf } from '../nodes.js';
import { operation, RawClient, SESSION } from '../raw-client.js';
import { httpTo } from '../frontends/rest/http.js';
import { administer, aClosedNode, ask, aToken, SECRET } from './credentials.js';

const DAY_MS = 86_400_000;

/** Changes a token as if it had been created earlier. Returns the day on which it ends. */
function letPass({ store }: MerganserNode, name: string, ms: number): string {
  const register = engineOf(store).reservedRegister<{ created: number; secrets: { hash: string; until: number }[] }>(
    `token/${name}`,
  );
  const token = register.get()!;
  const secrets = token.secrets.map(({ hash, until }) => ({ hash, until: until - ms }));
  register.set({ ...token, created: token.created - ms, secrets });
  return new Date(secrets[0]!.until).toISOString().slice(0, 10);
}

const NOT_ALLOWED = (permission: string): object => ({
  code: 'NOT_ALLOWED',
  message: `the token web lacks the permission ${permission}`,
});

describe('a client of a node with a secret', () => {
  it('needs an access token', async () => {
    const node = await aClosedNode();
    const url = urlOf(node);
    const token = await aToken(node, 'web', ['read,write:*']);
    await expect(connect(url)).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
    const wrongs = ['', 'x', `${token}x`, token.slice(0, -1), token.replace('web', 'app'), 'mgt_', 'é'.repeat(100)];
    await Promise.all(
      wrongs.map((wrong) =>
        expect(connect(url, { token: wrong })).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' }),
      ),
    );
    const db = await aClient(url, { token });
    await db.counter('calls').increment();
    expect(node.store.counter('calls').value()).toBe(1);
  });

  it('can do only what its token permits, whatever the operation names its keys in', async () => {
    const node = await aClosedNode();
    node.store.register('price/1').set(5);
    node.store.register('secret').set('hidden');
    const token = await aToken(node, 'web', ['read,write:cart/*', 'read:price/*']);
    const db = await aClient(urlOf(node), { token });
    await db.map('cart/1').set('item', 2);
    expect(await db.register('price/1').get()).toBe(5);
    expect(await db.keys('cart/')).toEqual(['cart/1']);

    await expect(db.register('secret').get()).rejects.toMatchObject(NOT_ALLOWED('read:secret'));
    await expect(db.register('price/1').set(1)).rejects.toMatchObject(NOT_ALLOWED('write:price/1'));
    await expect(db.delete('cart/1')).rejects.toMatchObject(NOT_ALLOWED('delete:cart/1'));
    await expect(db.map('cart/1').clear()).rejects.toMatchObject(NOT_ALLOWED('delete:cart/1'));
    await expect(db.expire('cart/1', 1)).rejects.toMatchObject(NOT_ALLOWED('delete:cart/1'));
    await expect(db.register('cart/2').set(1, { ttl: 1 })).rejects.toMatchObject({
      code: 'NOT_ALLOWED',
      message: expect.stringMatching(/^the token web lacks the permission delete:cart\/2, which a ttl needs; /),
    });
    await expect(db.gauge('agents').add(1)).rejects.toMatchObject(NOT_ALLOWED('write:agents'));
    await expect(db.presence('room').join('me')).rejects.toMatchObject(NOT_ALLOWED('write:room'));
    for (const prefix of ['', 'car', 'secret'])
      await expect(db.keys(prefix)).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
    await expect(db.ttl('secret')).rejects.toMatchObject(NOT_ALLOWED('read:secret'));
    await expect(db.version('secret')).rejects.toMatchObject(NOT_ALLOWED('read:secret'));
    expect(node.store.register('price/1').get()).toBe(5);
    expect(node.store.map('cart/1').size()).toBe(1);
  });

  it('cannot use a transaction, a condition, a snapshot or a subscription to reach other keys', async () => {
    const node = await aClosedNode();
    node.store.register('secret').set('hidden');
    const token = await aToken(node, 'web', ['read,write:cart/*']);
    const db = await aClient(urlOf(node), { token });
    const both = db.transaction((tx) => {
      tx.counter('cart/total').increment();
      tx.register('secret').set('mine');
    });
    await expect(both).rejects.toMatchObject(NOT_ALLOWED('write:secret'));
    expect(node.store.counter('cart/total').value()).toBe(0);
    const guess = db.transaction((tx) => tx.counter('cart/total').increment(), { if: { secret: '0' } });
    await expect(guess).rejects.toMatchObject(NOT_ALLOWED('read:secret'));
    const snapshot = await db.snapshot();
    await expect(snapshot.register('secret').get()).rejects.toMatchObject(NOT_ALLOWED('read:secret'));
    await expect(snapshot.keys('')).rejects.toMatchObject(NOT_ALLOWED('read:*'));
    await snapshot.close();
    const errors: unknown[] = [];
    db.on('error', (error) => errors.push(error));
    const values: unknown[] = [];
    db.register('secret').subscribe((value) => values.push(value));
    await vi.waitFor(() => expect(errors).toMatchObject([NOT_ALLOWED('read:secret')]));
    expect(values).toEqual([]);
  });

  it('reads the version of an element only of a key that it may read', async () => {
    const node = await aClosedNode();
    const db = await aClient(urlOf(node), { token: await aToken(node, 'web', ['read:cart/*']) });
    expect(await db.version('cart/a', { element: 'secret' })).toBe('0/secret');
    await expect(db.version('secret', { element: 'cart/a' })).rejects.toMatchObject(NOT_ALLOWED('read:secret'));
  });

  it('cannot name another key as the target of an operation whose operands are allowed', async () => {
    const node = await aClosedNode();
    node.store.register('secret').set('hidden');
    const client = await RawClient.returns(urlOf(node), 0, SESSION, await aToken(node, 'web', ['read:cart/*']));
    client.send(1, (batch) => {
      batch.define(0, 'register', 'secret', {});
      // These would be answered whenever the target changes.
      batch.subscribe(1, operation(Op.store.token, 0));
      batch.subscribe(2, operation(Op.store.version, 0, { value: 'cart/a' }));
      batch.ping();
    });
    await client.hears('pong');
    expect(client.of('subscriptionRefused').map(([, , code]) => code)).toEqual(['NOT_ALLOWED', 'NOT_ALLOWED']);
  });

  it('cannot take a document in a transaction, which would open a key that is not checked', async () => {
    const node = await aClosedNode();
    const token = await aToken(node, 'web', ['read,write,delete:jobs/*']);
    const { body } = await ask(`${urlOf(node)}/v1/transaction`, {
      method: 'POST',
      headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
      body: JSON.stringify([{ method: 'POST', path: '/v1/collections/jobs?take' }]),
    });
    expect(body).toMatchObject({ code: 'BAD_ARGUMENT' });
  });

  it('cannot reach the reserved keys, even with a token for all keys', async () => {
    const node = await aClosedNode();
    const token = await aToken(node, 'web', ['read,write,delete:*']);
    const db = await aClient(urlOf(node), { token });
    expect(() => db.register('\u0000token/web')).toThrow(expect.objectContaining({ code: 'BAD_KEY' }));
    expect(await db.keys('')).toEqual([]);
    expect(JSON.stringify(node.status())).not.toContain(token.slice(-20));
  });

  it('is disconnected when its token is revoked, in every region', async () => {
    const us = await aClosedNode({ region: 'us' });
    const eu = await aClosedNode({ region: 'eu', join: [urlOf(us)] });
    const token = await aToken(us, 'web', ['read,write:*']);
    await vi.waitFor(() => expect(engineOf(eu.store).reservedRegister('token/web').get()).toBeDefined());
    const db = await aClient(urlOf(eu), { token });
    const ended = new Promise((resolve) => db.on('error', resolve));
    expect(await administer(us, '/v1/admin/tokens/revoke', { name: 'web' })).toMatchObject({ status: 200 });
    expect(await ended).toMatchObject({ code: 'NOT_AUTHENTICATED' });
    await expect(connect(urlOf(eu), { token })).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
  });

  it('cannot use a revoked token if another region rotated it meanwhile and its name is used again', async () => {
    const us = await aClosedNode({ region: 'us' });
    const eu = await aClosedNode({ region: 'eu', join: [urlOf(us)] });
    const token = await aToken(us, 'web', ['read,write:*']);
    const versions = ({ store }: MerganserNode): unknown[] => engineOf(store).reservedRegister('token/web').values();
    await vi.waitFor(() => expect(versions(eu)).toHaveLength(1));
    const [inUs, inEu] = [us, eu].map(
      ({ store }) => new Tokens(engineOf(store), Date.now, new ClusterSecret([SECRET])),
    ) as [Tokens, Tokens];
    // Neither region can learn of the changes of the other one before all of them are done.
    const rotated = inEu.rotate('web', DAY_MS);
    inUs.revoke('web');
    const created = inUs.create('web', ['read:price/*']);
    for (const node of [us, eu]) {
      await vi.waitFor(() => expect(versions(node)).toHaveLength(2));
      for (const revoked of [token, rotated])
        await expect(connect(urlOf(node), { token: revoked })).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
      await aClient(urlOf(node), { token: created });
    }
    expect(inEu.list()).toMatchObject([{ name: 'web', allow: ['read:price/*'] }]);
  });

  it.each([
    ['rotates the token', (tokens: Tokens) => tokens.rotate('web', DAY_MS)],
    ['signs the token with a second secret', (tokens: Tokens) => tokens.sign()],
  ])('cannot use a replaced text if another region %s meanwhile', async (_, change) => {
    const us = await aClosedNode({ region: 'us' });
    const eu = await aClosedNode({ region: 'eu', join: [urlOf(us)] });
    const token = await aToken(us, 'web', ['read,write:*']);
    const versions = ({ store }: MerganserNode): unknown[] => engineOf(store).reservedRegister('token/web').values();
    await vi.waitFor(() => expect(versions(eu)).toHaveLength(1));
    const inUs = new Tokens(engineOf(us.store), Date.now, new ClusterSecret([SECRET]));
    const inEu = new Tokens(engineOf(eu.store), Date.now, new ClusterSecret([SECRET, newSecret()]));
    // Neither region can learn of the change of the other one before both are done.
    const rotated = inUs.rotate('web', 0);
    change(inEu);
    for (const node of [us, eu]) {
      await vi.waitFor(() => expect(versions(node)).toHaveLength(2));
      await expect(connect(urlOf(node), { token })).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
      await aClient(urlOf(node), { token: rotated });
    }
    // The next change joins the two versions.
    inEu.rotate('web', DAY_MS);
    expect(inEu.find(token)).toBeUndefined();
    expect(inEu.find(rotated)).toBeDefined();
  });

  it('follows only the token of its present session', async () => {
    const node = await aClosedNode();
    const [first, second] = [await aToken(node, 'first', ['read:*']), await aToken(node, 'second', ['read:*'])];
    const client = await RawClient.returns(urlOf(node), 0, SESSION, first);
    await client.hears('welcome');
    client.socket.send(encodeBye());
    client.socket.send(
      encodeHello({ version: CLIENT_PROTOCOL, session: `${SESSION}-2`, acked: 0, isResumed: false, token: second }),
    );
    await client.hears('welcome', 2);
    const ended = once(client.socket, 'close');
    for (const name of ['first', 'second']) await administer(node, '/v1/admin/tokens/revoke', { name });
    await ended;
    expect(client.of('closingError')).toEqual([
      ['closingError', 'NOT_AUTHENTICATED', expect.stringContaining('token second')],
    ]);
  });

  it('causes one line in the log for all shares that it may not restore', async () => {
    const warn = vi.fn<NodeLog['warn']>();
    const node = await aClosedNode({ log: { ...silentLog, warn } });
    const client = await RawClient.returns(urlOf(node), 0, SESSION, await aToken(node, 'web', ['monitor']));
    await client.hears('welcome');
    client.send(1, (batch) => {
      batch.define(0, 'gauge', 'calls', {});
      for (let i = 0; i < 100; i++) batch.repeatShare(operation(Op.gauge.set, 0, { value: 1 }));
      batch.ping();
    });
    await client.hears('pong');
    expect(warn.mock.calls.filter(([context]) => 'key' in context)).toHaveLength(1);
  });

  it('cannot give a counter an expiry by stating its sum', async () => {
    const node = await aClosedNode();
    const client = await RawClient.returns(urlOf(node), 0, SESSION, await aToken(node, 'web', ['write:billed/*']));
    await client.hears('welcome');
    client.send(1, (batch) => {
      batch.define(0, 'counter', 'billed/a', {});
      batch.repeatShare(operation(Op.store.stateSum, 0, { n: 2, at: 1, step: 600_000 }));
      batch.ping();
    });
    await client.hears('pong');
    expect([node.store.counter('billed/a').value(), node.store.ttl('billed/a')]).toEqual([2, Infinity]);
  });

  it('can pass its token, and a node its secret, as the content of a file with a line break', async () => {
    const node = await aNode({ secret: `${SECRET}\n` });
    const token = await aToken(node, 'web', ['read:*']);
    for (const text of [`${token}\r\n`, () => `${token}\n`])
      expect(await (await aClient(urlOf(node), { token: text })).keys()).toEqual([]);
  });

  it('is disconnected when its token expires', async () => {
    const node = await aClosedNode();
    const token = await aToken(node, 'web', ['read:*'], 1_500);
    const db = await aClient(urlOf(node), { token });
    expect(await new Promise((resolve) => db.on('error', resolve))).toMatchObject({ code: 'NOT_AUTHENTICATED' });
  });

  it('can use the previous text of a token for a while after a rotation', async () => {
    const node = await aClosedNode();
    const first = await aToken(node, 'web', ['read:*']);
    const rotate = async (overlap: number): Promise<string> =>
      String((await administer(node, '/v1/admin/tokens/rotate', { name: 'web', overlap })).body.token);
    const second = await rotate(60_000);
    for (const token of [first, second]) await aClient(urlOf(node), { token: () => Promise.resolve(token) });
    const third = await rotate(0);
    await expect(connect(urlOf(node), { token: second })).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
    await aClient(urlOf(node), { token: third });
  });

  it('gets a token with a new validity from a rotation, also after the end of the previous one', async () => {
    const node = await aClosedNode();
    const expired = await aToken(node, 'web', ['read:*'], 0);
    await expect(connect(urlOf(node), { token: expired })).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
    const rotate = async (options: object): Promise<string> =>
      String((await administer(node, '/v1/admin/tokens/rotate', { name: 'web', overlap: 0, ...options })).body.token);
    const db = await connect(urlOf(node), { token: await rotate({ ttl: 90 * DAY_MS }) });
    await db.close();
    letPass(node, 'web', 100 * DAY_MS);
    await aClient(urlOf(node), { token: await rotate({}) });
    const list = await administer(node, '/v1/admin/tokens');
    const [{ created, until }] = JSON.parse(String(list.body.text)) as [TokenStatus];
    expect([Date.now() - created < DAY_MS, (until ?? 0) - created]).toEqual([true, 90 * DAY_MS]);
  });

  it('reports why the function for its token failed', async () => {
    const token = (): string => {
      throw new Error('the login has expired');
    };
    const attempt = connect(urlOf(await aClosedNode()), { token, connectTimeout: 2000 });
    await expect(attempt).rejects.toThrow('the function for the access token failed: Error: the login has expired');
  });

  it('cannot continue the session of another token', async () => {
    const node = await aClosedNode();
    const [one, two] = [await aToken(node, 'one', ['read,write:*']), await aToken(node, 'two', ['read,write:*'])];
    const { RawClient } = await import('../raw-client.js');
    const owner = await RawClient.returns(urlOf(node), 0, 'a-session-of-one-token', one);
    await owner.hears('welcome');
    const thief = await RawClient.returns(urlOf(node), 0, 'a-session-of-one-token', two);
    await thief.hears('closingError');
    expect(thief.of('closingError')[0]).toMatchObject(['closingError', 'NOT_ALLOWED', expect.any(String)]);
    expect(owner.socket.readyState).toBe(WebSocket.OPEN);
  });

  it.each([
    ['read:jobs:*', 'welcome', 1],
    ['write:jobs:*', 'closingError', 0],
  ] as const)(
    'receives a document that an earlier token of its name has taken only if it may read it: %s',
    async (allow, answer, documents) => {
      const us = await aClosedNode({ region: 'us' });
      const eu = await aClosedNode({ region: 'eu', join: [urlOf(us)] });
      us.store.collection('jobs').add({ state: 'queued' });
      const first = await RawClient.returns(urlOf(us), 0, SESSION, await aToken(us, 'web', ['read,write,delete:*']));
      first.send(1, (batch) => {
        batch.define(0, 'register', 'jobs', {});
        batch.write(operation(Op.store.take, 0, { value: { name: 'jobs', atLeastOnce: true } }));
      });
      await first.hears('writeResult');
      await administer(us, '/v1/admin/tokens/revoke', { name: 'web' });
      const token = await aToken(us, 'web', [allow]);
      await vi.waitFor(() => expect(new Tokens(engineOf(eu.store), Date.now, undefined).find(token)).toBeDefined());
      for (const node of [eu, us]) {
        const later = await RawClient.returns(urlOf(node), 0, SESSION, token);
        await vi.waitFor(() => expect(later.answers.length).toBeGreaterThan(1));
        expect([later.answers.at(-1)?.[0], later.of('writeResult').length]).toEqual([answer, documents]);
      }
    },
  );
});

describe('the access tokens of a cluster', () => {
  const reload = async (node: MerganserNode, secretFile: string, content: string): Promise<void> => {
    await writeFile(secretFile, content);
    await node.reloadCredentials();
  };

  it('all end with its secret, also a text that a thief has got from a rotation', async () => {
    const [next, secretFile] = [newSecret(), join(await mkdtemp(join(tmpdir(), 'merganser-')), 'secret')];
    await writeFile(secretFile, SECRET);
    const node = await aNode({ secretFile });
    const known = await aToken(node, 'web', ['read:*']);
    const client = await aClient(urlOf(node), { token: known });
    const ended = new Promise((resolve) => client.on('error', resolve));
    const { body } = await administer(node, '/v1/admin/tokens/rotate', { name: 'web', overlap: 3650 * DAY_MS });
    await reload(node, secretFile, next);
    expect(await ended).toMatchObject({ code: 'NOT_AUTHENTICATED' });
    for (const token of [known, String(body.token)])
      await expect(connect(urlOf(node), { token })).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
    const rotated = await administer(node, '/v1/admin/tokens/rotate', { name: 'web', overlap: DAY_MS }, next);
    await aClient(urlOf(node), { token: String(rotated.body.token) });
    await expect(connect(urlOf(node), { token: known })).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
  });

  it('continue while nodes restart one by one with another secret', async () => {
    const next = newSecret();
    const us = await aClosedNode({ region: 'us' });
    const token = await aToken(us, 'web', ['read:*']);
    const eu = await aNode({ region: 'eu', secret: [next, SECRET], join: [urlOf(us)] });
    const ap = await aNode({ region: 'ap', secret: next, join: [urlOf(eu)] });
    const db = await vi.waitFor(() => aClient(urlOf(ap), { token }));
    expect(await db.keys()).toEqual([]);
  });

  it('stay revoked if the revocation comes from a backup', async () => {
    const [node, other] = [await aClosedNode(), await aClosedNode()];
    const token = await aToken(node, 'web', ['read,write:*']);
    await other.restore(node.backup());
    await (await aClient(urlOf(other), { token })).close();
    await administer(node, '/v1/admin/tokens/revoke', { name: 'web' });
    await other.restore(node.backup());
    await expect(connect(urlOf(other), { token })).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
  });

  it.each(['objects', null])('stay valid if a backup adds a record with %s as proofs', async (kind) => {
    const [node, author] = [await aClosedNode(), await aNode()];
    const token = await aToken(node, 'web', ['read:*']);
    const [fingerprint = ''] = new ClusterSecret([SECRET]).fingerprints;
    const secrets = [{ hash: 'x', proofs: kind === null ? null : { [fingerprint]: { toString: 1, valueOf: 1 } } }];
    engineOf(author.store)
      .reservedRegister('token/web')
      .set({ allow: ['admin'], created: 1, secrets });
    await node.restore(author.backup(), { unsigned: true });
    await aClient(urlOf(node), { token });
    expect(new Tokens(engineOf(node.store), Date.now, new ClusterSecret([SECRET])).list()).toHaveLength(1);
  });

  it('keep their permissions if another cluster has a token with the same name in its backup', async () => {
    const [node, author] = [await aClosedNode(), await aNode()];
    await aToken(node, 'web', ['read:*']);
    new Tokens(engineOf(author.store), Date.now, undefined).create('web', ['admin']);
    await node.restore(author.backup(), { unsigned: true });
    const { body } = await administer(node, '/v1/admin/tokens/rotate', { name: 'web' });
    const headers = { authorization: `Bearer ${String(body.token)}` };
    expect(await ask(`${urlOf(node)}/v1/admin/tokens`, { headers })).toMatchObject({ status: 403 });
    const tokens = new Tokens(engineOf(node.store), Date.now, new ClusterSecret([SECRET]));
    expect(tokens.list()).toMatchObject([{ name: 'web', allow: ['read:*'] }]);
  });

  it('are refused if their permissions were changed in a backup', async () => {
    const node = await aClosedNode();
    const token = await aToken(node, 'web', ['read:*']);
    const register = engineOf(node.store).reservedRegister<object>('token/web');
    register.set({ ...register.get(), allow: ['admin'] });
    await expect(connect(urlOf(node), { token })).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
  });

  it('continue if the node has the previous and the next secret for a while', async () => {
    const [next, secretFile] = [newSecret(), join(await mkdtemp(join(tmpdir(), 'merganser-')), 'secret')];
    await writeFile(secretFile, SECRET);
    const node = await aNode({ secretFile });
    const token = await aToken(node, 'web', ['read:*']);
    for (const content of [`${next}\n${SECRET}`, next]) await reload(node, secretFile, content);
    await aClient(urlOf(node), { token });
    expect(await administer(node, '/v1/admin/tokens', undefined, next)).toMatchObject({ status: 200 });
  });
});

it('a node warns before a token expires, until it is rotated', async () => {
  const data = await mkdtemp(join(tmpdir(), 'merganser-'));
  atTheEnd(() => rm(data, { recursive: true }));
  const first = await aClosedNode({ data, node: 'us' });
  await aToken(first, 'web', ['read:*'], 90 * DAY_MS);
  await aToken(first, 'app', ['read:*'], 90 * DAY_MS);
  await aToken(first, 'job', ['read:*'], 3_600_000);
  const day = letPass(first, 'web', 85 * DAY_MS);
  await first.close();
  const warn = vi.fn<NodeLog['warn']>();
  const node = await aClosedNode({ data, node: 'us', log: { ...silentLog, warn } });
  expect(warn).toHaveBeenCalledWith({ token: 'web', expires: day }, 'an access token expires');
  expect(node.status().problems).toEqual([
    `NOT_AUTHENTICATED: access tokens expire: web on ${day}; rotate them, or revoke unused ones`,
  ]);
  await administer(node, '/v1/admin/tokens/rotate', { name: 'web' });
  expect(node.status().problems).toEqual([]);
});

describe('an editor of a document', () => {
  it('sends its token as a subprotocol, which is not repeated in the answer', async () => {
    const node = await aClosedNode();
    const token = await aToken(node, 'web', ['read,write:notes/*']);
    const open = (key: string, protocols: string[]): WebSocket =>
      new WebSocket(`${urlOf(node).replace('http', 'ws')}/doc/${key}`, protocols);
    const editor = open('notes/1', ['merganser', token]);
    await once(editor, 'message');
    expect(editor.protocol).toBe('merganser');
    const ended = once(editor, 'close');
    for (const [key, protocols, code] of [
      ['notes/1', [], 'NOT_AUTHENTICATED'],
      ['other', ['merganser', token], 'NOT_ALLOWED'],
    ] as const) {
      const [status, reason] = (await once(open(key, [...protocols]), 'close')) as [number, Buffer];
      expect([status, reason.toString()]).toEqual([4400, expect.stringContaining(code)]);
    }
    await administer(node, '/v1/admin/tokens/revoke', { name: 'web' });
    expect(await ended).toMatchObject([4501, expect.anything()]);
  });

  it('appears in the log if its token is wrong, and the token does not', async () => {
    const warn = vi.fn<NodeLog['warn']>();
    const node = await aClosedNode({ log: { ...silentLog, warn } });
    const editor = new WebSocket(`${urlOf(node).replace('http', 'ws')}/doc/notes`, ['merganser', 'mgt_web.guess']);
    expect(await once(editor, 'close')).toMatchObject([4501, expect.anything()]);
    const attempt = { code: 'NOT_AUTHENTICATED', from: '127.0.0.1', count: 1 };
    expect(warn).toHaveBeenCalledWith(attempt, expect.any(String));
    expect(JSON.stringify(warn.mock.calls)).not.toContain('guess');
  });
});

describe('the HTTP interface of a node with a secret', () => {
  it('shows strangers only that the node works', async () => {
    const node = await aClosedNode();
    const url = urlOf(node);
    for (const path of ['/livez', '/readyz', '/readyz?verbose'])
      expect(await ask(`${url}${path}`)).toMatchObject({ status: 200, body: { text: 'ok\n' } });
    expect(await ask(`${url}/healthz`)).toEqual({ status: 200, body: { ready: true, healthy: true } });
    const paths = [
      '/status',
      '//status',
      '/%73tatus',
      '/livez/../status',
      '/assets/%2e%2e/status',
      '/v1/export',
      '/v1/backup',
    ];
    for (const path of [...paths, '/v1/admin/tokens', '/metrics'])
      expect([path, (await ask(`${url}${path}`)).status]).toEqual([path, 401]);
    for (const path of ['bootstrap', 'evict', 'leave', 'tokens'])
      expect(await ask(`${url}/v1/admin/${path}`, { method: 'POST' })).toMatchObject({
        status: 401,
        body: { code: 'NOT_AUTHENTICATED' },
      });
    expect(node.isReady).toBe(true);
  });

  it('answers health checks whatever credentials they carry', async () => {
    const node = await aClosedNode();
    const web = await aToken(node, 'web', ['read:cart/*']);
    for (const authorization of [`Bearer ${web}`, 'Bearer mgt_web.wrong', 'Basic eDp5', 'Merganser 1 2 3'])
      for (const path of ['/livez', '/readyz', '/healthz?x'])
        expect([path, await ask(`${urlOf(node)}${path}`, { headers: { authorization } })]).toEqual([
          path,
          await ask(`${urlOf(node)}${path}`),
        ]);
    const headers = { authorization: 'Bearer mgt_web.wrong' };
    expect(await ask(`${urlOf(node)}/livez`, { method: 'POST', headers })).toMatchObject({ status: 401 });
  });

  it('accepts tokens of administrators, and no others', async () => {
    const node = await aClosedNode();
    const bearer = (token: string): RequestInit => ({ headers: { authorization: `Bearer ${token}` } });
    const [admin, web] = [await aToken(node, 'ops', ['admin']), await aToken(node, 'web', ['read,write,delete:*'])];
    expect(await ask(`${urlOf(node)}/status`, bearer(admin))).toMatchObject({ status: 200, body: { node: node.name } });
    expect(await ask(`${urlOf(node)}/status`, bearer(web))).toMatchObject({
      status: 403,
      body: { code: 'NOT_ALLOWED' },
    });
    const db = await aClient(urlOf(node), { token: admin });
    expect(await db.keys()).toEqual([]);
  });

  it('shows monitoring programs the status and the metrics, and nothing else', async () => {
    const node = await aClosedNode();
    const token = await aToken(node, 'prometheus', ['monitor']);
    const sent = async (path: string, method = 'GET'): Promise<number> =>
      (await ask(`${urlOf(node)}${path}`, { method, headers: { authorization: `Bearer ${token}` } })).status;
    for (const path of ['/metrics', '/status?vv', '/history', '/healthz', '/readyz?verbose'])
      expect([path, await sent(path)]).toEqual([path, 200]);
    const others = [
      '/v1/admin/slowlog',
      '/v1/admin/tokens',
      '/v1/backup',
      '/v1/export',
      '/v1/keys',
      '/v1/counters/calls',
      '/status/',
      '//status',
    ];
    for (const path of others) expect([path, await sent(path)]).toEqual([path, 403]);
    for (const path of ['/status', '/v1/admin/drain', '/v1/admin/partitions/pause'])
      expect([path, await sent(path, 'POST')]).toEqual([path, 403]);
  });

  it('refuses a request whose host contains the path of another endpoint', async () => {
    const node = await aClosedNode();
    const authorization = `Bearer ${await aToken(node, 'prometheus', ['monitor'])}`;
    const get = httpTo(urlOf(node));
    expect((await get('GET /status', undefined, { authorization })).status).toBe(200);
    // Punycode makes this name longer by the length of the path, so both hosts have the same length.
    for (const path of ['/v1/export?x', '/v1/backup?x']) {
      const answer = await get('GET /status', undefined, { authorization, host: `ü.ü${path}` });
      expect([answer.status, answer.json]).toMatchObject([403, { code: 'HOST_REFUSED' }]);
    }
  });

  it('accepts each proof of the command line once, for its own request, and for a minute', async () => {
    const node = await aClosedNode();
    const authorization = administratorHeader(new ClusterSecret([SECRET]), { target: '/status' });
    const sent = (path: string, init: RequestInit = {}): Promise<object> =>
      ask(`${urlOf(node)}${path}`, { headers: { authorization }, ...init });
    expect(await sent('/v1/backup')).toMatchObject({ status: 401 });
    expect(await sent('/status', { method: 'POST' })).toMatchObject({ status: 401 });
    expect(await sent('/status')).toMatchObject({ status: 200 });
    expect(await sent('/status')).toMatchObject({ status: 401, body: { detail: 'this request was sent before' } });
    expect(await administer(node, '/status', undefined, newSecret())).toMatchObject({ status: 401 });
    vi.setSystemTime(Date.now() + 120_000);
    const late = administratorHeader(new ClusterSecret([SECRET]), { target: '/status' });
    vi.useRealTimers();
    expect(await ask(`${urlOf(node)}/status`, { headers: { authorization: late } })).toMatchObject({
      status: 401,
      body: { detail: expect.stringMatching(/clock .* 120 s/) as string },
    });
  });

  it('refuses a proof that another program received for another port, or with another body', async () => {
    const node = await aClosedNode();
    const { port } = new URL(urlOf(node));
    const target = '/v1/admin/tokens';
    const sent = (sentTo: string, name: string, path = target): Promise<object> => {
      const [own, changed] = ['web', name].map((text) => JSON.stringify({ name: text, allow: ['admin'] }));
      const request = { method: 'POST', target: path, port: sentTo, body: own };
      const headers = { authorization: administratorHeader(new ClusterSecret([SECRET]), request) };
      return ask(`${urlOf(node)}${path}`, { method: 'POST', headers, body: changed ?? '' });
    };
    const refusal = (detail: string): object => ({
      status: 401,
      body: { code: 'NOT_AUTHENTICATED', detail: expect.stringContaining(detail) as string },
    });
    expect(await sent('1', 'web')).toMatchObject(refusal('sent to port 1,'));
    expect(await sent(port, 'evil')).toMatchObject(refusal('changed the body'));
    expect(await sent(port, 'evil', '/v1/registers/cart')).toMatchObject(refusal('changed the body'));
    expect((await administer(node, target)).body).toEqual({ text: '[]' });
    expect(await sent(port, 'web')).toMatchObject({ status: 200 });
  });

  it('refuses a proof that another program received while the node was stopped', async () => {
    const authorization = administratorHeader(new ClusterSecret([SECRET]), { target: '/status' });
    const node = await aClosedNode();
    expect(await ask(`${urlOf(node)}/status`, { headers: { authorization } })).toMatchObject({
      status: 401,
      body: { detail: 'this request was sent before the node started' },
    });
  });

  it('accepts proofs after the correction of a clock that was ahead at its start', () => {
    const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 3_600_000);
    const proofs = new AdministratorProofs();
    clock.mockRestore();
    const secret = new ClusterSecret([SECRET]);
    const request = new IncomingMessage(new Socket());
    const authorization = administratorHeader(secret, { target: '/status' });
    Object.assign(request, { method: 'GET', url: '/status', headers: { authorization } });
    expect(proofs.accept(secret, request)).toBe(secret.fingerprints[0]);
  });

  it('forgets old nonces although its clock was once ahead, and still accepts each proof once', () => {
    const start = Date.now();
    const secret = new ClusterSecret([SECRET]);
    const proofs = new AdministratorProofs();
    const clock = vi.spyOn(Date, 'now');
    atTheEnd(() => clock.mockRestore());
    const acceptAt = (minute: number, sent?: string): string => {
      clock.mockReturnValue(start + minute * 60_000);
      const authorization = sent ?? administratorHeader(secret, { target: '/status' });
      const request = { method: 'GET', url: '/status', socket: new Socket(), headers: { authorization } };
      proofs.accept(secret, request as IncomingMessage);
      return authorization;
    };
    const early = acceptAt(1000);
    const set = vi.spyOn(Map.prototype, 'set');
    const [, , nonce] = acceptAt(1).split(' ');
    const nonces = set.mock.contexts[set.mock.calls.findIndex(([key]) => key === nonce)] as Map<string, number>;
    set.mockRestore();
    for (let minute = 2; minute < 50; minute++) acceptAt(minute);
    expect(nonces.size).toBeLessThan(10);
    expect(() => acceptAt(1000, early)).toThrow('this request was sent before');
  });

  it('delays the answer to wrong credentials, but not to a request without any', async () => {
    const warn = vi.fn<NodeLog['warn']>();
    const node = await aClosedNode({ log: { ...silentLog, warn } });
    const url = `${urlOf(node)}/v1/counters/calls`;
    const guess = (): Promise<object> => ask(url, { headers: { authorization: 'Bearer mgt_web.guess' } });
    const earlier = Array.from({ length: 10 }, guess);
    await vi.waitFor(() => expect(warn.mock.lastCall?.[0]).toMatchObject({ count: 10 }));
    const answered: string[] = [];
    await Promise.all([
      ...earlier,
      guess().then(() => answered.push('wrong')),
      ask(url).then(({ status }) => answered.push(`none: ${status}`)),
    ]);
    expect(answered).toEqual(['none: 401', 'wrong']);
  });

  it('refuses wrong tokens with an error that names the mistake', async () => {
    const node = await aClosedNode();
    const create = (name: string, allow: unknown): Promise<object> =>
      administer(node, '/v1/admin/tokens', { name, allow });
    for (const allow of [
      [],
      ['cart'],
      ['raed:cart/*'],
      ['read:'],
      ['read:a*b'],
      [':x'],
      ['read:\ud800'],
      'admin',
      undefined,
    ])
      expect([allow, await create('web', allow)]).toMatchObject([
        allow,
        { status: 400, body: { code: 'BAD_ARGUMENT' } },
      ]);
    const ttl = Number.MAX_SAFE_INTEGER;
    expect(await administer(node, '/v1/admin/tokens', { name: 'web', allow: ['admin'], ttl })).toMatchObject({
      status: 400,
    });
    expect(await create('a b', ['admin'])).toMatchObject({ status: 400, body: { code: 'BAD_CONFIG' } });
    expect(await create('web', ['admin'])).toMatchObject({ status: 200 });
    expect(await create('web', ['admin'])).toMatchObject({ status: 400, body: { code: 'BAD_ARGUMENT' } });
    expect(await administer(node, '/v1/admin/tokens/revoke', { name: 'app' })).toMatchObject({ status: 404 });
    const open = await aNode();
    expect(await ask(`${urlOf(open)}/v1/admin/tokens`)).toMatchObject({ status: 400, body: { code: 'BAD_ARGUMENT' } });
  });
});
