/** A wall that nobody touches: ages, plots, pages, lost nodes and tokens. `PICTURES=FOLDER` saves screenshots. */
import { writeFile } from 'node:fs/promises';
import { expect, it } from 'vitest';
import { createNode } from 'merganser';
import { run } from '../cli/run.js';
import { aWorkbook, TIME } from '../client/a-workbook.js';
import { administer, aToken, SECRET } from '../node/access/credentials.js';
import { aFolder, atTheEnd } from '../node/nodes.js';
import { browser, running } from './running.js';

const WALL = '/#/board?key=boards/wall&wall=1';

async function aBuiltNode(options = {}) {
  const node = await createNode({ region: 'us', listen: '127.0.0.1:0', stopMs: 0, ...options });
  atTheEnd(() => node.close());
  return node;
}

async function aScreen() {
  const chromium = await browser();
  atTheEnd(() => chromium.stop());
  const page = await chromium.context.newPage();
  await page.setViewportSize({ width: 1920, height: 1080 });
  const shows = async (label, text) =>
    await expect.poll(() => page.locator(`[data-tile="${label}"]`).textContent()).toMatch(text);
  const picture = (name) => process.env.PICTURES && page.screenshot({ path: `${process.env.PICTURES}/${name}.png` });
  return { page, shows, picture };
}

it("ages tick by the node's clock, a table turns its pages, and a plot has last week", async () => {
  const { store, url } = await aBuiltNode();
  const { page, shows, picture } = await aScreen();
  const now = Date.now();
  for (let i = 10; i < 40; i++)
    store
      .collection('agents')
      .set(`${i}`, { name: `agent ${i}`, at: new Date(now - (i === 39 ? 3_600_000 : 1000 * i)).toISOString() });
  for (let i = 0; i < 600; i++)
    store.collection('calls').set(`${i}`, { at: now - (i % 2) * 7 * 86_400_000 - ((i ** 3 * 977) % 4e7) });
  store.register('last').set(now - 600_000);
  store.register('boards/wall').set({
    totals: { agents: { collection: 'agents', by: ['name'], values: { first: { min: 'at' } } } },
    tiles: [
      { label: 'In state', total: 'agents', unit: 'since', alert: { above: 1800 } },
      { label: 'Last call', key: 'last', unit: 'since' },
      {
        label: 'Calls',
        show: 'series',
        total: { collection: 'calls', time: 'at', span: '12h', by: 'at:30m', timeZone: 'Asia/Kolkata' },
      },
      { label: 'Agents', total: 'agents', show: 'rows' },
    ],
  });
  await page.addInitScript('{ const { now } = Date; Date.now = () => now() + 5 * 3600000; }');
  await page.goto(url + WALL);
  await shows('In state', /1:0\d:\d\d h✕ above 30:00 min/);
  await shows('Last call', /1\d:\d\d min/);
  const age = () => page.locator('[data-tile="Last call"] output').textContent();
  await expect.poll(age).not.toBe(await age());
  await shows('Calls', '7d beforeAsia/Kolkata');
  await shows('Agents', /Rows 1 to \d\d of 30✕ in 1 more/);
  await picture('pages');
  await shows('Agents', /agent 391✕ 1:0/);
  expect(await page.evaluate('document.documentElement.scrollHeight')).toBe(1080);
}, 300_000);

it('a wall continues at another member, is not on target without a region, and asks for a token', async () => {
  const eu = await aBuiltNode({ secret: SECRET, region: 'eu' });
  const secret = `${await aFolder()}/secret`;
  await writeFile(secret, SECRET, { mode: 0o600 });
  const flags = [
    '--region',
    'us',
    '--listen',
    '127.0.0.1:0',
    '--secret-file',
    secret,
    '--join',
    eu.url.replace('http', 'ws'),
  ];
  const us = await running(['start', ...flags], 1);
  atTheEnd(() => us.stop());
  const { page, shows, picture } = await aScreen();
  eu.store.gauge('waiting').set(1);
  eu.store.register('boards/wall').set({ tiles: [{ key: 'waiting', type: 'gauge', alert: { above: 5 } }] });
  const tokens = [];
  for (const name of ['a', 'b', 'c']) tokens.push(await aToken(eu, name, ['read:*']));
  const ask = (token) =>
    fetch(`${us.urls[0]}/console/cluster`, { headers: token ? { authorization: `Bearer ${token}` } : {} });
  await expect.poll(async () => (await (await ask(tokens[2])).json()).members).toContain(eu.url);
  expect((await ask()).status).toBe(401);
  const logIn = async () => {
    await page.getByLabel('access token').fill(tokens.shift());
    await page.keyboard.press('Enter');
  };
  await page.goto(us.urls[0] + WALL);
  await logIn();
  await shows('waiting', '1✓ on target');
  await administer(eu, '/v1/admin/tokens/revoke', { name: 'a' });
  await logIn();
  await shows('waiting', '1✓ on target');
  await (await page.waitForResponse('**/console/cluster')).finished();

  us.child.kill('SIGKILL');
  eu.store.gauge('waiting').set(2);
  await shows('waiting', '2? may be incomplete');
  await picture('without-region');
  await administer(eu, '/v1/admin/tokens/revoke', { name: 'b' });
  const [kept] = tokens;
  await page.getByLabel('Keep a read-only').check();
  await logIn();
  eu.store.gauge('waiting').set(9);
  await shows('waiting', '9✕ above 5');
  const stored = () => page.evaluate('Object.values(localStorage)');
  expect(await stored()).not.toContain(kept);
  await page.route('**/console/permissions', (route) => route.fulfill({ json: ['read:*'] }));
  await expect.poll(stored).toContain(kept);
}, 300_000);

it('the console imports a workbook, and proposes its board', async () => {
  const { url } = await aBuiltNode();
  const { page, shows } = await aScreen();
  // The library would unpack a sheet of this size in a worker.
  const calls = Array.from({ length: 600 }, (_, i) => [
    '2026-03-29',
    [143 / 86_400, TIME],
    i % 4 ? 'Answered' : 'Missed',
    'x'.repeat(900),
  ]);
  const buffer = aWorkbook({ Calls: [['start', 'talk', 'status', 'remark'], ...calls] });
  await page.goto(`${url}/#/collections`);
  await page.getByRole('button', { name: /^Import/ }).click();
  await page
    .locator('input[type=file]')
    .setInputFiles({ name: 'calls.xlsx', mimeType: 'application/octet-stream', buffer });
  await page.getByText('the sheet "Calls"').waitFor();
  await page.locator('dialog').getByRole('button', { name: 'Import', exact: true }).click();
  await page.getByText('Imported 600 of 600').waitFor();
  await page.getByText('Make a board').click();
  await shows('Missed', '25 %');
  await shows('Average talk', '2:23 min');
  await expect.poll(() => page.locator('[data-tile="Count by start"] canvas').count()).toBe(1);
}, 300_000);

it('a wall links a member whose certificate the browser refuses, and outlasts a restart of its node', async () => {
  const options = { secret: SECRET, tls: true, data: await aFolder(), node: 'us-1' };
  const us = await aBuiltNode(options);
  // A browser remembers its decision for a host.
  const eu = await aBuiltNode({ secret: SECRET, tls: true, region: 'eu', listen: 'localhost:0', join: [us.url] });
  const { page, shows } = await aScreen();
  const accept = async (tab, url) => {
    await expect(tab.goto(url)).rejects.toThrow('ERR_CERT');
    await tab.click('#details-button');
    await tab.click('#proceed-link');
  };
  us.store.register('boards/wall').set({ tiles: [{ key: 'waiting' }] });
  us.store.register('waiting').set(417);
  await accept(page, us.url + WALL);
  await page.getByLabel('access token').fill(await aToken({ url: us.url.replace('https', 'http') }, 'a', ['read:*']));
  await page.keyboard.press('Enter');
  const link = page.locator('.spare-nodes a');
  const tab = await page.context().newPage();
  await accept(tab, await link.getAttribute('href'));
  await tab.getByLabel('access token').waitFor();
  await page.evaluate("dispatchEvent(new Event('focus'))");
  await link.waitFor({ state: 'detached' });

  await eu.close();
  await us.close();
  (await aBuiltNode({ ...options, listen: new URL(us.url).host })).store.register('waiting').set(862);
  await shows('waiting', '862');
});

it('the console imports a report as the command does', async () => {
  const { store, url } = await aBuiltNode();
  const { page } = await aScreen();
  const rows = [
    ['queue', 'calls', null, 'queue', 'city'],
    ['Sales', 1, null, 'Sales', 'Oslo'],
    [null, 2],
    ['All', [3, 'SUM(B2:B3)']],
  ];
  const file = `${await aFolder()}/report.xlsx`;
  await writeFile(file, aWorkbook({ Calls: { rows, merges: ['A2:A3'] } }));
  await page.goto(`${url}/#/collections`);
  await page.getByRole('button', { name: /^Import/ }).click();
  await page.locator('input[type=file]').setInputFiles(file);
  await page.getByText('line 4: the row has sums').waitFor();
  await page.getByLabel('--table').fill('A1:B4');
  await page.getByLabel('--keep-sums').selectOption('imported');
  await page.locator('dialog').getByRole('button', { name: 'Import', exact: true }).click();
  await page.getByText('Imported 3 of 3').waitFor();
  await run(['import', file, '--collection', 'same', '--table', 'A1:B4', '--keep-sums', '--at', url]);
  expect(store.collection('report').find()).toEqual(store.collection('same').find());
  expect(store.collection('report').count({ queue: 'Sales' })).toBe(2);
});

it('a wall misses a region that was evicted, and shows the times in a log as such', async () => {
  const us = await aBuiltNode();
  const eu = await aBuiltNode({ region: 'eu', join: [us.url] });
  const { page, shows } = await aScreen();
  us.store.gauge('waiting').set(1);
  us.store.log('latest').append({ startedAt: Date.now(), caller: 1_555_010_000 });
  us.store
    .register('boards/wall')
    .set({ tiles: [{ key: 'waiting', type: 'gauge', alert: { above: 5 } }, { key: 'latest' }] });
  const asked = page.waitForResponse('**/console/cluster');
  await page.goto(us.url + WALL);
  await shows('waiting', '1✓ on target');
  await shows('latest', /1555010000/);
  await shows('latest', /(?:\d\d:\d\d:\d\d.*){2}/);
  await (await asked).finished();
  await administer(us, '/v1/admin/evict', { node: eu.status().node, force: true });
  await shows('waiting', '1? may be incomplete');
  expect(await page.locator('.freshness').textContent()).toContain('without the latest writes of eu');
});
