/** The object storage with a wrong clock, an impossible answer of a backing store, or a malformed record. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { FolderBacking } from '../../src/objects/backing/folder.js';
import { Records } from '../../src/objects/records/records.js';
import { newBlobId } from '../../src/objects/slices/slice.js';
import { Engine } from '../../src/store/engine.js';
import { inChunks, objectStore, plain, read, type Storage, testFolder } from './an-object-store.js';

const START = 1_800_000_000_000;
const MINUTE = 60_000;
const HOUR = 60 * MINUTE;

/** A node whose bucket `box` has a backing store. `clock.error` is added to its wall clock. */
async function aBackedNode(storage: Storage = {}) {
  const clock = { elapsed: 0, error: 0 };
  const store = new Engine({ node: 'a', incarnation: 1, clock: () => START + clock.elapsed + clock.error });
  const backing = new FolderBacking(await testFolder());
  const backed = [
    { bucket: 'box', backing, isWriteThrough: true, freshMs: MINUTE, maxVerifiedBytes: 0, isUnsafe: true },
  ];
  const objects = await objectStore({ ...storage, store, backed });
  onTestFinished(() => objects.stop());
  await objects.start();
  const pass = (ms: number): void => store.runBackgroundWork((clock.elapsed += ms));
  pass(0);
  return { clock, store, backing, objects, pass, records: new Records(store) };
}

describe('a clock that is wrong for a moment', () => {
  it.each(['new', undefined])('costs no change (%s) of an object that is not in the cache', async (text) => {
    const { clock, backing, objects, pass, records } = await aBackedNode();
    await objects.put('box', 'k', inChunks(Buffer.from('old')), plain);
    records.forgetBacked('box', 'k');
    pass(1000);
    clock.error = -HOUR;
    const info = backing.info.bind(backing);
    // The upload begins with this request.
    vi.spyOn(backing, 'info').mockImplementation((key) => {
      clock.error = 0;
      return info(key);
    });
    await (text === undefined
      ? objects.delete('box', 'k')
      : objects.put('box', 'k', inChunks(Buffer.from(text)), plain));
    expect((await read(objects, 'k'))?.toString()).toBe(text);
  });

  it.each([
    [0, 8],
    [-8, 0],
    [8, 8],
  ])('aborts no upload in parts (wrong by %i days at its beginning, by %i later)', async (first, later) => {
    const { clock, objects, pass } = await aBackedNode();
    clock.error = first * 24 * HOUR;
    await objects.uploads.create('box', 'k', {});
    clock.error = later * 24 * HOUR;
    await objects.maintain(0);
    // The node adopts a time that stays.
    if (later === first) for (const ms of [1000, 11 * MINUTE]) pass(ms);
    await objects.maintain(0);
    expect(await objects.uploads.list('box')).toHaveLength(1);
  });
});

describe('a saved document that ends while the clock is an hour ahead', () => {
  it.each([
    ['loses its object if it was deleted', 'deleted', 'corrected', false],
    ['keeps its object if the new time is adopted', 'deleted', 'adopted', true],
    ['keeps its object if it has expired by the new time', 'expired', 'corrected', true],
  ])('%s', async (_, end, newTime, isKept) => {
    const { clock, store, backing, objects, pass } = await aBackedNode();
    const calls = store.collection('calls', { backing: 'box' });
    const follow = async (): Promise<void> => {
      await objects.tick();
      await vi.waitUntil(() => objects.status.uploads['box']?.waiting === 0, { interval: 1, timeout: 60_000 });
    };
    calls.set('deleted', { n: 1 }, { ttl: 30 * MINUTE });
    await follow();
    clock.error = HOUR;
    calls.set('expired', { n: 2 }, { ttl: 500 });
    await follow();
    calls.delete('deleted');
    pass(1000);
    await follow();
    if (newTime === 'corrected') clock.error = 0;
    pass(11 * MINUTE);
    await follow();
    expect((await backing.info(`calls/${end}.json`)) !== undefined).toBe(isKept);
  });
});

it.each([2 ** 64, 9e15, -1, 0.5, Number.NaN])('the size %d from a backing store is refused', async (size) => {
  const { backing, objects, records } = await aBackedNode();
  vi.spyOn(backing, 'info').mockResolvedValue({ key: 'k', size, etag: 'x', modified: 0, headers: {} });
  const opened = objects.open('box', 'k', 'describe').finally(() => objects.stop());
  await expect(opened).rejects.toMatchObject({ code: 'BACKING_STORE_FAILED' });
  expect(records.backed('box', 'k').get()).toBeUndefined();
});

it('malformed records cause errors that are reported, and do not end the process', async () => {
  const recordFailed = vi.fn<(error: unknown) => void>();
  const { records } = await aBackedNode({ recordFailed });
  records.object('other', 'number').set(7 as never);
  records.backed('box', 'huge').set({ blobs: [{ id: newBlobId(), size: 6 * 2 ** 40 }] } as never);
  await vi.waitFor(() => expect(recordFailed.mock.calls).toEqual([[expect.any(TypeError)], [expect.any(RangeError)]]), {
    interval: 1,
  });
});
