/**
 * Compares the client for web pages with that for Node.js. Its build drops code
 * (scripts/browser.config.ts), which must change nothing that an application sees.
 */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { Collection } from '../../src/client/collection.js';
import * as forNode from '../../src/client/index.js';
import { Waiters } from '../../src/store/features/collections/waiters.js';
import { engineOf } from '../../src/store/engine.js';
import { Homes } from '../../src/store/features/collections/homes.js';
import { root } from '../example-code.js';
import { aCluster, aFolder, aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { DATABASE, type Kind, type Method, SUBJECTS } from './methods.js';
import { Wire } from './wire.js';

type Methods = Readonly<Record<string, (...given: unknown[]) => unknown>>;

const forPages = (await import(join(root, 'dist/browser/client.js'))) as typeof forNode;

/** In a browser, an error without a listener is not thrown. */
class PageSocket extends WebSocket {
  constructor(url: string) {
    super(url);
    this.on('error', () => undefined);
  }
}

beforeAll(() => void vi.stubGlobal('WebSocket', PageSocket));
afterAll(() => void vi.unstubAllGlobals());

/** Runs a program with each client, at a node of its own. Returns both results. */
function withBoth<T>(program: (db: forNode.Database) => Promise<T>): Promise<T[]> {
  return Promise.all(
    [forPages, forNode].map(async ({ connect }) => {
      const unlimited = { timeout: Infinity, connectTimeout: Infinity };
      const db = await connect(urlOf(await aNode({ node: 'n' })), { ...unlimited, read: 'session', exactlyOnce: true });
      atTheEnd(() => db.close());
      db.on('error', () => undefined);
      return program(db);
    }),
  );
}

/** A valid argument, with every option that it can have. */
function example({ good, fields }: Kind): unknown {
  if (fields === undefined) return good;
  const limits: Readonly<Record<string, unknown>> = { timeout: Infinity, signal: new AbortController().signal };
  return Object.fromEntries(Object.entries(fields).map(([name, kind]) => [name, limits[name] ?? example(kind)]));
}

/** Calls each method. Returns the kind of each result, or the code of the error. Results themselves contain times and ids. */
async function callAll(subject: object, methods: Readonly<Record<string, Method>>): Promise<string[]> {
  const outcomes: string[] = [];
  for (const [name, kinds] of Object.entries(methods)) {
    try {
      const result = await (subject as Methods)[name]!(...kinds.map(example));
      outcomes.push(`${name}: ${typeof result}`);
    } catch (error) {
      outcomes.push(`${name}: ${(error as forNode.MerganserError).code}`);
    }
  }
  return outcomes;
}

it('has all exports', () => {
  expect(Object.keys(forPages).toSorted()).toEqual(Object.keys(forNode).toSorted());
});

it('has every method and option of the database and its handles', async () => {
  const [inPage, inNode] = await withBoth(async (db) => [
    await callAll(db, DATABASE),
    ...(await Promise.all(Object.entries(SUBJECTS).map(([key, { open, methods }]) => callAll(open(db, key), methods)))),
    Object.keys(db.status()),
    Object.keys(db.status().connected ?? {}),
  ]);
  expect(inPage).toEqual(inNode);
});

it('refuses a second object of options, and options for a collection in a transaction', async () => {
  const [inPage, inNode] = await withBoth(async (db) => {
    const [calls, snapshot] = [db.collection('calls'), await db.snapshot()];
    const call = (subject: object, name: string, ...operands: unknown[]): unknown =>
      (subject as Methods)[name]!(...operands, { timeout: Infinity }, { durable: 1 });
    const mistakes = [
      () => call(calls, 'set', 'c1', { state: 'up' }),
      () => call(calls, 'delete', 'c1'),
      () => call(db.counter('c'), 'increment', 1),
      () => call(db.register('r'), 'set', 1),
      () => call(db.register('r'), 'subscribe', () => undefined),
      () => call(db, 'log', 'l'),
      () => call(db, 'delete', 'c'),
      () => call(db, 'transaction', () => undefined),
      () => call(snapshot, 'keys', ''),
      () => db.transaction((tx) => void call(tx, 'collection', 'calls')),
    ];
    const codes = mistakes.map((mistake) =>
      Promise.resolve()
        .then(mistake)
        .catch((error: forNode.MerganserError) => error.code),
    );
    return [new Set(await Promise.all(codes)), await db.keys()];
  });
  expect(inNode).toEqual([new Set(['BAD_ARGUMENT']), []]);
  expect(inPage).toEqual(inNode);
});

it('has the same results for collections, transactions and snapshots', async () => {
  const [inPage, inNode] = await withBoth(async (db) => {
    const calls = db.collection('calls', { indexes: ['state'], ttl: 60_000 });
    const changes: unknown[] = [];
    await calls.set('c1', { state: 'queued', legs: [{ seconds: 0.1 }], audio: Uint8Array.of(1) });
    await new Promise((resolve) => void calls.watch({ state: 'queued' }, (all) => resolve(changes.push(all))));
    const first = changes[0];
    const snapshot = await db.snapshot();
    await db.transaction((tx) => tx.collection('calls').update('c1', { legs: undefined }), { if: { other: '0' } });
    return [
      first,
      await snapshot.collection('calls').get('c1'),
      await calls.find({ state: 'queued', order: 'state', limit: 1 }),
      await calls.keys('c', { limit: 1 }),
      await calls.take({ state: 'queued' }, { set: { state: 'up' }, atLeastOnce: true }),
      await calls.policy(),
      await calls.delete('c1'),
    ];
  });
  expect(inPage).toEqual(inNode);
});

it('sends the same operands for every method of a collection', async () => {
  const [inPage, inNode] = await withBoth(async (db) => {
    const calls = db.collection('calls');
    const outcomes: unknown[] = [];
    // The names of the full client, so that a new method is included.
    for (const name of Object.getOwnPropertyNames(Collection.prototype)) {
      if (/^(?:constructor|promised|subscribe|watch)/.test(name)) continue;
      for (const operands of [[], ['c1'], [{}], ['c1', { state: 'up' }]]) {
        const call = () => (calls as unknown as Methods)[name]!(...operands);
        const outcome = name === 'totals' ? (async () => await call().value())() : (call() as Promise<unknown>);
        outcomes.push([name, await outcome.then((result) => typeof result, String)]);
      }
    }
    return outcomes;
  });
  expect(inPage).toEqual(inNode);
});

it('restores its last policy at a node that has restarted without its data', async () => {
  const node = await aNode();
  const url = urlOf(node);
  const db = await forPages.connect(url, { timeout: Infinity, connectTimeout: Infinity });
  atTheEnd(() => db.close());
  const pages = db.collection('pages', { indexes: ['old'] });
  await pages.configure({ indexes: ['site'] });
  await node.close();
  await aNode({ listen: new URL(url).host });
  expect(await pages.policy()).toEqual({ indexes: [['site']] });
});

it('tells whether a rejected write may be done', async () => {
  const errors = await withBoth(async (db) => {
    await db.close();
    return db
      .counter('calls')
      .increment()
      .catch((error: unknown) => error);
  });
  for (const error of errors) expect(error).toHaveProperty('mayBeDone', false);
});

it('reads the operands of a registered type, and ends if its node lacks the type', async () => {
  const offer = { code: 208, takes: 'integer', operandNames: ['price'], defaultOperand: 1 } as const;
  // The node does not share the table of types with this build.
  forPages.registerClientType({ name: 'lowest', tag: 64, writes: { offer } });
  const db = await forPages.connect(urlOf(await aNode()), { timeout: Infinity, connectTimeout: Infinity });
  atTheEnd(() => db.close());
  const outcome = new Promise((resolve) => {
    db.on('error', resolve);
    db.on('reconnecting', resolve);
  });
  const price = db.open('lowest', 'price');
  await expect(price['offer']?.('4')).rejects.toThrow('price must be a safe integer');
  const offered = price['offer']?.().catch((error: unknown) => error);
  expect(await outcome).toHaveProperty('code', 'UNKNOWN_TYPE');
  expect(await offered).toHaveProperty('code', 'UNKNOWN_TYPE');
});

it('checks the changes of take with the schema', async () => {
  const validate = (value: unknown): { value: object } | { issues: { message: string }[] } =>
    'state' in (value as object) ? { value: value as object } : { issues: [{ message: 'state is missing' }] };
  const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const;
  const outcomes = await withBoth(async (db) => {
    const calls = db.collection<{ state?: string | undefined }>('calls', { schema });
    await calls.set('c1', { state: 'queued' });
    return calls.take({}, { set: { state: undefined } }).catch((error: forNode.MerganserError) => error.code);
  });
  expect(outcomes).toEqual(['BAD_VALUE', 'BAD_VALUE']);
});

it('refuses mistakes at the same moment, and with the same words', async () => {
  const mistakes: ((db: forNode.Database) => unknown)[] = [
    (db) => db.log('a', { cap: 0 }),
    (db) => db.log('a', { cpa: 1 } as never),
    (db) => db.window('a', { bucket: 1, keep: 1e9 }),
    (db) => db.counter('a').increment(1, { timeuot: 1 } as never),
    (db) => db.collection('a').watch((() => undefined) as never, {} as never),
    (db) => db.collection('a').subscribe({} as never, (() => undefined) as never),
    (db) => db.totals('a', { bye: 1 } as never),
    (db) => db.transaction((tx) => void (tx as unknown as forNode.Database).collection('a', { indexes: ['b'] })),
  ];
  const outcomeOf = (call: () => unknown): unknown => {
    try {
      return Promise.resolve(call()).then(String, (error: Error) => `rejects: ${error.message}`);
    } catch (error) {
      return `throws: ${(error as Error).message}`;
    }
  };
  const [inPage, inNode] = await withBoth((db) => Promise.all(mistakes.map((call) => outcomeOf(() => call(db)))));
  expect(inNode).toEqual(mistakes.map(() => expect.stringMatching(/^(throws|rejects)/)));
  expect(inPage).toEqual(inNode);
  const address = 'ws://ann:secret@127.0.0.1:1/#x';
  expect(await outcomeOf(() => forPages.connect(address))).toBe(await outcomeOf(() => forNode.connect(address)));
});

it('takes a later document at the end of its timeout, and adds documents that its node can hand out', async () => {
  const [us, eu] = await aCluster('us', 'eu');
  await vi.waitFor(() => [us, eu].forEach(({ store }) => expect(engineOf(store).rights.partsForNewIds).not.toBe(0)));
  us.store.collection('calls').add({ at: 0 });
  await us.durable(1);
  // The node of the first document does not answer, and `eu` always believes that the caller has time.
  const spies = [
    vi.spyOn(Homes.prototype, 'request').mockReturnValue(true),
    vi.spyOn(Waiters.prototype, 'waitedMs').mockReturnValue(0),
    vi.spyOn(Waiters.prototype, 'waitFor').mockReturnValue(true),
  ];
  atTheEnd(() => spies.forEach((spy) => spy.mockRestore()));
  const db = await forPages.connect(urlOf(eu), { timeout: Infinity, connectTimeout: Infinity });
  atTheEnd(() => db.close());
  const calls = db.collection('calls');
  for (let at = 1; at <= 10; at++) {
    const id = await calls.add({ at });
    expect(await calls.take({ order: 'at' }, { timeoutMs: 2 })).toMatchObject({ id });
  }
});

it('rejects a write for the disk at once after a failover to a node without one', async () => {
  const us = await aNode({ region: 'us', data: await aFolder() });
  const eu = await aNode({ region: 'eu', join: [urlOf(us)] });
  const [first, second] = [await Wire.to(urlOf(us)), await Wire.to(urlOf(eu))];
  second.refusing = true;
  const unlimited = { timeout: Infinity, connectTimeout: Infinity, durableTimeout: Infinity };
  const db = await forPages.connect([first.url, second.url], { ...unlimited, durable: 'disk' });
  atTheEnd(() => db.close());
  second.refusing = false;
  first.deaf = first.refusing = true;
  const write = db.counter('c').increment();
  await vi.waitFor(() => expect(eu.store.counter('c').value()).toBe(1));
  first.cut();
  await expect(write).rejects.toMatchObject({ code: 'TIMEOUT', mayBeDone: true });
});

it('has the same errors for wrong settings, transactions and times', async () => {
  const mistakes: ((db: forNode.Database) => Promise<unknown>)[] = [
    async (db) => db.log('a', { cap: 0 }).size(),
    async (db) => db.register('b', { ttl: 5 } as never).get(),
    async (db) => db.bounded('c', { min: 5, max: 1 }).value(),
    async (db) => db.window('d', { bucket: 1, keep: 1e9 }).add(),
    (db) => db.transaction((tx) => void (tx as unknown as forNode.Database).gauge('e').set(1)),
    (db) => db.transaction((tx) => void Array.from({ length: 1_001 }, () => tx.counter('f').increment())),
    (db) => db.transaction((tx) => tx.counter('f').increment(), { if: { f: 'latest' } }),
    (db) => db.counter('f').increment(1, { expireAt: 1_800_000_000 }),
    (db) => db.expireAt('missing', 1_800_000_000),
    (db) => db.collection('g').update('missing', {}, { expireAt: 1_800_000_000 }),
  ];
  const [inPage, inNode] = await withBoth((db) =>
    Promise.all(mistakes.map((call) => call(db).catch((error: forNode.MerganserError) => [error.code, error.message]))),
  );
  expect(inPage).toEqual(inNode);
});

it('takes outer handles into a transaction, and retries it', async () => {
  const outcomes = await withBoth(async (db) => {
    const [credit, order] = [db.bounded('credit', { min: 0 }), db.register('order')];
    const pay = () => [order.set({ by: 'José', note: undefined }), credit.decrement(2 ** 52 + 129)];
    const refusal = await db
      .transaction(pay, { failFast: true, timeoutMs: 3_600_000 })
      .catch((error: unknown) => error);
    const unpaid = await order.get();
    await Promise.all([db.transaction(pay, { timeoutMs: 3_600_000 }), credit.increment(2 ** 52 + 20_129)]);
    return [(refusal as forNode.MerganserError).exhausted, unpaid, await order.get(), await credit.value()];
  });
  for (const outcome of outcomes) expect(outcome).toStrictEqual([true, undefined, { by: 'José' }, 20_000]);
});
