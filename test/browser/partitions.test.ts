import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/index.js';
import { browser, PATIENT, running } from './running.js';

async function start(name: string, ...more: string[]): Promise<string> {
  const flags = `--listen 127.0.0.1:0 --partitions 8 --copies 1 --weight 1 --node ${name}`.split(' ');
  const { child, urls } = await running(['start', ...flags, ...more], 1);
  onTestFinished(() => void child.kill('SIGKILL'));
  return urls[0] as string;
}

it('shows the partitions of a region, and pauses and resumes their moves', async () => {
  const chromium = await browser();
  onTestFinished(() => chromium.stop());
  const url = await start('a');
  const page = await chromium.context.newPage();
  await page.goto(`${url}/#/cluster`);
  const summary = () => page.locator('[data-partitions=summary]').textContent();
  await expect.poll(summary).toMatch(/: balanced\.$/);
  await page.getByRole('button', { name: 'Pause moves' }).click();
  await expect.poll(summary).toContain('moves are paused');
  await start('b', '--join', url.replace('http', 'ws'));
  await expect.poll(() => page.locator('.partition-grid [data-moving]').count()).toBe(4);
  expect(await page.getByRole('progressbar').isVisible()).toBe(true);
  await page.getByRole('button', { name: 'Resume moves' }).click();
  await expect.poll(summary).toMatch(/: balanced\.$/);
  expect(await page.locator('.partition-grid [title$=": b serving"]').count()).toBe(4);
});

it('lists the keys of all partitions, and follows them when they move', async () => {
  const chromium = await browser();
  onTestFinished(() => chromium.stop());
  const url = await start('a');
  const db = await connect(url, PATIENT);
  onTestFinished(() => db.close());
  const keys = Array.from({ length: 8 }, (_, i) => `k${i}`);
  const incrementAll = () => Promise.all(keys.map((key) => db.counter(key).increment()));
  await incrementAll();
  const page = await chromium.context.newPage();
  await page.goto(`${url}/#/data`);
  const values = () => page.locator('[data-key] td:nth-child(3)').allTextContents();
  await expect.poll(values).toEqual(keys.map(() => '1'));
  await start('b', '--join', url.replace('http', 'ws'));
  await page.getByRole('link', { name: 'Cluster' }).click();
  await expect.poll(() => page.locator('.partition-grid [title$=": b serving"]').count()).toBe(4);
  await page.goBack();
  await incrementAll();
  await expect.poll(values).toEqual(keys.map(() => '2'));
});
