/** Following a prefix, through each interface. */
import { describe, expect, it, vi } from 'vitest';
import { Engine } from '../../src/store/engine.js';
import { finish } from '../../src/base/steps.js';
import { partitionsOf } from '../../src/node/partitions/partitioned-node.js';
import { aClient, aCluster, aNode, atTheEnd, urlOf } from '../node/nodes.js';

/** The pages of the event stream. */
async function* eventsOf(node, prefix, { cursor = '', signal }) {
  const url = `${urlOf(node).replace('ws', 'http')}/v1/changes?watch&prefix=${prefix}&cursor=${cursor}`;
  let text = '';
  for await (const part of (await fetch(url, { signal })).body.pipeThrough(new TextDecoderStream())) {
    const events = (text + part).split('\n\n');
    text = events.pop();
    for (const event of events) if (event.includes('data: ')) yield JSON.parse(event.split('data: ')[1]);
  }
}

/** Keeps a copy of the keys, as a consumer does. */
function aCopy(open, cursor, keys = new Map()) {
  const stop = new AbortController();
  const copy = { keys, cursor, resets: 0, received: [], isCurrent: false };
  const done = (async () => {
    for await (const page of open({ cursor, signal: stop.signal })) {
      if (page.reset) copy.resets++;
      if (page.reset) keys.clear();
      for (const { key, deleted, value } of page.changes) {
        copy.received.push(key);
        if (deleted) keys.delete(key);
        else keys.set(key, value);
      }
      Object.assign(copy, { cursor: page.cursor, isCurrent: !page.more });
    }
  })().catch((error) => (copy.error = error));
  copy.stop = () => (stop.abort(), done);
  atTheEnd(copy.stop);
  return copy;
}

const WAYS = [
  ['the SDK', 1, (node, db) => (options) => db.changes('p/', options)],
  ['an embedded node', 1, (node) => (options) => node.changes('p/', options)],
  ['an event stream', 1, (node) => (options) => eventsOf(node, 'p/', options)],
  ['the SDK with partitions', 4, (node, db) => (options) => db.changes('p/', options)],
  ['an event stream with partitions', 4, (node) => (options) => eventsOf(node, 'p/', options)],
];

describe.each(WAYS)('%s', (_, partitions, way) => {
  it('lists the keys, follows writes, deletions and expiry, and resumes with only what has changed', async () => {
    const node = await aNode({ partitions });
    const db = await aClient(urlOf(node));
    await Promise.all(Array.from({ length: 1200 }, (_, i) => db.register(`p/${i}`).set(i)));
    await db.register('other').set(0);
    const copy = aCopy(way(node, db));
    await expect.poll(() => [copy.keys.size, copy.isCurrent, copy.resets]).toEqual([1200, true, 1]);
    await db.collection('p/c').set('doc', { a: 1 });
    await db.counter('p/money', { scale: 2 }).increment(1.5);
    await db.set('p/set').add('x');
    await expect
      .poll(() => ['p/c:doc', 'p/money', 'p/set'].map((key) => copy.keys.get(key)))
      .toEqual([{ a: 1 }, 1.5, ['x']]);
    await Promise.all(['p/1', 'p/set', 'p/money'].map((key) => db.expire(key, 50)));
    await expect.poll(() => copy.keys.size).toBe(1200);
    await copy.stop();
    await Promise.all([db.delete('p/2'), db.register('p/3').set('new'), db.register('other').set(1)]);
    const resumed = aCopy(way(node, db), copy.cursor, copy.keys);
    await expect.poll(() => [resumed.keys.has('p/2'), resumed.keys.get('p/3')]).toEqual([false, 'new']);
    // The later removal of an expired key is a change too.
    const others = resumed.received.filter((key) => !['p/1', 'p/set', 'p/money'].includes(key));
    expect([resumed.resets, new Set(others)]).toEqual([0, new Set(['p/2', 'p/3'])]);
  });
});

it('an event stream with partitions asks each once, and lists all again if one cannot continue', async () => {
  const node = await aNode({ partitions: 4 });
  const db = await aClient(urlOf(node));
  await Promise.all(Array.from({ length: 40 }, (_, i) => db.register(`p/${i}`).set(i)));
  const requests = vi.spyOn(partitionsOf(node).requests, 'send');
  const open = (options) => eventsOf(node, 'p/', options);
  const copy = aCopy(open);
  for (const value of ['a', 'b']) {
    await db.register('p/0').set(value);
    await expect.poll(() => copy.keys.get('p/0')).toBe(value);
  }
  await copy.stop();
  expect([copy.keys.size, requests.mock.calls.length]).toEqual([40, 4]);
  await db.delete('p/1');
  const resumed = aCopy(open, copy.cursor.replace(/^[^~]*/, ''), copy.keys);
  await expect.poll(() => [resumed.keys.size, resumed.isCurrent, resumed.received.length]).toEqual([39, true, 39]);
  const damaged = await fetch(`${node.url}/v1/changes?watch&cursor=~~~nonsense`);
  expect([damaged.status, (await damaged.json()).code]).toEqual([400, 'BAD_CURSOR']);
});

it('another node says that it cannot continue, and lists everything again', async () => {
  const [us, eu] = await aCluster('us', 'eu');
  const db = await aClient([urlOf(us)]);
  await db.register('p/a').set(1, { durable: 1 });
  const { value: page } = await db.changes('p/').next();
  const { value: next } = await (await aClient(urlOf(eu))).changes('p/', { cursor: page.cursor }).next();
  expect(next).toMatchObject({ reset: true, changes: [{ key: 'p/a', type: 'register', value: 1 }] });
});

it('a reader whose changes are forgotten is told so', () => {
  const store = new Engine({ node: 'n', incarnation: 1, clock: () => 0 });
  const page = (cursor) => finish(store.feeds.page('p/', cursor));
  const { cursor } = page();
  for (const key of ['p/a', 'p/b']) store.increment(key);
  const later = page(cursor);
  expect(later.reset).toBe(false);
  store.feeds.release();
  expect([page(cursor).reset, page(later.cursor).reset]).toEqual([true, false]);
  for (const now of [0, 3_600_000]) store.feeds.closeUnused(now);
  expect(page(later.cursor).reset).toBe(true);
});

it('the iteration fails for a damaged cursor, and when the client is closed', async () => {
  const db = await aClient(urlOf(await aNode()));
  await expect(db.changes('p/', { cursor: 'nonsense' }).next()).rejects.toMatchObject({ code: 'BAD_CURSOR' });
  const pages = db.changes('p/');
  await pages.next();
  const waiting = pages.next().catch(({ code }) => code);
  await db.token();
  await db.close();
  expect(await waiting).toBe('DISCONNECTED');
});

it('a value that no page could hold is left out, and an endless prefix is refused', () => {
  const store = new Engine({ node: 'n', incarnation: 1, clock: () => 0 });
  for (let i = 0; i < 20; i++) store.map('p/large').set(`${i}`, 'x'.repeat(900_000));
  expect(finish(store.feeds.page('p/')).changes).toEqual([{ key: 'p/large', type: 'map' }]);
  expect(() => finish(store.feeds.page('p'.repeat(1025)))).toThrow(/at most 1024 characters/);
});
