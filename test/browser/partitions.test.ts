import { expect, it, onTestFinished } from 'vitest';
import { browser, running } from './running.js';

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
  await page.goto(url);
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
