/** A table can be filtered as it is shown, a preview shows what is imported, and a token sees all that it may read. */
import { Readable } from 'node:stream';
import { expect, it } from 'vitest';
import { run } from '../cli/run.js';
import { administer, aToken, SECRET } from '../node/access/credentials.js';
import { aBuiltNode, sharedBrowser } from './console.js';

const open = sharedBrowser();

const idsIn =
  ({ page }) =>
  () =>
    page.locator('[data-id] td:first-child').allTextContents();

async function filter(tab, field, comparison, value) {
  await tab.fill('Field', field);
  await tab.page.getByLabel('Comparison').selectOption({ label: comparison });
  await tab.fill('Value', value);
  await tab.click('Filter');
  await tab.sees(`${field} ${comparison} ${value || '""'} ×`);
}

async function aTable(documents) {
  const { url, store } = await aBuiltNode();
  for (const [id, doc] of Object.entries(documents)) store.collection('calls').set(id, doc);
  const address = `${url}/#/collections?name=calls`;
  const tab = await open(address);
  const filtered = async (filters) => {
    await tab.page.goto(address);
    await expect.poll(idsIn(tab)).toEqual(Object.keys(documents));
    for (const one of filters) await filter(tab, ...one);
    await tab.sees(/^\d+ documents?$/);
    return idsIn(tab);
  };
  return { tab, filtered };
}

async function choose(tab, name, text) {
  await tab.click('Import a file');
  await tab.page.locator('[type=file]').setInputFiles({ name, mimeType: 'text/csv', buffer: Buffer.from(text) });
}

it.each([1, 1000])('a time in units of %i ms is filtered as it is shown', async (unit) => {
  const at = (...parts) => ({ at: new Date(2026, 0, ...parts).getTime() / unit });
  const { tab, filtered } = await aTable({ a: at(1, 23), b: at(2, 10, 0, 0, 500), c: at(3) });
  await expect.poll(await filtered([['at', '≥', '2026-01-02']])).toEqual(['b', 'c']);
  await expect.poll(await filtered([['at', '=', '2026-01-02 10:00:00']])).toEqual(['b']);
  await expect
    .poll(
      await filtered([
        ['at', '>', '2026-01-01'],
        ['at', '≤', '2026-01-02'],
      ]),
    )
    .toEqual(['b']);
  await expect.poll(await filtered([['at', '<', 'noon']])).toEqual([]);
  await tab.sees('"at" holds times');
});

const QUEUES = { a: { q: 'sales' }, b: { q: 'support' }, c: { q: 'billing' } };

it('a list of values may have spaces', async () => {
  const { filtered } = await aTable(QUEUES);
  await expect.poll(await filtered([['q', 'is one of', 'sales, support']])).toEqual(['a', 'b']);
});

it('each ≠ excludes a further value', async () => {
  const { filtered } = await aTable(QUEUES);
  await expect
    .poll(
      await filtered([
        ['q', '≠', 'sales'],
        ['q', '≠', 'support'],
      ]),
    )
    .toEqual(['c']);
});

it('a filter without a value finds the empty cells of an imported file', async () => {
  const tab = await open(`${(await aBuiltNode()).url}/#/collections`);
  await choose(tab, 'people.csv', 'id,name\na,Ann\nb,\n');
  await tab.save('Import');
  await tab.sees('2 documents');
  await filter(tab, 'name', '=', '');
  await expect.poll(idsIn(tab)).toEqual(['b']);
});

it('a filter that cannot match says why', async () => {
  const { tab, filtered } = await aTable({ a: { n: '5', tags: ['red'] }, b: { n: '20' }, c: { n: '30' } });
  await expect.poll(await filtered([['n', '>', '10']])).toEqual([]);
  await tab.sees('"n" holds texts');
  await expect.poll(await filtered([['m', '=', '5']])).toEqual([]);
  await tab.sees('No document has a value for "m"');
  await expect.poll(await filtered([['tags', '=', 'red']])).toEqual([]);
  await tab.sees('filter tags[]');
  await expect.poll(await filtered([['tags[]', '=', 'red']])).toEqual(['a']);
  expect(await tab.page.locator('.notice').count()).toBe(0);
});

it('the preview has the types that the import stores', async () => {
  const { url, store } = await aBuiltNode();
  store.map('shops:a').set('zip', '01234');
  const tab = await open(`${url}/#/collections`);
  await choose(tab, 'shops.csv', 'id,zip\nb,10115\n');
  const type = () => tab.page.getByLabel('type of zip').inputValue();
  expect(await type()).toBe('text');
  await tab.fill('Collection', 'others');
  await expect.poll(type).toBe('number');
  await tab.fill('Collection', 'shops');
  await tab.save('Import');
  await tab.sees('Imported 1 of 1 record.');
  expect(store.map('shops:b').get('zip')).toBe('10115');
});

it('the preview stays beside an error', async () => {
  const tab = await open(`${(await aBuiltNode()).url}/#/collections`);
  await choose(tab, 'a.csv', 'id,n\na,1\nb,1\n');
  await tab.page.getByLabel('type of n').waitFor();
  await tab.fill('Id fields (--id)', 'n');
  await tab.page.locator('.preview .problem').waitFor();
  expect(await tab.page.getByLabel('type of n').count()).toBe(1);
});

it('no button covers a cell of a wide table', async () => {
  const { tab } = await aTable({
    a: Object.fromEntries(Array.from({ length: 14 }, (_, i) => [`column ${i}`, 'some text of a cell'])),
  });
  const [last, buttons] = await Promise.all([-2, -1].map((i) => tab.page.locator('[data-id] td').nth(i).boundingBox()));
  expect(buttons.x).toBeGreaterThanOrEqual(last.x + last.width - 1);
});

it('a token for some objects finds them from the list of buckets', async () => {
  const node = await aBuiltNode({ secret: SECRET });
  await node.objects.buckets.create('files');
  for (const key of ['acme/a.txt', 'bolt/b.txt', 'terms.txt', 'terms.txt.old'])
    await node.objects.put('files', key, Readable.from(Buffer.from('text')), {
      headers: {},
      signal: new AbortController().signal,
    });
  const tab = await open(`${node.url}/#/objects`);
  await tab.signIn(await aToken(node, 'acme', ['read:objects/files/acme/*', 'read:objects/files/terms.txt']));
  await expect.poll(() => tab.page.locator('td:first-child').allTextContents()).toEqual(['acme/', 'terms.txt']);
  await tab.page.getByRole('link', { name: 'acme/' }).click();
  await tab.sees('a.txt');
});

it('a token for some documents sees, filters and sorts them, and sees its single keys', async () => {
  const node = await aBuiltNode({ secret: SECRET });
  for (const [id, n] of Object.entries({ 'acme-1': 3, 'acme-2': 1, 'acme-3': 2, 'bolt-1': 9 }))
    node.store.collection('orders').set(id, { n });
  node.store.register('motto').set('hello');
  const tab = await open(`${node.url}/#/collections`);
  await tab.signIn(await aToken(node, 'acme', ['read:orders:acme-*', 'read:motto']));
  await expect.poll(idsIn(tab)).toEqual(['acme-1', 'acme-2', 'acme-3']);
  await filter(tab, 'n', '>', '1');
  await tab.page.getByRole('link', { name: 'n', exact: true }).click();
  await expect.poll(idsIn(tab)).toEqual(['acme-3', 'acme-1']);
  await tab.sees('2 documents');
  await tab.page.getByRole('link', { name: 'Data' }).click();
  await expect
    .poll(() => tab.page.locator('[data-key] a').allTextContents())
    .toEqual(['motto', 'orders:acme-1', 'orders:acme-2', 'orders:acme-3']);
});

it.each([
  ['overview', 'admin'],
  ['data', 'read:*'],
])('the page %s leads to the sign-in when its token is revoked', async (page, rule) => {
  const node = await aBuiltNode({ secret: SECRET });
  const tab = await open(`${node.url}/#/${page}`);
  await tab.signIn(await aToken(node, 'a', [rule]));
  await tab.sees(page === 'data' ? 'No keys yet' : 'The cluster is healthy');
  await administer(node, '/v1/admin/tokens/revoke', { name: 'a' });
  await expect.poll(() => tab.page.locator('body').textContent()).toContain('The node does not accept the token');
});

it('the sign-in keeps no token that it has refused', async () => {
  const node = await aBuiltNode({ secret: SECRET });
  const tab = await open(node.url);
  await tab.signIn('abc…');
  await tab.sees('The node does not accept this token');
  const box = tab.page.getByRole('checkbox');
  expect((await box.boundingBox()).width).toBeLessThan(30);
  await box.check();
  await tab.signIn(await aToken(node, 'a', ['admin']));
  await tab.sees('neither write nor delete');
  await tab.page.reload();
  await tab.sees('This page needs an access token');
});

it('the slow log names the collection or prefix of a query', async () => {
  const { url, store } = await aBuiltNode({ slowMs: 0 });
  store.collection('calls').set('1', { n: 1 });
  for (const words of ['find calls --scan', 'find calls --count', 'totals calls', 'keys cal'])
    await run([...words.split(' '), '--at', url]);
  const { commands } = await (await fetch(`${url}/v1/admin/slowlog`)).json();
  expect(Object.fromEntries(commands.map(({ method, key }) => [method, key]))).toEqual({
    find: 'calls',
    count: 'calls',
    totals: 'calls',
    keys: 'cal',
  });
});
