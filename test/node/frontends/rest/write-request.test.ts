import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { MerganserError } from '../../../../src/base/error.js';
import { WriteRequest } from '../../../../src/node/frontends/rest/write-request.js';
import type { MerganserNode } from '../../../../src/node/index.js';
import { ConnectionMemory } from '../../../../src/node/memory/connection-memory.js';
import { Waits } from '../../../../src/node/cluster/waits.js';
import { aClosedNode, administer, aToken } from '../../access/credentials.js';
import { aCluster, aNode, urlOf, withoutOwnWrites } from '../../nodes.js';
import { type Http, httpTo } from './http.js';

async function twoRegions(): Promise<readonly [us: MerganserNode, eu: MerganserNode, us: Http, eu: Http]> {
  const [us, eu] = (await aCluster('us', 'eu')) as [MerganserNode, MerganserNode];
  return [us, eu, httpTo(urlOf(us)), httpTo(urlOf(eu))];
}

describe('a request that is repeated with its Idempotency-Key', () => {
  const once = { 'idempotency-key': 'order 7' };

  it('is confirmed as durable by another node only when another region has it', async () => {
    withoutOwnWrites();
    const [first, second, eu] = (await aCluster('us', 'us', 'eu')) as [MerganserNode, MerganserNode, MerganserNode];
    await eu.close();
    const request = ['POST /v1/counters/orders?durable=1', '{"increment": 1}', once] as const;
    httpTo(urlOf(first))(...request).catch(() => undefined);
    await vi.waitFor(() => expect(second.store.counter('orders').value()).toBe(1));
    const waits = vi.spyOn(Waits.prototype, 'waitForCopies');
    onTestFinished(() => waits.mockRestore());
    const repeated = httpTo(urlOf(second))(...request);
    await vi.waitFor(() => expect(waits).toHaveBeenCalled());
    await second.close();
    expect((await repeated).status).toBe(504);
  });

  it('counts once, also with another durability or order of its parameters', async () => {
    const [us, , toUs] = await twoRegions();
    for (const query of ['durable=1&ttl=60000', 'ttl=60000&durable=0', 'ttl=60000'])
      expect((await toUs(`POST /v1/counters/orders?${query}`, '{"increment": 1}', once)).status).toBe(204);
    expect(us.store.counter('orders').value()).toBe(1);
  });

  it('is another write if its key, element or type differs, but not if only a parameter does', async () => {
    const [us, , toUs] = await twoRegions();
    for (const address of ['a/x', 'a/y', 'b/x'])
      expect((await toUs(`PUT /v1/maps/${address}`, '1', once)).status).toBe(204);
    expect([us.store.map('a').get('x'), us.store.map('a').get('y'), us.store.map('b').get('x')]).toEqual([1, 1, 1]);
    expect((await toUs('PUT /v1/maps/a/x?ttl=600000', '1', once)).headers['idempotent-replayed']).toBe('true');
    expect(us.store.ttl('a')).toBe(Infinity);

    expect((await toUs('PUT /v1/registers/c', 'true', once)).status).toBe(204);
    expect((await toUs('PUT /v1/flags/c', 'true', once)).json).toMatchObject({ code: 'TYPE_CONFLICT' });
  });

  it('counts once, also at another node', async () => {
    const [us, eu, toUs, toEu] = await twoRegions();
    const line = 'POST /v1/counters/orders';
    expect((await toUs(line, '{"increment": 1}', once)).status).toBe(204);
    expect((await toUs(line, '{"increment": 1}', once)).status).toBe(204);
    await eu.waitFor(us.store.token());
    expect((await toEu(line, '{"increment": 1}', once)).status).toBe(204);
    expect(eu.store.counter('orders').value()).toBe(1);

    expect((await toUs(line, '{"increment": 5}', once)).status).toBe(422);
    expect((await toUs(line, '{"increment": 1}', { 'idempotency-key': 'order 8' })).status).toBe(204);
    expect(us.store.counter('orders').value()).toBe(2);
  });

  it('returns no document to a later token of the same name that may not read it', async () => {
    const node = await aClosedNode();
    const http = httpTo(urlOf(node));
    node.store.collection('jobs').add({ state: 'queued' });
    const take = async (allow: string): Promise<number> => {
      const authorization = `Bearer ${await aToken(node, 'web', [allow])}`;
      return (await http('POST /v1/collections/jobs?take&atLeastOnce', undefined, { ...once, authorization })).status;
    };
    expect(await take('read,write,delete:*')).toBe(200);
    await administer(node, '/v1/admin/tokens/revoke', { name: 'web' });
    expect(await take('write:other')).toBe(403);
  });

  it('returns the result of the first one', async () => {
    const [us, eu, toUs, toEu] = await twoRegions();
    const add = 'POST /v1/collections/jobs';
    const added = await toUs(add, '{"state": "queued"}', once);
    await eu.waitFor(us.store.token());
    const repeated = await toEu(add, '{"state": "queued"}', once);
    expect([repeated.status, repeated.headers.location, repeated.json]).toEqual([
      201,
      added.headers.location,
      added.json,
    ]);
    const take = 'POST /v1/collections/jobs?take&state=queued';
    const taken = await toUs(take, undefined, once);
    expect(taken.json).toEqual({ ...(added.json as object), doc: { state: 'queued' } });
    expect((await toUs(take, undefined, once)).json).toEqual(taken.json);
    expect((await toUs(take)).status).toBe(204);
  });

  it('is executed if the first one was refused', async () => {
    const [, , toUs] = await twoRegions();
    const change = (): ReturnType<Http> => toUs('PATCH /v1/collections/jobs/web', '{"tries": 1}', once);
    expect((await change()).status).toBe(404);
    await toUs('PUT /v1/collections/jobs/web', '{"state": "queued"}');
    expect((await change()).status).toBe(204);
    expect((await toUs('GET /v1/collections/jobs/web')).json).toEqual({ state: 'queued', tries: 1 });
  });

  it('counts once if its token was rotated meanwhile, and apart from the requests of other tokens', async () => {
    const node = await aClosedNode();
    const send = async (token: string): Promise<number> => {
      await httpTo(urlOf(node))('POST /v1/counters/a', '{"increment": 1}', {
        ...once,
        authorization: `Bearer ${token}`,
      });
      return node.store.counter('a').value();
    };
    expect(await send(await aToken(node, 'web', ['write:*']))).toBe(1);
    const { body } = await administer(node, '/v1/admin/tokens/rotate', { name: 'web' });
    expect(await send(String(body.token))).toBe(1);
    expect(await send(await aToken(node, 'other', ['write:*']))).toBe(2);
  });

  it('leaves nothing in the store if its token may not write', async () => {
    const node = await aClosedNode();
    const authorization = `Bearer ${await aToken(node, 'web', ['read:*', 'write:cart/*'])}`;
    const put = (key: string): ReturnType<Http> =>
      httpTo(urlOf(node))(`PUT /v1/registers/${key}`, '1', { ...once, authorization });
    const before = node.store.token();
    expect((await put('price')).status).toBe(403);
    expect(node.store.token()).toEqual(before);
    expect((await put('cart%2Fann')).status).toBe(204);
    expect(node.store.token()).not.toEqual(before);
  });
});

it('a body is not read for a client that may change nothing', async () => {
  const node = await aClosedNode();
  const http = httpTo(urlOf(node));
  const statuses = async (allow: string): Promise<readonly number[]> => {
    const authorization = `Bearer ${await aToken(node, allow.replaceAll(/\W/g, ''), [allow])}`;
    const lines = ['PUT /v1/registers/price', 'POST /v1/transaction'];
    return Promise.all(lines.map(async (line) => (await http(line, 'no JSON', { authorization })).status));
  };
  expect(await statuses('monitor')).toEqual([403, 403]);
  // A transaction of conditions only reads.
  expect(await statuses('read:*')).toEqual([403, 400]);
  expect(await statuses('write:*')).toEqual([400, 400]);
});

it('a write waits for rights of other regions', async () => {
  const [us, eu, toUs] = await twoRegions();
  eu.store.bounded('seats', { min: 0, initial: 10 }).value();
  const path = '/v1/bounded/seats?min=0&initial=10';
  expect((await toUs(`POST ${path}`, '{"decrement": 9}')).status).toBe(204);
  expect(us.store.bounded('seats', { min: 0, initial: 10 }).value()).toBe(1);
});

it('the body of a write counts as memory of its connection while it waits for rights', async () => {
  const http = httpTo(urlOf(await aNode()));
  const counted: number[] = [];
  const growth = vi.spyOn(ConnectionMemory.prototype, 'noteGrowth');
  growth.mockImplementation((consumer) => void counted.push(consumer.usedBytes()));
  const execute = vi.spyOn(WriteRequest.prototype, 'execute').mockImplementationOnce(() => {
    throw new MerganserError('INSUFFICIENT_RIGHTS', 'not yet');
  });
  onTestFinished(() => [growth, execute].forEach((spy) => spy.mockRestore()));
  expect((await http('PUT /v1/registers/a', `"${'x'.repeat(100_000)}"`)).status).toBe(204);
  expect(counted.at(-1)).toBeGreaterThan(100_000);
  expect(growth.mock.lastCall?.[0].usedBytes()).toBeLessThan(9000);
});

it('a document is handed out to one caller, and changed or deleted', async () => {
  const [us, eu, toUs, toEu] = await twoRegions();
  for (const id of ['a', 'b']) us.store.collection('jobs').set(id, { state: 'queued', at: id });
  await eu.waitFor(us.store.token());
  const take = 'POST /v1/collections/jobs?take&state=queued&order=at';
  // A node first hands out the documents whose home it is, so either document can come first.
  const changed = (await toUs(take, '{"state": "running"}')).json as { id: string };
  const [first, second] = changed.id === 'a' ? ['a', 'b'] : ['b', 'a'];
  expect(changed).toEqual({ id: first, doc: { at: first, state: 'running' } });
  expect((await toEu(take)).json).toEqual({ id: second, doc: { at: second, state: 'queued' } });
  expect((await toEu(take)).status).toBe(204);
  await us.waitFor(eu.store.token());
  expect(us.store.collection('jobs').keys()).toEqual([first]);
});

it('a write that waits for its copies when the node stops is reported as done', async () => {
  const [us, eu, toUs] = await twoRegions();
  await eu.close();
  const answer = toUs('POST /v1/counters/orders?durable=1', '{"increment": 1}');
  await vi.waitFor(() => expect(us.store.counter('orders').value()).toBe(1));
  await us.close();
  const { json, headers } = await answer;
  expect(json).toMatchObject({ status: 504, detail: 'the write is done at this node, but the node is stopping' });
  expect(headers['retry-after']).toBeUndefined();
});
