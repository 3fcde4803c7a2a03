/** Conditions, unique values and takes have one winner, through each interface. */
import { describe, expect, it } from 'vitest';
import type { MerganserNode } from '../../../src/node/index.js';
import { aClient, aNode, urlOf } from '../nodes.js';
import { claim, outcomeOf, outcomesOf, regions } from './cluster.js';

const ascending = (a, b) => a - b;
const ALL = ['ap', 'eu', 'us'] as const;
const ONE_WINS = ['VERSION_CHANGED', 'VERSION_CHANGED', 'done'];

function request(url: string, method: string, path: string, body?: unknown, headers = {}) {
  return fetch(`${url.replace('ws:', 'http:')}/v1/${path}`, { method, headers, body: JSON.stringify(body) });
}

async function clientsOf(partitions: number) {
  const nodes: MerganserNode[] = [];
  for (const region of ALL) {
    nodes.push(await aNode({ region, node: `${region}-1`, partitions, join: nodes.map(urlOf) }));
    await nodes.at(-1)!.ready();
  }
  const clients = await Promise.all(nodes.map((node) => aClient(urlOf(node))));
  return {
    client: (region: (typeof ALL)[number]) => clients[ALL.indexOf(region)]!,
    converged: () => Promise.all(clients.map((db) => db.settled())),
  };
}

describe.each([1, 4])('with %i partitions', (partitions) => {
  it('one of three compare-and-sets wins, and its node shows the write at once', async () => {
    const cluster = await clientsOf(partitions);
    for (let round = 0; round < 5; round++) {
      const key = `case/{${round}}`;
      await cluster.client('eu').map(key).assign({ agent: 'none' });
      // The other nodes do not have this version yet.
      const version = await cluster.client('eu').version(key);
      await (round % 2 === 0 ? cluster.converged() : undefined);
      const takes = (round % 2 === 0 ? ALL : (['eu', 'eu', 'eu'] as const)).map(async (agent) => {
        const db = cluster.client(agent);
        await db.transaction((tx) => tx.map(key).assign({ agent }), { if: { [key]: version } });
        expect(await db.map(key).get('agent')).toBe(agent);
      });
      expect(await outcomesOf(takes)).toEqual(ONE_WINS);
    }
  });

  it('three takes collect an amount once', async () => {
    const cluster = await clientsOf(partitions);
    await cluster.client('eu').counter('due', { scale: 2 }).increment(10);
    await cluster.converged();
    const amounts = await Promise.all(ALL.map((region) => cluster.client(region).counter('due', { scale: 2 }).take()));
    expect(amounts.sort(ascending)).toEqual([0, 0, 10]);
  });
});

it('a unique value is registered once, also in a list, a part of an index and a transaction', async () => {
  const cluster = await regions(ALL, { oneWayMs: 5 });
  const policy = { unique: ['email', 'phones[]', ['team', 'seat']] };
  const users = ALL.map((region) => cluster.client(region).collection('users', policy));
  await Promise.all(users.map((each, i) => each.set(`u${i}`, { team: 'a', seat: i })));
  await cluster.converged();
  const races = [
    users.map((each) => each.add({ email: 'ann@example.com' })),
    users.map((each, i) => each.add({ phones: [`own ${i}`, 'shared'] })),
    users.map((each, i) => each.update(`u${i}`, { seat: 7 })),
    ALL.map((region) => cluster.client(region).transaction((tx) => tx.collection('users').set(region, { email: 'b' }))),
  ];
  for (const outcomes of await Promise.all(races.map(outcomesOf)))
    expect(outcomes).toEqual(['UNIQUE_VIOLATION', 'UNIQUE_VIOLATION', 'done']);
  expect(await users[0]!.update('missing', { email: 'c' })).toBe(false);
});

it('conditions, unique values and takes over HTTP have one winner, and a retry gets the first reply', async () => {
  const cluster = await regions(ALL, { oneWayMs: 5 });
  await cluster
    .client('eu')
    .collection('users')
    .configure({ unique: ['email'] });
  await cluster.client('eu').counter('due').increment(5);
  await cluster.converged();
  const race = (method: string, path: string, body: unknown, headers = {}) =>
    Promise.all(
      ALL.map((region) => request(cluster.url(region), method, path, body, { ...headers, 'idempotency-key': region })),
    );
  const statuses = (responses: Response[]) => responses.map(({ status }) => status).sort(ascending);
  expect(statuses(await race('PUT', 'registers/lock', 1, { 'if-none-match': '*' }))).toEqual([204, 412, 412]);
  expect(statuses(await race('PUT', 'registers/lock', 1, { 'if-none-match': '*' }))).toEqual([204, 412, 412]);
  const etag = (await request(cluster.url('ap'), 'GET', 'registers/lock')).headers.get('etag')!;
  expect(statuses(await race('DELETE', 'registers/lock', undefined, { 'if-match': etag }))).toEqual([204, 412, 412]);
  const [first, again] = [
    await race('POST', 'collections/users', { email: 'a' }),
    await race('POST', 'collections/users', { email: 'a' }),
  ];
  expect(statuses(first)).toEqual([201, 409, 409]);
  expect(again.map(({ headers }) => headers.get('location'))).toEqual(
    first.map(({ headers }) => headers.get('location')),
  );
  const amounts = await Promise.all((await race('POST', 'counters/due', { take: true })).map((one) => one.text()));
  expect(amounts.map(Number).sort(ascending)).toEqual([0, 0, 5]);
});

it('a node that is cut off refuses, and goes on with what is plain or local', async () => {
  const cluster = await regions(ALL);
  const db = cluster.client('ap');
  const [users, guests] = [
    db.collection('users', { unique: ['email'] }),
    db.collection('guests', { unique: ['email'], local: true }),
  ];
  await users.set('ann', { email: 'a', name: 'A' });
  await db.counter('due').increment(5);
  cluster.cut('ap');
  await expect
    .poll(() => cluster.node('ap').status().decisions?.obstacle)
    .toMatch(/eu, us of the voters ap, eu, us cannot/);
  expect(await outcomesOf([claim(db, 'a'), users.set('bob', { email: 'b' }), db.counter('other').take()])).toEqual(
    Array(3).fill('NO_DECIDER'),
  );
  expect(await outcomeOf(users.set('eve', { email: 'a' }))).toBe('UNIQUE_VIOLATION');
  const put = (query: string) => request(cluster.url('ap'), 'PUT', `registers/b${query}`, 1, { 'if-none-match': '*' });
  expect([(await put('')).status, (await put('?local')).status, (await put('?local')).status]).toEqual([503, 204, 412]);

  await claim(db, 'a', 'mine', { local: true });
  await guests.set('bob', { email: 'b' });
  expect(await guests.policy()).toMatchObject({ local: [['email']] });
  expect(await db.counter('due').take({ local: true })).toBe(5);
  expect([await users.update('ann', { name: 'B' }), await users.delete('ann')]).toEqual([true, true]);
  await claim(cluster.client('eu'), 'c');
});

it('only the later writes to the same keys wait for a decided write, and keep their order', async () => {
  const cluster = await regions(ALL, { oneWayMs: 100 });
  const db = cluster.client('eu');
  const order: string[] = [];
  const write = (tx: Pick<typeof db, 'register' | 'counter'>) =>
    void [tx.register('a').set('first'), tx.counter('n').increment()];
  const calls = {
    decided: db.transaction(write as never, { if: { a: '0' } }),
    same: db.register('a').set('second'),
    addition: db.counter('n').increment(),
    other: db.register('b').set(1),
    read: db.register('a').get(),
  };
  await Promise.all(Object.entries(calls).map(([name, call]) => call.then(() => order.push(name))));
  expect(order.slice(3).sort()).toEqual(['decided', 'same']);
  expect([await db.register('a').get(), await db.counter('n').value()]).toEqual(['second', 2]);
});

it('a client with exactlyOnce keeps the order of its increments and takes', async () => {
  const cluster = await regions(ALL, { oneWayMs: 5 });
  const due = cluster.client('eu', { exactlyOnce: true }).counter('due');
  const [, first, , second] = await Promise.all([due.increment(1), due.take(), due.increment(2), due.take()]);
  expect([first, second, await due.value()]).toEqual([1, 2, 0]);
});

it('a debit in a decided transaction spends the rights of its own node, or is refused for good', async () => {
  const cluster = await regions(ALL);
  const limits = { min: 0, initial: 90 };
  const buy = (key: string, n: number, timeoutMs: number) =>
    cluster.client('us').transaction((tx) => void [tx.register(key).set(n), tx.bounded('stock', limits).decrement(n)], {
      if: { [key]: '0' },
      timeoutMs,
    });
  expect(await outcomeOf(buy('a', 10, 30_000))).toBe('done');
  expect(await outcomeOf(buy('b', 500, 500))).toBe('INSUFFICIENT_RIGHTS');
  await cluster.converged();
  expect([cluster.node('eu').store.bounded('stock', limits).value(), cluster.node('eu').store.type('b')]).toEqual([
    80,
    undefined,
  ]);
});

it('an embedded node refuses synchronous conditions in a cluster, and waits for them in node.transaction', async () => {
  const cluster = await regions(ALL, { oneWayMs: 5 });
  const { store } = cluster.node('eu');
  store.collection('users', { unique: ['email'] });
  store.counter('due').increment(5);
  await cluster.converged();
  const calls = [
    () => store.transaction(() => 1, { if: { a: '0' } }),
    () => store.collection('users').add({ email: 'a' }),
    () => store.counter('due').take(),
  ];
  for (const call of calls) expect(call).toThrow(expect.objectContaining({ code: 'NEEDS_DECISION' }));
  expect(
    store.transaction((tx) => tx.collection('users').add({ email: 'local' }), { if: { a: '0' }, local: true }),
  ).toBeTypeOf('string');

  const nodes = ALL.map((region) => cluster.node(region));
  expect(
    await outcomesOf(nodes.map((node) => node.transaction((tx) => tx.register('a').set(1), { if: { a: '0' } }))),
  ).toEqual(ONE_WINS);
  const added = await outcomesOf(
    nodes.map((node) => node.transaction((tx) => tx.collection('users').add({ email: 'a' }))),
  );
  expect(added).toEqual(['UNIQUE_VIOLATION', 'UNIQUE_VIOLATION', 'done']);
  expect(
    (await Promise.all(nodes.map((node) => node.transaction((tx) => tx.counter('due').take())))).sort(ascending),
  ).toEqual([0, 0, 5]);
  const twice = await Promise.all(
    nodes.map((node) => node.transaction((tx) => tx.register('b').set(1), { if: { b: '0' }, id: 'b' })),
  );
  expect(twice.map(({ duplicate }) => duplicate).sort(ascending)).toEqual([false, true, true]);
});
