/** The order in which changes reach a backing store that several nodes write to. */
import { randomUUID } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CreateBucketCommand } from '@aws-sdk/client-s3';
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { MerganserError } from '../../src/base/error.js';
import { Driver } from '../../src/node/cluster/driver.js';
import type { MerganserNode } from '../../src/node/index.js';
import { SliceExchange } from '../../src/node/http/slice-exchange.js';
import type { BackingStore } from '../../src/objects/backing/backing-store.js';
import { FolderBacking } from '../../src/objects/backing/folder.js';
import { S3Backing } from '../../src/objects/backing/s3.js';
import type { Objects } from '../../src/objects/objects.js';
import type { ObjectsOptions } from '../../src/objects/objects-options.js';
import { Records } from '../../src/objects/records/records.js';
import { Engine } from '../../src/store/engine.js';
import { aNode, holdMessages, urlOf, withoutFailureDetection } from '../node/nodes.js';
import { inChunks, md5, never, objectStore, plain, read, readAll, testFolder } from './an-object-store.js';
import { type S3Server, startS3InNewFolder } from './minio.js';

const HOUR_MS = 3_600_000;
let server: S3Server;
/** The clock of the nodes of `cutOff`. It advances by a second with each change. */
let now = Date.now();

beforeAll(async () => {
  server = await startS3InNewFolder();
  return () => server.stop();
});

async function aFolder(): Promise<BackingStore> {
  return new FolderBacking(await testFolder());
}

async function aBucket(): Promise<BackingStore> {
  const bucket = `test-${randomUUID()}`;
  await server.client.send(new CreateBucketCommand({ Bucket: bucket }));
  return new S3Backing({ bucket, endpoint: server.endpoint, region: undefined });
}

/** Another way to the same store, with some methods replaced. */
function viewOf(store: BackingStore, replaced: Partial<BackingStore> = {}): BackingStore {
  return {
    info: store.info.bind(store),
    read: store.read.bind(store),
    write: store.write.bind(store),
    delete: store.delete.bind(store),
    list: store.list.bind(store),
    ...replaced,
  };
}

/** A way to a store on which the requests of these methods wait for `resume`. `held` resolves when one waits. */
function delayed(store: BackingStore, ...methods: ('info' | 'write' | 'delete')[]) {
  let resume!: () => void;
  let noteHeld!: () => void;
  const resumed = new Promise<void>((resolve) => (resume = resolve));
  const held = new Promise<void>((resolve) => (noteHeld = resolve));
  const view = viewOf(store);
  for (const method of methods)
    view[method] = (async (...args: unknown[]) => {
      noteHeld();
      await resumed;
      return Reflect.apply(Reflect.get(store, method), store, args) as unknown;
    }) as never;
  return { view, held, resume };
}

interface Circumstances {
  readonly engine?: Engine;
  readonly aheadMs?: number;
  readonly maxCached?: number;
  readonly haveAllAnswered?: boolean;
  /** Makes the node a member of a cluster, and says whether the other members have its writes. */
  readonly isDelivered?: () => boolean;
  readonly orderUnprotected?: ObjectsOptions['orderUnprotected'];
}

/** A node that receives no records of others, and answers a change when the store has it. */
async function cutOff(backing: BackingStore, circumstances: Circumstances = {}): Promise<Objects> {
  const { engine, aheadMs = 0, maxCached = 1000, haveAllAnswered = true, isDelivered } = circumstances;
  const objects = await objectStore({
    store: engine ?? new Engine({ node: 'a', incarnation: 1, clock: () => now + aheadMs }),
    backed: [{ bucket: 'box', backing, isWriteThrough: true, freshMs: 60_000, maxVerifiedBytes: 0, isUnsafe: true }],
    maxCached,
    hasMembers: () => isDelivered !== undefined,
    caughtUp: () => Promise.resolve(haveAllAnswered),
    trackDelivery: () => isDelivered ?? (() => true),
    orderUnprotected: circumstances.orderUnprotected ?? (() => undefined),
  });
  onTestFinished(() => objects.stop());
  await objects.start();
  return objects;
}

function uploaded(node: MerganserNode): Promise<unknown> {
  return vi.waitUntil(() => node.status().objects.uploads['box']!.waiting === 0, { interval: 1, timeout: 60_000 });
}

/** Writes the object `k`, or deletes it if there is no text. */
function change(objects: Pick<Objects, 'put' | 'delete'>, text: string | undefined, condition = {}): Promise<unknown> {
  now += 1000;
  if (text === undefined) return objects.delete('box', 'k');
  return objects.put('box', 'k', inChunks(Buffer.from(text)), { ...plain, ...condition });
}

async function textIn(store: BackingStore): Promise<string | undefined> {
  const content = await store.read('k', 0, undefined, never);
  return content && String(await readAll(content.body));
}

describe.each([
  ['a folder', aFolder],
  ['S3', aBucket],
])('an old change for %s', (_, aStore) => {
  it.each([
    ['old', {}],
    ['old', { ifNoneMatch: ['*'] }],
    [undefined, {}],
  ])('(%s) leaves a later write (%j) of another node', async (text, condition) => {
    const store = await aStore();
    const { view, held, resume } = delayed(store, 'info', 'write', 'delete');
    const slow = await cutOff(view);
    const old = change(slow, text);
    await held;
    await change(await cutOff(store), 'later', condition);
    resume();
    await old;
    expect([await textIn(store), String(await read(slow, 'k'))]).toEqual(['later', 'later']);
  });

  it.each(['new', 'existing'])('leaves a write that overtakes its request for a %s object', async (kind) => {
    const store = await aStore();
    const other = await cutOff(store);
    if (kind === 'existing') await change(other, 'first');
    const { view, held, resume } = delayed(store, 'write');
    const old = change(await cutOff(view), 'old');
    await held;
    await change(other, 'later');
    resume();
    await old;
    expect(await textIn(store)).toBe('later');
  });
});

describe('an old change', () => {
  it('creates no file in a folder if it is aborted after its last byte', async () => {
    const [store, upload, bytes] = [await aFolder(), new AbortController(), Buffer.from('old')];
    async function* readAndAbort(): AsyncGenerator<Uint8Array> {
      yield* inChunks(bytes);
      upload.abort();
    }
    const part = { size: bytes.length, md5: md5(bytes), read: readAndAbort };
    const written = store.write('k', [part], { headers: {}, signal: upload.signal, ifNoneMatch: ['*'] });
    await expect(written).rejects.toThrow('aborted');
    expect(await textIn(store)).toBeUndefined();
  });

  it('deletes no write that overtakes its request', async () => {
    const store = await aFolder();
    const other = await cutOff(store);
    await change(other, 'first');
    const { view, held, resume } = delayed(store, 'delete');
    const old = change(await cutOff(view), undefined);
    await held;
    await change(other, 'later');
    resume();
    await old;
    expect(await textIn(store)).toBe('later');
  });

  it('of a cut-off node deletes no later write in a store that ignores conditions', async () => {
    const store = await aFolder();
    const view = viewOf(store, { delete: (key, signal) => store.delete(key, signal) });
    const alone = await cutOff(view, { isDelivered: () => false, haveAllAnswered: false });
    await change(alone, 'first');
    await change(await cutOff(store, { aheadMs: HOUR_MS }), 'later');
    await expect(change(alone, undefined)).rejects.toMatchObject({ code: 'BACKING_STORE_FAILED' });
    expect(await textIn(store)).toBe('later');
  });

  it('in parts leaves a write that overtakes its request', async () => {
    const store = await aBucket();
    const { view, held, resume } = delayed(store, 'write');
    const { uploads } = await cutOff(view);
    const { id } = await uploads.create('box', 'k', {});
    for (const [i, size] of [5 << 20, 1].entries())
      await uploads.putPart('box', id, i + 1, inChunks(Buffer.alloc(size)), plain);
    const old = uploads.complete('box', id, await uploads.parts('box', id), {});
    await held;
    await change(await cutOff(store), 'later');
    resume();
    await old;
    expect((await store.info('k', never))?.size).toBe('later'.length);
  });

  it.each(['waiting', 'uploaded'])(
    'brings a deleted object (%s) back only until its node has a link',
    async (state) => {
      withoutFailureDetection();
      const store = await aFolder();
      const { view, held, resume } = delayed(store, 'info', 'write');
      const [drivers, sent] = [vi.spyOn(Driver.prototype, 'start'), vi.spyOn(SliceExchange.prototype, 'send')];
      onTestFinished(() => [drivers, sent].forEach((spy) => spy.mockRestore()));
      const objects = ['test://box'];
      const us = await aNode({ objects, backingStores: { test: () => view }, node: 'us' });
      const options = { objects, backingStores: { test: () => store }, data: await testFolder() };
      const eu = await aNode({ ...options, node: 'eu', join: [urlOf(us)] });
      await Promise.all([us.ready(), eu.ready()]);
      await eu.objects.put('box', 'other', inChunks(Buffer.from('x')), plain);
      await change(us.objects, 'old');
      await held;
      const deliveries = drivers.mock.contexts.map((driver) => holdMessages(driver as Driver));
      const noOthers = vi.spyOn(sent.mock.contexts[0] as SliceExchange, 'others').mockReturnValue([]);
      if (state === 'uploaded') {
        await (eu.objects as Objects).hastenUploads();
        await uploaded(eu);
      }
      await change(eu.objects, undefined);
      await uploaded(eu);
      resume();
      await uploaded(us);
      expect(await textIn(store)).toBe('old');
      noOthers.mockRestore();
      for (const deliver of deliveries) deliver();
      await vi.waitFor(async () => {
        for (const node of [us, eu]) await (node.objects as Objects).tick();
        expect(await textIn(store)).toBeUndefined();
        for (const node of [us, eu]) expect(await node.objects.open('box', 'k')).toBeUndefined();
      });
    },
  );
});

describe('the tombstone of a deletion', () => {
  const anEngine = (): Engine => new Engine({ node: 'a', incarnation: 1, clock: () => now });

  /** Deletes an object in a cluster. Returns a function that lets all members receive that, and awaits the result. */
  async function deleted(store: BackingStore): Promise<[Objects, () => Promise<void>]> {
    const engine = anEngine();
    let isDelivered = false;
    const objects = await cutOff(store, { engine, isDelivered: () => isDelivered });
    await change(objects, 'old');
    await change(objects, undefined);
    const tombstones = (): Promise<string[]> => new Records(engine).tombstoneKeys('box');
    for (let round = 0; round < 3; round++) await objects.tick();
    expect(await tombstones()).toEqual(['k']);
    const deliver = (): Promise<void> =>
      vi.waitFor(async () => {
        isDelivered = true;
        await objects.tick();
        expect(await tombstones()).toEqual([]);
      });
    return [objects, deliver];
  }

  it.each(['this node', 'another program'])('ends without deleting a later write of %s', async (writer) => {
    const store = await aFolder();
    const [objects, deliver] = await deleted(store);
    const bytes = Buffer.from('later');
    now -= HOUR_MS;
    if (writer === 'this node') await change(objects, 'later');
    else await store.write('k', [{ size: bytes.length, md5: md5(bytes), read: () => inChunks(bytes) }], plain);
    await deliver();
    expect(await textIn(store)).toBe('later');
  });

  it('leaves a write on condition that began before the deleted one, and succeeded after the deletion', async () => {
    const store = await aFolder();
    const { view, held, resume } = delayed(store, 'write');
    const slow = change(await cutOff(view), 'slow', { ifNoneMatch: ['*'] });
    await held;
    const [, deliver] = await deleted(store);
    resume();
    await slow;
    await deliver();
    expect(await textIn(store)).toBe('slow');
  });

  it('advances to the next deleted write while there is no room for further tombstones', async () => {
    const engine = anEngine();
    const objects = await cutOff(await aFolder(), { engine, isDelivered: () => false, maxCached: 1 });
    const timestamps = new Set<number | undefined>();
    for (const text of ['first', 'second']) {
      await change(objects, text);
      await change(objects, undefined);
      timestamps.add(new Records(engine).tombstone('box', 'k').get());
    }
    expect(timestamps.size).toBe(2);
  });

  it('is not written by an attempt that was running when an operator discarded the deletion', async () => {
    const [store, engine] = [await aFolder(), anEngine()];
    const view = viewOf(store, { delete: () => Promise.reject(new Error('forbidden')) });
    const objects = await cutOff(view, { engine, isDelivered: () => false });
    await change(objects, 'kept');
    await expect(change(objects, undefined)).rejects.toThrow('forbidden');
    view.info = async (key, signal) => {
      const info = await store.info(key, signal);
      objects.discardUpload('box', key);
      return info;
    };
    await objects.uploads.confirm('box', 'k');
    expect(await new Records(engine).tombstoneKeys('box')).toEqual([]);
  });
});

describe('a change of an object whose timestamp comes from a clock that was ahead', () => {
  async function aStoreFromTheFuture(): Promise<BackingStore> {
    const store = await aFolder();
    await change(await cutOff(store, { aheadMs: HOUR_MS }), 'first');
    return store;
  }

  it.each(['later', undefined])('(%s) reaches the store', async (text) => {
    const store = await aStoreFromTheFuture();
    await change(await cutOff(store), text);
    expect(await textIn(store)).toBe(text);
  });

  it('waits while a member does not answer, unless its node has read that version', async () => {
    const store = await aStoreFromTheFuture();
    const blind = await cutOff(store, { haveAllAnswered: false });
    await expect(change(blind, 'blind')).rejects.toMatchObject({ code: 'BACKING_STORE_FAILED' });
    expect([await textIn(store), String(await read(blind, 'k'))]).toEqual(['first', 'blind']);
    blind.stop();
    const reader = await cutOff(store, { haveAllAnswered: false });
    await reader.open('box', 'k', 'describe');
    await change(reader, 'later');
    expect(await textIn(store)).toBe('later');
  });
});

describe('an object whose description cannot be read', () => {
  it.each(['', 'a text of another program', 'x\u0001\0\0\0', 'null\u0004\0\0\0'])(
    'is replaced and deleted in a folder (%j), with one warning',
    async (content) => {
      const [folder, orderUnprotected] = [await testFolder(), vi.fn<() => void>()];
      const store = new FolderBacking(folder);
      const objects = await cutOff(store, { orderUnprotected });
      for (const text of ['new', undefined]) {
        await writeFile(join(folder, 'k'), content);
        await change(objects, text);
        expect(await textIn(store)).toBe(text);
      }
      expect(orderUnprotected.mock.calls).toEqual([['box', 'k', expect.stringContaining('damaged')]]);
    },
  );

  it('stays as it is if the store may only have failed for a moment', async () => {
    const store = await aFolder();
    await change(await cutOff(store), 'old');
    const objects = await cutOff(viewOf(store, { info: () => Promise.reject(new Error('timeout')) }));
    await expect(change(objects, 'new')).rejects.toThrow('timeout');
    expect(await textIn(store)).toBe('old');
  });
});

describe('the timestamp of an object', () => {
  it('is hidden from readers, who cannot choose it either', async () => {
    const store = await aFolder();
    const headers = { 'x-amz-meta-a': 'b', 'x-amz-meta-merganser-timestamp': '1' };
    await change(await cutOff(store), 'first', { headers });
    expect((await store.info('k', never))?.headers).not.toEqual(headers);
    const other = await cutOff(store);
    const { objects } = await other.list('box', { prefix: '', delimiter: '', after: '', limit: 1 });
    for (const info of [(await other.open('box', 'k'))?.info, objects[0]])
      expect(info?.headers).toEqual({ 'x-amz-meta-a': 'b' });
  });

  it.each(['VERSION_CHANGED', 'BAD_ARGUMENT'] as const)(
    'reaches a store that refuses conditions with %s, which are logged and later sent again',
    async (code) => {
      const store = await aFolder();
      const write = vi.fn<BackingStore['write']>((key, parts, options) =>
        (options.ifMatch ?? options.ifNoneMatch)
          ? Promise.reject(new MerganserError(code, 'no'))
          : store.write(key, parts, options),
      );
      const orderUnprotected = vi.fn<() => void>();
      const objects = await cutOff(viewOf(store, { write }), { orderUnprotected });
      for (const text of ['first', 'second']) await change(objects, text);
      write.mockClear();
      await change(objects, 'third');
      expect(write).toHaveBeenCalledOnce();
      expect((await store.info('k', never))?.etag).toBe(md5(Buffer.from('third')));
      expect(orderUnprotected.mock.calls).toEqual([
        ['box', 'k', expect.stringContaining('ifNoneMatch')],
        ['box', 'k', expect.stringContaining('ifMatch')],
      ]);
      const elapsed = performance.now.bind(performance);
      const clock = vi.spyOn(performance, 'now').mockImplementation(() => elapsed() + HOUR_MS);
      onTestFinished(() => clock.mockRestore());
      write.mockClear().mockImplementation(store.write.bind(store));
      await change(objects, 'fourth');
      expect(write.mock.calls).toMatchObject([['k', expect.anything(), { ifMatch: [md5(Buffer.from('third'))] }]]);
    },
  );
});
