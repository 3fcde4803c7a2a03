import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { MAX_NAME_BYTES } from '../../src/base/limits.js';
import type { Objects } from '../../src/objects/objects.js';
import { Records } from '../../src/objects/records/records.js';
import { DiskTier } from '../../src/objects/slices/disk-tier.js';
import { checksumOf, newBlobId, SLICE_BYTES } from '../../src/objects/slices/slice.js';
import { Engine } from '../../src/store/engine.js';
import { Random } from '../../src/testing/random.js';
import { bytesOf, inChunks, md5, never, objectStore, plain, read, readAll, testFolder } from './an-object-store.js';

/** The paths of all files below a folder. */
async function filesIn(folder: string): Promise<string[]> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true });
  return entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
}

function put(objects: Objects, key: string, bytes: Uint8Array): Promise<unknown> {
  return objects.put('box', key, inChunks(bytes), plain);
}

describe('an object', () => {
  it('has the bytes that were written, in every range, from memory and from disk', async () => {
    const folder = await testFolder();
    const bytes = bytesOf(2 * SLICE_BYTES + 12_345);
    const random = Random.seeded(3);
    for (const storage of [{}, { folder }, { folder, memoryBytes: 0 }]) {
      const objects = await objectStore(storage);
      const headers = { 'content-type': 'text/plain', 'x-amz-meta-author': 'Ann' };
      const info = await objects.put('box', 'a/b', inChunks(bytes), { ...plain, headers });
      expect(info).toMatchObject({ key: 'a/b', size: bytes.length, etag: md5(bytes), headers });
      expect((await objects.open('box', 'a/b'))?.info).toEqual(info);
      expect((await read(objects, 'a/b'))?.equals(bytes)).toBe(true);
      for (let n = 0; n < 20; n++) {
        const start = random.below(bytes.length + 1);
        const end = start + random.below(bytes.length + 1 - start);
        expect((await read(objects, 'a/b', start, end))?.equals(bytes.subarray(start, end))).toBe(true);
      }
    }
  });

  it('is read in small parts, because a thousand connections may send it at the same time', async () => {
    const objects = await objectStore();
    await put(objects, 'a', bytesOf(SLICE_BYTES));
    const lengths: number[] = [];
    for await (const { length } of (await objects.open('box', 'a'))!.read(0, SLICE_BYTES, never)) lengths.push(length);
    expect(Math.max(...lengths)).toBe(65_536);
  });

  it('can have a key that is known only after its end', async () => {
    const objects = await objectStore();
    let length = 0;
    const counted = async function* (): AsyncGenerator<Uint8Array, void, undefined> {
      for await (const chunk of inChunks(bytesOf(100_000))) {
        length += chunk.length;
        yield chunk;
      }
    };
    await objects.put('box', () => `has ${length} bytes`, counted(), plain);
    expect(await read(objects, 'has 100000 bytes')).toEqual(bytesOf(100_000));
  });

  it('can be empty, and arrive in single bytes', async () => {
    const objects = await objectStore();
    expect(await objects.put('box', 'empty', inChunks(new Uint8Array()), plain)).toMatchObject({ size: 0 });
    expect(await read(objects, 'empty')).toEqual(Buffer.alloc(0));
    const bytes = bytesOf(100_000);
    await objects.put('box', 'slow', inChunks(bytes, 1), plain);
    expect((await read(objects, 'slow'))?.equals(bytes)).toBe(true);
  });

  it('is read as it was when the reader began, if it is replaced or deleted meanwhile', async () => {
    const objects = await objectStore();
    const bytes = bytesOf(2 * SLICE_BYTES);
    await put(objects, 'a', bytes);
    const reader = await objects.open('box', 'a');
    await put(objects, 'a', bytesOf(10, 2));
    await objects.delete('box', 'a');
    await objects.maintain(0);
    expect((await readAll(reader!.read(0, bytes.length, never))).equals(bytes)).toBe(true);
    expect(await read(objects, 'a')).toBeUndefined();
  });

  it('is not stored if its body fails, even if the object existed', async () => {
    const folder = await testFolder();
    const objects = await objectStore({ folder });
    await put(objects, 'a', bytesOf(10));
    const files = await filesIn(folder);
    const failing = async function* (): AsyncGenerator<Uint8Array, void, undefined> {
      yield* inChunks(bytesOf(SLICE_BYTES + 1));
      throw new Error('the connection was lost');
    };
    await expect(objects.put('box', 'a', failing(), plain)).rejects.toThrow('the connection was lost');
    expect(await read(objects, 'a')).toEqual(bytesOf(10));
    expect(await filesIn(folder)).toEqual(files);
  });

  it('is written only if its condition holds, also when the object changes while the body arrives', async () => {
    const objects = await objectStore();
    const first = await objects.put('box', 'a', inChunks(bytesOf(10)), { ...plain, ifNoneMatch: ['*'] });
    for (const condition of [{ ifNoneMatch: ['*'] }, { ifNoneMatch: [first.etag] }, { ifMatch: ['other'] }])
      await expect(objects.put('box', 'a', inChunks(bytesOf(20)), { ...plain, ...condition })).rejects.toMatchObject({
        code: 'VERSION_CHANGED',
      });
    const interrupted = async function* (): AsyncGenerator<Uint8Array, void, undefined> {
      await put(objects, 'a', bytesOf(5));
      yield bytesOf(20);
    };
    await expect(objects.put('box', 'a', interrupted(), { ...plain, ifMatch: [first.etag] })).rejects.toMatchObject({
      code: 'VERSION_CHANGED',
    });
    expect(await read(objects, 'a')).toEqual(bytesOf(5));
  });

  it('is still there after a restart, and a damaged file is never served', async () => {
    const folder = await testFolder();
    const store = new Engine({ node: 'a', incarnation: 1, clock: Date.now });
    const bytes = bytesOf(SLICE_BYTES + 100);
    await put(await objectStore({ store, folder }), 'a', bytes);
    expect((await read(await objectStore({ store, folder }), 'a'))?.equals(bytes)).toBe(true);
    for (const file of await filesIn(folder)) {
      const content = await readFile(file);
      content[17] = content[17]! ^ 1;
      await writeFile(file, content);
    }
    await expect(read(await objectStore({ store, folder }), 'a')).rejects.toMatchObject({ code: 'OBJECT_UNAVAILABLE' });
  });

  it('leaves the disk an hour after it was deleted', async () => {
    const folder = await testFolder();
    const objects = await objectStore({ folder });
    await put(objects, 'a', bytesOf(10));
    await put(objects, 'b', bytesOf(10));
    await objects.delete('box', 'a');
    await objects.maintain(0);
    await objects.maintain(3_599_999);
    expect(await filesIn(folder)).toHaveLength(2);
    await objects.maintain(3_600_000);
    expect(await filesIn(folder)).toHaveLength(1);
    expect(await read(objects, 'b')).toEqual(bytesOf(10));
  });
});

describe('a node whose memory for objects is full', () => {
  it('refuses further objects, and accepts them after a deletion', async () => {
    const objects = await objectStore({ memoryBytes: 1000 });
    await put(objects, 'a', bytesOf(600));
    await expect(put(objects, 'b', bytesOf(600))).rejects.toMatchObject({ code: 'OUT_OF_MEMORY' });
    expect(await read(objects, 'b')).toBeUndefined();
    await objects.delete('box', 'a');
    await put(objects, 'b', bytesOf(600));
    expect(await read(objects, 'b')).toEqual(bytesOf(600));
  });
});

describe('slow uploads', () => {
  it.each(['memory', 'disk'])('may take only a quarter of the %s, and the largest one ends first', async (tier) => {
    const room = 4 * SLICE_BYTES;
    const objects = await objectStore(
      tier === 'memory' ? { memoryBytes: room } : { folder: await testFolder(), diskBytes: room, memoryBytes: room },
    );
    const [large, small] = [new PassThrough(), new PassThrough()];
    const writes = Promise.allSettled([large, small].map((body, i) => objects.put('box', `${i}`, body, plain)));
    large.write(Buffer.alloc(3 * SLICE_BYTES));
    small.write(Buffer.alloc(SLICE_BYTES));
    await vi.waitUntil(() => objects.status.bytesInMemory === room);
    const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 30_000);
    onTestFinished(() => clock.mockRestore());
    await objects.tick();
    await put(objects, 'a', Buffer.alloc(3 * SLICE_BYTES));
    large.end();
    small.end();
    expect(await writes).toMatchObject([{ reason: { code: 'OVER_BUDGET' } }, { value: { size: SLICE_BYTES } }]);
    expect(await read(objects, '0')).toBeUndefined();
  });
});

describe('a node that searches for unused bytes', () => {
  const size = 600;
  const full = { code: 'OUT_OF_MEMORY' };

  it('evicts no object that is written meanwhile', async () => {
    const objects = await objectStore({ memoryBytes: 1000 });
    // So many records are read in several steps.
    for (let n = 0; n < 600; n++) await put(objects, `b${n}`, new Uint8Array());
    for (let delay = 0; delay < 40; delay++) {
      const written = put(objects, 'a', bytesOf(size));
      for (let n = 0; n < delay; n++) await Promise.resolve();
      await Promise.all([written, objects.maintain(0)]);
      await expect(put(objects, 'c', bytesOf(size))).rejects.toMatchObject(full);
      await objects.delete('box', 'a');
    }
  });

  it('evicts no bytes from another node whose object is still being uploaded', async () => {
    const objects = await objectStore({ memoryBytes: 1000 });
    const slices = [0, 1].map((n) => `${'0'.repeat(32)}.${n}`);
    const sealed = Buffer.concat([bytesOf(size / 2), checksumOf(slices[0]!, bytesOf(size / 2))]);
    await objects.keepSlice(slices[0]!, sealed);
    for (const now of [0, 60_000]) await objects.maintain(now);
    await expect(put(objects, 'b', bytesOf(800))).rejects.toMatchObject(full);
    // The next slice arrives an hour later.
    await objects.keepSlice(slices[1]!, Buffer.concat([bytesOf(1), checksumOf(slices[1]!, bytesOf(1))]));
    await objects.maintain(3_600_000);
    expect(Buffer.concat((await objects.readOwnSlice(slices[0]!))!)).toEqual(sealed);
    // Its object never arrives.
    await objects.maintain(4_200_000);
    await put(objects, 'b', bytesOf(800));
  });

  it('takes no bytes from another node once it passes on its own', async () => {
    const objects = await objectStore();
    const name = `${'0'.repeat(32)}.0`;
    await objects.handOver({ timeoutMs: 0 });
    const kept = objects.keepSlice(name, Buffer.concat([bytesOf(1), checksumOf(name, bytesOf(1))]));
    await expect(kept).rejects.toMatchObject({ code: 'SHUTTING_DOWN' });
  });

  it('keeps nothing of writes whose condition did not hold', async () => {
    const objects = await objectStore({ memoryBytes: 1000 });
    const replaced = async function* (): AsyncGenerator<Uint8Array, void, undefined> {
      await put(objects, 'a', bytesOf(10));
      yield bytesOf(size);
    };
    await expect(objects.put('box', 'a', replaced(), { ...plain, ifNoneMatch: ['*'] })).rejects.toMatchObject({
      code: 'VERSION_CHANGED',
    });
    await put(objects, 'b', bytesOf(size));
  });
});

describe('an object that is uploaded in parts', () => {
  it('joins the chosen parts in order, and has the ETag of S3', async () => {
    const objects = await objectStore();
    const { id } = await objects.uploads.create('box', 'a', { 'content-type': 'text/plain' });
    const parts = [1, 2, 3].map((n) => bytesOf(SLICE_BYTES + n, n));
    for (const n of [3, 1, 2]) await objects.uploads.putPart('box', id, n, inChunks(parts[n - 1]!), plain);
    await objects.uploads.putPart('box', id, 1, inChunks(parts[0]!), plain);
    expect((await objects.uploads.parts('box', id)).map(({ number, etag }) => [number, etag])).toEqual(
      parts.map((part, i) => [i + 1, md5(part)]),
    );
    expect(await read(objects, 'a')).toBeUndefined();
    const chosen = (await objects.uploads.parts('box', id)).filter(({ number }) => number !== 2);
    const replaced = objects.uploads.complete('box', id, [{ number: 1, etag: md5(parts[1]!) }], {});
    await expect(replaced).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
    const info = await objects.uploads.complete('box', id, chosen, {});
    const digests = [0, 2].map((i) => Buffer.from(md5(parts[i]!), 'hex'));
    expect(info).toMatchObject({ etag: `${md5(Buffer.concat(digests))}-2`, headers: { 'content-type': 'text/plain' } });
    const whole = Buffer.concat([parts[0]!, parts[2]!]);
    expect((await read(objects, 'a'))?.equals(whole)).toBe(true);
    const [start, end] = [SLICE_BYTES - 5, SLICE_BYTES + 9];
    expect(await read(objects, 'a', start, end)).toEqual(whole.subarray(start, end));
    expect(await objects.uploads.list('box')).toEqual([]);
    await expect(objects.uploads.parts('box', id)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  it('is aborted if it is not complete after a week', async () => {
    let now = 0;
    const store = new Engine({ node: 'a', incarnation: 1, clock: () => now });
    const objects = await objectStore({ store, memoryBytes: 1000 });
    const { id } = await objects.uploads.create('box', 'a', {});
    await objects.uploads.putPart('box', id, 1, inChunks(bytesOf(1000)), plain);
    for (const [days, uploads] of [[6, 1] as const, [7, 0] as const]) {
      now = days * 86_400_000;
      await objects.maintain(now);
      expect(await objects.uploads.list('box')).toHaveLength(uploads);
    }
    await objects.put('box', 'b', inChunks(bytesOf(1000)), plain);
  });

  it('leaves no part that another node has received while this one aborted the upload', async () => {
    const store = new Engine({ node: 'a', incarnation: 1, clock: Date.now });
    const objects = await objectStore({ store });
    const { uploads } = objects;
    const [aborted, open] = [await uploads.create('box', 'a', {}), await uploads.create('box', 'b', {})];
    for (const { id } of [aborted, open]) await uploads.putPart('box', id, 1, inChunks(bytesOf(1000)), plain);
    // An abort deletes only the parts that its node knows.
    new Records(store).upload('box', aborted.id).delete();
    for (const hours of [0, 1, 2]) await objects.maintain(hours * 3_600_000);
    expect(objects.status.bytesInMemory).toBe(1000);
    expect(await uploads.parts('box', open.id)).toHaveLength(1);
  });

  it.each([
    [3500, 2],
    [3500, 1280],
    [10_000, 2],
  ])('can have %i parts with up to %i CRCs, although the size of a record is limited', async (length, crcCount) => {
    const store = new Engine({ node: 'a', incarnation: 1, clock: Date.now });
    const objects = await objectStore({ store });
    const { id } = await objects.uploads.create('box', 'a', {});
    const numbers = Array.from({ length }, (_, i) => i + 1);
    const blob = { id: newBlobId(), size: 5 * 2 ** 30, md5: md5(bytesOf(1)), node: 'n'.repeat(MAX_NAME_BYTES) };
    const crcsOf = (n: number): number[] => Array<number>(n > 1500 ? 1 : crcCount).fill(2 ** 32 - 1);
    const records = new Records(store);
    for (const n of numbers)
      records
        .part('box', id, n)
        .set({ size: blob.size, etag: blob.md5, modified: 0, headers: {}, blob: { ...blob, crcs: crcsOf(n) } });
    const parts = numbers.map((number) => ({ number, etag: blob.md5 }));
    const partChecksums = numbers.map(() => bytesOf(32).toString('base64'));
    expect((await objects.uploads.complete('box', id, parts, { partChecksums })).etag).toMatch(
      new RegExp(`-${length}$`),
    );
  });

  it('can be aborted, and prevents nothing when its bucket is deleted', async () => {
    const objects = await objectStore();
    const [first, second] = [
      await objects.uploads.create('box', 'b', {}),
      await objects.uploads.create('box', 'a', {}),
    ];
    await objects.uploads.putPart('box', first.id, 1, inChunks(bytesOf(9)), plain);
    expect(await objects.uploads.list('box')).toEqual([second, first]);
    await objects.uploads.abort('box', first.id);
    await expect(objects.uploads.putPart('box', first.id, 1, inChunks(bytesOf(9)), plain)).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
    await objects.buckets.delete('box');
    expect(await objects.buckets.list()).toEqual([]);
  });
});

describe('a listing', () => {
  it('has the same names as a scan of all keys, on pages of every length', async () => {
    const objects = await objectStore();
    const random = Random.seeded(5);
    const texts = ['a', 'b', 'é', '/', '/', '//', 'z', '\u{1f986}', '\u{10ffff}'];
    const keys = new Set<string>();
    while (keys.size < 80) {
      const key = Array.from({ length: 1 + random.below(5) }, () => texts[random.below(texts.length)]).join('');
      if (!keys.has(key)) await put(objects, key, new Uint8Array());
      keys.add(key);
    }
    const sorted = [...keys].toSorted((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
    for (let n = 0; n < 60; n++) {
      const prefix = ['', 'a', '/', 'b/', 'é'][random.below(5)]!;
      const delimiter = ['', '/', 'z'][random.below(3)]!;
      const expected = new Set(
        sorted
          .filter((key) => key.startsWith(prefix))
          .map((key) => {
            const at = delimiter === '' ? -1 : key.indexOf(delimiter, prefix.length);
            return at === -1 ? key : `${key.slice(0, at + 1)} …`;
          }),
      );
      const found: string[] = [];
      const limit = 1 + random.below(9);
      for (let after: string | undefined = ''; after !== undefined;) {
        const page = await objects.list('box', { prefix, delimiter, after, limit });
        const names = [...page.objects.map(({ key }) => key), ...page.prefixes.map((name) => `${name} …`)];
        expect(names.length).toBeLessThanOrEqual(limit);
        found.push(...names);
        expect(page.next).not.toBe(after);
        after = page.next;
      }
      expect(found.toSorted()).toEqual([...expected].toSorted());
    }
  });
});

describe('a bucket', () => {
  it('must exist for every request, and be empty to be deleted', async () => {
    const objects = await objectStore();
    const missing = { code: 'NOT_FOUND' };
    await expect(objects.put('none', 'a', inChunks(bytesOf(1)), plain)).rejects.toMatchObject(missing);
    await expect(objects.list('none', { prefix: '', delimiter: '', after: '', limit: 1 })).rejects.toMatchObject(
      missing,
    );
    await expect(objects.buckets.delete('none')).rejects.toMatchObject(missing);
    await put(objects, 'a', bytesOf(1));
    await expect(objects.buckets.delete('box')).rejects.toMatchObject({ code: 'BUCKET_NOT_EMPTY' });
    for (const name of ['', 'A', 'a/b', '..', 'a..b', 'a'.repeat(64)])
      await expect(objects.buckets.create(name)).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
  });

  it('accepts keys with 1024 bytes and every character, and no longer ones', async () => {
    const objects = await objectStore();
    for (const key of ['../../etc/passwd', '/', '\u0000', ' a\n', 'é'.repeat(512)]) {
      await put(objects, key, Buffer.from(key));
      expect(await read(objects, key)).toEqual(Buffer.from(key));
    }
    await expect(put(objects, `a${'é'.repeat(512)}`, bytesOf(1))).rejects.toMatchObject({ code: 'KEY_TOO_LONG' });
    await expect(put(objects, '', bytesOf(1))).rejects.toMatchObject({ code: 'BAD_KEY' });
  });
});

it('the disk tier keeps a slice that is written several times at once, and evicted meanwhile', async () => {
  const folder = await testFolder();
  const disk = await DiskTier.open(folder, SLICE_BYTES + 600);
  const nameOf = (n: number): string => `${String(n).repeat(32)}.0`;
  const bytes = bytesOf(SLICE_BYTES);
  await disk.write(nameOf(0), bytes, 'cached');
  await disk.write(nameOf(1), bytesOf(500), 'cached');
  const evicting = disk.write(nameOf(2), bytesOf(500), 'cached');
  await Promise.all([
    evicting,
    ...(['kept', 'durable', 'durable'] as const).map((retention) => disk.write(nameOf(0), bytes, retention)),
  ]);
  expect((await disk.read(nameOf(0)))?.equals(bytes)).toBe(true);
  expect(disk.bytes).toBe(SLICE_BYTES + 500);
  expect(await filesIn(folder)).toHaveLength(2);
});

it('the disk tier changes no files that are not its own', async () => {
  const folder = await testFolder();
  await mkdir(join(folder, 'slices', 'lost+found'), { recursive: true });
  await writeFile(join(folder, 'slices', 'lost+found', 'file'), Buffer.alloc(900));
  await writeFile(join(folder, 'foreign'), 'x');
  await writeFile(join(folder, 'slices', '.DS_Store'), 'x');
  const disk = await DiskTier.open(join(folder, 'slices'), 1000);
  await expect(disk.write('../pwned', bytesOf(5), 'kept')).rejects.toMatchObject({ code: 'DISK_FAILED' });
  await disk.delete('../../foreign');
  await disk.write(`${'0'.repeat(32)}.0`, bytesOf(500), 'cached');
  expect((await readdir(folder)).toSorted()).toEqual(['foreign', 'slices']);
  expect(await readdir(join(folder, 'slices', 'lost+found'))).toEqual(['file']);
});
