import { expect, it } from 'vitest';
import { terminalAt } from '../../src/cli/data/process-terminal.js';
import { readEvents } from '../../src/cli/data/event-reader.js';
import { aClosedNode, ask, aToken } from '../node/access/credentials.js';
import { aClient, aCluster, aNode, atTheEnd, urlOf } from '../node/nodes.js';

function latest(handle) {
  let shown;
  handle.subscribe((totals) => (shown = totals));
  return () => shown;
}

it('follows the writes, deletions, expiries, leases and end of another region', async () => {
  const [us, eu] = await aCluster('us', 'eu');
  const [writer, page] = [await aClient(urlOf(us)), await aClient(urlOf(eu))];
  expect(page.totals('calls/', { top: 1 })).toBe(page.totals('calls/', { top: 1 }));
  const shown = latest(page.totals('calls/', { top: 1 }));
  await Promise.all(Array.from({ length: 500 }, (_, i) => writer.counter(`calls/${i + 1}`).increment(i + 1)));
  us.store.gauge('calls/up').set(7);
  await writer.lease('switch', '1h');
  await writer.presence('calls/members').join('a', {}, { lease: 'switch' });
  await expect.poll(() => shown()?.sum).toBe(250 * 501 + 8);
  await Promise.all([writer.delete('calls/500'), writer.expire('calls/499', 50), writer.lease('switch', 0)]);
  await expect.poll(shown).toMatchObject({ sum: 249 * 499 + 7, top: [{ key: 'calls/498', value: 498 }] });
  await writer.close();
  await us.close();
  await expect.poll(() => shown().sum).toBe(249 * 499);
});

it.each([1, 4])('the SDK, HTTP and event streams agree, with %i partitions', async (partitions) => {
  const node = await aNode({ partitions });
  const url = urlOf(node);
  const db = await aClient(url);
  const calls = db.collection('calls');
  const revenue = calls.totals({ price: { lt: Infinity } }, { by: 'account', sum: 'price', top: 1 });
  const [shown, shownKeys] = [latest(revenue), latest(db.totals('up/', { top: 1 }))];
  // The largest account is the largest in no partition.
  for (let i = 0; i < 30; i++)
    await Promise.all([
      calls.set(`s${i}`, { account: 'spread', price: 0.1 }),
      calls.set(`o${i}`, { account: i, price: 2.7 }),
      db.counter(`up/${i}`, { scale: 1 }).increment(i / 10 + 0.1),
    ]);
  const truth = { count: 60, sum: 84, top: [{ key: 'spread', value: 3 }] };
  const ofKeys = { count: 30, sum: 46.5, top: [{ key: 'up/29', value: 3 }] };
  const path = '/v1/totals/calls?price:gt=0&by=account&sum=price&top=1';
  const ended = new AbortController();
  atTheEnd(() => ended.abort());
  const events = readEvents(terminalAt(url, ended.signal), path);
  expect([await revenue.value(), (await ask(url + path)).body, (await events.next()).value]).toEqual([
    truth,
    truth,
    truth,
  ]);
  expect((await ask(`${url}/v1/totals?prefix=up/&top=1`)).body).toEqual(ofKeys);
  await expect.poll(() => [shown(), shownKeys()]).toEqual([truth, ofKeys]);
  await calls.update('s0', { account: 7, price: 0.4 });
  const next = { count: 60, sum: 84.3, top: [{ key: 7, value: 3.1 }] };
  expect((await events.next()).value).toEqual(next);
  await expect.poll(shown).toEqual(next);
  for (const wrong of ['?top=x', '?by=a', '/calls/1', '/calls?limit=1'])
    expect((await ask(`${url}/v1/totals${wrong}`)).status).toBe(400);
});

it('a node that joins later adds counters with their scale, and an embedded store with partitions refuses', async () => {
  const us = await aNode({ region: 'us' });
  us.store.counter('up/a', { scale: 2 }).increment(1.25);
  const eu = await aNode({ region: 'eu', join: [urlOf(us)] });
  expect(eu.store.totals('up/').value().sum).toBe(1.25);
  const node = await aNode({ partitions: 2 });
  expect(() => node.store.totals('up/').value()).toThrow('partitions');
});

it('needs the permission to read all that it covers, and no other', async () => {
  const node = await aClosedNode();
  node.store.increment('own/a', 2);
  const token = await aToken(node, 'wall', ['read:own/*', 'read:calls:1*']);
  const db = await aClient(urlOf(node), { token });
  await expect.poll(latest(db.totals('own/'))).toMatchObject({ sum: 2 });
  for (const handle of [db.totals('own'), db.collection('calls').totals()]) {
    await expect(handle.value()).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
    expect(await new Promise((onError) => handle.subscribe(onError, { onError }))).toMatchObject({
      code: 'NOT_ALLOWED',
    });
  }
  const statusOf = async (rest) =>
    (await ask(`${urlOf(node)}/v1/totals${rest}`, { headers: { authorization: `Bearer ${token}` } })).status;
  expect(await Promise.all(['?prefix=own/', '', '?watch', '/calls?prefix=own/'].map(statusOf))).toEqual([
    200, 403, 403, 403,
  ]);
});

it.each([1, 4])(
  'a table, a series and two currencies are the same everywhere, with %i partitions',
  async (partitions) => {
    const url = urlOf(await aNode({ partitions }));
    const db = await aClient(url);
    const calls = db.collection('calls');
    const values = {
      level: { share: { span: 3, wait: { lte: 20, gt: -Infinity } } },
      slow: { p90: 'wait' },
      paid: { sum: 'price' },
    };
    const table = calls.totals({}, { time: 'at', span: '1h', by: ['queue'], values });
    let shown;
    table.subscribe((result) => (shown = result), { onError: ({ code }) => (shown = code) });
    for (let i = 0; i < 10; i++) {
      await calls.set(`${i}`, {
        at: Date.now(),
        queue: 'a"\\\n',
        span: 3,
        wait: 10 * i,
        price: ['$0.10', 'free'][i] ?? 1,
      });
      await db.window(`w/${i}`).add(1);
    }
    const all = { count: 10, values: { level: 0.3, slow: 80, paid: 8.1 } };
    const truth = {
      ...all,
      rows: [{ key: ['a"\\\n'], ...all }],
      skipped: 1,
      reasons: [expect.stringContaining('"price"')],
    };
    const path = `${url}/v1/totals/calls?time=at&span=1h&by=queue&value.level=share:span=3,wait:lte=20&value.slow=p90:wait&value.paid=sum:price`;
    await expect.poll(() => shown).toEqual(truth);
    expect([await table.value(), (await ask(path)).body]).toEqual([truth, truth]);
    expect(await (await fetch(`${path}&format=prometheus`)).text()).toContain(
      String.raw`merganser_totals_group_value{total="calls",figure="slow",queue="a\"\\\n"} 80`,
    );
    expect((await ask(`${url}/v1/totals/calls?span:in=3`)).body.count).toBe(10);
    for (const name of ['time', 'format', 'value.paid'])
      expect((await ask(`${url}/v1/totals/calls?${name}:in=a:b`)).body.count).toBe(0);
    const options = ['span=3', 'span=15m', 'time=at', 'today=true', 'ago=1', 'values=3', 'decimal=2', 'dates=no'];
    for (const option of [...options, 'format=mp3', 'value.paid=5'])
      expect([option, (await ask(`${url}/v1/totals/calls?${option}`)).status]).toEqual([option, 400]);
    expect((await ask(`${url}/v1/totals/calls?today=UTC&value.paid=sum:price`)).status).toBe(400);
    const { sums } = (await db.totals('w/', { span: '2h', step: '1h' }).value()).series;
    expect(sums[0] + sums[1]).toBe(10);

    await calls.update('2', { price: '1 €' });
    await expect.poll(() => shown).toBe('BAD_ARGUMENT');
    expect([(await ask(path)).status, (await ask(`${path}&format=prometheus`)).status]).toEqual([400, 400]);
    const stream = (await fetch(`${path}&watch`)).body.pipeThrough(new TextDecoderStream());
    let events = '';
    for await (const text of stream) if ((events += text).includes('onlyCurrency')) break;
    expect(events).toContain('onlyCurrency');
    await calls.update('2', { price: 1 });
    await expect.poll(() => shown).toEqual(truth);
  },
);
