import type { Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { browser, running, type Running } from './running.js';

let demo: Running;
let chromium: Awaited<ReturnType<typeof browser>>;
let pages: readonly Page[];
const complaints: string[] = [];

beforeAll(async () => {
  chromium = await browser();
  demo = await running(['demo', '--port', '17400'], 3);
  pages = await Promise.all(demo.urls.map(open));
});

afterAll(async () => {
  await chromium?.stop();
  await demo?.stop();
});

async function open(url: string): Promise<Page> {
  const page = await chromium.context.newPage();
  page.on('pageerror', (error) => complaints.push(error.message));
  page.on('console', (message) => {
    if (message.type() === 'error') complaints.push(message.text());
  });
  await page.goto(url);
  return page;
}

function pageOf(region: 'us' | 'eu' | 'ap'): Page {
  return pages[['us', 'eu', 'ap'].indexOf(region)] as Page;
}

async function figure(page: Page, name: string): Promise<number> {
  const text = await page.locator(`[data-figure=${name}]`).textContent();
  return Number(text?.replaceAll(/[$,]/g, ''));
}

/** Waits until a figure exceeds `n`, and returns it. */
async function above(page: Page, name: string, n: number): Promise<number> {
  await expect.poll(() => figure(page, name)).toBeGreaterThan(n);
  return figure(page, name);
}

/** Waits until the page shows the expected state of the regions. */
async function mood(page: Page, expected: 'good' | 'warn'): Promise<void> {
  await page.locator(`[role=status][data-mood=${expected}]`).waitFor();
}

async function allGood(): Promise<void> {
  await Promise.all(pages.map((page) => mood(page, 'good')));
}

describe('the pages of the demo', () => {
  it('name their regions and show that these agree', async () => {
    for (const region of ['us', 'eu', 'ap'] as const) {
      await expect.poll(() => pageOf(region).locator('h1').textContent()).toBe(region);
    }
    await allGood();
  });

  it('have the regions, their counts and the buttons on the first screen', async () => {
    const page = pageOf('ap');
    await page.setViewportSize({ width: 1440, height: 900 });
    for (const selector of ['.map', '[data-region=ap] .count', '[data-isolate]', '[data-play]']) {
      const { y, height } = await page.locator(selector).boundingBox();
      expect(y + height).toBeLessThan(900);
    }
  });

  it('show changing figures', async () => {
    for (const page of pages) {
      const calls = await above(page, 'calls', 0);
      expect(await above(page, 'calls', calls)).toBeGreaterThan(calls);
      await above(page, 'busy', 0);
      await above(page, 'customers', 0);
      await above(page, 'money', 0);
      await page.locator('[data-list=calls] tr').nth(5).waitFor();
      await expect.poll(() => page.locator('[data-tile="Service level"] output').textContent()).toMatch(/\d %/);
      await expect.poll(() => page.locator('[data-tile^="Oldest wait"] output').textContent()).toMatch(/\d (?:s|min)/);
      await page.locator('[data-name=PS]').waitFor();
    }
  });

  it('show both links with their latency', async () => {
    await pageOf('us').getByRole('link', { name: 'Cluster' }).click();
    const peers = pageOf('us').locator('[data-list=peers]');
    for (const [node, shortest] of [
      ['eu-1', 80],
      ['ap-1', 150],
    ] as const) {
      const roundTrip = peers.locator(`[data-peer=${node}] [data-cell="round trip"]`);
      await expect
        .poll(async () => Number.parseInt((await roundTrip.textContent()) ?? '', 10))
        .toBeGreaterThanOrEqual(shortest);
      await peers.locator(`[data-peer=${node}] .live`).waitFor();
      await expect
        .poll(() => peers.locator(`[data-peer=${node}] [data-cell=agreement]`).textContent())
        .toMatch(/^(equal|in flight)$/);
      await expect
        .poll(() => peers.locator(`[data-peer=${node}] td`).allTextContents())
        .toEqual(
          expect.arrayContaining([expect.stringMatching(/^now/), expect.stringMatching(/^[\d.]+ k?B[\d.]+ k?B\/s$/)]),
        );
    }
    await pageOf('us').goBack();
  });

  it('cause no errors in the browser', () => {
    expect(complaints).toEqual([]);
  });

  it('show an isolated region: both sides continue, and agree again after the links are healed', async () => {
    const [us, eu] = [pageOf('us'), pageOf('eu')];
    await us.locator('[data-isolate=us]').click();
    await us.getByText('us is cut off').waitFor();
    expect(await us.locator('.freshness').textContent()).toBe('Live, but without the latest calls of ap and eu');
    // All pages show the cut.
    for (const page of pages) {
      await page.locator('[data-link=us-eu][data-cut=true]').waitFor();
      await page.locator('[data-link=us-ap][data-cut=true]').waitFor();
      await mood(page, 'warn');
    }
    await expect.poll(async () => (await fetch(`${demo.urls[0]}/status`)).text()).toContain(' is down');
    await above(us, 'calls', await figure(us, 'calls'));
    expect(await us.locator('.health').textContent()).not.toContain(' is down');
    await above(eu, 'calls', await figure(eu, 'calls'));
    await us.locator('[data-isolate=us]').click();
    await allGood();
    const digests = await us.locator('td.digest').allTextContents();
    expect(digests).toHaveLength(3);
    expect(new Set(digests).size).toBe(1);
  });

  it('show the writes of both sides during the cut, and the cost of healing it', async () => {
    const [us, ap] = [pageOf('us'), pageOf('ap')];
    await us.keyboard.press('p');
    await ap.locator('[data-apart=yes]').waitFor();
    await expect
      .poll(() => ap.locator('[data-apart]').textContent())
      .toMatch(/client requests since then: us [\d,]+, eu [\d,]+, ap/);
    const cells = ap.locator('[data-list=heal] [data-direction=us-ap] td');
    const lacked = async (): Promise<number> => Number((await cells.nth(1).textContent())?.replaceAll(',', ''));
    await expect.poll(lacked).toBeGreaterThan(20_000);
    await us.locator('[data-apart=no]').waitFor();
    expect(await us.locator('.heal .note').first().textContent()).toMatch(
      /^Cut for .*, then healed: .* later all regions had all writes/,
    );
    expect(await us.locator('.heal dt').allTextContents()).toEqual(expect.arrayContaining(['cells', 'frames']));
    await allGood();
  });

  it('start a burst of writes in every region with a key', async () => {
    const [us, ap] = [pageOf('us'), pageOf('ap')];
    const keys = async (): Promise<number> =>
      Number((await us.locator('.facts span', { hasText: 'keys' }).textContent())?.replaceAll(/\D/g, ''));
    await ap.keyboard.press('b');
    await expect.poll(keys).toBeGreaterThan(1_000);
  });

  it('cut and heal a link with a key', async () => {
    const [us, ap] = [pageOf('us'), pageOf('ap')];
    await ap.keyboard.press('3');
    await us.locator('[data-link=eu-ap][data-cut=true]').waitFor();
    expect(await us.locator('[data-link=eu-ap]').textContent()).toContain('Heal eu–ap');
    // The writes of eu then arrive through us.
    const read = async (path: string) => (await fetch(`${demo.urls[2]}/${path}`)).json();
    await expect.poll(async () => (await read('status')).peers.map(({ state }) => state)).toContain('connecting');
    await expect.poll(async () => (await read('console/cluster')).coverage.missing).toEqual([]);
    await ap.keyboard.press('3');
    await us.locator('[data-link=eu-ap][data-cut=false]').waitFor();
    await allGood();
  });

  it('show that a killed region returns with all of its data', async () => {
    const [us, eu] = [pageOf('us'), pageOf('eu')];
    const before = await figure(eu, 'calls');
    const life = await eu.locator('.facts').getAttribute('data-incarnation');
    const linkColours = (page: Page): Promise<string[]> =>
      page.evaluate(`[...document.querySelectorAll('.link .line')].map((line) => getComputedStyle(line).stroke)`);
    await expect.poll(async () => new Set(await linkColours(us)).size).toBe(1);
    const [live] = await linkColours(us);
    await eu.keyboard.press('k');
    // All pages, including its own, show its links in another colour.
    for (const page of [us, eu]) {
      await page.locator('tr.away[data-region=eu]').waitFor();
      await expect.poll(async () => (await linkColours(page)).filter((colour) => colour !== live)).toHaveLength(2);
    }
    await us.locator('tr:not(.away)[data-region=eu]').waitFor();
    await allGood();
    expect(await figure(eu, 'calls')).toBeGreaterThanOrEqual(before);
    await expect.poll(() => eu.locator('.facts').getAttribute('data-incarnation')).not.toBe(life);
  });
});
