import { once } from 'node:events';
import { mkdtemp, writeFile } from 'node:fs/promises';
import { connect as connectTcp } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as encoding from 'lib0/encoding';
import { expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import * as Y from 'yjs';
import { AccessControl } from '../../../src/node/access/access-control.js';
import { administratorHeader } from '../../../src/node/access/administrator-proof.js';
import { DEPENDANTS, type Dependant } from '../../../src/node/access/dependants.js';
import { ClusterSecret, newSecret } from '../../../src/node/access/secret.js';
import type { MerganserNode } from '../../../src/node/index.js';
import { engineOf } from '../../../src/store/engine.js';
import { aClient, aNode, atTheEnd, urlOf } from '../nodes.js';
import { RawClient } from '../frontends/redis/raw-client.js';
import { administer, aClosedNode, aToken, SECRET } from './credentials.js';

/** An open connection or request. The promise resolves when the node has ended it. */
interface Opened {
  readonly ended: Promise<unknown>;
}

/** Returns the `Authorization` header for a request. */
type Authorize = (method: string, target: string) => string;

const withSecret: Authorize = (method, target) =>
  administratorHeader(new ClusterSecret([SECRET]), { method, target, body: undefined });

/** An HTTP connection is not closed, but loses its place: see connection-limit.test.ts. */
type Closed = Exclude<Dependant, 'HTTP connection'>;

const OPEN: Readonly<Record<Closed, (node: MerganserNode, authorize: Authorize, token: string) => Promise<Opened>>> = {
  // The headers of a request whose body does not arrive. The node answers that it expects the body.
  'HTTP request': async (node, authorize) => {
    const target = '/v1/admin/tokens';
    const socket = connectTcp(Number(new URL(urlOf(node)).port), '127.0.0.1');
    atTheEnd(() => void socket.destroy());
    const headers = ['Host: localhost', 'Expect: 100-continue', 'Content-Length: 99'];
    socket.write(
      [`POST ${target} HTTP/1.1`, ...headers, `Authorization: ${authorize('POST', target)}`, '\r\n'].join('\r\n'),
    );
    expect(String(await once(socket, 'data'))).toContain('100 Continue');
    return { ended: once(socket, 'close') };
  },
  'event stream': async (node, authorize) => {
    const target = '/v1/counters/a?watch';
    const headers = { authorization: authorize('GET', target) };
    const response = await fetch(`${urlOf(node)}${target}`, { headers });
    expect(response.status).toBe(200);
    return { ended: response.text() };
  },
  'SDK client': async (node, _, token) => {
    const db = await aClient(urlOf(node), { token });
    return { ended: new Promise((resolve) => db.on('error', resolve)) };
  },
  'Redis client': async (node, _, token) => {
    const client = await RawClient.open(urlOf(node));
    expect(await client.call('AUTH', token)).toBe('OK');
    return { ended: once(client.socket, 'close') };
  },
  editor: async (node, _, token) => {
    const editor = new WebSocket(`${urlOf(node).replace('http', 'ws')}/doc/notes`, ['merganser', token]);
    await once(editor, 'message');
    return { ended: once(editor, 'close') };
  },
  link: async (node) => {
    const isLinked = (): boolean => node.members().some(({ linked }) => linked);
    await aClosedNode({ region: 'eu', join: [urlOf(node)] });
    await vi.waitFor(() => expect(isLinked()).toBe(true));
    return { ended: vi.waitFor(() => expect(isLinked()).toBe(false)) };
  },
};

it.each(DEPENDANTS.filter((dependant) => dependant !== 'link' && dependant !== 'HTTP connection'))(
  'an open %s ends when its access token is revoked',
  async (dependant) => {
    const node = await aClosedNode();
    const token = await aToken(node, 'ops', ['admin']);
    const { ended } = await OPEN[dependant](node, () => `Bearer ${token}`, token);
    await administer(node, '/v1/admin/tokens/revoke', { name: 'ops' });
    expect(await ended.then(() => 'ended')).toBe('ended');
  },
);

it.each(['HTTP request', 'event stream', 'link'] as const)(
  'an open %s ends when its secret is replaced',
  async (dependant) => {
    const secretFile = join(await mkdtemp(join(tmpdir(), 'merganser-')), 'secret');
    await writeFile(secretFile, SECRET);
    const node = await aNode({ secretFile });
    const { ended } = await OPEN[dependant](node, withSecret, '');
    await writeFile(secretFile, newSecret());
    await node.reloadCredentials();
    expect(await ended.then(() => 'ended')).toBe('ended');
  },
);

it('an event stream ends if its token is revoked while it begins', async () => {
  const node = await aClosedNode();
  const token = await aToken(node, 'ops', ['admin']);
  const followRequest = Reflect.get(AccessControl.prototype, 'followRequest');
  const spy = vi.spyOn(AccessControl.prototype, 'followRequest').mockImplementationOnce(function (
    this: AccessControl,
    ...args
  ) {
    this.tokens.revoke('ops');
    engineOf(node.store).notifyWatchers();
    return followRequest.apply(this, args);
  });
  atTheEnd(() => spy.mockRestore());
  const { ended } = await OPEN['event stream'](node, () => `Bearer ${token}`, token);
  expect(await ended.then(() => 'ended')).toBe('ended');
});

it('a request ends if its secret was replaced before', async () => {
  const secret = new ClusterSecret([SECRET]);
  const error = await new Promise((end) => secret.follow('of an earlier secret', 'event stream', end));
  expect(error).toMatchObject({ code: 'NOT_AUTHENTICATED' });
});

it('an editor cannot write after its token was revoked, even if it does not close the connection', async () => {
  const node = await aClosedNode();
  const token = await aToken(node, 'web', ['read,write:*']);
  const editor = new WebSocket(`${urlOf(node).replace('http', 'ws')}/doc/notes`, ['merganser', token]);
  await once(editor, 'message');
  const write = (text: string): void => {
    const doc = new Y.Doc();
    doc.getText('body').insert(0, text);
    const message = encoding.createEncoder();
    for (const kind of [0, 2]) encoding.writeVarUint(message, kind);
    encoding.writeVarUint8Array(message, Y.encodeStateAsUpdate(doc));
    editor.send(encoding.toUint8Array(message));
  };
  const written = (): string => node.store.doc('notes').read((doc) => doc.getText('body').toJSON());
  write('before');
  await vi.waitFor(() => expect(written()).toBe('before'));
  // The editor does not read that the node closes the connection.
  editor.pause();
  const { ended } = await OPEN.editor(node, () => '', token);
  await administer(node, '/v1/admin/tokens/revoke', { name: 'web' });
  await ended;
  write('after');
  const closed = once(editor, 'close');
  editor.resume();
  await closed;
  expect(written()).toBe('before');
});
