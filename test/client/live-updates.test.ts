/** How updates travel: skipped for slow receivers, throttled on request, and as changes of lists. */
import { once } from 'node:events';
import { connect as connectTcp, createServer } from 'node:net';
import { describe, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { readNodeMessage } from '../../src/protocol/answer.js';
import { Op } from '../../src/protocol/methods.js';
import { blankOperation } from '../../src/protocol/operands.js';
import { BatchWriter, CLIENT_PROTOCOL, encodeHello } from '../../src/protocol/request.js';
import { aClient, aCluster, aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { receipt } from '../node/raw-client.js';

/** A proxy that counts the bytes from the node. */
async function aMeter(node) {
  const meter = { bytes: 0, url: '' };
  const server = createServer((near) => {
    const far = connectTcp(Number(new URL(urlOf(node)).port), '127.0.0.1').on(
      'data',
      (part) => (meter.bytes += part.length),
    );
    near
      .on('error', () => far.destroy())
      .pipe(far)
      .on('error', () => near.destroy())
      .pipe(near);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  atTheEnd(() => void server.close());
  return Object.assign(meter, { url: `ws://127.0.0.1:${server.address().port}` });
}

it('a receiver that confirms nothing gets no further values, and then only the latest', async () => {
  const node = await aNode();
  const socket = new WebSocket(`${urlOf(node).replace(/\/client$/, '')}/client`);
  atTheEnd(() => socket.terminate());
  const values = [];
  const handler = new Proxy(
    { subscriptionValue: (_, value) => values.push(value) },
    { get: (known, name) => known[name] ?? (() => undefined) },
  );
  socket.on('message', (bytes) => readNodeMessage(bytes, handler));
  await once(socket, 'open');
  socket.send(encodeHello({ version: CLIENT_PROTOCOL, session: 's'.repeat(16), acked: 0, isResumed: false }));
  const batch = new BatchWriter(1, 0, 0);
  batch.define(0, 'counter', 'c', {});
  batch.subscribe(1, { ...blankOperation(), code: Op.counter.value });
  socket.send(batch.finish());
  await expect.poll(() => values).toEqual([0]);
  let latest = 0;
  (await aClient(urlOf(node))).counter('c').subscribe((value) => (latest = value));
  for (let i = 1; i <= 20; i++) {
    node.store.increment('c');
    await expect.poll(() => latest, { interval: 1 }).toBe(i);
  }
  expect(values).toEqual([0, 1]);
  socket.send(receipt());
  await expect.poll(() => values).toEqual([0, 1, 20]);
});

describe('the option throttle', () => {
  it('keeps the values in between at the node, and delivers the last one', async () => {
    const node = await aNode();
    const meter = await aMeter(node);
    const [db, writer] = [await aClient(meter.url), await aClient(urlOf(node))];
    const [rare, soon] = [[], []];
    db.register('r').subscribe((value) => rare.push(value), { throttle: '1h' });
    writer.register('r').subscribe((value) => soon.push(value), { throttle: 50 });
    await expect.poll(() => rare).toEqual([undefined]);
    meter.bytes = 0;
    for (let i = 0; i < 20; i++) await writer.register('r').set(`${i}`.repeat(1000));
    await expect.poll(() => soon.at(-1)).toBe('19'.repeat(1000));
    expect([rare.length, meter.bytes < 1000]).toEqual([1, true]);
  });

  it('loses no entry of a log', async () => {
    const db = await aClient(urlOf(await aNode()));
    const seen = [];
    db.log('l').subscribeSince(({ entries }) => seen.push(...entries.map(({ value }) => value)), undefined, {
      throttle: 30,
    });
    for (let i = 0; i < 50; i++) await db.log('l').append(i);
    await expect.poll(() => seen).toEqual(Array.from({ length: 50 }, (_, i) => i));
  });

  it('must be a duration', async () => {
    const db = await aClient(urlOf(await aNode()));
    expect(() => db.counter('c').subscribe(() => undefined, { throttle: 'often' })).toThrow(
      /throttle must be a duration/,
    );
  });
});

describe.each([
  [
    'a query',
    (store, i, n) => store.collection('c').set(`a${i}`, { n, text: 'x'.repeat(500) }),
    (db, listener) => db.collection('c').subscribe(listener),
  ],
  ['a map', (store, i, n) => store.map('k').set(`a${i}`, n), (db, listener) => db.map('k').subscribe(listener)],
  ['a set', (store, i, n) => store.set('k').add(`a${i} ${n}`), (db, listener) => db.set('k').subscribe(listener)],
  [
    'a presence',
    (store, i, n) => store.presence('k').join(`a${i}`, { n }),
    (db, listener) => db.presence('k').subscribe(listener),
  ],
  [
    'a ranking',
    (store, i, n) => store.sorted('k').set(`a${i}`, n),
    (db, listener) => db.sorted('k').subscribe(listener, 500),
  ],
  [
    'a log',
    (store, i, n) => store.log('k', { cap: 500 }).append([i, n]),
    (db, listener) => db.log('k').subscribe(listener, 500),
  ],
])('a change in %s of 800 items', (_, write, subscribe) => {
  it('takes less than 100 bytes, and the listener may modify what it gets', async () => {
    const node = await aNode();
    const meter = await aMeter(node);
    for (let i = 0; i < 800; i++) write(node.store, i, 0);
    const values = [];
    subscribe(await aClient(meter.url), (value) => {
      values.push(structuredClone(value));
      for (const item of Object.values(value)) if (typeof item === 'object') item.spoilt = true;
    });
    await expect.poll(() => values.length).toBe(1);
    meter.bytes = 0;
    write(node.store, 7, 1);
    await expect.poll(() => values.length).toBe(2);
    expect(meter.bytes).toBeLessThan(100);
    const whole = await new Promise((resolve) => void aClient(urlOf(node)).then((db) => subscribe(db, resolve)));
    expect(values[1]).toEqual(whole);
  });
});

it('a followed map stays sorted, and is not sorted again when a field changes', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  const map = node.store.map('k');
  for (let i = 200; i > 0; i--) map.set(`a${i}`, i);
  let shown;
  db.map('k').subscribe((value) => (shown = value));
  for (const change of [() => map.set('a0', 0), () => map.delete('a7'), () => map.set('7', { a: 1 })]) {
    change();
    const read = await db.map('k').value();
    await expect.poll(() => JSON.stringify(shown)).toBe(JSON.stringify(read));
    expect(Object.getPrototypeOf(shown)).toBe(Object.prototype);
  }
  const sort = vi.spyOn(Array.prototype, 'sort');
  atTheEnd(() => sort.mockRestore());
  map.set('a100', 'changed');
  await expect.poll(() => shown.a100).toBe('changed');
  expect(sort.mock.contexts.filter(({ length }) => length > 200)).toEqual([]);
});

it('an edit of a long doc takes less than 100 bytes, and the listener may modify what it gets', async () => {
  const node = await aNode();
  const meter = await aMeter(node);
  const doc = node.store.doc('k');
  doc.transact((page) => {
    page.getText('body').insert(0, 'word '.repeat(10_000));
    page.getMap('files').set('logo', Uint8Array.of(1, 2));
  });
  const values = [];
  (await aClient(meter.url)).doc('k').subscribe((value) => {
    values.push(structuredClone(value));
    value.files.logo.fill(0);
    value.files.spoilt = true;
  });
  await expect.poll(() => values.length).toBe(1);
  meter.bytes = 0;
  doc.transact((page) => page.getText('body').insert(30_000, 'new '));
  await expect.poll(() => values.length).toBe(2);
  expect(meter.bytes).toBeLessThan(100);
  expect(values[1]).toEqual(doc.toJSON());
});

it('a presence reports who has joined, changed and left', async () => {
  const node = await aNode({ region: 'us', node: 'us-1' });
  const agents = node.store.presence('agents');
  agents.join('ann', 1);
  const seen = [];
  (await aClient(urlOf(node))).presence('agents').watch((changes) => seen.push(changes));
  await expect.poll(() => seen.length).toBe(1);
  agents.join('bob', 1);
  await expect.poll(() => seen.length).toBe(2);
  agents.join('bob', 2);
  agents.leave('ann');
  const member = (name, meta) => [{ member: name, meta, node: 'us-1' }];
  await expect
    .poll(() => seen)
    .toEqual([
      { joined: member('ann', 1), changed: [], left: [] },
      { joined: member('bob', 1), changed: [], left: [] },
      { joined: [], changed: member('bob', 2), left: member('ann', 1) },
    ]);
});

it('onError receives the error of its subscription, instead of the client', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  const [onError, onEvent] = [vi.fn(), vi.fn()];
  db.on('error', onEvent);
  node.store.register('k').set('text');
  db.counter('k').subscribe(() => undefined, { onError });
  await vi.waitFor(() => expect(onError).toHaveBeenCalledWith(expect.objectContaining({ code: 'TYPE_CONFLICT' })));
  expect(onEvent).not.toHaveBeenCalled();
});

it('a client learns which regions its node cannot reach', async () => {
  const [us, eu] = await aCluster('us', 'eu');
  const db = await aClient(urlOf(us));
  const events = [];
  db.on('unreachable', ({ regions }) => events.push(regions));
  expect(db.status().unreachable).toEqual([]);
  await eu.close();
  await expect.poll(() => events).toEqual([['eu']]);
  expect((await aClient(urlOf(us))).status().unreachable).toEqual(['eu']);
});

describe('money per day', () => {
  it('is counted in a window with a scale', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    const revenue = db.window('revenue', { scale: 2 });
    await Promise.all([revenue.add(0.1), revenue.add(0.2)]);
    node.store.window('revenue', { scale: 2 }).add(19.99);
    expect(await revenue.sum(0, 2 * Date.now())).toBe(20.29);
    expect((await revenue.recent(3_600_000, 3_600_000 * 1e6)).sums).toEqual([20.29]);
    await expect(revenue.add(0.001)).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
    await expect(db.window('revenue', { scale: 3 }).add(1)).rejects.toMatchObject({ code: 'CONFIG_CONFLICT' });
  });
});

it('the cap of a log is raised in all regions, and programs with the former one keep appending', async () => {
  const [us, eu] = await aCluster('us', 'eu');
  const [atUs, atEu] = [await aClient(urlOf(us), { durable: 1 }), await aClient(urlOf(eu), { durable: 1 })];
  await atUs.log('l', { cap: 2 }).append(1);
  await atEu.log('l', { cap: 2 }).append(2);
  const { cursor } = await atEu.log('l').since();
  await expect(atUs.log('l', { cap: 4 }).append(0)).rejects.toThrow(/call raiseCap\(4\) first/);
  await atUs.log('l').raiseCap(4);
  await atEu.log('l', { cap: 2 }).append(3);
  await atUs.log('l', { cap: 4 }).append(4);
  await atEu.log('l').append(5);
  for (const db of [atUs, atEu]) expect((await db.log('l').last()).map(({ value }) => value)).toEqual([2, 3, 4, 5]);
  expect(await atUs.log('l').since(cursor)).toMatchObject({
    entries: [{ value: 3 }, { value: 4 }, { value: 5 }],
    missed: false,
  });
});

it.each([
  ['entries', true],
  ['no entries', false],
])('the reader of a log with %s learns once that the data is lost', async (_, hasEntries) => {
  const first = await aNode();
  if (hasEntries) first.store.log('l').append('one');
  const { cursor } = first.store.log('l').since();
  expect(first.store.log('l').since(cursor).missed).toBe(false);
  await first.close();
  const log = (await aNode()).store.log('l');
  log.append('three');
  const page = log.since(cursor);
  expect([page.missed, log.since(page.cursor).missed]).toEqual([true, false]);
});

it('a full result gains a document that passes its last one in the same transaction', async () => {
  const node = await aNode();
  const scores = node.store.collection('scores', { indexes: ['n'] });
  for (let n = 1; n <= 200; n++) scores.set(`${n}`, { n });
  const query = { order: 'n', limit: 100 } as const;
  let shown = [];
  (await aClient(urlOf(node))).collection('scores').subscribe((entries) => (shown = entries), query);
  await expect.poll(() => shown.length).toBe(100);
  scores.delete('5');
  await expect.poll(() => shown.at(-1).id).toBe('101');
  node.store.transaction(() => {
    scores.update('101', { n: 0 });
    scores.update('150', { n: 50.5 });
  });
  await expect.poll(() => shown).toEqual(scores.find(query));
});
