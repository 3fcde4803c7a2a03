import { expect, it, onTestFinished, vi } from 'vitest';
import { listKeys } from '../../src/objects/backing/kit.js';
import { compareUtf8 } from '../../src/base/text-order.js';
import { listNames } from '../../src/objects/buckets/listing.js';
import { objectStore } from './an-object-store.js';

it.each(['', '/'])('others are served while a long page with the delimiter "%s" is read', async (delimiter) => {
  const keys = Array.from({ length: 1500 }, (_, i) => `${1000 + i}/file`);
  let [readInTurn, most] = [0, 0];
  const { names, hasMore } = await listNames({ prefix: '', delimiter, after: '', limit: 1000 }, (after, limit) => {
    most = Math.max(most, (readInTurn += limit));
    setImmediate(() => (readInTurn = 0));
    return Promise.resolve(keys.filter((key) => key > after).slice(0, limit));
  });
  expect([names.length, hasMore]).toEqual([1000, true]);
  expect(most).toBeLessThan(500);
});

it('names have the order of their bytes in UTF-8', () => {
  const names = ['', 'a', 'ab', 'é', '\ud7ff', '\ue000', '\uffff', '😀', '😀a', '😁', '\u{10ffff}'];
  expect(names.toReversed().toSorted(compareUtf8)).toEqual(names);
});

it.each(['', '/'])(
  'a store with unsorted keys lists them with the delimiter "%s", and serves others',
  async (delimiter) => {
    const keys = Array.from({ length: 100 }, (_, i) => String((i * 37) % 100).replace(/^([1-7])(.)/, '$1/$2'));
    const infoOf = async (key: string) => ({ key, size: 0, etag: '', modified: 0, headers: {} });
    let [time, readInTurn, most] = [0, 0, 0];
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => time++);
    onTestFinished(() => clock.mockRestore());
    function* counted(): Generator<string> {
      for (const key of keys) {
        most = Math.max(most, ++readInTurn);
        if (readInTurn === 1) setImmediate(() => (readInTurn = 0));
        yield key;
      }
    }
    const listed: string[] = [];
    for (let after: string | undefined = ''; after !== undefined;) {
      const page = await listKeys(counted(), { prefix: '', delimiter, after, limit: 4 }, infoOf);
      listed.push(...[...page.objects.map(({ key }) => key), ...page.prefixes].toSorted());
      after = page.next;
    }
    expect(listed).toEqual(
      [...new Set(keys.map((key) => (delimiter === '' ? key : key.replace(/\/./, '/'))))].toSorted(),
    );
    expect(most).toBeLessThan(keys.length);
  },
);

it.each(['objects', 'uploads'])('a burst of listings of %s is answered a few in each turn', async (subject) => {
  const objects = await objectStore();
  let answered = 0;
  const listings = Array.from({ length: 50 }, async () => {
    if (subject === 'uploads') await objects.uploads.list('box');
    else await objects.list('box', { prefix: '', delimiter: '', after: '', limit: 1000 });
    answered++;
  });
  await new Promise((resolve) => setImmediate(resolve));
  expect(answered).toBeLessThan(10);
  await Promise.all(listings);
});
