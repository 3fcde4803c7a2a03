/** The scope of an id stands in for the keys of its write, in every front end. */
import { describe, expect, it } from 'vitest';
import { aClient, aNode, urlOf } from '../nodes.js';
import { RawClient } from './redis/raw-client.js';
import { twoRegions } from './redis/regions.js';
import { httpTo } from './rest/http.js';

const add = (keys) => (tx) => keys.forEach((key) => tx.counter(key).increment());

/** Each adds 1 to the keys, as the event `call`. */
const CONSUMERS = {
  sdk: async (node, keys, scope) => (await aClient(urlOf(node))).transaction(add(keys), { id: 'call', scope }),
  embedded: async (node, keys, scope) => node.store.transaction(add(keys), { id: 'call', scope }),
  async http(node, keys, scope) {
    const body = keys.map((key) => ({ method: 'POST', path: `/v1/counters/${key}`, body: { increment: 1 } }));
    const headers = { 'idempotency-key': 'call', ...(scope !== undefined && { 'idempotency-scope': scope }) };
    const { status, json } = await httpTo(urlOf(node))('POST /v1/transaction', JSON.stringify(body), headers);
    if (status !== 204 && status !== 422) throw new Error(`${json.code}: ${json.detail}`);
  },
  async redis(node, keys, scope) {
    const redis = await RawClient.open(urlOf(node));
    await redis.call('MULTI');
    await redis.call('MG.ONCE', 'call', ...(scope === undefined ? [] : ['SCOPE', scope]));
    for (const key of keys) await redis.call('INCR', key);
    const reply = await redis.call('EXEC');
    if (reply instanceof Error) throw reply;
  },
};
const valuesAt = ({ store }, ...keys) => keys.map((key) => store.counter(key).value());

describe.each(Object.entries(CONSUMERS))('%s', (_, consume) => {
  it('skips an event although its keys have changed, as do the other front ends, but not in another scope', async () => {
    const node = await aNode();
    await consume(node, ['billed'], 'charge');
    for (const other of Object.values(CONSUMERS)) await other(node, ['billed', 'calls'], 'charge');
    expect(valuesAt(node, 'billed', 'calls')).toEqual([1, 0]);
    await consume(node, ['billed'], 'refund');
    expect(valuesAt(node, 'billed')).toEqual([2]);
  });

  it.each([
    [undefined, 'charge'],
    ['charge', undefined],
  ])('counts an event once that comes with the scopes %s and %s', async (...scopes) => {
    const node = await aNode();
    for (const scope of scopes) await consume(node, ['billed'], scope);
    expect(valuesAt(node, 'billed')).toEqual([1]);
  });

  it('refuses an empty scope', async () => {
    const node = await aNode();
    await expect(consume(node, ['billed'], '')).rejects.toThrow(/scope/i);
    expect(valuesAt(node, 'billed')).toEqual([0]);
  });
});

it.each([
  ['other keys', ['billed', 'calls'], 'charge', [1, 0]],
  ['no scope', ['billed'], undefined, [1, 0]],
  ['another scope', ['billed'], 'refund', [2, 0]],
])('a region that is cut off has the event with %s', async (_, keys, scope, values) => {
  const { us, eu, link, synchronised } = await twoRegions();
  await synchronised();
  link.cut();
  const first = Date.now();
  await CONSUMERS.embedded(us, ['billed'], 'charge');
  // The earlier execution stays.
  await expect.poll(Date.now).toBeGreaterThan(first + 50);
  await CONSUMERS.sdk(eu, keys, scope);
  link.heal();
  await synchronised();
  await expect.poll(() => [us, eu].some(({ parts }) => parts.engine.ids.hasDuplicates)).toBe(false);
  await synchronised();
  expect([us, eu].map((node) => valuesAt(node, 'billed', 'calls'))).toEqual([values, values]);
});

it('with partitions, a scope holds for a hash tag', async () => {
  const node = await aNode({ partitions: 4 });
  const db = await aClient(urlOf(node));
  for (const name of ['sdk', 'http', 'redis']) {
    await CONSUMERS[name](node, [`{${name}}monday`], name);
    await CONSUMERS[name](node, [`{${name}}tuesday`], name);
    expect([await db.counter(`{${name}}monday`).value(), await db.counter(`{${name}}tuesday`).value()]).toEqual([1, 0]);
  }
});

it('a single write takes a scope, and a scope needs an id', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  for (const duplicate of [false, true])
    expect(await db.counter(`${duplicate}`).increment(1, { id: 7, scope: 'calls' })).toEqual({ duplicate });
  await expect(db.counter('k').increment(1, { scope: 'calls' })).rejects.toThrow('id must be');
  await expect(db.transaction(add(['k']), { scope: 'calls' })).rejects.toThrow('id must be');
  expect(() => node.store.transaction(add(['k']), { scope: 'calls' })).toThrow('id must be');
  const { status } = await httpTo(urlOf(node))('POST /v1/counters/k', '{"increment":1}', { 'idempotency-scope': 'a' });
  expect([status, ...valuesAt(node, 'k')]).toEqual([400, 0]);
});
