import { expect, it } from 'vitest';
import { itAtSize } from '../at-size.js';
import { aClient, aNode, urlOf } from '../node/nodes.js';

it.each([
  [1, false],
  [1, true],
  [4, false],
])('subscriptions have a write when it resolves (%i partitions, exactlyOnce %s)', async (partitions, exactlyOnce) => {
  const db = await aClient(urlOf(await aNode({ partitions })), { exactlyOnce });
  const [counter, calls, shown] = [db.counter('n'), db.collection('calls'), {}];
  counter.subscribe((n) => (shown.n = n));
  counter.subscribe((n) => (shown.throttled = n), { throttle: '1h' });
  calls.subscribe((entries) => (shown.query = entries[0]?.doc.i));
  calls.subscribeDocument((doc) => (shown.doc = doc?.i), 'a');
  await expect.poll(() => Object.keys(shown).length).toBe(4);
  for (let i = 1; i <= 10; i++) {
    await (i % 2 === 0 ? counter.increment() : db.transaction((tx) => tx.counter('n').increment()));
    expect(shown.n).toBe(i);
    await calls.set('a', { i });
    expect(shown).toEqual({ n: i, throttled: 0, query: i, doc: i });
    await (i % 2 === 0 ? calls.delete('a') : calls.take());
    expect(shown).toEqual({ n: i, throttled: 0 });
  }
});

itAtSize('so does a long list, in a stream of writes', async () => {
  const db = await aClient(urlOf(await aNode()));
  const set = db.set('s');
  let [size, early] = [0, 0];
  set.subscribe((values) => (size = values.length));
  await Promise.all(Array.from({ length: 20_000 }, (_, i) => set.add(`${i}`).then(() => (early += Number(size <= i)))));
  expect(early).toBe(0);
});

it('so do totals', async () => {
  const db = await aClient(urlOf(await aNode()));
  const totals = db.totals('p/');
  let shown;
  totals.subscribe((value) => (shown = value));
  for (let i = 0; i < 10; i++) {
    await db.counter(`p/${i}`).increment(i + 1);
    expect(shown).toEqual(await totals.value());
  }
});
