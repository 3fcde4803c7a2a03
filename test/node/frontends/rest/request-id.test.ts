/** An Idempotency-Key is the id of a write, as in the SDK and for Redis. */
import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { hashOf } from '../../../../src/store/writes/id-hash.js';
import { aClient, aNode, urlOf } from '../../nodes.js';
import { aRegion } from '../../partitions/region.js';
import { RawClient } from '../redis/raw-client.js';
import { twoRegions } from '../redis/regions.js';
import { httpTo } from './http.js';

const TOP_UP = ['POST /v1/counters/credit', '{"increment":500}'] as const;
const ADD = ['POST /v1/collections/calls', '{"seconds":7}'] as const;

async function send(node, line, body, id = 'event') {
  const { status, headers, json } = await httpTo(urlOf(node))(line, body, { 'idempotency-key': id });
  return { status, json, location: headers.location, replayed: headers['idempotent-replayed'] };
}

const payment = (receivedAt) =>
  JSON.stringify([
    { method: 'POST', path: '/v1/counters/credit', body: { increment: 500 } },
    { method: 'POST', path: '/v1/collections/calls', body: { receivedAt } },
  ]);

/** As the node does long before it forgets an id. */
function endSessions({ parts: { engine } }) {
  const { cells } = engine.replica;
  cells.forEach((cell) => {
    if (cells.name(cell).startsWith('\0session/http/')) engine.reservedRegister(cells.name(cell).slice(1)).delete();
  });
}

it.each([
  [...TOP_UP, '{"increment":501}'],
  [...ADD, '{"seconds":8}'],
  ['POST /v1/transaction', payment(1), payment(1).replace('500', '501')],
  ['POST /v1/counters/credit', '{"take":true}', '{"take": true}'],
])('%s is replayed, and refused with another body (%#)', async (line, body, other) => {
  const { us, eu, synchronised } = await twoRegions();
  us.store.counter('credit').increment(3);
  const first = await send(us, line, body);
  endSessions(us);
  await synchronised();
  const read = ({ store }) => [store.counter('credit').value(), store.collection('calls').keys()];
  expect([first.status < 300, first.replayed]).toEqual([true, undefined]);
  const before = read(eu);
  expect(await send(eu, line, body)).toEqual({ ...first, replayed: 'true' });
  expect(await send(eu, line, other)).toMatchObject({ status: 422, json: { code: 'ID_REUSED' } });
  expect(read(eu)).toEqual(before);
});

it('the SDK, Redis and HTTP know the ids of each other, also in pages', async () => {
  const node = await aNode();
  const [db, redis] = [await aClient(urlOf(node)), await RawClient.open(urlOf(node))];
  await send(node, ...TOP_UP, '"a"');
  await db.counter('credit').increment(500, { id: 'b' });
  await Promise.all(Array.from({ length: 256 }, (_, id) => db.counter('other').increment(1, { id })));
  await expect.poll(() => node.parts.engine.ids.pageBytes).toBeGreaterThan(0);
  await db.counter('credit').increment(500, { id: 'a' });
  for (const line of ['MULTI', 'MG.ONCE a', 'INCRBY credit 500', 'EXEC']) await redis.call(...line.split(' '));
  expect([(await send(node, ...TOP_UP, '"a"')).status, (await send(node, ...TOP_UP, 'b')).status]).toEqual([204, 204]);
  expect(node.store.counter('credit').value()).toBe(1000);
});

it('regions that are cut apart count different bodies once', async () => {
  const { us, eu, link, synchronised } = await twoRegions();
  await synchronised();
  link.cut();
  for (const [i, node] of [us, eu].entries()) await send(node, 'POST /v1/transaction', payment(i), 'payment');
  link.heal();
  await synchronised();
  await expect.poll(() => us.store.counter('credit').value()).toBe(500);
});

it('transactions with one key on different accounts each keep their document', async () => {
  const { us, eu, link, synchronised } = await twoRegions();
  await synchronised();
  link.cut();
  await send(us, 'POST /v1/transaction', payment(1));
  await send(eu, 'POST /v1/transaction', payment(2).replace('credit', 'other'));
  link.heal();
  await synchronised();
  expect(us.store.collection('calls').keys()).toHaveLength(2);
});

it('the ids of new documents ascend', async () => {
  const node = await aNode();
  const ids: string[] = [];
  for (const key of 'abcdefgh') ids.push((await send(node, ...ADD, key)).json.id);
  expect(ids).toEqual(ids.toSorted());
});

it('one key serves for writes to different keys, documents and members', async () => {
  const node = await aNode();
  for (const [line, body] of [
    ['PUT /v1/collections/calls/', '{"n":1}'],
    ['PATCH /v1/collections/calls/', '{"n":2}'],
    ['DELETE /v1/collections/calls/'],
    ['POST /v1/collections/', '{"n":1}'],
    ['PUT /v1/sets/agents/'],
    ['DELETE /v1/sets/agents/'],
    ['DELETE /v1/keys/'],
  ])
    for (const name of 'ab') expect((await send(node, line + name, body, line)).status).toBeLessThan(300);
});

it('a key that is used again after its retention replaces no document', async () => {
  const node = await aNode();
  const { ids } = node.parts.engine;
  await send(node, ...ADD);
  ids.limits.retentionMs = 1;
  await expect.poll(() => ids.pageBytes + ids.bytes).toBe(0);
  ids.limits.retentionMs = 3_600_000;
  const second = await send(node, ADD[0], '{"seconds":8}');
  expect(await send(node, ADD[0], '{"seconds":8}')).toEqual({ ...second, replayed: 'true' });
  expect(node.store.collection('calls').keys()).toHaveLength(2);
});

it('with partitions, a new document is replayed', async () => {
  const [node] = await aRegion(['a']);
  for (const id of ['1', '2', '3', '4']) {
    const first = await send(node, ...ADD, id);
    expect(await send(node, ...ADD, id)).toEqual({ ...first, status: 201, replayed: 'true' });
  }
});

it('a request that release 0.9 has stored is recognised', async () => {
  const node = await aNode();
  const { ids } = node.parts.engine;
  const formerHash = (id) => {
    const request = JSON.stringify([id, 'POST', { resource: 'counters', key: 'credit' }, [], 'anyone']) + TOP_UP[1];
    return hashOf(`http/${createHash('sha256').update(request).digest('base64url')}`);
  };
  ids.once.execute({ kind: 'hash', hash: formerHash('old') }, [], () => undefined);
  for (const id of ['old', 'new']) await send(node, ...TOP_UP, id);
  expect(node.store.counter('credit').value()).toBe(500);
});

const CALL = [
  ['POST /v1/counters/up', '{"increment":1}'],
  ['PUT /v1/collections/calls/c1', '{"state":"up"}'],
  ['POST /v1/counters/up', '{"increment":-1}'],
  ['PATCH /v1/collections/calls/c1', '{"state":"ended"}'],
];

it('one key serves the different requests of a call, each once, also in pages', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  for (const [line, body] of CALL) {
    expect(await send(node, line, body)).toMatchObject({ status: 204, replayed: undefined });
    expect(await send(node, line, body)).toMatchObject({ status: 204, replayed: 'true' });
    const { pageBytes } = node.parts.engine.ids;
    await Promise.all(Array.from({ length: 256 }, (_, i) => db.counter('other').increment(1, { id: line + body + i })));
    await expect.poll(() => node.parts.engine.ids.pageBytes).toBeGreaterThan(pageBytes);
  }
  const refused = await send(node, 'POST /v1/counters/up', '{"increment":-2}');
  expect(refused).toMatchObject({ status: 422, json: { detail: expect.stringContaining('another amount') } });
  expect([node.store.counter('up').value(), node.store.collection('calls').get('c1')]).toEqual([0, { state: 'ended' }]);
});

it('the start and the end of a call both count if they reach regions that are cut apart', async () => {
  const { us, eu, link, synchronised } = await twoRegions();
  await synchronised();
  link.cut();
  await send(us, 'POST /v1/counters/up', '{"increment":5}');
  await send(eu, 'POST /v1/counters/up', '{"increment":-3}');
  await send(us, 'POST /v1/counters/up', '{"increment": -3}');
  link.heal();
  await synchronised();
  await expect.poll(() => [us, eu].some(({ parts }) => parts.engine.ids.hasDuplicates)).toBe(false);
  await synchronised();
  expect([us, eu].map(({ store }) => store.counter('up').value())).toEqual([2, 2]);
});

it('a large transaction leaves a small receipt, and shares its key with the opposite one', async () => {
  const node = await aNode();
  const batch = (increment) =>
    send(
      node,
      'POST /v1/transaction',
      JSON.stringify(
        Array.from({ length: 500 }, (_, i) => ({ method: 'POST', path: `/v1/counters/n${i}`, body: { increment } })),
      ),
    );
  const statuses = [];
  for (const increment of [5, -3, -2]) statuses.push((await batch(increment)).status);
  expect([statuses, node.store.counter('n0').value()]).toEqual([[204, 204, 422], 2]);
  await expect.poll(() => node.parts.engine.ids.bytes).toBeLessThan(2000);
});

it('with idReuse: execute, only an equal request is a duplicate', async () => {
  const node = await aNode({ idReuse: 'execute' });
  for (const n of [500, 7, 500]) await send(node, 'POST /v1/counters/credit', `{"increment":${n}}`);
  expect(node.store.counter('credit').value()).toBe(507);
});
