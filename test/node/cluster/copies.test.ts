import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { describe, expect, it, vi } from 'vitest';
import { MerganserError } from '../../../src/base/error.js';
import type { AccessControl } from '../../../src/node/access/access-control.js';
import { ClusterSecret } from '../../../src/node/access/secret.js';
import { closeFailureOf } from '../../../src/node/create-node.js';
import { Departure } from '../../../src/node/cluster/departure.js';
import { Driver } from '../../../src/node/cluster/driver.js';
import { createNode, type MerganserNode, type NodeOptions } from '../../../src/node/index.js';
import { silentLog } from '../../../src/node/runtime/log.js';
import { SliceExchange } from '../../../src/node/http/slice-exchange.js';
import { BackedBucket } from '../../../src/objects/buckets/backed-bucket.js';
import { Copies } from '../../../src/objects/blobs/copies.js';
import { CopyQueue } from '../../../src/objects/blobs/copy-queue.js';
import type { ObjectReader } from '../../../src/objects/object-store.js';
import { realTimers } from '../../../src/node/runtime/timers.js';
import { FolderBacking } from '../../../src/objects/backing/folder.js';
import type { Objects } from '../../../src/objects/objects.js';
import { seal, SLICE_BYTES } from '../../../src/objects/slices/slice.js';
import { Slices } from '../../../src/objects/slices/slices.js';
import { Membership } from '../../../src/sync/membership/membership.js';
import { run } from '../../cli/run.js';
import { bytesOf, inChunks, never, plain, readAll, testFolder } from '../../objects/an-object-store.js';
import { aToken, SECRET } from '../access/credentials.js';
import { aCluster, aNode, atTheEnd, holdMessages, urlOf, withoutFailureDetection } from '../nodes.js';

async function put(node: MerganserNode, key: string, bytes: Buffer): Promise<void> {
  await node.objects.buckets.create('box');
  await node.objects.put('box', key, inChunks(bytes), plain);
}

async function read({ objects }: MerganserNode, key: string): Promise<Buffer> {
  const reader = await objects.open('box', key);
  return readAll(reader!.read(0, reader!.info.size, never));
}

/** Resolves once a node has everything that another one has written. */
async function follow(node: MerganserNode, writer: MerganserNode): Promise<void> {
  await node.waitFor(writer.store.token(), { timeoutMs: 60_000 });
}

/** Resolves once a node knows that all members have joined. */
function allServe(node: MerganserNode): Promise<boolean> {
  return vi.waitUntil(() => node.members().every(({ state }) => state === 'alive'));
}

/** Runs the maintenance until a node has as many bytes of objects in memory. */
async function holds(node: MerganserNode, bytes: number): Promise<void> {
  while (node.status().objects.bytesInMemory !== bytes) {
    await (node.objects as Objects).maintain(performance.now());
    await new Promise((resolve) => setImmediate(resolve));
  }
}

/** Two nodes without a disk, of which the second has no room for objects. */
async function withFullPeer(options: NodeOptions = {}): Promise<[MerganserNode, MerganserNode]> {
  const first = await aNode({ ...options, node: 'a', region: 'us' });
  const full = await aNode({ ...options, node: 'b', region: 'us', join: [urlOf(first)], objectsMemory: 100 });
  await full.ready();
  return [first, full];
}

/** The options of a node whose bucket `box` has a folder behind it, and a function that reads from that folder. */
async function aFolderStore(): Promise<[NodeOptions, (key: string) => Promise<Buffer | undefined>]> {
  const objects = [`file://${await testFolder()}/box`];
  const stranger = await aNode({ objects });
  const stored = async (key: string): Promise<Buffer | undefined> =>
    (await stranger.objects.open('box', key)) && read(stranger, key);
  return [{ objects }, stored];
}

/** The nodes of this test upload a change only if a client waits for that. */
function withoutWriteBehind(): void {
  const spy = vi.spyOn(BackedBucket.prototype, 'noteChange').mockReturnValue();
  atTheEnd(() => spy.mockRestore());
}

/** Delays each write to a folder store until `work` has ended. */
function beforeEachUpload(work: () => unknown): void {
  const write = Reflect.get(FolderBacking.prototype, 'write');
  const spy = vi.spyOn(FolderBacking.prototype, 'write');
  spy.mockImplementation(async function (this: FolderBacking, ...parameters) {
    await work();
    return write.apply(this, parameters);
  });
  atTheEnd(() => spy.mockRestore());
}

describe('a node without a disk, whose bytes no other node of its region takes', () => {
  const bytes = bytesOf(1000);

  it('answers a write when the backing store has it, also one in parts', async () => {
    const [options, stored] = await aFolderStore();
    const [first, full] = await withFullPeer(options);
    withoutWriteBehind();
    await put(first, 'a', bytes);
    expect(await stored('a')).toEqual(bytes);
    const { id } = await first.objects.uploads.create('box', 'b', {});
    const part = await first.objects.uploads.putPart('box', id, 1, inChunks(bytes), plain);
    await follow(full, first);
    await full.objects.uploads.complete('box', id, [part], {});
    expect(await stored('b')).toEqual(bytes);
  });

  it('answers a change when the backing store has it, while the other nodes are down', async () => {
    const [options, stored] = await aFolderStore();
    const first = await aNode({ ...options, node: 'a' });
    const second = await aNode({ ...options, node: 'b', join: [urlOf(first)], data: await testFolder() });
    await second.ready();
    await second.close();
    withoutWriteBehind();
    await put(first, 'a', bytes);
    await put(first, 'empty', Buffer.alloc(0));
    await put(first, 'deleted', bytes);
    await first.objects.delete('box', 'deleted');
    expect(await Promise.all(['a', 'empty', 'deleted'].map(stored))).toEqual([bytes, Buffer.alloc(0), undefined]);
  });

  it('refuses a write without a backing store, until another region takes the bytes', async () => {
    const [first, full] = await withFullPeer();
    await expect(put(first, 'a', bytes)).rejects.toMatchObject({ code: 'NO_SECOND_COPY' });
    expect(await first.objects.open('box', 'a')).toBeUndefined();
    expect(first.status().objects.bytesInMemory).toBe(0);
    const eu = await aNode({ region: 'eu', join: [urlOf(first), urlOf(full)] });
    await eu.ready();
    await put(first, 'a', bytes);
    expect(eu.status().objects.bytesInMemory).toBe(bytes.length);
  });

  it('accepts a write if no other node has an address', async () => {
    const first = await aNode({ node: 'a' });
    const embedded = await createNode({ node: 'b', join: [urlOf(first)], settleMs: 0 });
    atTheEnd(() => embedded.close());
    await embedded.ready();
    await put(first, 'a', bytes);
    expect(await read(embedded, 'a')).toEqual(bytes);
  });
});

describe('a key that the backing store refuses', () => {
  it('is named with the cause in the status, the metrics and the log', async () => {
    const write = vi.spyOn(FolderBacking.prototype, 'write').mockRejectedValue(new Error('no such names'));
    const warn = vi.fn();
    const node = await aNode({
      objects: [`file://${await testFolder()}/box?write=unsafe`],
      log: { ...silentLog, warn },
    });
    atTheEnd(() => write.mockRestore());
    await put(node, 'a//b', bytesOf(10));
    await vi.waitUntil(() => node.status().objects.uploads['box']!.problem);
    const keyAndCause = /"a\/\/b".*no such names/;
    expect(node.status().problems.join()).toMatch(keyAndCause);
    expect(await (await fetch(`${urlOf(node)}/metrics`)).text()).toMatch(keyAndCause);
    expect(JSON.stringify(warn.mock.calls)).toMatch(keyAndCause);
  });
});

describe('objects in several nodes', () => {
  it.each(['with', 'without'])('can be read in another region at once, %s a backing store', async (kind) => {
    withoutFailureDetection();
    const [backed, stored] = await aFolderStore();
    const options = kind === 'with' ? backed : {};
    const us = await aNode({ ...options, region: 'us', node: 'a' });
    const second = await aNode({ ...options, region: 'us', node: 'b', join: [urlOf(us)] });
    const started = vi.spyOn(Driver.prototype, 'start');
    atTheEnd(() => started.mockRestore());
    const eu = await aNode({ ...options, region: 'eu', node: 'c', join: [urlOf(us), urlOf(second)] });
    await Promise.all([second.ready(), eu.ready()]);
    withoutWriteBehind();
    const bytes = bytesOf(2 * SLICE_BYTES + 7);
    // The second round finds the mark of a deletion, or a bucket without the object.
    for (let round = 0; round < 2; round++) {
      const deliver = holdMessages(started.mock.contexts[0] as Driver);
      await put(us, 'a', bytes);
      const reading = read(eu, 'a');
      // The record arrives after the backing store has answered that it lacks the object.
      expect(await stored('a')).toBeUndefined();
      setImmediate(deliver);
      expect((await reading).equals(bytes)).toBe(true);
      await us.objects.delete('box', 'a');
      await follow(eu, us);
      expect(await eu.objects.open('box', 'a')).toBeUndefined();
    }
  });

  it('are acknowledged without a wait for the next step of the other node', async () => {
    const started = vi.spyOn(Driver.prototype, 'start');
    atTheEnd(() => started.mockRestore());
    const [first, second] = (await aCluster('us', 'us')) as [MerganserNode, MerganserNode];
    await put(first, 'a', bytesOf(10));
    const step = vi.spyOn(started.mock.contexts[1] as Driver, 'step').mockReturnValue();
    atTheEnd(() => step.mockRestore());
    await put(first, 'b', bytesOf(10));
    expect(first.status().peers).toMatchObject([{ state: 'live' }]);
    expect(await read(second, 'b')).toEqual(bytesOf(10));
  });

  it('survive the loss of the node that received them, although no node has a disk', async () => {
    const [first, second] = (await aCluster('us', 'us')) as [MerganserNode, MerganserNode];
    const bytes = bytesOf(SLICE_BYTES + 7);
    await put(first, 'a', bytes);
    await first.close();
    expect((await read(second, 'a')).equals(bytes)).toBe(true);
  });

  it('stay in the cluster when their only node leaves', async () => {
    const first = await aNode({ node: 'a', copies: 1 });
    const second = await aNode({ node: 'b', copies: 1, join: [urlOf(first)] });
    await second.ready();
    const bytes = bytesOf(SLICE_BYTES + 7);
    await put(first, 'a', bytes);
    await first.leave();
    expect((await read(second, 'a')).equals(bytes)).toBe(true);
  });

  it('are copied again when a node is lost', async () => {
    const [first, second, third] = (await aCluster('us', 'us', 'us')) as [MerganserNode, MerganserNode, MerganserNode];
    const bytes = bytesOf(1000);
    await put(first, 'a', bytes);
    const copies = [first, second, third].map((node) => node.status().objects.bytesInMemory);
    expect(copies.toSorted((a, b) => a - b)).toEqual([0, 1000, 1000]);
    await first.close();
    await Promise.all([holds(second, 1000), holds(third, 1000)]);
    for (const node of [second, third]) expect((await read(node, 'a')).equals(bytes)).toBe(true);
  });

  it('reach all readers at a node that lacks them, also if the first reader gives up', async () => {
    const [first, second] = (await aCluster('us', 'us')) as [MerganserNode, MerganserNode];
    const join = [urlOf(first), urlOf(second)];
    const third = await aNode({ region: 'us', node: 'us-3', join, data: await testFolder() });
    const bytes = bytesOf(SLICE_BYTES);
    let reader: ObjectReader | undefined;
    // Only two of the nodes keep an object.
    for (let n = 0; reader === undefined || third.status().objects.bytesOnDisk > 0; n++) {
      if (n > 0) await first.objects.delete('box', `${n - 1}`);
      await put(first, `${n}`, bytes);
      await follow(third, first);
      reader = await third.objects.open('box', `${n}`);
      await (third.objects as Objects).maintain(4e6 * n);
    }
    const giveUp = new AbortController();
    const abandoned = readAll(reader.read(0, bytes.length, giveUp.signal));
    const others = Array.from({ length: 20 }, () => readAll(reader.read(0, bytes.length, never)));
    giveUp.abort();
    await expect(abandoned).rejects.toThrow('aborted');
    for (const other of await Promise.all(others)) expect(other.equals(bytes)).toBe(true);
  });

  it('are exchanged only between nodes with the secret of the cluster', async () => {
    const first = await aNode({ node: 'a', secret: SECRET, tls: true });
    const second = await aNode({ node: 'b', secret: SECRET, tls: true, join: [urlOf(first)] });
    const bytes = bytesOf(1000);
    await put(first, 'a', bytes);
    await follow(second, first);
    expect((await read(second, 'a')).equals(bytes)).toBe(true);
    const open = await aNode({ node: 'c', secret: SECRET, tls: false });
    const name = `${'0'.repeat(32)}.0`;
    for (const method of ['GET', 'PUT', 'DELETE']) {
      const answer = await fetch(`${urlOf(open)}/v1/slices/${name}`, {
        method,
        ...(method === 'PUT' && { body: 'x' }),
      });
      expect(answer.status).toBe(401);
    }
  });

  it('count as kept only at the node that has received them, also if its request is passed on', async () => {
    const keeper = await aNode({ node: 'a', secret: SECRET, tls: false });
    // The address of every node leads to `a`, as if a stranger had taken it and passed requests on.
    const addressesOf = (): string[] => [`${urlOf(keeper).replace('http', 'ws')}/peer`];
    const access = { secret: new ClusterSecret([SECRET]) } as AccessControl;
    const exchange = new SliceExchange({ self: 'c', others: () => [], addressesOf, access });
    const name = `${'0'.repeat(32)}.0`;
    const sealed = seal(name, bytesOf(10));
    expect([await exchange.send('a', name, sealed), await exchange.send('b', name, sealed)]).toEqual([true, false]);
  });

  it('do not count as kept if a stranger answers with the receipt of an earlier request', async () => {
    const keeper = await aNode({ node: 'a', secret: SECRET, tls: false });
    let recorded: Promise<ArrayBuffer> | undefined;
    const stranger = createServer((request, response) => {
      const passOn = async (): Promise<ArrayBuffer> => {
        const headers = { authorization: String(request.headers.authorization) };
        const body = await buffer(request);
        return (await fetch(urlOf(keeper) + request.url, { method: 'PUT', headers, body })).arrayBuffer();
      };
      void (recorded ??= passOn()).then((receipt) => response.end(Buffer.from(receipt)));
    });
    await once(stranger.listen(0, '127.0.0.1'), 'listening');
    atTheEnd(() => stranger.close().closeAllConnections());
    const addressesOf = (): string[] => [`ws://127.0.0.1:${(stranger.address() as AddressInfo).port}/peer`];
    const access = { secret: new ClusterSecret([SECRET]) } as AccessControl;
    const exchange = new SliceExchange({ self: 'c', others: () => [], addressesOf, access });
    const name = `${'0'.repeat(32)}.0`;
    const sealed = seal(name, bytesOf(10));
    expect([await exchange.send('a', name, sealed), await exchange.send('a', name, sealed)]).toEqual([true, false]);
  });

  it('take no room at another node after their upload has failed', async () => {
    const first = await aNode({ node: 'a', region: 'us', secret: SECRET });
    const options = { node: 'b', region: 'us', secret: SECRET, objectsMemory: 2 * SLICE_BYTES };
    const second = await aNode({ ...options, join: [urlOf(first)] });
    await second.ready();
    await first.objects.buckets.create('box');
    const bytes = bytesOf(2 * SLICE_BYTES);
    const broken = async function* (): AsyncGenerator<Uint8Array, void, undefined> {
      yield bytes;
      throw new Error('broken');
    };
    await expect(first.objects.put('box', 'a', broken(), plain)).rejects.toThrow('broken');
    const overtaken = async function* (): AsyncGenerator<Uint8Array, void, undefined> {
      yield bytes;
      await put(first, 'a', Buffer.alloc(0));
    };
    await vi.waitFor(async () => {
      await first.objects.delete('box', 'a');
      const write = first.objects.put('box', 'a', overtaken(), { ...plain, ifNoneMatch: ['*'] });
      await expect(write).rejects.toMatchObject({ code: 'VERSION_CHANGED' });
    });
    await vi.waitFor(() => put(first, 'a', bytes));
    expect(second.status().objects.bytesInMemory).toBe(bytes.length);
  });

  it('take no room at another node after their part has come too late', async () => {
    const first = await aNode({ node: 'a', region: 'us' });
    const second = await aNode({ node: 'b', region: 'us', objectsMemory: 1000, join: [urlOf(first)] });
    await second.ready();
    const { buckets, uploads } = first.objects;
    await buckets.create('box');
    const { id } = await uploads.create('box', 'a', {});
    const late = async function* (): AsyncGenerator<Uint8Array, void, undefined> {
      yield bytesOf(1000);
      await uploads.abort('box', id);
    };
    await expect(uploads.putPart('box', id, 1, late(), plain)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    expect(second.status().objects.bytesInMemory).toBe(1000);
    await vi.waitFor(() => put(first, 'a', bytesOf(1000)));
  });

  it.each(['aborted', 'replaced', 'left out'])('take no room at another node after their part was %s', async (end) => {
    const first = await aNode({ node: 'a', region: 'us' });
    const second = await aNode({ node: 'b', region: 'us', objectsMemory: 1500, join: [urlOf(first)] });
    await second.ready();
    const { buckets, uploads } = first.objects;
    await buckets.create('box');
    const { id } = await uploads.create('box', 'a', {});
    const putPart = (number: number, size: number) =>
      uploads.putPart('box', id, number, inChunks(bytesOf(size)), plain);
    await putPart(1, 1000);
    await follow(second, first);
    const released = vi.spyOn(Slices.prototype, 'release');
    atTheEnd(() => released.mockRestore());
    const last = await putPart(end === 'replaced' ? 1 : 2, 400);
    if (end === 'aborted') await uploads.abort('box', id);
    if (end === 'left out') await uploads.complete('box', id, [last], {});
    await vi.waitUntil(() => new Set(released.mock.contexts).size === 2);
    await put(first, 'b', bytesOf(1000));
    // The last part stays unless the upload was aborted.
    const refusal = await put(first, 'c', bytesOf(400)).catch(({ code }: { code: string }) => code);
    expect(refusal).toBe(end === 'aborted' ? undefined : 'NO_SECOND_COPY');
  });

  it('take no room at another node after the node that received them was full', async () => {
    const [roomy, full] = await withFullPeer();
    const kept = vi.spyOn(roomy.objects as Objects, 'keepSlice');
    const released = vi.spyOn(roomy.objects as Objects, 'releaseSlice');
    await expect(put(full, 'a', bytesOf(SLICE_BYTES))).rejects.toMatchObject({ code: 'OUT_OF_MEMORY' });
    await vi.waitUntil(() => kept.mock.calls.length > 0 && released.mock.calls.length > 0);
    expect(kept).toHaveBeenCalledBefore(released);
  });

  it('keep their second copy although an access token, or a request after the record, releases it', async () => {
    const options = { region: 'us', secret: SECRET, tls: false };
    const first = await aNode({ ...options, node: 'a' });
    const second = await aNode({ ...options, node: 'b', objectsMemory: 2000, join: [urlOf(first)] });
    await second.ready();
    const kept = vi.spyOn(second.objects as Objects, 'keepSlice');
    await put(first, 'a', bytesOf(1000));
    const { id } = await first.objects.uploads.create('box', 'b', {});
    await first.objects.uploads.putPart('box', id, 1, inChunks(bytesOf(1000)), plain);
    await follow(second, first);
    const headers = { authorization: `Bearer ${await aToken(second, 'operator', ['admin'])}` };
    for (const [name] of kept.mock.calls)
      await fetch(`${urlOf(second)}/v1/slices/${name}`, { method: 'DELETE', headers });
    (second.objects as Objects).releaseSlice(kept.mock.calls[0]![0]);
    await expect(put(first, 'c', bytesOf(1000))).rejects.toMatchObject({ code: 'NO_SECOND_COPY' });
  });

  it('refuse slices that are damaged or have a strange name', async () => {
    const node = await aNode();
    for (const name of [`${'0'.repeat(32)}.0`, '..%2F..%2Fetc%2Fpasswd', 'x'])
      expect((await fetch(`${urlOf(node)}/v1/slices/${name}`, { method: 'PUT', body: 'damaged' })).status).toBe(503);
    expect(node.status().objects.bytesInMemory).toBe(0);
  });
});

it.each([30, 300_000])('an object of %i bytes stays intact if its reader overwrites what it has read', async (size) => {
  const node = await aNode();
  const bytes = bytesOf(size);
  await put(node, 'a', Buffer.from(bytes));
  const reader = (await node.objects.open('box', 'a'))!;
  reader.readNow?.(0, 30)?.fill(0);
  for await (const chunk of reader.read(0, size, never)) chunk.fill(0);
  expect((await read(node, 'a')).equals(bytes)).toBe(true);
});

it('a signal ends a write whose body has stalled', async () => {
  const { objects } = await aNode();
  await objects.buckets.create('box');
  const ended = new AbortController();
  const stalling = async function* (): AsyncGenerator<Uint8Array, void, undefined> {
    yield bytesOf(10);
    await new Promise(() => ended.abort(new Error('given up')));
  };
  await expect(objects.put('box', 'a', stalling(), { ...plain, signal: ended.signal })).rejects.toThrow('given up');
});

describe.each(['leave', 'drain'] as const)('a %s', (command) => {
  it('fails while the other node has no room for the only copy of an object, and then uses another region', async () => {
    const [first] = await withFullPeer({ copies: 1, secret: SECRET });
    const bytes = bytesOf(1000);
    await put(first, 'a', bytes);
    await allServe(first);
    await expect(first[command]()).rejects.toThrow('no other node has taken 1 slice of');
    const far = await aNode({ node: 'c', region: 'eu', secret: SECRET, join: [urlOf(first)] });
    await first[command]();
    expect(far.status().objects.bytesInMemory).toBe(bytes.length);
  });

  it('prefers a serving node of another region to a drained one', async () => {
    const first = await aNode({ node: 'a', region: 'us', copies: 1 });
    const near = await aNode({ node: 'b', region: 'us', copies: 1, join: [urlOf(first)] });
    await put(first, 'a', bytesOf(1000));
    await aNode({ node: 'c', region: 'eu', join: [urlOf(first)] });
    await allServe(first);
    await near.drain();
    await vi.waitUntil(() => first.members().some(({ state }) => state === 'stopping'));
    const keep = vi.spyOn(SliceExchange.prototype, 'keep');
    atTheEnd(() => keep.mockRestore());
    await first[command]();
    expect(keep.mock.calls[0]?.[0]).toBe('c');
  });

  /** Two nodes, of which only the first has 20 objects. Calls `onSent` after each slice that it has sent. */
  async function withOnlyCopies(onSent: () => unknown): Promise<[MerganserNode, MerganserNode]> {
    const first = await aNode({ node: 'a', copies: 1 });
    const second = await aNode({ node: 'b', copies: 1, join: [urlOf(first)], stopMs: 0 });
    await allServe(first);
    for (let i = 0; i < 20; i++) await put(first, `key ${i}`, bytesOf(10));
    const send = vi.spyOn(SliceExchange.prototype, 'send').mockImplementation(async (_node, name, sealed) => {
      await (second.objects as Objects).keepSlice(name, Buffer.concat(sealed));
      await onSent();
      return true;
    });
    atTheEnd(() => send.mockRestore());
    return [first, second];
  }

  it('shows how many objects it has copied', async () => {
    const reasons: unknown[] = [];
    const [first] = await withOnlyCopies(() => reasons.push(first.stoppingReason));
    await first[command]();
    expect(reasons).toContainEqual(expect.stringMatching(/copying objects to other nodes: [1-9]\d %/));
  });

  it('sends no object that the other node has', async () => {
    const first = await aNode({ node: 'a', secret: SECRET });
    await aNode({ node: 'b', secret: SECRET, join: [urlOf(first)] });
    await allServe(first);
    for (const key of 'abc') await put(first, key, bytesOf(1000));
    const send = vi.spyOn(SliceExchange.prototype, 'send');
    atTheEnd(() => send.mockRestore());
    await first[command]();
    expect(send).not.toHaveBeenCalled();
  });
});

it('a node that is stopped in the last phase of its leave still hands over its objects', async () => {
  const first = await aNode({ node: 'a', copies: 1 });
  const second = await aNode({ node: 'b', copies: 1, join: [urlOf(first)] });
  await put(first, 'a', bytesOf(1000));
  const handOver = vi.spyOn(first.objects as Objects, 'handOver').mockReturnValueOnce(new Promise(() => undefined));
  void first.leave({ force: true });
  await vi.waitFor(() => expect(handOver).toHaveBeenCalled());
  await first.close();
  expect(second.status().objects.bytesInMemory).toBe(1000);
});

it.each(['stop', 'forced leave'])('a %s sends an object again after a failed transfer', async (end) => {
  const first = await aNode({ node: 'a', copies: 1 });
  const second = await aNode({ node: 'b', copies: 1, join: [urlOf(first)] });
  await allServe(first);
  await put(first, 'a', bytesOf(1000));
  vi.spyOn(second.objects as Objects, 'keepSlice').mockRejectedValueOnce(new MerganserError('OVER_BUDGET', 'busy'));
  await (end === 'stop' ? first.close() : first.leave({ force: true }));
  expect(second.status().objects.bytesInMemory).toBe(1000);
});

it('the repetitions of a stop share its ten minutes', async () => {
  const first = await aNode({ node: 'a', stopMs: 60_000 });
  await aNode({ node: 'b', join: [urlOf(first)] });
  const handOver = vi.spyOn(first.objects as Objects, 'handOver').mockResolvedValueOnce(1);
  await first.close();
  expect(handOver.mock.calls[1]?.[0].longestMs).toBeLessThan(600_000);
});

it('a stopping node logs its lost objects if the last receiver ends before the repetition', async () => {
  const warn = vi.fn<typeof silentLog.warn>();
  const first = await aNode({ node: 'a', copies: 1, log: { ...silentLog, warn } });
  const second = await aNode({ node: 'b', copies: 1, join: [urlOf(first)] });
  await allServe(first);
  await put(first, 'a', bytesOf(1000));
  vi.spyOn(second.objects as Objects, 'keepSlice').mockRejectedValue(new MerganserError('OVER_BUDGET', 'busy'));
  vi.spyOn(first.objects as Objects, 'handOver').mockImplementationOnce(() => {
    void second.close();
    return Promise.resolve(1);
  });
  await first.close();
  expect(warn).toHaveBeenCalledWith({ slices: 1 }, expect.stringContaining('are lost'));
  expect(closeFailureOf(first)).toMatchObject({ code: 'OBJECT_UNAVAILABLE' });
});

it('the stop of the last node is no failure, although the objects in its memory are lost', async () => {
  const node = await aNode();
  vi.spyOn(node.objects as Objects, 'handOver').mockResolvedValue(1);
  await node.close();
  expect(closeFailureOf(node)).toBeUndefined();
});

it('a forced leave prints the number of slices that no other node has confirmed', async () => {
  const first = await aNode({ node: 'a', copies: 1, dropAfterMs: 1 });
  const second = await aNode({ node: 'b', copies: 1, join: [urlOf(first)] });
  await second.close();
  await put(first, 'a', bytesOf(1000));
  const { code, out } = await run(['leave', '--at', urlOf(first), '--force', '--yes']);
  expect([code, out]).toEqual([0, expect.stringContaining('no other node has confirmed 1 slice of its objects')]);
});

it('a stopping node sends its objects although a member does not say which ones it has', async () => {
  const first = await aNode({ node: 'a', copies: 1, stopMs: 8000 });
  const second = await aNode({ node: 'b', copies: 1, join: [urlOf(first)] });
  await put(first, 'a', bytesOf(1000));
  const keep = vi.spyOn(SliceExchange.prototype, 'keep').mockReturnValue(new Promise(() => undefined));
  atTheEnd(() => keep.mockRestore());
  await first.close();
  expect(second.status().objects.bytesInMemory).toBe(1000);
});

it.each(['drain', 'close'] as const)(
  'a %s with a disk sends the objects that the other node lacks',
  async (command) => {
    const add = vi.spyOn(CopyQueue.prototype, 'add').mockReturnValue();
    atTheEnd(() => add.mockRestore());
    const first = await aNode({ node: 'a', data: await testFolder(), stopMs: 60_000 });
    const bytes = bytesOf(1000);
    await put(first, 'a', bytes);
    const second = await aNode({ node: 'b', join: [urlOf(first)] });
    await allServe(first);
    await first[command]();
    expect(second.status().objects.bytesInMemory).toBe(bytes.length);
    await first.close();
    expect(await read(second, 'a')).toEqual(bytes);
  },
);

const KEYS = 'abcdefghijkl'.split('');

describe('a member without the backing store', () => {
  it('is not chosen to save documents', async () => {
    const [options, stored] = await aFolderStore();
    const server = await aNode({ ...options, node: 'a' });
    await aNode({ node: 'b', join: [urlOf(server)] });
    const calls = server.store.collection('calls', { backing: 'box' });
    for (const key of KEYS) calls.set(key, { open: true });
    await (server.objects as Objects).hastenUploads();
    await vi.waitUntil(() => server.status().objects.uploads['box']?.waiting === 0);
    expect(await Promise.all(KEYS.map((key) => stored(`calls/${key}.json`)))).not.toContain(undefined);
  });

  it('does not let the only uploader leave while its uploads fail', async () => {
    const [options] = await aFolderStore();
    const server = await aNode({ ...options, node: 'a' });
    await aNode({ node: 'b', join: [urlOf(server)] });
    await allServe(server);
    const write = vi.spyOn(FolderBacking.prototype, 'write').mockRejectedValue(new Error('the store is down'));
    atTheEnd(() => write.mockRestore());
    const wait = vi
      .spyOn(Departure.prototype, 'uploadBacklog')
      .mockImplementation((objects) => Promise.resolve(objects.trackUploads()()));
    atTheEnd(() => wait.mockRestore());
    await put(server, 'a', bytesOf(10));
    await expect(server.leave()).rejects.toThrow('no other node can upload');
    expect(server.isReady).toBe(true);
  });

  it('lets the only uploader leave although clients write during each upload', async () => {
    const [options, stored] = await aFolderStore();
    const server = await aNode({ ...options, node: 'a' });
    await aNode({ node: 'b', join: [urlOf(server)] });
    await allServe(server);
    let version = 0;
    const write = (): Promise<void> => put(server, 'a', Buffer.from(`${++version}`));
    beforeEachUpload(() => (server.isReady ? write() : undefined));
    await write();
    await server.leave();
    expect(String(await stored('a'))).toBe(`${version}`);
  });

  it('does not inherit the uploads of a stopped node', async () => {
    const [options, stored] = await aFolderStore();
    const server = await aNode({ ...options, node: 'a' });
    await aNode({ node: 'b', region: 'far', join: [urlOf(server)] });
    const writer = await aNode({ ...options, node: 'c', join: [urlOf(server)], data: await testFolder() });
    const held = vi.spyOn(BackedBucket.prototype, 'noteChange').mockReturnValue();
    for (const key of KEYS) await put(writer, key, bytesOf(10));
    await follow(server, writer);
    await writer.close();
    held.mockRestore();
    await vi.waitFor(async () => {
      await (server.objects as Objects).hastenUploads();
      expect(await Promise.all(KEYS.map(stored))).not.toContain(undefined);
    });
  });
});

it('all documents are saved while a node is drained', async () => {
  const [options, stored] = await aFolderStore();
  const first = await aNode({ ...options, node: 'a' });
  await (await aNode({ ...options, node: 'b', join: [urlOf(first)] })).drain();
  const calls = first.store.collection('calls', { backing: 'box' });
  for (const key of KEYS) calls.set(key, { open: true });
  for (const key of KEYS)
    expect(JSON.parse(String(await vi.waitUntil(() => stored(`calls/${key}.json`))))).toEqual({ open: true });
});

it.each(['close', 'leave'] as const)('a %s looks for no further work during its last uploads', async (command) => {
  const after = vi.spyOn(realTimers, 'after');
  atTheEnd(() => after.mockRestore());
  const node = await aNode({ node: 'a' });
  const [, runBackgroundWork] = after.mock.calls.find(([ms, { name }]) => ms === 1000 && name === 'run')!;
  await aNode({ node: 'b', join: [urlOf(node)] });
  await allServe(node);
  const followed = vi.spyOn(node.objects as Objects, 'tick');
  runBackgroundWork();
  expect(followed).toHaveBeenCalled();
  const wait = vi.spyOn(Departure.prototype, 'finishUploads').mockImplementationOnce(() => {
    followed.mockClear();
    return Promise.resolve(runBackgroundWork());
  });
  atTheEnd(() => wait.mockRestore());
  await node[command]();
  expect(followed).not.toHaveBeenCalled();
});

describe.each(['close', 'leave'] as const)('during a %s, documents are saved', (command) => {
  it('by the node itself while it waits for earlier uploads', async () => {
    const [options, stored] = await aFolderStore();
    const after = vi.spyOn(realTimers, 'after');
    atTheEnd(() => after.mockRestore());
    const node = await aNode({ ...options, node: 'a', stopMs: 60_000 });
    const [, runBackgroundWork] = after.mock.calls.findLast(([ms, { name }]) => ms === 1000 && name === 'run')!;
    const other = await aNode({ ...options, node: 'b', join: [urlOf(node)] });
    await allServe(node);
    let isSlow = true;
    beforeEachUpload(() => vi.waitUntil(() => !isSlow));
    atTheEnd(() => void (isSlow = false));
    await put(node, 'a', bytesOf(10));
    const ended = node[command]();
    await vi.waitUntil(() => node.stoppingReason?.startsWith('writing'));
    vi.spyOn(other.objects as Objects, 'tick').mockResolvedValue();
    const calls = other.store.collection('calls', { backing: 'box' });
    for (const key of KEYS) calls.set(key, { open: true });
    await follow(node, other);
    const followed = vi.spyOn(node.objects as Objects, 'tick');
    runBackgroundWork();
    expect(followed).toHaveBeenCalled();
    isSlow = false;
    await ended;
    const saved = await Promise.all(KEYS.map((key) => stored(`calls/${key}.json`)));
    expect(saved.filter(Boolean)).not.toEqual([]);
  });

  it('by the other node while this one hands over its objects', async () => {
    const [options, stored] = await aFolderStore();
    const node = await aNode({ ...options, node: 'a' });
    const other = await aNode({ ...options, node: 'b', join: [urlOf(node)] });
    await allServe(node);
    let saved: unknown[] = [undefined];
    vi.spyOn(node.objects as Objects, 'handOver').mockImplementationOnce(async () => {
      const calls = other.store.collection('calls', { backing: 'box' });
      for (const key of KEYS) calls.set(key, { open: true });
      await vi.waitUntil(async () => {
        await (other.objects as Objects).hastenUploads();
        saved = await Promise.all(KEYS.map((key) => stored(`calls/${key}.json`)));
        return saved.every(Boolean);
      });
      return 0;
    });
    await node[command]();
    expect(saved).not.toContain(undefined);
  });
});

it('a node that still joins is relied on neither for writes nor for documents', async () => {
  const [options, stored] = await aFolderStore();
  withoutFailureDetection();
  const first = await aNode({ ...options, node: 'a', stopMs: 0 });
  const serving = vi.spyOn(Membership.prototype, 'announceServing').mockReturnValue();
  atTheEnd(() => serving.mockRestore());
  await aNode({ ...options, node: 'b', join: [urlOf(first)], stopMs: 0 });
  const received = vi.spyOn(Driver.prototype, 'received').mockReturnValue();
  atTheEnd(() => received.mockRestore());
  await put(first, 'a', bytesOf(10));
  const calls = first.store.collection('calls', { backing: 'box' });
  for (const key of KEYS) calls.set(key, { open: true });
  for (const key of KEYS)
    expect(JSON.parse(String(await vi.waitUntil(() => stored(`calls/${key}.json`))))).toEqual({ open: true });
});

it('an embedded node without an address does not take the place of the second copy', async () => {
  const add = vi.spyOn(CopyQueue.prototype, 'add').mockReturnValue();
  atTheEnd(() => add.mockRestore());
  const us = await aNode({ node: 'a', region: 'us', data: await testFolder() });
  const eu = await aNode({ node: 'b', region: 'eu', join: [urlOf(us)] });
  const embedded = await createNode({ region: 'us', join: [urlOf(us)], settleMs: 0 });
  atTheEnd(() => embedded.close());
  await put(us, 'a', bytesOf(1000));
  expect(eu.status().objects.bytesInMemory).toBe(1000);
});

it('a node reports that it has no room for its copies, until the objects are deleted', async () => {
  const first = await aNode({ node: 'a' });
  await put(first, 'a', bytesOf(1000));
  const full = await aNode({ node: 'b', join: [urlOf(first)], objectsMemory: 100 });
  await (full.objects as Objects).maintain(performance.now());
  expect(full.status().problems.join()).toContain('NO_SECOND_COPY');
  await full.objects.delete('box', 'a');
  await (full.objects as Objects).maintain(performance.now());
  expect(full.status().problems.join()).not.toContain('NO_SECOND_COPY');
});

it.each([1000, 100])('an owner without room passes its copies to a node with %i bytes, if they fit', async (room) => {
  const first = await aNode({ node: 'a' });
  await put(first, 'a', bytesOf(1000));
  const isOwner = vi.spyOn(Copies.prototype, 'isOwner').mockReturnValue(false);
  atTheEnd(() => isOwner.mockRestore());
  const spare = await aNode({ node: 'b', join: [urlOf(first)], objectsMemory: room });
  const full = await aNode({ node: 'c', join: [urlOf(first), urlOf(spare)], objectsMemory: 100 });
  await allServe(full);
  // The spare node must not copy the object by itself.
  (spare.objects as Objects).stop();
  isOwner.mockReturnValue(true);
  const sent = vi.spyOn(spare.objects as Objects, 'keepSlice');
  for (let round = 0; round < 2; round++) await (full.objects as Objects).maintain(performance.now());
  const fits = room === 1000;
  expect(spare.status().objects.bytesInMemory).toBe(fits ? 1000 : 0);
  expect(full.status().problems.join().includes('NO_SECOND_COPY')).toBe(!fits);
  expect(sent.mock.calls.length === 1).toBe(fits);
});
