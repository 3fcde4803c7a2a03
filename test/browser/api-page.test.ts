import { expect, it } from 'vitest';
import { aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { browser } from './running.js';

it('a node shows its HTTP addresses on a page that fits a phone and loads nothing from elsewhere', async () => {
  const url = urlOf(await aNode());
  const chromium = await browser();
  atTheEnd(() => chromium.stop());
  const page = await chromium.context.newPage();
  const requested: string[] = [];
  page.on('request', (request) => void requested.push(new URL(request.url()).origin));
  await page.setViewportSize({ width: 320, height: 640 });
  await page.goto(`${url}/docs/api.html`);
  const description = (await (await fetch(`${url}/openapi.json`)).json()) as {
    readonly paths: Readonly<Record<string, Readonly<Record<string, { readonly operationId?: string }>>>>;
  };
  const ids = Object.values(description.paths).flatMap((item) =>
    Object.values(item).flatMap(({ operationId }) => operationId ?? []),
  );
  const shown = await page.locator('main [id]').evaluateAll((elements) => elements.map(({ id }) => id));
  expect(shown).toEqual(expect.arrayContaining(ids));

  const body = page.locator('#postCounter pre');
  expect(await body.isVisible()).toBe(false);
  await page.locator('#postCounter summary').click();
  expect(await body.innerText()).toContain('{"increment": NUMBER}');
  await page.locator('details').evaluateAll((all) => all.forEach((one) => one.setAttribute('open', '')));
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(320);
  expect(new Set(requested)).toEqual(new Set([url]));
  await page.getByRole('link', { name: 'Explanation' }).first().click();
  await page.waitForURL('**/docs/reference/types/counter.html');
});
