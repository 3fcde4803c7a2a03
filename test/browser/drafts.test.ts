/** What a person has typed survives a reload, still depends on what they saw, and ends with their sign-in. */
import { Redis } from 'ioredis';
import { expect, it } from 'vitest';
import { administer, aToken, SECRET } from '../node/access/credentials.js';
import { aBuiltNode, sharedBrowser } from './console.js';

const open = sharedBrowser();
const typedIn = ({ page }, label) => page.getByLabel(label, { exact: true }).last().inputValue();
const storageOf = ({ page }) => page.evaluate('JSON.stringify([sessionStorage, localStorage])');

it.each([
  ['a row', 'data?key=u:1', 'Value'],
  ['a document', 'collections?name=u', 'name'],
])('the draft of %s survives a reload, and conflicts with a change from before it', async (_, address, label) => {
  const { url, store } = await aBuiltNode();
  store.map('u:1').set('name', 'first');
  const tab = await open(`${url}/#/${address}`);
  await tab.edit('first');
  await tab.fill(label, 'mine');
  store.map('u:1').set('name', 'theirs');
  await tab.page.reload();
  expect(await typedIn(tab, label)).toBe('mine');
  await tab.click('Save');
  expect(await tab.page.getByLabel('Stored now').textContent()).toContain('theirs');
  await tab.save('Save anyway');
  expect([store.map('u:1').get('name'), await storageOf(tab)]).toEqual(['mine', '[{},{}]']);
});

it('a draft keeps what JSON lacks: bytes, an infinite score, and no expiry', async () => {
  const { url, store } = await aBuiltNode();
  store.register('r').set(Uint8Array.of(1, 2));
  const redis = new Redis(Number(new URL(url).port), '127.0.0.1');
  await redis.zadd('s', 'inf', 'ann').finally(() => redis.disconnect());
  const tab = await open(`${url}/#/data?key=r`);
  for (const [key, button, label, text] of [
    ['r', 'Edit', 'Value', '3'],
    ['r', 'Expire', 'Expires in', '1h'],
    ['s', 'Edit', 'Value', '4'],
  ]) {
    await tab.page.goto(`${url}/#/data?key=${key}`);
    await tab.page.getByRole('heading', { name: key, exact: true }).waitFor();
    await tab.click(button);
    await tab.fill(label, text);
    await tab.page.reload();
    await tab.save();
  }
  expect([store.register('r').get(), store.ttl('r') <= 3_600_000, store.sorted('s').score('ann')]).toEqual([
    3,
    true,
    4,
  ]);
});

it('the drafts of a new key and of an import survive a reload, until they are cancelled', async () => {
  const { url, store } = await aBuiltNode();
  const tab = await open(`${url}/#/data`);
  await tab.click('New key');
  await tab.page.locator('dialog select').first().selectOption('counter');
  await tab.fill('Key', 'visits');
  await tab.fill('Amount', '7');
  await tab.page.reload();
  await tab.save('Create');
  expect(store.counter('visits').value()).toBe(7);
  await tab.page.goto(`${url}/#/collections`);
  await tab.click('Import a file');
  await tab.fill('Id fields (--id)', 'a,b');
  await tab.page.reload();
  expect(await typedIn(tab, 'Id fields (--id)')).toBe('a,b');
  await tab.save('Cancel');
  expect(await storageOf(tab)).toBe('[{},{}]');
});

it('a draft that was on its way at a reload says that it may be done', async () => {
  const { url, store } = await aBuiltNode();
  store.increment('calls');
  const tab = await open('about:blank');
  let isDeaf = false;
  await tab.page.routeWebSocket(/client/, (socket) => {
    const server = socket.connectToServer();
    socket.onMessage((message) => isDeaf || server.send(message));
  });
  await tab.page.goto(`${url}/#/data?key=calls`);
  await tab.click('Add');
  await tab.fill('Amount', '5');
  isDeaf = true;
  await tab.click('Save');
  await tab.page.reload();
  expect(await tab.page.locator('dialog').textContent()).toContain('so it may be done');
});

it.each(['sign-out', 'revocation'])('the browser keeps no draft after a %s', async (end) => {
  const node = await aBuiltNode({ secret: SECRET });
  node.store.register('boards/b').set({ title: 'confidential', tiles: [] });
  const tab = await open(`${node.url}/#/board?key=boards/b&edit=1`);
  await tab.signIn(await aToken(node, 'a', ['admin']));
  await tab.fill('Key of the board', 'boards/c');
  expect(await storageOf(tab)).toContain('confidential');
  if (end === 'sign-out') await tab.click('Use another token');
  else await administer(node, '/v1/admin/tokens/revoke', { name: 'a' });
  await tab.page.getByLabel('access token').waitFor();
  expect(await storageOf(tab)).not.toContain('confidential');
});
