/** Tests how unanswered calls end, and that errors point to the caller. */
import { getEventListeners } from 'node:events';
import { promiseHooks, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect, createClient, type Database, type MerganserError } from '../../src/client/index.js';
import { createNode, type MerganserNode } from '../../src/node/index.js';
import { itAtSize } from '../at-size.js';
import { nextTurn } from '../next-turn.js';
import { aClient, aCluster, aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { aClientAt, Wire } from './wire.js';
import { MAX_VALUE_BYTES } from '../../src/base/limits.js';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

/** Returns a client whose node can be made to hang. */
async function behindAWire(options = {}): Promise<{ node: MerganserNode; wire: Wire; db: Database }> {
  const node = await aNode();
  const wire = await Wire.to(urlOf(node));
  const db = await aClient(wire.url, { heartbeat: Number.POSITIVE_INFINITY, ...options });
  return { node, wire, db };
}

function failed(call: Promise<unknown>): Promise<MerganserError> {
  return call.then(
    () => new Error('it was answered') as MerganserError,
    (error: MerganserError) => error,
  );
}

describe('a call without an answer', () => {
  it('rejects after its own time limit, or after that of the connection', async () => {
    const { node, wire, db } = await behindAWire({ timeout: 30 });
    wire.deaf = true;
    const calls = [
      db.counter('c').increment(),
      db.counter('c').value(),
      db.keys('', { timeout: 1 }),
      db.delete('c', { timeout: 40 }),
      db.presence('room').members({ timeout: 40 }),
    ];
    const errors = await Promise.all(calls.map(failed));
    expect(errors.map(({ code, mayBeDone }) => [code, mayBeDone])).toEqual([
      ['TIMEOUT', true],
      ['TIMEOUT', false],
      ['TIMEOUT', false],
      ['TIMEOUT', true],
      ['TIMEOUT', false],
    ]);
    await vi.waitFor(() => expect(node.status().clients.writes).toBe(2));
    wire.deaf = false;
    const patient = db.counter('d').increment(1, { timeout: Number.POSITIVE_INFINITY });
    wire.cut();
    await patient;
    expect(node.store.counter('d').value()).toBe(1);
  });

  it('rejects after ten seconds by default', async () => {
    const wire = await Wire.to(urlOf(await aNode()));
    wire.refusing = true;
    vi.useFakeTimers();
    const db = createClient(wire.url, { connectTimeout: Infinity });
    atTheEnd(() => db.close());
    onTestFinished(() => void vi.useRealTimers());
    const ended = vi.fn();
    void failed(db.counter('c').value()).then(({ code }) => ended(code));
    await vi.advanceTimersByTimeAsync(9000);
    expect(ended).not.toHaveBeenCalled();
    await vi.advanceTimersByTimeAsync(2000);
    vi.useRealTimers();
    expect(ended).toHaveBeenCalledWith('TIMEOUT');
  });

  it('was not done, and will not be done, if it was not sent', async () => {
    const { node, wire, db } = await behindAWire();
    await db.gauge('g').set(1);
    wire.refusing = true;
    wire.cut();
    await vi.waitFor(() => expect(db.status().state).toBe('connecting'));
    const errors = await Promise.all([
      failed(db.counter('c').increment(1, { timeout: 5 })),
      failed(db.gauge('g').set(7, { timeout: 5 })),
      failed(db.counter('c').value({ timeout: 5 })),
    ]);
    for (const error of errors) expect(error).toMatchObject({ code: 'TIMEOUT', mayBeDone: false });
    const waiting = db.counter('c').increment(10);
    wire.refusing = false;
    await waiting;
    await db.counter('c').increment(100);
    expect([node.store.counter('c').value(), node.store.gauge('g').value()]).toEqual([110, 1]);
    expect(db.status()).toMatchObject({ queued: 0, lastWrite: 5, ackedWrite: 5 });
  });

  it('takes no memory after it has ended, also while there is no connection', async () => {
    const { wire, db } = await behindAWire({ timeout: 5 });
    wire.refusing = true;
    wire.cut();
    await vi.waitFor(() => expect(db.status().state).toBe('connecting'));
    const held = (): number => {
      collectGarbage();
      return process.memoryUsage().arrayBuffers;
    };
    const before = held();
    const bytes = new Uint8Array(500_000);
    for (let i = 0; i < 50; i += 1)
      expect(await failed(db.register('page').set(bytes))).toMatchObject({ code: 'TIMEOUT' });
    await expect.poll(() => held() - before).toBeLessThan(5_000_000);
  });

  it('is not repeated after a reconnect once the caller has given it up', async () => {
    const [us, eu] = [await aNode({ region: 'us' }), await aNode({ region: 'eu' })];
    const wire = await Wire.to(urlOf(us));
    const db = await aClientAt(wire.url, urlOf(eu), { heartbeat: Number.POSITIVE_INFINITY });
    wire.deaf = true;
    const given = await Promise.all([
      failed(db.counter('c').increment(1, { timeout: 20 })),
      failed(db.gauge('g').set(1, { timeout: 20 })),
    ]);
    expect(given.map(({ mayBeDone }) => mayBeDone)).toEqual([true, true]);
    const patient = db.counter('c').increment(10);
    wire.refusing = true;
    wire.cut();
    await Promise.all([patient, db.gauge('h').set(1)]);
    expect([eu.store.counter('c').value(), eu.store.gauge('g').value(), eu.store.gauge('h').value()]).toEqual([
      10, 0, 1,
    ]);
  });

  it("ends with its signal, and rejects with the signal's reason", async () => {
    const { wire, db } = await behindAWire();
    wire.deaf = true;
    const reason = new Error('the page was left');
    const controller = new AbortController();
    const { signal } = controller;
    const calls = [db.counter('c').increment(1, { signal }), db.log('l').last(5, { signal })];
    controller.abort(reason);
    expect(await Promise.all(calls.map(failed))).toEqual([reason, reason]);
    expect(await failed(db.counter('c').value({ signal }))).toBe(reason);
    expect(await failed(db.keys('', { signal: AbortSignal.timeout(1) }))).toMatchObject({ name: 'TimeoutError' });
  });

  it('shares one listener of its signal with the other calls, and removes it at the end', async () => {
    const { db } = await behindAWire();
    const { signal } = new AbortController();
    const calls = Promise.all(Array.from({ length: 20 }, () => db.counter('c').increment(1, { signal })));
    expect(getEventListeners(signal, 'abort')).toHaveLength(1);
    await calls;
    expect(getEventListeners(signal, 'abort')).toHaveLength(0);
  });

  itAtSize('does not slow down the failure of a hundred thousand others', async () => {
    const { wire, db } = await behindAWire({ timeout: 200 });
    wire.refusing = true;
    wire.cut();
    await vi.waitFor(() => expect(db.status().state).toBe('connecting'));
    const errors = await Promise.all(Array.from({ length: 100_000 }, () => failed(db.counter('c').increment())));
    expect(new Set(errors.map(({ code }) => code))).toEqual(new Set(['TIMEOUT']));
  });
});

describe('a subscription', () => {
  it('ends with its signal', async () => {
    const db = await aClient(urlOf(await aNode()));
    const controller = new AbortController();
    const seen: number[] = [];
    db.counter('c').subscribe((n) => seen.push(n), { signal: controller.signal });
    await vi.waitFor(() => expect(seen).toEqual([0]));
    controller.abort();
    await db.counter('c').increment();
    expect([seen, db.status().subscriptions]).toEqual([[0], 0]);
    db.counter('c').subscribe((n) => seen.push(n), { signal: controller.signal });
    expect(db.status().subscriptions).toBe(0);
  });

  it('ends with an error if its first value takes too long, but not later', async () => {
    const { wire, db } = await behindAWire();
    const errors: Error[] = [];
    db.on('error', (error) => errors.push(error));
    const seen: number[] = [];
    db.counter('c').subscribe((n) => seen.push(n), { timeout: 5_000 });
    await vi.waitFor(() => expect(seen).toEqual([0]));
    wire.deaf = true;
    db.counter('late').subscribe((n) => seen.push(n), { timeout: 5 });
    await vi.waitFor(() => expect(errors).toMatchObject([{ code: 'TIMEOUT', message: /"late"/ }]));
    expect(db.status().subscriptions).toBe(1);
  });
});

describe('connecting and closing', () => {
  it('can be aborted with a signal', async () => {
    const { node, wire, db } = await behindAWire();
    const reason = new Error('not needed any more');
    wire.deaf = true;
    const controller = new AbortController();
    const opening = failed(connect(wire.url, { signal: controller.signal }));
    const write = failed(db.counter('c').increment());
    await vi.waitFor(() => expect(node.status().clients.writes).toBe(1));
    const closing = db.close({ signal: controller.signal });
    controller.abort(reason);
    await closing;
    expect(await opening).toBe(reason);
    expect(await write).toMatchObject({ code: 'DISCONNECTED', mayBeDone: true });
    expect(await failed(connect(wire.url, { signal: controller.signal }))).toBe(reason);
  });

  it('the signal passed to connect has no effect on a connected client', async () => {
    const controller = new AbortController();
    const db = await aClient(urlOf(await aNode()), { signal: controller.signal });
    controller.abort();
    await db.counter('c').increment();
    expect(await db.counter('c').value()).toBe(1);
  });

  it('close waits for its time limit', async () => {
    const { wire, db } = await behindAWire();
    wire.deaf = true;
    const writes = [db.counter('c').increment(), db.counter('c').value()].map(failed);
    await db.close({ timeout: 5 });
    expect(await Promise.all(writes)).toMatchObject([{ code: 'DISCONNECTED' }, { code: 'DISCONNECTED' }]);
  });
});

describe('an option that does not exist', () => {
  it('is refused with the most similar name, in every kind of call', async () => {
    const db = await aClient(urlOf(await aNode()));
    const wrong = (call: () => unknown): Promise<MerganserError> => failed(new Promise((resolve) => resolve(call())));
    const errors = await Promise.all([
      wrong(() => db.counter('c').increment(1, { durabel: 1 } as never)),
      wrong(() => db.register('r').set(1, { consistency: 1 } as never)),
      wrong(() => db.register('r').get({ consistent: true } as never)),
      wrong(() => db.register('r').get({ readOnly: true } as never)),
      wrong(() => db.log('l').append(1, { att: 5 } as never)),
      wrong(() => db.bounded('b', { min: 0 }).decrement(1, { timeoutms: 5 } as never)),
      wrong(() => db.presence('p').members({ limti: 5 } as never)),
      wrong(() => db.counter('c').subscribe(() => undefined, { singal: null } as never)),
      wrong(() => db.keys('', { limt: 5 } as never)),
      wrong(() => db.delete('c', { durabel: 1 } as never)),
      wrong(() => db.close({ timout: 5 } as never)),
      wrong(() => db.register('r', { ttl: 60 } as never)),
      wrong(() => db.open('register', 'r', { ttl: 60 })),
    ]);
    expect(errors.map(({ code, message }) => [code, message.replace(/^there is no option /, '')])).toEqual([
      ['BAD_ARGUMENT', '"durabel"; did you mean durable?'],
      ['BAD_ARGUMENT', expect.stringMatching(/^"consistency"; the options are .*durable/)],
      ['BAD_ARGUMENT', expect.stringMatching(/^"consistent"; the options are .*timeout/)],
      ['BAD_ARGUMENT', expect.stringMatching(/^"readOnly"; the options are .*timeout/)],
      ['BAD_ARGUMENT', '"att"; did you mean at?'],
      ['BAD_ARGUMENT', '"timeoutms"; did you mean timeoutMs?'],
      ['BAD_ARGUMENT', '"limti"; did you mean limit?'],
      ['BAD_ARGUMENT', '"singal"; did you mean signal?'],
      ['BAD_ARGUMENT', '"limt"; did you mean limit?'],
      ['BAD_ARGUMENT', '"durabel"; did you mean durable?'],
      ['BAD_ARGUMENT', '"timout"; did you mean timeout?'],
      ['BAD_ARGUMENT', '"ttl"; none can be given here'],
      ['BAD_ARGUMENT', '"ttl"; none can be given here'],
    ]);
  });
});

describe('the stack of an error', () => {
  it('leads to the caller, whether the node refused the call or did not answer', async () => {
    const [us] = await aCluster('us', 'eu');
    const db = await aClient(urlOf(us!));
    await db.counter('c').increment();
    const stranger = await aNode({ region: 'ap' });
    stranger.store.counter('c').increment();
    // Vitest shows more lines than Node.js does by default.
    const { stackTraceLimit } = Error;
    atTheEnd(() => void (Error.stackTraceLimit = stackTraceLimit));
    Error.stackTraceLimit = 10;
    async function theCaller(call: () => Promise<unknown>): Promise<unknown> {
      try {
        return await call();
      } catch (error) {
        return error;
      }
    }
    const errors = await Promise.all([
      theCaller(() => db.set('c').add('x')),
      theCaller(() => db.set('c').values()),
      theCaller(() => Promise.all([db.set('c').add('x'), db.counter('c').value()])),
      theCaller(() => db.counter('c').increment(1, { durable: 5 })),
      theCaller(() => db.counter('c').increment(0.5)),
      theCaller(() => db.counter('c').increment(1, { durabel: 1 } as never)),
      theCaller(() => db.keys(5 as never)),
      theCaller(() => db.presence('p').members({ timeout: 'x' } as never)),
      theCaller(() => db.register('r').set({ born: { at: new Date() } })),
      theCaller(() => db.collection('c').set('a', { at: new Date() } as never)),
      theCaller(() => db.collection('c').update('a', { at: new Date() } as never)),
      theCaller(() => db.collection('c').add({ at: 1 }, { durabel: 1 } as never)),
      theCaller(() => db.collection('c').find({ at: new Date() })),
      theCaller(() => db.collection('c').count({}, { consistent: true } as never)),
      theCaller(() => db.collection('c').get('a', { consistent: true } as never)),
      theCaller(async () => us!.store.counter('c').increment(Number.MAX_SAFE_INTEGER, { ttl: 60_000 })),
      theCaller(async () => us!.store.list('l').append('x'.repeat(MAX_VALUE_BYTES), { ttl: 60_000 })),
      theCaller(async () => us!.store.collection('c').find({ at: { in: [new Date()] } })),
      theCaller(() => us!.waitFor(stranger.store.token(), { timeoutMs: 1 })),
      theCaller(() => connect(`${urlOf(us!)}/status`)),
      theCaller(() => createNode({ listen: new URL(urlOf(us!)).host })),
    ]);
    expect(errors.map((error) => (error as MerganserError).stack)).toEqual(
      Array(errors.length).fill(expect.stringContaining('limits.test.ts')),
    );
  });
});

it('the deletions of a transaction leave nothing in memory', async () => {
  const db = await aClient(urlOf(await aNode()));
  // A function that awaits a promise stays in memory as long as that promise. So does the promise that it returns.
  const promises: WeakRef<object>[] = [];
  const stop = promiseHooks.onInit((promise) => void promises.push(new WeakRef(promise))) as () => void;
  const done = db.transaction((tx) => {
    for (let i = 0; i < 100; i++) tx.delete(`key ${i}`);
    stop();
  });
  await done;
  await nextTurn();
  collectGarbage();
  expect(promises.length).toBeGreaterThan(100);
  expect(promises.filter((promise) => promise.deref() !== undefined).length).toBeLessThan(10);
});
