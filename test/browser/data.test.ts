import { readFile } from 'node:fs/promises';
import { gzipSync } from 'node:zlib';
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect, type Database } from '../../src/client/index.js';
import { browser, PATIENT, running, type Running } from './running.js';

const MARKUP = '<img src=x onerror=alert(1)>';
const CSV = `\uFEFFid;name;phone;city;age\r\n001;Ann;+3612345;Rome;31\r\n002;${MARKUP};0049301;Oslo;45\r\n003;Cy;+4420;Rome;52\r\n004;Di;+331;Bern;28\r\n`;

let us: Running;
let eu: Running;
let chromium: Awaited<ReturnType<typeof browser>>;
let db: Database;
let page: Page;

beforeAll(async () => {
  chromium = await browser();
  us = await running(['start', '--listen', '127.0.0.1:0', '--region', 'us'], 1);
  const join = (us.urls[0] as string).replace('http', 'ws');
  eu = await running(['start', '--listen', '127.0.0.1:0', '--region', 'eu', '--join', join], 1);
  db = await connect(join, PATIENT);
  page = await chromium.context.newPage();
});

afterAll(async () => {
  await db?.close();
  await chromium?.stop();
  for (const node of [us, eu]) node?.child.kill('SIGKILL');
});

const click = (name: string): Promise<void> => page.getByRole('button', { name, exact: true }).last().click();
const fill = (label: string, text: string): Promise<void> => page.getByLabel(label, { exact: true }).last().fill(text);
const ids = (of = page): Promise<string[]> => of.locator('[data-id] td:first-child').allTextContents();

async function importFile(name: string, text: string): Promise<void> {
  await page.goto(`${us.urls[0]}/#/collections`);
  await click('Import a file');
  await page.locator('[type=file]').setInputFiles({ name, mimeType: 'text/csv', buffer: Buffer.from(text) });
  await click('Import');
}

it('imports a CSV file, filters it, edits a row, and shows the change in the other region', async () => {
  await importFile('people.csv', CSV);
  await page.getByText('Imported 4 of 4 records.').waitFor();
  await page.getByRole('cell', { name: MARKUP }).waitFor();
  await fill('Field', 'city');
  await page.getByLabel('Comparison').selectOption('ne');
  await fill('Value', 'Bern');
  await click('Filter');
  await page.getByText('3 documents').waitFor();
  for (const [name, order] of [
    ['city', 'city'],
    ['age', 'city,age'],
    ['age ↑', 'city,-age'],
  ] as const) {
    await page.getByRole('link', { name, exact: true }).click();
    await page.getByText(`order: ${order} ×`).waitFor();
  }
  await expect.poll(() => ids()).toEqual(['002', '003', '001']);
  await page.getByText('no index used').waitFor();
  await click('New index');
  await click('Save');
  await page.getByText('index used: city').waitFor();

  const other = await chromium.context.newPage();
  await other.goto(`${eu.urls[0]}/${new URL(page.url()).hash}`);
  await expect.poll(() => ids(other)).toEqual(['002', '003', '001']);
  await page.locator('[data-id="001"]').getByText('Edit').click();
  await db.collection('people').update('001', { name: 'Anna' });
  await fill('phone', '3699');
  await fill('age', '60');
  await click('Save');
  await other.getByRole('cell', { name: '3699' }).waitFor();
  expect(await ids(other)).toEqual(['002', '001', '003']);
  expect(await db.collection('people').get('001')).toEqual({
    id: '001',
    name: 'Anna',
    phone: '3699',
    city: 'Rome',
    age: 60,
  });
  await other.close();
  await importFile('people.csv', CSV);
  await page.getByText('4 existed and were kept').waitFor();
});

it('previews a file with its types, keeps the order of its columns, and exports the table', async () => {
  await page.goto(`${us.urls[0]}/#/collections`);
  await click('Import a file');
  const buffer = gzipSync('zone,Trunk.Width,code\nb,.5,7\na,NA,8\n');
  await page.locator('[type=file]').setInputFiles({ name: 'trees.csv.gz', mimeType: 'application/gzip', buffer });
  expect(await page.getByLabel('type of Trunk.Width').inputValue()).toBe('number');
  await page.getByText('the ids are generated').waitFor();
  await page.getByLabel('type of code').selectOption('text');
  await fill('Id fields (--id)', 'zone');
  await click('Import');
  await page.getByText('Columns: zone (text), Trunk.Width (number), code (text).').waitFor();
  await expect.poll(() => page.locator('.browser th').allTextContents()).toEqual(['zone', 'Trunk.Width', 'code', '']);
  await page.locator('[data-id="a"]').getByText('Edit').click();
  await fill('Trunk.Width', '2');
  await click('Save');
  await expect.poll(() => db.collection('trees').count({ 'Trunk.Width': { gt: 1 } })).toBe(1);
  const [download] = await Promise.all([page.waitForEvent('download'), click('Export CSV')]);
  expect(await readFile(await download.path(), 'utf8')).toBe('\uFEFFzone,Trunk.Width,code\r\na,2,8\r\nb,0.5,7\r\n');
});

it('imports the list that a path chooses within a JSON object, with its keys as ids', async () => {
  await page.goto(`${us.urls[0]}/#/collections`);
  await click('Import a file');
  const buffer = Buffer.from(JSON.stringify({ calls: { k10: { n: 1 }, k11: { n: 2 } }, agents: { a10: { seat: 4 } } }));
  await page.locator('[type=file]').setInputFiles({ name: 'keyed.json', mimeType: 'application/json', buffer });
  await page.getByText('the file has several lists of objects').waitFor();
  await fill('Path (--path)', 'calls');
  await click('Import');
  await page.getByText('Imported 2 of 2 records. Columns: id (text), n (number).').waitFor();
  expect(await db.collection('keyed').get('k11')).toEqual({ id: 'k11', n: 2 });
});

it('shows that a table is loading, and names its own buttons if an index is missing', async () => {
  await Promise.all(Array.from({ length: 10_100 }, (_, n) => db.collection('many').set(`${n}`, { n })));
  const other = await chromium.context.newPage();
  const loading = other.locator('section', { has: other.getByText('New index') }).getByText('Loading …');
  const shown = loading.waitFor();
  await other.route(/console\/columns/, (route) => shown.then(() => route.continue()), { times: 1 });
  await other.goto(`${us.urls[0]}/#/collections?name=many`);
  await shown;
  await other.getByRole('link', { name: 'n', exact: true }).click();
  await other.getByText('with "New index", or allow the query with "Read all documents"').waitFor();
  await other.getByRole('button', { name: 'Read all documents' }).click();
  await expect.poll(async () => (await ids(other)).slice(0, 3)).toEqual(['0', '1', '2']);
  expect(await loading.count()).toBe(0);
  await other.close();
});

it('imports nothing of a malformed file', async () => {
  await importFile('bad.csv', 'id,n\n1,2\n1,3\n');
  expect(await page.getByRole('alert').textContent()).toContain('line 3');
  expect(await db.keys('bad:')).toEqual([]);
  await click('Cancel');
});

it('creates a key, finds it in the tree, changes its fields, and lets it expire', async () => {
  await page.goto(`${us.urls[0]}/#/data`);
  await click('New key');
  await page.getByLabel('Type').selectOption('map');
  await fill('Key', 'shop/cart/7');
  await fill('Field', 'zip');
  await fill('Value', '1012');
  await click('Create');
  for (const name of ['shop/', 'cart/', 'shop/cart/7']) await page.getByRole('link', { name, exact: true }).click();
  await db.map('shop/cart/7').increment('items', 2);
  await page.getByRole('row', { name: 'items' }).getByText('Edit').click();
  await fill('Value', '5');
  await click('Save');
  await expect.poll(() => db.map('shop/cart/7').value()).toEqual({ items: 5, zip: '1012' });
  await click('Expire');
  await fill('Expires in', '60');
  await click('Save');
  await page.getByText('add a unit').waitFor();
  await fill('Expires in', '1h30m');
  await click('Save');
  await page.getByText('expires in 1 h').waitFor();
});

it('executes commands at the prompt', async () => {
  await page.goto(`${us.urls[0]}/#/prompt`);
  const dialogue = [
    [`set note "${MARKUP}" --ttl 1h`, 'ok'],
    ['get note', MARKUP],
    ['incr jobs:1 n 2', 'ok'],
    ['find jobs n:ne=1 --count', '1'],
    ['keys jobs', 'jobs:1'],
    ['call map jobs:1 get n', '2'],
    ['delete note', 'ok'],
    ['get note', expect.stringContaining('there is no key "note"')],
  ] as const;
  for (const [line, answer] of dialogue) {
    await fill('Command', line);
    await click('Run');
    await expect.poll(() => page.locator('samp').last().textContent()).toEqual(answer);
  }
});

it('shows the load, and warns that the data is only in memory', async () => {
  await page.goto(us.urls[0] as string);
  await page.getByText('only in memory').waitFor();
  await db.register('load').set(1);
  await expect.poll(() => page.locator('[data-figure="median latency"]').textContent()).toMatch(/\d [µm]s/);
});

it('words the remedy for a missing index for the prompt', async () => {
  await Promise.all(
    Array.from({ length: 101 }, (_, i) => i).map(async (part) => {
      for (let n = 0; n < 100; n++) await db.collection('rows').set(`${part}-${n}`, { n, part });
    }),
  );
  await page.goto(`${us.urls[0]}/#/prompt`);
  await fill('Command', 'find rows n=1 part=1 --count');
  await click('Run');
  expect(await page.getByText('the query read').textContent()).toMatch(/with "New index" .* with --scan$/m);
  await fill('Command', 'find rows n=1 part=1 --count --scan');
  await click('Run');
  await expect.poll(() => page.locator('samp').last().textContent()).toBe('1');
});
