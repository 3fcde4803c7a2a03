/** Without a scope, two writes are the same if they share the id and an operation, whichever interface they use. */
import { describe, expect, it } from 'vitest';
import { aClient, aNode, urlOf } from '../nodes.js';
import { RawClient } from './redis/raw-client.js';
import { twoRegions } from './redis/regions.js';
import { httpTo } from './rest/http.js';

async function http(node, line, body, id, headers = {}) {
  const answer = await httpTo(urlOf(node))(line, JSON.stringify(body), { 'idempotency-key': id, ...headers });
  if (answer.status >= 300) throw Object.assign(new Error(answer.json.code), { status: answer.status });
  return answer.headers['idempotent-replayed'] === 'true';
}

async function redis(node, id, ...lines) {
  const client = await RawClient.open(urlOf(node));
  for (const line of ['MULTI', `MG.ONCE ${id}`, ...lines]) await client.call(...line.split(' '));
  const reply = await client.call('EXEC');
  if (reply instanceof Error) throw reply;
  return reply[0] === 0;
}

const sdk = (node) => aClient(urlOf(node));
const add = (field, n) => (tx) => void tx.map('calls').increment(field, n);

/** Each adds to a field of the map `calls`, and returns whether that was a duplicate. */
const FORMS = {
  sdk: async (node, id, field, n) => (await (await sdk(node)).map('calls').increment(field, n, { id })).duplicate,
  'sdk transaction': async (node, id, field, n) =>
    (await (await sdk(node)).transaction(add(field, n), { id })).duplicate,
  embedded: async (node, id, field, n) => node.store.transaction(add(field, n), { id }).duplicate,
  http: (node, id, field, n) => http(node, `POST /v1/maps/calls/${field}`, { increment: n }, id),
  'http transaction': (node, id, field, n) =>
    http(
      node,
      'POST /v1/transaction',
      [{ method: 'POST', path: `/v1/maps/calls/${field}`, body: { increment: n } }],
      id,
    ),
  redis: (node, id, field, n) => redis(node, id, `HINCRBY calls ${field} ${n}`),
};
const PAIRS = Object.keys(FORMS).flatMap((first) => Object.keys(FORMS).map((second) => [first, second]));

async function healed({ us, eu, link, synchronised }) {
  link.heal();
  await synchronised();
  await expect.poll(() => [us, eu].some(({ parts }) => parts.engine.ids.hasDuplicates)).toBe(false);
  await synchronised();
}

describe.each(Object.keys(FORMS))('after an increment by %s', (first) => {
  it('each form skips it, refuses another amount, and counts another field or sign', async () => {
    const node = await aNode();
    for (const [second, send] of Object.entries(FORMS)) {
      const id = second.replace(' ', '-');
      expect([await FORMS[first](node, id, 'sales', 5), await send(node, id, 'sales', 5)]).toEqual([false, true]);
      await expect(send(node, id, 'sales', 6)).rejects.toThrow(/ID_REUSED|another amount/);
      expect([await send(node, id, 'sales', -3), await send(node, id, 'support', 1)]).toEqual([false, false]);
      expect(await FORMS[first](node, id, 'sales', -3)).toBe(true);
    }
    expect(node.store.map('calls').value()).toEqual({ sales: 12, support: 6 });
  });
});

it('regions that are cut apart count an operation once, and its opposite too, in each pair of forms', async () => {
  const regions = await twoRegions();
  const { us, eu, link, synchronised } = regions;
  await synchronised();
  link.cut();
  for (const [i, [first, second]] of PAIRS.entries()) {
    await FORMS[first](us, `call-${i}`, `f${i}`, 5);
    await FORMS[second](eu, `call-${i}`, `f${i}`, -3);
    await FORMS[second](eu, `call-${i}`, `f${i}`, 5);
  }
  await healed(regions);
  expect(
    us.store
      .map('calls')
      .entries()
      .map(([, n]) => n),
  ).toEqual(PAIRS.map(() => 2));
});

it('a retry may have another value, and a removal may follow under the same id', async () => {
  const node = await aNode();
  const db = await sdk(node);
  await db.register('state').set('10:00:00', { id: 'call' });
  const retries = [
    await http(node, 'PUT /v1/registers/state', '10:00:05', 'call'),
    await redis(node, 'call', 'SET state 10:00:10'),
    node.store.transaction((tx) => tx.register('state').set('10:00:15'), { id: 'call' }).duplicate,
  ];
  expect([retries, node.store.register('state').get()]).toEqual([[true, true, true], '10:00:00']);
  expect(await http(node, 'DELETE /v1/keys/state', undefined, 'call')).toBe(false);
  await db.register('state').set('again');
  expect([await redis(node, 'call', 'DEL state'), node.store.register('state').get()]).toEqual([true, 'again']);
});

it('a write with further or fewer operations is skipped, and one that differs in both ways is refused', async () => {
  const node = await aNode();
  const db = await sdk(node);
  const count = (...keys) => db.transaction((tx) => keys.forEach((key) => tx.counter(key).increment()), { id: 7 });
  await count('calls', 'customer');
  expect([await count('calls', 'customer', 'minutes'), await count('customer')]).toEqual([
    { duplicate: true },
    { duplicate: true },
  ]);
  await expect(count('calls', 'reseller')).rejects.toMatchObject({ code: 'ID_REUSED' });
  expect(await count('reseller')).toEqual({ duplicate: false });
  expect(['calls', 'customer', 'minutes', 'reseller'].map((key) => node.store.counter(key).value())).toEqual([
    1, 1, 0, 1,
  ]);
});

it('Redis and an embedded node name the writes of other types as the SDK does', async () => {
  const node = await aNode();
  const db = await sdk(node);
  node.store.bounded('b', { min: 0 }).increment(5);
  const writes = {
    'DECRBY n 25': (tx) => tx.counter('n', { scale: 2 }).decrement(0.25),
    'MG.WINDOW.ADD w 0.25 SCALE 2': (tx) => tx.window('w', { scale: 2 }).add(0.25),
    'MG.BOUNDED.DECR b 5': (tx) => tx.bounded('b').decrement(5),
    'MG.LOG.APPEND l x': (tx) => tx.log('l').append('x'),
    'HSET h f v': (tx) => tx.map('h').set('f', 'v'),
    'HDEL h f': (tx) => tx.map('h').delete('f'),
    'SADD s e': (tx) => tx.set('s').add('e'),
    'ZADD z GT 3 m': (tx) => tx.sorted('z').set('m', 3),
    'ZADD z INCR 1.5 m': (tx) => tx.sorted('z').increment('m', 1.5),
    'RPUSH q x': (tx) => tx.list('q').append('x'),
    'LPUSH q x': (tx) => tx.list('q').prepend('x'),
    'XADD x * a b': (tx) => tx.stream('x').append({ a: 'b' }),
    'DEL s': (tx) => tx.set('s').clear(),
  };
  for (const [line, write] of Object.entries(writes)) {
    const work = (tx) => void write(tx);
    const first = await db.transaction(work, { id: 'e' });
    const again = [node.store.transaction(work, { id: 'e' }).duplicate, await redis(node, 'e', line)];
    expect([line, first.duplicate, ...again]).toEqual([line, false, true, true]);
  }
});

it('an overwrite over HTTP opens no session, and its retry passes the condition that it has broken', async () => {
  const node = await aNode();
  const create = (id) => http(node, 'PUT /v1/registers/lock?ttl=1h', 'ann', id, { 'if-none-match': '*' });
  expect([await create('first'), await create('first')]).toEqual([false, true]);
  await expect(create('second')).rejects.toMatchObject({ status: 412 });
  expect(node.parts.engine.reservedNames('session/')).toEqual([]);
});

it('regions that are cut apart keep one of the items that Redis adds, but each one that it moves', async () => {
  const regions = await twoRegions();
  const { us, eu, link, synchronised } = regions;
  await synchronised();
  link.cut();
  for (const [i, node] of [us, eu].entries()) {
    await redis(node, 'add', 'RPUSH list a b', 'XADD stream * order 7');
    node.store.list('jobs').append(`job ${i}`);
    await redis(node, 'move', 'LMOVE jobs running LEFT RIGHT');
  }
  await healed(regions);
  const { store } = us;
  expect([store.list('list').values(), store.stream('stream').size(), store.list('running').size()]).toEqual([
    ['a', 'b'],
    1,
    2,
  ]);
});

it.each([
  ['a pop', ['SPOP todo']],
  ['a script', ["EVAL redis.call('SPOP',KEYS[1]) 1 todo"]],
])('an item stays that was added beside %s, which removes another element in each region', async (_, removal) => {
  const regions = await twoRegions();
  const { us, eu, link, synchronised } = regions;
  await synchronised();
  link.cut();
  for (const [i, node] of [us, eu].entries()) {
    node.store.set('todo').add(`job${i}`);
    await redis(node, 'tick', `RPUSH ready job${i}`, ...removal);
    await redis(node, 'end', 'RPUSH ended call', 'SREM active call');
  }
  await healed(regions);
  expect([us.store.list('ready').size(), us.store.list('ended').size()]).toEqual([2, 1]);
});

it('other fields, other scripts and other amounts make other writes', async () => {
  const node = await aNode();
  const calls = (await sdk(node)).collection('cases');
  await calls.set('c1', { state: 'ringing' });
  for (const changes of [{ state: 'up' }, { agent: 'ann' }, { state: 'late' }])
    await calls.update('c1', changes, { id: 1 });
  await http(node, 'POST /v1/maps/m', { assign: { a: 1 } }, '1');
  await http(node, 'POST /v1/maps/m', { assign: { b: 2 } }, '1');
  expect(await redis(node, 1, 'HSET m a 3')).toBe(true);
  for (const command of ['DECR', 'INCR', 'DECR'])
    await redis(node, 1, `EVAL redis.call('${command}',KEYS[1]) 1 balance`);
  expect([await calls.get('c1'), node.store.map('m').value(), node.store.counter('balance').value()]).toEqual([
    { state: 'up', agent: 'ann' },
    { a: 1, b: 2 },
    0,
  ]);
  await FORMS.embedded(node, 'charge', 'cents', 160);
  await expect(FORMS.embedded(node, 'charge', 'cents', 206)).rejects.toMatchObject({ code: 'ID_REUSED' });
});
