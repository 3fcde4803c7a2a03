import { once } from 'node:events';
import { connect, Socket } from 'node:net';
import { describe, expect, it, vi } from 'vitest';
import { Dependants } from '../../../../src/node/access/dependants.js';
import { ClientConnection } from '../../../../src/node/frontends/sdk/connection.js';
import { RedisClients } from '../../../../src/node/frontends/redis/redis-clients.js';
import type { MerganserNode } from '../../../../src/node/index.js';
import { aClientAt, Wire } from '../../../client/wire.js';
import { aClosedNode, administer, aToken } from '../../access/credentials.js';
import { httpTo } from '../rest/http.js';
import { aClient, aCluster, aNode, atTheEnd, urlOf } from '../../nodes.js';
import { RawClient, requestOf } from '../redis/raw-client.js';
import { pauseWhen } from './pauses.js';
import { Service } from '../../../../src/node/service/service.js';

const SIZE = 2000;
const NAMES = Array.from({ length: SIZE }, (_, i) => `field${i}`);
const FIELDS = Object.fromEntries(NAMES.map((name) => [name, 'old']));

function sizeAt(node: MerganserNode): number {
  return node.store.map('m').size();
}

/** Breaks the connection of an SDK client, and waits until the node has noticed that. */
async function cut(wire: Wire): Promise<void> {
  const closed = vi.spyOn(ClientConnection.prototype, 'closed');
  wire.cut();
  await vi.waitFor(() => expect(closed).toHaveBeenCalled());
}

async function twoRegions(): Promise<readonly [us: MerganserNode, eu: MerganserNode]> {
  return (await aCluster('us', 'eu')) as [MerganserNode, MerganserNode];
}

/** Begins to write the map `m`, or to delete it, and returns before the answer. */
type Write = (url: string) => Promise<void>;

function withSdk(write: (db: Awaited<ReturnType<typeof aClient>>) => Promise<unknown>): Write {
  return async (url) => {
    const db = await aClient(url);
    atTheEnd(() => db.close({ signal: AbortSignal.abort() }));
    write(db).catch(() => undefined);
  };
}

describe('a Redis client', () => {
  /** Also returns the node's socket. The node reads it as a stream, as with TLS, which can end while it is paused. */
  async function aRedisClient(node: MerganserNode): Promise<readonly [RawClient, Socket]> {
    const accept = vi.spyOn(RedisClients.prototype, 'accept');
    accept.mockImplementationOnce(function (this: RedisClients, socket) {
      this.accept(Object.setPrototypeOf(socket, Object.create(Socket.prototype) as object) as Socket);
    });
    const client = await RawClient.open(urlOf(node));
    await client.call('PING');
    return [client, accept.mock.calls[0]![0]];
  }

  it('that ends its half of the connection gets all of its commands executed', async () => {
    const node = await aNode();
    const [client] = await aRedisClient(node);
    const paused = pauseWhen(() => true);
    client.socket.end(Buffer.concat(NAMES.slice(0, 10).map((name) => requestOf(['HINCRBY', 'm', name, '1']))));
    const resume = await paused;
    await httpTo(urlOf(node))('GET /readyz');
    resume();
    for (let i = 0; i < 10; i++) expect(await client.reply()).toBe(1);
    await expect(client.reply()).rejects.toThrow('closed the connection');
  });
});

describe('a paused write of the SDK', () => {
  it('is given up if its client leaves before it has changed anything', async () => {
    const node = await aNode();
    const wire = await Wire.to(urlOf(node));
    const paused = pauseWhen(() => node.status().clients.writes > 0);
    await withSdk((db) => db.transaction((tx) => NAMES.slice(0, 100).forEach(() => tx.counter('c').increment())))(
      wire.url,
    );
    const resume = await paused;
    wire.refusing = true;
    await cut(wire);
    resume();
    expect([node.status().clients.connections, node.store.counter('c').value()]).toEqual([0, 0]);
  });

  it.each(['has', 'has not'])(
    'is given up if another node has repeated it, and the node %s lost the client',
    async (state) => {
      const [us, eu] = await twoRegions();
      const wire = await Wire.to(urlOf(us));
      const db = await aClientAt(wire.url, urlOf(eu));
      const paused = pauseWhen(() => us.status().clients.writes > 0);
      const assigned = db.transaction((tx) => NAMES.slice(0, 100).forEach((name) => tx.map('m').set(name, 1)));
      const resume = await paused;
      wire.refusing = true;
      if (state === 'has') await cut(wire);
      else wire.cutClients();
      await assigned;
      await db.map('m').clear();
      await us.waitFor(eu.store.token());
      const before = sizeAt(us);
      resume();
      wire.cut();
      await vi.waitFor(() => expect(us.status().clients.connections).toBe(0));
      expect(sizeAt(us)).toBe(before);
    },
  );
});

describe('a paused request over HTTP', () => {
  const transaction = JSON.stringify(
    Array.from({ length: 100 }, () => ({ method: 'POST', path: '/v1/counters/c', body: { increment: 1 } })),
  );
  const key = { 'idempotency-key': 'order 7' };

  it('is given up if another node has executed it with the same Idempotency-Key', async () => {
    const [us, eu] = await twoRegions();
    const paused = pauseWhen(() => us.status().clients.writes > 0);
    const first = httpTo(urlOf(us))('POST /v1/transaction', transaction, key);
    const resume = await paused;
    await eu.waitFor(us.store.token());
    expect((await httpTo(urlOf(eu))('POST /v1/transaction', transaction, key)).status).toBe(204);
    await us.waitFor(eu.store.token());
    resume();
    expect([(await first).status, us.store.counter('c').value()]).toEqual([204, 100]);
  });

  it.each([
    ['POST /v1/transaction', transaction],
    ['GET /v1/keys?limit=1000', undefined],
  ])('is given up if its access token is revoked: %s', async (line, body) => {
    const node = await aClosedNode();
    node.store.map('m').assign(FIELDS);
    for (const name of NAMES) node.store.increment(name);
    const authorization = `Bearer ${await aToken(node, 'web', ['read,write:*'])}`;
    const paused = pauseWhen(() => true);
    const answer = httpTo(urlOf(node))(line, body, { authorization }).catch((error: unknown) => error);
    const resume = await paused;
    const ended = vi.spyOn(Dependants.prototype, 'end');
    expect((await administer(node, '/v1/admin/tokens/revoke', { name: 'web' })).status).toBeLessThan(300);
    await vi.waitFor(() => expect(ended).toHaveBeenCalled());
    await httpTo(urlOf(node))('GET /readyz');
    resume();
    expect([await answer, node.store.counter('c').value()]).toEqual([expect.any(Error), 0]);
  });

  it.each(['is paused', 'waits for its body'])('is refused if its node begins to stop while it %s', async (state) => {
    const node = await aNode();
    const accepted = vi.spyOn(Service.prototype, 'refusal', 'get');
    const paused = pauseWhen(() => node.status().clients.writes > 0);
    const { host, port } = new URL(urlOf(node));
    const socket = connect(Number(port), '127.0.0.1');
    atTheEnd(() => void socket.destroy());
    const body = state === 'is paused' ? transaction : '{"increment": 1}';
    const path = state === 'is paused' ? 'transaction' : 'counters/c';
    socket.write(`POST /v1/${path} HTTP/1.1\r\nhost: ${host}\r\ncontent-length: ${body.length}\r\n\r\n`);
    await vi.waitFor(() => expect(accepted).toHaveBeenCalled());
    const stop = (): void => (accepted.mock.contexts[0] as Service).stopExecuting();
    if (state !== 'is paused') stop();
    socket.write(body);
    if (state === 'is paused') {
      const resume = await paused;
      stop();
      resume();
    }
    expect(String(await once(socket, 'data'))).toContain('SHUTTING_DOWN');
    expect(node.store.counter('c').value()).toBe(0);
  });
});
