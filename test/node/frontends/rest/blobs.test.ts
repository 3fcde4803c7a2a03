import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createConnection } from 'node:net';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { silentLog } from '../../../../src/node/runtime/log.js';
import { aClosedNode, aToken } from '../../access/credentials.js';
import { inChunks, plain, testFolder } from '../../../objects/an-object-store.js';
import { aNode, urlOf } from '../../nodes.js';

type Init = Omit<RequestInit, 'headers'> & { readonly headers?: object };

describe('a blob', () => {
  it('has its checksum as name, and can be read in parts', async () => {
    const url = urlOf(await aNode());
    const body = randomBytes(3_000_000);
    for (const algorithm of ['sha256', 'md5']) {
      const stored = await fetch(`${url}/v1/blobs?checksum=${algorithm}`, { method: 'POST', body });
      const id = createHash(algorithm).update(body).digest('hex');
      expect([stored.status, stored.headers.get('location')]).toEqual([201, `/v1/blobs/${id}`]);
      expect(await stored.json()).toEqual({ id, size: body.length });
      const address = `${url}/v1/blobs/${id}`;
      expect(Buffer.from(await (await fetch(address)).arrayBuffer()).equals(body)).toBe(true);
      const part = await fetch(address, { headers: { range: 'bytes=2999998-' } });
      expect([part.status, part.headers.get('content-range')]).toEqual([206, 'bytes 2999998-2999999/3000000']);
      expect((await fetch(address, { method: 'DELETE' })).status).toBe(204);
      expect((await fetch(address)).status).toBe(404);
    }
  });

  it.each(['sha256', 'md5'])('is replaced by no other bytes than those with its %s', async (algorithm) => {
    const node = await aNode();
    await fetch(`${urlOf(node)}/v1/blobs?checksum=${algorithm}`, { method: 'POST', body: 'good' });
    const id = createHash(algorithm).update('good').digest('hex');
    const refused = { code: 'BAD_ARGUMENT' };
    await expect(node.objects.put('blobs', id, inChunks(Buffer.from('evil')), plain)).rejects.toMatchObject(refused);
    await expect(node.objects.uploads.create('blobs', id, {})).rejects.toMatchObject(refused);
    expect(await (await fetch(`${urlOf(node)}/v1/blobs/${id}`)).text()).toBe('good');
  });

  it('is not served while a backing store, which can have another name, has other bytes for it', async () => {
    const address = `file://${await testFolder()}/box?write=through`;
    const node = await aNode({ objects: [address, `${address}&as=blobs`] });
    for (const algorithm of ['sha256', 'md5']) {
      const id = createHash(algorithm).update('good').digest('hex');
      const statuses = [];
      for (const text of ['evil', '', 'good']) {
        await node.objects.put('box', id, inChunks(Buffer.from(text)), plain);
        statuses.push((await fetch(`${urlOf(node)}/v1/blobs/${id}`)).status);
      }
      expect(statuses).toEqual([503, 503, 200]);
    }
  });

  it('is not stored if it does not match its Content-MD5', async () => {
    const url = `${urlOf(await aNode())}/v1/blobs`;
    const headers = { 'content-md5': createHash('md5').update('sent').digest('base64') };
    const post = async (body: string): Promise<number> => (await fetch(url, { method: 'POST', body, headers })).status;
    expect([await post('sent'), await post('damaged')]).toEqual([201, 400]);
    expect((await fetch(`${url}/${createHash('sha256').update('damaged').digest('hex')}`)).status).toBe(404);
  });

  it('is refused with a parameter that would have no effect', async () => {
    const answer = await fetch(`${urlOf(await aNode())}/v1/blobs?ttl=5`, { method: 'POST', body: 'x' });
    expect(await answer.json()).toMatchObject({ code: 'BAD_ARGUMENT', detail: expect.stringContaining('"ttl"') });
  });

  it('can be sent and read by clients that disconnect, which is no error of the node', async () => {
    const errors: object[] = [];
    const log = { ...silentLog, error: (context: object) => void errors.push(context) };
    const node = await aNode({ log, data: await testFolder(), objectsMemory: 0 });
    const { host, hostname, port } = new URL(urlOf(node));
    const size = 5_000_000;
    const stored = await fetch(`${urlOf(node)}/v1/blobs`, { method: 'POST', body: Buffer.alloc(size) });
    for (let n = 0; n < 30; n++) {
      const socket = createConnection(Number(port), hostname);
      const isRead = n % 2 === 0;
      const path = isRead ? stored.headers.get('location') : '/v1/blobs';
      const length = isRead ? 0 : size;
      socket.write(`${isRead ? 'GET' : 'POST'} ${path} HTTP/1.1\r\nhost: ${host}\r\ncontent-length: ${length}\r\n\r\n`);
      // Some clients send all of their body, and others not.
      await new Promise((resolve) => socket.write(Buffer.alloc(Math.min(length, n * 200_000)), resolve));
      socket.destroy();
    }
    await fetch(`${urlOf(node)}/v1/blobs`, { method: 'POST', body: Buffer.alloc(size) });
    expect(errors).toEqual([]);
    expect(node.status().problems.join()).not.toContain('INTERNAL_ERROR');
  });

  it('that was read before is still subject to permissions, conditions and changes', async () => {
    const node = await aClosedNode();
    const [owner, other] = [
      await aToken(node, 'a', ['read,write,delete:objects/*']),
      await aToken(node, 'b', ['read:x']),
    ];
    const send = (path: string, token: string, { headers, ...init }: Init = {}): Promise<Response> =>
      fetch(urlOf(node) + path, { ...init, headers: { ...headers, authorization: `Bearer ${token}` } });
    const path = (await send('/v1/blobs', owner, { method: 'POST', body: 'hello' })).headers.get('location')!;
    const read = async (token: string, headers = {}): Promise<unknown> => {
      const answer = await send(path, token, { headers });
      const text = await answer.text();
      return answer.ok ? text : answer.status;
    };
    expect([await read(owner), await read(owner), await read(other)]).toEqual(['hello', 'hello', 403]);
    expect([await read(owner, { range: 'bytes=1-2' }), await read(owner, { 'if-none-match': '*' })]).toEqual([
      'el',
      304,
    ]);
    await node.objects.put('blobs', path.split('/')[3]!, inChunks(Buffer.from('hello')), {
      ...plain,
      headers: { 'content-type': 'text/other' },
    });
    expect((await send(path, owner)).headers.get('content-type')).toBe('text/other');
    await send(path, owner, { method: 'DELETE' });
    expect(await read(owner)).toBe(404);
  });

  it.each(['', 'a'])('takes no room after its client has sent only %j each second for a minute', async (trickle) => {
    const node = await aNode();
    const { host, hostname, port } = new URL(urlOf(node));
    const untilBytes = async (bytes: number, step?: () => void): Promise<void> => {
      while (node.status().objects.bytesInMemory !== bytes) {
        step?.();
        await new Promise((resolve) => setImmediate(resolve));
      }
    };
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const socket = createConnection(Number(port), hostname).resume();
    socket.write(`POST /v1/blobs HTTP/1.1\r\nhost: ${host}\r\ncontent-length: 9000000\r\n\r\n`);
    socket.write(Buffer.alloc(4 << 20));
    await untilBytes(4 << 20);
    // The node may reset the connection while a byte is on its way.
    const closed = once(socket, 'close').catch(() => undefined);
    socket.on('error', () => undefined);
    await untilBytes(0, () => {
      socket.write(trickle);
      vi.advanceTimersByTime(1000);
    });
    await closed;
    vi.useRealTimers();
    expect(node.status().problems.join()).not.toContain('INTERNAL_ERROR');
  });

  it('needs the permission for its name', async () => {
    const node = await aClosedNode();
    const writer = { authorization: `Bearer ${await aToken(node, 'writer', ['write:objects/blobs/*'])}` };
    const url = `${urlOf(node)}/v1/blobs`;
    const stored = await fetch(url, { method: 'POST', body: 'hello', headers: writer });
    const { id } = (await stored.json()) as { id: string };
    const reader = { authorization: `Bearer ${await aToken(node, 'reader', [`read:objects/blobs/${id}`])}` };
    expect(await (await fetch(`${url}/${id}`, { headers: reader })).text()).toBe('hello');
    const refused = [
      await fetch(`${url}/${id}`, { headers: writer }),
      await fetch(`${url}/${id}`, { headers: reader, method: 'DELETE' }),
      await fetch(url, { headers: reader, method: 'POST', body: 'hello' }),
    ];
    expect(refused.map(({ status }) => status)).toEqual([403, 403, 403]);
    expect((await fetch(`${url}/${id}`)).status).toBe(401);
  });
});
