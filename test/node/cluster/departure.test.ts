/** Tests that a node never stops or leaves with the only copy of data, and never waits in vain. */
import { describe, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { Departure } from '../../../src/node/cluster/departure.js';
import { createNode, DelayedLink, type MerganserNode, type NodeOptions } from '../../../src/node/index.js';
import { resolveOptions } from '../../../src/node/assembly/node-options.js';
import { Folder } from '../../../src/node/storage/disk.js';
import { OpenJournal } from '../../../src/node/storage/open-journal.js';
import { Waits } from '../../../src/node/cluster/waits.js';
import { engineOf } from '../../../src/store/engine.js';
import { Rejection } from '../../../src/sync/membership/rejection.js';
import { Sender } from '../../../src/sync/replication/sender.js';
import { writeGoodbye } from '../../../src/sync/wire/message.js';
import { freePort } from '../../processes/free-port.js';
import { aFolder, aNode, atTheEnd, urlOf } from '../nodes.js';
import { aClientAt } from '../../client/wire.js';
import { nextTurn } from '../../next-turn.js';

/** Longer than any test: a node that waits for it in vain fails the test. */
const LONG_MS = 600_000;

async function readyz(url: string, query = ''): Promise<{ readonly status: number; readonly text: string }> {
  const response = await fetch(`${url}/readyz${query}`);
  return { status: response.status, text: await response.text() };
}

/** A data folder on a disk that is full. */
async function fullFolder(): Promise<string> {
  const data = await aFolder();
  const spy = vi.spyOn(Folder.prototype, 'create').mockRejectedValue(new Error('ENOSPC: no space left on device'));
  atTheEnd(() => spy.mockRestore());
  return data;
}

/** Returns a function that advances the monotonic clock of all nodes. Call this before the nodes are created. */
function controlClock(): (ms: number) => void {
  const now = performance.now.bind(performance);
  let skippedMs = 0;
  const spy = vi.spyOn(performance, 'now').mockImplementation(() => now() + skippedMs);
  atTheEnd(() => spy.mockRestore());
  return (ms) => void (skippedMs += ms);
}

/** Lets the nodes' waits with this timeout end at once. */
function skipWaitsOf(skippedMs: number): void {
  const waitUntil = Reflect.get(Waits.prototype, 'waitUntil');
  const spy = vi.spyOn(Waits.prototype, 'waitUntil').mockImplementation(function (this: Waits, attempt, timeoutMs) {
    return waitUntil.call(this, attempt, timeoutMs === skippedMs ? 1 : timeoutMs);
  });
  atTheEnd(() => spy.mockRestore());
}

/** Drains a node, once it knows that the others serve. */
async function drain(node: MerganserNode): Promise<void> {
  await vi.waitUntil(() => node.members().every(({ state }) => state === 'alive'));
  await node.drain();
}

it('embedded nodes with fixed ports keep their data in a rolling restart by default', async () => {
  const us = await aNode({ node: 'us' });
  const eu = await createNode({ node: 'eu', listen: await freePort(new Set()), join: [urlOf(us)] });
  atTheEnd(() => eu.close());
  eu.store.increment('calls');
  const listen = new URL(urlOf(us)).host;
  await us.close();
  const restarted = await createNode({ node: 'us', listen, eager: true, stopMs: 0 });
  atTheEnd(() => restarted.close());
  expect(restarted.joiningReason).toBeDefined();
  await eu.close();
  expect(restarted.store.counter('calls').value()).toBe(1);
});

it.each<[NodeOptions, number, number]>([
  [{}, 0, 0],
  [{ listen: '127.0.0.1:0' }, 0, 0],
  [{ listen: 7400 }, 1000, 8000],
  [{ listen: { host: '::1', port: 7400 }, stopMs: 0 }, 1000, 0],
])('a node with %j waits %i ms for members at its start, and %i ms at its stop', (options, returnMs, stopMs) => {
  expect(resolveOptions(options)).toMatchObject({ returnMs, stopMs });
});

describe('a stopping node', () => {
  it.each<[string, () => Promise<NodeOptions>]>([
    ['without a data folder', () => Promise.resolve({})],
    ['with a full disk', async () => ({ data: await fullFolder() })],
  ])('%s waits for an absent member to take its data, reports this, and serves meanwhile', async (_, options) => {
    const own = await options();
    // The other node must not learn a way around the link.
    const place = { region: 'us', node: 'us', listen: '127.0.0.1:0', advertise: [] };
    const us = await createNode({ ...own, ...place, stopMs: LONG_MS });
    atTheEnd(() => us.close());
    const link = new DelayedLink({ oneWayMs: 1 });
    atTheEnd(() => link.close());
    const door = await link.portTo(Number(new URL(urlOf(us)).port));
    const eu = await aNode({ region: 'eu', node: 'eu', advertise: [], join: [`127.0.0.1:${door}`] });
    link.cut();
    us.store.increment('calls');
    const closing = us.close();
    us.store.increment('calls');
    await vi.waitFor(async () => {
      const [short, verbose] = [await readyz(urlOf(us)), await readyz(urlOf(us), '?verbose')];
      const reason = /^(stopping: )?no other node has all data: waiting for eu to return/;
      expect(short).toEqual({ status: 503, text: expect.stringMatching(reason) });
      expect(JSON.parse(verbose.text)).toMatchObject({ ready: false, stopping: expect.stringMatching(reason) });
    });
    expect(us.members()).toMatchObject([{ node: 'eu' }, { node: 'us', state: 'stopping' }]);
    link.heal();
    await closing;
    expect(eu.store.counter('calls').value()).toBe(2);
  });

  it.each(['serving', 'drained'])('continues to send a %s member the only copy beyond its timeout', async (state) => {
    const us = await aNode({ node: 'us', stopMs: 1 });
    const eu = await aNode({ node: 'eu', join: [urlOf(us)] });
    if (state === 'drained') await eu.drain();
    // A transfer that takes as long as the test wants.
    const advance = vi.spyOn(Sender.prototype, 'advance').mockReturnValue();
    atTheEnd(() => advance.mockRestore());
    for (let i = 0; i < 10_000; i++) us.store.increment(`key ${i}`);
    const closing = us.close();
    await vi.waitFor(() => expect(us.stoppingReason).toMatch(/^handing over data to eu beyond the timeout/));
    advance.mockRestore();
    await closing;
    expect(eu.store.counter('key 9999').value()).toBe(1);
  });

  it('waits for a member whose link breaks during a transfer beyond its timeout', async () => {
    // The stop was requested a whole timeout ago.
    const handOver = Reflect.get(Departure.prototype, 'handOver');
    const late = vi.spyOn(Departure.prototype, 'handOver').mockImplementationOnce(function (this: Departure, timeouts) {
      return handOver.call(this, { ...timeouts, requestedAt: timeouts.requestedAt - timeouts.linkedMs });
    });
    atTheEnd(() => late.mockRestore());
    const us = await aNode({ node: 'us', advertise: [], stopMs: 60_000 });
    const link = new DelayedLink({ oneWayMs: 1 });
    atTheEnd(() => link.close());
    const door = await link.portTo(Number(new URL(urlOf(us)).port));
    const eu = await aNode({ node: 'eu', advertise: [], join: [`127.0.0.1:${door}`] });
    const advance = vi.spyOn(Sender.prototype, 'advance').mockReturnValue();
    atTheEnd(() => advance.mockRestore());
    for (let i = 0; i < 10_000; i++) us.store.increment(`key ${i}`);
    const closing = us.close();
    await vi.waitFor(() => expect(us.stoppingReason).toMatch('beyond the timeout'));
    link.cut();
    await vi.waitFor(() => expect(String(us.stoppingReason)).not.toMatch(/^handing over/));
    expect(us.stoppingReason).toMatch('waiting for eu to return');
    advance.mockRestore();
    link.heal();
    await closing;
    expect(eu.store.counter('key 9999').value()).toBe(1);
  });

  it('redirects its clients once the next node knows which of their writes were executed', async () => {
    const link = new DelayedLink({ oneWayMs: 400 });
    atTheEnd(() => link.close());
    const eu = await aNode({ region: 'eu', node: 'eu' });
    const door = await link.portTo(Number(new URL(urlOf(eu)).port));
    const us = await aNode({ region: 'us', node: 'us', advertise: [], join: [`127.0.0.1:${door}`] });
    // Confirms the writes that the client repeats at `eu`.
    await aNode({ region: 'ap', node: 'ap', advertise: [], join: [urlOf(eu)] });
    const db = await aClientAt(urlOf(us), urlOf(eu));
    await db.counter('calls').increment();
    // Some of them wait for their confirmation whenever the clients are disconnected.
    const isStopped = new AbortController();
    const closing = us.close().finally(() => isStopped.abort());
    const writes: Promise<unknown>[] = [];
    while (!isStopped.signal.aborted) {
      writes.push(db.counter('calls').increment(1, { durable: 1 }));
      await nextTurn();
    }
    await Promise.all([closing, ...writes]);
    expect(eu.store.counter('calls').value()).toBe(1 + writes.length);
  });

  it('does not wait if it has no data or no members, or if all members stop as well', async () => {
    const alone = await createNode({ stopMs: LONG_MS });
    alone.store.increment('calls');
    await alone.close();
    const us = await aNode({ region: 'us', stopMs: LONG_MS });
    const eu = await aNode({ region: 'eu', stopMs: LONG_MS, join: [urlOf(us)] });
    us.store.increment('calls');
    await expect(Promise.all([us.close(), eu.close()])).resolves.toHaveLength(2);
  });

  it('links with no peer after its goodbye, while it closes its data folder', async () => {
    const us = await aNode({ region: 'us', data: await aFolder() });
    const url = urlOf(us);
    const heard = vi.fn();
    const { close } = Folder.prototype as { close: (this: Folder) => Promise<void> };
    const spy = vi.spyOn(Folder.prototype, 'close').mockImplementation(async function (this: Folder) {
      const peer = new WebSocket(`${url}/peer`).on('error', () => undefined);
      await new Promise((resolve) => peer.once('message', heard).once('message', resolve).once('close', resolve));
      await close.call(this);
    });
    atTheEnd(() => spy.mockRestore());
    await us.close();
    expect(spy).toHaveBeenCalled();
    expect(heard).not.toHaveBeenCalled();
  });

  it('does not rely on a member that leaves at the same time', async () => {
    const us = await aNode({ region: 'us', node: 'us' });
    const eu = await aNode({ region: 'eu', node: 'eu', join: [urlOf(us)] });
    us.store.increment('calls');
    const outcomes = await Promise.allSettled([us.leave({ timeoutMs: LONG_MS }), eu.leave({ timeoutMs: LONG_MS })]);
    const message = 'us stays in the cluster, because all other members are leaving or stopping as well';
    expect(outcomes).toMatchObject([
      { status: 'rejected', reason: { code: 'TIMEOUT', message } },
      { status: 'fulfilled' },
    ]);
    us.store.increment('calls');
    expect(us.store.counter('calls').value()).toBe(2);
  });
});

describe('the only two members', () => {
  async function twoMembers(stopMs = 0): Promise<Record<'us' | 'eu', MerganserNode>> {
    const us = await aNode({ region: 'us', node: 'us', stopMs });
    const eu = await aNode({ region: 'eu', node: 'eu', join: [urlOf(us)] });
    us.store.increment('calls');
    await us.durable(1);
    await vi.waitUntil(() => us.members().every(({ state }) => state === 'alive'));
    return { us, eu };
  }

  it.each(['drain', 'close'] as const)('keep their data if one leaves during the %s of the other', async (end) => {
    const { us, eu } = await twoMembers(end === 'close' ? LONG_MS : 0);
    const ending = us[end]();
    if (end === 'drain') await ending;
    await expect(eu.leave({ timeoutMs: 1000 })).rejects.toMatchObject({ code: 'TIMEOUT' });
    await ending;
    expect(eu.store.counter('calls').value()).toBe(1);
  });

  it('report that the drained one has the only copy once the other has stopped', async () => {
    const { us, eu } = await twoMembers();
    await us.drain();
    await eu.close();
    await vi.waitFor(() => expect(us.stoppingReason).toContain('no other node serves'));
  });
});

describe('a stopping node whose only other member has stopped before', () => {
  const STOP_MS = 120_000;

  async function lastNode(before?: (us: MerganserNode) => Promise<void>): Promise<MerganserNode> {
    const eu = await aNode({ region: 'eu', node: 'eu' });
    const us = await aNode({ region: 'us', node: 'us', join: [urlOf(eu)], stopMs: STOP_MS });
    us.store.increment('calls');
    await before?.(us);
    await eu.close();
    await vi.waitFor(() => expect(us.members()[0]?.linked).toBe(false));
    return us;
  }

  it('waits for that member, even if it was drained long ago', async () => {
    const skip = controlClock();
    const us = await lastNode((node) => node.drain());
    skip(STOP_MS);
    const closing = us.close();
    await vi.waitFor(() => expect(us.stoppingReason).toContain('waiting for eu to return'));
    skip(STOP_MS);
    await closing;
  });

  it('waits for that member although a stranger has refused it as evicted', async () => {
    // As if this node had dialled the stranger.
    const credible = vi.spyOn(Rejection.prototype, 'isCredible').mockReturnValue(true);
    atTheEnd(() => credible.mockRestore());
    const skip = controlClock();
    const us = await lastNode();
    const stranger = new WebSocket(`${urlOf(us)}/peer`).on('error', () => undefined);
    stranger.on('open', () => stranger.send(writeGoodbye({ code: 'EVICTED', message: '', newestIncarnation: 0 })));
    await vi.waitFor(() => expect(() => us.store.increment('calls')).toThrow('refuse this process'));
    const closing = us.close();
    await vi.waitFor(() => expect(us.stoppingReason).toContain('waiting for eu to return'));
    skip(STOP_MS);
    await closing;
  });

  it('keeps its timeout, and does not announce that it stays, if it fails to leave meanwhile', async () => {
    const skip = controlClock();
    const us = await lastNode();
    const leaving = us.leave({ timeoutMs: STOP_MS / 2 });
    const closing = us.close();
    await nextTurn();
    skip(STOP_MS / 2);
    await expect(leaving).rejects.toMatchObject({ code: 'TIMEOUT' });
    expect(us.members()[1]?.state).not.toBe('alive');
    skip(STOP_MS);
    await closing;
  });
});

describe('the stop of a node', () => {
  it('does not make a joining node serve, if the stopping one was joining too', async () => {
    const refusing = await aNode({ cluster: 'another' });
    const eu = await aNode({ region: 'eu', node: 'eu', eager: true, join: [urlOf(refusing)] });
    const us = await aNode({ region: 'us', node: 'us', eager: true, join: [urlOf(refusing), urlOf(eu)] });
    eu.store.increment('calls');
    await us.waitFor(eu.store.token(), { timeoutMs: LONG_MS });
    await eu.close();
    await expect(us.ready()).rejects.toMatchObject({ code: 'WRONG_CLUSTER' });
  });

  it('saves the data and releases the folder although a watcher throws', async () => {
    const data = await aFolder();
    const node = await createNode({ data });
    node.store.watch('counter', 'calls', () => {
      throw new Error('a bug of the application');
    });
    node.store.increment('calls');
    await node.close();
    expect((await aNode({ data })).store.counter('calls').value()).toBe(1);
  });

  it('continues without a disk that does not answer, until only the folder is left to close', async () => {
    const skip = controlClock();
    const node = await aNode({ data: await aFolder() });
    node.store.increment('calls');
    await node.durable('disk');
    let answer = (): void => undefined;
    const silence = new Promise<void>((resolve) => (answer = resolve));
    const sync = vi.spyOn(OpenJournal.prototype, 'sync').mockReturnValue(silence);
    atTheEnd(() => (sync.mockRestore(), answer()));
    node.store.increment('calls');
    void node.close();
    await vi.waitFor(() => expect(sync).toHaveBeenCalled());
    skip(10_000);
    await vi.waitFor(() => expect(() => node.store.increment('calls')).toThrow('was closed'));
  });

  it('ends the waits that begin later', async () => {
    const other = await aNode({ region: 'eu' });
    other.store.increment('calls');
    const node = await createNode({ eager: true, returnMs: 60_000 });
    await node.close();
    const waits = [node.ready(), node.leave(), node.drain(), node.waitFor(other.store.token())];
    const refusal = { status: 'rejected', reason: { code: 'SHUTTING_DOWN' } };
    expect(await Promise.allSettled(waits)).toMatchObject(waits.map(() => refusal));
  });
});

it.each<[string, (node: MerganserNode) => Promise<unknown>]>([
  ['durable', (node) => node.durable('disk')],
  ['verify', (node) => node.verify()],
  ['close', (node) => node.close()],
])('a call of %s within a transaction that fails saves nothing of the transaction', async (_, call) => {
  const skip = controlClock();
  const data = await aFolder();
  const node = await createNode({ data });
  node.store.increment('calls');
  await node.durable('disk');
  // Ends the pause of the journal.
  skip(100);
  const calls: Promise<unknown>[] = [];
  const work = (): never => {
    node.store.increment('calls', 5);
    calls.push(call(node));
    throw new Error('undone');
  };
  expect(() => node.store.transaction(work)).toThrow('undone');
  node.store.increment('later calls');
  await Promise.allSettled([...calls, node.close()]);
  const { store } = await aNode({ data });
  expect([store.counter('calls').value(), store.counter('later calls').value()]).toEqual([1, 1]);
});

describe('a leaving node', () => {
  const TIMEOUT = { code: 'TIMEOUT' };

  it('stays if its last writes do not arrive, and leaves at the next attempt', async () => {
    const us = await aNode({ node: 'us' });
    const eu = await aNode({ node: 'eu', join: [urlOf(us)] });
    const advance = vi.spyOn(Sender.prototype, 'advance');
    atTheEnd(() => advance.mockRestore());
    const lastStep = vi.spyOn(engineOf(us.store).rights, 'handOver').mockImplementationOnce(() => {
      advance.mockReturnValue();
      for (let i = 0; i < 10_000; i++) us.store.increment(`key ${i}`);
    });
    // On a busy machine, an attempt can time out before its last step.
    for (let i = 0; i < 20 && lastStep.mock.calls.length === 0; i++)
      await expect(us.leave({ timeoutMs: 500 })).rejects.toMatchObject(TIMEOUT);
    expect(us.stoppingReason).toContain('repeat the leave');
    advance.mockRestore();
    await us.leave();
    expect(eu.store.counter('key 9999').value()).toBe(1);
  });

  it('does not rely on an embedded node without a name, and neither does a drain', async () => {
    const us = await aNode({ node: 'us' });
    const embedded = await createNode({ join: [urlOf(us)] });
    atTheEnd(() => embedded.close());
    us.store.increment('calls');
    await vi.waitUntil(() => us.members().every(({ state }) => state === 'alive'));
    await expect(us.drain()).rejects.toThrow('has no address');
    await expect(us.leave()).rejects.toMatchObject(TIMEOUT);
  });

  it('gives its rights to a replacement that has just started', async () => {
    const old = await aNode({ node: 'old' });
    await old.acquire((store) => store.bounded('stock', { min: 0 }).increment(100));
    const replacement = await aNode({ node: 'new', join: [urlOf(old)] });
    await old.leave();
    await replacement.acquire((store) => store.bounded('stock', { min: 0 }).decrement(100));
    expect(replacement.store.bounded('stock').value()).toBe(0);
  });

  it.each(['serving', 'drained'])('gives its rights to a server with a generated name, if it was %s', async (state) => {
    const old = await aNode({ node: 'old' });
    await old.acquire((store) => store.bounded('stock', { min: 0 }).increment(100));
    const replacement = await aNode({ join: [urlOf(old)] });
    if (state === 'drained') await drain(old);
    await old.leave();
    await replacement.acquire((store) => store.bounded('stock', { min: 0 }).decrement(100));
    expect(replacement.store.bounded('stock').value()).toBe(0);
  });

  it('does not rely on an embedded node without a name to keep its rights', async () => {
    const old = await aNode({ node: 'old' });
    const embedded = await createNode({ join: [urlOf(old)] });
    atTheEnd(() => embedded.close());
    embedded.store.increment('calls');
    const { cluster } = engineOf(old.store).replica;
    await vi.waitUntil(() => cluster.receiversOfRights().length > 0);
    expect(cluster.receiversOfRights('lasting')).toEqual([]);
  });

  /** A node with rights that no member can receive. Its wait for one times out at once. */
  async function withoutReceiver(): Promise<MerganserNode> {
    const old = await aNode({ node: 'old' });
    await old.acquire((store) => store.bounded('stock', { min: 0 }).increment(100));
    await aNode({ node: 'new', join: [urlOf(old)] });
    vi.spyOn(engineOf(old.store).replica.cluster, 'receiversOfRights').mockReturnValue([]);
    skipWaitsOf(5000);
    return old;
  }

  it('stays while no member can receive its rights', async () => {
    const old = await withoutReceiver();
    await expect(old.leave()).rejects.toThrow('no member can receive its rights');
    await old.acquire((store) => store.bounded('stock', { min: 0 }).decrement(100));
  });

  it('counts as drained again after a failed leave', async () => {
    const old = await withoutReceiver();
    await drain(old);
    await expect(old.leave()).rejects.toThrow('no member can receive its rights');
    expect(old.members()).toContainEqual(expect.objectContaining({ node: 'old', state: 'stopping' }));
  });

  it.each([[['us']], [['eu', 'ap']]])('in %j gives its rights to the node that stays', async (regions) => {
    const staying = await aNode({ region: 'us', node: 'staying' });
    const leaving: MerganserNode[] = [];
    for (const region of regions) leaving.push(await aNode({ region, node: region, join: [urlOf(staying)] }));
    for (const node of leaving) await node.acquire((store) => store.bounded('stock', { min: 0 }).increment(100));
    await Promise.all(leaving.map((node) => node.leave()));
    await staying.acquire((store) => store.bounded('stock', { min: 0 }).decrement(100 * regions.length));
    expect(staying.store.bounded('stock').value()).toBe(0);
  });
});
