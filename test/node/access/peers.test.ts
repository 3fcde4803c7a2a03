import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { chmod, mkdtemp, writeFile } from 'node:fs/promises';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { createNode, type MerganserNode, type NodeOptions } from '../../../src/node/index.js';
import { ClusterSecret, newSecret } from '../../../src/node/access/secret.js';
import { type NodeLog, silentLog } from '../../../src/node/runtime/log.js';
import { aClient, aNode, atTheEnd, urlOf } from '../nodes.js';
import { aClosedNode, aToken, SECRET } from './credentials.js';

const HEADER = 'merganser-proof';
const known = new ClusterSecret([SECRET]);

/** Dials the peer endpoint of a node. Returns the header of its answer, or its HTTP status. */
async function dial(
  url: string,
  header?: string,
): Promise<{ readonly socket: WebSocket; readonly answer: string | number }> {
  const socket = new WebSocket(`${url.replace('http', 'ws')}/peer`, {
    headers: header === undefined ? {} : { [HEADER]: header },
  });
  atTheEnd(() => socket.terminate());
  socket.on('error', () => undefined);
  const answer = await new Promise<IncomingMessage>((resolve) => {
    let upgrade: IncomingMessage;
    socket.once('upgrade', (response) => (upgrade = response));
    socket.once('open', () => resolve(upgrade));
    socket.once('unexpected-response', (_, response) => resolve(response));
  });
  return { socket, answer: answer.statusCode === 101 ? String(answer.headers[HEADER]) : (answer.statusCode ?? 0) };
}

describe('a node with a secret', () => {
  it('links with nodes that have the same one', async () => {
    const us = await aClosedNode({ region: 'us' });
    const ended = vi.fn<NonNullable<NodeOptions['ended']>>();
    const eu = await aClosedNode({ region: 'eu', join: [urlOf(us)], ended });
    us.store.counter('c').increment();
    await vi.waitFor(() => expect(eu.store.counter('c').value()).toBe(1));
    expect(us.evict(eu.name, { force: true })).toMatchObject({ node: eu.name });
    await vi.waitFor(() => expect(ended).toHaveBeenCalledWith(expect.objectContaining({ reason: 'evicted' })));
  });

  it('gives its eviction orders to a node without a listener, and not to a stranger', async () => {
    const us = await aClosedNode({ region: 'us', tls: false });
    const ended = vi.fn<NonNullable<NodeOptions['ended']>>();
    const eu = await createNode({ region: 'eu', node: 'eu', join: [urlOf(us)], secret: SECRET, tls: false, ended });
    atTheEnd(() => eu.close());
    us.evict('eu', { force: true });
    await vi.waitFor(() => expect(ended).toHaveBeenCalledWith(expect.objectContaining({ reason: 'evicted' })));
    expect((await fetch(`${urlOf(us)}/v1/admin/evictions`)).status).toBe(401);
  });

  it('gives its eviction orders to a node without a listener over TLS', async () => {
    const us = await aClosedNode({ region: 'us', tls: true });
    const ended = vi.fn<NonNullable<NodeOptions['ended']>>();
    const eu = await createNode({ region: 'eu', node: 'eu', join: [urlOf(us)], secret: SECRET, ended });
    atTheEnd(() => eu.close());
    us.evict('eu', { force: true });
    await vi.waitFor(() => expect(ended).toHaveBeenCalledWith(expect.objectContaining({ reason: 'evicted' })));
  });

  it('refuses nodes with another one or none, and does not serve without the data of such a seed', async () => {
    const us = await aClosedNode({ region: 'us' });
    for (const options of [{ secret: newSecret() }, {}])
      await expect(createNode({ region: 'eu', join: [urlOf(us)], ...options })).rejects.toMatchObject({
        code: 'WRONG_SECRET',
      });
    const open = await aNode({ region: 'ap' });
    await expect(createNode({ region: 'eu', join: [urlOf(open)], secret: SECRET })).rejects.toMatchObject({
      code: 'WRONG_SECRET',
      message: expect.stringContaining('the other node has no secret') as string,
    });
    expect(us.members()).toHaveLength(1);
  });

  it('names the members of its disk that refuse it, after it has missed a replacement of the secret', async () => {
    const data = await mkdtemp(join(tmpdir(), 'merganser-'));
    const next = newSecret();
    const secretFile = join(await mkdtemp(join(tmpdir(), 'merganser-')), 'secret');
    await writeFile(secretFile, SECRET, { mode: 0o600 });
    // Not declared as a new cluster, so the node does not continue with the members of its disk.
    const options = { region: 'us', node: 'us-1', listen: '127.0.0.1:0', secret: SECRET, data };
    const before = await createNode(options);
    const eu = await aNode({ region: 'eu', node: 'eu-1', secretFile, join: [urlOf(before)] });
    await vi.waitFor(() => expect(before.members().map(({ state }) => state)).toEqual(['alive', 'alive']));
    await before.close();
    await writeFile(secretFile, next);
    await eu.reloadCredentials();
    const us = await createNode(options);
    atTheEnd(() => us.close());
    await vi.waitFor(() => expect(us.status().problems.join()).toMatch(/eu-1 in eu is down: WRONG_SECRET/));
  });

  it('warns about a secret file that all users may read, and names a file that is not valid', async () => {
    const secretFile = join(await mkdtemp(join(tmpdir(), 'merganser-')), 'secret');
    await writeFile(secretFile, 'abcd', { mode: 0o600 });
    await expect(createNode({ secretFile })).rejects.toThrow(`${secretFile}: the cluster secret has 4 characters`);
    await writeFile(secretFile, SECRET);
    const warn = vi.fn<NodeLog['warn']>();
    await aNode({ secretFile, log: { ...silentLog, warn } });
    expect(warn).not.toHaveBeenCalled();
    await chmod(secretFile, 0o644);
    await aNode({ secretFile, log: { ...silentLog, warn } });
    expect(warn).toHaveBeenCalledWith({ file: secretFile }, expect.stringContaining('chmod o-r'));
  });

  it('shares one of several secrets with each node, so that an operator can replace it node by node', async () => {
    const next = newSecret();
    const us = await aClosedNode({ region: 'us' });
    const eu = await aNode({ region: 'eu', secret: [next, SECRET], join: [urlOf(us)] });
    const ap = await aNode({ region: 'ap', secret: next, join: [urlOf(eu)] });
    us.store.counter('c').increment();
    await vi.waitFor(() => expect(ap.store.counter('c').value()).toBe(1));
  });

  it('stays linked while the secret is replaced node by node, except with a node that has only the old one', async () => {
    const [next, secretFile] = [newSecret(), join(await mkdtemp(join(tmpdir(), 'merganser-')), 'secret')];
    await writeFile(secretFile, SECRET);
    const us = await aNode({ region: 'us', secretFile });
    const eu = await aNode({ region: 'eu', secretFile, join: [urlOf(us)] });
    const ap = await aNode({ region: 'ap', secretFile, join: [urlOf(us)] });
    const thief = await aClosedNode({ region: 'thief', join: [urlOf(us)] });
    const db = await aClient(urlOf(us), { token: await aToken(us, 'web', ['read,write:*']) });
    const ended = vi.fn<() => void>();
    db.on('disconnected', ended);
    for (const content of [`${next}\n${SECRET}`, next]) {
      await writeFile(secretFile, content);
      for (const node of [us, eu, ap]) {
        await node.reloadCredentials();
        await db.counter('c').increment();
        const value = us.store.counter('c').value();
        await vi.waitFor(() => expect([eu, ap].map(({ store }) => store.counter('c').value())).toEqual([value, value]));
      }
    }
    expect(ended).not.toHaveBeenCalled();
    const linksOf = (node: MerganserNode): string[] =>
      node.members().flatMap(({ region, linked }) => (linked ? [region] : []));
    await vi.waitFor(() => expect([us, eu, ap, thief].map((node) => linksOf(node).length)).toEqual([2, 2, 2, 0]));
    expect(linksOf(us).sort()).toEqual(['ap', 'eu']);
  });

  it('passes nothing on to replication before the other side has proved the secret', async () => {
    const node = await aClosedNode({ tls: false });
    const url = urlOf(node);
    expect((await dial(url)).answer).toBe(401);
    expect((await dial(url, 'a-number')).answer).toBe(401);
    expect((await dial(url, `a-number ${new ClusterSecret([newSecret()]).fingerprints[0]}`)).answer).toBe(401);
    const fingerprint = known.fingerprints[0] as string;
    const { socket, answer } = await dial(url, `a-number ${fingerprint}`);
    const [theirs = '', , proof = ''] = String(answer).split(' ');
    expect(known.isProof(proof, 'answering node', ['a-number', theirs, ''], fingerprint)).toBe(true);
    // Sends the node's own proof back.
    socket.send(proof);
    expect(await once(socket, 'close')).toMatchObject([1008, expect.anything()]);
    expect(node.members()).toHaveLength(1);
  });

  it.each([{}, { tls: true }])(
    'gives no proof without TLS to a program of its machine, which could pass it on: %o',
    async (options) => {
      const url = urlOf(await aClosedNode(options)).replace('https', 'http');
      expect((await dial(url, `a-number ${known.fingerprints[0]}`)).answer).toBe(426);
    },
  );

  it('does not accept a recorded proof again', async () => {
    const us = await aClosedNode({ region: 'us', tls: false });
    const recorded: { header?: string; proof?: string } = {};
    const recorder = new WebSocketServer({ port: 0, host: '127.0.0.1' });
    atTheEnd(() => recorder.close());
    // Relays the handshake of an honest node to `us`, and keeps its proof.
    recorder.on('headers', (headers: string[], request: IncomingMessage) => {
      recorded.header = String(request.headers[HEADER]);
      headers.push(
        `${HEADER}: x ${known.fingerprints[0]} ${known.prove('answering node', [recorded.header.split(' ')[0] ?? '', 'x', ''])}`,
      );
    });
    const heard = new Promise<void>((resolve) => {
      recorder.on('connection', (socket) => {
        socket.once('message', (data) => {
          recorded.proof = (data as Buffer).toString();
          resolve();
        });
      });
    });
    await once(recorder, 'listening');
    const { port } = recorder.address() as AddressInfo;
    await aClosedNode({ region: 'eu', join: [`ws://127.0.0.1:${port}`], eager: true });
    await heard;
    const { socket } = await dial(urlOf(us), recorded.header);
    socket.send(recorded.proof ?? '');
    expect(await once(socket, 'close')).toMatchObject([1008, expect.anything()]);
  });

  it('never sends the secret', async () => {
    const us = await aClosedNode({ region: 'us', tls: false });
    let seen = '';
    const tap = createServer((socket) => {
      const there = connect(Number(new URL(urlOf(us)).port), '127.0.0.1');
      for (const [from, to] of [
        [socket, there],
        [there, socket],
      ] as const) {
        from.on('data', (bytes: Buffer) => {
          seen += bytes.toString('latin1');
          to.write(bytes);
        });
        from.on('error', () => to.destroy());
        from.on('close', () => to.destroy());
      }
    }).listen(0, '127.0.0.1');
    atTheEnd(() => void tap.close());
    await once(tap, 'listening');
    await aClosedNode({ region: 'eu', join: [`ws://127.0.0.1:${(tap.address() as AddressInfo).port}`] });
    expect(seen).toContain(HEADER);
    expect(seen).not.toContain(SECRET.slice(4, 20));
  });
});
