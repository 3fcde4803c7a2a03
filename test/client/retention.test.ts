import { afterEach, expect, it, vi } from 'vitest';
import { aClient, aNode, urlOf } from '../node/nodes.js';

const DAY = 86_400_000;

afterEach(() => void vi.restoreAllMocks());

async function aLoggingNode() {
  const logged: unknown[] = [];
  const warn = (_: object, message: string) => void (/keep|month/.test(message) && logged.push(message));
  const node = await aNode({ log: { debug: vi.fn(), info: vi.fn(), error: vi.fn(), warn } });
  return { node, logged, db: await aClient(urlOf(node)) };
}

it('a window refuses only the sums that lack dropped amounts, and logs an incomplete series once', async () => {
  const { db, logged } = await aLoggingNode();
  const today = Math.floor(Date.now() / DAY) * DAY;
  const ago = (days: number) => today - days * DAY;
  const minutes = db.window('minutes', { bucket: '1d' });
  for (const days of [30, 10]) await minutes.add(100, { at: ago(days) });
  expect(await minutes.sum(ago(30), ago(-2))).toBe(200);
  await minutes.add(100, { at: ago(0) });
  await expect(minutes.sum(ago(30), ago(-2))).rejects.toThrow('"minutes" has a keep of 25h');
  expect([await minutes.sum(ago(29), ago(-2)), await minutes.sum(0, ago(-2)), logged]).toEqual([200, 200, []]);
  expect(await minutes.series(ago(30), ago(0), '10d')).toEqual([0, 0, 100]);
  expect((await minutes.recent('40d', '1d')).sums).toHaveLength(40);
  expect(logged).toEqual([expect.stringContaining('"minutes" has a keep of 25h')]);
  await minutes.clear();
  await minutes.add(1);
  expect(await minutes.sum(ago(30), ago(-2))).toBe(1);
});

it('recent takes durations, also embedded and over HTTP', async () => {
  const { node, db } = await aLoggingNode();
  const answer = await fetch(`${urlOf(node).replace('ws', 'http')}/v1/windows/w?recent=1h&step=10m`);
  const live = await new Promise((resolve) => db.window('w').subscribe(resolve, '1h', '10m'));
  for (const series of [live, node.store.window('w').recent('1h', '10m'), await answer.json()])
    expect(series).toMatchObject({ step: 600_000, sums: [0, 0, 0, 0, 0, 0] });
});

it.each(['ttl', 'keep'])('a %s of 1M is a minute, with one warning', async (name) => {
  const warned = vi.spyOn(console, 'warn').mockReturnValue().mock.calls;
  const { db, logged } = await aLoggingNode();
  for (const time of ['1m', '1M', '1M']) {
    await (name === 'ttl' ? db.counter('k').increment(1, { ttl: time }) : db.window('k', { keep: time }).add());
    expect([warned.length, logged.length]).toEqual(time === '1m' ? [0, 0] : [1, 1]);
  }
  expect(name === 'ttl' ? await db.ttl('k') : (await db.settings('k'))?.keep).toBeLessThanOrEqual(60_000);
});
