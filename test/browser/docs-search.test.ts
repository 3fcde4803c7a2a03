import { expect, it } from 'vitest';
import { aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { browser } from './running.js';

it('the manual finds the sections with all words, and opens the best one', async () => {
  const url = urlOf(await aNode());
  const chromium = await browser();
  atTheEnd(() => chromium.stop());
  const page = await chromium.context.newPage();
  await page.goto(`${url}/docs/reference/types/set.html`);
  const [input, results] = [page.getByRole('searchbox'), page.locator('#results')];
  await input.fill('<b>nowhere');
  await expect.poll(() => results.textContent()).toBe('No section has all these words.');
  await input.fill('Restore increments crash');
  await expect.poll(() => results.locator('a').first().textContent()).toContain('Restore increments after a crash');
  await input.press('Enter');
  await page.waitForURL('**/docs/reference/sdk.html#restore-increments-after-a-crash');
});
