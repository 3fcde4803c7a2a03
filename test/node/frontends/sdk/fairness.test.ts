/** Tests that the work of one client is interrupted for others, by the order of answers instead of time. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { describe, expect, it, vi } from 'vitest';
import * as Y from 'yjs';
import type { TypeName } from '../../../../src/crdt/crdt.js';
import { ClientRequests } from '../../../../src/node/frontends/sdk/requests.js';
import { TurnQueue } from '../../../../src/node/runtime/turn-queue.js';
import { Op } from '../../../../src/protocol/methods.js';
import type { Operation } from '../../../../src/protocol/operands.js';
import { type Engine, engineOf } from '../../../../src/store/engine.js';
import { Register } from '../../../../src/store/data-types/handles/register.js';
import { aClient, aNode, atTheEnd, urlOf } from '../../nodes.js';
import { operation, RawClient } from '../../raw-client.js';
import { RawClient as RedisClient } from '../redis/raw-client.js';

/** Returns the number of answers to the busy client before the first answer to the other one. */
async function overtakes(busy: RawClient, other: RawClient): Promise<number> {
  other.send(1, (batch) => {
    batch.define(0, 'counter', 'c', {});
    batch.write(operation(Op.counter.increment, 0, { n: 1 }));
  });
  await other.hears('writesDone');
  return busy.of('readDone').length;
}

/** Lets a time pass with each look at the clock, so that all work seems to take long. */
function slowDown(ms: number): void {
  let now = performance.now();
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => (now += ms));
  atTheEnd(() => clock.mockRestore());
}

it('many clients that subscribe at the same time do so in several turns of the event loop', async () => {
  const node = await aNode();
  const keys = 50;
  const ids = Array.from({ length: 20 }, (_, i) => `the-session-of-client-number-${i}`);
  const clients = await Promise.all(ids.map((id) => RawClient.to(urlOf(node), 0, id)));
  // Each client takes less than its share of a turn.
  slowDown(0.02);
  for (const [c, client] of clients.entries())
    client.send(1, (batch) => {
      for (let i = 0; i < keys; i++) {
        batch.define(i, 'counter', `calls of customer ${c} today/${i}`, {});
        batch.subscribe(i, operation(Op.counter.value, i));
      }
    });
  let most = 0;
  for (let before = 0; before < keys * clients.length;) {
    await new Promise(setImmediate);
    const { topics } = node.status().clients;
    most = Math.max(most, topics - before);
    before = topics;
  }
  expect(most).toBeLessThan((keys * clients.length) / 2);
  await Promise.all(clients.map((client) => client.hears('subscriptionValue', keys)));
});

it.each<[string, (url: string) => Promise<() => Promise<unknown>>]>([
  [
    'HTTP',
    async (url) => {
      const socket = connect(Number(new URL(url).port), '127.0.0.1');
      atTheEnd(() => void socket.destroy());
      const read = (): Promise<unknown> => {
        socket.write('GET /v1/registers/key HTTP/1.1\r\nhost: localhost\r\n\r\n');
        return once(socket, 'data');
      };
      await read();
      return read;
    },
  ],
  [
    'Redis',
    async (url) => {
      const client = await RedisClient.open(url);
      await client.call('PING');
      return () => client.call('GET', 'key');
    },
  ],
])('many connections whose %s requests are slow are served in several turns of the event loop', async (_, open) => {
  const node = await aNode();
  node.store.register('key').set({ is: 'slow' });
  const reads = await Promise.all(Array.from({ length: 20 }, () => open(urlOf(node))));
  let [now, count, most] = [performance.now(), 0, 0];
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now);
  const slow = vi.spyOn(Register.prototype, 'lazyGet').mockImplementation(() => {
    now += 4;
    most = Math.max(most, ++count);
    setImmediate(() => (count = 0));
    return 'value';
  });
  atTheEnd(() => [clock, slow].forEach((spy) => spy.mockRestore()));
  await Promise.all(reads.map((read) => read()));
  expect([slow.mock.calls.length, most < 10]).toEqual([20, true]);
});

describe('a client with many requests in one message', () => {
  it('receives its answers in order, while others receive theirs in between', async () => {
    const node = await aNode();
    for (let i = 0; i < 1_000; i++) node.store.increment(`key/${i}`);
    const busy = await RawClient.to(urlOf(node));
    const other = await RawClient.to(urlOf(node), 0, 'another-session-of-some-length');
    const reads = 50;
    busy.send(1, (batch) => {
      batch.define(0, 'register', ' ', {});
      batch.define(1, 'counter', 'sum', {});
      for (let i = 0; i < reads; i++) {
        batch.write(operation(Op.counter.increment, 1, { n: 1 }));
        batch.read(i, operation(Op.store.keys, 0, { value: 'key/', n: 1_000 }));
      }
    });
    expect(await overtakes(busy, other)).toBeLessThan(reads);
    await busy.hears('readDone', reads);
    expect(busy.of('readDone').map(([, id]) => id)).toEqual(Array.from({ length: reads }, (_, i) => i));
    const results = busy.of('writesDone') as [string, number, number][];
    expect(results.length).toBeGreaterThan(1);
    expect(results.flatMap(([, from, to]) => Array.from({ length: to - from + 1 }, (_, i) => from + i))).toEqual(
      Array.from({ length: reads }, (_, i) => i + 1),
    );
    expect(node.store.counter('sum').value()).toBe(reads);
  });

  it('waits for its large document without delaying others', async () => {
    const node = await aNode();
    const page = new Y.Doc();
    const operations = 20_000;
    page.transact(() => {
      for (let i = 0; i < operations; i++) page.getArray('rows').insert(0, [new Y.Map()]);
    });
    const busy = await RawClient.to(urlOf(node));
    const other = await RawClient.to(urlOf(node), 0, 'another-session-of-some-length');
    busy.send(1, (batch) => {
      batch.define(0, 'doc', 'page', {});
      batch.write(operation(Op.doc.apply, 0, { value: Y.encodeStateAsUpdate(page) }));
      batch.read(1, operation(Op.doc.json, 0));
    });
    expect(await overtakes(busy, other)).toBe(0);
    await busy.hears('readDone');
    const [[, , json]] = busy.of('readDone') as [[string, number, { readonly rows: unknown[] }]];
    expect([json.rows.length, busy.of('writesDone')]).toEqual([operations, [['writesDone', 1, 1]]]);
  });

  it('receives answers although a large value to which it subscribes changes constantly', async () => {
    const node = await aNode();
    const members = engineOf(node.store).set('members');
    for (let i = 0; i < 5000; i++) members.add(`${i}`);
    const client = await RawClient.to(urlOf(node));
    slowDown(1);
    let isAnswered = false;
    const change = (): void => {
      if (isAnswered) return;
      members.add(`new ${members.size()}`);
      setImmediate(change);
    };
    change();
    client.send(1, (batch) => {
      batch.define(0, 'set', 'members', {});
      batch.subscribe(1, operation(Op.set.values, 0));
    });
    await client.hears('subscriptionList');
    client.send(1, (batch) => {
      batch.define(1, 'counter', 'c', {});
      batch.read(2, operation(Op.counter.value, 1));
    });
    await client.hears('readDone');
    isAnswered = true;
    expect(client.of('readDone')).toEqual([['readDone', 2, 0]]);
  });

  it('pauses between large writes', async () => {
    const node = await aNode();
    const busy = await RawClient.to(urlOf(node));
    const writes = 12;
    slowDown(2);
    busy.send(1, (batch) => {
      batch.define(0, 'register', 'r', {});
      for (let i = 0; i < writes; i++) batch.write(operation(Op.register.set, 0, { value: 'x'.repeat(100_000) }));
      batch.ping();
    });
    await busy.hears('pong');
    expect(busy.of('writesDone').length).toBeGreaterThan(1);
  });

  it('pauses between slow reads that end in their first step', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    const read = vi.spyOn(ClientRequests.prototype, 'read');
    const pauses = vi.spyOn(TurnQueue.prototype, 'add');
    atTheEnd(() => void vi.restoreAllMocks());
    slowDown(3);
    await Promise.all([1, 2, 3].map(() => db.collection('jobs').count()));
    expect(pauses.mock.invocationCallOrder[0]).toBeLessThan(read.mock.invocationCallOrder[1]!);
  });

  it('pauses between small messages that arrive together', async () => {
    const node = await aNode();
    const busy = await RawClient.to(urlOf(node));
    const other = await RawClient.to(urlOf(node), 0, 'another-session-of-some-length');
    const messages = 500;
    busy.send(1, (batch) => batch.define(0, 'counter', 'c', {}));
    slowDown(1);
    for (let i = 0; i < messages; i++) busy.send(1 + i, (batch) => batch.read(i, operation(Op.counter.value, 0)));
    expect(await overtakes(busy, other)).toBeLessThan(messages / 2);
    await busy.hears('readDone', messages);
  });

  it('receives signs of life during a long operation', async () => {
    const node = await aNode();
    node.store.doc('page').transact((page) => {
      for (let i = 0; i < 20_000; i++) page.getArray('rows').insert(0, [new Y.Map()]);
    });
    const client = await RawClient.to(urlOf(node));
    slowDown(1);
    client.send(1, (batch) => {
      batch.define(0, 'doc', 'page', {});
      batch.read(1, operation(Op.doc.json, 0));
    });
    await client.hears('readDone');
    expect(client.of('pong').length).toBeGreaterThan(1);
  });

  const elements = Array.from({ length: 20_000 }, (_, i) => `element ${i}`);
  const entries = elements.map((name, i) => [name, i]);
  const scored = elements.map((member, score) => ({ member, score }));

  it.each<[string, TypeName, (store: Engine) => void, number, Partial<Operation>, unknown[]]>([
    ['the elements of a set', 'set', fill((s, e) => s.set('k').add(e)), Op.set.values, {}, elements],
    ['the fields of a map', 'map', fill((s, e, i) => s.map('k').set(e, i)), Op.map.fields, {}, elements],
    ['the entries of a map', 'map', fill((s, e, i) => s.map('k').set(e, i)), Op.map.entries, {}, entries],
    [
      'a range of a sorted set',
      'sorted',
      fill((s, e, i) => s.sorted('k').set(e, i)),
      Op.sorted.range,
      { n: 0, at: 20_000 },
      scored,
    ],
    [
      'the top of a sorted set',
      'sorted',
      fill((s, e, i) => s.sorted('k').set(e, i)),
      Op.sorted.top,
      { n: 20_000 },
      scored.toReversed(),
    ],
  ])('reads %s completely', async (_, type, prepare, code, operands, expected) => {
    const node = await aNode();
    prepare(engineOf(node.store));
    const busy = await RawClient.to(urlOf(node));
    busy.send(1, (batch) => {
      batch.define(0, type, 'k', {});
      batch.read(1, operation(code, 0, operands));
    });
    await busy.hears('readDone');
    const [[, , answer]] = busy.of('readDone') as [[string, number, unknown[]]];
    expect(answer).toEqual(expected);
  });

  function fill(write: (store: Engine, element: string, i: number) => void): (store: Engine) => void {
    return (store) => elements.forEach((element, i) => write(store, element, i));
  }

  it.each<[string, TypeName, (store: Engine) => void, number]>([
    ['a set', 'set', fill((s, e) => s.set('k').add(e)), Op.set.clear],
    ['a map', 'map', fill((s, e) => s.map('k').enable(e)), Op.map.clear],
    ['a set within a map', 'map', fill((s, e) => s.map('k').add('field', e)), Op.map.clear],
    ['a sorted set', 'sorted', fill((s, e, i) => s.sorted('k').set(e, i)), Op.store.delete],
  ])('clears %s before its next request', async (_, type, prepare, code) => {
    const node = await aNode();
    prepare(engineOf(node.store));
    const busy = await RawClient.to(urlOf(node));
    busy.send(1, (batch) => {
      batch.define(0, type, 'k', {});
      batch.write(operation(code, 0));
      batch.read(1, operation(Op.store.keys, 0, { value: 'k', n: 10 }));
    });
    await busy.hears('readDone');
    expect([busy.of('readDone'), busy.of('writesDone')]).toEqual([[['readDone', 1, []]], [['writesDone', 1, 1]]]);
  });

  it('gets all keys, in pages', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    for (let i = 0; i < 4_500; i++) node.store.increment(`key/${String(i).padStart(5, '0')}`);
    node.store.increment('other');
    const all = await db.keys('key/');
    expect([all.length, all[0], all.at(-1)]).toEqual([4_500, 'key/00000', 'key/04499']);
    expect(await db.keys('key/', { after: 'key/00009', limit: 2 })).toEqual(['key/00010', 'key/00011']);
    expect(await db.keys('', { limit: 0 })).toEqual([]);
  });
});
