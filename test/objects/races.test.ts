/** Requests, uploads and records of other nodes that overlap. Most tests write those records themselves. */
import { rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { MerganserError } from '../../src/base/error.js';
import { LATER } from '../../src/base/steps.js';
import { Driver } from '../../src/node/cluster/driver.js';
import type { BackingStore } from '../../src/objects/backing/backing-store.js';
import { FolderBacking } from '../../src/objects/backing/folder.js';
import { ALONE, type Cluster } from '../../src/objects/blobs/copies.js';
import { objectKeyOf } from '../../src/objects/documents/document-objects.js';
import { Fetches } from '../../src/objects/blobs/fetches.js';
import { SliceReaders } from '../../src/objects/blobs/held-memory.js';
import type { ObjectReader } from '../../src/objects/object-store.js';
import type { Objects } from '../../src/objects/objects.js';
import { type ObjectRecord, Records } from '../../src/objects/records/records.js';
import { DiskTier } from '../../src/objects/slices/disk-tier.js';
import { newBlobId, seal, SLICE_BYTES, sliceName } from '../../src/objects/slices/slice.js';
import { Slices } from '../../src/objects/slices/slices.js';
import { Turn } from '../../src/system/turn.js';
import { Engine } from '../../src/store/engine.js';
import { aNode, holdMessages, urlOf, withoutFailureDetection } from '../node/nodes.js';
import {
  inChunks,
  md5,
  never,
  objectStore,
  plain,
  read,
  readAll,
  type Storage,
  testFolder,
} from './an-object-store.js';

const EVERYTHING = { prefix: '', delimiter: '', after: '', limit: 100 };
const WITH_B = { ...ALONE, self: 'a', others: () => [{ name: 'b', isNear: true }], hasAddress: () => true };

/** A folder as the backing store of `box`. */
class Store extends FolderBacking {
  put(key: string, text: string, condition = {}): Promise<string> {
    const bytes = Buffer.from(text);
    const part = { size: bytes.length, md5: md5(bytes), read: () => inChunks(bytes) };
    return this.write(key, [part], { ...plain, ...condition });
  }

  /** Holds back the next answer of a method. Resolves with a function that lets it go. */
  holdNext(method: 'info' | 'read' | 'list' | 'write'): Promise<() => void> {
    return new Promise((held) => {
      vi.spyOn(this as Store, method).mockImplementationOnce((async (...args: unknown[]) => {
        const answer: unknown = await Reflect.apply(Reflect.get(Store.prototype, method), this, args);
        await new Promise<void>((resume) => held(resume));
        return answer;
      }) as never);
    });
  }
}

async function aStore(): Promise<Store> {
  return new Store(join(await testFolder(), 'box'));
}

async function started(storage: Storage = {}, backing?: Store, isUnsafe = true): Promise<[Objects, Records, Engine]> {
  const { store = new Engine({ node: 'a', incarnation: 1, clock: Date.now }) } = storage;
  const backed =
    backing === undefined
      ? []
      : [{ bucket: 'box', backing, isWriteThrough: false, freshMs: 60_000, maxVerifiedBytes: 0, isUnsafe }];
  const objects = await objectStore({ ...storage, store, backed });
  onTestFinished(() => objects.stop());
  await objects.start();
  return [objects, new Records(store), store];
}

function put(objects: Pick<Objects, 'put'>, key: string, text: string, condition = {}): Promise<unknown> {
  return objects.put('box', key, inChunks(Buffer.from(text)), { ...plain, ...condition });
}

/** Sends the bytes of an object as another node does, and returns its record. */
async function sendBytes(objects: Objects, size: number): Promise<ObjectRecord> {
  const id = newBlobId();
  await objects.keepSlice(sliceName(id, 0), Buffer.concat(seal(sliceName(id, 0), Buffer.alloc(size))));
  return { size, etag: id, modified: 0, headers: {}, blobs: [{ id, size }] };
}

/** Resolves after the turn in which a node reacts to the records that have changed. */
function reported(): Promise<void> {
  return new Promise((resolve) => queueMicrotask(() => setImmediate(resolve)));
}

function uploaded(objects: Objects): Promise<unknown> {
  return vi.waitUntil(() => objects.status.uploads['box']!.waiting === 0, { interval: 1, timeout: 60_000 });
}

describe('an upload', () => {
  it('from before a restart waits until the node has the records of its cluster', async () => {
    const store = new Engine({ node: 'a', incarnation: 1, clock: Date.now });
    for (const key of ['done', 'open']) new Records(store).object('box', key).set({ isDeleted: true, modified: 0 });
    const backing = await aStore();
    for (const key of ['done', 'open']) await backing.put(key, 'x');
    let isReady = false;
    const [objects, records] = await started({ store, isReady: () => isReady }, backing);
    expect(objects.status.uploads['box']).toMatchObject({ waiting: 0 });
    records.object('box', 'done').delete();
    isReady = true;
    await objects.resume(true);
    await uploaded(objects);
    expect((await backing.list(EVERYTHING)).objects).toMatchObject([{ key: 'done' }]);
  });

  it('ends when the change of another node has replaced its own', async () => {
    const backing = await aStore();
    const [objects, records] = await started({ cluster: WITH_B }, backing);
    // The upload first takes the key for new, and then reads its version.
    await backing.put('k', 'x');
    const holding = backing.holdNext('info');
    await put(objects, 'k', 'slow');
    const resume = await holding;
    records.object('box', 'k').set({ isDeleted: true, modified: 0, uploader: 'b' });
    await reported();
    resume();
    await uploaded(objects);
    expect(await backing.info('k')).toMatchObject({ size: 1 });
    expect(records.object('box', 'k').get()).toMatchObject({ uploader: 'b' });
  });

  it('is not sent by a node that could not delete its record', async () => {
    const backing = await aStore();
    const [objects, , store] = await started({}, backing);
    await put(objects, 'k', 'old');
    store.fence(new MerganserError('SHUTTING_DOWN', 'evicted'));
    await vi.waitUntil(() => objects.failedUploads().length > 0);
    expect(await backing.info('k')).toBeUndefined();
  });
});

describe('a bucket with a backing store', () => {
  it('lists no object whose deletion is uploaded during the listing', async () => {
    const backing = await aStore();
    await backing.put('k', 'x');
    const [objects, records] = await started({ cluster: WITH_B }, backing);
    records.object('box', 'k').set({ isDeleted: true, modified: 0, uploader: 'b' });
    const holding = backing.holdNext('list');
    const page = objects.list('box', EVERYTHING);
    const resume = await holding;
    records.object('box', 'k').delete();
    resume();
    expect((await page).objects).toEqual([]);
  });

  it('accepts the ETag that it has served, and serves the present one after a refusal', async () => {
    const backing = await aStore();
    const [objects] = await started({}, backing);
    const { id } = await objects.uploads.create('box', 'k', {});
    const part = await objects.uploads.putPart('box', id, 1, inChunks(Buffer.from('one')), plain);
    const { etag } = await objects.uploads.complete('box', id, [part], {});
    await put(objects, 'k', 'two', { ifMatch: [etag] });
    await backing.put('k', 'three');
    const refused = put(objects, 'k', 'four', { ifMatch: [md5(Buffer.from('two'))] });
    await expect(refused).rejects.toMatchObject({ code: 'VERSION_CHANGED' });
    expect(String(await read(objects, 'k'))).toBe('three');
  });

  it.each(['second', undefined])('serves %s if the store confirms an earlier direct write last', async (text) => {
    const backing = await aStore();
    const [objects] = await started({}, backing, false);
    const holding = backing.holdNext('write');
    const slow = put(objects, 'k', 'first');
    const resume = await holding;
    await (text === undefined ? objects.delete('box', 'k') : put(objects, 'k', text));
    resume();
    await slow;
    expect((await read(objects, 'k'))?.toString()).toBe(text);
  });

  it('keeps the backed record that another node has written during a read', async () => {
    const backing = await aStore();
    await backing.put('k', 'old');
    const [objects, records] = await started({}, backing);
    const holding = backing.holdNext('info');
    const slow = objects.open('box', 'k', 'describe');
    const resume = await holding;
    records.backed('box', 'k').set({ ...(await sendBytes(objects, 1)), backedEtag: 'new', checked: Date.now() });
    resume();
    await slow;
    expect(records.backed('box', 'k').get()).toMatchObject({ backedEtag: 'new' });
  });

  it('forgets what one node has read while another one replaced or deleted it', async () => {
    withoutFailureDetection();
    const backing = await aStore();
    const options = { objects: ['test://box?write=through'], backingStores: { test: () => backing } };
    const us = await aNode({ ...options, region: 'us', data: await testFolder() });
    const drivers = vi.spyOn(Driver.prototype, 'start');
    onTestFinished(() => drivers.mockRestore());
    const eu = await aNode({ ...options, region: 'eu', join: [urlOf(us)] });
    await Promise.all([us.ready(), eu.ready()]);
    const deliver = holdMessages(drivers.mock.contexts[0] as Driver);
    for (const key of ['deleted', 'replaced']) {
      await backing.put(key, 'old');
      const holding = backing.holdNext('info');
      const slow = eu.objects.open('box', key, 'describe');
      const resume = await holding;
      await (key === 'deleted' ? us.objects.delete('box', key) : put(us.objects, key, 'newer', { ifMatch: ['*'] }));
      resume();
      await slow;
    }
    deliver();
    await eu.waitFor(us.store.token(), { timeoutMs: 60_000 });
    await reported();
    const sizeOf = async (key: string): Promise<unknown> => (await eu.objects.open('box', key, 'describe'))?.info.size;
    expect([await sizeOf('deleted'), await sizeOf('replaced')]).toEqual([undefined, 5]);
  });

  it('reads from the store what its disk fails to read', async () => {
    const [objects] = await started({ folder: await testFolder(), memoryBytes: 0 }, await aStore());
    await put(objects, 'k', 'text', { ifNoneMatch: ['*'] });
    const failing = vi.spyOn(DiskTier.prototype, 'read').mockRejectedValue(new MerganserError('DISK_FAILED', 'EIO'));
    onTestFinished(() => failing.mockRestore());
    expect(String(await read(objects, 'k'))).toBe('text');
  });
});

describe('a request for the bytes of an object', () => {
  const BYTES = Buffer.alloc(3 * SLICE_BYTES + 1);

  /** Opens an object of the store. Also returns the signals of all requests for its bytes. */
  async function opened(storage: Storage = {}): Promise<[ObjectReader, AbortSignal[]]> {
    const backing = await aStore();
    const info = { key: 'k', size: BYTES.length, etag: 'one', modified: 0, headers: {} };
    const requests: AbortSignal[] = [];
    const source = backing as BackingStore;
    source.info = async () => info;
    source.read = async (_key, start, _etag, signal) => {
      requests.push(signal);
      return { info, body: inChunks(BYTES.subarray(start), SLICE_BYTES) };
    };
    const [objects] = await started(storage, backing);
    return [(await objects.open('box', 'k', 'describe'))!, requests];
  }

  /** Begins to read from the first byte, and lets some time pass. */
  async function stalled(reader: ObjectReader, ms = 20_000): Promise<AsyncIterable<Uint8Array>> {
    const chunks = reader.read(0, BYTES.length, never);
    await chunks[Symbol.asyncIterator]().next();
    await vi.advanceTimersByTimeAsync(ms);
    return chunks;
  }

  function withFakeTimers(): void {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
  }

  it('waits for a slow reader, also after a faster one has left', async () => {
    const [reader, requests] = await opened();
    withFakeTimers();
    await readAll(reader.read(0, 2 * SLICE_BYTES + 1, never));
    await readAll(await stalled(reader));
    expect(requests).toHaveLength(1);
  });

  it('ends after its last reader has left', async () => {
    const [reader, requests] = await opened();
    withFakeTimers();
    const chunks = await stalled(reader, 10_000);
    expect(requests).toMatchObject([{ aborted: false }]);
    await chunks[Symbol.asyncIterator]().return!();
    await vi.advanceTimersByTimeAsync(5000);
    expect(requests).toMatchObject([{ aborted: true }]);
  });

  it('ends while its reader stalls, and is repeated when the reader continues', async () => {
    const [reader, requests] = await opened();
    withFakeTimers();
    const chunks = await stalled(reader, 30_000);
    expect(requests).toMatchObject([{ aborted: true }]);
    await readAll(chunks);
    expect(requests).toHaveLength(2);
  });

  it('leaves no timer behind if the node stops during its pause', async () => {
    withFakeTimers();
    const fetches = new Fetches(() => Promise.resolve(), new SliceReaders(() => false));
    fetches.begin({ id: 'a', size: BYTES.length }, async () => inChunks(BYTES, SLICE_BYTES));
    await vi.advanceTimersByTimeAsync(1000);
    expect(vi.getTimerCount()).toBe(1);
    fetches.close();
    expect(vi.getTimerCount()).toBe(0);
  });

  it('is not repeated for a slice that has arrived while its reader waited for another node', async () => {
    const fromOther = vi.fn<Cluster['read']>(() => Promise.resolve(undefined));
    const [reader, requests] = await opened({ cluster: { ...WITH_B, read: fromOther } });
    let answer!: (nothing: undefined) => void;
    fromOther.mockReturnValueOnce(new Promise((resolve) => (answer = resolve)));
    const last = readAll(reader.read(BYTES.length - 1, BYTES.length, never));
    await readAll(reader.read(0, BYTES.length, never));
    answer(undefined);
    expect(await last).toHaveLength(1);
    expect(requests).toHaveLength(1);
  });
});

describe('a document', () => {
  it('that expires while the store is down is saved by a single node without a disk', async () => {
    let now = Date.now();
    const backing = await aStore();
    const store = new Engine({ node: 'a', incarnation: 1, clock: () => now });
    const [objects] = await started({ store }, backing, false);
    const calls = store.collection('calls', { backing: 'box' });
    const failing = vi.spyOn(backing, 'write').mockRejectedValue(new Error('down'));
    calls.set('a', { n: 1 }, { ttl: 500 });
    await expect(objects.collections.save('calls', 'a')).rejects.toMatchObject({ code: 'BACKING_STORE_FAILED' });
    expect(objects.status.uploads['box']).toMatchObject({ waiting: 1 });
    now += 600;
    expect(calls.get('a')).toBeUndefined();
    failing.mockRestore();
    await objects.hastenUploads();
    await uploaded(objects);
    expect(await backing.info(objectKeyOf('calls:a'))).toBeDefined();
  });

  it('is read again if another node writes its object directly during the read', async () => {
    const backing = await aStore();
    const [objects, records, store] = await started({}, backing);
    const calls = store.collection('calls', { backing: 'box' });
    await backing.put(objectKeyOf('calls:a'), '{"n":1}');
    const holding = backing.holdNext('read');
    const loading = objects.collections.fresh('calls', 'a');
    const resume = await holding;
    const record = { ...(await sendBytes(objects, 1)), backedEtag: 'new', checked: Date.now() };
    await backing.put(objectKeyOf('calls:a'), '{"n":2}');
    records.backed('box', objectKeyOf('calls:a')).set(record);
    resume();
    expect(await loading).toEqual({ n: 2 });
    expect(calls.get('a')).toEqual({ n: 2 });
  });
});

describe('a folder', () => {
  it('performs no deletion that was aborted', async () => {
    const store = await aStore();
    await store.put('k', 'x');
    await expect(store.delete('k', AbortSignal.abort())).rejects.toMatchObject({ name: 'AbortError' });
    expect(await store.info('k')).toBeDefined();
  });

  it('accepts one of several writes with the same condition', async () => {
    const folder = await testFolder();
    const [one, other] = [new Store(folder), new Store(folder)];
    const accepted = async (stores: Store[], text: string, condition: object): Promise<number> => {
      const results = await Promise.allSettled(stores.map((store) => store.put('k', text, condition)));
      return results.filter(({ status }) => status === 'fulfilled').length;
    };
    expect(await accepted([one, other, one, other], 'a', { ifNoneMatch: ['*'] })).toBe(1);
    expect(await accepted([one, one, one, one], 'b', { ifMatch: [md5(Buffer.from('a'))] })).toBe(1);
  });
});

describe('the room for objects', () => {
  const full = { code: 'OUT_OF_MEMORY' };

  it.each(['part', 'copy'])('keeps a %s that gets its object behind a search for garbage', async (kind) => {
    const [objects, records, store] = await started({ memoryBytes: 1000 });
    for (let n = 0; n < 600; n++) records.object('box', `m${n}`).set({ isDeleted: true, modified: 0 });
    const object = await sendBytes(objects, 600);
    if (kind === 'part') records.part('box', 'id', 1).set({ ...object, blob: object.blobs[0]! });
    const names = store.reservedNamesInSteps.bind(store);
    vi.spyOn(store, 'reservedNamesInSteps').mockImplementation(function* (prefix, after, limit) {
      // With its second page, the search has passed the place of `a`.
      if (after !== '') {
        records.object('box', 'a').set(object);
        records.part('box', 'id', 1).delete();
        const report = { isDone: false };
        void reported().then(() => (report.isDone = true));
        while (!report.isDone) yield LATER;
      }
      return yield* names(prefix, after, limit);
    });
    await objects.maintain(0);
    await expect(put(objects, 'b', 'x'.repeat(600))).rejects.toMatchObject(full);
  });

  it('is free again when another node has replaced or deleted an object', async () => {
    // On a busy machine, a turn could end before the report has begun.
    const isOver = vi.spyOn(Turn.prototype, 'isOver', 'get').mockReturnValue(false);
    onTestFinished(() => isOver.mockRestore());
    const [objects, records] = await started({ memoryBytes: 1000 });
    for (let n = 0; n < 4; n++) {
      records.object('box', 'k').set(await sendBytes(objects, 400));
      await reported();
    }
    await expect(put(objects, 'b', 'x'.repeat(1000))).rejects.toMatchObject(full);
    records.object('box', 'k').delete();
    await reported();
    await put(objects, 'b', 'x'.repeat(1000));
  });

  it('is free of deleted objects after a restart, unless a member is down', async () => {
    const storage = { folder: await testFolder(), diskBytes: 1000 };
    const [before, , store] = await started(storage);
    for (const key of ['kept', 'deleted']) await put(before, key, 'x'.repeat(500));
    await before.delete('box', 'deleted');
    const [objects] = await started({ ...storage, store });
    await objects.resume(false);
    await expect(put(objects, 'a', 'x')).rejects.toMatchObject({ code: 'DISK_FAILED' });
    await objects.resume(true);
    await put(objects, 'a', 'x'.repeat(500));
    await expect(put(objects, 'b', 'x')).rejects.toMatchObject({ code: 'DISK_FAILED' });
  });
});

describe('a request that needs the records of other nodes', () => {
  it.each([1, 2])('deletes no bucket if a linked node lags in wait %i, but does while one is down', async (wait) => {
    let waits = 0;
    const [{ buckets }] = await started({
      caughtUp: async () => false,
      caughtUpWithLinked: async () => ++waits !== wait,
    });
    await expect(buckets.delete('box')).rejects.toMatchObject({ code: 'TIMEOUT' });
    expect(await buckets.list()).toHaveLength(1);
    await buckets.delete('box');
    expect(await buckets.list()).toEqual([]);
  });

  it.each([1, 2])('deletes no bucket whose object arrives with wait %i', async (wait) => {
    let waits = 0;
    const caughtUp = async (): Promise<boolean> => {
      if (++waits === wait) records.object('box', 'k').set(await sendBytes(objects, 1));
      return true;
    };
    const [objects, records] = await started({ caughtUpWithLinked: caughtUp });
    await expect(objects.buckets.delete('box')).rejects.toMatchObject({ code: 'BUCKET_NOT_EMPTY' });
    expect(await read(objects, 'k')).toHaveLength(1);
  });

  it('waits for an upload and a part that another node has received', async () => {
    const caughtUp = vi.fn<() => Promise<void>>(() => Promise.resolve());
    const [objects, records] = await started({ caughtUp: () => caughtUp().then(() => true) });
    caughtUp.mockImplementationOnce(async () => records.upload('box', 'id').set({ key: 'k', created: 0, headers: {} }));
    const first = await objects.uploads.putPart('box', 'id', 1, inChunks(Buffer.from('a')), plain);
    const second = await sendBytes(objects, 1);
    caughtUp.mockImplementationOnce(async () =>
      records.part('box', 'id', 2).set({ ...second, blob: second.blobs[0]! }),
    );
    expect(await objects.uploads.parts('box', 'id', [first, { number: 2, etag: second.etag }])).toHaveLength(2);
  });
});

describe('a slice whose folder was deleted', () => {
  async function afterDeletion(storage: Storage = {}) {
    const folder = await testFolder();
    const [objects, records] = await started({ ...storage, folder });
    const record = await sendBytes(objects, 10);
    const blob = { ...record.blobs[0]!, node: 'a' };
    records.object('box', 'a').set({ ...record, blobs: [blob] });
    await reported();
    const name = sliceName(blob.id, 0);
    expect(await objects.keepOwnSlices([name])).toEqual([name]);
    await rm(folder, { recursive: true });
    return { objects, name, onDisk: async () => (await DiskTier.open(folder, Infinity)).read(name) };
  }
  const sealed = (name: string): Buffer => Buffer.concat(seal(name, Buffer.alloc(10)));

  it('is not confirmed to a node that ends', async () => {
    const { objects, name } = await afterDeletion();
    expect(await objects.keepOwnSlices([name])).toEqual([]);
  });

  it('is written when a node sends it again', async () => {
    const { objects, name, onDisk } = await afterDeletion();
    await objects.keepSlice(name, sealed(name));
    expect(await onDisk()).toHaveLength(10);
  });

  it.each<[string, Storage]>([
    ['memory', {}],
    ['another node', { memoryBytes: 0, cluster: { ...WITH_B, read: (_, name) => Promise.resolve(sealed(name)) } }],
  ])('is copied from %s', async (_, storage) => {
    const { objects, onDisk } = await afterDeletion(storage);
    await objects.maintain(0);
    expect(await onDisk()).toHaveLength(10);
  });

  it('is reported after two rounds in which all members were up, until its object is deleted', async () => {
    let areAllUp = false;
    const { objects } = await afterDeletion({ memoryBytes: 0, caughtUp: () => Promise.resolve(areAllUp) });
    const round = () => objects.maintain(0).then(() => objects.status.bytesProblem);
    expect([await round(), await round()]).toEqual([undefined, undefined]);
    areAllUp = true;
    expect([await round(), await round()]).toEqual([undefined, expect.stringContaining('"box/a"')]);
    await objects.delete('box', 'a');
    expect(await round()).toBeUndefined();
  });
});

it.each(['read', 'maintenance', 'handover'])('the next %s finds a slice whose folder was away', async (step) => {
  const folder = join(await testFolder(), 'objects');
  const [objects, records] = await started({ folder, memoryBytes: 0 });
  const record = await sendBytes(objects, 10);
  records.object('box', 'a').set(record);
  await reported();
  await rename(folder, `${folder}.away`);
  await objects.maintain(0);
  expect(objects.status.bytesOnDisk).toBe(0);
  await rename(`${folder}.away`, folder);
  if (step === 'read') await objects.readOwnSlice(sliceName(record.blobs[0]!.id, 0));
  if (step === 'maintenance') await objects.maintain(0);
  if (step === 'handover') await objects.copyToOthers({ timeoutMs: 1000, isForGood: true });
  expect(objects.status.bytesOnDisk).toBe(10);
});

it('a waiting change is reported once no member has its backing store', async () => {
  const [backed, records, store] = await started({ cluster: WITH_B }, await aStore());
  records.object('box', 'a').set({ isDeleted: true, modified: 0, uploader: 'b' });
  await backed.maintain(0);
  expect(backed.status.uploadProblem).toBeUndefined();
  backed.stop();
  const objects = await objectStore({ store });

  await objects.maintain(0);
  expect(objects.status.uploadProblem).toContain('"box/a"');
  await objects.delete('box', 'a');
  await objects.maintain(0);
  expect(objects.status.uploadProblem).toBeUndefined();
});

it('an abort does not release the parts of an upload that is completed meanwhile', async () => {
  const [objects, records] = await started();
  const { id } = await objects.uploads.create('box', 'k', {});
  await objects.uploads.putPart('box', id, 1, inChunks(Buffer.from('one')), plain);
  const { blob, ...part } = records.part('box', id, 1).get()!;
  const release = vi.spyOn(Slices.prototype, 'release');
  onTestFinished(() => release.mockRestore());
  const aborting = objects.uploads.abort('box', id);
  records.object('box', 'k').set({ ...part, blobs: [blob] });
  await aborting;
  expect(String(await read(objects, 'k'))).toBe('one');
  expect(release).not.toHaveBeenCalled();
});

it('a listing skips a file that another program has put into the backing folder', async () => {
  const folder = await testFolder();
  const backing = new Store(folder);
  await backing.put('k', 'one');
  await writeFile(join(folder, '100%'), '');
  expect((await backing.list(EVERYTHING)).objects).toMatchObject([{ key: 'k' }]);
});
