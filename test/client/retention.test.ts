import { expect, it } from 'vitest';
import { aClient, aNode, urlOf } from '../node/nodes.js';

const DAY = 86_400_000;

it('a window refuses only the sums that lack dropped amounts', async () => {
  const db = await aClient(urlOf(await aNode()));
  const today = Math.floor(Date.now() / DAY) * DAY;
  const ago = (days: number) => today - days * DAY;
  const minutes = db.window('minutes', { bucket: '1d' });
  for (const days of [30, 10]) await minutes.add(100, { at: ago(days) });
  expect(await minutes.sum(ago(30), ago(-2))).toBe(200);
  await minutes.add(100, { at: ago(0) });
  await expect(minutes.sum(ago(30), ago(-2))).rejects.toThrow('"minutes" has a keep of 25h');
  expect([await minutes.sum(ago(29), ago(-2)), await minutes.sum(0, ago(-2))]).toEqual([200, 200]);
  expect(await minutes.series(ago(20), ago(0), '10d')).toEqual([0, 100]);
  await minutes.clear();
  await minutes.add(1);
  expect(await minutes.sum(ago(30), ago(-2))).toBe(1);
});

it('recent takes durations, also embedded and over HTTP', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  const answer = await fetch(`${urlOf(node).replace('ws', 'http')}/v1/windows/w?recent=1h&step=10m`);
  const live = await new Promise((resolve) => db.window('w').subscribe(resolve, '1h', '10m'));
  for (const series of [live, node.store.window('w').recent('1h', '10m'), await answer.json()])
    expect(series).toMatchObject({ step: 600_000, sums: [0, 0, 0, 0, 0, 0] });
});
