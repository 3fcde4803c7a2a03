/** The contract that every front end keeps, tried with each protocol's usual client. */
import { once } from 'node:events';
import { CreateBucketCommand, PutObjectCommand } from '@aws-sdk/client-s3';
import { describe, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { FailedAttempts } from '../../../src/node/access/failed-attempts.js';
import { realTimers } from '../../../src/node/runtime/timers.js';
import { aServerWith } from '../../cli/run.js';
import { aClosedNode, administer, ask, aToken, SECRET } from '../access/credentials.js';
import { aClient, atTheEnd, urlOf } from '../nodes.js';
import { RawClient } from './redis/raw-client.js';
import { anS3Client, keysOf } from './s3/clients.js';

async function overHttp(url, { token }, init) {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const { status, body } = await ask(url, { ...init, headers });
  if (status >= 400) throw new Error(`${status} ${JSON.stringify(body)}`);
}

/** Each `use` logs in and does one operation. It rejects with the protocol's refusal. */
const FRONTENDS = {
  sdk: {
    recorded: { type: 'counter', method: 'increment', key: 'k' },
    use: async (node, { token }) => {
      try {
        const db = await aClient(urlOf(node), { token, connectTimeout: node.status().ready ? 60_000 : 200 });
        await db.counter('k').increment();
        await db.close();
      } catch (error) {
        throw new Error(`${error.code} ${error.message}`, { cause: error });
      }
    },
  },
  rest: {
    recorded: { type: 'counter', method: 'increment', key: 'k' },
    use: (node, who) => overHttp(`${urlOf(node)}/v1/counters/k`, who, { method: 'POST', body: '{"increment":1}' }),
  },
  redis: {
    recorded: { type: 'redis', method: 'incr', key: 'k' },
    use: async (node, { token }) => {
      const client = await RawClient.open(urlOf(node));
      for (const request of [...(token === undefined ? [] : [['AUTH', token]]), ['INCR', 'k']]) {
        const reply = await client.call(...request);
        if (reply instanceof Error) throw reply;
      }
    },
  },
  s3: {
    recorded: { type: 's3', method: 'PUT object', key: 'files/k' },
    use: async (node, { keys }) => {
      const unsigned = { signer: { sign: (request) => Promise.resolve(request) } };
      const client = anS3Client(node, keys === undefined ? unsigned : { credentials: keys });
      try {
        await client.send(new CreateBucketCommand({ Bucket: 'files' }));
        await client.send(new PutObjectCommand({ Bucket: 'files', Key: 'k', Body: 'x' }));
      } catch (error) {
        throw new Error(`${error.$metadata.httpStatusCode} ${error.name}`, { cause: error });
      }
    },
  },
  yjs: {
    recorded: { type: 'yjs', method: 'sync', key: 'k' },
    use: async (node, { token }) => {
      const socket = new WebSocket(`${urlOf(node).replace('http', 'ws')}/doc/k`, token ? ['yjs', token] : []);
      atTheEnd(() => socket.terminate());
      const [, reason] = await Promise.race([once(socket, 'close'), once(socket, 'message').then(() => [])]);
      if (reason !== undefined) throw new Error(String(reason));
      // Step 1 of the synchronisation, with an empty state vector.
      socket.send(Uint8Array.of(0, 0, 1, 0));
      await once(socket, 'message');
    },
  },
  // Administration has the audit log instead of counts, and stays available while a node is drained.
  admin: { use: (node, who) => overHttp(`${urlOf(node)}/v1/admin/tokens`, who, {}) },
};

const UNKNOWN = /NOT_AUTHENTICATED|WRONGPASS|NOAUTH|SignatureDoesNotMatch|^401/;
const FORBIDDEN = /NOT_ALLOWED|NOPERM|AccessDenied/;

async function aUser(node, allow = ['admin', 'read:*', 'write:*']) {
  return { token: await aToken(node, 'app', allow), keys: await keysOf(node, 'app') };
}

/** Lets each failed login cost `ms`. Returns the spy. */
function penalise(ms) {
  const spy = vi.spyOn(FailedAttempts.prototype, 'noteFailure').mockReturnValue(ms);
  atTheEnd(() => spy.mockRestore());
  return spy;
}

it('the process of a server serves every front end', async () => {
  const { url } = await aServerWith({ MERGANSER_SECRET: SECRET });
  const server = { url: url.includes('://') ? url : `http://${url}`, status: () => ({ ready: true }) };
  const user = await aUser(server);
  // Yjs comes first, because it leaves the key `k` without a type.
  for (const { use } of new Set([FRONTENDS.yjs, ...Object.values(FRONTENDS)])) await use(server, user);
  expect(await (await aClient(server.url, { token: user.token })).counter('k').value()).toBe(3);
});

describe.each(Object.entries(FRONTENDS))('the login of %s', (_, { use }) => {
  it('accepts a token until it is revoked, and then counts the failure and delays the refusal', async () => {
    const node = await aClosedNode();
    const user = await aUser(node);
    const failures = penalise(7);
    await use(node, user);
    expect(failures).not.toHaveBeenCalled();
    await administer(node, '/v1/admin/tokens/revoke', { name: 'app' });
    const timers = vi.spyOn(realTimers, 'after');
    atTheEnd(() => timers.mockRestore());
    await expect(use(node, user)).rejects.toThrow(UNKNOWN);
    expect(failures.mock.calls[0].slice(0, 2)).toEqual(['127.0.0.1', 'NOT_AUTHENTICATED']);
    expect(timers.mock.calls.map(([ms]) => ms)).toContain(7);
  });

  it('refuses a client without credentials at once', async () => {
    penalise(3_600_000);
    await expect(use(await aClosedNode(), {})).rejects.toThrow(UNKNOWN);
  });

  it('refuses a token without the permission, which is no failed login', async () => {
    const node = await aClosedNode();
    const failures = penalise(0);
    await expect(use(node, await aUser(node, ['read:other']))).rejects.toThrow(FORBIDDEN);
    expect(failures).not.toHaveBeenCalled();
  });
});

describe.each(Object.entries(FRONTENDS).filter(([name]) => name !== 'admin'))('%s', (_, { use, recorded }) => {
  it.each([1, 2])('appears in the metrics and the slow log, with %i partitions', async (partitions) => {
    const node = await aClosedNode({ slowMs: 0, partitions });
    await use(node, await aUser(node));
    await expect
      .poll(async () => (await administer(node, '/v1/admin/slowlog')).body.commands)
      .toContainEqual(expect.objectContaining(recorded));
    const { text } = (await administer(node, '/metrics')).body;
    const labels = `type="${recorded.type}",method="${recorded.method}"`;
    expect(text).toMatch(new RegExp(`^merganser_client_operations_total\\{${labels}.*\\} 1$`, 'm'));
  });

  it('is refused by a drained node', async () => {
    const node = await aClosedNode({ node: 'a' });
    const user = await aUser(node);
    await aClosedNode({ node: 'b', join: [urlOf(node)] });
    await vi.waitFor(() => node.drain());
    // On a busy machine, the SDK's attempt may end before the node has answered.
    const outcome = await vi.waitFor(async () => {
      const text = await use(node, user).then(() => 'served', String);
      expect(text).not.toMatch(/does not answer|was not tried|has not accepted the session/);
      return text;
    });
    expect(outcome).toMatch(/SHUTTING_DOWN|LOADING|UNREACHABLE|^Error: 503/);
  });
});
