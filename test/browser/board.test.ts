/** The board of a prefix. `PICTURES=FOLDER` saves screenshots for a wall and a phone. */
import { expect, it } from 'vitest';
import { createNode } from 'merganser';
import { aClosedNode, aToken, SECRET } from '../node/access/credentials.js';
import { atTheEnd, urlOf } from '../node/nodes.js';
import { browser } from './running.js';
import { readFile } from 'node:fs/promises';
import { BOARD } from '../../examples/call-centre/wallboard.js';

function fill(store) {
  store.counter('shop/orders').increment(1280);
  store.counter('shop/revenue', { scale: 2 }).increment(19_204.99);
  store.gauge('shop/queue').set(4);
  store.register('shop/notice').set('open');
  store.increment('secret/orders');
  for (let i = 0; i < 50; i++) {
    store.increment(`shop/accounts/account-${i}`, 1 + i * i);
    store.window('shop/per-second', { bucket: 1000 }).add(5 + ((i * 7) % 11), Date.now() - 1000 * i);
    store
      .window('shop/per-hour', { bucket: 3_600_000, keep: 3e8 })
      .add(900 + 70 * (i % 24), Date.now() - 3_600_000 * i);
  }
  for (const [i, item] of ['tea', 'rice', 'soap', 'salt'].entries()) {
    store.log('shop/latest').append({ item, price: i + 0.5 });
    store.sorted('shop/sellers').set(item, 40 - 9 * i);
    store.presence('shop/staff').join(`clerk-${i}`, { state: i % 2 === 0 ? 'busy' : 'free' });
  }
}

it('a board follows another region with a token that only reads its prefix, and shows when it is stale', async () => {
  const us = await aClosedNode({ region: 'us' });
  // The built node serves the console.
  const eu = await createNode({ region: 'eu', listen: '127.0.0.1:0', secret: SECRET, join: [urlOf(us)], stopMs: 0 });
  atTheEnd(() => eu.close());
  const chromium = await browser();
  atTheEnd(() => chromium.stop());
  const page = await chromium.context.newPage();
  const errors = [];
  page.on('pageerror', (error) => errors.push(error));
  await page.goto(`${eu.url}/#/board?prefix=shop/&wall=1`);
  await page.locator('input[type=password]').fill(await aToken(eu, 'wall', ['read:shop/*']));
  await page.keyboard.press('Enter');
  await page.getByText('No key begins').waitFor();
  fill(us.store);
  const figures = (...names) =>
    Promise.all(names.map((name) => page.locator(`[data-figure="shop/${name}"]`).textContent()));
  const tile = (name) => page.locator(`[data-tile="shop/${name}"]`);
  await expect
    .poll(() => figures('orders', 'revenue', 'accounts/', 'staff', 'notice'))
    .toEqual(['1,280', '19,204.99', '40,475', '4', 'open']);
  expect(await tile('per-second').locator('select').inputValue()).toMatch(/by the hour/);
  expect(await tile('per-hour').locator('select').inputValue()).toMatch(/by the hour/);
  await tile('per-second').locator('canvas').waitFor();

  us.store.increment('shop/orders', 5);
  us.store.increment('shop/accounts/new', 3000);
  us.store.log('shop/latest').append({ item: 'milk', price: 2 });
  await page.getByText('▲ 5 in').waitFor();
  await expect.poll(() => tile('accounts/').locator('li').first().textContent()).toBe('new3,000');
  await expect.poll(() => tile('latest').locator('tbody tr').first().textContent()).toMatch(/milk2$/);
  expect([await tile('accounts/').locator('li').count(), await page.locator('nav').isVisible()]).toEqual([10, false]);
  const look = async (name, width, height) => {
    await page.setViewportSize({ width, height });
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(width);
    if (process.env.PICTURES) await page.screenshot({ path: `${process.env.PICTURES}/${name}.png`, fullPage: true });
  };
  await look('wall', 1920, 1080);
  await page.getByText('Leave full screen').click();
  await look('phone', 390, 844);

  // With a member left, the board would soon continue there.
  await Promise.all([us.close(), eu.close()]);
  await page.getByText(/^Not connected since/).waitFor();
  await look('stale', 1280, 720);
  expect([await figures('orders'), errors]).toEqual([['1,285'], []]);
}, 180_000);

async function aPage(options = {}) {
  const node = await createNode({ region: 'us', listen: '127.0.0.1:0', stopMs: 0, ...options });
  atTheEnd(() => node.close());
  const chromium = await browser();
  atTheEnd(() => chromium.stop());
  const page = await chromium.context.newPage();
  await page.setViewportSize({ width: 1920, height: 1080 });
  const textOf = (label) => () => page.locator(`[data-tile="${label}"]`).textContent();
  const picture = (name) =>
    process.env.PICTURES && page.screenshot({ path: `${process.env.PICTURES}/${name}.png`, fullPage: true });
  return { node, store: node.store, page, textOf, picture };
}

it('a folder merges its keys as their type requires, and all windows share a period', async () => {
  const { node, store, page, textOf, picture } = await aPage();
  for (let i = 1; i <= 7; i++) {
    store.peak(`c/longest/${i}`).report(100 * i);
    for (const caller of ['regular', `${i}`]) store.unique(`c/callers/${i}`).add(caller);
    store.quantiles(`c/waits/${i}`).add(10 * i);
    store.register(`c/prices/${i}`).set(i < 7 ? 1 : 'free');
    for (const hours of [0, 20])
      store.window(`c/offered/${i}`, { bucket: '15m' }).add(1, Date.now() - hours * 3_600_000);
    store.increment(`c/mixed/${i}`);
  }
  store.peak('c/mixed/peak').report(5);
  for (const hours of [0, 20]) store.window('c/abandoned', { scale: 2 }).add(1.25, Date.now() - hours * 3_600_000);
  await page.goto(`${node.url}/#/board?prefix=c/`);
  const figures =
    (...names) =>
    () =>
      Promise.all(names.map((name) => page.locator(`[data-figure="c/${name}"]`).textContent()));
  await expect
    .poll(figures('longest/', 'callers/', 'waits/', 'offered/', 'abandoned'))
    .toEqual(['700', '8', '70', '7', '1.25']);
  await expect.poll(textOf('c/mixed/')).toContain('8 keys: counter, peak');
  await expect.poll(textOf('c/prices/')).toContain('1 skipped');
  expect(await page.locator('[data-figure="c/mixed/"]').count()).toBe(0);
  await page.getByLabel('range of c/abandoned').selectOption('24 hours, by the hour');
  await expect.poll(figures('offered/', 'abandoned')).toEqual(['14', '2.5']);
  await picture('folders');
  await page.getByText('Make a board').click();
  await expect.poll(textOf('longest/')).toContain('700');
  await expect.poll(textOf('abandoned')).toContain('last 12h1.25');
}, 180_000);

it('the editor proposes a board for a collection, previews it with its mistakes, and saves it', async () => {
  const { node, store, page, textOf, picture } = await aPage();
  for (const [i, account] of ['<b>acme', 'bolt'].entries())
    store
      .collection('cdr')
      .set(`${i}`, { account, state: ['answered', 'busy'][i], seconds: '00:02:23', price: '$1.50' });
  await page.goto(`${node.url}/#/collections`);
  await page.getByText('Make a board').click();
  await expect.poll(textOf('Total price')).toContain('$3.00');
  await picture('editor');
  const board = JSON.parse(await readFile(new URL('../../examples/collections/board.json', import.meta.url), 'utf8'));
  const mistakes = [
    [null, 'either "key" or "total"'],
    [{ total: 'calls', unit: 'hours' }, 'unit must be'],
    [{ total: 'cals' }, 'no total "cals"'],
    [{ total: { collection: 'cdr', sum: 'prize' } }, '2 skipped'],
    [{ total: { collection: 'cdr', by: 'at:week' } }, 'unknown unit'],
    [{ total: { collection: 7 } }, 'collection'],
    [{ label: 'Tile 7', key: 'none' }, 'no key "none"'],
  ];
  board.tiles.unshift(...mistakes.map(([tile]) => tile));
  await page.getByLabel('Board as JSON').fill(JSON.stringify(board));
  for (const [i, [, message]] of mistakes.entries()) await expect.poll(textOf(`Tile ${i + 1}`)).toContain(message);
  await page.getByText('Save', { exact: true }).click();
  await page.getByText('Not saved. Tile 1: a tile needs either').waitFor();
  board.tiles.splice(0, mistakes.length);
  await page.getByLabel('Board as JSON').fill(JSON.stringify(board));
  await page.getByText('Save', { exact: true }).click();
  await page.getByText('Edit', { exact: true }).waitFor();
  expect(store.register('boards/cdr').get()).toEqual(board);
  await expect.poll(textOf('Answered')).toContain('50 %! below 80 %');
  await expect.poll(textOf('By account')).toContain('<b>acme1100 %2:23 min$1.50');
}, 180_000);

it('twelve tiles fit a wall, whose screen keeps only a read-only token', async () => {
  const { node, store, page, textOf, picture } = await aPage({ secret: SECRET });
  const queues = ['Billing', 'Orders', 'Returns', 'Sales', 'Support'];
  for (let i = 0; i < 600; i++)
    store.collection('finished').set(`${i}`, {
      at: Date.now(),
      queue: queues[i % 5],
      outcome: i % 13 === 0 ? 'HANG' : 'AGENT',
      wait: Math.floor(((i % 17) * (1 + (i % 5))) ** 3 / 2000),
      caller: i % 412,
    });
  store.gauge('waiting').set(14);
  store.presence('agents').join('ann');
  store.window('revenue', { scale: 2 }).add(19_204.99);
  const more = [
    { label: 'Waiting', key: 'waiting', warn: { above: 5 }, alert: { above: 10 } },
    { label: 'On hold', key: 'held', type: 'gauge' },
    { label: 'Agents', key: 'agents' },
    { label: 'Revenue', key: 'revenue', span: '1h', unit: 'EUR' },
  ];
  const board = {
    ...BOARD,
    totals: { recent: { ...BOARD.totals.recent, span: '1h' } },
    tiles: BOARD.tiles.toSpliced(-1, 0, ...more),
  };
  store.register('boards/wall').set(board);
  await page.goto(`${node.url}/#/board?key=boards/wall&wall=1`);
  await page.getByRole('checkbox').check();
  const logIn = async (name, rule) => {
    await page.getByLabel('access token').fill(await aToken(node, name, [rule]));
    await page.keyboard.press('Enter');
  };
  await logIn('writer', 'read,write:*');
  await page.getByText('neither write nor delete').waitFor();
  expect(await page.evaluate('localStorage.length')).toBe(0);
  await logIn('wall', 'read:*');
  await expect.poll(textOf('Waiting')).toContain('14✕ above 10');
  await page.evaluate('sessionStorage.clear()');
  await page.reload();
  for (const [label, text] of Object.entries({ Revenue: '€19,204.99', 'On hold': '0', 'By queue': 'Support' }))
    await expect.poll(textOf(label)).toContain(text);
  const size = () => page.evaluate('[document.documentElement.scrollWidth, document.documentElement.scrollHeight]');
  await picture('stored-wall');
  expect(await size()).toEqual([1920, 1080]);
  await page.setViewportSize({ width: 390, height: 844 });
  await picture('stored-phone');
  expect((await size())[0]).toBe(390);
  await page.setViewportSize({ width: 1920, height: 1080 });
  store.register('boards/wall').set({ ...board, tiles: board.tiles.with(11, { label: 'Twelfth', key: 'waiting' }) });
  await expect.poll(textOf('Twelfth')).toContain('14');
  await picture('stored-figures');
  expect(await size()).toEqual([1920, 1080]);
  await page.getByText('Leave full screen').click();
  await page.getByText('Use another token').click();
  await page.getByLabel('access token').waitFor();
}, 180_000);
